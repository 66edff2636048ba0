//! `mqctl init --from-release` for a release installed with a full copy of its chart's values.yaml.

use serde_json::Value;

use crate::fixtures::charts::CHARTS;
use crate::fixtures::plain_helm::{Family, IMPORT_STABLE, bitnami, installed_by_helm, stable};
use crate::init::from_release::fields;

/// Returns the chart's full values.yaml with these changes.
fn whole_file(chart: &str, changes: &Value) -> Value {
    fn merge(into: &mut Value, changes: &Value) {
        match (into, changes) {
            (Value::Object(into), Value::Object(changes)) => {
                changes.iter().for_each(|(key, value)| {
                    merge(into.entry(key.clone()).or_insert(Value::Null), value);
                });
            }
            (into, changes) => *into = changes.clone(),
        }
    }
    let text = std::fs::read_to_string(format!("{CHARTS}/{chart}-like/values.yaml")).unwrap();
    let mut values = serde_yaml::from_str(&text).unwrap();
    merge(&mut values, changes);
    values
}

#[test]
fn keeps_only_the_changed_lines_of_a_whole_values_file() {
    let values = |family: &Family, init: &[&str]| {
        let world = installed_by_helm(family);
        let run = world.run(init).assert_exit(0);
        assert!(!run.stderr.contains("was left out"), "{run}");
        fields(&world).split_once("values:").unwrap().1.to_owned()
    };
    let mut family = stable();
    let changed = values(&family, &IMPORT_STABLE);
    family.given = whole_file("stable", &family.given);
    assert_eq!(values(&family, &IMPORT_STABLE), changed);
    let mut family = bitnami();
    let init = IMPORT_STABLE
        .map(|word| if word == "./charts/stable-like" { "./charts/bitnami-like" } else { word });
    let changed = values(&family, &init);
    family.given = whole_file("bitnami", &family.given);
    assert_eq!(values(&family, &init), changed);
}
