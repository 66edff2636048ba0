//! `mqctl definitions export | import | diff | sync`

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use clap::{Args, Subcommand};
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::definitions::{
    CheckedDefinitions, Definitions, DefinitionsDiff, DefinitionsDocument, DefinitionsFile,
};
use crate::engine::{Plan, PlanRun, lease};
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure, error_code_of};
use crate::kube::target::Target;
use crate::live::observe::permissions::IMPORT_PERMISSIONS;
use crate::live::observe::{StateQuery, require_permissions};
use crate::live::refusals::require_ready_pod;
use crate::live::state::{ClusterState, Unfinished};
use crate::live::{Live, discovery};
use crate::operations::definitions::import;
use crate::operations::definitions::prune::Pruning;
use crate::operations::definitions::{backup, compare, kept_passwords, profile_file, tasks};
use crate::operations::recreation::from_file::{self, Recreation};
use crate::operations::recreation::unfinished;
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::{Profile, Release};
use crate::rabbitmq::queues::{self, QueueState};
use crate::system::{git, git_ignore};
use crate::text::plurals::named;
use crate::text::{Command, Text};
use crate::ui::output;
use diff::DiffArgs;

pub(crate) mod diff;

/// Export, import, compare or sync users, queues and policies
///
/// Definitions are virtual hosts, users, permissions, parameters, policies, exchanges, queues and
/// bindings. They don't include messages; use `mqctl backup` for those.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl definitions export prodmq --file backup.json     save a backup
  mqctl definitions import prodmq backup.json            restore it
  mqctl definitions diff prodmq --file backup.json       show what has changed")]
pub struct DefinitionsArgs {
    #[command(subcommand)]
    pub command: DefinitionsCommand,
}

#[derive(Debug, Subcommand)]
pub enum DefinitionsCommand {
    Export(DefinitionsExportArgs),
    Import(ImportArgs),
    Diff(DiffArgs),
    Sync(SyncArgs),
}

/// Save a cluster's definitions to a file
///
/// The file is sorted, so exports are easy to diff. It contains password hashes and is readable
/// only by you. If the export fails, an existing file is left untouched.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl definitions export prodmq --file backup.json     save a backup
  mqctl definitions export prodmq --file -               write to stdout")]
pub struct DefinitionsExportArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// File to write, or - for stdout (default: a new file under --backup-dir)
    #[arg(short, long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}

/// Restore definitions from a file
///
/// Validates the file, backs up the current definitions, imports whatever is missing or different,
/// and verifies the result. Nothing is deleted.
///
/// The profile's administrator keeps its password and permissions, and `guest` is skipped if it has
/// a well-known password. Other existing users keep their password unless you pass --confirm, and
/// the exit code is then 3. If the brokers are still starting, mqctl retries until --timeout.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  mqctl definitions import prodmq backup.json     show the plan and ask")]
pub struct ImportArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// File to import, exported by mqctl or RabbitMQ
    #[arg(value_name = "FILE", required_unless_present = "file")]
    pub path: Option<PathBuf>,
    /// Same as the FILE argument
    #[arg(short, long, value_name = "PATH", conflicts_with = "path")]
    pub file: Option<PathBuf>,
}

/// Apply the profile's `definitions` file to the brokers
///
/// Adds and updates definitions like `mqctl upgrade`, but without touching the Helm release.
/// Nothing is deleted unless you pass --prune.
///
/// A queue whose type or arguments differ from the file is recreated with its messages and
/// bindings. Clients are kept out of its virtual host meanwhile, so that needs the release name.
/// If anything is left different, the exit code is 3.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl definitions sync prodmq                       add and update
  mqctl definitions sync prodmq --prune --dry-run     show what would be deleted")]
pub struct SyncArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Delete definitions that aren't in the file
    ///
    /// The plan lists each one. To delete a queue that has messages or consumers, you must confirm
    /// with the release name. mqctl never deletes the profile's administrator, anyone in `users`,
    /// the `/` virtual host, or clients' temporary queues and exchanges.
    #[arg(long)]
    pub prune: bool,
}

pub(crate) fn run(args: &DefinitionsArgs, context: &Context) -> Result<ExitCode> {
    match &args.command {
        DefinitionsCommand::Export(args) => export(args, context),
        DefinitionsCommand::Import(args) => import(args, context),
        DefinitionsCommand::Diff(args) => diff::run(args, context),
        DefinitionsCommand::Sync(args) => sync(args, context),
    }
}

/// The result of `definitions export`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DefinitionsExport<'a> {
    target: &'a Target,
    file: String,
    summary: String,
    /// False in a dry run.
    written: bool,
    /// Why the file may be incomplete.
    warning: Option<String>,
}

fn export(args: &DefinitionsExportArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    let file = match &args.file {
        Some(file) => file.clone(),
        None => backup::file(context, target)?,
    };
    let is_stdout = file == Path::new("-");
    if !is_stdout {
        require_replaceable(&file, profile)?;
    }

    context.require_tools_for(&release.target)?;
    let state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;
    // Mid-rebuild, the new cluster may not have its definitions yet, so its export must not become
    // the latest backup.
    if args.file.is_none() && state.journal.rebuild().is_some() {
        let release = profile.release.as_str();
        let rebuild = Unfinished::new(OperationKind::Rebuild, &state, &profile.name, release);
        return Err(rebuild.refusal().into());
    }
    let pod = require_ready_pod(profile, &state)?;

    let definitions = Definitions::sorted(backup::fetch(context, target, &pod.name)?);
    let warning = check_completeness(context, target, &pod.name, &definitions.document)?;
    if let Some(warning) = &warning {
        output::print_warning(warning);
    }

    let is_written = !context.globals.dry_run;
    if is_written && is_stdout {
        output::print_data(&definitions.to_json_text()?)?;
        return Ok(ExitCode::Success);
    }
    if is_written {
        backup::save(&file, &definitions.to_json_text()?)?;
        if args.file.is_none() {
            git_ignore::keep_out(&context.tools.local, &file)?;
        } else if definitions.has_password_hashes() {
            warn_of_committable_hashes(context, &file);
        }
    }

    let file = file.display().to_string();
    let summary = definitions.summary();
    let saved = if is_written { "Saved" } else { "Would save" };
    let line = format!("{saved} {file}: {summary}");
    let document = DefinitionsExport { target, file, summary, written: is_written, warning };
    context.print_result(|| document, || line);
    Ok(ExitCode::Success)
}

/// A file with a name of the user's choosing may be meant for Git, so it isn't ignored.
fn warn_of_committable_hashes(context: &Context, file: &Path) {
    let is_safe = || {
        git::FileStatus::read(context.tools.run(&git::status(file))) == Some(git::FileStatus::Safe)
    };
    if git::ancestor_dirs(file).is_empty() || is_safe() {
        return;
    }

    output::print_warning(format!(
        "`{}` has password hashes, which anyone who can read the Git repository could try to crack",
        file.display()
    ));
    let rule = git_ignore::rule_for(&file.file_name().unwrap_or_default().to_string_lossy());
    let ignore =
        Command::new(["echo", &rule]).unquoted(">>").path(&file.with_file_name(".gitignore"));
    output::print_hint(ignore.comment("unless you mean to commit it"));
}

/// Returns a warning if queues are, or may be, missing from the export.
fn check_completeness(
    context: &Context,
    target: &Target,
    pod: &str,
    export: &DefinitionsDocument,
) -> Result<Option<String>> {
    let reply = context.tools.run(&queues::list(target, pod))?;
    context.stop_if_interrupted()?;

    match queues::read(&reply) {
        Ok(cluster) => {
            let stopped =
                cluster.queues.into_iter().filter(|queue| queue.state() == QueueState::Down);
            let names: Vec<_> = stopped.map(|queue| [queue.vhost, queue.name]).collect();
            Ok(export.unexported_queues(&names))
        }
        Err(reason) => Ok(Some(format!(
            "could not check whether stopped queues are missing from the export: {reason}"
        ))),
    }
}

/// Allows only a new file, an empty file or an earlier export, so that a mistyped path can't
/// overwrite the secrets file.
fn require_replaceable(file: &Path, profile: &Profile) -> Result<(), Failure> {
    let existing = file.metadata().ok();
    let is_special = existing.as_ref().is_some_and(|metadata| !metadata.is_file());
    let has_content = existing.is_some_and(|metadata| metadata.len() > 0);

    let problem = if is_special {
        "is not a regular file"
    } else if has_content && DefinitionsFile::new(file.to_owned(), profile).read().is_err() {
        "already exists and is not a readable definitions export"
    } else {
        return Ok(());
    };

    let message = format!("`--file`: `{}` {problem}", file.display());
    Err(Failure::before_changes(ErrorKind::Usage, message)
        .hint("choose a new file, such as --file backup.json, or use --file - for stdout"))
}

fn import(args: &ImportArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let file = args.path.clone().or_else(|| args.file.clone()).unwrap_or_default();
    run_import(context, || prepare_import(context, &release, file.clone(), Mode::Import))
}

fn sync(args: &SyncArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let mode = if args.prune { Mode::Prune } else { Mode::Sync };
    let prepare = || {
        let file = profile_file(&release.profile)?;
        let (plan, outcome) = prepare_import(context, &release, file, mode)?;
        Ok((Plan { command: "definitions sync", ..plan }, outcome))
    };

    // The brokers don't export their definitions in the middle of recreating queues.
    let error = match run_import(context, prepare) {
        Err(error) if error_code_of(&error) == Some(ErrorCode::Unfinished) => error,
        result => return result,
    };
    let live = lease::observe_when_free(context, &StateQuery::new(&release, &IMPORT_PERMISSIONS))?;
    let Ok(Some(left)) = unfinished::fetch(context, &live)? else { return Err(error) };

    let plan = Plan {
        summary: "Finish recreating queues, then apply the file in a second plan".to_owned(),
        ..Plan::new(
            "definitions sync",
            &release,
            &live,
            vec![unfinished::finish(&live, &left, Vec::new())],
        )
    };
    if context.globals.dry_run {
        return context.run_plan(&plan);
    }
    let finished = context.run_plan(PlanRun::from(&plan).secondary())?;
    if !finished.is_done() {
        return Ok(finished);
    }
    let applied = run_import(context, prepare)?;
    Ok(if applied == ExitCode::Success { finished } else { applied })
}

/// How far to go in making the brokers match the file.
#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Import,
    /// Also recreates queues, and lists what isn't in the file.
    Sync,
    /// Also deletes that.
    Prune,
}

/// `prepare` returns the plan and the exit code to use if every step succeeds.
fn run_import(
    context: &Context,
    prepare: impl Fn() -> Result<(Plan, ExitCode)>,
) -> Result<ExitCode> {
    let (plan, if_successful) = prepare()?;
    let plan_again = || Ok(prepare()?.0);

    let outcome = context.run_plan(PlanRun::from(&plan).rechecked_by(&plan_again))?;
    if outcome == ExitCode::Success && !context.globals.dry_run {
        return Ok(if_successful);
    }
    Ok(outcome)
}

/// Returns the plan and its exit code, which is 3 if the file conflicts with queues or exchanges
/// that the plan leaves as they are.
fn prepare_import(
    context: &Context,
    release: &Release,
    file: PathBuf,
    mode: Mode,
) -> Result<(Plan, ExitCode)> {
    let Release { profile, target, .. } = release;
    let other_passwords = kept_passwords::choose(context, target);
    let file = DefinitionsFile { other_passwords, ..DefinitionsFile::new(file, profile) };
    let mut checked = file.examine(profile)?;
    if let Some(failure) = checked.failure().filter(|_| !checked.may_be_acceptable()) {
        return Err(failure.into());
    }

    context.require_tools_for(&release.target)?;
    let (state, pod, exported) = fetch_when_ready(context, release)?;
    checked.accept_existing(&exported);
    if let Some(failure) = checked.failure() {
        return Err(failure.into());
    }
    let broker = compare::Broker::exporter(target, &pod, &exported);
    let mut diff = compare::compare(context, broker, &checked.content, &exported)?;

    let pruning = match mode {
        Mode::Import => Pruning::default(),
        Mode::Sync => {
            report_surplus(&checked.content, &exported, profile);
            Pruning::default()
        }
        Mode::Prune => {
            let surplus = checked.content.surplus(&exported, profile);
            compare::fetch_pruning(context, broker, surplus, &checked.content, &exported)?
        }
    };
    // An export can be many megabytes.
    drop(exported);
    warn_of_untyped_queues(profile, &state, &checked, &diff);

    let recreation = match mode {
        Mode::Import => Recreation::default(),
        Mode::Sync | Mode::Prune => {
            from_file::plan(context, &state, &pod, &checked.definitions, &mut diff)?
        }
    };

    let outcome =
        if diff.conflicts().is_empty() { ExitCode::Success } else { ExitCode::PartialFailure };
    let backup = backup::file(context, target)?;
    let mut plan = import::plan(&state, &pod, backup, checked, diff, pruning, recreation.step)?;
    plan.warnings.extend(recreation.warnings);
    Ok((plan, outcome))
}

fn report_surplus(file: &Definitions, exported: &DefinitionsDocument, profile: &Profile) {
    let names: Vec<String> =
        file.surplus(exported, profile).into_iter().map(|entry| entry.description).collect();
    if !names.is_empty() {
        output::print_status(format!("Not in the file: {} (use --prune to delete)", named(&names)));
    }
}

fn warn_of_untyped_queues(
    profile: &Profile,
    state: &ClusterState,
    checked: &CheckedDefinitions,
    diff: &DefinitionsDiff,
) {
    let default_type =
        profile.default_queue_type().map(DefaultQueueType::as_str).or(state.initial_queue_type());
    if default_type == Some("quorum") && diff.adds_queues() && checked.content.has_untyped_queues()
    {
        output::print_warning(
            "new queues without `x-queue-type` may become quorum queues, this release's default",
        );
        let setting = Text::setting(r#""metadata": {"default_queue_type": "classic"}"#);
        output::print_hint(setting.comment("for classic queues, add this to each virtual host"));
    }
}

/// Returns the release state, a ready pod and its definitions, waiting if the brokers are still
/// starting.
fn fetch_when_ready(
    context: &Context,
    release: &Release,
) -> Result<(Live, String, DefinitionsDocument)> {
    let query = StateQuery::new(release, &IMPORT_PERMISSIONS);
    let state = lease::observe_when_free(context, &query)?;
    require_permissions(&state, &release.target)?;

    let limit = if context.globals.dry_run || state.pods.is_empty() {
        Duration::ZERO
    } else {
        release.profile.timeouts.boot
    };
    let mut first_state = Some(state);
    tasks::retry(context, limit, &|message| output::print_status(message), &mut || {
        let state = match first_state.take() {
            Some(state) => state,
            None => lease::observe_when_free(context, &query)?,
        };
        let pod = require_ready_pod(&release.profile, &state)?.name.clone();
        let exported = backup::fetch(context, &release.target, &pod)?;
        Ok((state, pod, exported))
    })
}
