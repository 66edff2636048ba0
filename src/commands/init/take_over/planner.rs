//! Takes over a release that was installed with plain Helm: mqctl writes its profile, and stores
//! its secrets in the secrets file and in mqctl's Secret. The pods stay as they are.

use std::path::PathBuf;

use anyhow::Result;

use crate::engine::{Plan, Step};
use crate::helm::manifest_diff::ObjectChange;
use crate::live::state::ClusterState;
use crate::operations::deploy::object_changes;
use crate::operations::deploy::steps::secret_values;
use crate::operations::profile_file::about;
use crate::operations::profile_file::create::{
    ProfileFiles, profile_warnings, write_profile, write_rule, written_line,
};
use crate::profile::Release;
use crate::system::secret::references::SecretValues;
use crate::text::{Text, text};
use crate::ui::page::Page;

/// The input of the planner.
pub struct TakeOverInput<'a> {
    pub files: ProfileFiles<'a>,
    pub release: &'a Release,
    /// The plan that stores cookie and password in the secrets file and in mqctl's Secret.
    pub adoption: Plan,
    pub comparison: RenderComparison,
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
pub struct RenderComparison {
    pub deliberate: Vec<RenderDifferences>,
    pub unexplained: Vec<RenderDifferences>,
}

/// Differences with a common cause.
pub struct RenderDifferences {
    pub reason: String,
    pub objects: Vec<ObjectChange>,
}

/// Plans to take over a release, or the rest of an interrupted takeover.
///
/// # Errors
/// Another profile exists at the path and may not be replaced: exit 64, nothing changed.
pub fn take_over(input: TakeOverInput<'_>) -> Result<Plan> {
    let TakeOverInput { files, release, adoption, comparison, state, .. } = input;
    let profile = &files.draft.profile;

    // An existing profile that stays the same needs no second consent to its differences.
    let mut steps = Vec::new();
    if let Some(write) = write_profile(&files)? {
        steps.push(comparison.step());
        steps.push(write);
    }
    steps.extend(write_rule(&files));
    steps.extend(adoption.steps);
    if let Some(file) = &input.secrets_file {
        steps.push(secret_values::write_file(file, input.backup.as_deref(), input.secret_values));
    }
    steps.extend(secret_values::write_secret(release, state, input.secret_values));

    let mut warnings: Vec<Text> = profile_warnings(profile).collect();
    warnings.extend(input.warnings.into_iter().map(Text::from));
    warnings.extend(adoption.warnings);

    let mut next_steps = vec![written_line(profile, "upgrade")];
    let secret = &adoption.names.secret;
    if state.pod_spec().is_some_and(|pod| !pod.uses_secret(secret)) {
        next_steps.push(Text::from(format!(
            "no pod was changed; the first upgrade restarts the pods, \
             so that they read cookie and password from Secret {secret}"
        )));
    }

    Ok(Plan {
        command: "init",
        summary: about(profile),
        changes: if steps.is_empty() { Vec::new() } else { comparison.into_changes() },
        steps,
        warnings,
        no_change_message: format!(
            "nothing to write: {} matches the release, \
             and its credentials are stored in the secrets file and the Secret",
            profile.path.display()
        )
        .into(),
        next_steps,
        ..adoption
    })
}

impl RenderComparison {
    /// The step that lists all differences. With an unexplained one it needs the release's name,
    /// because the first upgrade would apply that difference with `--yes` alone.
    fn step(&self) -> Step {
        let title = "compare with the release";
        let step = if !self.unexplained.is_empty() {
            Step::destroys(title, "the first upgrade would apply the unexplained differences below")
                .done("compared with the release: unexplained differences accepted")
        } else if !self.deliberate.is_empty() {
            let detail = "the profile renders the same objects, except for the differences below";
            Step::reads(title, detail)
                .done("compared with the release: only deliberate differences")
        } else {
            return Step::reads(title, "the profile renders the same objects")
                .done("compared with the release: no differences");
        };

        let mut diff = Page::new();
        for (label, all) in [("deliberate", &self.deliberate), ("UNEXPLAINED", &self.unexplained)] {
            for differences in all {
                diff.append(format!("{label}: {}", differences.reason));
                let objects = differences.objects.iter().flat_map(object_changes::object_lines);
                diff.lines(objects.map(|line| text!["  ", line]));
            }
        }
        Step { diff: Some(diff), ..step }
    }

    fn into_changes(self) -> Vec<ObjectChange> {
        let all = self.deliberate.into_iter().chain(self.unexplained);
        all.flat_map(|differences| differences.objects).collect()
    }
}

impl RenderDifferences {
    /// `None` if no object differs.
    pub(super) fn new(reason: impl Into<String>, objects: Vec<ObjectChange>) -> Option<Self> {
        if objects.is_empty() {
            return None;
        }
        Some(Self { reason: reason.into(), objects })
    }

    /// Counts the changed fields, and the objects that are created or removed.
    pub(crate) fn count(&self) -> usize {
        self.objects.iter().map(|change| change.fields.len().max(1)).sum()
    }
}
