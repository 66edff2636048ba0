//! Checks that data survives when pods are deleted, and that their replacements can start.

use std::sync::Arc;

use anyhow::Result;
use serde_json::json;

use crate::context::Context;
use crate::diagnosis::forecast::data_in_pods::DataInPods;
use crate::engine::{Danger, Guard, Loss, Step};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::references::{self, Planned};
use crate::live::refusals::refusal;
use crate::profile::Release;
use crate::text::Text;

/// The fields of a StatefulSet's `persistentVolumeClaimRetentionPolicy`.
pub(super) const WHEN_SCALED: &str = "whenScaled";
pub(super) const WHEN_DELETED: &str = "whenDeleted";

/// Refuses an operation that would make Kubernetes delete the volumes. `events` are the retention
/// policy fields that the operation triggers.
pub(super) fn require_retained_volumes(live: &Live, events: &[&str]) -> Result<(), Failure> {
    let Some(message) =
        live.stateful_set_spec().and_then(|spec| deletion(live.target(), spec, events))
    else {
        return Ok(());
    };

    let policy: serde_json::Map<_, _> =
        events.iter().map(|event| ((*event).to_owned(), json!("Retain"))).collect();
    let patch = json!({"spec": {"persistentVolumeClaimRetentionPolicy": policy}}).to_string();

    let target = live.target();
    let hint = target.kubectl(&["patch", "statefulset", &target.stateful_set, "--patch", &patch]);
    Err(refusal(ErrorCode::Retention, &message).hint(hint))
}

/// Returns an error message if any of these events makes Kubernetes delete the volumes.
pub(super) fn deletion(target: &Target, spec: &StatefulSetSpec, events: &[&str]) -> Option<String> {
    let event = events.iter().find(|event| spec.deletes_claims(event))?;
    Some(format!(
        "Kubernetes would delete the volumes of `{}` when its brokers stop (`{event}: Delete`)",
        target.release
    ))
}

/// Refuses to delete pods if the brokers would come back without their data. `action` is the
/// subject of a sentence, such as "a stop".
pub(super) fn require_persistent_data(live: &Live, action: &str) -> Result<(), Failure> {
    refuse(DataInPods::find(live, live.release()), live, action)
}

/// Like [`require_persistent_data`], for an operation that keeps the pods. It accepts a deleted claim,
/// because a backup is the way to save its data.
pub(super) fn require_volumes(live: &Live, action: &str) -> Result<(), Failure> {
    refuse(DataInPods::by_template(live, live.release()), live, action)
}

/// Makes a step that deletes pods destructive if the brokers would come back without their data.
/// This is for operations that can't refuse, because they may be the only way out.
pub(crate) fn announce_lost_data(live: &Live, mut step: Step) -> Step {
    let Some(DataInPods { reason, .. }) = DataInPods::find(live, live.release()) else {
        return step;
    };

    let effect = Text::from(format!(
        "`{}` {reason}, so each deleted pod will lose its messages, queues and users",
        live.target().release
    ));
    if !step.effects.contains(&effect) {
        step.effects.push(effect);
    }
    step.add_danger(Danger::DeletesData);
    step.loses([Loss::Everything])
}

fn refuse(problem: Option<DataInPods>, live: &Live, action: &str) -> Result<(), Failure> {
    let Some(DataInPods { code, reason, fix }) = problem else { return Ok(()) };
    let message =
        format!("`{}` {reason}, and {action} would delete the pods", live.target().release);
    Err(refusal(code, &message).hint(fix))
}

/// Refuses to delete pods whose replacements couldn't start because they refer to a Secret or other
/// object that no longer exists.
#[derive(Debug)]
pub(crate) struct ReferenceGuard {
    release: Release,
    spec: Option<StatefulSetSpec>,
    planned: Planned,
}

impl ReferenceGuard {
    pub(super) fn new(live: &Live) -> Arc<Self> {
        Self::with(live, live.release(), Planned::default())
    }

    /// For a plan that writes this release's own Secrets before any pod starts.
    pub(crate) fn with_own_secrets(live: &Live, release: &Release) -> Arc<Self> {
        Self::with(live, release, Planned::by_deploy(release, &[], &[]))
    }

    fn with(live: &Live, release: &Release, planned: Planned) -> Arc<Self> {
        let spec = live.stateful_set_spec().cloned();
        Arc::new(Self { release: release.clone(), spec, planned })
    }
}

impl Guard for ReferenceGuard {
    fn check(&self, context: &Context) -> Result<Vec<Text>> {
        let Some(spec) = &self.spec else { return Ok(Vec::new()) };

        let report = references::check(&context.tools, &self.release.target, spec, &self.planned)?;
        match report.refusal(&self.release) {
            Some(failure) => Err(failure.into()),
            None => Ok(Vec::from_iter(report.warning().map(Text::from))),
        }
    }
}
