//! Kubectl commands that record a restart, and update the files that pods mount from Secrets.

use super::kubectl::{annotate_pods, annotate_stateful_set};
use super::op::Op;
use super::target::Target;

/// The annotation of the StatefulSet during `mqctl restart`: its generation, and the uids of the
/// pods to restart.
pub const RESTARTING: &str = "mqctl/restarting";

/// An annotation of the pods whose only purpose is to change.
const TOUCHED: &str = "mqctl/touched";

/// Sets [`RESTARTING`], or removes it.
pub fn note(target: &Target, note: Option<&str>) -> Op {
    annotate_stateful_set(target, RESTARTING, note)
}

/// Changes an annotation of the pods, so that the kubelets update the files from Secrets
/// immediately.
pub fn refresh_secret_mounts(target: &Target) -> Op {
    annotate_pods(target, &["--overwrite", &format!("{TOUCHED}=true")])
}

/// Removes the annotation again. This change makes the kubelets update the files once more.
pub fn untouch_pods(target: &Target) -> Op {
    annotate_pods(target, &[&format!("{TOUCHED}-")])
}
