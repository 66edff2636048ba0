//! A reason to refuse a rotation, and the steps that lead past it.

use super::planner::RotationInput;
use super::rotation::NewSecretSource;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::source_of;
use crate::text::{Text, mqctl, text};

/// A reason to refuse, and the step that removes it.
pub(super) struct Obstacle {
    /// Its own hint is only used if there are no other steps.
    pub(super) failure: Failure,
    pub(super) step: Text,
    /// The step only works while the source has the brokers' current secret.
    pub(super) needs_old_secret: bool,
}

impl Obstacle {
    /// One that an upgrade removes. `step` leads up to the command.
    pub(super) fn until_upgrade(input: &RotationInput<'_>, message: &str, step: &str) -> Self {
        Self {
            failure: Failure::before_changes(ErrorKind::Mismatch, message),
            step: text![format!("{step}: "), mqctl!["upgrade", input.release.profile.name]],
            needs_old_secret: true,
        }
    }

    pub(super) fn refusal(self, input: &RotationInput<'_>) -> Failure {
        let steps = in_order(input, &[&self]);
        self.failure.hint(steps)
    }
}

pub(super) fn in_order(input: &RotationInput<'_>, obstacles: &[&Obstacle]) -> Text {
    let RotationInput { release, kind, source, .. } = *input;
    let is_too_early =
        source == NewSecretSource::Profile && obstacles.iter().any(|it| it.needs_old_secret);

    let mut steps = Vec::new();
    if is_too_early {
        steps.push(text![
            format!("put the old {kind} back in {} for now; to see it: ", location(input)),
            mqctl!["credentials", "show", release.profile.name, "--reveal"]
        ]);
    }
    steps.extend(obstacles.iter().map(|it| it.step.clone()));
    if is_too_early || source == NewSecretSource::Unchanged {
        steps.push(change_source(input));
    }
    steps.push("run the same command again".into());
    Text::steps(steps)
}

pub(super) fn change_source(input: &RotationInput<'_>) -> Text {
    format!("put the new {} in {}", input.kind, location(input)).into()
}

pub(super) fn location(input: &RotationInput<'_>) -> String {
    let source = source_of(&input.release.profile, input.kind);
    source.map_or_else(|| "the secrets file".to_owned(), ToString::to_string)
}
