//! The changes that have to wait until the given-up brokers are replaced. All others may reach the
//! survivors, as long as the new revision keeps the start gate and the fence.

use serde_json::Value;

use super::request::ChangeRequest;
use super::steps::distribution;
use crate::diagnosis::forecast::drift;
use crate::error::Failure;
use crate::helm::manifest_diff::object_name;
use crate::kube::objects::pod::PodSpec;
use crate::live::Live;
use crate::live::gate_and_fence::{Gap, refuse};
use crate::profile::Release;
use crate::text::{Text, mqctl, text};

/// Refuses what the absent brokers couldn't follow. Their volumes may be needed again, because they
/// can hold messages that the survivors never got.
pub(super) fn refused(request: &ChangeRequest<'_>) -> Option<Failure> {
    let ChangeRequest { release, state, opt_ins, .. } = *request;
    if !release.target.has_given_up() {
        return None;
    }

    // The engine checks what each deploy renders. But even if Helm has nothing to do, pacing a
    // rollout could bring back a pod from before the gate was added.
    if state.pod_spec().is_some_and(PodSpec::has_added_gate) && !opt_ins.without_chart {
        let edit =
            format!("until then, edit StatefulSet `{}` and run ", state.names().stateful_set);
        let restart = mqctl!["restart", release.profile.name];
        return Some(Gap::NoGate.refusal(release).hint(text![edit, restart]));
    }

    if release.profile.replicas != state.size() {
        let reason = "scaling has to wait: a new broker would have no fence, and a survivor may \
                      have the only copy of its queues";
        let setting = Text::setting(format!("replicas: {}", state.size()));
        return Some(refuse(release, reason).hint(setting.comment("in the profile, until then")));
    }

    let reason = if request.changes_series() {
        "their data couldn't follow the survivors to another RabbitMQ series"
    } else if opt_ins.all_feature_flags {
        "their data couldn't follow a feature flag that only the survivors enable"
    } else if distribution::needs_shutdown(request) {
        "changing TLS between brokers takes a restart of all of them together"
    } else {
        return None;
    };
    Some(refuse(release, reason).hint("or leave that out, and make the other changes now"))
}

pub(super) fn require_same_volumes(release: &Release, live: &Live) -> Result<(), Failure> {
    if !release.target.has_given_up() || drift::claims_to_move(&release.profile, live).is_empty() {
        return Ok(());
    }

    let reason = "their data can't move to new volumes; the current ones can still grow";
    Err(refuse(release, reason).hint("or restore `storage.class`, and don't lower `storage.size`"))
}

/// Adopting these objects would overwrite the live ones before any deploy is checked.
pub(super) fn require_hold_not_among(release: &Release, objects: &[Value]) -> Result<(), Failure> {
    let list = format!("ConfigMap/{}", release.names.start_gate);
    if release.target.has_given_up() && objects.iter().any(|object| object_name(object) == list) {
        return Err(Gap::OwnsList.refusal(release));
    }
    Ok(())
}
