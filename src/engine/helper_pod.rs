//! A pod that reads or writes a volume while the broker's own pod isn't running.
//!
//! It copies many fields from the broker pods, and `engine::helper_pods` adds more if an admission
//! rule asks for them.

use serde_json::{Map, Value, json};

use super::pod_template::{Container, PodTemplate, Selecting, Spec, Whole, view};
use crate::kube::kubectl;
use crate::kube::kubectl::VOLUME_READER_LABEL;
use crate::kube::objects::limit_range::LimitRange;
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
        let brokers = PodTemplate::of_set(self.set).spec;
        let broker = brokers.container(self.broker);

        let spec = without_nulls(json!({
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "activeDeadlineSeconds": self.lifetime(),
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "imagePullSecrets": value_or(&brokers.image_pull_secrets, json!([])),
            "tolerations": value_or(&brokers.tolerations, json!([])),
            "securityContext": self.pod_security(&brokers, &broker),
            "containers": [self.container(&broker)],
            "volumes": [{
                "name": "data",
                "persistentVolumeClaim": {"claimName": self.claim, "readOnly": !self.writes},
            }],
            // Bypass the scheduler, which might pick a different node and never picks a cordoned
            // one. It isn't needed to bind the PVC either: a `WaitForFirstConsumer` claim was bound
            // before the broker's own pod was assigned to its node.
            "nodeName": self.machine,
            // The platform may allow the user ID only for this service account, and a quota may
            // have room only for this priority class.
            "serviceAccountName": brokers.service_account_name,
            "priorityClassName": brokers.priority_class_name,
            "hostUsers": brokers.host_users,
        }));
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": self.name, "labels": self.labels()},
            "spec": spec,
        })
    }

    /// Returns the pod's deadline in seconds. `helper_pods::adapt` adds the time that it may take
    /// to start.
    fn lifetime(&self) -> u32 {
        self.seconds + 70
    }

    fn labels(&self) -> Map<String, Value> {
        let mut labels = unselected_labels(self.target, self.set);
        labels.insert(VOLUME_READER_LABEL.to_owned(), json!(self.target.release));
        labels
    }

    /// Copies the broker pods' security context. If it doesn't set a user, the image may start as
    /// root and drop to the broker's user later. The helper pod runs as that user from the start,
    /// because root without capabilities can't read the broker's files.
    fn pod_security(&self, brokers: &Whole<Spec>, broker: &Container) -> Value {
        let needs_user =
            !brokers.security_context.sets_user() && !broker.security_context.sets_user();
        let user = self.user.filter(|_| needs_user);

        // A chart without `fsGroup` may store the Erlang cookie on the volume, and that file must
        // be accessible only to its owner. So only set a default `fsGroup` if there is no
        // StatefulSet.
        let volume_group = self.user.filter(|_| brokers.json.is_null());

        let mut context = without_nulls(json!({
            "runAsNonRoot": needs_user.then_some(true),
            "seccompProfile": needs_user.then(|| json!({"type": "RuntimeDefault"})),
            "runAsUser": user,
            "runAsGroup": user,
            "fsGroup": volume_group,
            "fsGroupChangePolicy": volume_group.map(|_| "OnRootMismatch"),
        }));
        for (key, value) in brokers.security_context.json.as_object().into_iter().flatten() {
            context[key] = value.clone();
        }
        context
    }

    fn container(&self, broker: &Container) -> Value {
        let seconds = self.seconds.to_string();
        let restricted = json!({
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]},
        });

        let requests = without_nulls(json!({
            "cpu": "10m",
            "memory": "64Mi",
            "ephemeral-storage": broker.resources.requests.ephemeral_storage,
        }));
        let limits = without_nulls(json!({
            "cpu": value_or(&broker.resources.limits.cpu, json!("500m")),
            "memory": "256Mi",
            "ephemeral-storage": broker.resources.limits.ephemeral_storage,
        }));

        without_nulls(json!({
            "name": CONTAINER,
            "image": broker.image.as_deref().unwrap_or(self.image),
            "imagePullPolicy": broker.image_pull_policy,
            "command": ["sh", "-c", RUN_WITH_TIMEOUT, "reader", self.script, seconds],
            "securityContext": value_or(&broker.security_context.json, restricted),
            "resources": {"requests": requests, "limits": limits},
            // A policy may require both probes. Nothing listens on the port, so the pod never
            // becomes ready and gets no traffic. It exits before the first liveness probe.
            "livenessProbe": {
                "tcpSocket": {"port": 5672},
                "initialDelaySeconds": 2 * self.lifetime(),
            },
            "readinessProbe": {"tcpSocket": {"port": 5672}, "periodSeconds": 60},
            "volumeMounts": [{"name": "data", "mountPath": self.volume, "readOnly": !self.writes}],
        }))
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
    let selected = &Selecting::of(set).selector.match_labels;
    let mut labels = broker_labels(target, set);
    for (key, value) in &mut labels {
        if selected.contains_key(key) {
            *value = NOT_A_BROKER.into();
        }
    }
    labels.extend(target.own_labels().as_object().cloned().unwrap_or_default());
    labels
}

/// The broker pods' labels, except that nothing makes the pod look like a part of the chart.
fn broker_labels(target: &Target, set: &Value) -> Map<String, Value> {
    let mut labels = PodTemplate::of_set(set).metadata.labels;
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
    let Selecting { selector, template } = Selecting::of(object);
    let own = match objects::kind(object) {
        "Service" => json!({"matchLabels": selector.json}),
        _ => selector.json,
    };

    let rules = &template.spec.affinity.pod_anti_affinity.required;
    let all = rules.iter().map(|rule| &rule.label_selector).chain([&own]);
    all.filter_map(|selector| objects::parse(selector).ok()).collect()
}

/// Copies what policies often check, but what could keep the pod from running: an annotation may
/// inject a sidecar, and the brokers' placement may be the very problem. `broker` is the name of
/// their container.
pub(crate) fn copy_checked_fields(
    pod: &mut Value,
    set: &Value,
    broker: &str,
    ranges: &[LimitRange],
) {
    let brokers = PodTemplate::of_set(set).spec;
    let is_helper =
        PodTemplate::of(pod).spec.containers.first().is_some_and(|it| it.name == CONTAINER);
    pod["metadata"]["annotations"] = annotations(set).into();

    let spec = &mut pod["spec"];
    let own_affinity = spec["affinity"].take();
    copy_placement(spec, &brokers.json);
    if !own_affinity.is_null() {
        spec["affinity"] = own_affinity;
    }
    for key in ["dnsConfig", "os", "topologySpreadConstraints"] {
        spec[key] = brokers.json[key].clone();
    }

    // A trial broker already has the real containers.
    let broker = brokers.container(broker);
    if !is_helper || broker.json.is_null() {
        return;
    }
    for container in spec["containers"].as_array_mut().into_iter().flatten() {
        if !broker.startup_probe.is_null() {
            container["startupProbe"] =
                json!({"exec": {"command": ["true"]}, "timeoutSeconds": 30});
        }
        container["resources"] = small_resources(&broker.resources.json, ranges);
    }
}

/// Sets the same requests and limits as the broker does, but keeps them as small as the
/// `LimitRange`s allow. They're equal, which satisfies any ratio.
fn small_resources(broker: &Value, ranges: &[LimitRange]) -> Value {
    let mut resources = broker.clone();
    for (resource, small) in [("cpu", "250m"), ("memory", "256Mi")] {
        let amounts =
            ["limits", "requests"].map(|bound| objects::quantity(&broker[bound][resource]));
        let Some(of_broker) = amounts.into_iter().flatten().next() else { continue };

        let minimums = ranges.iter().flat_map(|range| range.minimums(resource));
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
    let mut annotations = PodTemplate::of_set(set).metadata.annotations;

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
    trial["affinity"] = json!({"nodeAffinity": view::<Spec>(next).affinity.node_affinity});
}

/// Adds a container for each further image in the pod spec `next`.
/// An image without a shell makes its container fail, but only after it has been pulled.
pub(crate) fn add_other_images(trial: &mut Value, next: &Value) {
    let Some(first) = view::<Spec>(trial).containers.into_iter().next() else { return };
    let mut images = vec![first.image.clone()];
    let mut containers = vec![first.json.clone()];

    let next: Spec = view(next);
    for other in next.init_containers.iter().chain(&next.containers) {
        if images.contains(&other.image) {
            continue;
        }

        let mut container = first.json.clone();
        container["name"] = format!("{IMAGE_CONTAINER}{}", containers.len()).into();
        container["image"] = json!(other.image);
        container["imagePullPolicy"] = other.image_pull_policy.clone();
        containers.push(container);
        images.push(other.image.clone());
    }
    trial["containers"] = containers.into();
}

/// Adds a second volume mount to a helper pod manifest.
pub(crate) fn add_volume(pod: &mut Value, path: &str, volume: &Value) {
    let mounts = &mut pod["spec"]["containers"][0]["volumeMounts"];
    *mounts = json!([mounts[0], {"name": volume["name"], "mountPath": path}]);

    let volumes = &mut pod["spec"]["volumes"];
    *volumes = json!([volumes[0], volume]);
}

/// Leaves out the object's own fields that have no value.
fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
    }
    object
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
