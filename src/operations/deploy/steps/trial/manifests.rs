//! Turns a revision of the built-in chart into a trial pod and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value, json};

use crate::engine::helper_pod;
use crate::kube::objects;
use crate::kube::target::Target;
use crate::profile::Release;
use crate::rabbitmq::plugins;
use crate::system::conf;

/// The label of a trial's objects. Its value is different for each boot.
pub(super) const LABEL: &str = "mqctl/trial";

/// The trial broker's only user.
pub(super) const USERNAME: &str = "trial";

/// The rabbitmq.conf prefixes that make a broker look for peers, or import shovels and federation
/// links.
const CONTACT_SETTINGS: [&str; 6] = [
    "cluster_formation.peer_discovery_backend",
    "cluster_formation.classic_config.",
    "cluster_formation.target_cluster_size_hint",
    "definitions.",
    "load_definitions",
    "management.load_definitions",
];

/// The parts of a Helm revision that a broker boots from.
#[derive(Clone)]
pub(super) struct Revision {
    pub(super) set: Value,
    config_maps: Vec<Value>,
    container: String,
    /// Set if the deploy has yet to generate the certificate for these names.
    pub(super) certificate_names: Option<Vec<String>>,
    /// Whether the brokers only pass through this version.
    pub(super) is_intermediate: bool,
}

/// A deployed revision may contain secrets.
impl fmt::Debug for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Revision({})", self.image())
    }
}

impl Revision {
    pub(super) fn new(release: &Release, objects: &[Value]) -> Option<Self> {
        let of_kind = |kind| objects.iter().filter(move |object| objects::kind(object) == kind);
        Some(Self {
            set: of_kind("StatefulSet").next()?.clone(),
            config_maps: of_kind("ConfigMap").cloned().collect(),
            container: release.names.container.clone(),
            certificate_names: None,
            is_intermediate: false,
        })
    }

    pub(super) fn with_image(&self, image: &str) -> Self {
        let mut other = self.clone();
        for list in ["initContainers", "containers"] {
            let containers = items_mut(&mut other.set["spec"]["template"]["spec"][list]);
            for container in containers.filter(|it| it["image"] == self.image()) {
                container["image"] = image.into();
            }
        }
        other
    }

    pub(super) fn spec(&self) -> &Value {
        &self.set["spec"]["template"]["spec"]
    }

    /// The fields that decide which nodes may run the pod.
    pub(super) fn placement(&self) -> Value {
        let mut placement = json!({"tolerations": self.spec()["tolerations"]});
        helper_pod::copy_placement(&mut placement, self.spec());

        // The API server fills this in, so it would always look like a change.
        placement["schedulerName"] = Value::Null;
        placement
    }

    pub(super) fn broker(&self) -> &Value {
        helper_pod::container(&self.set, &self.container)
    }

    pub(super) fn image(&self) -> &str {
        self.broker()["image"].as_str().unwrap_or_default()
    }

    pub(super) fn sidecars(&self) -> impl Iterator<Item = &Value> {
        let native = items(&self.spec()["initContainers"]).filter(|it| is_native_sidecar(it));
        items(&self.spec()["containers"]).filter(|it| it["name"] != *self.container).chain(native)
    }

    /// Empty if the chart has no such file.
    pub(super) fn file(&self, name: &str) -> &str {
        self.config_maps.iter().find_map(|it| it["data"][name].as_str()).unwrap_or_default()
    }

    pub(super) fn plugins(&self) -> BTreeSet<String> {
        plugins::parse_list(self.file("enabled_plugins"))
    }

    /// The chart's files, as the trial broker gets them.
    pub(super) fn trial_files(&self) -> BTreeMap<&str, String> {
        let mounted = items(&self.spec()["volumes"]).filter_map(|it| self.config_map_of(it));

        let mut files = BTreeMap::new();
        for (name, _) in mounted.filter_map(|it| it["data"].as_object()).flatten() {
            files.insert(name.as_str(), without_contacts(self.file(name)));
        }
        files
    }

    fn config_map_of(&self, volume: &Value) -> Option<&Value> {
        let source = config_map_sources(volume).next()?;
        self.config_maps.iter().find(|it| source["name"] == objects::name(it))
    }

    /// The pod template. `secret` has the trial's files and credentials.
    pub(super) fn trial_pod(&self, target: &Target, id: &str, secret: &str) -> Value {
        let next = self.spec();
        let mut spec = json!({
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            // Nothing opens this gate, so no Service sends clients here, whatever its selector.
            "readinessGates": [{"conditionType": LABEL}],
        });

        // The priority class is left out, so that the trial doesn't preempt other pods.
        for key in [
            "serviceAccountName",
            "securityContext",
            "hostUsers",
            "imagePullSecrets",
            "tolerations",
        ] {
            spec[key] = next[key].clone();
        }
        helper_pod::copy_placement(&mut spec, next);

        spec["initContainers"] = items(&next["initContainers"])
            .filter(|it| it["name"] != "peer-check" && !is_native_sidecar(it))
            .cloned()
            .collect();
        spec["containers"] =
            [self.trial_broker(secret)].into_iter().chain(self.sidecars().map(pull_only)).collect();
        spec["volumes"] = items(&next["volumes"])
            .map(|volume| self.trial_volume(volume, secret))
            .chain([json!({"name": "data", "emptyDir": {}})])
            .collect();

        let mut labels = helper_pod::unselected_labels(target, &self.set);
        labels.insert(LABEL.to_owned(), id.into());

        // An annotation may make a webhook inject files that the broker needs.
        let annotations = helper_pod::annotations(&self.set);
        json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec})
    }

    fn trial_broker(&self, secret: &str) -> Value {
        let mut broker = self.broker().clone();
        let mut env = vec![
            // This selects a stream configuration file, which only exists for real pods.
            json!({"name": "MQCTL_POD_NAME", "value": format!("{}-0", objects::name(&self.set))}),
            json!({"name": "RABBITMQ_NODENAME", "value": "rabbit@localhost"}),
            json!({"name": "RABBITMQ_USE_LONGNAME", "value": "false"}),
        ];

        // The user's variables could override the cookie file.
        let cookie = "RABBITMQ_ERLANG_COOKIE";
        if broker["envFrom"].is_array() || items(&broker["env"]).any(|it| it["name"] == cookie) {
            let source = json!({"secretKeyRef": {"name": secret, "key": "erlang-cookie"}});
            env.push(json!({"name": cookie, "valueFrom": source}));
        }

        let replaced: Vec<Value> = env.iter().map(|it| it["name"].clone()).collect();
        env.extend(items(&broker["env"]).filter(|it| !replaced.contains(&it["name"])).cloned());
        broker["env"] = env.into();
        broker["lifecycle"] = Value::Null;
        broker["readinessProbe"]["periodSeconds"] = 1.into();
        broker
    }

    fn trial_volume(&self, volume: &Value, secret: &str) -> Value {
        let name = volume["name"].as_str().unwrap_or_default();
        if name == "hold" {
            return json!({"name": name, "emptyDir": {}});
        }

        let is_replaced = name == "credentials"
            || (name == "tls" && self.certificate_names.is_some())
            || self.config_map_of(volume).is_some();
        if !is_replaced {
            return volume.clone();
        }

        let files: Vec<_> = config_map_sources(volume).flat_map(|it| items(&it["items"])).collect();
        let files = (!files.is_empty()).then_some(files);
        json!({"name": name, "secret": {"secretName": secret, "items": files}})
    }
}

/// The ConfigMaps behind a plain or projected volume.
fn config_map_sources(volume: &Value) -> impl Iterator<Item = &Value> {
    let sources = std::iter::once(volume).chain(items(&volume["projected"]["sources"]));
    sources.filter_map(|source| source.get("configMap"))
}

/// A sidecar might be a client or register somewhere, so the trial only pulls its image.
fn pull_only(sidecar: &Value) -> Value {
    let mut container = json!({"command": ["true"]});
    for key in ["name", "image", "imagePullPolicy", "securityContext", "resources"] {
        container[key] = sidecar[key].clone();
    }

    // A policy may require probes. The container is long gone before the first one.
    for key in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if !sidecar[key].is_null() {
            container[key] = sidecar[key].clone();
            container[key]["initialDelaySeconds"] = 60.into();
        }
    }
    container
}

fn is_native_sidecar(init_container: &Value) -> bool {
    init_container["restartPolicy"] == "Always"
}

/// Comments the [`CONTACT_SETTINGS`] out, so that RabbitMQ's line numbers stay right.
pub(super) fn without_contacts(file: &str) -> String {
    let mut text = String::new();
    for line in file.split_inclusive('\n') {
        let key = conf::setting(line).map_or("", |setting| setting.key);
        if CONTACT_SETTINGS.iter().any(|prefix| key.starts_with(prefix)) {
            text += "# ";
        }
        text += line;
    }
    text
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn items_mut(list: &mut Value) -> impl Iterator<Item = &mut Value> {
    list.as_array_mut().into_iter().flatten()
}
