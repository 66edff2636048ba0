//! `mqctl scale NAME BROKERS`

use anyhow::Result;
use clap::{Args, value_parser};

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::operations::deploy::prepare::{self, PreparedPlan};
use crate::operations::deploy::request::{DeployCommand, Mode, OptIns};
use crate::operations::profile_file::edit;
use crate::profile::{self, Profile, Release};
use crate::text::Text;

/// Add or remove brokers
///
/// A shortcut for setting `replicas` in the profile and running `mqctl upgrade`. Afterward, every
/// quorum queue and stream has a member on each broker. If interrupted, rerun the command to
/// resume.
///
/// Before removing a broker, mqctl moves its queue members to the remaining brokers. Its volume is
/// kept. Classic queues can't be moved: if any would be lost, the plan lists them and you must
/// confirm with the release name.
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
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Number of brokers, from 1 to 9 (preferably odd)
    #[arg(value_name = "BROKERS", value_parser = value_parser!(u32).range(1..=9))]
    pub brokers: u32,
}

pub(crate) fn run(args: &ScaleArgs, context: &Context) -> Result<ExitCode> {
    prepare::run_with_prerequisites(context, || prepare(args, context))
}

/// Plans an upgrade as if the profile already had the new broker count, plus a step to update the
/// profile.
fn prepare(args: &ScaleArgs, context: &Context) -> Result<PreparedPlan> {
    let Release { profile, target, .. } =
        context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.require_tools()?;
    let (profile, edit) = with_replicas(context, profile, args.brokers)?;
    let release = Release::new(profile, target);

    let local = prepare::read_local_credentials(context, &release.profile)?;
    let mode = Mode::Apply(DeployCommand::Upgrade);
    let opt_ins = OptIns { scale: true, ..OptIns::default() };
    let mut prepared = prepare::prepare_for(context, &release, local, mode, opt_ins)?;
    prepared.plan.command = "scale";

    // Only ask for a manual edit once the change is known to be possible.
    let profile_text = edit.transpose()?;

    // Update the profile first, so that running `mqctl upgrade` after an interruption doesn't scale
    // back to the old size.
    if !prepared.is_prerequisite
        && let Some(text) = profile_text
    {
        let line = format!("replicas: {}", args.brokers);
        prepared.plan.begin_with([edit::write_profile(&release.profile, line, text)]);
    }
    Ok(prepared)
}

/// Returns the profile with the new broker count, plus the new file contents if the count changed.
fn with_replicas(
    context: &Context,
    profile: Profile,
    replicas: u32,
) -> Result<(Profile, Option<Result<String, Failure>>)> {
    if profile.replicas == replicas {
        return Ok((profile, None));
    }

    let preview =
        edit::preview(context, &profile, |old| profile::edit::with_replicas(old, replicas))?;
    let Some((edited, text)) = preview else {
        let path = profile.path.display();
        let message = format!("could not update `replicas` in `{path}` automatically");
        let hint = Text::setting(format!("replicas: {replicas}"))
            .comment("set this in the profile, then try again");
        let failure = Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint);
        return Ok((Profile { replicas, ..profile }, Some(Err(failure))));
    };

    Ok((
        Profile { replicas, text: edited.text, warnings: edited.warnings, ..profile },
        Some(Ok(text)),
    ))
}
