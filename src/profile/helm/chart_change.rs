//! Checks whether a release can change its chart and keep its volumes, and sets the plugins of a chart. Pure.

use serde_json::{Map, Value, json};

use crate::chart::{ChartFamily, ChartRef};
use crate::profile::Profile;

/// A property that a broker needs to find its data, in the old chart and in the new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LayoutComparison {
    pub what: &'static str,
    pub old: String,
    pub new: String,
}

impl LayoutComparison {
    pub fn fits(&self) -> bool {
        self.old == self.new
    }
}

/// Compares what must be the same in both charts, so that the brokers find their data: the name of the broker, the
/// volume claim, the folder on the volume, and the user id that owns the files.
pub fn compare_layouts(old: &Profile, new: &Profile) -> Vec<LayoutComparison> {
    let layout = |profile: &Profile| {
        let names = profile.names();
        let first = |list: &[String]| list.first().cloned().unwrap_or_default();
        let below =
            names.data_dir.strip_prefix(&names.volume).unwrap_or(&names.data_dir).trim_start_matches('/').to_owned();
        let folder = if below.is_empty() { "(the volume itself)".to_owned() } else { below };
        let node = format!("rabbit@{}.{}", first(&names.pods), names.headless_service());
        [node, first(&names.claims), folder, names.user.to_string()]
    };
    let pairs = layout(old).into_iter().zip(layout(&with_chart(old, new)));
    let labels = ["node", "volume claim", "data on the volume", "user id"];
    pairs.zip(labels).map(|((old, new), what)| LayoutComparison { what, old, new }).collect()
}

/// Returns the profile of the same release with the chart of `new`. An external chart gets `fullnameOverride`, so that its
/// objects keep their present names.
pub fn with_chart(old: &Profile, new: &Profile) -> Profile {
    let values = match new.chart {
        ChartRef::Builtin => Map::new(),
        ChartRef::External(_) => Map::from_iter([("fullnameOverride".to_owned(), json!(old.names().stateful_set))]),
    };
    Profile {
        chart: new.chart.clone(),
        embedded: new.embedded,
        exported: None,
        values,
        shortcuts: Vec::new(),
        ..old.clone()
    }
}

/// Returns whether a release may migrate to this chart: it is still maintained and uses the official image.
pub fn is_maintained(chart: &ChartRef) -> bool {
    *chart == ChartRef::Builtin || matches!(chart.family(), Some(ChartFamily::CloudPirates | ChartFamily::Groundhog2k))
}

/// Returns whether both are the built-in chart, or charts of the same family.
pub fn same_family(one: &ChartRef, other: &ChartRef) -> bool {
    one.external().map(|chart| &chart.dialect) == other.external().map(|chart| &chart.dialect)
}

/// The plugins that the built-in chart enables by default.
pub(crate) const BUILTIN_PLUGINS: [&str; 2] = ["rabbitmq_management", "rabbitmq_prometheus"];

/// Returns the key under which the chart lists plugins, and the plugins that this key contains by default.
fn plugins(chart: &ChartRef) -> (&'static str, &'static [&'static str]) {
    match chart.family() {
        Some(ChartFamily::CloudPirates) => ("additionalPlugins", &[]),
        None if *chart == ChartRef::Builtin => ("plugins", &BUILTIN_PLUGINS),
        _ => ("plugins", &[]),
    }
}

/// Returns the values that enable these plugins in addition to the chart's default plugins.
pub fn with_plugins(chart: &ChartRef, wanted: &[&str]) -> Map<String, Value> {
    let (key, own) = plugins(chart);
    let mut all: Vec<&str> = own.to_vec();
    all.extend(wanted.iter().filter(|plugin| !own.contains(plugin)));
    Map::from_iter([(key.to_owned(), json!(all))])
}

/// Returns the key that should list this plugin, if the profile's values do not list it.
pub fn lacks_plugin(profile: &Profile, plugin: &str) -> Option<&'static str> {
    let (key, _) = plugins(&profile.chart);
    if profile.chart == ChartRef::Builtin {
        return (!profile.builtin_plugins().contains(&plugin)).then_some(key);
    }
    let listed = profile.values.get(key).and_then(Value::as_array);
    (!listed.is_some_and(|all| all.iter().any(|one| one == plugin))).then_some(key)
}

/// Returns repository and tag of the image for the new chart. Images of Bitnami have another layout, so the official
/// image of the same version replaces them.
pub fn image(old: &Profile, version: &str) -> (String, String) {
    let (repository, tag) = (&old.image.repository, &old.image.tag);
    if repository.contains("bitnami") || version.is_empty() {
        return ("rabbitmq".to_owned(), format!("{version}-management"));
    }
    (repository.clone(), tag.clone())
}

/// Plugins of the RabbitMQ distribution that clients may need. Some queues and exchanges of an old cluster do not work
/// without them.
/// Source: RabbitMQ documentation, Plugins, "Plugins in this distribution".
const NEEDED: [&str; 15] = [
    "rabbitmq_amqp1_0",
    "rabbitmq_consistent_hash_exchange",
    "rabbitmq_event_exchange",
    "rabbitmq_federation",
    "rabbitmq_federation_management",
    "rabbitmq_jms_topic_exchange",
    "rabbitmq_mqtt",
    "rabbitmq_random_exchange",
    "rabbitmq_recent_history_exchange",
    "rabbitmq_sharding",
    "rabbitmq_stomp",
    "rabbitmq_stream",
    "rabbitmq_stream_management",
    "rabbitmq_web_mqtt",
    "rabbitmq_web_stomp",
];

/// The beginnings of the other plugins of the distribution that users enable themselves.
const OPTIONAL: [&str; 9] = [
    "rabbitmq_auth_backend_cache",
    "rabbitmq_auth_backend_http",
    "rabbitmq_auth_backend_ldap",
    "rabbitmq_auth_backend_oauth2",
    "rabbitmq_auth_mechanism_ssl",
    "rabbitmq_shovel_",
    "rabbitmq_top",
    "rabbitmq_tracing",
    "rabbitmq_trust_store",
];

/// Parts of the names of plugins that a chart or another plugin enables.
const IMPLIED: &str =
    "_amqp_client _aws _common _federation _management _peer_discovery _prelaunch _prometheus _shovel _web_";

/// Returns which of the old cluster's official plugins the new cluster needs, too.
pub fn needed(active: &[String]) -> Vec<&str> {
    active.iter().map(String::as_str).filter(|plugin| is_needed(plugin)).collect()
}

fn is_needed(plugin: &str) -> bool {
    NEEDED.contains(&plugin) || OPTIONAL.iter().any(|start| plugin.starts_with(start))
}

/// Returns the old cluster's plugins that the official image lacks.
pub fn community_plugins(active: &[String]) -> Vec<&str> {
    let is_official = |plugin: &str| is_needed(plugin) || IMPLIED.split(' ').any(|part| plugin.contains(part));
    active.iter().map(String::as_str).filter(|plugin| plugin.starts_with("rabbitmq_") && !is_official(plugin)).collect()
}

/// Returns whether both profiles run the same image, and no value downloads or mounts plugins.
pub fn keeps_community_plugins(old: &Profile, new: &Profile) -> bool {
    let values = Value::Object(old.values.clone()).to_string();
    old.image == new.image && !values.contains(".ez") && !values.contains("/plugins")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chart::{ChartLocation, Contents, ExternalChart, ValuesLayout};
    use crate::profile;
    use std::path::Path;

    fn local(dialect: ChartFamily, version: &str) -> ChartRef {
        let home = ChartLocation::Local("charts/mq".into());
        let dialect = ValuesLayout::Family(dialect);
        ChartRef::External(ExternalChart {
            location: home,
            name: "rabbitmq".into(),
            version: version.into(),
            dialect,
            metadata_error: None,
            contents: Contents::default(),
        })
    }

    fn profile(release: &str, chart: ChartRef, values: &Value) -> Profile {
        let text = format!("format: 1\nnamespace: mq\nrelease: {release}\n");
        let values = values.as_object().cloned().unwrap_or_default();
        Profile { chart, values, ..profile::read(&text, Path::new("prodmq.yaml")).unwrap() }
    }

    /// Returns the names of the properties that differ.
    fn misfits(old: &Profile, chart: &ChartRef) -> Vec<&'static str> {
        compare_layouts(old, &Profile { chart: chart.clone(), ..old.clone() })
            .iter()
            .filter(|row| !row.fits())
            .map(|row| row.what)
            .collect()
    }

    #[test]
    fn changes_in_place_only_if_names_paths_and_user_match() {
        let bitnami = profile("prodmq", local(ChartFamily::Bitnami, "16.0.16"), &Value::Null);
        let all = ["node", "volume claim", "data on the volume", "user id"];
        assert_eq!(misfits(&bitnami, &ChartRef::Builtin), all);
        let named = json!({"fullnameOverride": "prodmq"});
        let bitnami = profile("prodmq", local(ChartFamily::Bitnami, "16.0.16"), &named);
        assert_eq!(misfits(&bitnami, &ChartRef::Builtin), ["data on the volume", "user id"]);
        let cloudpirates = profile("prodmq", local(ChartFamily::CloudPirates, "0.21.18"), &named);
        assert_eq!(misfits(&cloudpirates, &ChartRef::Builtin), [""; 0]);
        let unnamed = profile("prodmq", local(ChartFamily::CloudPirates, "0.21.18"), &Value::Null);
        assert_eq!(misfits(&unnamed, &ChartRef::Builtin), ["node", "volume claim"]);
        let builtin = profile("prodmq", ChartRef::Builtin, &Value::Null);
        assert_eq!(misfits(&builtin, &local(ChartFamily::CloudPirates, "0.21.18")), [""; 0]);
        assert_eq!(misfits(&builtin, &local(ChartFamily::Groundhog2k, "2.3.6")), ["node", "volume claim"]);
    }

    #[test]
    fn migrates_only_to_maintained_charts() {
        assert!(is_maintained(&ChartRef::Builtin) && is_maintained(&local(ChartFamily::Groundhog2k, "2.3.6")));
        assert!(
            !is_maintained(&local(ChartFamily::Bitnami, "16.0.16"))
                && !is_maintained(&local(ChartFamily::Stable, "6.18.2"))
        );
        assert!(same_family(&local(ChartFamily::CloudPirates, "0.3.0"), &local(ChartFamily::CloudPirates, "0.21.18")));
        assert!(!same_family(&ChartRef::Builtin, &local(ChartFamily::CloudPirates, "0.3.0")));
    }

    #[test]
    fn sets_plugins_under_the_key_of_each_chart() {
        let values = |chart: &ChartRef| Value::Object(with_plugins(chart, &["rabbitmq_shovel"]));
        let all = ["rabbitmq_management", "rabbitmq_prometheus", "rabbitmq_shovel"];
        assert_eq!(values(&ChartRef::Builtin), json!({"plugins": all}));
        assert_eq!(
            values(&local(ChartFamily::CloudPirates, "0.21.18")),
            json!({"additionalPlugins": ["rabbitmq_shovel"]})
        );
        assert_eq!(values(&local(ChartFamily::Groundhog2k, "2.3.6")), json!({"plugins": ["rabbitmq_shovel"]}));
        let with = profile("prodmq", ChartRef::Builtin, &values(&ChartRef::Builtin));
        assert_eq!(lacks_plugin(&with, "rabbitmq_shovel"), None);
        assert_eq!(
            lacks_plugin(&profile("prodmq", ChartRef::Builtin, &Value::Null), "rabbitmq_shovel"),
            Some("plugins")
        );
        assert_eq!(needed(&["rabbitmq_mqtt".to_owned(), "rabbitmq_peer_discovery_k8s".to_owned()]), ["rabbitmq_mqtt"]);
    }

    #[test]
    fn selects_the_official_image_of_the_same_version() {
        let image_for = |repository: &str| {
            let mut old = profile("prodmq", local(ChartFamily::Bitnami, "16.0.16"), &Value::Null);
            (old.image.repository, old.image.tag) = (repository.to_owned(), "4.0.5-debian-12-r3".to_owned());
            image(&old, "4.0.5")
        };
        assert_eq!(image_for("bitnamilegacy/rabbitmq"), ("rabbitmq".to_owned(), "4.0.5-management".to_owned()));
        assert_eq!(
            image_for("registry.example/rabbitmq"),
            ("registry.example/rabbitmq".into(), "4.0.5-debian-12-r3".into())
        );
    }
}
