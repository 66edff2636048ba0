//! Records `protected: true` on mqctl's Secret, which stays as long as the volumes. The protection then holds for every
//! profile of the release, also for a copy without that line.

use super::{Impact, Step};
use crate::cluster::ClusterState;
use crate::profile::Release;
use crate::tools::kubectl::{self, annotations::PROTECTED};

/// The step that records the protection. It must run after the Secret exists.
pub(super) fn record(release: &Release, state: &ClusterState) -> Option<Step> {
    if !release.profile.protected || state.secret_annotations.is_protected {
        return None;
    }
    let step = Step::new(Impact::Additive, "protect the release", "for every profile that names it");
    let call = kubectl::annotate_secret(&release.target, &release.names.secret, PROTECTED, "true");
    Some(step.run(call).done("protection recorded"))
}

/// No profile lifts the protection, or the first `upgrade --yes` with a copy of the profile would.
pub(super) fn warning(release: &Release, state: &ClusterState) -> Option<String> {
    if release.profile.protected || !state.secret_annotations.is_protected {
        return None;
    }
    let lift = kubectl::remove_annotation(&release.target, &release.names.secret, PROTECTED);
    Some(format!("`{}` is protected, although this profile does not say so; to lift that: {lift}", release.name()))
}
