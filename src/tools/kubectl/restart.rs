//! Kubectl commands that restart pods, and update the files that pods mount from Secrets.

use std::time::Duration;

use super::call;
use crate::tools::process::CommandSpec;
use crate::tools::target::Target;

/// The annotation of the StatefulSet during `mqctl restart`: its generation, and the uids of the pods to restart.
pub const RESTARTING: &str = "mqctl/restarting";

/// Sets that annotation, or removes it.
pub fn note(target: &Target, note: Option<&str>) -> CommandSpec {
    let note = note.map_or_else(|| format!("{RESTARTING}-"), |note| format!("{RESTARTING}={note}"));
    call(target, &["annotate", "statefulset", &target.stateful_set, "--overwrite", &note])
}

/// Deletes a pod, so that its StatefulSet recreates it, and waits up to its whole grace period until it is gone.
pub fn restart_pod(target: &Target, pod: &str) -> CommandSpec {
    let object = format!("pod/{pod}");
    let args = ["delete", "--ignore-not-found", "--wait=true", "--timeout", "10m", &object];
    call(target, &args).with_timeout(Duration::from_secs(620))
}

/// Changes an annotation of the pods, so that the kubelets update the files from Secrets immediately.
pub fn refresh_secret_mounts(target: &Target) -> CommandSpec {
    call(target, &["annotate", "pods", "--selector", &target.pod_selector(), "--overwrite", "mqctl/touched=true"])
}

/// Removes the annotation again. This change makes the kubelets update the files once more.
pub fn untouch_pods(target: &Target) -> CommandSpec {
    call(target, &["annotate", "pods", "--selector", &target.pod_selector(), "mqctl/touched-"])
}

/// Checks whether the API server would delete the StatefulSet. It changes nothing.
pub fn dry_run_delete_stateful_set(target: &Target) -> CommandSpec {
    call(target, &["delete", "--dry-run=server", "statefulset", &target.stateful_set])
}
