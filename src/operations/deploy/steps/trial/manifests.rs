//! Turns a revision of the built-in chart into a trial pod and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::engine::helper_pod;
use crate::engine::pod_template::{Container, PodTemplate, Spec, Variable, Volume, Whole};
use crate::kube::objects;
use crate::kube::objects::pod::PodSpec;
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
    spec: Whole<Spec>,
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
        let set = of_kind("StatefulSet").next()?;
        Some(Self {
            set: set.clone(),
            spec: PodTemplate::of_set(set).spec,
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
        other.spec = PodTemplate::of_set(&other.set).spec;
        other
    }

    pub(super) fn spec(&self) -> &Whole<Spec> {
        &self.spec
    }

    /// # Errors
    /// A field has the wrong type. The error omits serde's message, which could quote a secret.
    pub(super) fn pod(&self) -> Result<PodSpec> {
        let spec: Option<PodSpec> = objects::parse(&self.spec.json)
            .ok()
            .context("a field of its pod has an unexpected type")?;
        Ok(spec.unwrap_or_default())
    }

    /// The fields that decide which nodes may run the pod.
    pub(super) fn placement(&self) -> Value {
        let mut placement = json!({"tolerations": self.spec.tolerations});
        helper_pod::copy_placement(&mut placement, &self.spec.json);

        // The API server fills this in, so it would always look like a change.
        placement["schedulerName"] = Value::Null;
        placement
    }

    pub(super) fn broker(&self) -> Whole<Container> {
        self.spec.container(&self.container)
    }

    pub(super) fn image(&self) -> &str {
        let broker = self.spec.containers.iter().find(|it| it.name == self.container);
        broker.and_then(|it| it.image.as_deref()).unwrap_or_default()
    }

    fn sidecars(&self) -> impl Iterator<Item = &Whole<Container>> {
        let native = self.spec.init_containers.iter().filter(|it| it.is_native_sidecar());
        self.spec.containers.iter().filter(|it| it.name != self.container).chain(native)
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
        let mounted = self.spec.volumes.iter().filter_map(|it| self.config_map_of(it));

        let mut files = BTreeMap::new();
        for (name, _) in mounted.filter_map(|it| it["data"].as_object()).flatten() {
            files.insert(name.as_str(), without_contacts(self.file(name)));
        }
        files
    }

    fn config_map_of(&self, volume: &Volume) -> Option<&Value> {
        let source = volume.config_maps().next()?;
        self.config_maps.iter().find(|it| source.name == objects::name(it))
    }

    /// `secret` has the trial's files and credentials, and gives the pod its name.
    pub(super) fn trial_pod(
        &self,
        target: &Target,
        id: &str,
        secret: &str,
        owner: &Value,
    ) -> Value {
        let next = &self.spec;
        let init_containers: Vec<&Value> = next
            .init_containers
            .iter()
            .filter(|it| it.name != "peer-check" && !it.is_native_sidecar())
            .map(|it| &it.json)
            .collect();
        let containers: Vec<Value> =
            [self.trial_broker(secret)].into_iter().chain(self.sidecars().map(pull_only)).collect();
        let volumes: Vec<Value> = next
            .volumes
            .iter()
            .map(|volume| self.trial_volume(volume, secret))
            .chain([json!({"name": "data", "emptyDir": {}})])
            .collect();

        // The priority class is left out, so that the trial doesn't preempt other pods.
        let mut spec = json!({
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            // Nothing opens this gate, so no Service sends clients here, whatever its selector.
            "readinessGates": [{"conditionType": LABEL}],
            "serviceAccountName": next.service_account_name,
            "securityContext": next.security_context.json,
            "hostUsers": next.host_users,
            "imagePullSecrets": next.image_pull_secrets,
            "tolerations": next.tolerations,
            "initContainers": init_containers,
            "containers": containers,
            "volumes": volumes,
        });
        helper_pod::copy_placement(&mut spec, &next.json);

        let mut labels = helper_pod::unselected_labels(target, &self.set);
        labels.insert(LABEL.to_owned(), id.into());

        // An annotation may make a webhook inject files that the broker needs.
        let annotations = helper_pod::annotations(&self.set);
        let metadata = json!({
            "name": secret,
            "labels": labels,
            "annotations": annotations,
            "ownerReferences": [owner],
        });
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    }

    fn trial_broker(&self, secret: &str) -> Value {
        let broker = self.broker();
        let mut env: Vec<Whole<Variable>> = [
            // This selects a stream configuration file, which only exists for real pods.
            ("MQCTL_POD_NAME", format!("{}-0", objects::name(&self.set)).as_str()),
            ("RABBITMQ_NODENAME", "rabbit@localhost"),
            ("RABBITMQ_USE_LONGNAME", "false"),
        ]
        .map(|(name, value)| json!({"name": name, "value": value}).into())
        .into();

        // The user's variables could override the cookie file.
        let cookie = "RABBITMQ_ERLANG_COOKIE";
        if broker.env_from.is_array() || broker.env.iter().any(|it| it.name == cookie) {
            let source = json!({"secretKeyRef": {"name": secret, "key": "erlang-cookie"}});
            env.push(json!({"name": cookie, "valueFrom": source}).into());
        }

        let kept = broker.env.iter().filter(|it| env.iter().all(|own| own.name != it.name));
        let mut trial = broker.json.clone();
        trial["env"] = env.iter().chain(kept).map(|it| it.json.clone()).collect();
        trial["lifecycle"] = Value::Null;
        trial["readinessProbe"]["periodSeconds"] = 1.into();
        trial
    }

    fn trial_volume(&self, volume: &Whole<Volume>, secret: &str) -> Value {
        let name = volume.name.as_str();
        if name == "hold" {
            return json!({"name": name, "emptyDir": {}});
        }

        let is_replaced = name == "credentials"
            || (name == "tls" && self.certificate_names.is_some())
            || self.config_map_of(volume).is_some();
        if !is_replaced {
            return volume.json.clone();
        }

        let files: Vec<_> = volume.config_maps().flat_map(|it| &it.items).collect();
        let files = (!files.is_empty()).then_some(files);
        json!({"name": name, "secret": {"secretName": secret, "items": files}})
    }
}

/// A sidecar might be a client or register somewhere, so the trial only pulls its image.
fn pull_only(sidecar: &Whole<Container>) -> Value {
    let sidecar = &sidecar.json;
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

fn items_mut(list: &mut Value) -> impl Iterator<Item = &mut Value> {
    list.as_array_mut().into_iter().flatten()
}
