//! `mqctl delete NAME [--purge]`

use anyhow::Result;

use super::migrate;
use crate::cli::Delete;
use crate::cluster::observe::{StateQuery, fetch_all_objects, require_permissions};
use crate::cluster::permissions::{DELETE_PERMISSIONS, PURGE_PERMISSIONS};
use crate::cluster::{ClusterState, helm_records};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::execute::{export_first, lease};
use crate::plan::preconditions::deletes_volumes;
use crate::plan::{Plan, delete, pending_release, repair_record};
use crate::profile::Release;
use crate::tools::secret::SecretStore;

pub(crate) fn run(args: &Delete, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let (mut plan, state) = plan(context, &release, args)?;
    let first = migrate::first_step_of_delete(context, &release, &state, args.purge)?;
    plan.steps.splice(0..0, first);
    if args.purge && state.has_existing_data() {
        let hint = format!("mqctl delete {}   # then --purge needs no export", release.profile.name);
        export_first::unless_down(context, &mut plan, &state, hint)?;
    } else if state.stateful_set.is_some() && state.claims.is_empty() {
        // Without volumes, the data is in the pods.
        export_first::if_possible(context, &mut plan, &state.ready().collect::<Vec<_>>())?;
    }
    context.run_plan(&plan, &mut SecretStore::default())
}

/// Reads the release and plans its deletion.
pub(super) fn plan(context: &Context, release: &Release, args: &Delete) -> Result<(Plan, ClusterState)> {
    let Release { profile, target, .. } = release;
    let rights =
        if args.purge { [&DELETE_PERMISSIONS[..], &PURGE_PERMISSIONS].concat() } else { DELETE_PERMISSIONS.to_vec() };
    let query = StateQuery::new(release, &rights);
    let state = lease::fetch_when_free(context, &query, fetch_all_objects)?;
    require_permissions(&state, target)?;
    delete::require_own_release(profile, &state)?;
    let records = match &state.release {
        Some(_) => helm_records::fetch(&context.tools, release)?,
        None => helm_records::HelmRecords::default(),
    };
    match repair_record::refusal(target, &records, &format!("mqctl delete {}", profile.name)) {
        Some(refusal) if !context.allows(args.repair_record) => return Err(refusal.into()),
        // If `helm uninstall` failed because of the record, no Helm process runs any more.
        Some(_) => {}
        None => pending_release::require_no_running_helm(release, &state, context.now())?,
    }
    let set = state.stateful_set.as_ref().filter(|_| !args.purge);
    if let Some(refusal) = set.and_then(|set| deletes_volumes(target, set, &["whenScaled", "whenDeleted"])) {
        return Err(refusal.into());
    }
    let mut plan = delete::delete(release, &state, args.purge, context.timeout_or(profile.timeouts.boot));
    plan.steps.splice(0..0, repair_record::steps(release, &records));
    Ok((plan, state))
}
