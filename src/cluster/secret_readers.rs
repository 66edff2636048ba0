//! Finds the applications in the namespace that use a Secret.

use anyhow::Result;

use crate::profile::Release;
use crate::tools::helm::manifest_diff::object_name;
use crate::tools::kubectl::objects::pod::PodSpec;
use crate::tools::kubectl::{self, objects};
use crate::tools::process::CommandRunner;
use crate::tools::secret::SecretStore;

/// Pods alone would miss an application that is scaled to zero, or that runs once a day.
const WORKLOADS: &str = "deployments,statefulsets,daemonsets,cronjobs,pods";
const POD_SPECS: [&str; 3] = ["/spec/jobTemplate/spec/template/spec", "/spec/template/spec", "/spec"];

/// Returns each of these Secrets that an object besides the brokers uses, with the first such object. Kinds that the
/// user may not list are skipped.
///
/// # Errors
/// The cluster is unreachable.
pub(crate) fn fetch(tools: &CommandRunner, release: &Release, secrets: &[String]) -> Result<Vec<(String, String)>> {
    if secrets.is_empty() {
        return Ok(Vec::new());
    }
    let reply = tools.run(&kubectl::list_all(&release.target, WORKLOADS), &SecretStore::default())?;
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
        let spec = POD_SPECS.iter().find_map(|path| object.pointer(path)).filter(|_| !is_broker);
        applications.extend(spec.and_then(|spec| Some((object_name(&object), objects::parse::<PodSpec>(spec).ok()?))));
    }

    let with_reader = |secret: &String| {
        let (reader, _) = applications.iter().find(|(_, pod)| pod.uses_secret(secret))?;
        Some((secret.clone(), reader.clone()))
    };
    Ok(secrets.iter().filter_map(with_reader).collect())
}
