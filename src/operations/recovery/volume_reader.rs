//! Reads the volumes of pods that aren't running, using one helper pod each, after the user agrees.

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
use crate::engine::{Plan, Step, Task, Verb};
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
use crate::system::{units, yaml};
use crate::ui::output;

/// How many times to poll the helper pods' logs. They usually take three seconds, but if a volume's
/// node is down, its helper pod never starts.
const MAX_READS: usize = 120;

const PAUSE: Duration = Duration::from_millis(300);

/// How many times to poll the logs for each check of the pod status.
const READS_PER_STATE: usize = 5;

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
        let plan = plan(command, request.release, request.state, &pods, &helpers);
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
        "pass --yes to read its volume with a helper pod"
    }
}

/// Plans to create these helper pods. `pods` are the brokers' pods whose volumes they read.
fn plan(
    command: &'static str,
    release: &Release,
    state: &ClusterState,
    pods: &[&str],
    helpers: &[Value],
) -> Plan {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": helpers}).to_string();
    let task = ReadVolumes {
        create: kubectl::create(&release.target, Kind::Pod, vec![StdinPart::Text(list)]),
        helpers: helpers.iter().filter_map(name_of).collect(),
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
    // The image that booted on the volumes is only used if the StatefulSet doesn't specify one.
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

/// Creates the helper pods, collects their output and deletes them. An unreadable volume isn't an
/// error; the result contains the reason instead.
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
        run.done_message =
            Some(format!("Read {read} of {}", units::count(self.helpers.len(), "volume")));
        run.report.set(VolumeOutputs(outputs));
        Ok(())
    }
}

/// What each helper pod read, or why it couldn't.
#[derive(Default)]
struct VolumeOutputs(Vec<Result<String, String>>);

impl TaskOutput for VolumeOutputs {}

/// Waits until the helper pods have printed everything. Their output is complete a second or two
/// before Kubernetes reports that they've exited.
fn collect_output(
    context: &Context,
    target: &Target,
    helpers: &[String],
) -> Result<Vec<Result<String, String>>> {
    let mut texts = Vec::new();
    for count in 1..=MAX_READS {
        // Read the status before the output, so that a pod seen as exited has printed everything.
        let ended = count % READS_PER_STATE == 0 && have_all_exited(context, target, helpers)?;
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
        if text.is_empty() { Err(explain_no_output(helper, &pods)) } else { Ok(text) }
    });
    Ok(outputs.collect())
}

/// A failed pod doesn't print the end marker, so the output alone can't tell whether it exited.
fn have_all_exited(context: &Context, target: &Target, helpers: &[String]) -> Result<bool> {
    let pods = fetch_pods(context, target, helpers)?;
    Ok(pods.len() == helpers.len()
        && pods.iter().all(|pod| pod.status.phase == "Succeeded" || pod.status.phase == "Failed"))
}

fn explain_no_output(helper: &str, pods: &[Pod]) -> String {
    let pod = pods.iter().find(|pod| pod.metadata.name == helper);
    if let Some(condition) = pod.and_then(|pod| pod.status.condition("PodScheduled", "False")) {
        return format!("helper pod `{helper}` cannot be scheduled: {}", condition.message);
    }

    // This is where the kubelet reports that the node doesn't have enough resources for the pod.
    match pod.and_then(|pod| pod.status.message.as_ref()) {
        Some(why) => format!("helper pod `{helper}` did not run: {why}"),
        None => format!("helper pod `{helper}` produced no output"),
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
        output::print_warning(format!(
            "some helper pods may be left over; delete them with: {command}"
        ));
    }
    Ok(())
}
