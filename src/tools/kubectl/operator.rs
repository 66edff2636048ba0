//! Kubectl commands for the RabbitMQ Cluster Operator and for the RabbitmqCluster of a release.

use std::time::Duration;

use serde_json::{Value, json};

use super::objects::rabbitmq_cluster::PAUSE_LABEL;
use super::{call, call_without_namespace};
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::target::Target;

/// The resource, as kubectl takes it.
pub const RESOURCE: &str = "rabbitmqclusters.rabbitmq.com";

/// The manifest that installs the version of the operator that mqctl is tested with.
pub const MANIFEST: &str =
    "https://github.com/rabbitmq/cluster-operator/releases/download/v2.20.0/cluster-operator.yml";

/// The label of the operator's Deployment.
pub const SELECTOR: &str = "app.kubernetes.io/name=rabbitmq-cluster-operator";

/// The field manager under which the operator writes a RabbitmqCluster back in its own notation.
pub const FIELD_MANAGER: &str = "manager";

/// Returns the release's RabbitmqCluster as `RESOURCE/NAME`.
pub fn object(target: &Target) -> String {
    format!("{RESOURCE}/{}", target.release)
}

/// Returns whether kubectl failed because the cluster lacks the operator's `CustomResourceDefinition`.
pub fn is_missing(stderr: &str) -> bool {
    stderr.contains("doesn't have a resource type \"rabbitmqclusters")
}

/// Prints the objects of a manifest from a file or a URL. It changes nothing.
pub fn read_manifest(target: &Target, manifest: &str) -> CommandSpec {
    let args = ["create", "--dry-run=client", "--validate=false", "--filename", manifest, "--output", "json"];
    call_without_namespace(target, &args).with_timeout(Duration::from_secs(120))
}

/// Creates these objects, each in its own namespace.
pub fn install(target: &Target, objects: &[Value]) -> CommandSpec {
    let args = ["apply", "--server-side", "--field-manager", "mqctl", "--filename", "-", "--output", "name"];
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    call_without_namespace(target, &args)
        .with_stdin(vec![StdinPart::Text(list.to_string())])
        .with_timeout(Duration::from_secs(120))
}

/// Waits until the operator runs.
pub fn wait_until_available(target: &Target, limit: Duration) -> CommandSpec {
    let wait = ["wait", "deployment", "--all-namespaces", "--selector", SELECTOR, "--for=condition=Available"];
    let timeout = format!("--timeout={}s", limit.as_secs());
    call_without_namespace(target, &[&wait[..], &[&timeout]].concat()).with_timeout(limit + Duration::from_secs(10))
}

/// Reads the operator's Deployments in all namespaces.
pub fn list_deployments(target: &Target) -> CommandSpec {
    call(target, &["get", "deployments", "--all-namespaces", "--selector", SELECTOR, "--output", "json"])
}

/// Tells the operator to leave the release's objects alone.
pub fn pause(target: &Target) -> CommandSpec {
    call(target, &["label", &object(target), "--overwrite", &format!("{PAUSE_LABEL}=true")])
}

/// Waits up to 10 seconds until the operator has seen `pause`. A reconciliation that began earlier has ended by then.
pub fn wait_until_paused(target: &Target) -> CommandSpec {
    let condition = r#"--for=jsonpath={.status.conditions[?(@.type=="NoWarnings")].reason}=reconciliation paused"#;
    call(target, &["wait", &object(target), condition, "--timeout", "10s"])
}

pub fn resume(target: &Target) -> CommandSpec {
    call(target, &["label", &object(target), &format!("{PAUSE_LABEL}-")])
}

/// Removes all owners from these volume claims, so that Kubernetes deletes them with no other object.
pub fn disown_claims(target: &Target, claims: &[&str]) -> CommandSpec {
    let patch = ["--type", "merge", "--patch", r#"{"metadata":{"ownerReferences":null}}"#];
    call(target, &[&["patch", "persistentvolumeclaim"][..], claims, &patch].concat())
}
