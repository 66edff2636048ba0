//! Returns to the revision from before a change whose first broker doesn't start. A deploy does
//! this by itself, and `mqctl abandon` does it for a deploy that couldn't.

use anyhow::{Result, bail, ensure};
use serde_json::json;

use crate::engine::{Action, Condition, Step, Verb};
use crate::kube::annotations::PROFILE;
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::journal::LastGood;
use crate::live::state::{BrokerPod, IMAGE_TAG, PodState};
use crate::operations::brokers::{login, removal, roll, start};
use crate::rabbitmq::versions::Series;
use crate::system::process::StdinPart;

pub(crate) const OTHER_SERIES: &str = "RabbitMQ can't be downgraded";
pub(crate) const OTHER_SIZE: &str = "the number of brokers changes too";

/// `profile` is the encoded profile that mqctl's Secret had at that revision, if it's known.
///
/// # Errors
/// Going back isn't safe. The message gives only the reason.
pub(crate) fn steps(live: &Live, good: &LastGood, profile: Option<&str>) -> Result<Vec<Step>> {
    require_safe(live, good)?;
    let target = live.target();

    let object = format!("to revision {}", good.revision);
    let renewed = good.renewed(live.release.get().and_then(|it| it.revision.parse().ok()));
    let mut rollback = Step::changes(Verb::ROLL_BACK, object, "keeps the volumes")
        .record(target, move |journal| journal.last_good = Some(renewed.clone()));
    rollback = removal::reinstate(live, rollback, good.revision);
    if target.has_operator {
        rollback = rollback.action(Action::WaitForOperator);
    }

    // Otherwise the next plan would take the failed change for the current state.
    let mut annotations = json!({IMAGE_TAG: good.image_tag});
    if let Some(profile) = profile {
        annotations[PROFILE] = profile.into();
    }
    let patch = StdinPart::Text(json!({"metadata": {"annotations": annotations}}).to_string());
    rollback = rollback.run(kubectl::patch_secret(target, &live.names().secret, patch));

    // Kubernetes may never replace a pod that isn't ready.
    let failed: Vec<String> = new_pods(live, good).map(|pod| pod.name.clone()).collect();
    let restart = Step::changes(Verb::RESTART, "the failed broker", failed.join(", "));
    let restart = roll::delete_stuck_pods(live, restart, &failed)
        .wait(Condition::AllReady)
        .record(target, |journal| {
            journal.last_good = None;
            journal.operation = None;
            journal.outdated_pods.clear();
        })
        .done(start::brokers_ready(live.size()));

    Ok(vec![rollback, restart, login::log_in(live.release())])
}

/// The journal's way back, if a broker is still down because of the change.
pub(crate) fn pending(live: &Live) -> Option<&LastGood> {
    let good = live.journal.last_good.as_ref()?;

    let is_current = good.applies_to(live.release.get()?);
    let lacks_pod = live.pods.iter().filter(|pod| pod.exists()).count() < good.pod_uids.len();
    let is_down = lacks_pod || new_pods(live, good).any(|pod| pod.state != PodState::Ready);
    (is_current && is_down).then_some(good)
}

fn new_pods<'a>(live: &'a Live, good: &'a LastGood) -> impl Iterator<Item = &'a BrokerPod> {
    live.pods.iter().filter(|pod| pod.exists() && !good.pod_uids.contains(&pod.uid))
}

/// # Errors
/// Going back isn't safe. The message gives only the reason.
pub(crate) fn require_safe(live: &Live, good: &LastGood) -> Result<()> {
    let replicas = live.stateful_set.as_ref().map(|set| set.replicas as usize);
    ensure!(replicas == Some(good.pod_uids.len()), OTHER_SIZE);

    // Even a pod that can't pull the new image may have had a predecessor that ran it.
    let is_same_series =
        |tag: Option<&str>| tag.and_then(Series::parse) == Series::parse(&good.image_tag);
    ensure!(is_same_series(live.image_tag()), OTHER_SERIES);

    for pod in new_pods(live, good) {
        // Kubernetes would restart this broker while the failed one is still down.
        if pod.state == PodState::Ready {
            bail!("`{}` is already serving clients with the change", pod.name);
        }
        if pod.has_tag(&good.image_tag) {
            continue;
        }

        ensure!(is_same_series(pod.tag()), OTHER_SERIES);
        if pod.started.is_some() || pod.restarts > 0 {
            bail!("the new image has already run on the data of `{}`", pod.name);
        }
    }
    Ok(())
}
