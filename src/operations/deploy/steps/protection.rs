//! Records `protected: true` on mqctl's Secret, which lives as long as the volumes. The protection
//! then applies to every profile for the release, even a copy without that line.

use crate::engine::{Impact, Step, Verb};
use crate::kube::annotations::PROTECTED;
use crate::kube::kubectl;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::text::{Text, text};

/// The step that records the protection. It must run after the Secret exists.
pub(crate) fn record(release: &Release, state: &ClusterState) -> Option<Step> {
    if !release.profile.protected || state.secret_annotations.is_protected {
        return None;
    }

    let step = Step::new(
        Impact::Additive,
        Verb::PROTECT,
        "the release",
        "deleting data will require a terminal",
    )
    .run(kubectl::annotate_secret(&release.target, &release.names.secret, PROTECTED, "true"));
    Some(step)
}

/// A profile can't lift the protection. Otherwise a single `upgrade --yes` with a stray copy would.
pub(crate) fn warning(release: &Release, state: &ClusterState) -> Option<Text> {
    if release.profile.protected || !state.secret_annotations.is_protected {
        return None;
    }

    let lift = kubectl::remove_annotation(&release.target, &release.names.secret, PROTECTED);
    let warning =
        format!("`{}` is protected, even though this profile doesn't say so", release.name());
    Some(text![warning, "; to lift the protection, run: ", lift.command()])
}
