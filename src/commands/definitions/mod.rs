//! `mqctl definitions export | import | diff | sync`

pub(crate) mod diff;
pub(super) mod pending;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use crate::cli::{ExportDefinitions, ImportDefinitions, SyncDefinitions};
use crate::cluster::ClusterState;
use crate::cluster::observe::{StateQuery, fetch_state, require_permissions};
use crate::cluster::permissions::IMPORT_PERMISSIONS;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::{backup, definitions, lease};
use crate::plan::import_definitions::{self, RestoreInput};
use crate::plan::preconditions::require_ready_pod;
use crate::plan::{Plan, rebuild};
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::definitions::{Definitions, DefinitionsFile, Document};
use crate::profile::{Profile, Release};
use crate::terminal::output;
use crate::tools::rabbitmq::queues::{self, QueueState};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::units::named;

pub(crate) fn export(args: &ExportDefinitions, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let target = &release.target;
    let file = match &args.file {
        Some(file) => file.clone(),
        None => backup::file(context, target)?,
    };
    require_replaceable(&file, &release.profile)?;
    context.require_tools()?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;
    if args.file.is_none() {
        rebuild::require_finished(&release.profile, &state)?;
    }
    let pod = require_ready_pod(&release.profile, &state)?;
    let definitions = Definitions::sorted(backup::fetch(context, target, &pod.name)?);
    let warning = check_completeness(context, target, &pod.name, &definitions.document)?;
    if let Some(text) = &warning {
        output::print_status(&format!("warning: {text}"));
    }
    let is_written = !context.globals.dry_run;
    if is_written {
        backup::save(&file, &definitions.to_json_text()?)?;
    }
    let (file, summary) = (file.display().to_string(), definitions.summary());
    output::print_result(&if context.json() {
        output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "DefinitionsExport", "target": target,
            "file": file, "summary": summary, "written": is_written, "warning": warning,
        }))
    } else {
        format!("{} {file}: {summary}", if is_written { "saved" } else { "would save" })
    });
    Ok(ExitCode::Success)
}

/// Returns a warning if the export lacks queues, or may lack some.
fn check_completeness(context: &Context, target: &Target, pod: &str, export: &Document) -> Result<Option<String>> {
    let reply = context.tools.run(&queues::list(target, pod), &SecretStore::default())?;
    context.stop_if_interrupted()?;
    Ok(match queues::read(&reply) {
        Ok(cluster) => {
            let stopped = cluster.queues.into_iter().filter(|queue| queue.state() == QueueState::Down);
            export.unexported_queues(&stopped.map(|queue| [queue.vhost, queue.name]).collect::<Vec<_>>())
        }
        Err(reason) => Some(format!("mqctl cannot tell whether the export lacks queues that do not run: {reason}")),
    })
}

/// Allows a new file, an empty file and an earlier export. A mistyped path must not replace the secrets file.
fn require_replaceable(file: &Path, profile: &Profile) -> Result<(), Failure> {
    let problem = if file == Path::new("-") || file.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        "is not a regular file"
    } else if file.metadata().is_ok_and(|metadata| metadata.len() > 0)
        && DefinitionsFile::new(file.to_owned(), profile).read().is_err()
    {
        "exists and is not a readable export of definitions"
    } else {
        return Ok(());
    };
    let text = format!("`--file`: `{}` {problem}", file.display());
    Err(Failure::before_changes(ExitCode::Usage, text).hint("name a new file, such as --file backup.json"))
}

pub(crate) fn import(args: &ImportDefinitions, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    carry_out(context, || prepare_import(context, &release, args.file.clone(), OnSurplus::Ignore))
}

pub(crate) fn sync(args: &SyncDefinitions, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let surplus = if args.prune { OnSurplus::Delete } else { OnSurplus::Report };
    carry_out(context, || {
        let (plan, outcome) = prepare_import(context, &release, profile_file(&release.profile)?, surplus)?;
        Ok((Plan { verb: "definitions sync", ..plan }, outcome))
    })
}

/// What to do about definitions that only the brokers have.
#[derive(Clone, Copy, PartialEq)]
enum OnSurplus {
    Ignore,
    Report,
    Delete,
}

/// `prepare` returns the plan, and the exit code for the case that all its steps succeed.
fn carry_out(context: &Context, prepare: impl Fn() -> Result<(Plan, ExitCode)>) -> Result<ExitCode> {
    let (plan, outcome) = prepare()?;
    let code = context.run_renewable_plan(&plan, &mut SecretStore::default(), Some(&|| Ok(prepare()?.0)))?;
    Ok(if code == ExitCode::Success && !context.globals.dry_run { outcome } else { code })
}

fn profile_file(profile: &Profile) -> Result<PathBuf, Failure> {
    profile.definitions.clone().ok_or_else(|| {
        let Profile { name, path, .. } = profile;
        Failure::before_changes(ExitCode::InvalidProfile, format!("`{}` has no `definitions`", path.display()))
            .hint(format!("definitions: {name}.definitions.json   # in the profile"))
            .hint(format!("mqctl definitions export {name} --file PATH   # creates such a file"))
    })
}

/// Returns the plan and its exit code, which is 3 if the file has queues or exchanges that no import can change.
fn prepare_import(
    context: &Context,
    release: &Release,
    file: PathBuf,
    handling: OnSurplus,
) -> Result<(Plan, ExitCode)> {
    let checked = DefinitionsFile::new(file, &release.profile).examine(&release.profile)?;
    if let Some(failure) = checked.failure() {
        return Err(failure.into());
    }
    context.require_tools()?;
    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let (state, pod, exported) = fetch_when_ready(context, release, timeout)?;
    let diff = pending::compare(context, &release.target, &pod, &checked.content, &exported)?;
    let mut surplus =
        if handling == OnSurplus::Ignore { Vec::new() } else { checked.content.surplus(&exported, &release.profile) };
    if handling == OnSurplus::Report && !surplus.is_empty() {
        let names: Vec<String> = surplus.drain(..).map(|entry| entry.description).collect();
        output::print_status(&format!("only the brokers have {}; --prune deletes such definitions", named(&names)));
    }
    let pruning = pending::fetch_pruning(context, &release.target, &pod, surplus, &checked.content, &exported)?;
    drop(exported);
    let queue_type = release.profile.default_queue_type().map(DefaultQueueType::as_str).or(state.initial_queue_type());
    if queue_type == Some("quorum") && diff.adds_queues() && checked.content.has_untyped_queues() {
        output::print_status(
            "warning: new queues without `x-queue-type` may become quorum queues, which is the default of this release\n\
             hint: \"metadata\": {\"default_queue_type\": \"classic\"}   # in each virtual host of the file, for classic queues",
        );
    }
    let outcome = if diff.conflicts().is_empty() { ExitCode::Success } else { ExitCode::PartialFailure };
    let backup = backup::file(context, &release.target)?;
    let input = RestoreInput { release, state: &state, pod: &pod, backup };
    let mut plan = Plan { timeout, ..import_definitions::restore(&input, checked, diff)? };
    if let Some(pruning) = pruning {
        pruning.add_to(&mut plan);
    }
    Ok((plan, outcome))
}

/// Returns the state of the release, a ready pod and its definitions. Waits for brokers that are still starting.
fn fetch_when_ready(
    context: &Context,
    release: &Release,
    timeout: Duration,
) -> Result<(ClusterState, String, Document)> {
    let fetch_free = || lease::fetch_when_free(context, &StateQuery::new(release, &IMPORT_PERMISSIONS), fetch_state);
    let state = fetch_free()?;
    require_permissions(&state, &release.target)?;
    let limit = if context.globals.dry_run || state.pods.is_empty() { Duration::ZERO } else { timeout };
    let mut first = Some(state);
    definitions::retry(context, limit, &output::print_status, &mut || {
        let state = first.take().map_or_else(fetch_free, Ok)?;
        let pod = require_ready_pod(&release.profile, &state)?.name.clone();
        let exported = backup::fetch(context, &release.target, &pod)?;
        Ok((state, pod, exported))
    })
}
