//! Kubectl commands that restart pods, and update the files that pods mount from Secrets.

use std::time::Duration;

use super::{call, eval_erlang_with_timeout};
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::target::Target;

/// The annotation of the StatefulSet during `mqctl restart`: its generation, and the uids of the pods to restart.
pub const RESTARTING: &str = "mqctl/restarting";

/// Sets that annotation, or removes it.
pub fn note(target: &Target, note: Option<&str>) -> CommandSpec {
    let note = note.map_or_else(|| format!("{RESTARTING}-"), |note| format!("{RESTARTING}={note}"));
    call(target, &["annotate", "statefulset", &target.stateful_set, "--overwrite", &note])
}

/// Fails unless `size` members run, this broker included. If they do, the command waits up to 10 seconds until no
/// quorum queue, stream or Raft component needs this broker for its majority. Then it succeeds in any case: what still
/// needs the broker always needs it, for example a queue with a single member.
pub fn wait_until_not_quorum_critical(target: &Target, pod: &str, size: u32) -> CommandSpec {
    let quorum = if size < 3 { "true" } else { "rabbit_upgrade_preparation:await_online_quorum_plus_one(10000)" };
    let code = format!(
        "true = rabbit:is_running(), \
         {size} = length(try rabbit_nodes:list_running() catch _:_ -> rabbit_nodes:all_running() end), {quorum}."
    );
    eval_erlang_with_timeout(40, target, pod, vec![StdinPart::Text(code)])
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
