//! Returns to the revision from before an unfinished rollout. A deploy does this by itself if a
//! broker fails with the change, and `mqctl abandon` does it on request.

use anyhow::{Result, bail, ensure};
use serde_json::json;

use crate::diagnosis::forecast::data_in_pods::DataInPods;
use crate::engine::execution::Execution;
use crate::engine::operator::until_reconciled;
use crate::engine::{Condition, Step, Verb, regression};
use crate::kube::annotations::PROFILE;
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::journal::LastGood;
use crate::live::state::{BrokerPod, IMAGE_TAG, PodState};
use crate::operations::brokers::rollout::{self, Direction, Rollout};
use crate::operations::brokers::{login, old_mounts, removal};
use crate::rabbitmq::versions::Series;
use crate::system::process::StdinPart;
use crate::system::units::parse_bytes;
use crate::text::plurals::count;

pub(crate) const OTHER_SERIES: &str = "RabbitMQ can't be downgraded";
pub(crate) const OTHER_SIZE: &str = "the number of brokers changes too";

/// `profile` is the encoded profile that mqctl's Secret had at that revision, if it's known.
///
/// # Errors
/// Going back isn't safe. The message gives only the reason.
pub(crate) fn steps(live: &Live, good: &LastGood, profile: Option<&str>) -> Result<Vec<Step>> {
    require_safe(live, good)?;

    let changed = changed_pods(live, good);
    require_quorum(live, &changed)?;

    let names: Vec<String> = changed.iter().map(|pod| pod.name.clone()).collect();
    let rollout = Rollout {
        release: live.release().clone(),
        is_paced: live.is_rollout_paused(),
        announced: names.clone(),
        was_degraded: false,
        direction: Direction::Back,
    };

    let mut steps = Vec::new();
    if !live.journal.is_rolling_back() {
        steps.push(run_helm(live, good, profile, &rollout));
    }

    let object = count(names.len(), "changed broker");
    let mut restart = Step::changes(Verb::ROLL_BACK, object, names.join(", "));
    if names.is_empty() {
        restart = restart.internal();
    } else if names.len() < good.pod_uids.len() {
        restart =
            restart.done(format!("Rolled back {}; no other broker restarted", names.join(", ")));
    }

    // Kubernetes may never replace a pod that isn't ready.
    if !rollout.is_paced {
        let failed = changed.iter().filter(|pod| pod.state != PodState::Ready);
        let failed: Vec<String> = failed.map(|pod| pod.name.clone()).collect();
        restart = rollout.recreate_stuck_pods(live, restart, &failed);
    }
    restart = rollout
        .replace_pods(live, restart)
        .wait(Condition::AllReady)
        .record(live.target(), |journal| journal.operation = None);

    steps.extend([restart, login::log_in(live.release())]);
    Ok(steps)
}

fn run_helm(live: &Live, good: &LastGood, profile: Option<&str>, rollout: &Rollout) -> Step {
    let target = live.target();
    let object = format!("to revision {}", good.revision);
    let renewed = good.renewed(live.release.get().and_then(|it| it.revision.parse().ok()));
    let mut step = Step::changes(Verb::ROLL_BACK, object, "keeps the volumes")
        .record(target, move |journal| journal.last_good = Some(renewed.clone()));

    step = removal::reinstate(live, rollout.pause(step), good.revision);
    if target.has_operator {
        step = step.then(|run| until_reconciled(run));
    }

    // Otherwise the next plan would take the failed change for the current state.
    let mut annotations = json!({IMAGE_TAG: good.image_tag});
    if let Some(profile) = profile {
        annotations[PROFILE] = profile.into();
    }
    let patch = StdinPart::Text(json!({"metadata": {"annotations": annotations}}).to_string());
    step = step.run(kubectl::patch_secret(target, &live.names().secret, patch));

    // A pod may have read the new configuration even if its template is the old one.
    let uids: Vec<String> = changed_pods(live, good).iter().map(|pod| pod.uid.clone()).collect();
    step.record(target, move |journal| {
        journal.outdated_pods.clone_from(&uids);
        journal.rollout.get_or_insert_default().is_reversed = true;
    })
}

/// Ends a rollout that has no revision to return to, as when Helm never ran.
///
/// # Errors
/// Kubernetes would go on to replace pods. The message gives only the reason.
pub(crate) fn end_in_place(live: &Live) -> Result<Option<Step>> {
    if !live.has_unfinished_rollout() {
        return Ok(None);
    }

    let mut step = Step::changes(Verb::END, "the rollout", "no broker restarts");
    if let Some(set) = live.stateful_set.as_ref().filter(|set| set.is_paused) {
        ensure!(live.paused_version_step(live.target()).is_none(), OTHER_SERIES);
        ensure!(set.settled, "no earlier revision is known to be safe");
        step = step.action(old_mounts::release(live)).action(rollout::unpause());
    }
    Ok(Some(rollout::forget(live.target(), step)))
}

/// The journal's way back, if Helm has applied a change that hasn't proven itself yet.
pub(crate) fn pending(live: &Live) -> Option<&LastGood> {
    let good = live.journal.last_good.as_ref()?;
    good.applies_to(live.release.get()?).then_some(good)
}

/// The pods whose broker may have started with the change.
fn changed_pods<'a>(live: &'a Live, good: &LastGood) -> Vec<&'a BrokerPod> {
    let is_changed = |pod: &&BrokerPod| {
        if live.journal.is_rolling_back() {
            live.journal.outdated_pods.contains(&pod.uid)
        } else {
            !good.pod_uids.contains(&pod.uid) || pod.fails_to_start()
        }
    };
    live.pods.iter().filter(|pod| pod.exists()).filter(is_changed).collect()
}

/// # Errors
/// The old revision no longer fits the brokers or their data. The message gives only the reason.
pub(crate) fn require_safe(live: &Live, good: &LastGood) -> Result<()> {
    let replicas = live.stateful_set.as_ref().map(|set| set.replicas as usize);
    ensure!(replicas == Some(good.pod_uids.len() + live.target().given_up.len()), OTHER_SIZE);

    // Even a pod that can't pull the new image may have had a predecessor that ran it.
    let is_same_series =
        |tag: Option<&str>| tag.and_then(Series::parse) == Series::parse(&good.image_tag);
    ensure!(is_same_series(live.image_tag()), OTHER_SERIES);

    for pod in changed_pods(live, good).iter().filter(|pod| !pod.has_tag(&good.image_tag)) {
        ensure!(is_same_series(pod.tag()), OTHER_SERIES);
        if pod.has_started() {
            bail!("the new image has already run on the data of `{}`", pod.name);
        }
    }
    Ok(())
}

/// Fails if going back would stop a working broker that the cluster can't spare.
fn require_quorum(live: &Live, changed: &[&BrokerPod]) -> Result<()> {
    let Some(serving) = changed.iter().find(|pod| pod.state == PodState::Ready) else {
        return Ok(());
    };

    // mqctl brings the failed broker back before it stops another. Kubernetes doesn't.
    let comes_back_first = |pod: &BrokerPod| {
        let is_being_replaced = changed.contains(&pod) || pod.state == PodState::Terminating;
        live.is_rollout_paused() && (is_being_replaced || live.journal.is_rolling_back())
    };
    let down: Vec<&BrokerPod> = live
        .pods
        .iter()
        .filter(|it| it.state != PodState::Ready && !comes_back_first(it))
        .collect();

    if let Some(first) = down.first()
        && 2 * (down.len() + 1) >= live.names().pods.len()
    {
        bail!(
            "`{}` isn't ready, so restarting `{}` would cost the quorum",
            first.name,
            serving.name
        );
    }
    Ok(())
}

/// The checks that only apply when nobody is there to weigh the risk.
///
/// # Errors
/// Going back could make things worse. The message gives only the reason.
pub(crate) fn require_harmless(run: &Execution<'_>, live: &Live, good: &LastGood) -> Result<()> {
    let mut running = changed_pods(live, good);
    running.retain(|pod| pod.is_running() && !pod.fails_to_start());
    let Some(first) = running.first() else { return Ok(()) };

    if DataInPods::find(live, live.release()).is_some() {
        bail!("`{}` has no volume, so another restart would lose its data", first.name);
    }

    let unlimited = |limit: Option<u64>| limit.unwrap_or(u64::MAX);
    if unlimited(good.memory_limit) >= unlimited(memory_limit(live)) {
        return Ok(());
    }

    let pods: Vec<String> = live.running().map(str::to_owned).collect();
    let now = regression::measure(&run.context.tools, live.release(), &pods, run.secrets)?;
    for (pod, before) in live.journal.rollout.iter().flat_map(|rollout| &rollout.before) {
        let needs_more = now.get(pod).is_some_and(|now| now.needs_more_memory_than(before));
        if before.has_memory_alarm() || needs_more {
            bail!("the old memory limit is too low for `{pod}`");
        }
    }
    Ok(())
}

/// The broker's memory limit in the newest template, in bytes.
pub(crate) fn memory_limit(live: &Live) -> Option<u64> {
    parse_bytes(live.pod_spec()?.container(&live.target().container)?.resources.limit("memory")?)
}
