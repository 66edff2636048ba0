//! `mqctl scale NAME BROKERS`

use anyhow::Result;

use super::install;
use super::profile::edit;
use super::restart::fetch_queues;
use super::stop::read_all_objects;
use crate::chart::lookup::LookupPolicy;
use crate::cli::Scale;
use crate::cluster::observe::require_permissions_for;
use crate::context::Context;
use crate::credentials;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::backup;
use crate::plan::preconditions::require_running_set;
use crate::plan::release_change::{Operation, OptIns};
use crate::plan::scale::{self, ScaleInput};
use crate::profile::{self, Profile, Release};
use crate::tools::rabbitmq::inventory::{self, ClusterInventory};
use crate::tools::secret::SecretStore;

pub(crate) fn run(args: &Scale, context: &Context) -> Result<ExitCode> {
    let Release { profile, target, .. } = context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;
    let (profile, profile_text) = with_replicas(context, profile, args.brokers)?;
    let release = Release::new(profile, target);
    let local = credentials::local(context, &release.profile)?;
    let state = read_all_objects(context, &release)?;
    let set = require_running_set(&release, &state)?;
    let input = ScaleInput {
        release: &release,
        state: &state,
        set,
        profile_text,
        queues: fetch_queues(context, &release, state.ready().next())?,
        inventory: if set.replicas > args.brokers { count_messages(context, &release)? } else { None },
        backup: backup::file(context, &release.target)?,
    };
    scale::check(&input)?;
    let verb = Operation::Upgrade { enable_feature_flags: false };
    let mut upgrade =
        install::prepare_for(context, &release, local, Some(verb), OptIns { scale: true, ..OptIns::default() })?;
    let plan = scale::scale(&input, upgrade.plan);
    require_permissions_for(plan.calls(), &state, &release.target)?;
    context.run_plan(&plan, &mut upgrade.found.secrets)
}

/// Returns the profile with this number of brokers, and the new text of its file if the number changes.
fn with_replicas(context: &Context, profile: Profile, replicas: u32) -> Result<(Profile, Option<String>)> {
    if profile.replicas == replicas {
        return Ok((profile, None));
    }
    let Some((Profile { warnings, .. }, text)) =
        edit::preview(context, &profile, |old| profile::edit::with_replicas(old, replicas))?
    else {
        let text = format!("`{}` needs more changes than the number of `replicas`", profile.path.display());
        let hint = format!("replicas: {replicas}   # in the profile; then the same command again");
        return Err(Failure::before_changes(ExitCode::InvalidProfile, text).hint(hint).into());
    };
    Ok((Profile { replicas, warnings, ..profile }, Some(text)))
}

fn count_messages(context: &Context, release: &Release) -> Result<Option<ClusterInventory>> {
    let question = inventory::question(&release.target, &release.names.pods[0]);
    Ok(inventory::read(&context.tools.run(&question, &SecretStore::default())?))
}
