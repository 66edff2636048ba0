//! `mqctl plan NAME`: shows the plan of `install` or `upgrade` without carrying it out

use anyhow::Result;

use crate::cli::PlanArgs;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::OptIns;
use crate::terminal::shell;
use crate::terminal::{command_name, output};

pub(crate) fn run(args: &PlanArgs, context: &Context) -> Result<ExitCode> {
    let opt_ins = OptIns { prune: args.prune, feature_flags: args.enable_feature_flags, ..OptIns::default() };
    let plan = super::install::prepare(args.name.as_deref(), None, opt_ins, context)?.plan;
    output::print_result(&if context.json() { output::to_json_text(&plan.to_json()) } else { plan.to_text() });
    if !plan.steps.is_empty() && !context.json() {
        let file = context.globals.profile.as_ref().map(|path| path.to_string_lossy());
        let mut words = vec!["mqctl", plan.verb];
        words.extend(args.name.as_deref());
        words.extend((args.prune && plan.verb == "upgrade").then_some("--prune"));
        words.extend((args.enable_feature_flags && plan.verb == "upgrade").then_some("--enable-feature-flags"));
        if let Some(file) = file.as_deref() {
            words.extend(["--profile", file]);
        }
        output::print_next_command(&command_name::localize(&shell::join(words)));
    }
    Ok(if args.detailed_exitcode && plan.changes() { ExitCode::ChangesFound } else { ExitCode::Success })
}
