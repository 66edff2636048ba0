//! The kubectl commands that refresh Secrets mounted in pods.

use super::kubectl::annotate_pods;
use super::op::Op;
use super::target::Target;

/// A dummy pod annotation that exists only to trigger an update.
const TOUCHED: &str = "mqctl/touched";

/// Touches the pods so that the kubelets refresh their mounted Secrets immediately.
pub fn refresh(target: &Target) -> Op {
    annotate_pods(target, &["--overwrite", &format!("{TOUCHED}=true")])
}

/// Removes the annotation, which triggers another refresh.
pub fn untouch_pods(target: &Target) -> Op {
    annotate_pods(target, &[&format!("{TOUCHED}-")])
}
