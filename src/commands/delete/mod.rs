//! `mqctl delete NAME [--purge]`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::operations::credentials::bindings::Bindings;
use crate::operations::definitions::export_first;
use crate::operations::lifecycle::delete::{plan, suspension_notice};
use crate::operations::migration;
use crate::text::mqctl;
use leftovers::Leftovers;

mod leftovers;

/// Uninstall a release but keep its data
///
/// Stops the brokers one at a time and uninstalls the Helm release. The volumes, credentials Secret
/// and external Service are kept, so `mqctl install` brings the cluster back with its data.
///
/// If a queue with messages could expire in the meantime, you must confirm with the release name.
///
/// With --purge, mqctl saves the definitions, then deletes all of those too, along with the Secrets
/// it created for applications. This can't be undone, so you must type the release name or pass
/// --confirm RELEASE. The profile and its secrets file are always kept.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl delete prodmq                              keep the data
  mqctl delete prodmq --purge                      delete the data too
  mqctl delete prodmq --purge --confirm prodmq     purge without a prompt")]
pub struct DeleteArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Also delete the volumes and the Secret, losing all messages
    #[arg(long)]
    pub purge: bool,
}

pub(crate) fn run(args: &DeleteArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;

    let (mut plan, state) = plan(context, &release, args.purge)?;
    if args.purge {
        let bindings = Bindings { tools: &context.tools, release: &release, state: &state };
        plan.begin_with(bindings.delete_all()?);
    }
    let migration_steps =
        migration::first_steps_of_delete(context, &release, &state, args.purge, &mut plan)?;
    plan.begin_with(migration_steps);
    plan.warnings.extend(suspension_notice(&state));

    if args.purge {
        let leftovers = Leftovers::find(context, &release, &state)?;
        plan.notes.explanations.push(("Keeps", leftovers.summary()));
        plan.next_steps = leftovers.describe();
        plan.warnings.extend(leftovers.warning(&state));
    }

    // Save the definitions if they are about to be lost.
    if args.purge && state.has_existing_data() {
        let hint =
            mqctl!["delete", release.profile.name].comment("after this, --purge skips the export");
        export_first::unless_down(context, state.release(), &state, hint)?.begin(&mut plan);
    } else if state.stateful_set.is_some() && state.claims.is_empty() {
        // Without volumes, the data is in the pods.
        let ready: Vec<&str> = state.ready().collect();
        export_first::if_possible(context, &release.target, &ready)?.begin(&mut plan);
    }

    context.run_plan(&plan)
}
