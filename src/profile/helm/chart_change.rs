//! Checks whether a release can switch charts and keep its volumes, and picks the plugins for the
//! new chart.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::chart::ResourceNames;
use crate::profile::Profile;
use crate::rabbitmq::plugins;

/// The plugins that the built-in chart enables by default.
pub(crate) const BUILTIN_PLUGINS: [&str; 2] = ["rabbitmq_management", "rabbitmq_prometheus"];

/// A property that a broker relies on to find its data, in the old and new charts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct LayoutComparison {
    pub field: &'static str,
    pub old: String,
    pub new: String,
}

impl LayoutComparison {
    pub fn fits(&self) -> bool {
        self.old == self.new
    }
}

/// Compares what must match between the charts for the brokers to find their data: the broker name,
/// the volume claim, the directory on the volume, and the user ID that owns the files.
pub fn compare_layouts(old: &Profile, new: &Profile) -> Vec<LayoutComparison> {
    let before = old.names();
    let after = with_chart(old, new).names();

    let compare = |field, property: fn(&ResourceNames) -> String| LayoutComparison {
        field,
        old: property(&before),
        new: property(&after),
    };
    vec![
        compare("node", first_broker),
        compare("volume claim", |names| names.claims.first().cloned().unwrap_or_default()),
        compare("data directory", dir_on_volume),
        compare("user id", |names| names.user.to_string()),
    ]
}

fn first_broker(names: &ResourceNames) -> String {
    let pod = names.pods.first().map_or("", String::as_str);
    format!("rabbit@{pod}.{}", names.headless_service())
}

fn dir_on_volume(names: &ResourceNames) -> String {
    let below = names.data_dir.strip_prefix(&names.volume).unwrap_or(&names.data_dir);
    match below.trim_start_matches('/') {
        "" => "(volume root)".to_owned(),
        dir => dir.to_owned(),
    }
}

/// The profile for the same release, but with the chart from `new`.
pub fn with_chart(old: &Profile, new: &Profile) -> Profile {
    Profile {
        chart: new.chart.clone(),
        embedded: new.embedded,
        exported: None,
        values: Map::new(),
        shortcuts: Vec::new(),
        ..old.clone()
    }
}

/// The values that enable these plugins on top of the defaults.
pub fn with_plugins(wanted: &[&str]) -> Map<String, Value> {
    let more = wanted.iter().filter(|plugin| !BUILTIN_PLUGINS.contains(plugin));
    let all: Vec<&&str> = BUILTIN_PLUGINS.iter().chain(more).collect();
    Map::from_iter([("plugins".to_owned(), json!(all))])
}

/// The image repository and tag for the new chart. Bitnami images have a different layout, so they
/// are replaced with the official image of the same version.
pub fn image(old: &Profile, version: &str) -> (String, String) {
    if old.image.repository.contains("bitnami") || version.is_empty() {
        return ("rabbitmq".to_owned(), format!("{version}-management"));
    }
    (old.image.repository.clone(), old.image.tag.clone())
}

/// The old cluster's bundled plugins that the new cluster also needs.
pub fn needed(active: &[String]) -> Vec<&str> {
    active.iter().map(String::as_str).filter(|plugin| is_needed(plugin)).collect()
}

fn is_needed(plugin: &str) -> bool {
    plugins::find(plugin).is_some_and(|plugin| plugin.is_feature)
}

/// The old cluster's plugins that aren't in the official image.
pub fn community_plugins(active: &[String]) -> Vec<&str> {
    active
        .iter()
        .map(String::as_str)
        .filter(|plugin| plugin.starts_with("rabbitmq_") && !plugins::is_bundled(plugin))
        .collect()
}

/// Whether both profiles run the same image, and no value downloads or mounts plugins. Without a
/// profile, the values are unknown.
pub fn keeps_community_plugins(old: &Profile, new: &Profile) -> bool {
    let values = Value::Object(old.values.clone()).to_string();
    old.discovered.is_none()
        && old.image == new.image
        && !values.contains(".ez")
        && !values.contains("/plugins")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::chart::{ChartFamily, ChartLocation, ChartRef, Contents, ExternalChart};
    use crate::profile;

    fn local(family: ChartFamily, version: &str) -> ChartRef {
        ChartRef::External(ExternalChart {
            location: ChartLocation::Local("charts/mq".into()),
            name: "rabbitmq".into(),
            version: version.into(),
            family,
            metadata_error: None,
            contents: Contents::default(),
        })
    }

    fn profile(release: &str, chart: ChartRef, values: &Value) -> Profile {
        let text = format!("format: 1\nnamespace: mq\nrelease: {release}\n");
        let values = values.as_object().cloned().unwrap_or_default();
        Profile { chart, values, ..profile::read(&text, Path::new("prodmq.yaml")).unwrap() }
    }

    /// The names of the properties that differ.
    fn mismatches(old: &Profile, chart: &ChartRef) -> Vec<&'static str> {
        compare_layouts(old, &Profile { chart: chart.clone(), ..old.clone() })
            .iter()
            .filter(|row| !row.fits())
            .map(|row| row.field)
            .collect()
    }

    #[test]
    fn changes_in_place_only_if_names_paths_and_user_match() {
        let bitnami = profile("prodmq", local(ChartFamily::Bitnami, "16.0.16"), &Value::Null);
        let all = ["node", "volume claim", "data directory", "user id"];
        assert_eq!(mismatches(&bitnami, &ChartRef::Builtin), all);
        let named = json!({"fullnameOverride": "prodmq"});
        let bitnami = profile("prodmq", local(ChartFamily::Bitnami, "16.0.16"), &named);
        assert_eq!(mismatches(&bitnami, &ChartRef::Builtin), ["data directory", "user id"]);
        let cloudpirates = profile("prodmq", local(ChartFamily::CloudPirates, "0.21.18"), &named);
        assert_eq!(mismatches(&cloudpirates, &ChartRef::Builtin), [""; 0]);
        let unnamed = profile("prodmq", local(ChartFamily::CloudPirates, "0.21.18"), &Value::Null);
        assert_eq!(mismatches(&unnamed, &ChartRef::Builtin), ["node", "volume claim"]);
    }

    #[test]
    fn adds_the_needed_plugins_to_the_default_ones() {
        let active = ["rabbitmq_mqtt".to_owned(), "rabbitmq_peer_discovery_k8s".to_owned()];
        let all = ["rabbitmq_management", "rabbitmq_prometheus", "rabbitmq_mqtt"];
        assert_eq!(Value::Object(with_plugins(&needed(&active))), json!({"plugins": all}));
    }

    #[test]
    fn selects_the_official_image_of_the_same_version() {
        let image_for = |repository: &str| {
            let mut old = profile("prodmq", local(ChartFamily::Bitnami, "16.0.16"), &Value::Null);
            old.image.repository = repository.into();
            old.image.tag = "4.0.5-debian-12-r3".into();
            image(&old, "4.0.5")
        };
        assert_eq!(
            image_for("bitnamilegacy/rabbitmq"),
            ("rabbitmq".to_owned(), "4.0.5-management".to_owned())
        );
        assert_eq!(
            image_for("registry.example/rabbitmq"),
            ("registry.example/rabbitmq".into(), "4.0.5-debian-12-r3".into())
        );
    }
}
