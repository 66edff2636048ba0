//! Ends a wait early if a pod won't start until someone changes the profile or the cluster.

use std::collections::BTreeMap;

use anyhow::Result;

use super::kind_of_failed_start;
use crate::engine::execution::Execution;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Event;
use crate::live::state::{BrokerPod, PodState};
use crate::text::printable::one_line;

/// Long enough for the kubelet to retry a pull, and for an autoscaler to notice the pod.
const GRACE_SECONDS: i64 = 15;
/// Nobody should roll back a good change or give up on a broker over a registry's hiccup, so this
/// allows for three pulls.
const LONG_GRACE_SECONDS: i64 = 60;

/// The stuck pods, and when each was first seen to be stuck.
#[derive(Default)]
pub(crate) struct StuckPods(BTreeMap<String, i64>);

impl StuckPods {
    /// # Errors
    /// The pod has been stuck for a while, and the plan doesn't wait for stuck pods.
    pub(super) fn check(&mut self, run: &Execution<'_>, pod: &BrokerPod) -> Result<()> {
        let grace = match run.plan.fallback {
            Some(_) => LONG_GRACE_SECONDS,
            None if run.plan.fails_on_stuck_pods => GRACE_SECONDS,
            None => return Ok(()),
        };
        match self.find(run, pod, grace) {
            Some(obstacle) => Err(failure(kind_of_failed_start(run), &pod.name, &obstacle).into()),
            None => Ok(()),
        }
    }

    /// Why the pod has been stuck for a while, if it has.
    pub(super) fn reason(&mut self, run: &Execution<'_>, pod: &BrokerPod) -> Option<String> {
        self.find(run, pod, GRACE_SECONDS).map(|obstacle| obstacle.to_string())
    }

    /// Whether the pod has been stuck for long enough to conclude that it can't start.
    pub(crate) fn is_hopeless(&mut self, run: &Execution<'_>, pod: &BrokerPod) -> bool {
        self.find(run, pod, LONG_GRACE_SECONDS).is_some()
    }

    fn find(&mut self, run: &Execution<'_>, pod: &BrokerPod, grace: i64) -> Option<PodState> {
        let obstacle = self.lasting_obstacle(pod, grace, run.context.now().as_second());
        if matches!(obstacle, Some(PodState::Unschedulable(_))) && awaits_node(run, pod) {
            return None;
        }
        obstacle
    }

    fn lasting_obstacle(&mut self, pod: &BrokerPod, grace: i64, now: i64) -> Option<PodState> {
        let Some(obstacle) = pod.obstacle() else {
            self.0.remove(&pod.name);
            return None;
        };

        let since = *self.0.entry(pod.name.clone()).or_insert(now);
        (now - since >= grace).then_some(obstacle)
    }
}

fn failure(kind: ErrorKind, pod: &str, obstacle: &PodState) -> Failure {
    let (code, reason, field) = match obstacle {
        PodState::Unschedulable(message) => {
            let reason = format!("cannot be scheduled: {message}");
            (ErrorCode::Unschedulable, reason, "the placement and resources")
        }
        PodState::ImagePullFailed(message) => {
            (ErrorCode::Img, format!("cannot pull an image: {message}"), "`image`")
        }
        other => (ErrorCode::NotReady, format!("did not start: {other}"), "`values`"),
    };

    Failure::new(kind, format!("pod `{pod}` {}", one_line(&reason)))
        .hint(format!("check {field} in the profile, then run the same command again"))
        .code(code)
}

/// Whether an autoscaler is provisioning a node for the pod.
pub(crate) fn awaits_node(run: &Execution<'_>, pod: &BrokerPod) -> bool {
    let events = run.context.tools.api(&run.plan.target).list::<Event>().visible();
    events.iter().any(|event| event.announces_node_for(&pod.uid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollout_fails_once_a_pod_is_stuck_for_a_full_minute() {
        let mut stuck = StuckPods::default();
        for (now, reason, fails) in [
            (0, "Insufficient memory", false),
            (30, "unbound PersistentVolumeClaims", false),
            (100, "Insufficient memory", false),
            (159, "Insufficient memory", false),
            (160, "Insufficient memory", true),
        ] {
            let pod =
                BrokerPod { state: PodState::Unschedulable(reason.into()), ..BrokerPod::default() };
            let obstacle = stuck.lasting_obstacle(&pod, LONG_GRACE_SECONDS, now);
            assert_eq!(obstacle.is_some(), fails, "after {now} seconds");
        }
    }
}
