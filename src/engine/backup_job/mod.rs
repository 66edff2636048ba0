//! Keeps a plan from ending the scheduled backups. Their job runs the mqctl in `backup.image`,
//! which refuses a journal in a newer format than its own.

use anyhow::Result;
use serde_json::Value;

use super::{LeaseRequest, Plan, Step, StepId, Verb, backlog};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::engine::pod_template::PodTemplate;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::journal::FORMAT;
use crate::live::refusals::refusal;
use crate::live::state::ClusterState;
use crate::live::state::backup::BackupJob;
use crate::profile::Release;
use crate::text::{Text, mqctl, text};
use image_test::ImageTest;

mod image_test;

/// A release's job, as long as nothing has written its journal in today's format.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct UnprovenJob {
    /// Null if the `CronJob` wasn't read.
    pod_template: Value,
    /// The image that a deploy gives it. `None` if a deploy removes the schedule.
    next_image: Option<String>,
}

impl UnprovenJob {
    pub(super) fn find(release: &Release, state: &ClusterState) -> Option<Self> {
        let has_job = state.backup_job.is_some()
            || (state.secret_annotations.backup_schedule.is_some() && !state.is_backup_job_absent);
        if !has_job || !state.stored_journal.predates_format() {
            return None;
        }

        let settings = &release.profile.backup;
        let job = state.backup_job.as_ref();
        Some(Self {
            pod_template: job.map(BackupJob::pod_template).cloned().unwrap_or_default(),
            next_image: settings.schedule.as_ref().and(settings.image.clone()),
        })
    }

    /// Whether a deploy removes the job, or gives it another image.
    fn is_replaced_by_deploy(&self) -> bool {
        let pod = PodTemplate::of(&self.pod_template).spec;
        let current = pod.containers.first().and_then(|container| container.image.as_deref());
        self.next_image.as_deref().is_none_or(|next| current.is_some_and(|it| it != next))
    }
}

/// # Errors
/// The plan would leave a job with a journal that it may not be able to read.
pub(super) fn check(context: &Context, plan: &mut Plan) -> Result<()> {
    let Some(request) = plan.lease_request().cloned() else { return Ok(()) };
    let operation = context.operation.as_ref();
    let must_go_ahead = is_repair(plan, &request, operation);

    if let Some(other) = request.additional.as_ref().filter(|it| it.claim.unproven_job.is_some()) {
        return Err(old_image(&other.target).into());
    }
    let Some(job) = request.unproven_job else { return Ok(()) };
    if matches!(operation, Some(OperationKind::Delete | OperationKind::Purge)) {
        return Ok(());
    }

    if operation.is_some_and(OperationKind::deploys) && job.is_replaced_by_deploy() {
        if let Some(image) = job.next_image.filter(|_| !must_go_ahead) {
            let detail = format!("it has to read journal format {FORMAT}");
            let test = Step::changes(Verb::TEST, "`backup.image`", detail)
                .id(StepId::TRIAL)
                .done("The new `backup.image` can read the journal")
                .action(ImageTest { pod_template: job.pod_template, image });
            plan.begin_with([test]);
        }
    } else if must_go_ahead {
        plan.warnings.push(text![
            format!(
                "this writes journal format {FORMAT}, so scheduled backups will fail if their mqctl \
                 is older. Afterward, update `backup.image` and run: "
            ),
            mqctl!["upgrade", request.profile]
        ]);
    } else {
        return Err(old_image(&plan.target).into());
    }
    Ok(())
}

/// An unfinished operation counts, because it may block the upgrade that replaces the image.
fn is_repair(plan: &Plan, request: &LeaseRequest, operation: Option<&OperationKind>) -> bool {
    use OperationKind::{Rebuild, Recover, Restore};

    let is_unfinished =
        request.unfinished.is_some() && !operation.is_some_and(OperationKind::deploys);
    is_unfinished
        || request.abandons
        || plan.starts_from_outage
        || plan.running_pods.is_empty()
        || backlog::is_repair(plan)
        || matches!(operation, Some(Recover | Restore | Rebuild))
}

fn old_image(target: &Target) -> Failure {
    let name = BackupJob::name(&target.release);
    let message = format!(
        "this would write journal format {FORMAT}, and the scheduled backups of `{}` haven't run an \
         mqctl that can read it",
        target.release
    );

    let run_once = target.kubectl(&[
        "create",
        "job",
        &format!("{name}-now"),
        &format!("--from=cronjob/{name}"),
    ]);
    refusal(ErrorCode::Backup, &message)
        .hint(update_image())
        .hint(run_once.comment("if it's up to date already, one backup shows that"))
}

fn update_image() -> Text {
    "set `backup.image` to an image of this mqctl, as part of the same change or in an upgrade first"
        .into()
}
