//! A pod that reads or writes one volume while the broker's own pod does not run.
//!
//! The helper pod copies many fields of the broker's pods. The cluster accepted those, so it also
//! accepts the helper pod under the same quotas and admission policies.

use serde_json::{Map, Value, json};

use super::kubectl;
use super::kubectl::VOLUME_READER_LABEL;
use super::objects::Kind;
use super::op::Op;
use super::target::Target;

pub(crate) const CONTAINER: &str = "reader";

/// Runs the script with a time limit. The shell must stay process 1. As process 1, `timeout` of
/// coreutils 9.8 ends at once with exit code 125, because its child treats a parent with PID 1 as a
/// missing parent.
const RUN_WITH_TIMEOUT: &str = "timeout -k 2 \"$2\" sh -c \"$1\"; exit";

/// A helper pod for one volume. It runs with the image and the user of the broker, because the
/// files on the volume belong to that user. No Service sends clients to it: it lacks the labels by
/// which the StatefulSet selects its pods, and it is never ready.
pub struct HelperPod<'a> {
    pub name: &'a str,
    pub release: &'a str,
    pub claim: &'a str,
    /// The Kubernetes node that the volume is attached to, if it is known.
    pub machine: Option<&'a str>,
    /// The path at which the volume is mounted, the same as in the broker's container.
    pub volume: &'a str,
    /// The name of the broker's container in the pods of the release.
    pub broker: &'a str,
    /// The manifest of the StatefulSet; null if it neither exists nor can be rendered. It is not
    /// parsed, because the helper pod copies whole sections with fields that mqctl does not know.
    pub set: &'a Value,
    /// The image to use if the StatefulSet names none.
    pub image: &'a str,
    /// The user id to use if the StatefulSet sets none; `None` if the platform assigns user ids.
    pub user: Option<u32>,
    pub script: String,
    /// Whether the script may write. Otherwise, the volume is mounted read-only.
    pub writes: bool,
    /// The time limit of the script, in seconds.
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

        // Bypasses the scheduler, which may choose another node and never chooses a cordoned one.
        // The scheduler is not needed to bind the claim either: a claim that waits for its first
        // consumer was bound before the broker's own pod was assigned to its node.
        if let Some(node) = self.machine {
            pod["spec"]["nodeName"] = json!(node);
        }

        // The platform may allow the user id for this service account only. A quota may have room
        // for this priority class only.
        for key in ["serviceAccountName", "priorityClassName"] {
            if spec[key].is_string() {
                pod["spec"][key] = spec[key].clone();
            }
        }
        pod
    }

    /// Returns the time limit of the pod in seconds. It includes the time that the pod needs to
    /// start.
    fn lifetime(&self) -> u32 {
        self.seconds + 70
    }

    fn pod_spec(&self) -> &Value {
        &self.set["spec"]["template"]["spec"]
    }

    /// Returns the labels of the broker's pods, because a policy may demand some of them. The
    /// labels that the StatefulSet selects by are left out.
    fn labels(&self) -> Map<String, Value> {
        let spec = &self.set["spec"];
        let pod_labels = &spec["template"]["metadata"]["labels"];

        let mut labels = pod_labels.as_object().cloned().unwrap_or_default();
        labels.retain(|key, _| spec["selector"]["matchLabels"].get(key).is_none());
        labels.insert("app.kubernetes.io/managed-by".to_owned(), json!("mqctl"));
        labels.insert(VOLUME_READER_LABEL.to_owned(), json!(self.release));
        labels
    }

    /// Returns the security context of the broker's pods. If that sets no user, the image may start
    /// as root and switch to the broker's user later. The helper pod runs as the broker's user from
    /// the start, because root without capabilities may not read the broker's files.
    fn pod_security(&self) -> Value {
        let pod_context = &self.pod_spec()["securityContext"];
        let broker_context = &self.broker_container()["securityContext"];

        let mut context = json!({});
        if !sets_user(pod_context) && !sets_user(broker_context) {
            context = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
            if let Some(user) = self.user {
                context["runAsUser"] = json!(user);
                context["runAsGroup"] = json!(user);
            }
        }

        // A chart without `fsGroup` may store the Erlang cookie on the volume, and only the owner
        // may have access to that file. So a default `fsGroup` is set only if the StatefulSet does
        // not exist.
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

    /// Null if the StatefulSet has no such container.
    fn broker_container(&self) -> &Value {
        let mut containers = self.pod_spec()["containers"].as_array().into_iter().flatten();
        containers.find(|container| container["name"] == self.broker).unwrap_or(&Value::Null)
    }

    fn container(&self) -> Value {
        let broker = self.broker_container();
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
            // A policy may demand both probes. No process listens on the port, so the pod is never
            // ready and no Service sends clients to it. The pod ends before the first liveness
            // probe.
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

/// Mounts a second volume in the manifest of a helper pod.
pub(crate) fn add_volume(pod: &mut Value, path: &str, volume: &Value) {
    let mounts = &mut pod["spec"]["containers"][0]["volumeMounts"];
    *mounts = json!([mounts[0], {"name": volume["name"], "mountPath": path}]);
    pod["spec"]["volumes"] = json!([pod["spec"]["volumes"][0], volume]);
}

/// Returns whether a security context determines the user, either by its id or by the demand that
/// the image's user is not root.
fn sets_user(context: &Value) -> bool {
    context["runAsUser"].is_u64() || context["runAsNonRoot"] == true
}

/// Returns `value`, or `otherwise` if `value` is null or an empty object. The API server adds an
/// empty object for some fields that a chart does not set.
fn value_or(value: &Value, otherwise: Value) -> Value {
    let is_empty = value.is_null() || value.as_object().is_some_and(Map::is_empty);
    if is_empty { otherwise } else { value.clone() }
}

/// Deletes helper pods, and waits until they are gone.
#[expect(clippy::disallowed_methods, reason = "helper pods run no broker of the release")]
pub(crate) fn delete(target: &Target, helpers: &[impl AsRef<str>]) -> Op {
    let pods: Vec<_> = helpers.iter().map(|helper| Kind::Pod.named(helper.as_ref())).collect();
    kubectl::delete_any(target, &pods).affecting(target, &pods)
}
