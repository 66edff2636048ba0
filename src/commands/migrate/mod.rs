//! `mqctl migrate NAME --to-chart CHART [--as NEW] [--retire]`

use anyhow::Result;
use serde_json::Value;

use super::init::read_files;
use super::{delete, install, open_users};
use crate::cli::{Delete, Migrate};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::transfer::still_in_use;
use crate::execute::{backup, export_first};
use crate::plan::migrate::{self, MigrationInput, RetirementCheck};
use crate::plan::release_change::{Operation, OptIns};
use crate::plan::transfer::{TransferCheck, TransferStage};
use crate::profile::helm::chart_change::{self, LayoutComparison};
use crate::profile::{Profile, Release, listeners};
use crate::tools::helm::manifest_diff::{is_kept, object_name};
use crate::tools::kubectl::objects;
use crate::tools::secret::SecretStore;
use crate::tools::{helm, yaml};
use new_release::NewRelease;
use old_release::{OldRelease, endpoint, fetch_inventory, is_half_stopped, ready_endpoint};

pub(crate) use old_release::first_step_of_delete;

mod in_place;
mod new_release;
mod old_release;
mod queues;

pub(crate) fn run(args: &Migrate, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    if args.retire {
        return retire(args, context, &release);
    }
    if args.to_chart.is_some() {
        require_plain_listener(&release.profile)?;
    }
    let old = OldRelease::read(context, &release)?;
    let new = NewRelease::find(args, context, &old)?;
    let rows = chart_change::compare_layouts(&release.profile, &new.release.profile);
    let only_changes_chart = args.new.is_none() && args.queues.is_none() && args.image_tag.is_none();
    let may_stay = only_changes_chart && old.state.migration().is_none() && new.draft.is_some();
    if may_stay && rows.iter().all(LayoutComparison::fits) {
        let reference = args.to_chart.as_deref().unwrap_or_default();
        return Ok(in_place::show(context, &old, &new.release.profile, reference, &rows));
    }
    let manifest = args.operator.install_operator.as_deref();
    if let Some(plan) = install::prerequisites::operator(context, &new.release, "migrate", manifest)? {
        if context.globals.dry_run {
            return context.run_plan(&plan, &mut SecretStore::default());
        }
        let exit_code = context.run_secondary_plan(&plan, &mut SecretStore::default())?;
        if exit_code != ExitCode::Success {
            return Ok(exit_code);
        }
    }
    side_by_side(args, context, old, &new, &rows)
}

/// Refuses a migration if the shovels could not connect to the old brokers.
fn require_plain_listener(old: &Profile) -> Result<()> {
    if !listeners::Listeners::from_profile(old).plain_is_off() {
        return Ok(());
    }
    let name = &old.name;
    let text =
        format!("`{name}` has no plain AMQP listener (`listeners.tcp = none`), which mqctl needs to move messages");
    let hint = "enable it during the migration, then run the same command again";
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into())
}

/// Installs the new release and moves all messages to it.
fn side_by_side(
    args: &Migrate,
    context: &Context,
    mut old: OldRelease<'_>,
    new: &NewRelease,
    rows: &[LayoutComparison],
) -> Result<ExitCode> {
    let (lease, external) = (old.lease(), old.external_service());
    // The new release gets all users, except for a `guest` that anyone can log in as.
    let warning = open_users::refuse(context, &old.release.target, &old.state, &["guest"])?;
    let local = new.credentials(context, &mut old.credentials)?;
    let mut installation =
        install::prepare_for(context, &new.release, local, Some(Operation::Install), OptIns::default())?;

    let endpoint = endpoint(&new.release, &new.release.names.pods[0]);
    let is_installed = installation.plan.steps.is_empty();
    let inventory = if is_installed { Some(fetch_inventory(context, &endpoint)?) } else { None };
    let queues = if queues::wants_quorum(args, &old) {
        queues::convert(context, &old, &new.release.profile, inventory.as_ref())?
    } else {
        queues::keep(context, &old, &new.release.profile)?
    };
    let mut missing = Vec::new();
    if is_installed {
        let mut desired = old.fetch_definitions(context, &new.release.profile)?;
        desired.set_queue_types(queues.types);
        missing = desired.missing(&backup::fetch(context, &endpoint.target, &endpoint.pod)?);
    }
    let mut plan = migrate::migrate(MigrationInput {
        mark: old.state.migration(),
        old: old.endpoint,
        new: endpoint,
        profile: &new.release.profile,
        external: external.as_deref(),
        lease,
        old_inventory: &old.inventory,
        new_inventory: inventory.as_ref(),
        files: new.draft.as_ref().map(|draft| read_files(draft, false)).transpose()?,
        install: installation.plan,
        rows,
        queues,
        missing: &missing,
        backup: backup::file(context, &old.release.target)?,
        timeout: context.timeout_or(new.release.profile.timeouts.boot),
    })?;
    plan.warnings.extend(new.warnings.iter().cloned().chain(warning));
    if !old.release.profile.users.is_empty() && new.release.profile.users.is_empty() {
        let path = new.release.profile.path.display();
        plan.warnings.push(format!("all users move; to keep managing them, copy `users` to {path} afterwards"));
    }
    context.run_plan(&plan, &mut installation.found.secrets)
}

/// Deletes the old release after its messages have moved. Its volumes stay.
fn retire(args: &Migrate, context: &Context, release: &Release) -> Result<ExitCode> {
    let profile = &release.profile;
    let delete = Delete { name: args.name.clone(), purge: false, repair_record: false };
    let (deletion, state) = delete::plan(context, release, &delete)?;
    if state.migration().is_none() && state.stateful_set.is_some() {
        let name = &profile.name;
        let text = format!("`{name}` was not migrated, so it cannot be retired");
        let hint = format!("mqctl migrate {name} --to-chart builtin   # migrate it first");
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
    }
    let mut plan = match state.migration() {
        Some(mark) if !is_half_stopped(profile, &state) => {
            let new = new_release::load(context, profile, args.new.as_deref().unwrap_or(&mark.to))?;
            require_independent(context, release, &new)?;
            let ingress = ingress_reminder(&new);
            let new = context.release(new)?;
            let new = endpoint(&new, &new.names.pods[0]);
            let old = ready_endpoint(release, &state)?;
            let transfer = TransferCheck { old, new, stage: TransferStage::ReadyToRetire };
            let (new, old) = (fetch_inventory(context, &transfer.new)?, fetch_inventory(context, &transfer.old)?);
            if let Some(failure) = still_in_use(&transfer, &old, &new) {
                return Err(failure.into());
            }
            let mut plan =
                migrate::retire(deletion, profile, Some(&RetirementCheck { transfer, old: &old, new: &new }));
            plan.next_steps.extend(ingress);
            plan
        }
        _ => migrate::retire(deletion, profile, None),
    };
    if state.ready().next().is_some() {
        export_first::if_possible(context, &mut plan, &state.ready().collect::<Vec<_>>())?;
    }
    context.run_plan(&plan, &mut SecretStore::default())
}

/// Refuses to uninstall the old release together with a Secret or ConfigMap that the new profile names.
fn require_independent(context: &Context, old: &Release, new: &Profile) -> Result<()> {
    let manifest = helm::read_manifest(&context.tools.run(&helm::manifest(&old.target), &SecretStore::default())?)?;
    let values = Value::from(new.values.clone()).to_string();
    for object in yaml::parse_documents(&manifest) {
        let keys = ["name", "secretName", "existingSecret", "tlsSecret"];
        let is_named = keys.iter().any(|key| values.contains(&format!("\"{key}\":{}", object["metadata"]["name"])));
        if is_named && ["Secret", "ConfigMap"].contains(&objects::kind(&object)) && !is_kept(&object) {
            let text = format!(
                "`{}` uses `{}`, which Helm would delete with `{}`",
                new.name,
                object_name(&object),
                old.name()
            );
            let hint =
                format!("copy it to a new name, use that in {}, then: mqctl upgrade {}", new.path.display(), new.name);
            return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
        }
    }
    Ok(())
}

/// Returns how to turn on an Ingress that had to wait for the host name of the old release.
fn ingress_reminder(new: &Profile) -> Option<String> {
    let (ingress, path) = (new.values.get("ingress")?, new.path.display());
    (ingress["enabled"] == false && ingress["host"].is_string())
        .then(|| format!("set `values.ingress.enabled: true` in {path}, then: mqctl upgrade {}", new.name))
}
