//! Takes over a release that was installed with plain Helm: mqctl writes its profile, and stores its secrets in the
//! secrets file and in mqctl's Secret. The pods stay as they are. Pure.

use std::path::PathBuf;

use anyhow::Result;

use super::init::{self, Files};
use super::install::about;
use super::{Plan, Step, object_changes, secret_values};
use crate::cluster::ClusterState;
use crate::profile::Release;
use crate::tools::helm::manifest_diff::ObjectChange;
use crate::tools::secret::references::SecretValues;

/// The input of the planner.
pub struct ImportInput<'a> {
    pub files: Files<'a>,
    pub release: &'a Release,
    /// The plan that stores cookie and password in the secrets file and in mqctl's Secret.
    pub adoption: Plan,
    pub comparison: Comparison,
    /// The other secrets in the values of the release.
    pub secret_values: &'a SecretValues,
    /// The secrets file, unless it has these values already.
    pub secrets_file: Option<PathBuf>,
    /// The path for a backup of the secrets file, if it has other values of the same names.
    pub backup: Option<PathBuf>,
    pub state: &'a ClusterState,
    pub warnings: Vec<String>,
}

/// The differences between the objects of the release and those that the profile renders.
#[derive(Default)]
pub struct Comparison {
    pub deliberate: Vec<Differences>,
    pub unexplained: Vec<Differences>,
}

/// Differences with a common cause.
pub struct Differences {
    pub reason: String,
    pub objects: Vec<ObjectChange>,
}

impl Differences {
    pub(crate) fn new(reason: impl Into<String>, objects: Vec<ObjectChange>) -> Option<Self> {
        (!objects.is_empty()).then(|| Self { reason: reason.into(), objects })
    }

    /// Counts the changed fields, and the objects that are created or removed.
    pub(crate) fn count(&self) -> usize {
        self.objects.iter().map(|change| change.fields.len().max(1)).sum()
    }
}

impl Comparison {
    /// Returns the step that lists all differences. With an unexplained one it needs the release's name, because the
    /// first upgrade would apply that difference with `--yes` alone.
    fn step(&self) -> Step {
        const TITLE: &str = "compare with the release";

        let mut lines = Vec::new();
        for (label, all) in [("deliberate", &self.deliberate), ("UNEXPLAINED", &self.unexplained)] {
            for differences in all {
                lines.push(format!("{label}: {}", differences.reason));
                let objects = differences.objects.iter().flat_map(object_changes::of_object);
                lines.extend(objects.map(|line| format!("  {line}")));
            }
        }

        let (step, done) = match (self.unexplained.is_empty(), self.deliberate.is_empty()) {
            (true, true) => (Step::reads(TITLE, "the profile renders the same objects"), "no differences"),
            (true, false) => (
                Step::reads(TITLE, "the profile renders the same objects, except for the differences below"),
                "only deliberate differences",
            ),
            (false, _) => (
                Step::destroys(TITLE, "the first upgrade would apply the unexplained differences below"),
                "unexplained differences accepted",
            ),
        };
        let diff = (!lines.is_empty()).then(|| lines.join("\n"));
        Step { diff, ..step.done(format!("compared with the release: {done}")) }
    }

    fn into_changes(self) -> Vec<ObjectChange> {
        self.deliberate.into_iter().chain(self.unexplained).flat_map(|differences| differences.objects).collect()
    }
}

/// Plans to take over a release, or the rest of an interrupted takeover.
///
/// # Errors
/// Another profile exists at the path and may not be replaced: exit 64, nothing changed.
pub fn take_over(input: ImportInput<'_>) -> Result<Plan> {
    let ImportInput { files, release, adoption, comparison, state, warnings, .. } = input;
    let profile = &files.draft.profile;
    let next = init::profile_args(profile);

    let write_profile = init::write_profile(&files)?;
    let mut steps = Vec::from_iter(write_profile.is_some().then(|| comparison.step()));
    steps.extend(write_profile.into_iter().chain(init::write_rule(&files)).chain(adoption.steps));
    if let Some(file) = &input.secrets_file {
        steps.push(secret_values::write_file(file, input.backup.as_deref(), input.secret_values));
    }
    steps.extend(secret_values::write_secret(release, state, input.secret_values));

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
        changes: if steps.is_empty() { Vec::new() } else { comparison.into_changes() },
        steps,
        warnings: own.chain(warnings).chain(adoption.warnings).collect(),
        no_change_message: format!(
            "nothing to write: {path} matches the release, and its credentials are stored in the secrets file and the Secret"
        ),
        next_steps,
        ..adoption
    })
}
