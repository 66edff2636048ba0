//! `mqctl backup restore NAME [BACKUP]`

use std::sync::Arc;

use anyhow::Result;
use clap::Args;
use serde_json::json;

use super::RepositoryArgs;
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::engine::lost_messages::LostMessages;
use crate::engine::{Plan, PlanRun};
use crate::error::exit_code::ExitCode;
use crate::helm;
use crate::kube::objects;
use crate::kube::objects::manifest::Unreadable;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::live::credentials;
use crate::live::journal::{self, Rebuild, RestoreStage};
use crate::live::preview::render::render_chart;
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::operations::reinstall;
use crate::operations::restore::checks::{self, check_archives};
use crate::operations::restore::dependencies::{self, Dependencies};
use crate::operations::restore::old_release::{self, OldRelease};
use crate::operations::restore::planner::RestorePlanner;
use crate::profile::Release;
use crate::rabbitmq::inventory;
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::text::Text;
use crate::ui::output;
use saved_profile::SavedProfile;

mod saved_profile;

/// Restore a release from a backup
///
/// Checks the backup, restores it to new volumes and starts the brokers. If you don't have the
/// profile, that's restored too. mqctl then checks the cluster's health and each queue's message
/// count, and exits with 3 if messages are missing. If interrupted, rerun the command to resume.
///
/// An existing release's volumes are kept until you delete them. Until the counts match, `mqctl
/// abandon` brings back the old cluster. To replace a release or use the backup's profile, you must
/// type the release name or pass --confirm.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl backup restore prodmq                          the newest backup
  mqctl backup restore prodmq 2026-12-26T02-00-00Z     a specific backup
  mqctl backup restore prodmq -n rehearsal             into another namespace")]
pub struct RestoreArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
    /// Backup to restore (default: the newest)
    pub backup: Option<String>,
    /// Allow the backup's shovels and federation links to start
    #[arg(long)]
    pub start_links: bool,
}

pub(super) fn run(args: &RestoreArgs, context: &Context) -> Result<ExitCode> {
    context.require_tools()?;
    let saved_profile = SavedProfile::fetch(args, context)?;
    let release = &match &saved_profile {
        Some(saved) => saved.load(context)?,
        None => context.load_with_policy(args.place.name.as_deref(), LookupPolicy::Always)?,
    };
    let found = dependencies::observe(context, release)?;

    let id = args.backup.as_deref().or(found.journal.restore().map(|it| it.backup.id.as_str()));
    let repository = args.place.open(context, release)?;
    let backup = &Arc::new(repository.select(&release.target, id)?);
    if id.is_none() {
        checks::require_no_recent_loss(context, release, backup, &args.place.flag())?;
    }

    let dependencies = Dependencies::resolve(context, release, &found, backup, args.start_links)?;
    let release = &dependencies.release;
    let mut state = reinstall::fetch_release(context, release)?;
    let interrupted = state.journal.restore().cloned();

    let local = dependencies.credentials(context, &state)?;
    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    let password = credentials.secrets.get(SecretKind::Password).map(Secret::fingerprint);
    let saved_password = backup.manifest.password_fingerprint.as_ref();
    let sets_password = !password.zip(saved_password).is_some_and(|(now, then)| now.is(then));
    let restore = RestorePlanner { release, backup, sets_password };

    let same = interrupted.as_ref().filter(|note| note.backup.id == backup.entry.id);
    if let Some(progress) = same
        && matches!(progress.stage, RestoreStage::Filled | RestoreStage::Counted)
        && state.stateful_set.is_some()
    {
        checks::require_same_pods(release, backup)?;
        let mut plan = match progress.stage {
            RestoreStage::Filled => restore.resume(&state, &OldRelease::recorded(&state), progress),
            _ => Plan::new("backup restore", release, &state, Vec::new()),
        };
        if let Some(saved) = &saved_profile {
            saved.add_to(&mut plan)?;
        }
        dependencies.add_to(&mut plan);
        let exit_code = resume(context, &restore, &plan, &mut credentials.secrets)?;
        old_release::report_kept_volumes(context, release);
        return Ok(exit_code);
    }

    // Run every check before touching the cluster.
    let reply = render_chart(&context.tools, &context.cache()?, release, &state)?;
    let (rendered, unread) =
        read_manifest(helm::read_template(&reply)?, &release.names.stateful_set)?;
    checks::require_compatible(release, backup, &rendered)?;
    if id.is_none() {
        checks::require_own(release, &state, backup, &args.place.flag())?;
    }
    let has_agreed = args.start_links || same.is_some_and(|note| note.starts_links);
    let links = checks::starting_links(context, release, backup, &rendered, has_agreed)?;
    let old_release = OldRelease::fetch(context, release, &state, backup)?;

    let note = journal::Restore {
        backup: backup.note(),
        stage: RestoreStage::Clearing,
        starts_links: links.is_some(),
    };
    let lost_messages = count_existing(context, release, &state)?;

    // Plan the installation as if the old release were already deleted.
    let old = state.take_release(&Rebuild::default(), &release.profile.image.tag);
    state.restored_annotations = Some(backup.manifest.claim_annotations.clone());
    state.restores_khepri = Some(backup.manifest.newest().khepri);
    let replaces_release = old.release.is_present() || old.has_existing_data();
    let mut install =
        reinstall::plan_installation(context, release, &state, &credentials, replaces_release)?;
    install.outline.notes.lost_messages = lost_messages;
    install.outline.warnings.extend(links);
    install.outline.warnings.extend(unread);
    let new_set = rendered_stateful_set(rendered.objects(), &release.names.stateful_set)
        .unwrap_or_else(|| json!({}));
    let mut plan = restore.plan(install, &old, &old_release, &new_set, &note)?;
    if let Some(saved) = &saved_profile {
        saved.add_to(&mut plan)?;
    }
    dependencies.add_to(&mut plan);

    let check = check_archives(release, backup);
    let mut exit_code = context.run_plan(PlanRun::from(&check).secondary())?;
    if exit_code == ExitCode::Success {
        exit_code = context.run_plan(plan.with_secrets(&mut credentials.secrets))?;
        old_release::report_kept_volumes(context, release);
    }
    Ok(exit_code)
}

/// A restore only needs the brokers' StatefulSet, which it creates their volumes from. If another
/// document is unreadable, this returns the rest with a warning.
fn read_manifest(
    manifest: &str,
    stateful_set: &str,
) -> Result<(RenderedRelease, Option<Text>), Unreadable> {
    let unreadable = match RenderedRelease::parse(manifest) {
        Ok(rendered) => return Ok((rendered, None)),
        Err(unreadable) => unreadable,
    };

    let mut objects = objects::flatten(&helm::documents::readable(manifest));
    objects.retain(|object| RenderedRelease::new(vec![object.clone()]).is_ok());
    if rendered_stateful_set(&objects, stateful_set).is_none() {
        return Err(unreadable);
    }

    let warning = format!("only some objects were checked against the backup: {unreadable}");
    Ok((RenderedRelease::new(objects)?, Some(warning.into())))
}

/// Finishes a restore whose volumes are already filled. The rest of the profile, such as user
/// passwords, can only be planned once the brokers are running.
fn resume(
    context: &Context,
    restore: &RestorePlanner<'_>,
    plan: &Plan,
    secrets: &mut SecretStore,
) -> Result<ExitCode> {
    let mut outcome = ExitCode::Success;
    if !plan.steps.is_empty() {
        if context.globals.dry_run {
            return context.run_plan(plan.with_secrets(secrets));
        }

        outcome = context.run_plan(plan.with_secrets(secrets).secondary())?;
        match outcome {
            done if done.is_done() => output::print_status(restore.result()),
            ExitCode::PartialFailure => {}
            failed => return Ok(failed),
        }
    }

    match reinstall::finish(context, restore.release)? {
        ExitCode::Success => Ok(outcome),
        failed => Ok(failed),
    }
}

fn count_existing(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Option<LostMessages>> {
    let Some(pod) = state.ready().next() else {
        return Ok(state.has_existing_data().then(LostMessages::default));
    };
    let reply = context.tools.run(&inventory::query(&release.target, pod))?;
    Ok(Some(inventory::read(&reply).as_ref().map(LostMessages::of).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_needs_the_stateful_set_to_be_readable() {
        let manifest =
            "a: b: c\n---\nkind: StatefulSet\nmetadata: {name: q}\nspec: {replicas: 3}\n";
        let (rendered, warning) = read_manifest(manifest, "q").unwrap();
        assert_eq!(rendered.objects().len(), 1);
        assert!(warning.is_some());

        assert!(read_manifest(&manifest.replace('3', "three"), "q").is_err());
    }
}
