//! Plans the takeover of a release that was installed with plain Helm: writes its profile, and
//! stores its secrets in the secrets file and mqctl's Secret. The pods aren't touched.

use std::path::PathBuf;

use anyhow::Result;

use crate::engine::{Plan, Step, Verb};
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

pub struct TakeOverInput<'a> {
    pub files: ProfileFiles<'a>,
    pub release: &'a Release,
    /// The plan that stores the Erlang cookie and password in the secrets file and mqctl's Secret.
    pub adoption: Plan,
    pub comparison: RenderComparison,
    /// Any other secrets in the release's values.
    pub secret_values: &'a SecretValues,
    /// The secrets file, unless it already contains these values.
    pub secrets_file: Option<PathBuf>,
    /// Where to back up the secrets file, if it contains conflicting values.
    pub backup: Option<PathBuf>,
    pub state: &'a ClusterState,
    pub warnings: Vec<String>,
}

/// How the objects that the profile renders differ from the deployed ones.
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

/// Plans a takeover, or the remainder of an interrupted one.
///
/// # Errors
/// A different profile already exists at the path, and replacing it isn't allowed (exit code 64).
pub fn take_over(input: TakeOverInput<'_>) -> Result<Plan> {
    let TakeOverInput { files, release, adoption, comparison, state, .. } = input;
    let profile = &files.draft.profile;

    // If the profile is already written, the user has accepted its differences before.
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

    let mut next_steps = Vec::new();
    let secret = &adoption.names.secret;
    if state.pod_spec().is_some_and(|pod| !pod.uses_secret(secret)) {
        next_steps.push(Text::from(format!(
            "No pods were changed. The first upgrade will restart them, so that they read \
             the Erlang cookie and password from Secret {secret}."
        )));
    }
    next_steps.push(written_line(profile, "upgrade"));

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

impl RenderComparison {
    /// The step that lists all differences. If any are unexplained, the user must confirm with the
    /// release name, because the first upgrade would apply them with just `--yes`.
    fn step(&self) -> Step {
        let object = "the profile with the release";
        let step = if !self.unexplained.is_empty() {
            let detail = "the first upgrade would apply the unexplained differences below";
            Step::destroys(Verb::COMPARE, object, detail)
                .because("this accepts unexplained differences")
                .done("Accepted the unexplained differences")
        } else if !self.deliberate.is_empty() {
            let detail = "the profile renders the same objects, except for the differences below";
            Step::reads(Verb::COMPARE, object, detail)
                .listed()
                .done("All differences from the release are deliberate")
        } else {
            return Step::reads(Verb::COMPARE, object, "the profile renders the same objects")
                .listed()
                .done("The profile matches the release");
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
