//! Reads the volumes of pods that aren't running, using one helper pod each, after the user agrees.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::broker_reading::BrokerReading;
use crate::diagnosis::outage::evidence::probe_script::script;
use crate::diagnosis::outage::evidence::read_brokers::{BrokerReadings, ReadRequest};
use crate::engine::execution::{Execution, timed_out};
use crate::engine::helper_pod::{self, HelperPod, Stage};
use crate::engine::report::TaskOutput;
use crate::engine::{Plan, Step, Task, Verb, helper_pods, wait};
use crate::helm;
use crate::kube::api::Denier;
use crate::kube::kubectl;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::objects::{self, Event, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::preview::render::render_chart;
use crate::live::state::{BrokerPod, ClusterState};
use crate::profile::Release;
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;
use crate::system::{clock, units};
use crate::text::plurals;
use crate::text::text;
use crate::ui::output;

/// How long to wait for the helper pods. They usually take three seconds, but if a volume's node is
/// down, its helper pod never starts.
const LIMIT: Duration = Duration::from_secs(60);

/// How long a healthy volume may take to attach. Kubernetes waits six minutes before it takes one
/// away from a lost node.
const ATTACH_SECONDS: i64 = 600;

const PAUSE: Duration = Duration::from_millis(500);

/// Reads the volumes that mqctl couldn't read any other way. If `is_optional` is set and the user
/// can't be asked about helper pods, the volumes are skipped, with a reason that mentions the flag
/// to allow them.
///
/// # Errors
/// The user declines or can't be asked, kubectl can't be started, or the user presses Ctrl-C.
pub(crate) fn read_unread_volumes(
    context: &Context,
    request: &ReadRequest<'_>,
    readings: &BrokerReadings,
    command: &'static str,
    is_optional: bool,
) -> Result<BrokerReadings> {
    let mut nodes = readings.nodes.clone();
    let mut set = request.state.stateful_set.as_ref().map(|set| set.manifest.clone());

    // One helper pod for each unread volume that another pod can mount.
    let mut unread = Vec::new();
    let mut helpers = Vec::new();
    for (ordinal, node) in nodes.iter_mut().enumerate() {
        // Whatever keeps the broker's pod from starting would hold up a helper pod too.
        if node.reading.is_ok() || node.runs() || node.absence.is_some() {
            continue;
        }
        if let Some(lease) = request.state.lease.as_ref().filter(|lease| !lease.is_expired) {
            node.read_again(Err(format!("another mqctl process is changing the release: {lease}")));
            continue;
        }
        match request.state.node_for_helper_pod(&node.pod.name, &node.claim) {
            Ok(machine) => {
                let set = set.get_or_insert_with(|| {
                    render_stateful_set(context, request).unwrap_or_default()
                });
                helpers.push(helper_pod(request, set, ordinal, machine));
                unread.push(node);
            }
            Err(why) => node.read_again(Err(why)),
        }
    }

    let mut readers = Vec::new();
    let mut skipped = Vec::new();
    if !unread.is_empty() {
        let pods: Vec<&str> = unread.iter().map(|node| node.pod.name.as_str()).collect();
        let plan = plan(command, request, &pods, &helpers, set.unwrap_or_default());
        let read = context.run_reading_plan(&plan, &mut SecretStore::default(), is_optional)?;
        let VolumeOutputs(outputs) = read.unwrap_or_else(|| {
            skipped.extend(pods.iter().map(|&pod| pod.to_owned()));
            VolumeOutputs(vec![
                Err(Unread {
                    reason: why_skipped(context).to_owned(),
                    absence: None
                });
                pods.len()
            ])
        });

        for ((node, helper), output) in unread.into_iter().zip(&helpers).zip(outputs) {
            match &output {
                Ok(_) => readers.push(objects::name(helper).to_owned()),
                // A pod that has a place doesn't need the room that its helper lacked.
                Err(unread) if node.pod.restarts == 0 && !node.pod.is_running() => {
                    node.absence = unread.absence;
                }
                Err(_) => {}
            }
            let output = output.map_err(|unread| unread.reason);
            node.read_again(
                output.and_then(|text| BrokerReading::parse(&text)?.require_expected_location()),
            );
        }
    }
    let readings = BrokerReadings::new(request, nodes, readings.failed.clone(), readers);
    Ok(BrokerReadings { skipped, ..readings })
}

fn why_skipped(context: &Context) -> &'static str {
    if context.globals.dry_run {
        "--dry-run does not read its volume"
    } else {
        "pass --yes to read its volume with a helper pod"
    }
}

/// Plans to create these helper pods. `pods` are the brokers' pods whose volumes they read.
fn plan(
    command: &'static str,
    request: &ReadRequest<'_>,
    pods: &[&str],
    helpers: &[Value],
    set: Value,
) -> Plan {
    let ReadRequest { release, state, .. } = *request;
    let task = ReadVolumes {
        manifests: helpers.to_vec(),
        set,
        helpers: helpers.iter().map(|pod| objects::name(pod).to_owned()).collect(),
        pending_since: pods.iter().map(|pod| creation_time(state, pod)).collect(),
    };

    let object = match helpers.len() {
        1 => "a helper pod".to_owned(),
        count => format!("{count} helper pods"),
    };
    let step = Step::changes(Verb::RUN, object.clone(), "deleted afterward; no data is changed")
        .action(task);

    // A helper pod with the same name, left over from an earlier run, would show stale data.
    let mut steps = Vec::from_iter(delete_leftovers(&release.target, state));
    steps.push(step);

    Plan {
        summary: format!("Read the data on {} using {object}", pods.join(", ")),
        only_reads_data: true,
        ..Plan::new(command, release, state, steps)
    }
}

fn creation_time(state: &ClusterState, pod: &str) -> Option<Timestamp> {
    let pod = state.pods.iter().find(|it| it.name == pod)?;
    Timestamp::read(&pod.object.metadata.creation_timestamp)
}

/// Plans to delete helper pods left by an earlier mqctl process. Only the Lease guarantees that no
/// other process is still using them, so this has to be a plan step.
pub(crate) fn delete_leftovers(target: &Target, state: &ClusterState) -> Option<Step> {
    if state.helper_pods.is_empty() {
        return None;
    }

    let step = Step::changes(Verb::DELETE, "old helper pods", state.helper_pods.join(", "))
        .run(helper_pod::delete(target, &state.helper_pods));
    Some(step)
}

/// Returns the manifest of the helper pod that reads the volume of the broker with this ordinal.
fn helper_pod(
    request: &ReadRequest<'_>,
    set: &Value,
    ordinal: usize,
    machine: Option<&str>,
) -> Value {
    let ReadRequest { release, state, .. } = *request;
    let Release { profile, target, names } = release;
    // The image that booted on the volumes is only used if the StatefulSet doesn't specify one.
    let tag = state.volume_image().unwrap_or(&profile.image.tag);
    let helper = HelperPod {
        name: &names.volume_readers[ordinal],
        target,
        claim: &names.claims[ordinal],
        machine,
        volume: &names.volume,
        broker: &names.container,
        set,
        image: &format!("{}:{tag}", profile.image.repository),
        user: (!state.assigns_users).then_some(names.user),
        script: script(&names.pods[ordinal], names),
        writes: false,
        seconds: 50,
    };
    helper.manifest()
}

/// Renders the StatefulSet of a deleted release, because helper pods need its pull secrets, labels
/// and security contexts. If the chart is unavailable, they use defaults.
fn render_stateful_set(context: &Context, request: &ReadRequest<'_>) -> Option<Value> {
    let reply =
        render_chart(&context.tools, &context.cache().ok()?, request.release, request.state)
            .ok()?;
    let name = &request.release.names.stateful_set;
    let mut set =
        rendered_stateful_set(Manifest::parse(helm::printed(&reply)).ok()?.objects(), name)?;

    let pod = set.pointer_mut("/spec/template/spec")?.as_object_mut()?;
    // The service account was deleted with the release, and the image may not be the one that has
    // booted on the volumes.
    pod.remove("serviceAccountName");
    for container in pod.get_mut("containers")?.as_array_mut()? {
        container.as_object_mut()?.remove("image");
    }
    Some(set)
}

/// Creates the helper pods, collects their output and deletes them. An unreadable volume isn't an
/// error; the result contains the reason instead.
#[derive(Debug)]
struct ReadVolumes {
    manifests: Vec<Value>,
    set: Value,
    helpers: Vec<String>,
    /// For each helper pod, when the broker's own pod was created, if it exists.
    pending_since: Vec<Option<Timestamp>>,
}

impl Task for ReadVolumes {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![helper_pod::create(target, &self.manifests), helper_pod::delete(target, &self.helpers)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let context = run.context;
        let target = &run.plan.target;

        let pods = helper_pods::adapt_all(run, &self.set, &self.manifests);
        let reply = context.tools.run(helper_pod::create(target, &pods).command())?;
        let outputs = if reply.success() {
            collect_output(run, self)
        } else {
            // A policy that rejects helper pods may well admit the brokers. So may a quota that had
            // room for some of them.
            let reason = kubectl::from_output("kubectl create", &reply).message;
            let errors = kubectl::errors(&reply);
            let is_full = errors.len() == self.helpers.len()
                && errors.iter().all(|error| error.is_denied_by(&Denier::FullQuota));
            Ok(vec![
                Err(Unread { reason, absence: is_full.then_some(Absence::Blocked) });
                self.helpers.len()
            ])
        };
        run.progress.clear_pods();

        // The helper pods are deleted even if their output could not be collected.
        delete_helper_pods(context, target, &self.helpers)?;
        let outputs = outputs?;

        let read = outputs.iter().filter(|output| output.is_ok()).count();
        run.done_message =
            Some(format!("Read {read} of {}", plurals::count(self.helpers.len(), "volume")));
        run.report.set(VolumeOutputs(outputs));
        Ok(())
    }
}

/// What each helper pod read, or why it couldn't.
#[derive(Default)]
struct VolumeOutputs(Vec<Result<String, Unread>>);

#[derive(Clone)]
struct Unread {
    reason: String,
    /// What the helper pod's fate says about the broker's own pod.
    absence: Option<Absence>,
}

impl TaskOutput for VolumeOutputs {}

/// Waits until the helper pods have printed everything. Their output is complete a second or two
/// before Kubernetes reports that they've exited.
fn collect_output(run: &Execution<'_>, task: &ReadVolumes) -> Result<Vec<Result<String, Unread>>> {
    let ReadVolumes { helpers, pending_since, .. } = task;
    let context = run.context;
    let target = &run.plan.target;
    let read_logs = || -> Result<Vec<String>> {
        let logs = context.tools.run(&kubectl::reader_logs(target))?.stdout;
        let lines = |pod: &String| kubectl::container_lines(&logs, pod, helper_pod::CONTAINER);
        Ok(helpers.iter().map(lines).collect())
    };

    let mut texts = Vec::new();
    let mut pods = Vec::new();
    let check = || {
        texts = read_logs()?;
        if texts.iter().all(|text| text.trim_end().ends_with("@@ end")) {
            return Ok(Break(true));
        }

        // A failed script doesn't print the end marker. It may have printed more before it exited.
        pods = fetch_pods(context, target, helpers)?;
        let ended = pods
            .iter()
            .filter(|pod| Stage::of(&pod.object.status).has_ended() || pod.has_lost_its_node());
        if ended.count() == helpers.len() {
            texts = read_logs()?;
            return Ok(Break(true));
        }

        for pod in &pods {
            wait::show_helper(run, pod);
        }
        Ok(Continue(false))
    };
    let limit = LIMIT.min(context.timeout_or(LIMIT));
    let is_done = clock::poll(limit, |_| PAUSE, || context.stop_if_interrupted(), check)?;

    // A short `--timeout` must not make a recovery overlook the volume with the newest data.
    if !is_done && limit < LIMIT {
        let limit = units::format_duration(limit);
        let failure = timed_out(format!("the helper pods did not complete within {limit}"));
        return Err(failure.hint("use a --timeout of at least 1m").into());
    }

    let mut events = Vec::new();
    if !is_done {
        events = context.tools.api(target).list::<Event>().visible();
    }
    let now = Timestamp(context.now().as_second());

    let outputs = helpers.iter().zip(texts).zip(pending_since).map(|((helper, text), since)| {
        if !text.is_empty() {
            return Ok(text);
        }
        let is_overdue = since.is_some_and(|since| since.plus(ATTACH_SECONDS) < now);
        let pod = pods.iter().find(|pod| pod.name == *helper);
        let absence = pod.and_then(|pod| absence_like(pod, &events, is_overdue));
        Err(Unread { reason: explain_no_output(helper, &pods), absence })
    });
    Ok(outputs.collect())
}

/// A helper pod that is still starting may just be slow. It only counts against the broker if
/// Kubernetes reports a failure, or if the broker's own pod `is_overdue`.
fn absence_like(helper: &BrokerPod, events: &[Event], is_overdue: bool) -> Option<Absence> {
    let mut own_events = events.iter().filter(|event| event.is_about(&helper.object.metadata));
    let has_failed = helper.obstacle().is_some() || own_events.any(Event::is_volume_failure);

    let is_starting = Stage::of(&helper.object.status) == Stage::Starting;
    let is_stuck = is_starting && (has_failed || is_overdue);
    Absence::of_pod(helper).or(is_stuck.then_some(Absence::Blocked))
}

fn explain_no_output(helper: &str, pods: &[BrokerPod]) -> String {
    let pod = pods.iter().find(|pod| pod.name == helper).map(|pod| &pod.object);
    if let Some(condition) = pod.and_then(|pod| pod.status.condition("PodScheduled", "False")) {
        return format!("helper pod `{helper}` cannot be scheduled: {}", condition.message);
    }

    // This is where the kubelet reports that the node doesn't have enough resources for the pod.
    match pod.and_then(|pod| pod.status.message.as_ref()) {
        Some(why) => format!("helper pod `{helper}` did not run: {why}"),
        None if pod.is_some_and(|pod| Stage::of(&pod.status) == Stage::Starting) => {
            format!("helper pod `{helper}` did not start in time; try again in a few minutes")
        }
        None => format!("helper pod `{helper}` produced no output"),
    }
}

fn fetch_pods(context: &Context, target: &Target, helpers: &[String]) -> Result<Vec<BrokerPod>> {
    let names: Vec<String> =
        helpers.iter().map(|helper| Kind::Pod.named(helper).to_string()).collect();
    let pods = context.tools.read(&kubectl::get(target, &names)).require()?;
    pods.iter().map(|pod| Ok(BrokerPod::read(pod, helper_pod::CONTAINER)?)).collect()
}

/// Deletes helper pods. If that fails, prints a warning with the command that deletes them.
///
/// # Errors
/// kubectl cannot be started.
fn delete_helper_pods(context: &Context, target: &Target, helpers: &[String]) -> Result<()> {
    let deletion = helper_pod::delete(target, helpers);
    let command = deletion.command();
    if !context.tools.run(command)?.success() {
        output::print_warning(text![
            "some helper pods may be left over; delete them with: ",
            command
        ]);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_slow_volume_is_no_reason_to_give_up_on_its_broker() {
        let pending = json!({"metadata": {"name": "reader-1"}, "status": {"phase": "Pending"}});
        let helper = BrokerPod::read(&pending, helper_pod::CONTAINER).unwrap();
        let after_event = |pod: &str, message: &str| {
            let event = json!({
                "involvedObject": {"name": pod},
                "reason": "FailedAttachVolume",
                "message": message,
            });
            absence_like(&helper, &[serde_json::from_value(event).unwrap()], false)
        };

        assert_eq!(absence_like(&helper, &[], false), None);
        assert_eq!(after_event("reader-1", "Multi-Attach error for volume"), None);
        assert_eq!(after_event("reader-2", "AttachVolume.Attach failed"), None);

        assert_eq!(after_event("reader-1", "AttachVolume.Attach failed"), Some(Absence::Blocked));
        assert_eq!(absence_like(&helper, &[], true), Some(Absence::Blocked));
    }
}
