//! Changing TLS between brokers takes a full shutdown. A broker with TLS can't connect to one
//! without it, or to one with a different certificate authority, so a rolling update would split
//! the cluster.

use crate::engine::Step;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::refusals::refusal;
use crate::operations::brokers::shutdown::{self, Shutdown};
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::text::Text;

/// The environment variable that the built-in chart sets on its start gate when `tls.betweenNodes`
/// is on.
const PEER_NAME: &str = "MQCTL_TLS_PEER_NAME";

pub(crate) fn needs_shutdown(request: &ChangeRequest<'_>) -> bool {
    let profile = &request.release.profile;
    let Some(pod) = request.state.pod_spec() else { return false };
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

/// Whether the shutdown can proceed even though brokers are missing.
pub(crate) fn tolerates_missing_brokers(request: &ChangeRequest<'_>) -> bool {
    let was_interrupted = request.state.pods.iter().any(|pod| pod.full_stop_announced);
    let serves_clients = request.state.ready().next().is_some();
    needs_shutdown(request) && (was_interrupted || !serves_clients)
}

/// Refuses to combine the shutdown with a change that needs running brokers.
pub(crate) fn refused(change: &ReleaseChange<'_>) -> Option<Failure> {
    if !change.transition.is_full_stop {
        return None;
    }

    if change.changes_series() || change.transition.recreates_set {
        let message = "changing TLS between brokers stops them all, but changing the version or size \
             needs them running";
        let hint = "change `tls` in a separate upgrade";
        return Some(refusal(ErrorCode::NotWhole, message).hint(hint));
    }
    None
}

/// The steps before Helm.
///
/// # Errors
/// Kubernetes would delete the volumes.
pub(crate) fn shut_down(change: &ReleaseChange<'_>) -> Result<Vec<Step>, Failure> {
    if !change.transition.is_full_stop {
        return Ok(Vec::new());
    }

    let mut steps = shutdown::shut_down(change.state, &Shutdown::Redeploy)?;
    steps[0].warnings.push(Text::from(
        "changing TLS between brokers restarts all of them together, so clients can't \
         connect in the meantime",
    ));
    Ok(steps)
}
