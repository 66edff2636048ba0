//! Reads the volumes of pods that do not run, each through a helper pod, after the user has
//! confirmed their creation.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::diagnosis::evidence::broker_reading::BrokerReading;
use crate::diagnosis::evidence::probe_script::script;
use crate::diagnosis::evidence::read_brokers::{BrokerReadings, ReadRequest};
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::engine::{Plan, Step, Task};
use crate::kube::helper_pod::{self, HelperPod};
use crate::kube::kubectl;
use crate::kube::objects::pod::Pod;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::objects::{self, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::preview::render::render_chart;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::clock::interruptible_sleep;
use crate::system::process::StdinPart;
use crate::system::yaml;
use crate::ui::output;

/// The maximum number of reads of the helper pods' output. They usually need three seconds. If the
/// node of a volume is down, its helper pod never starts.
const MAX_READS: usize = 120;

const PAUSE: Duration = Duration::from_millis(300);

/// How often the output of the helper pods is read before their state is read once.
const READS_PER_STATE: usize = 5;

/// Reads the volumes that mqctl could not read otherwise. If `is_optional` and the user cannot
/// confirm the helper pods, the volumes stay unread, and the reason names the flag that allows
/// them.
///
/// # Errors
/// The user declines or cannot confirm, kubectl cannot be started, or the user presses Ctrl-C.
pub(crate) fn read_unread_volumes(
    context: &Context,
    request: &ReadRequest<'_>,
    readings: &BrokerReadings,
    is_optional: bool,
) -> Result<BrokerReadings> {
    let mut nodes = readings.nodes.clone();
    let mut set = request.state.stateful_set.as_ref().map(|set| set.manifest.clone());

    // One helper pod for each unread volume that another pod can mount.
    let mut unread = Vec::new();
    let mut helpers = Vec::new();
    for (ordinal, node) in nodes.iter_mut().enumerate() {
        if node.reading.is_ok() || node.runs() {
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
    if !unread.is_empty() {
        let pods: Vec<&str> = unread.iter().map(|node| node.pod.name.as_str()).collect();
        let plan = plan(request.release, request.state, &pods, &helpers);
        let outputs = match context.run_reading_plan(&plan, is_optional)? {
            Some(VolumeOutputs(outputs)) => outputs,
            None => vec![Err(why_skipped(context).to_owned()); unread.len()],
        };

        for ((node, helper), output) in unread.into_iter().zip(&helpers).zip(outputs) {
            if output.is_ok() {
                readers.extend(name_of(helper));
            }
            node.read_again(
                output.and_then(|text| BrokerReading::parse(&text)?.require_expected_location()),
            );
        }
    }
    Ok(BrokerReadings::new(request, nodes, readings.failed.clone(), readers))
}

fn why_skipped(context: &Context) -> &'static str {
    if context.globals.dry_run {
        "--dry-run does not read its volume"
    } else {
        "pass --yes to read its volume through a helper pod"
    }
}

/// Plans to create these helper pods. `pods` are the brokers' pods whose volumes they read.
fn plan(release: &Release, state: &ClusterState, pods: &[&str], helpers: &[Value]) -> Plan {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": helpers}).to_string();
    let task = ReadVolumes {
        create: kubectl::create(&release.target, Kind::Pod, vec![StdinPart::Text(list)]),
        helpers: helpers.iter().filter_map(name_of).collect(),
    };

    let title = match helpers.len() {
        1 => "create a helper pod".to_owned(),
        count => format!("create {count} helper pods"),
    };
    let step = Step::changes(title, "deleted afterwards; no data is changed").action(task);

    // A helper pod of the same name that an earlier run has left would show old data.
    let mut steps = Vec::from_iter(delete_leftovers(&release.target, state));
    steps.push(step);

    Plan {
        summary: format!("read the volumes of {} through helper pods", pods.join(", ")),
        ..Plan::new("reading volumes", release, state, steps)
    }
}

/// Plans to delete the helper pods of an earlier mqctl process. Only the Lease proves that no
/// running process still uses them, so this must be a step of a plan.
pub(crate) fn delete_leftovers(target: &Target, state: &ClusterState) -> Option<Step> {
    if state.helper_pods.is_empty() {
        return None;
    }

    let step = Step::changes("delete old helper pods", state.helper_pods.join(", "))
        .run(helper_pod::delete(target, &state.helper_pods))
        .done("old helper pods deleted");
    Some(step)
}

fn name_of(manifest: &Value) -> Option<String> {
    manifest["metadata"]["name"].as_str().map(str::to_owned)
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
    // The image that has booted on the volumes is used only if the StatefulSet does not name one.
    let tag = state.volume_image().unwrap_or(&profile.image.tag);
    let helper = HelperPod {
        name: &names.volume_readers[ordinal],
        release: &target.release,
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
    let mut set = rendered_stateful_set(&yaml::parse_documents(&reply.stdout), name)?;

    let pod = set.pointer_mut("/spec/template/spec")?.as_object_mut()?;
    // The service account was deleted with the release, and the image may not be the one that has
    // booted on the volumes.
    pod.remove("serviceAccountName");
    for container in pod.get_mut("containers")?.as_array_mut()? {
        container.as_object_mut()?.remove("image");
    }
    Some(set)
}

/// Creates the helper pods, collects their output and deletes them. A volume that cannot be read is
/// no error: the result contains the reason.
#[derive(Debug)]
struct ReadVolumes {
    create: Op,
    helpers: Vec<String>,
}

impl Task for ReadVolumes {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.create.clone(), helper_pod::delete(target, &self.helpers)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let context = run.context;
        let target = &run.plan.target;

        let reply = context.tools.run(self.create.command())?;
        let outputs = if reply.success() {
            collect_output(context, target, &self.helpers)
        } else {
            let why = kubectl::from_output("kubectl create", &reply).message;
            Ok(vec![Err(why); self.helpers.len()])
        };

        // The helper pods are deleted even if their output could not be collected.
        delete_helper_pods(context, target, &self.helpers)?;
        let outputs = outputs?;

        let read = outputs.iter().filter(|output| output.is_ok()).count();
        run.done_message = Some(format!("{read} of {} volumes read", self.helpers.len()));
        run.report.set(VolumeOutputs(outputs));
        Ok(())
    }
}

/// What each helper pod has read, or why it could not.
#[derive(Default)]
struct VolumeOutputs(Vec<Result<String, String>>);

impl TaskOutput for VolumeOutputs {}

/// Waits until the helper pods have printed everything. Their output is complete a second or two
/// before Kubernetes reports that they have ended.
fn collect_output(
    context: &Context,
    target: &Target,
    helpers: &[String],
) -> Result<Vec<Result<String, String>>> {
    let mut texts = Vec::new();
    for count in 1..=MAX_READS {
        // Read the state before the output: a pod that has ended by now has printed everything.
        let ended = count % READS_PER_STATE == 0 && have_all_ended(context, target, helpers)?;
        let logs = context.tools.run(&kubectl::reader_logs(target))?;
        texts = helpers
            .iter()
            .map(|helper| kubectl::container_lines(&logs.stdout, helper, "reader"))
            .collect();

        let is_complete = texts.iter().all(|text| text.trim_end().ends_with("@@ end"));
        if ended || is_complete || context.interrupted() {
            break;
        }
        interruptible_sleep(PAUSE, &|| context.interrupted());
    }

    if texts.iter().all(|text| !text.is_empty()) {
        return Ok(texts.into_iter().map(Ok).collect());
    }

    let pods = fetch_pods(context, target, helpers)?;
    let outputs = helpers.iter().zip(texts).map(|(helper, text)| {
        if text.is_empty() { Err(why_silent(helper, &pods)) } else { Ok(text) }
    });
    Ok(outputs.collect())
}

/// Returns whether all helper pods have ended. A pod that failed does not print the last line, so
/// its output alone is not enough.
fn have_all_ended(context: &Context, target: &Target, helpers: &[String]) -> Result<bool> {
    let pods = fetch_pods(context, target, helpers)?;
    Ok(pods.len() == helpers.len()
        && pods.iter().all(|pod| pod.status.phase == "Succeeded" || pod.status.phase == "Failed"))
}

fn why_silent(helper: &str, pods: &[Pod]) -> String {
    let pod = pods.iter().find(|pod| pod.metadata.name == helper);
    if let Some(condition) = pod.and_then(|pod| pod.status.condition("PodScheduled", "False")) {
        return format!("the helper pod {helper} cannot be scheduled: {}", condition.message);
    }

    // If the node has no resources for the pod, the reason is here.
    match pod.and_then(|pod| pod.status.message.as_ref()) {
        Some(why) => format!("the helper pod {helper} did not run: {why}"),
        None => format!("the helper pod {helper} printed nothing"),
    }
}

fn fetch_pods(context: &Context, target: &Target, helpers: &[String]) -> Result<Vec<Pod>> {
    let names: Vec<String> = helpers.iter().map(|helper| format!("pod/{helper}")).collect();
    let reply = context.tools.run(&kubectl::get(target, &names))?;
    Ok(objects::read_all(&reply)?)
}

/// Deletes helper pods. If that fails, prints a warning with the command that deletes them.
///
/// # Errors
/// kubectl cannot be started.
fn delete_helper_pods(context: &Context, target: &Target, helpers: &[String]) -> Result<()> {
    let deletion = helper_pod::delete(target, helpers);
    let command = deletion.command();
    if !context.tools.run(command)?.success() {
        output::print_warning(format!("helper pods may be left; delete them with: {command}"));
    }
    Ok(())
}
