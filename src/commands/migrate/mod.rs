//! `mqctl migrate NAME --to-chart CHART [--as NEW] [--retire]`

use anyhow::Result;
use serde_json::Value;

use super::init::read_files;
use super::{delete, install, open_users};
use crate::cli::{Delete, Migrate};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::backup;
use crate::execute::transfer::still_in_use;
use crate::plan::migrate::{self, MigrationInput, RetirementCheck};
use crate::plan::release_change::{Operation, OptIns};
use crate::plan::transfer::{ClusterEndpoint, TransferCheck, TransferStage};
use crate::profile::definitions::Definitions;
use crate::profile::helm::chart_change::{self, LayoutComparison};
use crate::profile::{Profile, Release, listeners};
use crate::tools::secret::SecretStore;
use crate::tools::{kubectl, rabbitmq};
use new_release::NewRelease;
use old_release::{OldRelease, endpoint, fetch_inventory, is_half_stopped, ready_endpoint};

pub(crate) use old_release::first_step_of_delete;

mod in_place;
mod new_release;
mod old_release;

pub(crate) fn run(args: &Migrate, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    if args.retire {
        return retire(args, context, &release);
    }
    if let Some(chart) = &args.to_chart {
        require_listeners(&release.profile, chart == "builtin")?;
    }
    let old = OldRelease::read(context, &release)?;
    let new = NewRelease::find(args, context, &old)?;
    let rows = chart_change::compare_layouts(&release.profile, &new.release.profile.chart);
    let may_stay = args.new.is_none() && old.state.migration().is_none() && new.draft.is_some();
    if may_stay && rows.iter().all(LayoutComparison::fits) {
        let reference = args.to_chart.as_deref().unwrap_or_default();
        return Ok(in_place::show(context, &old, &new.release.profile, reference, &rows));
    }
    side_by_side(context, old, &new, &rows)
}

/// Refuses a migration if clients could not connect to the new brokers as before, or if messages could not be moved.
fn require_listeners(old: &Profile, to_builtin: bool) -> Result<()> {
    let (name, listeners) = (&old.name, listeners::Listeners::from_profile(old));
    let (text, hint) = if to_builtin && listeners.have_tls() {
        (
            format!("`{name}` has listeners with TLS, which mqctl cannot migrate to the built-in chart"),
            "choose another chart: --to-chart groundhog2k",
        )
    } else if listeners.plain_is_off() {
        (
            format!("`{name}` has no plain AMQP listener (`listeners.tcp = none`), which mqctl needs to move messages"),
            "enable it during the migration, then run the same command again",
        )
    } else {
        return Ok(());
    };
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into())
}

/// Installs the new release and moves all messages to it.
fn side_by_side(
    context: &Context,
    old: OldRelease<'_>,
    new: &NewRelease,
    rows: &[LayoutComparison],
) -> Result<ExitCode> {
    let (lease, external) = (old.lease(), old.external_service());
    // The new release gets all users, except for a `guest` that anyone can log in as.
    let warning = open_users::refuse(context, &old.release.target, &old.state, &["guest"])?;
    let local = new.credentials(context, old.credentials)?;
    let mut installation =
        install::prepare_for(context, &new.release, local, Some(Operation::Install), OptIns::default())?;

    let endpoint = endpoint(&new.release, &new.release.names.pods[0]);
    let (mut inventory, mut missing) = (None, Vec::new());
    if installation.plan.steps.is_empty() {
        inventory = Some(fetch_inventory(context, &endpoint)?);
        missing = missing_definitions(context, &old.endpoint, &endpoint)?;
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
        missing: &missing,
        backup: backup::file(&context.state_folder()?, old.release.name(), context.now()),
        timeout: context.timeout_or(new.release.profile.timeouts.boot),
    })?;
    plan.warnings.extend(warning);
    context.run_plan(&plan, &mut installation.found.secrets)
}

/// Returns the definitions that the old release exports and the new one lacks.
fn missing_definitions(context: &Context, old: &ClusterEndpoint, new: &ClusterEndpoint) -> Result<Vec<String>> {
    let export = |cluster: &ClusterEndpoint| -> Result<Value> {
        let call = kubectl::export_definitions(&cluster.target, &cluster.pod);
        let reply = context.tools.run(&call, &SecretStore::default())?;
        match serde_json::from_str(rabbitmq::definitions_json(&reply.stdout)) {
            Ok(definitions) if reply.success() => Ok(definitions),
            _ => Err(kubectl::from_output("rabbitmqctl export_definitions", &reply).into()),
        }
    };
    let (desired, existing) = (export(old)?, export(new)?);
    let definitions = Definitions::from_export(desired, &new.user);
    Ok(definitions.map_or_else(Vec::new, |definitions| definitions.missing(&existing)))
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
    let plan = match state.migration() {
        Some(mark) if !is_half_stopped(profile, &state) => {
            let new = new_release::load(context, profile, args.new.as_deref().unwrap_or(&mark.to))?;
            let new = context.release(new)?;
            let new = endpoint(&new, &new.names.pods[0]);
            let old = ready_endpoint(release, &state)?;
            let transfer = TransferCheck { old, new, stage: TransferStage::ReadyToRetire };
            let (new, old) = (fetch_inventory(context, &transfer.new)?, fetch_inventory(context, &transfer.old)?);
            if let Some(failure) = still_in_use(&transfer, &old, &new) {
                return Err(failure.into());
            }
            migrate::retire(deletion, profile, Some(&RetirementCheck { transfer, old: &old, new: &new }))
        }
        _ => migrate::retire(deletion, profile, None),
    };
    context.run_plan(&plan, &mut SecretStore::default())
}
