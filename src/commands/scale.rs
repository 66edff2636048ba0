//! `mqctl scale NAME BROKERS`

use anyhow::Result;
use clap::{Args, value_parser};

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::operations::deploy::prepare::{self, PreparedPlan};
use crate::operations::deploy::release_change::{DeployCommand, OptIns};
use crate::operations::profile_file::edit;
use crate::profile::{self, Profile, Release};
use crate::text::Text;

/// Change the number of brokers
///
/// Writes `replicas` into the profile and runs `mqctl upgrade`, which does the same if you edit the
/// profile yourself. Afterwards every quorum queue and stream has one member on each broker.
///
/// Before a broker leaves, mqctl moves its queue members to the brokers that stay. The cluster then
/// forgets the broker, and its volume is kept. Classic queues cannot move: the plan names those
/// that would be lost, and needs the release name as confirmation. The same command resumes an
/// interrupted change.
#[derive(Debug, Args)]
#[command(
    allow_missing_positional = true,
    after_help = "\
Examples:
  mqctl scale prodmq 5               add brokers
  mqctl scale prodmq 3 --dry-run     show what removing brokers would change"
)]
pub struct ScaleArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Number of brokers, 1 to 9; use an odd number
    #[arg(value_name = "BROKERS", value_parser = value_parser!(u32).range(1..=9))]
    pub brokers: u32,
}

pub(crate) fn run(args: &ScaleArgs, context: &Context) -> Result<ExitCode> {
    prepare::run_with_prerequisites(context, || prepare(args, context))
}

/// Plans the upgrade as if the profile had this number of brokers, and adds the step that writes it
/// there.
fn prepare(args: &ScaleArgs, context: &Context) -> Result<PreparedPlan> {
    let Release { profile, target, .. } =
        context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;
    let (profile, profile_text) = with_replicas(context, profile, args.brokers)?;
    let release = Release::new(profile, target);

    let local = prepare::read_local_credentials(context, &release.profile)?;
    let operation = DeployCommand::Upgrade { enable_feature_flags: false };
    let opt_ins = OptIns { scale: true, ..OptIns::default() };
    let mut prepared = prepare::prepare_for(context, &release, local, Some(operation), opt_ins)?;
    prepared.plan.command = "scale";

    // The profile changes first: after an interruption, `mqctl upgrade` then does not restore the
    // old number.
    if !prepared.is_prerequisite
        && let Some(text) = profile_text
    {
        let line = format!("replicas: {}", args.brokers);
        prepared.plan.begin_with([edit::write_profile(&release.profile, line, text)]);
    }
    Ok(prepared)
}

/// Returns the profile with this number of brokers, and the new text of its file if the number
/// changes.
fn with_replicas(
    context: &Context,
    profile: Profile,
    replicas: u32,
) -> Result<(Profile, Option<String>)> {
    if profile.replicas == replicas {
        return Ok((profile, None));
    }

    let preview =
        edit::preview(context, &profile, |old| profile::edit::with_replicas(old, replicas))?;
    let Some((edited, text)) = preview else {
        let path = profile.path.display();
        let message = format!("`{path}` needs more changes than the number of `replicas`");
        let hint = Text::setting(format!("replicas: {replicas}"))
            .comment("in the profile; then the same command again");
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint).into());
    };

    Ok((Profile { replicas, text: edited.text, warnings: edited.warnings, ..profile }, Some(text)))
}
