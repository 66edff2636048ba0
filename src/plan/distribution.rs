//! Changes TLS between brokers with a full shutdown. A broker with TLS cannot connect to one without it, or to one with
//! another certificate authority, so a rolling update would split the cluster. Pure.

use super::preconditions::{deletes_volumes, refusal};
use super::release_change::ReleaseChange;
use super::{Condition, Step, delete, recreate_statefulset};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::tools::kubectl;

/// The variable that the built-in chart gives its start gate with `tls.betweenNodes`.
const PEER_NAME: &str = "MQCTL_TLS_PEER_NAME";

pub(super) fn needs_shutdown(change: &ReleaseChange<'_>) -> bool {
    let profile = &change.release.profile;
    let Some(pod) = change.state.pod_spec().filter(|_| profile.replicas > 1) else { return false };
    let is_encrypted = pod.all_containers().any(|container| container.variable(PEER_NAME).is_some());
    match profile.tls_secret().filter(|_| profile.has_tls_between_nodes()) {
        Some(secret) => !(is_encrypted && pod.uses_secret(secret)),
        None => is_encrypted,
    }
}

/// Returns whether the shutdown may go on although brokers are missing: it was interrupted, or no broker serves clients.
pub(super) fn tolerates_missing_brokers(change: &ReleaseChange<'_>) -> bool {
    let state = change.state;
    needs_shutdown(change) && (state.pods.iter().any(|pod| pod.full_stop_announced) || state.ready().next().is_none())
}

/// Refuses a shutdown that would delete volumes, or that comes with a change that needs running brokers.
pub(super) fn refused(change: &ReleaseChange<'_>) -> Option<Failure> {
    let set = change.state.stateful_set.as_ref().filter(|_| needs_shutdown(change))?;
    if recreate_statefulset::recreates(change) || change.state.is_other_series(&change.final_profile().image.tag) {
        let text = "a change of TLS between brokers stops them all, but a new version or size needs running brokers";
        return Some(refusal(ErrorCode::NotWhole, text).hint("change `tls` in an upgrade of its own"));
    }
    deletes_volumes(&change.release.target, set, &["whenScaled", "whenDeleted"])
}

pub(super) fn warnings(change: &ReleaseChange<'_>) -> Vec<String> {
    if !needs_shutdown(change) {
        return Vec::new();
    }
    let outage = "TLS between brokers changes: all brokers stop and start again, and clients cannot connect meanwhile";
    let mut warnings = vec![outage.to_owned()];
    warnings.extend(delete::stop_order_warning(change.release, change.state));
    warnings
}

/// Returns the steps before Helm. They delete the empty StatefulSet, because Helm 4 refuses to change the replicas that
/// kubectl has set, and scaling up first would start pods with the old template.
pub(super) fn shut_down(change: &ReleaseChange<'_>) -> Vec<Step> {
    if !needs_shutdown(change) {
        return Vec::new();
    }
    let target = &change.release.target;
    let check = Step::reads("check the permission", "to delete the StatefulSet, before any broker stops");
    let mut steps = vec![check.run(kubectl::restart::dry_run_delete_stateful_set(target)).done("permission checked")];
    steps.extend(delete::stop(target, change.state));
    steps.push(
        Step::changes("delete the StatefulSet", "keeps volumes and Services; Helm creates it again")
            .wait(Condition::Deleted(change.release.names.pods.clone()))
            .run(kubectl::delete(target, &[format!("statefulset/{}", target.stateful_set)]))
            .done("StatefulSet deleted"),
    );
    steps
}
