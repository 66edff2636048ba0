//! Detects a broker that has failed twice in the same way, at which point waiting longer won't
//! help.

use std::collections::BTreeMap;

use super::rollout::Rollout;
use crate::diagnosis::catalog::{self, Origin};
use crate::live::state::BrokerPod;
use crate::rabbitmq::log::{events, trusted};

/// The failed starts seen during one wait.
#[derive(Default)]
pub(super) struct FailedStarts {
    /// The first start time, keyed by pod UID and failure reason.
    first: BTreeMap<(String, String), String>,
}

impl FailedStarts {
    /// Records this pod's latest start. Returns whether an earlier one failed in the same way.
    pub(super) fn repeats(&mut self, rollout: &Rollout, pod: &BrokerPod) -> bool {
        // Kubernetes may still replace a pod that was created from an earlier template.
        let newest = rollout.stateful_set.as_ref().and_then(|set| set.revision.as_ref());
        if newest.zip(pod.revision.as_ref()).is_some_and(|(newest, own)| newest != own) {
            return false;
        }

        let reason = rollout.logs.get(&pod.name).and_then(|log| permanent_reason(log));
        let Some((reason, started)) = reason.zip(pod.started.as_ref()) else { return false };
        self.first.entry((pod.uid.clone(), reason)).or_insert_with(|| started.clone()) != started
    }
}

/// Returns why the start failed, unless the failure is transient. Digits are stripped, because
/// Erlang process IDs differ on every start.
fn permanent_reason(log: &str) -> Option<String> {
    let log = trusted::trusted(log);
    let reason = events::reasons(&log).into_iter().next()?;

    let known = catalog::explain_start(&[Origin::Start, Origin::Rule], &log);
    if known.is_some_and(|known| known.message.transient) {
        return None;
    }
    Some(reason.chars().filter(|character| !character.is_ascii_digit()).take(200).collect())
}
