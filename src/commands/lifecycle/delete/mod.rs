//! `mqctl delete NAME [--purge]`

use anyhow::Result;
use clap::Args;

use crate::commands::backup::schedule;
use crate::commands::bindings::Bindings;
use crate::commands::definitions::export_first;
use crate::commands::deploy::steps::{pending_release, repair_record};
use crate::commands::migrate;
use crate::context::Context;
use crate::engine::{Plan, lease};
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::release::helm_records;
use crate::release::helm_records::HelmRecords;
use crate::release::live::Live;
use crate::release::observe::{StateQuery, require_permissions};
use crate::release::permissions::{DELETE_PERMISSIONS, PURGE_PERMISSIONS};
use crate::system::secret::SecretStore;
use crate::text::{Text, mqctl, text};
use remains::Remains;

pub mod planner;
mod remains;

/// Uninstall a release and keep its data
///
/// Stops the brokers one by one and uninstalls the Helm release. The volumes, the Secret with the
/// credentials, the Service for external clients and the profile are kept. `mqctl install` brings
/// the cluster back with its data.
///
/// --purge also deletes the volumes, the Secret and the Service. This cannot be undone, and needs
/// the release name, typed or as --confirm RELEASE. mqctl saves the definitions first. The profile
/// and its secrets file are kept. The Secrets that mqctl has written for applications are deleted.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl delete prodmq                              keep the data
  mqctl delete prodmq --purge                      delete the data too
  mqctl delete prodmq --purge --confirm prodmq     the same without a prompt")]
pub struct DeleteArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Delete the volumes and the Secret too; all messages are lost
    #[arg(long)]
    pub purge: bool,
    /// Also delete all that a purge keeps, except for backups with messages
    ///
    /// These are the profile, its secrets files, the certificate authority, the saved definitions,
    /// and the namespace if nothing else is in it.
    #[arg(long, requires = "purge")]
    pub everything: bool,
    /// Repair the Helm release record if it uses a removed Kubernetes API
    ///
    /// mqctl keeps a copy of the record. At a terminal, the plan contains this step without the
    /// flag, unless you pass --yes.
    #[arg(long)]
    pub repair_record: bool,
}

pub(crate) fn run(args: &DeleteArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;

    let (mut plan, state) = plan(context, &release, args)?;
    if args.purge {
        let bindings = Bindings { tools: &context.tools, release: &release, state: &state };
        plan.steps.splice(0..0, bindings.delete_all()?);
    }
    let migration_step = migrate::first_step_of_delete(context, &release, &state, args.purge)?;
    plan.steps.splice(0..0, migration_step);
    plan.warnings.extend(suspension_notice(&state));

    if args.purge {
        let remains = Remains::find(context, &release, &state)?;
        if args.everything {
            remains.delete(context, &mut plan)?;
            return context.run_plan(&plan, &mut SecretStore::default());
        }
        plan.notes.explanations.push(("stays", remains.summary()));
        plan.next_steps = remains.describe();
        plan.warnings.extend(remains.warning(&state));
    }

    // Save the definitions if they are about to be lost.
    if args.purge && state.has_existing_data() {
        let hint = mqctl!["delete", release.profile.name].comment("then --purge needs no export");
        export_first::unless_down(context, &mut plan, &state, hint)?;
    } else if state.stateful_set.is_some() && state.claims.is_empty() {
        // Without volumes, the data is in the pods.
        export_first::if_possible(context, &mut plan, &state.ready().collect::<Vec<_>>())?;
    }

    context.run_plan(&plan, &mut SecretStore::default())
}

/// No start follows a deletion, so nothing resumes Argo CD or Flux.
pub(crate) fn suspension_notice(live: &Live) -> Option<Text> {
    let sync = live.git_sync.as_ref().filter(|sync| sync.stays_suspended())?;
    let name = &live.release().profile.name;
    Some(text![
        format!("{sync} stays suspended.   remove {name} from Git, then: "),
        sync.resume_command(live.target())
    ])
}

/// Reads the release and plans its deletion.
pub(crate) fn plan(
    context: &Context,
    release: &Release,
    args: &DeleteArgs,
) -> Result<(Plan, Live)> {
    let Release { profile, target, .. } = release;
    let mut permissions = DELETE_PERMISSIONS.to_vec();
    if args.purge {
        permissions.extend(PURGE_PERMISSIONS);
    }
    let query = StateQuery { lists_leftovers: true, ..StateQuery::new(release, &permissions) };
    let state = lease::observe_when_free(context, &query)?;
    require_permissions(&state, target)?;
    planner::require_own_release(profile, &state)?;

    // Helm must be able to uninstall the release.
    let records = match state.release.get() {
        Some(_) => helm_records::fetch(&context.tools, release)?,
        None => HelmRecords::default(),
    };
    match repair_record::refusal(release, &records, "delete") {
        Some(refusal) if !context.allows(args.repair_record) => return Err(refusal.into()),
        // If `helm uninstall` failed because of the record, no Helm process runs any more.
        Some(_) => {}
        None => pending_release::require_no_running_helm(release, &state, context.now())?,
    }

    let timeout = context.timeout_or(profile.timeouts.boot);
    let mut plan = planner::delete(&state, args.purge, timeout)?;
    plan.steps.splice(0..0, repair_record::steps(release, &records));
    plan.steps.splice(0..0, schedule::delete(release, &state));
    Ok((plan, state))
}
