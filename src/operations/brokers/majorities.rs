//! Makes sure that no queue loses its majority when a broker stops: once before the plan is shown,
//! and again right before each stop.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::health::queue_faults::{self, QueueFault};
use crate::engine::execution::{Execution, timed_out};
use crate::engine::roll_call::check_applications;
use crate::engine::{Guard, Step, wait};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::Live;
use crate::live::queues::fetch_queues;
use crate::live::refusals::{refusal, unreadable_queues};
use crate::live::state::BrokerSet;
use crate::profile::Release;
use crate::rabbitmq::queues::{self, ClusterQueues, QueueType};
use crate::rabbitmq::{membership, pod_of};
use crate::text::plurals::{count, named};
use crate::text::{Text, mqctl, text};

/// How long to wait for members to catch up.
const LIMIT: Duration = Duration::from_secs(120);

/// How long to wait for members that may never come back.
const BRIEF_LIMIT: Duration = Duration::from_secs(30);

/// What to do about queues with too few members to ever spare a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SmallQueues {
    Refuse,
    /// They are unavailable until the broker is back.
    Pause,
}

/// What the plan itself waits for. Until that's over, only the check before each stop can judge the
/// queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    Nothing,
    /// Those that aren't ready yet.
    Brokers,
    /// Also the members that are still catching up on a ready broker.
    BrokersAndMembers,
}

/// Refuses to stop these brokers one at a time unless the cluster is intact.
#[derive(Debug)]
pub(super) struct MajorityGuard {
    release: Release,
    pods: Vec<String>,
    small_queues: SmallQueues,
    ready_pod: Option<String>,
    are_all_ready: bool,
    awaited: Awaited,
    /// Whether to warn about streams that get a new leader. Some plans do that themselves.
    warns: bool,
}

impl MajorityGuard {
    pub(super) fn new(
        live: &Live,
        pods: &[&str],
        small_queues: SmallQueues,
        awaited: Awaited,
    ) -> Self {
        let is_ready = |pod: &String| live.ready().any(|ready| ready == pod);

        // With an added gate, Kubernetes replaces no pod, however old its template is.
        let is_at_rest = |set: &BrokerSet| set.all_ready() || set.pod_spec().has_added_gate();

        Self {
            release: live.release().clone(),
            pods: pods.iter().map(|&pod| pod.to_owned()).collect(),
            small_queues,
            ready_pod: live.ready().next().map(str::to_owned),
            are_all_ready: live.stateful_set.as_ref().is_some_and(is_at_rest)
                && live.names().pods.iter().all(is_ready),
            awaited,
            warns: false,
        }
    }

    fn require_majorities(&self, cluster: &ClusterQueues) -> Result<(), Failure> {
        let profile = &self.release.profile;
        let name = &profile.name;
        let is_complete = self.are_all_ready
            && cluster.running.len() == self.release.names.pods.len()
            && cluster.running == cluster.brokers;

        let obstacle = self.pods.iter().find_map(|pod| obstacle(cluster, pod, self.small_queues));
        let message = match obstacle {
            Some(obstacle) => obstacle,
            None if is_complete => return Ok(()),
            None => "not all brokers are ready and in the same cluster".to_owned(),
        };
        let mut failure = refusal(ErrorCode::NotWhole, &message);

        let lacks_members =
            cluster.queues.iter().any(|queue| queue.online.len() != queue.members.len());
        if !is_complete || lacks_members {
            return Err(failure.hint(mqctl!["doctor", name]));
        }

        // Nothing is broken: a queue has too few members. `recover` only adds the ones that the
        // queue was declared with, and the error's page says how to add more.
        let faults = queue_faults::find(cluster, &self.release.names.pods);
        if faults.iter().any(QueueFault::is_too_small) {
            failure = failure.hint(mqctl!["recover", name].comment("adds the missing members"));
        }

        let stop_and_start = text![mqctl!["stop", name], " && ", mqctl!["start", name]]
            .comment("restarts all brokers, with downtime");
        Err(failure.hint(stop_and_start))
    }
}

impl Guard for MajorityGuard {
    fn check(&self, context: &Context) -> Result<Vec<Text>> {
        if self.awaited != Awaited::Nothing && !self.are_all_ready {
            return Ok(Vec::new());
        }

        let mut cluster = fetch_queues(context, &self.release, self.ready_pod.as_deref())?
            .map_err(|reason| unreadable_queues(&self.release.profile, &reason))?;

        // Judge the queues as they'll be after the wait, which can't help one that's too small.
        if self.awaited == Awaited::BrokersAndMembers {
            for queue in &mut cluster.queues {
                queue.online.clone_from(&queue.members);
                queue.joining.clear();
            }
        }
        self.require_majorities(&cluster)?;

        if !self.warns {
            return Ok(Vec::new());
        }
        Ok(Vec::from_iter(cluster.stream_warning()))
    }
}

/// The guard for a deploy. Unlike a restart, a deploy isn't refused over single-member queues.
pub(crate) fn require_intact(live: &Live, pods: &[&str]) -> Arc<dyn Guard> {
    Arc::new(MajorityGuard::new(live, pods, SmallQueues::Pause, Awaited::Brokers))
}

/// The guard for a restart. If it `is_resumed`, the broker that went last may not be back yet.
pub(super) fn require_spare_broker(live: &Live, pods: &[&str], is_resumed: bool) -> Arc<dyn Guard> {
    // With fewer than three brokers every restart interrupts the queues, so a refusal would protect
    // nothing. Nor can a queue that lost members to given-up brokers get them back yet.
    let can_spare_one = live.size() >= 3 && !live.target().has_given_up();
    let small_queues = if can_spare_one { SmallQueues::Refuse } else { SmallQueues::Pause };
    let awaited = if is_resumed { Awaited::BrokersAndMembers } else { Awaited::Nothing };
    let guard = MajorityGuard::new(live, pods, small_queues, awaited);
    Arc::new(MajorityGuard { warns: true, ..guard })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// Fails rather than cost a queue its majority.
    Full,
    /// For a cluster that is already impaired: announces the interruption and goes on.
    Brief,
}

/// Like [`wait_until_safe_to_stop`], for a rollout, which picks its pods at run time.
pub(super) fn wait(run: &Execution<'_>, pod: &str, size: u32, patience: Patience) -> Result<()> {
    if size == 1 {
        return Ok(());
    }

    let target = &run.plan.target;
    if patience == Patience::Full {
        wait::until_succeeds(run, membership::await_safe_to_stop(size).op(target, pod).command())?;
        return wait_for_majorities(run, pod);
    }

    let remaining = wait_out(run, pod, BRIEF_LIMIT, |queues| match queues {
        Ok(cluster) => dependent_queues(&cluster, pod, SmallQueues::Pause),
        Err(reason) => Some(format!("its queues are unknown: {reason}")),
    })?;
    if let Some(obstacle) = remaining {
        run.progress.message(&format!("warning: restarting {pod}, although {obstacle}"));
    }
    Ok(())
}

/// Makes the step wait until a cluster of `size` brokers can spare the one in this pod.
pub(super) fn wait_until_safe_to_stop(
    mut step: Step,
    guard: &Arc<MajorityGuard>,
    pod: &str,
    size: u32,
) -> Step {
    step.guards.push(guard.clone());

    // This may prompt the user, so it comes before the checks whose results must be fresh.
    step = step.then(check_applications);

    // The first wait covers the metadata store and the stream coordinator, which are not queues.
    step = step.repeat(membership::await_safe_to_stop(size).op(&guard.release.target, pod));
    let pod = pod.to_owned();
    step.then(move |run| wait_for_majorities(run, &pod))
}

/// Waits until all brokers are running and every queue has a majority without the broker in this
/// pod. Members on a broker that just restarted need a moment to catch up.
///
/// Fails if it times out while a queue still needs the broker or the queues can't be listed.
fn wait_for_majorities(run: &Execution<'_>, pod: &str) -> Result<()> {
    let remaining = wait_out(run, pod, LIMIT, |queues| match queues {
        Ok(cluster) => obstacle(&cluster, pod, SmallQueues::Pause),
        Err(reason) => Some(format!("could not list the queues on `{pod}`: {reason}")),
    })?;
    let Some(message) = remaining else { return Ok(()) };

    let doctor = mqctl!["doctor", run.plan.profile_name()].comment("if that fails again");
    Err(timed_out(message).hint(doctor).into())
}

/// Lists the queues until `find` sees no obstacle. Returns the one that's left when time runs out.
fn wait_out(
    run: &Execution<'_>,
    pod: &str,
    limit: Duration,
    find: impl Fn(Result<ClusterQueues, String>) -> Option<String>,
) -> Result<Option<String>> {
    let list_queues = queues::list(&run.plan.target, pod);
    let answer = wait::until_clear(run, run.plan.short_timeout(limit), || {
        Ok(find(queues::read(&run.run(&list_queues)?)).map_or(Ok(()), Err))
    })?;
    Ok(answer.err())
}

/// Why the broker in this pod can't safely stop now, or `None` if it can.
fn obstacle(cluster: &ClusterQueues, pod: &str, small_queues: SmallQueues) -> Option<String> {
    dependent_queues(cluster, pod, small_queues).or_else(|| {
        let missing = cluster.brokers.iter().find(|broker| !cluster.running.contains(broker))?;
        let missing = pod_of(missing);
        Some(format!("`{missing}` is not running, and a restart requires all brokers to be up"))
    })
}

fn dependent_queues(
    cluster: &ClusterQueues,
    pod: &str,
    small_queues: SmallQueues,
) -> Option<String> {
    // If a queue needs the broker even with all its members online, waiting won't help.
    let dependent: Vec<String> = cluster
        .queues
        .iter()
        .filter(|queue| {
            small_queues == SmallQueues::Refuse || queue.online.len() < queue.members.len()
        })
        .filter(|queue| {
            queue.kind != QueueType::Classic
                && queue.members.iter().any(|broker| pod_of(broker) == pod)
                && !queue.has_majority_without(pod)
        })
        .map(|queue| format!("`{queue}`"))
        .collect();
    if dependent.is_empty() {
        return None;
    }

    let queues = count(dependent.len(), "queue");
    Some(format!("{queues} would have no majority without `{pod}`: {}", named(&dependent)))
}
