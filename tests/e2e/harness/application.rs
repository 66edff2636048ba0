//! Applications in real pods: a Python or Ruby script, run as a Deployment.

use std::sync::Once;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::environment::add_images;
use crate::harness::namespace::Namespace;

/// Built by `tests/cluster/parts/client-image`.
pub(crate) const IMAGE: &str = "mqctl-client:1";

/// A Deployment whose pods have the label `app=NAME`. Kubernetes restarts the script if it exits.
#[derive(Clone, Copy)]
pub(crate) struct Application<'a> {
    pub(crate) name: &'a str,
    pub(crate) interpreter: &'a str,
    /// The source code.
    pub(crate) script: &'a str,
    pub(crate) args: &'a [&'a str],
    pub(crate) env: &'a [(&'a str, &'a str)],
    pub(crate) replicas: usize,
    /// A Secret whose keys are the files in `/secret`.
    pub(crate) secret: Option<&'a str>,
}

impl<'a> Application<'a> {
    pub(crate) fn new(name: &'a str, script: &'a str) -> Self {
        Self {
            name,
            interpreter: "python3",
            script,
            args: &[],
            env: &[],
            replicas: 1,
            secret: None,
        }
    }

    /// Creates the Deployment in an existing namespace, and waits until all of its pods are
    /// running.
    #[track_caller]
    pub(crate) fn start(&self, namespace: &Namespace) {
        static IMPORT: Once = Once::new();
        IMPORT.call_once(|| add_images(&["client-image"]));

        namespace.apply(&[self.config_map(), self.deployment()]);
        namespace.until(&format!("{} runs", self.name), Duration::from_secs(180), |namespace| {
            namespace.object("deployment", self.name)["status"]["readyReplicas"] == self.replicas
        });
    }

    fn metadata(&self) -> Value {
        json!({"name": self.name, "labels": {"app": self.name}})
    }

    fn config_map(&self) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": self.metadata(),
            "data": {"main": self.script},
        })
    }

    fn deployment(&self) -> Value {
        let mut volumes = vec![json!({"name": "script", "configMap": {"name": self.name}})];
        let mut mounts = vec![json!({"name": "script", "mountPath": "/script"})];
        if let Some(secret) = self.secret {
            volumes.push(json!({"name": "secret", "secret": {"secretName": secret}}));
            mounts.push(json!({"name": "secret", "mountPath": "/secret"}));
        }

        let env: Vec<Value> =
            self.env.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
        let container = json!({
            "name": "application",
            "image": IMAGE,
            "command": [self.interpreter, "/script/main"],
            "args": self.args,
            "env": env,
            "volumeMounts": mounts,
        });

        json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": self.metadata(),
            "spec": {
                "replicas": self.replicas,
                "selector": {"matchLabels": {"app": self.name}},
                "template": {
                    "metadata": {"labels": {"app": self.name}},
                    "spec": {
                        "terminationGracePeriodSeconds": 0,
                        "containers": [container],
                        "volumes": volumes,
                    },
                },
            },
        })
    }
}

/// Deletes an application, if it exists, and waits until its pods are gone. Its processes and their
/// connections may linger for another two seconds.
#[track_caller]
pub(crate) fn delete(namespace: &Namespace, name: &str) {
    let selector = format!("--selector=app={name}");
    namespace.kubectl(&["delete", "deployments,configmaps", &selector, "--cascade=foreground"]);
}
