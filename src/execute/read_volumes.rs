//! Reads volumes through helper pods, and deletes these pods in any case.

use std::time::Duration;

use anyhow::Result;

use crate::context::Context;
use crate::execute::execution::Execution;
use crate::terminal::output;
use crate::tools::kubectl;
use crate::tools::kubectl::objects::{self, pod::Pod};
use crate::tools::pause::interruptible_sleep;
use crate::tools::process::CommandSpec;
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;

/// The maximum number of reads of the helper pods' output. They usually need three seconds. If the node of a volume is
/// down, its helper pod never starts.
const MAX_READS: usize = 120;
const PAUSE: Duration = Duration::from_millis(300);
/// How often the output of the helper pods is read before their state is read once.
const READS_PER_STATE: usize = 5;

/// Creates the helper pods, collects their output and deletes them. A volume that cannot be read is no error: the
/// result contains the reason.
pub(super) fn read(run: &mut Execution<'_>, create: &CommandSpec, helpers: &[String]) -> Result<()> {
    let (context, target) = (run.context, &run.plan.target);
    let reply = context.tools.run(create, &SecretStore::default())?;
    let read = if reply.success() {
        collect_output(context, target, helpers)
    } else {
        let why = kubectl::from_output("kubectl create", &reply).message;
        Ok(helpers.iter().map(|_| Err(why.clone())).collect())
    };
    delete_helper_pods(context, target, helpers)?;
    run.report.volumes = read?;
    let count = run.report.volumes.iter().filter(|volume| volume.is_ok()).count();
    run.done_message = Some(format!("{count} of {} volumes read", helpers.len()));
    Ok(())
}

/// Waits until the helper pods have printed everything. Their output is complete a second or two before Kubernetes
/// reports that they have ended.
fn collect_output(context: &Context, target: &Target, helpers: &[String]) -> Result<Vec<Result<String, String>>> {
    let mut texts = Vec::new();
    for count in 1..=MAX_READS {
        // Read the state before the output: a pod that has ended by now has printed everything.
        let ended = count % READS_PER_STATE == 0 && have_all_ended(context, target, helpers)?;
        let logs = context.tools.run(&kubectl::reader_logs(target), &SecretStore::default())?;
        texts = helpers.iter().map(|helper| kubectl::container_lines(&logs.stdout, helper, "reader")).collect();
        if ended || context.interrupted() || texts.iter().all(|text| text.trim_end().ends_with("@@ end")) {
            break;
        }
        interruptible_sleep(PAUSE, &|| context.interrupted());
    }
    if texts.iter().all(|text| !text.is_empty()) {
        return Ok(texts.into_iter().map(Ok).collect());
    }
    let pods = fetch_pods(context, target, helpers)?;
    let result = |(helper, text): (&String, String)| {
        let pod = pods.iter().find(|pod| pod.metadata.name == helper.as_str());
        if text.is_empty() { Err(why_silent(helper, pod)) } else { Ok(text) }
    };
    Ok(helpers.iter().zip(texts).map(result).collect())
}

fn fetch_pods(context: &Context, target: &Target, helpers: &[String]) -> Result<Vec<Pod>> {
    Ok(objects::read_all(&context.tools.run(&kubectl::get(target, &objects(helpers)), &SecretStore::default())?)?)
}

fn objects(helpers: &[String]) -> Vec<String> {
    helpers.iter().map(|helper| format!("pod/{helper}")).collect()
}

/// Returns whether all helper pods have ended. A pod that failed does not print the last line, so its output alone is
/// not enough.
fn have_all_ended(context: &Context, target: &Target, helpers: &[String]) -> Result<bool> {
    let pods = fetch_pods(context, target, helpers)?;
    let ended = |pod: &Pod| pod.status.phase == "Succeeded" || pod.status.phase == "Failed";
    Ok(pods.len() == helpers.len() && pods.iter().all(ended))
}

fn why_silent(helper: &str, pod: Option<&Pod>) -> String {
    if let Some(condition) = pod.and_then(|pod| pod.status.condition("PodScheduled", "False")) {
        return format!("the helper pod {helper} cannot be scheduled: {}", condition.message);
    }
    // If the node has no resources for the pod, the reason is here.
    match pod.and_then(|pod| pod.status.message.as_ref()) {
        Some(why) => format!("the helper pod {helper} did not run: {why}"),
        None => format!("the helper pod {helper} printed nothing"),
    }
}

/// Deletes helper pods, also those of an interrupted run: a leftover pod of the same name would show old data. If they
/// cannot be deleted, prints a warning with the command that deletes them.
///
/// # Errors
/// kubectl cannot be started.
pub(crate) fn delete_helper_pods(context: &Context, target: &Target, helpers: &[String]) -> Result<()> {
    if helpers.is_empty() {
        return Ok(());
    }
    let call = kubectl::delete(target, &objects(helpers));
    if !context.tools.run(&call, &SecretStore::default())?.success() {
        output::print_status(&format!("warning: helper pods may be left; delete them with: {call}"));
    }
    Ok(())
}
