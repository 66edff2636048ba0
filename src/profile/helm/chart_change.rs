//! Picks the image and the plugins for a release that moves to another chart.

use serde_json::{Map, Value, json};

use crate::profile::Profile;
use crate::rabbitmq::plugins;

/// The plugins that the built-in chart enables by default.
pub(crate) const BUILTIN_PLUGINS: [&str; 2] = ["rabbitmq_management", "rabbitmq_prometheus"];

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
