//! Waits for helper pods. They get as long to start as a broker, because they may need a new node
//! or a volume that is still attached to the old one.

use std::time::Duration;

use anyhow::Result;

use super::stuck_pods::{StuckPods, awaits_node};
use super::{fetch_objects, poll};
use crate::engine::execution::{CONTINUE, Execution, timed_out};
use crate::engine::helper_pod::{self, Stage};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::{Event, Kind};
use crate::live::state::{BrokerPod, PodState};
use crate::system::units::format_duration;
use crate::text::printable::one_line;

pub(super) fn until_started(run: &Execution<'_>, name: &str) -> Result<()> {
    until_stage(run, name, run.plan.timeout, |stage| stage != Stage::Starting).map(drop)
}

/// `limit` only counts from the start of the script.
pub(super) fn until_completed(run: &Execution<'_>, name: &str, limit: Duration) -> Result<()> {
    if until_stage(run, name, run.plan.timeout, |stage| stage != Stage::Starting)?.has_ended() {
        return Ok(());
    }
    until_stage(run, name, run.plan.requested_timeout.unwrap_or(limit), Stage::has_ended).map(drop)
}

/// Returns the first stage that `accepts` returns true for. A pod that fails is an error.
fn until_stage(
    run: &Execution<'_>,
    name: &str,
    limit: Duration,
    accepts: impl Fn(Stage) -> bool,
) -> Result<Stage> {
    let target = &run.plan.target;
    let subject = Kind::Pod.named(name).to_string();
    let get = kubectl::get(target, std::slice::from_ref(&subject));

    let mut stuck_pods = StuckPods::default();
    let (mut stage, mut description) = (Stage::Starting, String::new());
    let reached = poll(run, limit, || {
        let Some(pods) = fetch_objects(run, &get)? else { return Ok(None) };
        let Some(object) = pods.first() else {
            let text = format!("the helper pod `{name}` was deleted");
            return Err(Failure::new(ErrorKind::Failed, text).hint(CONTINUE).into());
        };
        let pod = BrokerPod::read(object, helper_pod::CONTAINER)?;

        stage = Stage::of(&pod.object.status);
        if stage == Stage::Failed {
            return Err(failure(run, &pod).into());
        }
        if accepts(stage) {
            return Ok(Some(true));
        }
        description = show_helper(run, &pod);
        stuck_pods.check(run, &pod)?;
        Ok(Some(false))
    });

    run.progress.clear_pods();
    if reached? {
        return Ok(stage);
    }

    let limit = format_duration(limit);
    let text = match stage {
        Stage::Starting => format!("did not start within {limit}: {}", one_line(&description)),
        _ => format!("did not complete within {limit}"),
    };
    let events = target.kubectl(&["events", "--for", &subject]).comment("shows why");
    Err(timed_out(format!("the helper pod `{name}` {text}")).hint(events).into())
}

fn failure(run: &Execution<'_>, pod: &BrokerPod) -> Failure {
    let name = &pod.name;

    // The reason comes from the node if it rejected the pod, or else from the script.
    let status = &pod.object.status;
    let exit = status.container(helper_pod::CONTAINER).and_then(|it| it.latest_exit());
    let reason = status.message.as_deref().or(exit.map(|exit| exit.message.trim()));
    let text = match reason.filter(|reason| !reason.is_empty()) {
        Some(reason) => format!("the helper pod `{name}` failed: {}", one_line(reason)),
        None => format!("the helper pod `{name}` failed"),
    };

    let logs = run.plan.target.kubectl(&["logs", name, "--container", helper_pod::CONTAINER]);
    Failure::new(ErrorKind::Failed, text).hint(logs.comment("shows its output"))
}

/// Shows the pod's state, and returns it.
pub(crate) fn show_helper(run: &Execution<'_>, pod: &BrokerPod) -> String {
    let (state, tenths) = match Stage::of(&pod.object.status) {
        Stage::Starting => (describe_start(run, pod), pod.state.tenths()),
        Stage::Running => ("running".to_owned(), 5),
        Stage::Succeeded => ("completed".to_owned(), 10),
        Stage::Failed => ("failed".to_owned(), 1),
    };
    run.progress.pod(&pod.name, &state, tenths);
    state
}

/// The state of a pod that hasn't started, along with what Kubernetes is waiting for.
pub(crate) fn describe_start(run: &Execution<'_>, pod: &BrokerPod) -> String {
    let described = match &pod.state {
        PodState::Unschedulable(_) if awaits_node(run, pod) => {
            Some("waiting for a new node".to_owned())
        }
        PodState::Creating(_) => current_warnings(run, pod).last().map(Event::one_line_message),
        _ => None,
    };
    described.unwrap_or_else(|| pod.state.to_string())
}

/// The warnings about the pod since it last made progress, oldest first.
pub(crate) fn current_warnings(run: &Execution<'_>, pod: &BrokerPod) -> Vec<Event> {
    let mut events = run.context.tools.api(&run.plan.target).list::<Event>().visible();
    events.retain(|event| event.is_about(&pod.object.metadata));
    events.sort_by(|left, right| left.time().cmp(right.time()));

    let progress = events.iter().rfind(|event| event.r#type == "Normal");
    let since = progress.map(|event| event.time().to_owned()).unwrap_or_default();
    events.retain(|event| event.is_informative_warning() && event.time() >= since.as_str());
    events
}
