//! Gives up a recovery that cannot finish because of another problem, such as an image that no registry has any more,
//! or a memory limit. Only then can an upgrade apply a corrected profile. Pure.

use super::{Recovery, RecoveryInput};
use crate::error::Failure;
use crate::plan::{Action, Impact, Plan, Step};
use crate::recovery::strategy::{Strategy, evaluate};

/// Plans to revert what an interrupted recovery has changed. All brokers start, and the plan does not wait for them.
///
/// # Errors
/// As `recover`.
pub fn abandon(input: &RecoveryInput<'_>) -> Result<Plan, Failure> {
    let recovery = Recovery::new(input)?;
    let mut steps: Vec<Step> = recovery.restored_secrets()?.into_iter().collect();
    if input.noted.is_some() {
        steps.extend(recovery.disable_chart_force_boot(recovery.together()));
        steps.retain(|step| !step.actions.iter().all(|action| matches!(action, Action::Wait(_))));
    }
    steps.push(recovery.forget_note());
    let loss = loss(input);
    for step in steps.iter_mut().filter(|_| loss.is_some()) {
        step.impact = Impact::Destructive;
    }
    let name = &input.release.profile.name;
    Ok(Plan {
        summary: "abandon the interrupted recovery".to_owned(),
        warnings: loss.into_iter().collect(),
        next_steps: vec![format!("the recovery is abandoned.   mqctl doctor {name}     mqctl upgrade {name}")],
        ..recovery.plan(steps)
    })
}

/// Returns a warning if data may be lost because brokers that were held back start with the others.
fn loss(input: &RecoveryInput<'_>) -> Option<String> {
    let why = evaluate(Strategy::Together, input.evidence, None).details.err()?;
    let starts = input.noted.is_some() && !input.evidence.healthy();
    starts.then(|| format!("all brokers start at once, which can lose data: {why}"))
}
