//! Plans the takeover of a release that was installed with plain Helm: writes its profile, and
//! stores its secrets in the secrets file and mqctl's Secret. The pods aren't touched.

use anyhow::Result;

use crate::commands::init::convert::differences::RenderComparison;
use crate::diagnosis::forecast::frozen_image::FrozenImage;
use crate::diagnosis::way_to_profile;
use crate::engine::{Plan, Step};
use crate::live::state::ClusterState;
use crate::operations::deploy::steps::secret_values;
use crate::operations::profile_file::about;
use crate::operations::profile_file::create::{
    ProfileFiles, profile_warnings, write_profile, write_rule, written_line,
};
use crate::profile::Release;
use crate::system::secret::references::SecretValues;
use crate::text::{Text, text};

pub(super) struct TakeOverInput<'a> {
    pub(super) files: ProfileFiles<'a>,
    pub(super) release: &'a Release,
    /// The plan that stores the Erlang cookie and password in the secrets file and mqctl's Secret.
    pub(super) adoption: Plan,
    pub(super) comparison: RenderComparison,
    /// Any other secrets in the release's values.
    pub(super) secret_values: &'a SecretValues,
    /// Writes them to the secrets file, unless it already has them.
    pub(super) save_values: Option<Step>,
    pub(super) state: &'a ClusterState,
    pub(super) warnings: Vec<String>,
}

/// Plans a takeover, or the remainder of an interrupted one.
///
/// # Errors
/// A different profile already exists at the path, and replacing it isn't allowed (exit code 64).
pub(super) fn take_over(input: TakeOverInput<'_>) -> Result<Plan> {
    let TakeOverInput { files, release, adoption, comparison, state, .. } = input;
    let profile = &files.draft.profile;

    // If the profile is already written, the user has accepted its differences before.
    let mut steps = Vec::new();
    if let Some(write) = write_profile(&files)? {
        // There are no values to compare a RabbitmqCluster with. The install shows what changes.
        if !state.needs_adoption() {
            steps.push(comparison.step());
        }
        steps.push(write);
    }
    steps.extend(write_rule(&files));
    steps.extend(adoption.steps);
    steps.extend(input.save_values);
    steps.extend(secret_values::write_secret(release, state, input.secret_values));

    let mut warnings: Vec<Text> = profile_warnings(profile).collect();
    warnings.extend(input.warnings.into_iter().map(Text::from));
    warnings.extend(adoption.warnings);

    let next_steps = if state.release.is_present() {
        after_takeover(release, state)
    } else {
        let steps = way_to_profile::adoption(&profile.name, state);
        vec![
            "No pods were changed. The install will show how the profile differs from the running \
             brokers, and restart them one at a time."
                .into(),
            text!["Next: ", &steps],
        ]
    };

    Ok(Plan {
        command: "init",
        summary: format!("Take over: {}", about(profile)),
        changes: if steps.is_empty() { Vec::new() } else { comparison.into_changes() },
        steps,
        warnings,
        no_change_message: format!(
            "nothing to write: {} matches the release, and the credentials are already in \
             the secrets file and the Secret",
            profile.path.display()
        )
        .into(),
        next_steps,
        ..adoption
    })
}

fn after_takeover(Release { profile, names, .. }: &Release, state: &ClusterState) -> Vec<Text> {
    let mut lines = Vec::new();
    if state.pod_spec().is_some_and(|pod| !pod.uses_secret(&names.secret)) {
        lines.push(Text::from(format!(
            "No pods were changed. The first upgrade will restart them, so that they read \
             the Erlang cookie and password from Secret {}.",
            names.secret
        )));
    }
    for sync in state.sync_objects() {
        let let_go = way_to_profile::let_go(&sync, state);
        lines.push(text![format!("{sync} would revert an upgrade. To remove it: "), &let_go]);
    }
    lines.push(written_line(profile, "upgrade"));

    // An upgrade first would only cost these users a restart.
    if let Some(frozen) = FrozenImage::of_profile(profile, &profile.image.tag) {
        let way_out = frozen.way_out(profile, state, None);
        lines.push(text!["Or leave Bitnami's frozen images right away: ", &way_out]);
    }
    lines
}
