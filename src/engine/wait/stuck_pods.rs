//! Ends a wait early if a pod won't start until someone changes the profile or the cluster.

use std::collections::BTreeMap;

use anyhow::Result;

use crate::engine::execution::Execution;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::{self, Event};
use crate::live::state::{BrokerPod, PodState};
use crate::text::printable::one_line;

/// Seconds. That's enough for the kubelet to retry a pull, and for an autoscaler to see the pod.
const PATIENCE: i64 = 15;

/// The events with which the Cluster Autoscaler and Karpenter announce a new node for a pod.
const NODE_IS_COMING: [&str; 2] = ["TriggeredScaleUp", "Nominated"];

/// The pods that are stuck, with the time at which the wait first saw that.
#[derive(Default)]
pub(super) struct StuckPods(BTreeMap<String, i64>);

impl StuckPods {
    /// # Errors
    /// The pod has been stuck for a while, and the plan doesn't wait for such pods: exit 75.
    pub(super) fn check(&mut self, run: &Execution<'_>, pod: &BrokerPod) -> Result<()> {
        let Some(obstacle) = pod.obstacle().filter(|_| run.plan.fails_on_stuck_pods) else {
            self.0.remove(&pod.name);
            return Ok(());
        };

        let now = run.context.now().as_second();
        let since = *self.0.entry(pod.name.clone()).or_insert(now);
        if now - since < PATIENCE {
            return Ok(());
        }

        if matches!(obstacle, PodState::Unschedulable(_)) && awaits_node(run, pod)? {
            return Ok(());
        }
        Err(failure(&pod.name, &obstacle).into())
    }
}

fn failure(pod: &str, obstacle: &PodState) -> Failure {
    let (code, reason, field) = match obstacle {
        PodState::Unschedulable(message) => {
            let reason = format!("fits on no node: {message}");
            (ErrorCode::Unschedulable, reason, "the placement and the resources")
        }
        PodState::ImagePullFailed(message) => {
            (ErrorCode::Img, format!("can't pull an image: {message}"), "`image`")
        }
        other => (ErrorCode::NotReady, format!("was not started: {other}"), "`values`"),
    };

    Failure::new(ErrorKind::TimedOut, format!("pod `{pod}` {}", one_line(&reason)))
        .hint(format!("check {field} in the profile, and then run the same command again"))
        .code(code)
}

fn awaits_node(run: &Execution<'_>, pod: &BrokerPod) -> Result<bool> {
    let reply = run.run(&kubectl::list_all(&run.plan.target, "events"))?;
    let events: Vec<Event> = objects::read_all(&reply)?;

    Ok(events.iter().any(|event| {
        event.involved_object.uid.as_ref() == Some(&pod.uid)
            && NODE_IS_COMING.contains(&event.reason.as_str())
    }))
}
