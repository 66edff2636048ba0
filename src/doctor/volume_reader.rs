//! Reads the volumes of pods that do not run, each through a helper pod, after the user has confirmed their creation.

use anyhow::Result;
use serde_json::Value;

use super::probe_script::script;
use super::read_nodes::{NodeReadings, ReadRequest};
use crate::cluster::render::render_chart;
use crate::context::Context;
use crate::plan::recover::read_volumes::read_volumes;
use crate::profile::Release;
use crate::recovery::node_reading::NodeReading;
use crate::tools::kubectl::helper_pod::HelperPod;
use crate::tools::kubectl::objects::rabbitmq_cluster::with_stateful_sets;
use crate::tools::yaml;

/// Reads the volumes that mqctl could not read otherwise. If `is_optional` and the user cannot confirm the helper pods,
/// the volumes stay unread, and the reason names the flag that allows them.
///
/// # Errors
/// The user declines or cannot confirm, kubectl cannot be started, or the user presses Ctrl-C.
pub(crate) fn read_unread_volumes(
    context: &Context,
    request: &ReadRequest<'_>,
    readings: &NodeReadings,
    is_optional: bool,
) -> Result<NodeReadings> {
    let mut nodes = readings.nodes.clone();
    let (mut unread, mut helpers) = (Vec::new(), Vec::new());
    let mut set = request.state.stateful_set.as_ref().map(|set| set.manifest.clone());
    for (n, node) in nodes.iter_mut().enumerate().filter(|(_, node)| node.reading.is_err() && !node.runs()) {
        match request.state.node_for_helper_pod(&node.pod.name, &node.claim) {
            Ok(machine) => {
                let set = set.get_or_insert_with(|| render_stateful_set(context, request).unwrap_or_default());
                helpers.push(helper_pod(request, set, n, machine));
                unread.push(node);
            }
            Err(why) => node.read_again(Err(why)),
        }
    }
    let mut readers = Vec::new();
    if !unread.is_empty() {
        let pods: Vec<&str> = unread.iter().map(|node| node.pod.name.as_str()).collect();
        let plan = read_volumes(request.release, request.state, &pods, &helpers);
        let outputs = context.run_reading_plan(&plan, is_optional)?;
        let skipped = if context.globals.dry_run {
            "--dry-run does not read its volume"
        } else {
            "pass --yes to read its volume through a helper pod"
        };
        let outputs = outputs.unwrap_or_else(|| vec![Err(skipped.to_owned()); unread.len()]);
        for ((node, helper), output) in unread.into_iter().zip(&helpers).zip(outputs) {
            if output.is_ok() {
                readers.extend(helper["metadata"]["name"].as_str().map(str::to_owned));
            }
            node.read_again(output.and_then(|text| NodeReading::parse(&text)?.require_expected_location()));
        }
    }
    Ok(NodeReadings::new(request, nodes, readings.failed.clone(), readers))
}

/// Renders the StatefulSet of a deleted release, because helper pods need its pull secrets, labels and security
/// contexts. If the chart is unavailable, they use defaults.
fn render_stateful_set(context: &Context, request: &ReadRequest<'_>) -> Option<Value> {
    let reply = render_chart(&context.tools, &context.cache().ok()?, request.release, request.state).ok()?;
    let name = &request.release.names.stateful_set;
    let is_of_brokers = |object: &Value| object["kind"] == "StatefulSet" && object["metadata"]["name"] == *name;
    let mut set = with_stateful_sets(&yaml::parse_documents(&reply.stdout)).into_iter().find(is_of_brokers)?;
    let pod = set.pointer_mut("/spec/template/spec")?.as_object_mut()?;
    // The service account was deleted with the release, and the image may not be the one that has booted on the volumes.
    pod.remove("serviceAccountName");
    for container in pod.get_mut("containers")?.as_array_mut()? {
        container.as_object_mut()?.remove("image");
    }
    Some(set)
}

/// Returns the manifest of the helper pod that reads the volume of the n-th broker.
fn helper_pod(request: &ReadRequest<'_>, set: &Value, n: usize, machine: Option<&str>) -> Value {
    let ReadRequest { release, state, .. } = *request;
    let Release { profile, target, names } = release;
    // The image that has booted on the volumes is used only if the StatefulSet does not name one.
    let tag = state.volume_image().unwrap_or(&profile.image.tag);
    let helper = HelperPod {
        name: &names.volume_readers[n],
        release: &target.release,
        claim: &names.claims[n],
        machine,
        volume: &names.volume,
        broker: &names.container,
        set,
        image: &format!("{}:{tag}", profile.image.repository),
        user: (!state.assigns_users).then_some(names.user),
        script: script(&names.pods[n], names),
        writes: false,
        seconds: 50,
    };
    helper.manifest()
}
