//! `mqctl plan NAME`: shows the plan of `install` or `upgrade` without running it.

use anyhow::Result;
use clap::Args;

use super::install;
use super::release_change::OptIns;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::exit_code::ExitCode;
use crate::text::{Command, mqctl};
use crate::ui::output;

/// Show what install or upgrade would do without changing anything
///
/// Shows which objects Helm creates, changes and deletes, field by field and with masked secrets.
/// Also shows fields that were changed outside Helm, the pods that restart and their order, other
/// differences from the profile, and known risks.
///
/// Exit code 78 means that the change is refused, or that it needs a flag that the error names.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl plan prodmq                         show the plan
  mqctl plan prodmq --detailed-exitcode     exit with 2 if something would change")]
pub struct PlanArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Also show the definitions that `mqctl upgrade --prune` would delete
    #[arg(long)]
    pub prune: bool,
    /// Also show the steps that this flag adds to `mqctl upgrade`
    #[arg(long)]
    pub enable_feature_flags: bool,
    /// Exit with 2 if the plan contains changes
    #[arg(long)]
    pub detailed_exitcode: bool,
}

pub(crate) fn run(args: &PlanArgs, context: &Context) -> Result<ExitCode> {
    let opt_ins =
        OptIns { prune: args.prune, feature_flags: args.enable_feature_flags, ..OptIns::default() };
    let plan = install::prepare(args.name.as_deref(), None, opt_ins, context)?.plan;

    if context.json() {
        output::print_json(&plan.to_json());
    } else {
        output::print_result(plan.page());
        if !plan.steps.is_empty() {
            output::print_next_command(command_to_run(&plan, args, context));
        }
    }

    if args.detailed_exitcode && plan.changes() {
        return Ok(ExitCode::ChangesFound);
    }
    Ok(ExitCode::Success)
}

fn command_to_run(plan: &Plan, args: &PlanArgs, context: &Context) -> Command {
    let mut command = mqctl![plan.command].args(&args.name);

    let is_upgrade = plan.command == "upgrade";
    if is_upgrade && args.prune {
        command = command.args(["--prune"]);
    }
    if is_upgrade && args.enable_feature_flags {
        command = command.args(["--enable-feature-flags"]);
    }
    if let Some(file) = &context.globals.profile {
        command = command.args(["--profile", &*file.to_string_lossy()]);
    }
    command
}
