//! Finds the entries in a profile's `values:` that do nothing. Helm accepts any key, so a typo, or a
//! key from another chart version, would otherwise go unnoticed.
//!
//! The chart's defaults narrow down the `suspects`, so most profiles need no Helm call. Charts also
//! read keys that they don't document, so only `rendering` can prove that a value is dead.

use serde_json::Value;

use crate::chart::ExternalChart;
use crate::kube::tools::Tools;
use crate::profile::{Layers, Profile};
use crate::system::secret::SecretStore;
use crate::system::yaml;
use crate::text::plurals::count;
use crate::text::printable::one_line;
use spelling::Vocabulary;
use suspects::{Reason, Suspect};

mod rendering;
mod spelling;
mod suspects;

const NO_EFFECT: &str = "has no effect on this chart";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeadValue {
    /// The keys below `values:`. Empty if the message says that the check was incomplete.
    pub(crate) path: Vec<String>,
    /// Completes a sentence that starts with the key. Never quotes the value.
    pub(crate) message: String,
}

impl DeadValue {
    fn new(path: &[&str], message: impl Into<String>) -> Self {
        Self { path: path.iter().map(|&key| key.to_owned()).collect(), message: message.into() }
    }

    pub(crate) fn unchecked(reason: &str) -> Self {
        Self::new(&[], format!("could not be checked for typos: {}", one_line(reason)))
    }
}

/// Needs neither a cluster nor the profile's file, but the chart must have been read, which
/// `LookupPolicy::IfNeeded` doesn't ensure. Helm never gets the `secrets`.
pub(crate) fn find(tools: &Tools, profile: &Profile, secrets: &SecretStore) -> Vec<DeadValue> {
    // The built-in chart's schema already rejects unknown keys.
    let Some(chart) = chart_to_check(profile) else { return Vec::new() };
    if let Some(reason) = &chart.metadata_error {
        return vec![DeadValue::unchecked(reason)];
    }

    let vocabulary = Vocabulary::of(chart);
    let mut suspects = suspects::find(profile, chart);
    spare_values_used_by_secrets(&mut suspects, profile, secrets, &vocabulary);
    if suspects.is_empty() {
        return Vec::new();
    }

    let outcome = match rendering::test(tools, profile, chart, suspects) {
        Ok(outcome) => outcome,
        Err(error) => return vec![DeadValue::unchecked(&error.to_string())],
    };

    let mut dead = Vec::new();
    for Suspect { path, value, reason } in outcome.dead {
        match reason {
            Reason::Disabled => {
                dead.push(DeadValue::new(&path, "has no effect without `enabled: true`"));
            }
            // The chart may well read this key once the feature is on.
            Reason::UnknownAndDisabled if !vocabulary.has_advice_within(&path, value) => {
                dead.push(DeadValue::new(&path, "has no effect, and its section isn't enabled"));
            }
            Reason::Unknown | Reason::UnknownAndDisabled => {
                dead.extend(explain(&path, value, &vocabulary));
            }
        }
    }
    dead.sort_by(|a, b| a.path.cmp(&b.path));

    if outcome.undecided > 0 {
        let keys = count(outcome.undecided, "undocumented key");
        dead.push(DeadValue::new(&[], format!("has {keys} that would take too long to check")));
    }
    dead
}

/// The profile's external chart, unless all of its values come from profile fields.
pub(crate) fn chart_to_check(profile: &Profile) -> Option<&ExternalChart> {
    if suspects::written_values(profile).is_empty() {
        return None;
    }
    profile.chart.external()
}

/// Words each result as a warning that starts with the file and line, in the order of the lines.
pub(crate) fn warnings(profile: &Profile, dead: &[DeadValue]) -> Vec<String> {
    if dead.is_empty() {
        return Vec::new();
    }

    // A draft has no file yet.
    let layers = Layers::of(&profile.path)
        .ok()
        .or_else(|| Layers::read(&profile.path, yaml::read(&profile.text.0).ok()?).ok());

    let mut warnings = Vec::new();
    for DeadValue { path, message } in dead {
        let mut keys = vec!["values"];
        keys.extend(path.iter().map(String::as_str));

        let place = layers.as_ref().and_then(|layers| layers.locate(&keys));
        let prefix = place.map_or_else(String::new, |(base, (line, _))| {
            format!("{}:{line}: ", base.unwrap_or(&profile.path).display())
        });
        warnings.push((place, format!("{prefix}`{}` {message}", yaml::dotted(&keys))));
    }

    warnings.sort();
    warnings.into_iter().map(|(_, warning)| warning).collect()
}

/// A secret value can be a template that reads other values, which its placeholder doesn't do.
fn spare_values_used_by_secrets(
    suspects: &mut Vec<Suspect<'_>>,
    profile: &Profile,
    secrets: &SecretStore,
    vocabulary: &Vocabulary<'_>,
) {
    for name in profile.secret_value_names() {
        match secrets.values.reveal(&name) {
            Some(text) if text.contains(".Values") => {
                suspects.retain(|suspect| !suspect.path.iter().all(|key| text.contains(key)));
            }
            Some(_) => {}
            // It could read anything, so only report what looks like a mistake.
            None => suspects.retain(|it| vocabulary.has_advice_within(&it.path, it.value)),
        }
    }
}

/// Reports a dead section as a whole, unless there is more to say about the keys inside it.
fn explain(path: &[&str], value: &Value, vocabulary: &Vocabulary<'_>) -> Vec<DeadValue> {
    if let Some(advice) = vocabulary.advice(path) {
        return vec![DeadValue::new(path, format!("{NO_EFFECT}; {advice}"))];
    }
    if !vocabulary.has_advice_within(path, value) {
        return vec![DeadValue::new(path, NO_EFFECT)];
    }

    let mut dead = Vec::new();
    for (key, inner) in value.as_object().into_iter().flatten() {
        dead.extend(explain(&[path, &[key]].concat(), inner, vocabulary));
    }
    dead
}
