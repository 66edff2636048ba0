//! Finds the applications in the namespace that use a Secret.

use anyhow::Result;

use crate::helm::manifest_diff::object_name;
use crate::kube::objects::pod::PodSpec;
use crate::kube::{kubectl, objects};
use crate::profile::Release;
use crate::system::process::CommandRunner;

/// Pods alone would miss an application that is scaled to zero, or that runs once a day.
const WORKLOADS: &str = "deployments,statefulsets,daemonsets,cronjobs,pods";
/// Where a `CronJob`, another workload and a pod have their pod spec.
const POD_SPECS: [&str; 3] =
    ["/spec/jobTemplate/spec/template/spec", "/spec/template/spec", "/spec"];

/// Each of these Secrets that an object besides the brokers uses, with the first such object. Kinds
/// that the user may not list are skipped.
///
/// # Errors
/// The cluster is unreachable.
pub(crate) fn fetch(
    tools: &CommandRunner,
    release: &Release,
    secrets: &[String],
) -> Result<Vec<(String, String)>> {
    if secrets.is_empty() {
        return Ok(Vec::new());
    }

    let reply = tools.run(&kubectl::list_all(&release.target, WORKLOADS))?;
    if !reply.success() && !reply.stderr.contains("forbidden") {
        return Err(kubectl::from_output("kubectl get", &reply).into());
    }

    let mut applications = Vec::new();
    for object in kubectl::items(&reply) {
        let is_broker = match objects::kind(&object) {
            "StatefulSet" => objects::name(&object) == release.names.stateful_set,
            "Pod" => release.names.is_broker_pod(objects::name(&object)),
            _ => false,
        };
        if !is_broker
            && let Some(spec) = POD_SPECS.iter().find_map(|path| object.pointer(path))
            && let Ok(pod) = objects::parse::<PodSpec>(spec)
        {
            applications.push((object_name(&object), pod));
        }
    }

    let mut readers = Vec::new();
    for secret in secrets {
        if let Some((reader, _)) = applications.iter().find(|(_, pod)| pod.uses_secret(secret)) {
            readers.push((secret.clone(), reader.clone()));
        }
    }
    Ok(readers)
}
