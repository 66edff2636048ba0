//! The parsed objects of one Helm revision. Guards ask this view instead of searching the manifest,
//! where a name may just as well appear in a comment or an alert.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use crate::helm::manifest_diff::object_name;
use crate::kube::objects::container::Container;
use crate::kube::objects::manifest::{self, Manifest, Unreadable};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Kind, Resource, rabbitmq_cluster};
use crate::profile::Release;
use crate::rabbitmq::plugins;
use crate::rabbitmq::protocols::{CORE, PROTOCOLS, Protocol};
use crate::system::secret::Secret;
use crate::system::{conf, yaml};

/// Bitnami's image writes `enabled_plugins` from the first. RabbitMQ itself reads the second.
const PLUGIN_VARIABLES: [&str; 2] = ["RABBITMQ_PLUGINS", "RABBITMQ_ENABLED_PLUGINS"];

/// It has no `Debug`, because a deployed revision contains secrets.
pub(crate) struct RenderedRelease {
    objects: Vec<Value>,
    /// Includes the one that the operator would create.
    stateful_sets: Vec<StatefulSet>,
    clusters: Vec<Cluster>,
}

/// The fields of a RabbitmqCluster that decide which listeners the brokers open.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Cluster {
    spec: ClusterSpec,
}

impl Resource for Cluster {
    const KIND: Kind = Kind::RabbitmqCluster;
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClusterSpec {
    rabbitmq: BrokerSettings,
    tls: TlsSettings,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct BrokerSettings {
    additional_plugins: Vec<String>,
    additional_config: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TlsSettings {
    secret_name: Option<String>,
    #[serde(rename = "disableNonTLSListeners")]
    is_required: bool,
}

impl RenderedRelease {
    pub(crate) fn parse(manifest: &str) -> Result<Self, Unreadable> {
        Self::new(Manifest::parse(manifest)?.into_objects())
    }

    /// # Errors
    /// A field of a StatefulSet or RabbitmqCluster has the wrong type. To a guard, it would seem
    /// not to exist.
    pub(crate) fn new(objects: Vec<Value>) -> Result<Self, Unreadable> {
        let stateful_sets = manifest::all_among(&rabbitmq_cluster::with_stateful_sets(&objects))?;
        let clusters = manifest::all_among(&objects)?;
        Ok(Self { objects, stateful_sets, clusters })
    }

    pub(crate) fn objects(&self) -> &[Value] {
        &self.objects
    }

    pub(crate) fn of_kind(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |object| objects::kind(object) == kind)
    }

    pub(crate) fn stateful_set(&self, release: &Release) -> Option<&StatefulSet> {
        self.stateful_sets.iter().find(|set| set.metadata.name == release.names.stateful_set)
    }

    /// Looks an object up by `Kind/name`.
    pub(crate) fn find(&self, title: &str) -> Option<&Value> {
        self.objects.iter().find(|object| object_name(object) == title)
    }

    /// Null if the revision has no such StatefulSet.
    pub(crate) fn stateful_set_manifest(&self, release: &Release) -> &Value {
        self.find(&format!("StatefulSet/{}", release.names.stateful_set)).unwrap_or(&Value::Null)
    }

    pub(crate) fn broker(&self) -> Option<&Container> {
        self.stateful_sets.iter().find_map(StatefulSet::broker_container)
    }

    pub(crate) fn starts_in_order(&self) -> bool {
        self.stateful_sets.iter().any(|set| !set.spec.is_parallel())
    }

    /// See [`files_among`].
    pub(crate) fn files(&self, suffix: &str) -> Vec<Secret> {
        files_among(&self.objects, suffix)
    }

    /// The explicitly enabled plugins. The image or an object outside the release may add more.
    pub(crate) fn plugins(&self) -> BTreeSet<String> {
        let mut files = self.files("enabled_plugins");
        let mut lists = Vec::new();
        for variable in PLUGIN_VARIABLES {
            lists.extend(self.broker().and_then(|broker| broker.variable(variable)));
            // `envFrom` turns such a key into the variable.
            files.extend(self.files(variable));
        }
        lists.extend(files.iter().map(Secret::reveal));

        for cluster in &self.clusters {
            lists.extend(cluster.spec.rabbitmq.additional_plugins.iter().map(String::as_str));
        }
        lists.into_iter().flat_map(plugins::parse_list).collect()
    }

    /// The listeners that the brokers are known to open.
    pub(crate) fn listeners(&self) -> Vec<(Protocol, u16)> {
        let enabled = self.plugins();
        let mut listeners = Vec::new();
        for protocol in PROTOCOLS {
            let plugin = protocol.plugin;
            if plugin == CORE || enabled.iter().any(|it| plugins::starts(it, plugin)) {
                let ports = self.ports(protocol).into_iter().flatten();
                listeners.extend(ports.map(|port| (protocol, port)));
            }
        }
        listeners
    }

    /// The protocol's ports if its plugin is enabled. `None` if the objects don't tell.
    pub(crate) fn ports(&self, protocol: Protocol) -> Option<Vec<u16>> {
        let prefix = protocol.setting();
        let default = (!protocol.uses_tls()).then_some(protocol.usual_port);

        // The operator writes the listener settings itself.
        if let Some(cluster) = self.clusters.first() {
            let ClusterSpec { tls, rabbitmq } = &cluster.spec;
            let own = match default {
                None if tls.secret_name.is_some() => protocol.usual_setting(),
                Some(_) if tls.is_required => format!("{prefix} = none"),
                _ => String::new(),
            };
            return conf::listener_ports(&[&own, &rabbitmq.additional_config], &prefix, default);
        }

        let files = self.files(".conf");
        let terms = self.files("advanced.config");
        if files.is_empty() || terms.iter().any(|it| it.reveal().contains("_listeners")) {
            return None;
        }

        // These plugins drop their default listener once they have one with TLS.
        let files: Vec<&str> = files.iter().map(Secret::reveal).collect();
        let tls_ports = conf::listener_ports(&files, &prefix.replace("tcp", "ssl"), None);
        let is_replaced = protocol.is_for_operators() && tls_ports.is_some_and(|it| !it.is_empty());
        conf::listener_ports(&files, &prefix, default.filter(|_| !is_replaced))
    }

    /// Errs on the side of yes if a script or an unreadable variable has a say in the plugins.
    pub(crate) fn may_start(&self, plugin: &str) -> bool {
        let starts = |name: &str| plugins::starts(name, plugin);
        let is_listed = self.plugins().iter().any(|name| name == "ALL" || starts(name));

        let mut variables = self.broker().into_iter().flat_map(|broker| &broker.env);
        let has_unknown_list = variables.any(|variable| {
            let source = &variable.value_from;
            PLUGIN_VARIABLES.contains(&variable.name.as_str())
                && (source.secret_key_ref.is_some() || source.config_map_key_ref.is_some())
        });

        let is_scripted = self.scripts().iter().any(|it| plugins::words(it.reveal()).any(starts));
        is_listed || has_unknown_list || is_scripted
    }

    /// The pods' commands and hooks, and the files that call the plugin tool.
    fn scripts(&self) -> Vec<Secret> {
        let mut scripts = self.files("");
        scripts.retain(|file| file.reveal().contains("rabbitmq-plugins"));

        let workloads = self.of_kind("StatefulSet").chain(self.of_kind(rabbitmq_cluster::KIND));
        for (path, value) in workloads.filter_map(Value::as_object).flat_map(yaml::walk) {
            if path.iter().any(|key| key == "command" || key == "args") {
                scripts.extend(value.as_str().and_then(Secret::new));
            }
        }
        scripts
    }
}

/// The contents of the ConfigMap and Secret keys that end in `suffix`, in the order that RabbitMQ
/// would read them.
pub(crate) fn files_among(all: &[Value], suffix: &str) -> Vec<Secret> {
    let mut files = Vec::new();
    for (kind, field) in [("ConfigMap", "data"), ("Secret", "stringData"), ("Secret", "data")] {
        let is_encoded = (kind, field) == ("Secret", "data");
        let decode = if is_encoded { Secret::from_base64 } else { Secret::new };

        let of_kind = all.iter().filter(|object| objects::kind(object) == kind);
        let entries = of_kind.filter_map(|it| it[field].as_object()).flatten();
        for (name, content) in entries.filter(|(name, _)| name.ends_with(suffix)) {
            files.extend(content.as_str().and_then(decode).map(|text| (name.as_str(), text)));
        }
    }

    files.sort_by_key(|(name, _)| (*name != "rabbitmq.conf", *name));
    files.into_iter().map(|(_, content)| content).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_host_network(value: &str) -> Result<RenderedRelease, Unreadable> {
        RenderedRelease::parse(&format!(
            "kind: ConfigMap\ndata: {{a: !custom b}}\n---\n\
             kind: StatefulSet\nspec: {{template: {{spec: {{hostNetwork: {value}}}}}}}\n"
        ))
    }

    #[test]
    fn a_stateful_set_is_found_or_unreadable_but_never_absent() {
        assert_eq!(with_host_network("no").unwrap().stateful_sets.len(), 1);
        assert!(with_host_network("[]").is_err());
    }
}
