//! Plans the switch, or what an interrupted run has left of it.

use std::sync::Arc;

use anyhow::Result;
use serde_json::{Value, json};

use super::helm_history::clear_pending;
use super::kept_objects::KeptObjects;
use super::way_back::OldRevision;
use super::{Switch, preconditions};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::forecast::lint;
use crate::engine::regression::{self, Judge, Verdict};
use crate::engine::report::ready_line;
use crate::engine::{Action, Condition, Deploy, Plan, Step, StepId, Verb, chart_review};
use crate::helm::HelmRelease;
use crate::kube::annotations::{BOOTED_TAG, PROFILE};
use crate::kube::kubectl;
use crate::live::Live;
use crate::live::journal::{ChartSwitch, Operation};
use crate::live::preview::render::chart_values;
use crate::live::state::IMAGE_TAG;
use crate::live::stored_revision::{Approval, Concern};
use crate::operations::backup::schedule;
use crate::operations::brokers::shutdown::{Shutdown, shut_down};
use crate::operations::brokers::{login, start};
use crate::operations::definitions::backup;
use crate::operations::deploy::omission::Omission;
use crate::profile::helm::expected_digest;
use crate::profile::{Profile, Release, record};
use crate::system::process::StdinPart;
use crate::text::printable::one_line;
use crate::text::{mqctl, text};

pub(crate) struct SwitchInput<'a> {
    pub(crate) switch: &'a Switch<'a>,
    pub(crate) record: &'a ChartSwitch,
    pub(crate) old: &'a OldRevision,
    pub(crate) omissions: &'a [Omission],
    /// Replaces the profile's file.
    pub(crate) write_profile: Step,
}

/// # Errors
/// Kubernetes would delete the volumes, or one of the old chart's objects can't be read.
pub(crate) fn plan(context: &Context, input: &SwitchInput<'_>) -> Result<Plan> {
    let Switch { live, new, next, .. } = *input.switch;
    let Release { profile, target, names } = new;
    let timeout = context.timeout_or(profile.timeouts.boot);

    let mut steps = Vec::new();
    if live.runs_other_chart_intact() {
        let file = backup::file(context, target)?;
        steps.push(backup::precautionary_step(target, &target.first_pod(), file));
    }
    steps.push(begin(input));

    // The new profile was drafted from Helm's record, so only the old one can vouch for it.
    let approval = Approval::of(live.release());
    let review = chart_review::review_rollback(context, target, Some(input.record.revision));
    let concerns = approval.concerns(context, Some(&review?));

    let mut write_profile = input.write_profile.clone();
    let values = chart_values(profile, live);
    if is_deployed(live, &values) {
        steps.extend(start::withdraw_announcement(live));
        write_profile = announce(write_profile, input.omissions.iter());
    } else {
        steps.extend(replace_chart(context, input, &values)?);
    }

    let (object, detail) = start::describe_boot(&[], names, timeout);
    let boot = Step::reads(Verb::WAIT_FOR, object, detail).wait(Condition::AllReady);
    steps.push(boot.done(start::brokers_ready(profile.replicas)));
    steps.push(login::log_in(new).action(compare_service(new.clone())));

    // Until the data is accounted for, everything still describes the old chart.
    let mut last = vec![write_profile];
    if live.backup_job.is_some() {
        last.extend(schedule::apply(new, live, next.objects()));
    }
    last.push(finish(new));
    steps.extend(last.into_iter().map(|step| step.id(StepId::COMMIT)));

    let mut rollback = "Automatic if the new brokers don't serve, or data is missing";
    if !concerns.is_empty() {
        rollback = "Not automatic, because the old revision needs a review";
        steps.insert(0, warn_of_review(input.record.revision, profile, concerns));
    }

    let image = &profile.image;
    let mut plan = Plan {
        summary: format!("Switch to the built-in chart with {}:{}", image.repository, image.tag),
        operation: Some(OperationKind::SwitchChart),
        fallback: Some(Arc::new(input.old.clone())),
        approval,
        live_risks: lint::of_profile(new, next.objects()),
        next_steps: vec![ready_line(target), text!["Next: ", mqctl!["status", profile.name]]],
        ..Plan::new("migrate", new, live, steps)
    };
    plan.notes.explanations.extend([
        ("Unchanged", "Volumes, node names, credentials, addresses and RabbitMQ version".into()),
        ("Rollback", rollback.into()),
    ]);
    Ok(plan)
}

fn warn_of_review(revision: u64, profile: &Profile, concerns: Vec<Concern>) -> Step {
    let object = format!("revision {revision}");
    let mut step = Step::reads(Verb::CHECK, object, "going back would do more than the profile");
    step.needs_release_name = Some("this switch couldn't go back by itself");
    step.warnings.push(text![
        "Helm's record may be forged, or just out of date; to do without it, run: ",
        preconditions::side_by_side(profile)
    ]);

    for concern in concerns {
        match concern {
            Concern::Grants(privilege) => step.privileges.push(privilege),
            other => step.effects.push(format!("Review: {other}").into()),
        }
    }
    step.listed()
}

/// Whether an earlier run got as far as starting all brokers with these values.
fn is_deployed(live: &Live, values: &Value) -> bool {
    let Some(set) = &live.stateful_set else { return false };

    live.release.get().is_some_and(HelmRelease::deployed)
        && set.values_digest.as_deref() == expected_digest(values)
        && set.replicas == live.size()
}

fn replace_chart(context: &Context, input: &SwitchInput<'_>, values: &Value) -> Result<Vec<Step>> {
    let Switch { live, new, .. } = *input.switch;
    let kept = KeptObjects::fetch(&context.tools, input.switch)?;

    let helm = Step::changes(Verb::SWITCH, "the Helm release", "to the built-in chart");
    let mut helm = announce(helm, kept.risk().iter().chain(input.omissions));
    if live.release.get().is_some_and(HelmRelease::pending) {
        helm = helm.then(|run| clear_pending(run));
    }

    let chart = new.profile.chart_source(&context.cache()?);
    let deploy =
        Deploy::of_profile(new, live, &chart, values).switching_charts(kept.titles.clone());

    let mut steps = kept.steps(&new.target);
    steps.extend(shut_down(live, &Shutdown::Redeploy)?);
    steps.push(helm.deploy(deploy));
    Ok(steps)
}

fn announce<'a>(mut step: Step, omissions: impl Iterator<Item = &'a Omission>) -> Step {
    for omission in omissions {
        let label = if omission.needs_review() { "Review" } else { "Note" };
        step.effects.push(format!("{label}: {}", one_line(&omission.text)).into());
        if omission.needs_review() {
            step.needs_release_name = Some("this switch has risks to review");
        }
    }
    step
}

fn begin(input: &SwitchInput<'_>) -> Step {
    let Switch { live, new, .. } = *input.switch;

    let (new, record) = (new.clone(), input.record.clone());
    let measures = live.runs_other_chart_intact();

    let step = Step::changes(Verb::RECORD, "the switch", "so that it can be resumed").internal();
    step.then(move |run| {
        let mut record = record.clone();
        if measures {
            record.before =
                regression::measure(&run.context.tools, &new, &new.names.pods, run.secrets)?;
        }

        let operation = Operation::SwitchChart(record);
        run.record(new.name(), &|journal| journal.operation = Some(operation.clone()))
    })
}

fn finish(new: &Release) -> Step {
    let Release { profile, target, names } = new;
    let tag = &profile.image.tag;
    let annotations = json!({IMAGE_TAG: tag, BOOTED_TAG: tag, PROFILE: record::encode(profile)});
    let patch = StdinPart::Text(json!({"metadata": {"annotations": annotations}}).to_string());

    Step::changes(Verb::FINISH, "the switch", "records the new image and profile")
        .run(kubectl::patch_secret(target, &names.secret, patch))
        .record(target, |journal| {
            journal.size_before_shutdown = None;
            journal.orderly_shutdown = None;
        })
        .internal()
}

/// Fails if a new broker serves worse than the one it replaced.
fn compare_service(release: Release) -> Action {
    Action::call(move |run| {
        let journal = run.journal();
        let Some(switch) = journal.chart_switch() else { return Ok(()) };
        let ChartSwitch { before, intended, .. } = switch;
        let judge = Judge { release: &release, before, intended };

        for pod in release.names.pods.iter().filter(|pod| before.contains_key(*pod)) {
            if let Verdict::Worse(regression) = judge.verdict(run, pod, None)? {
                return Err(regression.failure.into());
            }
        }
        Ok(())
    })
}
