//! The objects in a small cluster, as Kubernetes and RabbitMQ report them.

use serde::Deserialize as _;
use serde_json::{Value, json};

/// The default test cookie and password, chosen to be easy to spot in any output.
pub const COOKIE: &str = "CANARYCOOKIE0123456789";
pub const PASSWORD: &str = "canary-password-0123456789";

pub const PODS: [&str; 3] = ["prodmq-0", "prodmq-1", "prodmq-2"];

pub fn release(status: &str, revision: &str) -> Value {
    json!({
        "name": "prodmq", "namespace": "rabbitmq", "revision": revision, "status": status,
        "updated": "2026-11-22 08:57:17.15775346 +0000 UTC", "chart": "mqctl-rabbitmq-1.1.0", "app_version": "4.3",
    })
}

/// Returns a StatefulSet with this number of ready pods.
pub fn stateful_set(ready: usize, digest: &str) -> Value {
    json!({
        "kind": "StatefulSet",
        "metadata": {"name": "prodmq", "generation": 1, "annotations": {"mqctl/values": digest}},
        "spec": {"replicas": 3},
        "status": {"observedGeneration": 1, "updatedReplicas": 3, "readyReplicas": ready},
    })
}

pub fn stateful_set_in(manifest: &str) -> Value {
    let mut objects = serde_yaml::Deserializer::from_str(manifest).flat_map(Value::deserialize);
    objects.find(|object| object["kind"] == "StatefulSet").unwrap()
}

pub fn pod(name: &str, status: &Value) -> Value {
    let broker =
        json!({"name": "rabbitmq", "image": format!("rabbitmq:{}", mqctl::profile::Image::TAG)});
    let metadata = json!({"name": name, "labels": {"role": "bus"}});
    json!({"kind": "Pod", "metadata": metadata, "spec": {"containers": [broker]}, "status": status})
}

/// Returns the Service that selects each [`pod`].
pub fn service(ports: &Value) -> Value {
    let mut service = named("Service", "prodmq");
    service["spec"] = json!({"selector": {"role": "bus"}, "ports": ports});
    service
}

/// Returns the status of a pod whose broker container is running, either ready or still starting.
pub fn running(ready: bool) -> Value {
    json!({"containerStatuses": [{
        "name": "rabbitmq", "ready": ready, "restartCount": 0, "state": {"running": {"startedAt": "2026-11-22T08:57:20Z"}},
    }]})
}

/// Returns the status of a pod that cannot be scheduled.
pub fn unscheduled() -> Value {
    let message = "0/3 nodes are available: 3 Insufficient memory.";
    json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]})
}

/// Returns the status of a pod whose image cannot be pulled.
pub fn without_image() -> Value {
    let message = "Back-off pulling image \"rabbitmq:9.9.9\"";
    json!({"containerStatuses": [{"name": "rabbitmq", "ready": false, "restartCount": 0,
        "state": {"waiting": {"reason": "ImagePullBackOff", "message": message}}}]})
}

pub fn claim(name: &str) -> Value {
    json!({
        "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"storageClassName": "standard", "resources": {"requests": {"storage": "8Gi"}}},
        "status": {"phase": "Bound"},
    })
}

pub fn named(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "metadata": {"name": name}})
}

/// Like [`named`], for an object created by mqctl.
pub fn of_mqctl(kind: &str, name: &str) -> Value {
    let labels = json!({"app.kubernetes.io/managed-by": "mqctl"});
    json!({"kind": kind, "metadata": {"name": name, "labels": labels}})
}

/// The ConfigMap that holds this pod back at the start gate.
pub fn hold(pod: &str) -> Value {
    let mut hold = of_mqctl("ConfigMap", "prodmq-hold");
    hold["data"] = json!({"pods": pod});
    hold
}

/// Returns a Lease held by mqctl on another machine, valid for this many seconds.
pub fn foreign_lease(seconds: u64) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {
            "annotations": {"mqctl/machine": "3f9c0d5e22a1", "mqctl/pid": "77", "mqctl/started": "4711"},
            "name": "prodmq-mqctl", "resourceVersion": "7", "uid": "u0",
        },
        "spec": {
            "acquireTime": "2026-11-22T12:03:00.000000Z", "holderIdentity": "ci@runner-1 (pid 77, upgrade)",
            "leaseDurationSeconds": seconds, "renewTime": "2026-11-22T12:03:00.000000Z",
        },
    })
}

pub fn journal(content: &Value) -> Value {
    let labels = json!({"app.kubernetes.io/managed-by": "mqctl"});
    json!({
        "kind": "ConfigMap",
        "metadata": {
            "name": "prodmq-mqctl-journal", "namespace": "rabbitmq", "labels": labels,
            "resourceVersion": "1",
        },
        "data": {"format": mqctl::live::journal::FORMAT.to_string(), "journal.json": content.to_string()},
    })
}

/// Returns mqctl's Secret with all of its keys.
pub fn secret(cookie: &str, password: &str) -> Value {
    let data = json!({"erlang-cookie": base64(cookie), "password": base64(password), "username": base64("user")});
    let metadata = json!({
        "name": "prodmq-mqctl-credentials",
        "annotations": {"mqctl/image-tag": mqctl::profile::Image::TAG, "mqctl/booted-tag": mqctl::profile::Image::TAG},
    });
    json!({"kind": "Secret", "metadata": metadata, "data": data})
}

/// Sets broker credentials that differ from the Secret. If `cookie` is `None`, the brokers use the
/// one in the Secret.
pub fn broker_credentials(cookie: Option<&str>, password: &str, started_with: &str) -> Value {
    let mut runs = json!({"password": base64(password), "started-with": base64(started_with)});
    if let Some(cookie) = cookie {
        runs["erlang-cookie"] = base64(cookie).into();
    }
    runs
}

/// Returns a healthy broker's response. The fake kubectl adds the cookie hash and the login result.
pub fn broker_status(pod: &str) -> Value {
    let node = |pod: &str| format!("rabbit@{pod}.prodmq-headless.rabbitmq.svc.cluster.local");
    let (set, _) = pod.rsplit_once('-').unwrap();
    let members = [0, 1, 2].map(|ordinal| node(&format!("{set}-{ordinal}")));
    json!({
        "node": node(pod), "running": true, "version": "4.3.8", "khepri": true,
        "members": members, "up": members, "alarms": [],
        "memory": 310 << 20, "memoryLimit": 1_u64 << 30, "diskFree": 6_600_000_000_u64, "uptime": 187_440,
        "queues": 35, "leaders": 12, "ready": 400, "unacked": 4, "delayed": 0, "cookie": "COOKIE", "login": "LOGIN",
    })
}

pub fn base64(text: &str) -> String {
    use ::base64::Engine as _;
    ::base64::engine::general_purpose::STANDARD.encode(text)
}
