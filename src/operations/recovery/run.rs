//! Carries out a recovery strategy, or abandons an interrupted one.

use anyhow::Result;

use super::deployed_chart::DeployedChart;
use super::outage::{Outage, OutageQuery};
use super::selected_strategy::SelectedStrategy;
use super::start_first::ForceBootMethod;
use super::{volume_reader, way_forward};
use crate::context::Context;
use crate::diagnosis::outage::strategy::{Strategy, tried};
use crate::engine::{Impact, journal};
use crate::error::exit_code::ExitCode;
use crate::helm;
use crate::kube::objects::pod::Pod;
use crate::live::credentials;
use crate::live::journal::TimedOutStrategy;
use crate::live::observe::permissions::RECOVER_PERMISSIONS;
use crate::live::state::Existence;
use crate::operations::backup::offer;
use crate::operations::definitions::export_first;
use crate::operations::pending_release;
use crate::profile::Release;
use crate::system::process::Program;
use crate::system::secret::SecretStore;
use crate::system::timestamp::Timestamp;
use crate::text::{Text, mqctl, text};
use crate::ui::output;

/// Plans the recovery and runs it. `command` is the command that the user typed.
pub(crate) fn run_recovery(
    context: &Context,
    mut outage: Outage,
    selected: &SelectedStrategy,
    command: &'static str,
) -> Result<ExitCode> {
    // Only these two don't start the newer data with the template's image.
    let keeps_image = !matches!(selected.strategy, Strategy::Replace | Strategy::Repair);
    if let Some(image) = outage.older_image().filter(|_| keeps_image && !selected.abandons) {
        let message = format!("cannot use the `{}` strategy: {image}", selected.strategy.word());
        return Err(way_forward::refusal(context, &outage, message).into());
    }

    let mut local = credentials::local(context, &outage.release.profile)?;
    credentials::postpone_password_rotation(&mut local, &mut outage.state);
    let mut secrets =
        credentials::check_against_cluster(local, &outage.release.profile, &mut outage.state)?
            .secrets;

    let (chart, chart_warning) = fetch_chart(context, &mut outage, selected, &secrets)?;
    let mut plan = outage
        .plan(selected, command, chart.as_ref())
        .map_err(|failure| way_forward::add_hints(context, &outage, failure))?;
    plan.warnings.extend(chart_warning);
    plan.begin_with(volume_reader::delete_leftovers(&plan.target, &outage.state));
    if plan.impact().is_destructive() {
        let serving = outage.readings.evidence.nodes.iter().filter(|node| node.runs);
        let pods: Vec<&str> = serving.map(|node| node.pod.as_str()).collect();
        export_first::if_possible(context, &outage.release.target, &pods)?.begin(&mut plan);
        if outage.state.journal.given_up.is_empty() {
            plan.warnings.extend(offer::restore_instead(&outage.release, &outage.state));
        }
    }

    // One confirmation also covers the replacement of saved readings from an earlier outage.
    let save = outage.plan_to_save_readings();
    if save.impact() > Impact::Additive {
        plan.begin_with(save.steps);
    }

    let outcome = context.run_plan(plan.with_secrets(&mut secrets))?;
    remember_outcome(context, &outage, selected, outcome);

    let is_finished = outcome.is_done() || outcome == ExitCode::PartialFailure;
    if !is_finished && !context.globals.dry_run {
        let recover = mqctl!["recover", outage.release.profile.name];
        output::print_status(text!["To finish the recovery: ", recover]);
        if let Some(line) = if_volumes_are_gone(&outage, selected) {
            output::print_status(line);
        }
    }
    Ok(outcome)
}

/// Without its pod, as after a scale-down, nothing shows that a given-up broker's volume is out of
/// reach until a helper pod fails to mount it.
fn if_volumes_are_gone(outage: &Outage, selected: &SelectedStrategy) -> Option<Text> {
    let Outage { release, state, helper_pods, .. } = outage;
    let has_no_pod = |name: &String| state.pods.iter().all(|pod| pod.name != *name);
    let is_unknown = *helper_pods && state.journal.given_up.iter().any(has_no_pod);

    let name = &release.profile.name;
    let replace = mqctl!["recover", name, "--strategy", "replace", "--no-helper-pods"];
    (is_unknown && selected.strategy == Strategy::Replace)
        .then(|| text!["If the old volumes are gone for good, delete their claims: ", replace])
}

/// Abandons an interrupted recovery.
pub(crate) fn abandon(context: &Context, name: Option<&str>) -> Result<ExitCode> {
    let query =
        OutageQuery { name, helper_pods: true, permissions: &RECOVER_PERMISSIONS, discarded: None };
    let outage = Outage::read(context, query)?;
    let Some(interrupted) = outage.recovery_in_progress() else { return Ok(ExitCode::Success) };

    // Only a survivor's fence may be left to show this.
    if !outage.state.journal.given_up.is_empty() {
        return Err(outage.state.given_up_refusal(&outage.release.profile).into());
    }

    let outage = outage.with_volumes(context, "abandon", true)?;
    let selected = SelectedStrategy { abandons: true, ..interrupted.into() };
    run_recovery(context, outage, &selected, "abandon")
}

/// Adds the Helm release to the state, and fails if Helm is changing it.
fn fetch_helm_release(context: &Context, outage: &mut Outage) -> Result<()> {
    context.tools.require_installed(&Program::Helm)?;
    let reply = context.tools.run(&helm::list(&outage.release.target))?;
    outage.state.release = Existence::read(helm::read_list(&reply)?);

    pending_release::require_no_running_helm(&outage.release, &outage.state, context.now())?;
    Ok(())
}

/// Returns the chart if the recovery switches its force boot value. If Helm might change anything
/// else, returns a warning instead, and the recovery only uses the StatefulSet.
fn fetch_chart(
    context: &Context,
    outage: &mut Outage,
    selected: &SelectedStrategy,
    secrets: &SecretStore,
) -> Result<(Option<DeployedChart>, Option<Text>)> {
    let is_switched_on = outage.recovery_in_progress().is_some_and(|note| note.by_chart);
    if selected.force_boot_method != ForceBootMethod::Chart && !is_switched_on {
        return Ok((None, None));
    }
    fetch_helm_release(context, outage)?;

    let reason = match DeployedChart::fetch(context, &outage.state, secrets) {
        Ok(_) if selected.details.repair.is_some() => "it could undo the repair".to_owned(),
        Ok(chart) => return Ok((Some(chart), None)),
        Err(error) => format!("{error:#}"),
    };
    context.stop_if_interrupted()?;

    let consequence = if is_switched_on {
        let upgrade = mqctl!["upgrade", outage.release.profile.name];
        text!["to remove force boot from Helm's values afterward, run: ", upgrade]
    } else {
        Text::from("this plan forces the boot through the StatefulSet instead")
    };
    Ok((None, Some(text!["mqctl won't run Helm, because ", reason, "; ", consequence])))
}

/// Records a strategy that left brokers down, so that the next run knows. Success clears the record.
fn remember_outcome(
    context: &Context,
    outage: &Outage,
    selected: &SelectedStrategy,
    outcome: ExitCode,
) {
    let has_record = outage.state.journal.timed_out_strategy.is_some();
    let timed_out = match outcome {
        ExitCode::TimedOut | ExitCode::PartialFailure
            if selected.strategy != Strategy::GiveUp
                && !is_still_preparing(context, &outage.release) =>
        {
            Some(TimedOutStrategy {
                strategy: selected.strategy,
                attempt: tried::digest(&selected.details, &outage.readings.evidence, &outage.state),
                at: Timestamp(context.now().as_second()),
            })
        }
        _ if outcome.is_done() && has_record && !context.globals.dry_run => None,
        _ => return,
    };

    // An error here must not hide the outcome of the recovery.
    journal::edit(context, &outage.state, |journal| {
        journal.timed_out_strategy.clone_from(&timed_out);
    })
    .ok();
}

/// Whether a helper pod is still there or a broker is still stopping. The strategy hasn't had its
/// chance then, and ruling it out could get one recommended that loses data.
fn is_still_preparing(context: &Context, release: &Release) -> bool {
    let Release { target, names, .. } = release;
    let pods = names.volume_readers.iter().chain(&names.pods);
    let Ok(found) = context.tools.api(target).get_all::<Pod>(pods).require() else { return true };

    found.iter().any(|Pod { metadata, .. }| {
        !names.is_broker_pod(&metadata.name) || metadata.deletion_timestamp.is_some()
    })
}
