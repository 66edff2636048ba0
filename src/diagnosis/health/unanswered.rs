//! Decides what it means that a broker didn't respond.

use crate::live::failed_read::{FailedRead, Read};
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::unavailable::is_missing_function;

/// Returns whether the broker should have responded. A booting broker is excused, unless its pod is
/// IPv6-only and Erlang can't resolve its name, or it lacks a function. Waiting won't help with
/// either.
pub(crate) fn must_answer(pod: &BrokerPod, error: &str) -> bool {
    let is_unresolved = error.contains("nxdomain") || error.contains("non-existing domain");
    pod.state == PodState::Ready
        || is_missing_function(error)
        || (pod.is_running() && pod.ipv6_only.is_some() && is_unresolved)
}

/// Explains why a broker in a running container didn't respond to `rabbitmqctl`.
pub(crate) fn silent(pod: &BrokerPod, error: &str) -> FailedRead {
    let read = Read::Broker(pod.name.clone());
    if is_missing_function(error) {
        return FailedRead::new(read, error);
    }
    let Some(address) = &pod.ipv6_only else { return FailedRead::new(read, error) };

    let reason =
        format!("{error}; the pod is IPv6-only ({address}), but Erlang uses IPv4 by default");
    FailedRead::new(read, reason).hint(
        "start the broker and `rabbitmqctl` with `-proto_dist inet6_tcp -kernel inetrc FILE`, \
         where FILE contains `{inet6, true}.`",
    )
}
