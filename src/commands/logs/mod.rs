//! `mqctl logs NAME`

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::context::globals::duration;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{self, ErrorKind, Failure};
use crate::kube::kubectl::LogQuery;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::live::observe::{StateQuery, secret_in_cluster};
use crate::live::{Live, credentials, discovery};
use crate::profile::Release;
use crate::system::process::Program;
use crate::text::mqctl;
use crate::ui::output;
use follow::LogStreams;
use lines::{LogFilter, LogLevel, PodLog};

mod file;
mod follow;
pub mod lines;

/// Show logs from all brokers in one stream
///
/// Each line is prefixed with its pod name, and boot phases are marked unless you pass --level. The
/// Erlang cookie and the password are masked.
///
/// --follow keeps going when containers restart or pods are replaced. Press Ctrl-C to stop (exit
/// code 130).
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl logs prodmq --since 10m               show the last ten minutes
  mqctl logs prodmq --follow --tail 20        show 20 lines each, then new ones
  mqctl logs prodmq --broker 0 --previous     show why a container restarted
  mqctl logs prodmq --level error -o json     print errors as JSON")]
pub struct LogsArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Stream new lines until you press Ctrl-C
    #[arg(short, long)]
    pub follow: bool,
    /// Show only lines newer than this, such as 90s or 10m (default: all)
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub since: Option<Duration>,
    /// Show the log from before the last container restart
    #[arg(long, conflicts_with = "follow")]
    pub previous: bool,
    /// Show only lines at this level or higher (default: all)
    #[arg(long, value_enum, value_name = "LEVEL")]
    pub level: Option<Level>,
    /// Show only this broker, by pod name or number (repeatable; default: all)
    #[arg(long = "broker", value_name = "POD")]
    pub brokers: Vec<String>,
    /// Start with the last N lines from each pod (default: all)
    #[arg(long, value_name = "N")]
    pub tail: Option<u32>,
}

/// The minimum level to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Level {
    Warning,
    Error,
}

pub(crate) fn run(args: &LogsArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.tools.require_installed(&Program::Kubectl)?;

    // If the user is only allowed to read logs, fall back to the pod names from the profile.
    let query = StateQuery { asks_helm: false, ..StateQuery::new(&release, &[]) };
    let live = Live::observe(&context.tools, &query).ok();
    let pods = selected_pods(args, live.as_ref().map_or(&release.names, Live::names))?;

    let mut secrets = vec![credentials::local_to_compare(context, &release.profile)?.secrets];
    secrets.extend(secret_in_cluster(&context.tools, &release.target, &release.names.secret)?);
    let filter = LogFilter { level: args.level.map(LogLevel::from), json: context.json(), secrets };

    let queries = pods.into_iter().map(|pod| LogQuery {
        target: &release.target,
        pod,
        follow: args.follow,
        previous: args.previous,
        since: args.since,
        tail: args.tail,
    });
    let reader = LogStreams::new(context, queries.collect());
    let has_lines = match print_lines(&reader, args.follow, &filter) {
        Err(error) if reader.has_missing_pod() => {
            return Err(explain_missing_pods(context, &release, error));
        }
        result => result?,
    };

    if !has_lines && args.tail != Some(0) && !context.interrupted() {
        output::print_status("No log lines found.");
        if !args.previous {
            let previous = mqctl!["logs", release.profile.name, "--previous"];
            output::print_hint(previous.comment("if a broker just restarted"));
        }
    }

    Ok(if context.interrupted() { ExitCode::Interrupted } else { ExitCode::Success })
}

/// Explains why there are no pods if the release is stopped or not installed.
fn explain_missing_pods(
    context: &Context,
    release: &Release,
    error: anyhow::Error,
) -> anyhow::Error {
    let Release { profile, target, names } = release;
    let read = context.tools.api(target).get::<StatefulSet>(&names.stateful_set);
    let Ok(stateful_set) = read.require() else { return error };

    let (state, code, command) = match stateful_set {
        None => {
            let state = format!("not installed in namespace `{}`", target.namespace);
            (state, ErrorCode::NotInstalled, "install")
        }
        Some(stateful_set) if stateful_set.spec.replicas == Some(0) => {
            ("stopped".to_owned(), ErrorCode::ScaledToZero, "start")
        }
        Some(_) => return error,
    };
    let message = format!("`{}` is {state}, so it has no logs", target.release);
    Failure::new(error::kind_of(&error), message)
        .code(code)
        .hint(mqctl![command, profile.name])
        .into()
}

/// Returns whether any log had a line, before filtering. Stops without an error if the pipe is
/// closed, as with `| head`.
fn print_lines(reader: &LogStreams<'_>, follow: bool, filter: &LogFilter) -> Result<bool> {
    let mut logs: BTreeMap<String, PodLog> = BTreeMap::new();
    let result = reader.for_each_line(follow, |pod, line| {
        let lines = logs.entry(pod.to_owned()).or_default().next(pod, line, filter);
        let is_printed = lines.iter().all(|line| output::print_verbatim(line));
        if is_printed { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });

    for line in logs.iter_mut().flat_map(|(pod, log)| log.finish(pod, filter)) {
        output::print_verbatim(&line);
    }
    result.map(|()| !logs.is_empty())
}

/// Returns the pods selected with `--broker`, or all of them by default.
fn selected_pods<'a>(args: &LogsArgs, names: &'a ResourceNames) -> Result<Vec<&'a str>> {
    let all = &names.pods;
    if args.brokers.is_empty() {
        return Ok(all.iter().map(String::as_str).collect());
    }

    let mut pods = Vec::new();
    for broker in &args.brokers {
        let Some(pod) = all.iter().find(|pod| *pod == names.pod_named(broker)) else {
            let message = format!("broker `{broker}` not found (available: {})", all.join(", "));
            return Err(Failure::new(ErrorKind::Usage, message).into());
        };
        pods.push(pod.as_str());
    }
    Ok(pods)
}
