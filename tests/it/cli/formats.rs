//! `-o json` and `-o yaml`. The harness validates every test's JSON output against the published
//! schema.

use serde_json::{Value, json};

use crate::harness::world::World;

#[test]
fn every_failure_is_json() {
    for (line, exit_code, code) in [
        ("install prodmq -o json", 64, json!("CONSENT")),
        ("restart prodmq --yes -o json", 78, json!("NOT-INSTALLED")),
        ("install --unknown --output=json", 64, Value::Null),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let error = World::new().run(&words).assert_exit(exit_code).json();
        assert_eq!(
            json!([error["kind"], error["exitCode"], error["code"]]),
            json!(["Error", exit_code, code])
        );
    }
}

#[test]
fn the_habits_of_kubectl_work() {
    let world = World::new();
    let yaml = world.run(&["plan", "-f", "profiles/prodmq.yaml", "-o", "yaml"]).assert_exit(0);
    assert!(yaml.stdout.starts_with("---\n") && !yaml.stderr.contains("only profile"), "{yaml}");
    assert_eq!(serde_yaml::from_str::<Value>(&yaml.stdout).unwrap()["kind"], "Plan");
}
