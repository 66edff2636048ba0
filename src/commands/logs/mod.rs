//! `mqctl logs NAME`

pub(crate) mod follow;
pub mod lines;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::AtomicBool;

use anyhow::Result;

use crate::cli::Logs;
use crate::cluster::observe::secret_in_cluster;
use crate::context::Context;
use crate::credentials;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::profile::Release;
use crate::terminal::output;
use crate::tools::kubectl::{self, LogQuery};
use crate::tools::process::{CommandOutput, Program};
use crate::tools::secret::SecretStore;
use follow::LogReader;
use lines::{LogFilter, PodLog, Severity};

pub(crate) fn run(args: &Logs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.tools.require_installed(&Program::Kubectl)?;
    let pods = selected_pods(args, &release.names.pods)?;
    let local = credentials::local_to_compare(context, &release.profile)?.secrets;
    let secrets = [Some(local), secret_in_cluster(&context.tools, &release.target, &release.names.secret)?]
        .into_iter()
        .flatten()
        .collect();
    let filter = LogFilter { level: args.level.map(Severity::from), json: context.json(), secrets };
    let query = |pod| LogQuery {
        target: &release.target,
        pod,
        follow: args.follow,
        previous: args.previous,
        since: args.since,
        tail: args.tail,
    };
    let interrupted = || context.interrupted();
    let queries = pods.into_iter().map(query).collect();
    let reader = LogReader { tools: &context.tools, queries, interrupted: &interrupted, over: AtomicBool::new(false) };
    show(&reader, args.follow, &filter).map_err(|error| explained(context, &release, error))?;
    Ok(if context.interrupted() { ExitCode::Interrupted } else { ExitCode::Success })
}

/// Explains kubectl's error "pods not found" if the release is not installed or is stopped.
fn explained(context: &Context, release: &Release, error: anyhow::Error) -> anyhow::Error {
    let Release { profile, target, names } = release;
    if !error.to_string().contains("not found") {
        return error;
    }
    let set = kubectl::get(target, &[format!("statefulset/{}", names.stateful_set)]);
    let is_whole = |reply: &CommandOutput| reply.success() && kubectl::is_whole(reply);
    let reply = context.tools.run(&set, &SecretStore::default()).ok().filter(is_whole);
    let Some(reply) = reply else { return error };
    let (release, name) = (&target.release, &profile.name);
    let (what, code, command) = match kubectl::items(&reply).first() {
        None => (format!("not installed in namespace `{}`", target.namespace), ErrorCode::NotInstalled, "install"),
        Some(set) if set["spec"]["replicas"] == 0 => ("stopped".to_owned(), ErrorCode::ScaledToZero, "start"),
        Some(_) => return error,
    };
    let failure = Failure::new(error::outcome_of(&error), format!("`{release}` is {what}, so it has no logs"));
    failure.code(code).hint(format!("mqctl {command} {name}")).into()
}

/// Prints the lines. If the reader closes the pipe (`| head`), the command ends without an error.
fn show(reader: &LogReader<'_>, follow: bool, filter: &LogFilter) -> Result<()> {
    let mut logs: BTreeMap<String, PodLog> = BTreeMap::new();
    let result = reader.each(follow, |pod, line| {
        let lines = logs.entry(pod.to_owned()).or_default().next(pod, line, filter);
        let is_printed = lines.iter().all(|line| output::print_verbatim(line));
        if is_printed { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    for line in logs.iter_mut().flat_map(|(pod, log)| log.finish(pod, filter)) {
        output::print_verbatim(&line);
    }
    result
}

/// Returns the pods that `--pod` selects, or all pods without that flag.
fn selected_pods<'a>(args: &Logs, all: &'a [String]) -> Result<Vec<&'a str>> {
    let mut pods = Vec::new();
    for &n in &args.pods {
        let Some(pod) = all.get(n as usize) else {
            let text = format!("pod {n} does not exist: the profile has {}", all.join(", "));
            return Err(Failure::new(ExitCode::Usage, text).into());
        };
        pods.push(pod.as_str());
    }
    Ok(if pods.is_empty() { all.iter().map(String::as_str).collect() } else { pods })
}
