//! A pod that reads or writes a volume while the broker's own pod isn't running.
//!
//! It copies many fields from the broker pods, and `engine::helper_pods` adds more if an admission
//! rule asks for them.

use serde_json::{Map, Value, json};

use crate::kube::kubectl;
use crate::kube::kubectl::VOLUME_READER_LABEL;
use crate::kube::objects::pod::PodStatus;
use crate::kube::objects::selector::Selector;
use crate::kube::objects::{self, Kind, Metadata};
use crate::kube::op::Op;
use crate::kube::target::MANAGED_BY;
use crate::kube::target::{INSTANCE, Target};
use crate::live::gitops::is_tracking_key;
use crate::system::process::StdinPart;
use crate::system::units::parse_thousandths;

pub(crate) const CONTAINER: &str = kubectl::HELPER_CONTAINER;
/// The name prefix of additional containers that only test whether an image can be pulled.
pub(crate) const IMAGE_CONTAINER: &str = "image-";

/// The value of each label that would otherwise make the pod pass for a broker.
const NOT_A_BROKER: &str = "mqctl-helper";

/// Runs the script with a timeout. The shell must remain PID 1. When `timeout` from coreutils 9.8
/// is PID 1, it exits immediately with code 125, because its child takes a parent PID of 1 to mean
/// that the parent died.
const RUN_WITH_TIMEOUT: &str = "timeout -k 2 \"$2\" sh -c \"$1\"; exit";

/// A helper pod for one volume. It uses the broker's image and user, because that user owns the
/// files. Services never route clients to it, since it doesn't have the StatefulSet's selector
/// labels and never becomes ready.
pub struct HelperPod<'a> {
    pub name: &'a str,
    pub target: &'a Target,
    pub claim: &'a str,
    /// The node that the volume is attached to, if known.
    pub machine: Option<&'a str>,
    /// The mount path, which is the same as in the broker container.
    pub volume: &'a str,
    /// The name of the broker container.
    pub broker: &'a str,
    /// The StatefulSet manifest, or null if it doesn't exist and can't be rendered. It stays
    /// untyped, because the helper pod copies whole sections, including fields that mqctl doesn't
    /// know.
    pub set: &'a Value,
    /// The image to use if the StatefulSet doesn't specify one.
    pub image: &'a str,
    /// The user ID to use if the StatefulSet doesn't set one, or `None` if the platform assigns
    /// user IDs.
    pub user: Option<u32>,
    pub script: String,
    /// Whether the script may write. Otherwise, the volume is mounted read-only.
    pub writes: bool,
    /// The script's timeout.
    pub seconds: u32,
}

impl HelperPod<'_> {
    pub fn manifest(&self) -> Value {
        let spec = self.pod_spec();
        let mut pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": self.name, "labels": self.labels()},
            "spec": {
                "restartPolicy": "Never",
                "terminationGracePeriodSeconds": 0,
                "activeDeadlineSeconds": self.lifetime(),
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "imagePullSecrets": value_or(&spec["imagePullSecrets"], json!([])),
                "tolerations": value_or(&spec["tolerations"], json!([])),
                "securityContext": self.pod_security(),
                "containers": [self.container()],
                "volumes": [{
                    "name": "data",
                    "persistentVolumeClaim": {"claimName": self.claim, "readOnly": !self.writes},
                }],
            },
        });

        // Bypass the scheduler, which might pick a different node and never picks a cordoned one.
        // It isn't needed to bind the PVC either: a `WaitForFirstConsumer` claim was bound before
        // the broker's own pod was assigned to its node.
        if let Some(node) = self.machine {
            pod["spec"]["nodeName"] = json!(node);
        }

        // The platform may allow the user ID only for this service account, and a quota may have
        // room only for this priority class.
        for key in ["serviceAccountName", "priorityClassName", "hostUsers"] {
            if !spec[key].is_null() {
                pod["spec"][key] = spec[key].clone();
            }
        }
        pod
    }

    /// Returns the pod's deadline in seconds, including time to start up.
    fn lifetime(&self) -> u32 {
        self.seconds + 70
    }

    fn pod_spec(&self) -> &Value {
        &self.set["spec"]["template"]["spec"]
    }

    fn labels(&self) -> Map<String, Value> {
        let mut labels = unselected_labels(self.target, self.set);
        labels.insert(VOLUME_READER_LABEL.to_owned(), json!(self.target.release));
        labels
    }

    /// Copies the broker pods' security context. If it doesn't set a user, the image may start as
    /// root and drop to the broker's user later. The helper pod runs as that user from the start,
    /// because root without capabilities can't read the broker's files.
    fn pod_security(&self) -> Value {
        let pod_context = &self.pod_spec()["securityContext"];
        let broker_context = &container(self.set, self.broker)["securityContext"];

        let mut context = json!({});
        if !sets_user(pod_context) && !sets_user(broker_context) {
            context = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
            if let Some(user) = self.user {
                context["runAsUser"] = json!(user);
                context["runAsGroup"] = json!(user);
            }
        }

        // A chart without `fsGroup` may store the Erlang cookie on the volume, and that file must
        // be accessible only to its owner. So only set a default `fsGroup` if there is no
        // StatefulSet.
        if self.pod_spec().is_null()
            && let Some(user) = self.user
        {
            context["fsGroup"] = json!(user);
            context["fsGroupChangePolicy"] = json!("OnRootMismatch");
        }

        for (key, value) in pod_context.as_object().into_iter().flatten() {
            context[key] = value.clone();
        }
        context
    }

    fn container(&self) -> Value {
        let broker = container(self.set, self.broker);
        let seconds = self.seconds.to_string();
        let restricted = json!({
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]},
        });

        let mut container = json!({
            "name": CONTAINER,
            "image": broker["image"].as_str().unwrap_or(self.image),
            "command": ["sh", "-c", RUN_WITH_TIMEOUT, "reader", self.script, seconds],
            "securityContext": value_or(&broker["securityContext"], restricted),
            "resources": {
                "requests": {"cpu": "10m", "memory": "64Mi"},
                "limits": {
                    "cpu": value_or(&broker["resources"]["limits"]["cpu"], json!("500m")),
                    "memory": "256Mi",
                },
            },
            // A policy may require both probes. Nothing listens on the port, so the pod never
            // becomes ready and gets no traffic. It exits before the first liveness probe.
            "livenessProbe": {
                "tcpSocket": {"port": 5672},
                "initialDelaySeconds": 2 * self.lifetime(),
            },
            "readinessProbe": {"tcpSocket": {"port": 5672}, "periodSeconds": 60},
            "volumeMounts": [{"name": "data", "mountPath": self.volume, "readOnly": !self.writes}],
        });

        if let Some(policy) = broker["imagePullPolicy"].as_str() {
            container["imagePullPolicy"] = json!(policy);
        }
        for bound in ["requests", "limits"] {
            if let Some(amount) = broker["resources"][bound].get("ephemeral-storage") {
                container["resources"][bound]["ephemeral-storage"] = amount.clone();
            }
        }
        container
    }
}

/// How far a helper pod's script has gotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Starting,
    Running,
    Succeeded,
    Failed,
}

impl Stage {
    /// Goes by mqctl's own containers, because an injected sidecar may keep the pod pending or
    /// running forever, or fail after the script has succeeded.
    pub(crate) fn of(pod: &PodStatus) -> Self {
        let state = pod.container(CONTAINER).map(|container| &container.state);
        if let Some(end) = state.and_then(|state| state.terminated.as_ref()) {
            return if end.exit_code == 0 { Self::Succeeded } else { Self::Failed };
        }

        // A pod that its node rejected or evicted may have no current container status.
        if pod.phase == "Failed" {
            return Self::Failed;
        }

        let is_pulling = pod.container_statuses.iter().any(|container| {
            container.name.starts_with(IMAGE_CONTAINER) && container.state.waiting.is_some()
        });
        let is_running = state.is_some_and(|state| state.running.is_some());
        if is_running && !is_pulling { Self::Running } else { Self::Starting }
    }

    pub(crate) fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed)
    }
}

/// Copies the broker pods' labels, since a policy may require them. The StatefulSet's selector
/// labels get another value.
pub(crate) fn unselected_labels(target: &Target, set: &Value) -> Map<String, Value> {
    let mut labels = broker_labels(target, set);
    for (key, value) in &mut labels {
        if set["spec"]["selector"]["matchLabels"].get(key).is_some() {
            *value = NOT_A_BROKER.into();
        }
    }
    labels.extend(target.own_labels().as_object().cloned().unwrap_or_default());
    labels
}

/// The broker pods' labels, except that nothing makes the pod look like a part of the chart.
fn broker_labels(target: &Target, set: &Value) -> Map<String, Value> {
    let labels = set["spec"]["template"]["metadata"]["labels"].as_object();
    let mut labels = labels.cloned().unwrap_or_default();
    labels.retain(|key, _| (key == INSTANCE || !is_tracking_key(key)) && !is_own_label(key));

    for key in [&*target.label, INSTANCE] {
        labels.entry(key).and_modify(|value| *value = NOT_A_BROKER.into());
    }
    labels
}

fn is_own_label(key: &str) -> bool {
    key == MANAGED_BY || key.starts_with("mqctl/")
}

/// For a policy that also checks the labels' values. [`isolate`] has to follow.
pub(crate) fn copy_label_values(pod: &mut Value, target: &Target, set: &Value) {
    for (key, value) in broker_labels(target, set) {
        pod["metadata"]["labels"][key] = value;
    }
}

/// Changes one of the pod's labels for each of these Services, disruption budgets and StatefulSets
/// that selects it, even if a policy then denies the pod. Peer discovery goes by a Service.
pub(crate) fn isolate(pod: &mut Value, selecting: &[Value]) {
    let Ok(mut metadata) = objects::parse::<Metadata>(&pod["metadata"]) else { return };

    for selector in selecting.iter().flat_map(selectors) {
        if !selector.matches(&metadata) {
            continue;
        }

        // A selector may ask only for the key, and then the label has to go.
        let keys = || metadata.labels.keys().filter(|key| !is_own_label(key));
        let edits = keys().map(|key| (key, true)).chain(keys().map(|key| (key, false)));
        let mut edited = edits.map(|(key, is_kept)| {
            let mut edited = metadata.clone();
            edited.labels.remove(key);
            edited.labels.extend(is_kept.then(|| (key.clone(), NOT_A_BROKER.to_owned())));
            edited
        });
        if let Some(unselected) = edited.find(|edited| !selector.matches(edited)) {
            metadata = unselected;
        }
    }
    pod["metadata"]["labels"] = json!(metadata.labels);
}

/// Includes a StatefulSet's anti-affinity, which would keep the pod and a broker apart.
fn selectors(object: &Value) -> Vec<Selector> {
    let spec = &object["spec"];
    let own = match objects::kind(object) {
        "Service" => json!({"matchLabels": spec["selector"]}),
        _ => spec["selector"].clone(),
    };

    let rules = &spec["template"]["spec"]["affinity"]["podAntiAffinity"];
    let rules = rules["requiredDuringSchedulingIgnoredDuringExecution"].as_array();
    let all = rules.into_iter().flatten().map(|rule| &rule["labelSelector"]).chain([&own]);
    all.filter_map(|selector| objects::parse(selector).ok()).collect()
}

/// Copies what policies often check, but what could keep the pod from running: an annotation may
/// inject a sidecar, and the brokers' placement may be the very problem. `broker` is the name of
/// their container.
pub(crate) fn copy_checked_fields(pod: &mut Value, set: &Value, broker: &str, ranges: &[Value]) {
    let brokers = &set["spec"]["template"]["spec"];
    pod["metadata"]["annotations"] = annotations(set).into();

    let spec = &mut pod["spec"];
    let own_affinity = spec["affinity"].take();
    copy_placement(spec, brokers);
    if !own_affinity.is_null() {
        spec["affinity"] = own_affinity;
    }
    for key in ["dnsConfig", "os", "topologySpreadConstraints"] {
        spec[key] = brokers[key].clone();
    }

    // A trial broker already has the real containers.
    let broker = container(set, broker);
    if spec["containers"][0]["name"] != CONTAINER || broker.is_null() {
        return;
    }
    for container in spec["containers"].as_array_mut().into_iter().flatten() {
        if !broker["startupProbe"].is_null() {
            container["startupProbe"] =
                json!({"exec": {"command": ["true"]}, "timeoutSeconds": 30});
        }
        container["resources"] = small_resources(&broker["resources"], ranges);
    }
}

/// Sets the same requests and limits as the broker does, but keeps them as small as the
/// `LimitRange`s allow. They're equal, which satisfies any ratio.
fn small_resources(broker: &Value, ranges: &[Value]) -> Value {
    let mut resources = broker.clone();
    for (resource, small) in [("cpu", "250m"), ("memory", "256Mi")] {
        let amounts =
            ["limits", "requests"].map(|bound| objects::quantity(&broker[bound][resource]));
        let Some(of_broker) = amounts.into_iter().flatten().next() else { continue };

        let rules = ranges.iter().filter_map(|range| range["spec"]["limits"].as_array()).flatten();
        let minimums = rules.filter_map(|rule| objects::quantity(&rule["min"][resource]));
        let amount = minimums.chain(parse_thousandths(small)).max().unwrap_or(0).min(of_broker);

        for bound in ["limits", "requests"] {
            if let Some(value) = resources.pointer_mut(&format!("/{bound}/{resource}")) {
                *value = format!("{amount}m").into();
            }
        }
    }
    resources
}

/// The broker pods' annotations, except for those that would be wrong on another pod.
pub(crate) fn annotations(set: &Value) -> Map<String, Value> {
    let annotations = set["spec"]["template"]["metadata"]["annotations"].as_object();
    let mut annotations = annotations.cloned().unwrap_or_default();

    // The API server rejects an AppArmor profile for a container that the pod doesn't have.
    annotations.retain(|key, _| !is_tracking_key(key) && !key.starts_with("container.apparmor."));
    annotations
}

/// Unlike `nodeName`, this leaves the pod to the scheduler.
pub(crate) fn require_node(pod: &mut Value, node: &str) {
    let on_node = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({"nodeSelectorTerms": [{"matchFields": [on_node]}]});
}

/// Null if the StatefulSet has no such container.
pub(crate) fn container<'a>(set: &'a Value, name: &str) -> &'a Value {
    let mut containers =
        set["spec"]["template"]["spec"]["containers"].as_array().into_iter().flatten();
    containers.find(|container| container["name"] == name).unwrap_or(&Value::Null)
}

/// Places a trial pod like the next broker pods.
/// Skips inter-pod rules, because the old brokers would be in the way.
pub(crate) fn copy_placement(trial: &mut Value, next: &Value) {
    for key in ["nodeSelector", "runtimeClassName", "schedulerName"] {
        trial[key] = next[key].clone();
    }
    trial["affinity"] = json!({"nodeAffinity": next["affinity"]["nodeAffinity"]});
}

/// Adds a container for each further image in the pod spec `next`.
/// An image without a shell makes its container fail, but only after it has been pulled.
pub(crate) fn add_other_images(trial: &mut Value, next: &Value) {
    let mut containers = vec![trial["containers"][0].clone()];

    let lists = [&next["initContainers"], &next["containers"]];
    for other in lists.into_iter().filter_map(Value::as_array).flatten() {
        if containers.iter().any(|known| known["image"] == other["image"]) {
            continue;
        }

        let mut container = containers[0].clone();
        container["name"] = format!("{IMAGE_CONTAINER}{}", containers.len()).into();
        container["image"] = other["image"].clone();
        container["imagePullPolicy"] = other["imagePullPolicy"].clone();
        containers.push(container);
    }
    trial["containers"] = containers.into();
}

/// Adds a second volume mount to a helper pod manifest.
pub(crate) fn add_volume(pod: &mut Value, path: &str, volume: &Value) {
    let mounts = &mut pod["spec"]["containers"][0]["volumeMounts"];
    *mounts = json!([mounts[0], {"name": volume["name"], "mountPath": path}]);
    pod["spec"]["volumes"] = json!([pod["spec"]["volumes"][0], volume]);
}

/// Returns whether a security context determines the user, either by ID or by requiring a non-root
/// image.
fn sets_user(context: &Value) -> bool {
    context["runAsUser"].is_u64() || context["runAsNonRoot"] == true
}

/// Returns `value`, or `otherwise` if `value` is null or an empty object. The API server adds an
/// empty object for some fields that a chart does not set.
fn value_or(value: &Value, otherwise: Value) -> Value {
    let is_empty = value.is_null() || value.as_object().is_some_and(Map::is_empty);
    if is_empty { otherwise } else { value.clone() }
}

pub(crate) fn create(target: &Target, pods: &[Value]) -> Op {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": pods});
    kubectl::create(target, Kind::Pod, vec![StdinPart::Text(list.to_string())])
}

/// Deletes helper pods, and waits until they are gone.
#[expect(clippy::disallowed_methods, reason = "helper pods don't run the release's brokers")]
pub(crate) fn delete(target: &Target, helpers: &[impl AsRef<str>]) -> Op {
    let pods: Vec<_> = helpers.iter().map(|helper| Kind::Pod.named(helper.as_ref())).collect();
    kubectl::delete_any(target, &pods, &[], Some(kubectl::DELETION_LIMIT)).affecting(target, &pods)
}
