//! The move from Mnesia to Khepri, which RabbitMQ can't resume if a broker stops in the middle.
//! `mqctl_khepri_migration.erl` explains what's left behind.

use anyhow::Result;

use super::next_revision::NextRevision;
use super::request::ChangeRequest;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Condition, Plan, Step, Task, Verb};
use crate::error::Failure;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::journal::DeployOptions;
use crate::live::state::PodState;
use crate::operations::brokers::stuck_pods;
use crate::rabbitmq::membership::{keep_retained_messages, settle_khepri_migration};
use crate::text::mqctl;

/// Adds commands that may start the migration to a step.
pub(super) fn migrate(step: Step, target: &Target, enable_flags: Vec<Op>) -> Step {
    let keep_retained = keep_retained_messages().op(target, &target.first_pod());

    // Checking at planning time isn't enough, because a second attempt destroys the metadata.
    step.run(settle_khepri_migration().op(target, &target.first_pod()))
        .run(keep_retained.clone())
        .action(Migrate(enable_flags))
        .run(keep_retained)
        .effects([
            "The metadata will move from Mnesia to Khepri, and can't be moved back",
            "If a broker stops during the move, you may need a backup",
        ])
}

/// Plans to clean up after an interrupted migration, if a broker reports one.
pub(super) fn settle(request: &ChangeRequest<'_>, next: &NextRevision) -> Option<Plan> {
    let ChangeRequest { release, state, .. } = *request;
    let (pod, _) = next.answers.iter().find(|(_, answer)| {
        answer.as_ref().is_ok_and(|status| status.has_interrupted_migration == Some(true))
    })?;
    let settle = settle_khepri_migration().op(&release.target, pod);

    // The first call fails while brokers are missing, but it's what lets them boot.
    let crashed = state.pods.iter().filter(|pod| matches!(pod.state, PodState::Crashed(_)));
    let crashed: Vec<String> = crashed.map(|pod| pod.name.clone()).collect();
    let detail = "finishes it if its copy is complete, and otherwise undoes it";
    let step = Step::changes(Verb::REPAIR, "the move to Khepri", detail).try_run(settle.clone());
    let step = stuck_pods::delete(state, step, &crashed).wait(Condition::AllReady).repeat(settle);

    Some(Plan {
        summary: "Repair the interrupted move to Khepri, then upgrade in a second plan".to_owned(),
        ..Plan::new(request.operation.command_name(), release, state, vec![step])
    })
}

#[derive(Debug)]
struct Migrate(Vec<Op>);

impl Task for Migrate {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        self.0.clone()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let result = self.0.iter().try_for_each(|op| run.require(op.command()).map(drop));
        let Err(mut error) = result else { return Ok(()) };

        run.report.is_half_done = true;
        if let Some(failure) = error.downcast_mut::<Failure>() {
            let options = run.plan.deploy_options.iter().flat_map(DeployOptions::args);
            let resume = mqctl!["upgrade", run.plan.profile_name()].args(options);
            failure.hints = vec![
                resume.comment("repairs the move to Khepri, and continues"),
                "don't enable `khepri_db` by hand now; that can delete all metadata".into(),
            ];
        }
        Err(error)
    }
}
