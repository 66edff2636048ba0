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
use crate::operations::definitions::backup_folder::BackupFolder;
use crate::operations::definitions::export_first::Exporter;
use crate::operations::reinstall::rebuild::{self, RebuildInput};
use crate::operations::reinstall::{fetch_release, finish, plan_installation};
use crate::profile::Release;
use crate::rabbitmq::inventory::{self, ClusterInventory};
use crate::system::secret::SecretKind;
use crate::text::Text;
use crate::text::printable::one_line;
use source::SourceInput;

mod source;

/// Replace a cluster with a new one that has the same definitions
///
/// This is the last resort if `mqctl recover` cannot help: all messages are lost. mqctl counts the
/// messages, saves the definitions, deletes the release and its volumes, installs the profile,
/// imports the definitions and compares the brokers with them. The Erlang cookie, the password and
/// the Service of `mqctl expose` stay the same.
///
/// If no broker answers, mqctl imports the last backup. The plan shows its age. A rebuild needs the
/// release name, typed or as --confirm RELEASE. The same command finishes an interrupted rebuild,
/// with the same backup.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl rebuild prodmq --dry-run              show the plan and the loss
  mqctl rebuild prodmq                        ask for the release name
  mqctl rebuild prodmq --file backup.json     import these definitions")]
pub struct RebuildArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Import this file (default: a new export, or the last backup)
    #[arg(short, long, value_name = "PATH", group = "source")]
    pub file: Option<PathBuf>,
    /// Import no backup; only what the profile declares comes back
    #[arg(long, group = "source")]
    pub no_import: bool,
}

pub(crate) fn run(args: &RebuildArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;

    let local = credentials::local(context, &release.profile)?;
    let mut state = fetch_release(context, &release)?;
    // The user repeats the command to finish that rebuild, and does not want another one.
    if state.journal.operation == Some(journal::Operation::Rebuilt)
        || state.was_killed_after("rebuild")
    {
        return finish(context, &release);
    }

    let mut credentials = credentials::check_against_cluster(local, &release.profile, &mut state)?;
    let plan = plan(args, context, &release, state, &credentials)?;
    context.run_plan_with_secrets(&plan, &mut credentials.secrets)
}

pub(crate) fn plan(
    args: &RebuildArgs,
    context: &Context,
    release: &Release,
    mut state: Live,
    credentials: &ResolvedCredentials,
) -> Result<Plan> {
    let interrupted = state.journal.rebuild().cloned();
    let is_replaced = interrupted.as_ref().is_some_and(|note| rebuild::is_replaced(&state, note));

    // After an interruption, only an old cluster that is still whole has better definitions than
    // the noted backup.
    let is_whole =
        state.stateful_set.as_ref().is_some_and(|set| set.all_ready() && set.replicas > 0);
    let may_export = interrupted.is_none() || (is_whole && !is_replaced);
    let pods: Vec<&str> = if may_export { state.running().collect() } else { Vec::new() };
    let exporter = Exporter::find(context, &release.target, &pods)?;

    let folder = BackupFolder::of(context, &release.target)?;
    let source =
        SourceInput { release, state: &state, folder: &folder, exporter: exporter.as_ref() }
            .select(args)?;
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

    // The installation is planned for the cluster as the deletion leaves it.
    let old = (!is_replaced).then(|| state.take_release(&note, &release.profile.image.tag));
    let mut install = plan_installation(context, release, state, credentials, old.is_some())?;

    install.outline.warnings.extend(offer);
    install.outline.warnings.extend(source.warning.map(Text::from));
    if let (Some(exporter), Some(inventory)) = (&exporter, &inventory) {
        install.outline.warnings.extend(exporter.unexported_queues(inventory).map(Text::from));
    }

    Ok(rebuild::rebuild(RebuildInput {
        release,
        old: old.as_ref(),
        inventory: inventory.as_ref(),
        export: exporter.as_ref().map(|exporter| (exporter.pod.as_str(), folder.new_file())),
        import: source.import,
        overridden: source.overridden,
        note: &note,
        install,
    }))
}

/// Counts the messages. Checks the password too: the new brokers get mqctl's, so clients with
/// another would be locked out.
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
