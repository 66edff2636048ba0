//! Reads the volumes of pods that aren't running, using one helper pod each, after the user agrees.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::diagnosis::outage::evidence::absence::Absence;
use crate::diagnosis::outage::evidence::broker_reading::BrokerReading;
use crate::diagnosis::outage::evidence::probe_script::script;
use crate::diagnosis::outage::evidence::read_brokers::{BrokerReadings, ReadRequest};
use crate::engine::execution::Execution;
use crate::engine::helper_pod::{self, HelperPod, Stage};
use crate::engine::report::TaskOutput;
use crate::engine::{Plan, Step, Task, Verb, helper_pods, wait};
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::api::Denier;
use crate::kube::kubectl;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::objects::{self, Event, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::preview::render::render_chart;
use crate::live::state::{BrokerPod, ClusterState, PodState};
use crate::profile::Release;
use crate::system::secret::SecretStore;
use crate::system::units::format_duration;
use crate::text::plurals;
use crate::text::text;
use crate::ui::output;

/// With a shorter `--timeout`, a recovery stops rather than go on without a volume.
const MIN_LIMIT: Duration = Duration::from_secs(60);

/// Attaching a healthy volume may fail for this long, because Kubernetes waits six minutes before
/// it takes one away from a lost node.
const DETACH_LIMIT: Duration = Duration::from_secs(7 * 60);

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

    let events =
        LazyCell::new(|| context.tools.api(&request.release.target).list::<Event>().visible());
    let awaits_node = |pod: &BrokerPod| {
        matches!(pod.state, PodState::Unschedulable(_))
            && events.iter().any(|event| event.announces_node_for(&pod.uid))
    };

    // One helper pod for each unread volume that another pod can mount.
    let mut unread = Vec::new();
    let mut helpers = Vec::new();
    for (ordinal, node) in nodes.iter_mut().enumerate() {
        node.absence.take_if(|why| *why == Absence::Blocked && awaits_node(&node.pod));

        // Whatever else keeps the broker's pod from starting would hold up a helper pod too.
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
            collect_output(run, &self.helpers)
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
fn collect_output(run: &Execution<'_>, helpers: &[String]) -> Result<Vec<Result<String, Unread>>> {
    let target = &run.plan.target;
    let names: Vec<String> = helpers.iter().map(|it| Kind::Pod.named(it).to_string()).collect();
    let read_logs = || -> Result<Vec<String>> {
        let logs = run.context.tools.run(&kubectl::reader_logs(target))?.stdout;
        let lines = |pod: &String| kubectl::container_lines(&logs, pod, helper_pod::CONTAINER);
        Ok(helpers.iter().map(lines).collect())
    };

    let mut texts = Vec::new();
    let mut stuck_pods = wait::StuckPods::default();
    let mut found = BTreeMap::new();
    let is_done = wait::poll(run, run.plan.timeout, || {
        texts = read_logs()?;
        if texts.iter().all(|text| text.trim_end().ends_with("@@ end")) {
            return Ok(Some(true));
        }

        let Some(pods) = wait::fetch_objects(run, &kubectl::get(target, &names))? else {
            return Ok(None);
        };
        found.clear();
        for pod in &pods {
            let pod = BrokerPod::read(pod, helper_pod::CONTAINER)?;
            let absence = Absence::of_pod(&pod).filter(|why| why.is_node_lost());
            let blocked = stuck_pods.is_hopeless(run, &pod).then_some(Absence::Blocked);
            found.insert(pod.name.clone(), Helper { pod, absence: absence.or(blocked) });
        }

        // A failed script doesn't print the end marker. It may have printed more before it exited.
        if found.values().all(Helper::is_settled) {
            texts = read_logs()?;
            return Ok(Some(true));
        }
        for helper in found.values() {
            wait::show_helper(run, &helper.pod);
        }
        Ok(Some(false))
    })?;

    // A short `--timeout` must not make a recovery overlook the volume with the newest data.
    if let Some(limit) = run.plan.requested_timeout.filter(|limit| !is_done && *limit < MIN_LIMIT) {
        let text = format!("the helper pods did not complete within {}", format_duration(limit));
        let failure = Failure::new(ErrorKind::TimedOut, text);
        return Err(failure.hint("run the same command with a --timeout of at least 1m").into());
    }

    let outputs = helpers.iter().zip(texts).map(|(name, text)| match found.get(name) {
        _ if !text.is_empty() => Ok(text),
        Some(helper) => Err(helper.explain_no_output(run)),
        None => Err(Unread { reason: format!("helper pod `{name}` was deleted"), absence: None }),
    });
    Ok(outputs.collect())
}

struct Helper {
    pod: BrokerPod,
    /// Set once Kubernetes has shown that the pod can't start.
    absence: Option<Absence>,
}

impl Helper {
    fn is_settled(&self) -> bool {
        self.absence.is_some() || Stage::of(&self.pod.object.status).has_ended()
    }

    fn explain_no_output(&self, run: &Execution<'_>) -> Unread {
        let (pod, mut absence) = (&self.pod, self.absence);
        let status = &pod.object.status;

        let problem = if let Some(why) = &status.message {
            // This is where the kubelet reports that the node doesn't have enough resources.
            format!("did not run: {why}")
        } else if Stage::of(status) != Stage::Starting {
            "produced no output".to_owned()
        } else if absence.is_some() {
            pod.state.to_string()
        } else {
            let limit = run.plan.timeout;
            absence = absence_after(limit, &wait::current_warnings(run, pod));

            let (limit, state) = (format_duration(limit), wait::describe_start(run, pod));
            format!("did not start within {limit} ({state}); a longer --timeout gives it more time")
        };
        Unread { reason: format!("helper pod `{}` {problem}", pod.name), absence }
    }
}

/// A helper pod that is still starting may just be slow. It only counts against the broker if
/// Kubernetes still reports a failure when the volume has had time to detach.
fn absence_after(waited: Duration, warnings: &[Event]) -> Option<Absence> {
    let has_failed = waited >= DETACH_LIMIT && warnings.iter().any(Event::is_volume_failure);
    has_failed.then_some(Absence::Blocked)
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
        let after = |minutes: u64, message: &str| {
            let event = json!({"reason": "FailedAttachVolume", "message": message});
            let events = [serde_json::from_value(event).unwrap()];
            absence_after(Duration::from_secs(60 * minutes), &events)
        };

        assert_eq!(after(60, "Multi-Attach error for volume"), None);
        assert_eq!(after(5, "AttachVolume.Attach failed"), None);
        assert_eq!(after(10, "AttachVolume.Attach failed"), Some(Absence::Blocked));
    }
}
