//! Changes TLS between brokers with a full shutdown. A broker with TLS cannot connect to one
//! without it, or to one with another certificate authority, so a rolling update would split the
//! cluster.

use super::recreate_statefulset;
use crate::commands::deploy::preconditions::{deletes_volumes, refusal};
use crate::commands::deploy::release_change::ReleaseChange;
use crate::commands::lifecycle::delete;
use crate::engine::{Condition, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::objects::Kind;
use crate::kube::{kubectl, restart};
use crate::profile::Release;
use crate::text::Text;

/// The variable that the built-in chart gives its start gate with `tls.betweenNodes`.
const PEER_NAME: &str = "MQCTL_TLS_PEER_NAME";

pub(crate) fn needs_shutdown(change: &ReleaseChange<'_>) -> bool {
    let profile = &change.release.profile;
    let Some(pod) = change.state.pod_spec() else { return false };
    if profile.replicas <= 1 {
        return false;
    }

    let is_encrypted =
        pod.all_containers().any(|container| container.variable(PEER_NAME).is_some());
    match profile.tls_secret() {
        Some(secret) if profile.has_tls_between_nodes() => {
            !is_encrypted || !pod.uses_secret(secret)
        }
        _ => is_encrypted,
    }
}

/// Whether the shutdown may go on although brokers are missing.
pub(crate) fn tolerates_missing_brokers(change: &ReleaseChange<'_>) -> bool {
    let was_interrupted = change.state.pods.iter().any(|pod| pod.full_stop_announced);
    let serves_clients = change.state.ready().next().is_some();
    needs_shutdown(change) && (was_interrupted || !serves_clients)
}

/// Refuses a shutdown that would delete volumes, or that comes with a change that needs running
/// brokers.
pub(crate) fn refused(change: &ReleaseChange<'_>) -> Option<Failure> {
    if !needs_shutdown(change) {
        return None;
    }
    let set = change.state.stateful_set.as_ref()?;

    let changes_series = change.state.is_other_series(&change.final_profile().image.tag);
    if changes_series || recreate_statefulset::recreates(change) {
        let message = "a change of TLS between brokers stops them all, \
                       but a new version or size needs running brokers";
        let hint = "change `tls` in an upgrade of its own";
        return Some(refusal(ErrorCode::NotWhole, message).hint(hint));
    }
    deletes_volumes(&change.release.target, set, &["whenScaled", "whenDeleted"])
}

pub(crate) fn warnings(change: &ReleaseChange<'_>) -> Vec<Text> {
    if !needs_shutdown(change) {
        return Vec::new();
    }

    let mut warnings = vec![Text::from(
        "TLS between brokers changes: \
         all brokers stop and start again, and clients cannot connect meanwhile",
    )];
    warnings.extend(delete::planner::stop_order_warning(change.release, change.state));
    warnings
}

/// The steps before Helm. They delete the empty StatefulSet, because Helm 4 refuses to change the
/// replicas that kubectl has set, and scaling up first would start pods with the old template.
pub(crate) fn shut_down(change: &ReleaseChange<'_>) -> Vec<Step> {
    let Release { target, names, .. } = change.release;
    if !needs_shutdown(change) {
        return Vec::new();
    }

    let check_permission =
        Step::reads("check the permission", "to delete the StatefulSet, before any broker stops")
            .run(restart::dry_run_delete_stateful_set(target))
            .done("permission checked");
    let detail = "keeps volumes and Services; Helm creates it again";
    let delete_set = Step::changes("delete the StatefulSet", detail)
        .wait(Condition::Deleted(names.pods.clone()))
        .run(kubectl::delete(target, &[Kind::StatefulSet.named(&target.stateful_set)]))
        .done("StatefulSet deleted");

    let mut steps = vec![check_permission];
    steps.extend(delete::planner::stop(target, change.state));
    steps.push(delete_set);
    steps
}
