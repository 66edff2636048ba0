//! `mqctl plan NAME`: previews `install` or `upgrade`.

use anyhow::Result;
use clap::Args;

use crate::commands::options::upgrade::UpgradeOptions;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::exit_code::ExitCode;
use crate::live::discovery;
use crate::operations::definitions::conflicts;
use crate::operations::definitions::kept_passwords;
use crate::operations::deploy::request::Mode;
use crate::text::{Command, mqctl};
use crate::ui::output;

pub(crate) mod offline;
pub(crate) mod without_profile;

/// Preview an installation or upgrade without changing anything
///
/// Shows what changed in the profile, how clients and messages will be affected, and any new
/// risks. Use --diff to see the manifests, or -v to see the steps. Takes the same flags as
/// `upgrade`, and exits with 78 if the change would be refused or needs another flag. Also checks
/// the tools, permissions, storage and admission rules, but not free capacity or image pulls.
///
/// With --to, it also shows which queues, policies and applications will break on the new RabbitMQ
/// version. This works for any RabbitMQ in the cluster, even without a profile.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl plan prodmq                         show the plan
  mqctl plan prodmq --diff                  also show the changed objects
  mqctl plan prodmq --offline               check the files, without a cluster
  mqctl plan prodmq --to 4.3                see what that version would break
  mqctl plan prodmq --detailed-exitcode     exit with 2 if there are changes")]
pub struct PlanArgs {
    #[command(flatten)]
    pub upgrade: UpgradeOptions,
    /// Exit with 2 if the plan contains changes
    #[arg(long)]
    pub detailed_exitcode: bool,
    /// Check only the profile and its files, without contacting the cluster
    ///
    /// Validates the profile, its definitions and its secrets, and renders the chart. Secret commands
    /// run only if you've approved them. Exits with 65 if anything is invalid. Add -v to see what the
    /// profile still needs for production.
    #[arg(
        long,
        conflicts_with_all = [
            "to",
            "via",
            "enable_feature_flags",
            "recreate_statefulset",
            "adopt_objects",
            "prune",
            "detailed_exitcode",
        ]
    )]
    pub offline: bool,
    /// With --offline, don't read secret sources (variables, files and commands)
    #[arg(long, requires = "offline")]
    pub no_sources: bool,
}

pub(crate) fn run(args: &PlanArgs, context: &Context) -> Result<ExitCode> {
    if args.offline {
        return offline::run(args, context);
    }

    let name = args.upgrade.name.as_deref();
    if let Some(to) = &args.upgrade.to
        && !discovery::means_profile(context, name)
    {
        return match without_profile::run(context, name, to)? {
            ExitCode::ChangesFound if !args.detailed_exitcode => Ok(ExitCode::Success),
            exit_code => Ok(exit_code),
        };
    }

    let prepared = args.upgrade.prepare(Mode::Preview, args.upgrade.opt_ins(context), context)?;
    let plan = context.check_plan(&prepared.plan, &prepared.credentials.secrets)?;

    if context.json() {
        output::print_json(plan.document());
    } else {
        output::print_result(context.plan_page(&plan));
        if !plan.steps.is_empty() {
            output::print_next_command(command_to_run(&plan, &args.upgrade, context));
        }
    }

    let leaves_difference =
        plan.steps.iter().any(|step| step.is(kept_passwords::STEP) || step.is(conflicts::STEP));
    if args.detailed_exitcode && (plan.changes() || leaves_difference) {
        return Ok(ExitCode::ChangesFound);
    }
    Ok(ExitCode::Success)
}

fn command_to_run(plan: &Plan, args: &UpgradeOptions, context: &Context) -> Command {
    let switches = [
        ("--prune", args.prune),
        ("--enable-feature-flags", args.enable_feature_flags),
        ("--recreate-statefulset", args.recreate_statefulset),
        ("--adopt-objects", args.adopt_objects),
    ];
    let mut command = mqctl![plan.command]
        .args(&args.name)
        .args(switches.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag))
        .args(args.to.iter().flat_map(|version| ["--to", version]))
        .args(args.via.iter().flat_map(|tag| ["--via", tag]));

    if let Some(file) = &context.globals.profile {
        command = command.args(["--profile", &*file.to_string_lossy()]);
    }
    command
}
