//! Records `protected: true` on mqctl's Secret, which stays as long as the volumes. The protection
//! then holds for every profile of the release, also for a copy without that line.

use crate::engine::{Impact, Step};
use crate::kube::annotations::PROTECTED;
use crate::kube::kubectl;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::text::Text;

/// The step that records the protection. It must run after the Secret exists.
pub(crate) fn record(release: &Release, state: &ClusterState) -> Option<Step> {
    if !release.profile.protected || state.secret_annotations.is_protected {
        return None;
    }

    let step =
        Step::new(Impact::Additive, "protect the release", "for every profile that names it")
            .run(kubectl::annotate_secret(
                &release.target,
                &release.names.secret,
                PROTECTED,
                "true",
            ))
            .done("protection recorded");
    Some(step)
}

/// No profile lifts the protection, or the first `upgrade --yes` with a copy of the profile would.
pub(crate) fn warning(release: &Release, state: &ClusterState) -> Option<Text> {
    if release.profile.protected || !state.secret_annotations.is_protected {
        return None;
    }

    let lift = kubectl::remove_annotation(&release.target, &release.names.secret, PROTECTED);
    let warning = format!(
        "`{}` is protected, although this profile does not say so; to lift that: {}",
        release.name(),
        lift.command()
    );
    Some(warning.into())
}
