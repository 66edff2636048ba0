//! `mqctl status NAME`

use anyhow::Result;
use clap::Args;

use crate::commands::options::watch::{Frame, watch};
use crate::context::Context;
use crate::definitions::DefinitionsFile;
use crate::diagnosis::forecast::drift;
use crate::diagnosis::health::checkup::{self, ShowInterim};
use crate::diagnosis::health::unknown::unknown;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::live::{credentials, discovery};
use crate::profile::Release;
use crate::system::secret::SecretStore;
use crate::text::{Text, mqctl};
use crate::ui::screen::{InterimPage, Stream};
use report::StatusReport;

mod history;
pub(crate) mod json;
pub(crate) mod last_backup;
mod page;
pub(crate) mod report;

/// Show the state of a release at a glance
///
/// Queries Helm, Kubernetes and every broker, and compares the release with its profile. Also shows
/// where each broker is running and whether it's safe to stop right now. Queues are counted on the
/// broker that hosts their leader.
///
/// With -v, also lists the last 50 commands that changed the release, with their results and the
/// profile's old values. This history outlives the release and contains no secrets.
///
/// Exits with 0 if the release is healthy, 4 if it's unhealthy, stopped or not installed, and 69 if
/// its health is unknown because something couldn't be read. Drift from the profile doesn't affect
/// the exit code.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl status prodmq                           show an overview
  mqctl status prodmq -v                        also show who changed what
  mqctl status prodmq -o json | jq .verdict     print the verdict only")]
pub struct StatusArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Keep refreshing until you press Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
}

pub(crate) fn run(args: &StatusArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let credentials = credentials::to_compare(context, &release)?;

    let fetch = |release: &Release| {
        fetch_report(context, release, &credentials.secrets)
            .map_err(|error| with_next_command(error, release))
    };
    if args.watch {
        return watch(context, &|| {
            Ok(frame(context, &fetch(&discovery::renew(context, &release)?)?))
        });
    }

    let report = fetch(&release)?;
    frame(context, &report).print();
    Ok(report.verdict.outcome(ExitCode::ErrorsFound))
}

fn fetch_report<'a>(
    context: &Context,
    release: &Release,
    secrets: &'a SecretStore,
) -> Result<StatusReport<'a>> {
    let definitions = DefinitionsFile::readable(&release.profile);
    let status = drift::status_query(&release.profile, definitions.as_ref());

    // If brokers are slow to respond, show an interactive user what we have so far.
    let show_interim: ShowInterim<'_> = &|so_far, awaited| {
        let mut page = StatusReport::new(context, so_far, secrets, None).ok()?.page(context);
        page.line(format!("Still waiting for {}", awaited.join(", ")));
        InterimPage::show(&page)
    };
    let is_interactive =
        Stream::Stdout.is_screen() && !context.json() && context.globals.verbose == 0;

    let checkup =
        checkup::fetch(context, release, secrets, status, is_interactive.then_some(show_interim))
            .map_err(|error| unknown(context, &release.target, error))?;
    StatusReport::new(context, checkup, secrets, definitions)
}

fn frame(context: &Context, report: &StatusReport<'_>) -> Frame {
    Frame::new(context, || report.document(), || report.page(context))
}

/// Suggests a command if the error doesn't already. Errors with a code point to `mqctl explain`.
fn with_next_command(mut error: anyhow::Error, release: &Release) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>()
        && failure.code.is_none()
        && !failure.hints.iter().any(Text::has_mqctl_command)
    {
        let verbose = mqctl!["status", release.profile.name, "-v"];
        failure.hints.push(verbose.comment("shows every call"));
    }
    error
}
