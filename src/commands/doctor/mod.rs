//! `mqctl doctor NAME`: examines the release and reports the findings.
//!
//! `collect` reads the release into a `snapshot`, the `rules` turn that into findings, and `page`
//! groups them by their cause. With `--wait`, this repeats until the release is healthy.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{Break, Continue};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, ValueEnum};

use crate::context::Context;
use crate::diagnosis::doctor::collect::{DoctorInput, examine};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Severity;
use crate::diagnosis::health::unknown::unknown;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::live::data_location::require_deployed_names;
use crate::live::preview::chart_match;
use crate::live::{credentials, discovery};
use crate::profile::Release;
use crate::system::clock;
use crate::system::units::format_duration;
use crate::ui::{output, progress};
use page::{CodeFilter, Diagnosis};

pub(crate) mod all_releases;
pub(crate) mod bundle;
pub mod page;

/// The delay between attempts. Each one starts an Erlang VM in every broker container.
const PAUSE: Duration = Duration::from_secs(5);

/// Diagnose a release and show the most likely cause first
///
/// Checks Helm, Kubernetes, the logs and every broker without changing anything, and samples
/// traffic for four seconds to spot misbehaving applications. Related problems are grouped under
/// their cause, with evidence, a fix, and any risk of that fix. While a broker or a client is
/// failing, other advice is only listed by code; use -v to see it.
///
/// Exits with 0 if the release is healthy, 4 if it has errors or a broker isn't running yet, and 69
/// if its health is unknown because something couldn't be read. Failing clients show up in the first
/// line, but don't affect the exit code.
///
/// --bundle saves the findings, profile, logs, events, configuration and definitions to an archive,
/// and exits with 0 even if the release is unhealthy. Secrets are masked, but names and addresses
/// aren't, so review the files before you share them.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[command(after_help = "\
Examples:
  mqctl doctor prodmq                         diagnose once
  mqctl doctor -A                             diagnose all releases
  mqctl doctor prodmq --wait --timeout 5m     repeat until it is healthy
  mqctl doctor prodmq --only COOKIE           check one code only
  mqctl doctor prodmq --fail-on warning       fail on warnings too
  mqctl doctor prodmq --bundle                save a support bundle
  mqctl doctor -o json | jq .findings         print the findings as JSON")]
pub struct DoctorArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Diagnose every RabbitMQ release in the cluster, using its live objects
    #[arg(short = 'A', long, conflicts_with_all = ["name", "wait"])]
    pub all_namespaces: bool,
    /// Repeat until the release is healthy or --timeout expires
    #[arg(long)]
    pub wait: bool,
    /// Check only this code (repeatable; default: all codes)
    #[arg(long, value_name = "CODE", ignore_case = true, hide_possible_values = true)]
    pub only: Vec<ErrorCode>,
    /// Ignore this code (repeatable; default: none)
    #[arg(long, value_name = "CODE", ignore_case = true, hide_possible_values = true)]
    pub suppress: Vec<ErrorCode>,
    /// Exit with 4 on findings of this severity or higher
    #[arg(long, value_enum, value_name = "SEVERITY", default_value_t = FailOn::Error)]
    pub fail_on: FailOn,
    /// Exit with 2 if there are warnings but no errors
    #[arg(long)]
    pub detailed_exitcode: bool,
    /// Save a support bundle, with secrets masked
    #[arg(long, conflicts_with_all = [
        "all_namespaces", "wait", "only", "suppress", "fail_on", "detailed_exitcode",
    ])]
    pub bundle: bool,
    /// Write the bundle to this file (default: RELEASE-bundle-TIME.tar.gz)
    #[arg(short, long, value_name = "PATH", requires = "bundle")]
    pub file: Option<PathBuf>,
}

/// The lowest severity that makes a release unhealthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Error,
    Warning,
}

pub(crate) fn run(args: &DoctorArgs, context: &Context) -> Result<ExitCode> {
    if args.bundle {
        return bundle::run(args, context);
    }

    let filter = CodeFilter {
        only: args.only.clone(),
        suppress: args.suppress.clone(),
        strict: args.fail_on == FailOn::Warning,
        is_verbose: context.globals.verbose > 0,
    };

    if args.all_namespaces {
        return all_releases::run(args, context, &filter);
    }

    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let secrets = credentials::to_compare(context, &release)?.secrets;
    let input = DoctorInput { release: &release, secrets: &secrets };
    let snapshot = examine_cluster(args, context, &input, &filter)
        .map_err(|error| unknown(context, &release.target, error))?;
    require_deployed_names(&release, &snapshot.cluster)?;
    if snapshot.cluster.foreign_chart(&snapshot.profile).is_none() {
        chart_match::require_match(&release, snapshot.cluster.stateful_set_spec(), None)?;
    }

    let diagnosis = Diagnosis::new(&release.target, &snapshot, &filter);
    print(context, &diagnosis);
    Ok(exit_code(args, &diagnosis))
}

fn exit_code(args: &DoctorArgs, diagnosis: &Diagnosis<'_>) -> ExitCode {
    let has_warnings = diagnosis.highest_severity() == Some(Severity::Warning);
    match diagnosis.verdict() {
        HealthVerdict::Healthy if args.detailed_exitcode && has_warnings => ExitCode::ChangesFound,
        verdict => verdict.outcome(ExitCode::ErrorsFound),
    }
}

/// With `--wait`, returns the first healthy snapshot, or the last one taken before the timeout.
fn examine_cluster(
    args: &DoctorArgs,
    context: &Context,
    input: &DoctorInput<'_>,
    filter: &CodeFilter,
) -> Result<Snapshot> {
    let Release { profile, target, .. } = input.release;

    let timeout = if args.wait { profile.timeouts.boot } else { Duration::ZERO };

    let mut shown = BTreeSet::new();
    let examine_once = || {
        if !args.wait {
            return examine(context, input).map(Break);
        }
        let release = &discovery::renew(context, input.release)?;
        let snapshot = examine(context, &DoctorInput { release, ..*input })?;

        // A broker that isn't running yet may still fail.
        let diagnosis = Diagnosis::new(target, &snapshot, filter);
        if snapshot.all_brokers_running() && diagnosis.verdict() == HealthVerdict::Healthy {
            return Ok(Break(snapshot));
        }

        let reason = diagnosis.first_title().unwrap_or("the release isn't healthy yet");
        if shown.insert(reason.replace(|c: char| c.is_ascii_digit(), "")) {
            progress::notice(&format!("Waiting for up to {}: {reason}", format_duration(timeout)));
        }
        Ok(Continue(snapshot))
    };
    let mut snapshot =
        clock::poll(timeout, |_| PAUSE, || context.stop_if_interrupted(), examine_once)?;

    if !snapshot.cluster.has_existing_data() {
        snapshot.correction = discovery::correction(context, target);
    }
    credentials::warn_if_outdated(profile, input.secrets, &snapshot.cluster);
    Ok(snapshot)
}

fn print(context: &Context, diagnosis: &Diagnosis<'_>) {
    context.print_result(|| diagnosis.document(), || diagnosis.page());

    if context.variable("GITHUB_ACTIONS").is_some_and(|value| value == "true") {
        for annotation in diagnosis.annotations() {
            output::print_trace(&annotation);
        }
    }
}
