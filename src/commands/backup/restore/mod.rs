//! `mqctl backup restore NAME [BACKUP]`

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use clap::Args;
use serde_json::Value;

use super::RepositoryArgs;
use super::archive::CheckArchives;
use super::repository::Backup;
use crate::chart::lookup::LookupPolicy;
use crate::commands::init::take_over::restore as recorded_profile;
use crate::commands::rebuild;
use crate::context::Context;
use crate::engine::lost_messages::LostMessages;
use crate::engine::{Plan, Step};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::profile::{Release, edit};
use crate::rabbitmq::inventory;
use crate::release::journal::{self, Rebuild, RestoreStage};
use crate::release::live::Live;
use crate::release::render::render_chart;
use crate::release::state::ClusterState;
use crate::release::{credentials, quota};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::system::yaml;
use crate::text::mqctl;
use crate::ui::output::{self, format_bytes};
use planner::Restore;

mod checks;
mod planner;

/// Install the release with the data of a backup
///
/// Checks the backup, fills new volumes, and starts the newest copy first. Then mqctl checks the
/// health, and counts the messages of each queue. If the profile does not exist, it is restored too.
///
/// An existing release is deleted with its volumes, which needs its name: typed, or as --confirm.
/// The same command finishes an interrupted restore. Exit code 3 means that messages are missing.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl backup restore prodmq                          the newest backup
  mqctl backup restore prodmq 2026-12-26T02-00-00Z     this backup
  mqctl backup restore prodmq -n rehearsal             into another namespace")]
pub struct RestoreArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
    /// Backup to restore (default: the newest)
    #[arg(value_name = "BACKUP")]
    pub backup: Option<String>,
    /// Let the shovels and federation links of the backup start
    #[arg(long)]
    pub start_links: bool,
}

pub(super) fn run(args: &RestoreArgs, context: &Context) -> Result<ExitCode> {
    context.require_tools()?;
    if args.place.without_profile(context).is_some() {
        let plan = plan_profile(args, context)?;
        if context.globals.dry_run {
            return context.run_plan(&plan, &mut SecretStore::default());
        }
        let exit_code = context.run_secondary_plan(&plan, &mut SecretStore::default())?;
        if exit_code != ExitCode::Success {
            return Ok(exit_code);
        }

        // A profile from a backup can name commands and local files. The user must check it first.
        if let Some(warning) = plan.warnings.first() {
            let failure = Failure::new(ErrorKind::Usage, warning.to_string());
            return Err(failure
                .hint("read the new profile, then run the same command again")
                .into());
        }
    }

    let release = &context.load_with_policy(args.place.name.as_deref(), LookupPolicy::Always)?;
    let mut state = rebuild::fetch_release(context, release)?;

    let interrupted = state.journal.restore().cloned();
    let id = args.backup.as_ref().or(interrupted.as_ref().map(|note| &note.backup.id));
    let repository = args.place.open(context, release)?;
    let backup = &Arc::new(repository.select(&release.target, id.map(String::as_str))?);

    let local = credentials::local(context, &release.profile)?;
    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    let password = credentials.secrets.get(SecretKind::Password).map(Secret::fingerprint);
    let saved_password = backup.manifest.password_fingerprint.as_ref();
    let sets_password = !password.zip(saved_password).is_some_and(|(now, then)| now.is(then));
    let restore = Restore { release, backup, sets_password };

    let same = interrupted.as_ref().filter(|note| note.backup.id == backup.entry.id);
    if let Some(progress) = same
        && progress.stage != RestoreStage::Filling
        && state.stateful_set.is_some()
    {
        return resume(context, &restore, &state, progress, &mut credentials.secrets);
    }

    // mqctl runs all checks before it changes the cluster.
    let rendered = render_chart(&context.tools, &context.cache()?, release, &state)?;
    helm::read_template(&rendered)?;
    checks::require_fitting(release, backup, &rendered.stdout)?;
    quota::require_room_to_replace(&context.tools, release, &state.claims)?;
    if id.is_none() {
        checks::require_own(release, &state, backup)?;
    }
    let has_agreed = args.start_links || same.is_some_and(|note| note.starts_links);
    let links = checks::starting_links(context, release, backup, &rendered.stdout, has_agreed)?;

    let note = journal::Restore {
        backup: backup.note(),
        old_objects: interrupted
            .filter(|it| it.stage == RestoreStage::Filling)
            .map_or_else(|| rebuild::planner::identities(&state), |it| it.old_objects),
        stage: RestoreStage::Filling,
        starts_links: links.is_some(),
    };
    let lost_messages = count_existing(context, release, &state)?;

    // The installation is planned for the cluster as the deletion leaves it.
    let old = state.take_release(&Rebuild::default(), &release.profile.image.tag);
    state.restored_annotations = Some(backup.manifest.claim_annotations.clone());
    let replaces_release = old.release.is_present() || old.has_existing_data();
    let mut prepared =
        rebuild::plan_installation(context, release, state, credentials, replaces_release)?;
    prepared.plan.notes.lost_messages = lost_messages;
    prepared.plan.warnings.extend(links);
    let objects = with_stateful_sets(&yaml::parse_documents(&rendered.stdout));
    let new_set = StatefulSet::find(&objects, &release.names.stateful_set)?.unwrap_or_default();
    let plan = restore.plan(prepared.plan, &old, &new_set.spec, &note)?;

    match context
        .run_secondary_plan(&check_archives(release, backup), &mut SecretStore::default())?
    {
        ExitCode::Success => context.run_plan(&plan, &mut prepared.found.secrets),
        failed => Ok(failed),
    }
}

/// Finishes a restore whose volumes are filled. The rest of the profile, such as the passwords of
/// its users, can only be planned once the brokers run.
fn resume(
    context: &Context,
    restore: &Restore<'_>,
    state: &Live,
    progress: &journal::Restore,
    secrets: &mut SecretStore,
) -> Result<ExitCode> {
    let mut outcome = ExitCode::Success;
    if progress.stage == RestoreStage::Filled {
        let timeout = context.timeout_or(restore.release.profile.timeouts.boot);
        let plan = Plan { timeout, ..restore.resume(state, progress) };
        if context.globals.dry_run {
            return context.run_plan(&plan, secrets);
        }

        outcome = context.run_secondary_plan(&plan, secrets)?;
        match outcome {
            ExitCode::Success => output::print_status(restore.result()),
            ExitCode::PartialFailure => {}
            failed => return Ok(failed),
        }
    }

    match rebuild::finish(context, restore.release)? {
        ExitCode::Success => Ok(outcome),
        failed => Ok(failed),
    }
}

pub(crate) fn abandon(context: &Context, release: &Release) -> Result<Plan> {
    Ok(planner::abandon(release, &rebuild::fetch_release(context, release)?))
}

/// The plan that writes the profile of the backup, for the namespace and the context of this run.
fn plan_profile(args: &RestoreArgs, context: &Context) -> Result<Plan> {
    let release = args.place.load(context)?;
    let name = release.name();
    let backup =
        args.place.open(context, &release)?.select(&release.target, args.backup.as_deref())?;
    if backup.manifest.profile.is_empty() {
        let message = format!("no profile `{name}` exists, and the backup contains none");
        let init = mqctl!["init", name].comment("write one with the chart of the release");
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(init).into());
    }

    let mut text = backup.manifest.profile;
    let fields = yaml::parse_lenient(&text).unwrap_or_default();
    let namespace = context.globals.namespace.as_ref().unwrap_or(&backup.entry.namespace);
    // The file of `definitions` is not here, and the volumes have its content.
    for (key, value) in [
        ("release", name.into()),
        ("namespace", namespace.as_str().into()),
        ("context", release.target.context_name().into()),
        ("definitions", Value::Null),
    ] {
        if !fields[key].is_null() && fields[key] != value {
            text = edit::with_field(&text, &[key], value)
                .context("the profile in the backup is damaged")?;
        }
    }

    let path = PathBuf::from(format!("profiles/{name}.yaml"));
    recorded_profile::plan_file(context, text, &path)
}

fn count_existing(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Option<LostMessages>> {
    let Some(pod) = state.ready().next() else {
        return Ok(state.has_existing_data().then(LostMessages::default));
    };
    let reply =
        context.tools.run(&inventory::query(&release.target, pod), &SecretStore::default())?;
    Ok(Some(inventory::read(&reply).as_ref().map(LostMessages::of).unwrap_or_default()))
}

fn check_archives(release: &Release, backup: &Arc<Backup>) -> Plan {
    let size = format_bytes(backup.manifest.bytes());
    let step = Step::reads("check the backup", &size)
        .action(CheckArchives(Arc::clone(backup)))
        .done(format!("backup {} has its checksums ({size})", backup.entry.id));
    Plan {
        lease: None,
        ..Plan::new("backup restore", release, &ClusterState::default(), vec![step])
    }
}
