//! Keeps the copy of the profile on mqctl's Secret up to date.

use serde_json::json;

use crate::engine::{Impact, Step};
use crate::kube::annotations::PROFILE;
use crate::kube::kubectl;
use crate::live::state::ClusterState;
use crate::profile::{Release, record};
use crate::system::process::StdinPart;

/// Returns the step that replaces another record. The first one is written with the Secret itself.
pub(crate) fn update(release: &Release, state: &ClusterState) -> Option<Step> {
    let recorded = state.secret_annotations.profile.as_ref()?;
    let current = record::encode(&release.profile);
    if *recorded == current {
        return None;
    }

    let patch = json!({"metadata": {"annotations": {PROFILE: current}}}).to_string();
    let step = Step::new(Impact::Additive, "record the profile", "a lost file can be restored")
        .run(kubectl::patch_secret(&release.target, &release.names.secret, StdinPart::Text(patch)))
        .done("profile recorded");
    Some(step)
}
