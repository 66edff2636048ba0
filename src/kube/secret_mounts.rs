//! Kubectl commands that update the files that pods mount from Secrets.

use super::kubectl::annotate_pods;
use super::op::Op;
use super::target::Target;

/// An annotation of the pods whose only purpose is to change.
const TOUCHED: &str = "mqctl/touched";

/// Changes an annotation of the pods, so that the kubelets update the files from Secrets
/// immediately.
pub fn refresh(target: &Target) -> Op {
    annotate_pods(target, &["--overwrite", &format!("{TOUCHED}=true")])
}

/// Removes the annotation again. This change makes the kubelets update the files once more.
pub fn untouch_pods(target: &Target) -> Op {
    annotate_pods(target, &[&format!("{TOUCHED}-")])
}
