//! Keeps the copy of the profile and the booted image tag on mqctl's Secret up to date.

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Action, Impact, Step, Task, Verb};
use crate::kube::annotations::PROFILE;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::{ClusterState, ProfileMismatch};
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::{Release, record};
use crate::system::process::StdinPart;
use crate::text::printable::one_line;

/// Returns a step that updates an outdated copy. The first copy is written along with the Secret.
pub(crate) fn update(release: &Release, state: &ClusterState) -> Option<Step> {
    let recorded = state.secret_annotations.profile.as_ref()?;
    let current = record::encode(&release.profile);
    if *recorded == current {
        return None;
    }

    let step = Step::new(
        Impact::Additive,
        Verb::RECORD,
        "the profile",
        "so the file can be restored if it's lost",
    )
    .action(RecordProfile { patch: json!({"metadata": {"annotations": {PROFILE: current}}}) })
    .internal();

    if state.owning_profile(&release.profile).is_some() {
        return Some(step);
    }
    let owner = one_line(&release.profile.name);
    Some(step.record(&release.target, move |journal| journal.profile = Some(owner.clone())))
}

/// This is bookkeeping that a plan doesn't show, so it takes a single request instead of a process.
/// Its operation is the equivalent command, which gives the engine the permission and the owner to
/// check.
#[derive(Debug)]
struct RecordProfile {
    patch: Value,
}

impl Task for RecordProfile {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        vec![kubectl::patch_secret(target, &names.secret, StdinPart::Text(self.patch.to_string()))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let secret = Kind::Secret.named(&run.plan.names.secret);
        let patched = run.context.tools.api(&run.plan.target).merge(&secret, &self.patch);
        patched.map_err(|error| error.failure("kubectl patch"))?;
        Ok(())
    }
}

/// Hands the release over to a profile with another name. Only a deploy does this, and only once it
/// has worked, so that confirming one command in the wrong cluster doesn't clear the way for more.
pub(crate) fn switch(release: &Release, state: &ClusterState) -> Option<Step> {
    let ProfileMismatch { owner, used, .. } = state.profile_mismatch(&release.profile)?;

    let detail = format!("the release will no longer belong to `{owner}`");
    let step = Step::changes(Verb::SWITCH, format!("to profile `{used}`"), detail)
        .record(&release.target, move |journal| journal.profile = Some(used.clone()));
    Some(step)
}

/// Records that the profile's image has booted on the volumes.
pub(crate) fn record_boot(change: &ReleaseChange<'_>) -> Action {
    let Release { profile, target, names } = change.release;
    Action::Do(kubectl::record_boot(target, &names.secret, &profile.image.tag))
}
