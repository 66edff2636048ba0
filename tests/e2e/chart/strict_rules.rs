//! Turns on the rules of a strict cluster for one namespace.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::namespace::Namespace;

/// The user and group ID that the cluster assigns.
pub(crate) const ASSIGNED_ID: &str = "1000680000";
/// See `tests/cluster/inside/registry.py`.
pub(crate) const REGISTRY: &str = "127.0.0.1:5000";

const RULES: &str = include_str!("strict_rules.yaml");

/// The rules apply until this value is dropped. Meanwhile, the whole cluster looks like `OpenShift`
/// to charts.
pub(crate) struct StrictRules {
    file: tempfile::NamedTempFile,
}

impl StrictRules {
    pub(crate) fn enforce(namespace: &Namespace) -> Self {
        let rules = Self { file: tempfile::NamedTempFile::new().expect("a file") };
        let text = RULES
            .replace("NAMESPACE", &namespace.0)
            .replace("ASSIGNED_ID", ASSIGNED_ID)
            .replace("REGISTRY", REGISTRY);
        std::fs::write(&rules.file, text).expect("the rules");
        namespace.kubectl(&["apply", "--filename", &rules.file.path().display().to_string()]);
        assert_enforced(namespace);
        rules
    }
}

impl Drop for StrictRules {
    fn drop(&mut self) {
        let mut delete = std::process::Command::new("kubectl");
        delete
            .args(["delete", "--selector", "e2e/cluster-wide", "--filename"])
            .arg(self.file.path())
            .output()
            .ok();
    }
}

/// Waits until each rule rejects a pod that breaks only this rule.
fn assert_enforced(namespace: &Namespace) {
    namespace.until("ids are assigned", Duration::from_secs(60), |_| {
        try_pod(namespace, &valid_container()).contains(&format!("runAsUser: {ASSIGNED_ID}"))
    });
    for (field, value, message) in [
        ("/securityContext/allowPrivilegeEscalation", json!(true), "violates PodSecurity"),
        ("/securityContext/runAsUser", json!(999), "security context constraint"),
        ("/securityContext/readOnlyRootFilesystem", json!(false), "must be read-only"),
        ("/resources/limits/cpu", json!(100), "exceeded quota"),
        ("/livenessProbe", Value::Null, "liveness probe"),
        ("/imagePullPolicy", json!("Never"), "must be Always"),
        ("/image", json!("rabbitmq"), "must come from"),
    ] {
        let mut container = valid_container();
        *container.pointer_mut(field).expect("a field of the container") = value;
        namespace.until(message, Duration::from_secs(60), |_| {
            try_pod(namespace, &container).contains(message)
        });
    }
}

fn valid_container() -> Value {
    let probe = json!({"tcpSocket": {"port": 1}});
    json!({
        "name": "trial", "image": format!("{REGISTRY}/rabbitmq"), "imagePullPolicy": "Always",
        "livenessProbe": probe, "readinessProbe": probe, "resources": {"limits": {"cpu": "10m", "memory": "1Mi"}},
        "securityContext": {
            "runAsUser": null, "runAsNonRoot": true, "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        },
    })
}

/// Returns the pod as the API server would store it, or why it was rejected.
fn try_pod(namespace: &Namespace, container: &Value) -> String {
    let pod = json!({"spec": {"containers": [container]}}).to_string();
    let args =
        ["run", "trial", "--image=none", "--dry-run=server", "--output=yaml", "--overrides", &pod];
    let output = namespace.command(&args).output().expect("kubectl starts");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}
