//! Takes over a release that was installed with plain Helm: mqctl writes its profile, and stores its secrets in the
//! secrets file and in mqctl's Secret. The pods stay as they are. Pure.

use anyhow::Result;

use super::Plan;
use super::init::{self, Files};
use super::install::about;
use crate::cluster::ClusterState;

/// The input of the planner.
pub struct ImportInput<'a> {
    pub files: Files<'a>,
    /// The plan that stores the secrets in the secrets file and in mqctl's Secret.
    pub adoption: Plan,
    pub state: &'a ClusterState,
    pub warnings: Vec<String>,
}

/// Plans to take over a release, or the rest of an interrupted takeover.
///
/// # Errors
/// Another profile exists at the path and may not be replaced: exit 64, nothing changed.
pub fn take_over(input: ImportInput<'_>) -> Result<Plan> {
    let ImportInput { files, adoption, state, warnings } = input;
    let profile = &files.draft.profile;
    let next = init::profile_args(profile);
    let written = [init::write_profile(&files)?, init::write_rule(&files)];
    let own = profile.warnings.iter().map(|w| format!("`{}`: {}", w.path, w.text));
    let path = profile.path.display();
    let mut next_steps = vec![format!("{path} is written.   mqctl plan {next}     mqctl upgrade {next}")];
    let secret = &adoption.names.secret;
    if state.pod_spec().is_some_and(|pod| !pod.uses_secret(secret)) {
        next_steps.push(format!(
            "no pod was changed; the first upgrade restarts the pods, so that they read cookie and password from Secret {secret}"
        ));
    }
    Ok(Plan {
        verb: "init",
        summary: about(profile),
        steps: written.into_iter().flatten().chain(adoption.steps).collect(),
        warnings: own.chain(warnings).chain(adoption.warnings).collect(),
        no_change_message: format!(
            "nothing to write: {path} matches the release, and its credentials are stored in the secrets file and the Secret"
        ),
        next_steps,
        ..adoption
    })
}
