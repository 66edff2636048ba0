//! `mqctl doctor NAME`: examines the release and reports the findings; with `--wait` repeatedly until it is healthy

use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use crate::cli::{Doctor, FailOn};
use crate::cluster::chart_match;
use crate::context::Context;
use crate::credentials;
use crate::doctor::bundle;
use crate::doctor::collect::{DoctorInput, examine};
use crate::doctor::finding::Severity;
use crate::doctor::page::{CodeFilter, Page};
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::doctor::unknown::unknown;
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::terminal::{command_name, output};
use crate::tools::pause::interruptible_sleep;
use crate::tools::verdict::Verdict;

/// The pause between two examinations. Each of them starts a VM in every broker's container.
const PAUSE: Duration = Duration::from_secs(5);

pub(crate) fn run(args: &Doctor, context: &Context) -> Result<ExitCode> {
    let strict = args.fail_on == FailOn::Warning;
    let filter = CodeFilter { only: args.only.clone(), suppress: args.suppress.clone(), strict };
    let (release, snapshot) = match &args.from_bundle {
        Some(file) => examine_bundle(context, file)?,
        None => examine_cluster(args, context, &filter)?,
    };
    if snapshot.cluster.foreign_chart(&snapshot.profile).is_none() {
        chart_match::require_match(&release, snapshot.cluster.stateful_set_spec(), None)?;
    }
    let page = Page::new(&release.target, &snapshot, &filter);
    show(context, &page);
    let warned = args.detailed_exitcode && page.worst() == Some(Severity::Warning);
    Ok(match page.verdict() {
        Verdict::Healthy if warned => ExitCode::ChangesFound,
        verdict => verdict.outcome(ExitCode::ErrorsFound),
    })
}

fn examine_bundle(context: &Context, file: &Path) -> Result<(Release, Snapshot)> {
    let (release, snapshot) = bundle::examine_file(context, file)?;
    output::print_status(&format!("{} shows the state at {}", file.display(), snapshot.now));
    Ok((release, snapshot))
}

fn examine_cluster(args: &Doctor, context: &Context, filter: &CodeFilter) -> Result<(Release, Snapshot)> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    context.require_tools()?;
    let found = credentials::to_compare(context, &release)?;
    let input = DoctorInput { release: &release, secrets: &found.secrets };
    let is_healthy = |snapshot: &Snapshot| Page::new(target, snapshot, filter).verdict() == Verdict::Healthy;
    let timeout = if args.wait { context.timeout_or(profile.timeouts.boot) } else { Duration::ZERO };
    let snapshot = examine_until(context, &input, timeout, &is_healthy)
        .map_err(|error| unknown(context, "Findings", target, error))?;
    credentials::warn_if_outdated(profile, &found.secrets, &snapshot.cluster);
    Ok((release, snapshot))
}

/// Returns the first examination without errors, or the last one within the limit.
fn examine_until(
    context: &Context,
    input: &DoctorInput<'_>,
    timeout: Duration,
    is_healthy: &dyn Fn(&Snapshot) -> bool,
) -> Result<Snapshot> {
    let began = context.now();
    loop {
        let snapshot = examine(context, input)?;
        let spent = Duration::try_from(context.now().duration_since(began)).unwrap_or_default();
        // A broker that does not run yet may still fail.
        if spent >= timeout || (is_healthy(&snapshot) && snapshot.brokers.iter().all(BrokerSnapshot::runs)) {
            return Ok(snapshot);
        }
        interruptible_sleep(PAUSE, &|| context.interrupted());
        context.stop_if_interrupted()?;
    }
}

fn show(context: &Context, page: &Page<'_>) {
    output::print_result(&if context.json() {
        output::to_json_text(&page.to_json())
    } else {
        command_name::localize(&page.to_text()).into_owned()
    });
    if context.variable("GITHUB_ACTIONS").is_some_and(|value| value == "true") {
        page.annotations().for_each(|line| output::print_trace(&line));
    }
}
