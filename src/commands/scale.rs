//! `mqctl scale NAME BROKERS`

use anyhow::Result;

use super::install::{self, PreparedPlan};
use super::profile::edit;
use crate::chart::lookup::LookupPolicy;
use crate::cli::Scale;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::{Operation, OptIns};
use crate::plan::upgrade;
use crate::profile::{self, Profile, Release};

pub(crate) fn run(args: &Scale, context: &Context) -> Result<ExitCode> {
    install::carry_out(context, || prepare(args, context))
}

/// Plans the upgrade as if the profile had this number of brokers, and adds the step that writes it there.
fn prepare(args: &Scale, context: &Context) -> Result<PreparedPlan> {
    let Release { profile, target, .. } = context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;
    let (profile, profile_text) = with_replicas(context, profile, args.brokers)?;
    let release = Release::new(profile, target);

    let local = install::read_local_credentials(context, &release.profile)?;
    let verb = Operation::Upgrade { enable_feature_flags: false };
    let opt_ins = OptIns { scale: true, ..OptIns::default() };
    let mut prepared = install::prepare_for(context, &release, local, Some(verb), opt_ins)?;
    prepared.plan.verb = "scale";

    // The profile changes first: after an interruption, `mqctl upgrade` then does not restore the old number.
    if let Some(text) = profile_text.filter(|_| !prepared.is_prerequisite) {
        let line = format!("replicas: {}", args.brokers);
        prepared.plan.steps.insert(0, upgrade::write_profile(&release.profile, line, text));
    }
    Ok(prepared)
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
