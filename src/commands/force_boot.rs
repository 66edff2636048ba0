//! `mqctl force-boot NAME`

use anyhow::{Error, Result};

use super::recover::{SelectedStrategy, carry_out, select_requested, show_evidence, strategies};
use crate::cli::force_boot::{ForceBoot, MethodChoice};
use crate::cluster::permissions::RECOVER_PERMISSIONS;
use crate::context::Context;
use crate::doctor::outage::Outage;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::preconditions::require_started;
use crate::plan::recover::start_first::ForceBootMethod;
use crate::recovery::strategy::{Strategy, StrategyOption, recommended};
use crate::terminal::output;

pub(crate) fn run(args: &ForceBoot, context: &Context) -> Result<ExitCode> {
    let via = via(args, context)?;
    let mut outage = Outage::read(context, args.name.as_deref(), !args.no_helper_pods, &RECOVER_PERMISSIONS)?;
    require_started(&outage.release.profile, &outage.state)?;
    outage.read_volumes(context, false)?;
    let options = strategies(&outage, args.node.as_deref());
    show_evidence(context, &outage, &options, false)?;
    let requested = select_requested(&outage, Strategy::ForceBoot, args.node.as_deref(), via);
    // If the user cannot confirm, the reason for the refusal helps more than a plan that is not carried out.
    let chosen = requested
        .or_else(|refused| if context.can_confirm() { select_safer(&options, refused) } else { Err(refused) })?;
    carry_out(context, &mut outage, &chosen, "force-boot")
}

/// Selects a less harmful strategy if one is allowed, because the user wants a running cluster.
fn select_safer(options: &[StrategyOption], refused: Error) -> Result<SelectedStrategy> {
    let Some(option) = recommended(options) else { return Err(refused) };
    let Ok(way) = option.details.clone() else { return Err(refused) };
    let why = options
        .iter()
        .find(|option| option.strategy == Strategy::ForceBoot)
        .and_then(|option| option.details.as_ref().err());
    let why = why.map_or_else(|| refused.to_string(), |why| format!("a force boot is refused: {why}"));
    output::print_status(&format!("{why}\ninstead: {} ({})\n", option.title(), option.risk));
    Ok(SelectedStrategy::new(option.strategy, way))
}

fn via(args: &ForceBoot, context: &Context) -> Result<ForceBootMethod> {
    match args.via {
        MethodChoice::Live => Ok(ForceBootMethod::Live),
        MethodChoice::File => Ok(ForceBootMethod::File),
        MethodChoice::StatefulSet => Ok(ForceBootMethod::StatefulSet),
        MethodChoice::Chart => match context.load(args.name.as_deref())?.profile.force_boot_key() {
            Ok(_) => Ok(ForceBootMethod::Chart),
            Err(why) => {
                let name = args.name.as_deref().unwrap_or("NAME");
                let failure = Failure::before_changes(ExitCode::Usage, why);
                Err(failure.hint(format!("mqctl force-boot {name} --via live")).into())
            }
        },
    }
}
