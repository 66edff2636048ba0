//! `mqctl rebuild NAME`

use std::iter;
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::exit_code::ExitCode;
use crate::live::Live;
use crate::live::credentials::{self, ResolvedCredentials, broker_check};
use crate::live::journal::{self, Rebuild};
use crate::live::preview::quota;
use crate::operations::backup::offer;
use crate::operations::definitions::backup_dir::BackupDir;
use crate::operations::definitions::export_first::Exporter;
use crate::operations::reinstall::rebuild::{self, RebuildInput};
use crate::operations::reinstall::{fetch_release, finish, plan_installation};
use crate::profile::Release;
use crate::rabbitmq::inventory::{self, ClusterInventory};
use crate::system::secret::SecretKind;
use crate::text::printable::one_line;
use crate::text::{Subcommand, Text};
use source::SourceInput;

mod source;

/// Start over with empty volumes and the same definitions
///
/// This is the last resort when `mqctl recover` can't help: all messages will be lost. mqctl saves
/// the definitions, deletes the release and its volumes, reinstalls, then imports and verifies the
/// definitions. The Erlang cookie, password and external Service stay the same.
///
/// If no broker responds, the latest definitions backup is used, and the plan shows its age. You
/// must type the release name or pass --confirm RELEASE. If interrupted, rerun the command to
/// resume with the same backup.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl rebuild prodmq --dry-run              show what would be lost
  mqctl rebuild prodmq                        ask for the release name
  mqctl rebuild prodmq --file backup.json     import these definitions")]
pub struct RebuildArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Import this file (default: a fresh export, or the latest backup)
    #[arg(short, long, value_name = "PATH", group = "source")]
    pub file: Option<PathBuf>,
    /// Don't import a backup; recreate only what the profile declares
    #[arg(long, group = "source")]
    pub no_import: bool,
}

pub(crate) fn run(args: &RebuildArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;

    let local = credentials::local(context, &release.profile)?;
    let mut state = fetch_release(context, &release)?;
    // The user is rerunning the command to finish that rebuild, not to start another.
    if state.journal.operation == Some(journal::Operation::Rebuilt)
        || state.was_killed_after(Subcommand::Rebuild)
    {
        return finish(context, &release);
    }

    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    let plan = plan(args, context, &release, state, &credentials)?;
    context.run_plan(plan.with_secrets(&mut credentials.secrets))
}

pub(crate) fn plan(
    args: &RebuildArgs,
    context: &Context,
    release: &Release,
    mut state: Live,
    credentials: &ResolvedCredentials,
) -> Result<Plan> {
    let release = &state.with_installed_version(release);
    let interrupted = state.journal.rebuild().cloned();
    let is_replaced = interrupted.as_ref().is_some_and(|note| rebuild::is_replaced(&state, note));

    // After an interruption, the recorded backup is the best source of definitions unless the old
    // cluster is still intact.
    let is_complete =
        state.stateful_set.as_ref().is_some_and(|set| set.all_ready() && set.replicas > 0);
    let may_export = interrupted.is_none() || (is_complete && !is_replaced);
    let pods: Vec<&str> = if may_export { state.running().collect() } else { Vec::new() };
    let exporter = Exporter::find(context, &release.target, &pods)?;

    let dir = BackupDir::of(context, &release.target)?;
    let mut source = SourceInput { release, state: &state, dir: &dir, exporter: exporter.as_ref() }
        .select(args)?;
    if is_replaced && let Some(pod) = state.ready().next() {
        source.consider_clients(context, release, pod)?;
    }
    let inventory = match &exporter {
        Some(exporter) => ask_broker(context, release, &exporter.pod, credentials)?,
        None => None,
    };

    let note = Rebuild {
        old_objects: match interrupted {
            Some(note) if is_replaced => note.old_objects,
            _ => rebuild::identities(&state),
        },
        queue_type: state.initial_queue_type().map(str::to_owned),
        backup: source
            .import
            .as_ref()
            .map(|import| one_line(&import.definitions.file.to_string_lossy())),
    };

    let offer = if is_replaced { Vec::new() } else { offer::before_loss(release, &state) };
    if !is_replaced {
        quota::require_room_to_replace(&context.tools, release, &state.claims, &[])?;
    }

    // Plan the installation as if the old release were already deleted.
    let old = (!is_replaced).then(|| state.take_release(&note, &release.profile.image.tag));
    let mut install = plan_installation(context, release, &state, credentials, old.is_some())?;

    install.outline.warnings.extend(offer);
    install.outline.warnings.extend(source.warning.map(Text::from));
    if let (Some(exporter), Some(inventory)) = (&exporter, &inventory) {
        install.outline.warnings.extend(exporter.unexported_queues(inventory).map(Text::from));
    }

    Ok(rebuild::rebuild(RebuildInput {
        release,
        old: old.as_ref(),
        inventory: inventory.as_ref(),
        export: exporter.as_ref().map(|exporter| (exporter.pod.as_str(), dir.new_file())),
        import: source.import,
        overridden: source.overridden,
        note: &note,
        install,
    }))
}

/// Counts the messages. Also checks the password, because the new brokers will get mqctl's copy,
/// which would lock out clients that use a different one.
fn ask_broker(
    context: &Context,
    release: &Release,
    pod: &str,
    credentials: &ResolvedCredentials,
) -> Result<Option<ClusterInventory>> {
    let Release { profile, target, .. } = release;
    if credentials.secrets.get(SecretKind::NextPassword).is_none() {
        let answers = broker_check::ask(
            context,
            target,
            &profile.credentials.username,
            iter::once(pod),
            &credentials.secrets,
        )?;
        credentials::check_against_brokers(
            credentials,
            release,
            &answers,
            &[SecretKind::Password],
        )?;
    }

    let reply = context.tools.run(&inventory::query(target, pod))?;
    context.stop_if_interrupted()?;
    Ok(inventory::read(&reply))
}
