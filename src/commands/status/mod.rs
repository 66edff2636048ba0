//! `mqctl status NAME`: one page from `helm list`, one `kubectl get` and one call to each broker,
//! all in parallel.

use anyhow::Result;
use clap::Args;

use crate::commands::options::watch::{Frame, watch};
use crate::context::Context;
use crate::diagnosis::verdict::Verdict;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::live::{credentials, discovery};
use crate::profile::Release;
use crate::text::{Text, mqctl};
use report::StatusReport;

mod fetch;
mod json;
mod last_backup;
mod page;
mod queues;
mod report;

/// Show the state of a release on one page
///
/// Asks Helm, Kubernetes and every broker, and compares the release with the profile. Each queue
/// counts for the broker that has its leader.
///
/// Exit code 0 means healthy, 1 unhealthy, stopped or not installed, and 69 unknown because not
/// everything could be read. Differences from the profile do not change the exit code.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl status prodmq                           show the page
  mqctl status prodmq -o json | jq .verdict     print the verdict only")]
pub struct StatusArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Keep the page up to date until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
}

pub(crate) fn run(args: &StatusArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let credentials = credentials::to_compare(context, &release)?;

    let advise = |error| with_next_command(error, &release);
    if args.watch {
        return watch(context, &|| {
            let release = discovery::renew(context, &release)?;
            let report = fetch::report(context, &release, &credentials.secrets, true);
            Ok(frame(context, &report.map_err(advise)?))
        });
    }

    let report = fetch::report(context, &release, &credentials.secrets, true).map_err(advise)?;
    frame(context, &report).print();
    Ok(report.verdict().outcome(ExitCode::Failed))
}

/// Returns the verdict that `status` would print.
pub(super) fn verdict(context: &Context, release: &Release) -> Result<Verdict> {
    let credentials = credentials::to_compare(context, release)?;
    Ok(fetch::report(context, release, &credentials.secrets, false)?.verdict())
}

fn frame(context: &Context, report: &StatusReport<'_>) -> Frame {
    if context.json() { Frame::Json(report.to_json()) } else { Frame::Page(report.page()) }
}

/// Adds a command to an error that names none. An error with a code names `mqctl explain`.
fn with_next_command(mut error: anyhow::Error, release: &Release) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code.is_none()
        && !failure.hints.iter().any(Text::has_mqctl_command)
    {
        let verbose = mqctl!["status", release.profile.name, "-v"];
        failure.hints.push(verbose.comment("shows each read"));
    }
    error
}
