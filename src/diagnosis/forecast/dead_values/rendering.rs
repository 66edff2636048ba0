//! Proves that values are dead: removing or changing them doesn't affect what the chart renders.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::suspects::Suspect;
use crate::chart::{self, ExternalChart};
use crate::error::Failure;
use crate::helm::{self, ChartSource};
use crate::kube::tools::Tools;
use crate::profile::{self, Profile};
use crate::system::process::{CommandSpec, PrivateDir, StdinPart};

/// The limit for each of the two searches. Any number of dead values takes a single trial, but
/// isolating a working one among a hundred takes up to 14 more.
const MAX_TRIALS: usize = 32;

/// The error is the chart's reason for rejecting the values.
type Rendered<T> = Result<T, Failure>;

pub(super) struct Outcome<T> {
    pub(super) dead: Vec<T>,
    /// How many suspects were left when the trials ran out.
    pub(super) undecided: usize,
}

/// # Errors
/// Helm can't download the chart, can't render it with the profile's own values, or doesn't finish
/// a trial.
pub(super) fn test<'a>(
    tools: &Tools,
    profile: &Profile,
    chart: &ExternalChart,
    mut suspects: Vec<Suspect<'a>>,
) -> Result<Outcome<Suspect<'a>>> {
    let scratch = PrivateDir::new()?;
    let source = local_source(tools, chart, scratch.path())?;
    let target = profile.target(None, None, None);
    let template = helm::with_optional_apis(helm::template(&target, &source, Vec::new()));
    let baseline = Baseline::render(tools, template.clone(), profile.chart_values())??;

    // A key that appears in the manifest probably works. Keeping those together saves trials.
    suspects.sort_by_cached_key(|suspect| {
        suspect.path.last().is_some_and(|key| baseline.manifest.contains(&format!(" {key}:")))
    });
    let removable = search(suspects, |group| baseline.is_same_without(group))?;
    if removable.dead.is_empty() {
        return Ok(removable);
    }

    // The rest may just repeat a default that is written in a template, or only apply on OpenShift.
    let openshift = Baseline::render(tools, helm::for_openshift(template), profile.chart_values())?;
    let baseline = openshift.unwrap_or(baseline);
    let mut outcome = search(removable.dead, |group| baseline.is_same_if_altered(group))?;
    outcome.undecided += removable.undecided;
    Ok(outcome)
}

/// Helm would download a remote chart for every trial, and registries limit the number of pulls.
fn local_source(tools: &Tools, chart: &ExternalChart, dir: &Path) -> Result<ChartSource> {
    if !chart.location.is_remote() {
        return Ok(chart.source());
    }

    let reply = tools.run(&helm::pull(&chart.source(), dir))?;
    ensure!(reply.success(), "Helm could not download the chart");
    Ok(ChartSource { reference: dir.join(&chart.name).display().to_string(), version: None })
}

/// Tries all suspects together, and halves each group that has an effect. Large groups go first, so
/// that as few suspects as possible remain undecided.
fn search<T>(
    suspects: Vec<T>,
    mut are_dead: impl FnMut(&[T]) -> Result<bool>,
) -> Result<Outcome<T>> {
    let mut groups = VecDeque::from([suspects]);
    let mut dead = Vec::new();

    for _ in 0..MAX_TRIALS {
        let Some(mut group) = groups.pop_front() else { break };
        if are_dead(&group)? {
            dead.extend(group);
        } else if group.len() > 1 {
            let second_half = group.split_off(group.len() / 2);
            groups.extend([group, second_half]);
        }
    }
    Ok(Outcome { dead, undecided: groups.iter().map(Vec::len).sum() })
}

/// What the chart renders from the profile's values, including hooks.
struct Baseline<'a> {
    tools: &'a Tools,
    template: CommandSpec,
    values: Value,
    manifest: String,
    /// A second rendering, which reveals the random lines, such as generated certificates.
    repeated: OnceCell<String>,
}

impl<'a> Baseline<'a> {
    fn render(tools: &'a Tools, template: CommandSpec, values: Value) -> Result<Rendered<Self>> {
        let rendered = render(tools, &template, &values)?;
        let repeated = OnceCell::new();
        Ok(rendered.map(|manifest| Self { tools, template, values, manifest, repeated }))
    }

    fn is_same_without(&self, suspects: &[Suspect<'_>]) -> Result<bool> {
        let mut values = self.values.as_object().cloned().unwrap_or_default();
        for suspect in suspects {
            profile::remove(&mut values, &suspect.path);
        }
        self.is_same_with(&values.into())
    }

    fn is_same_if_altered(&self, suspects: &[Suspect<'_>]) -> Result<bool> {
        let mut values = self.values.clone();
        for suspect in suspects {
            chart::set(&mut values, &suspect.path, altered(suspect.value));
        }
        self.is_same_with(&values)
    }

    fn is_same_with(&self, values: &Value) -> Result<bool> {
        // If the chart rejects the change, it reads the value.
        let Ok(trial) = render(self.tools, &self.template, values)? else { return Ok(false) };
        if trial == self.manifest {
            return Ok(true);
        }
        if trial.lines().count() != self.manifest.lines().count() {
            return Ok(false);
        }
        Ok(differs_only_at_random(&self.manifest, self.repeated()?, &trial))
    }

    fn repeated(&self) -> Result<&str> {
        if let Some(manifest) = self.repeated.get() {
            return Ok(manifest);
        }
        let manifest = render(self.tools, &self.template, &self.values)??;
        Ok(self.repeated.get_or_init(|| manifest))
    }
}

/// Secret references are passed as they are, and serve as placeholders.
///
/// # Errors
/// Helm timed out, crashed or was killed, which says nothing about the values.
fn render(tools: &Tools, template: &CommandSpec, values: &Value) -> Result<Rendered<String>> {
    const REJECTED: i32 = 1;

    let call = template.clone().with_stdin(vec![StdinPart::Text(values.to_string())]);
    let reply = tools.run(&call)?;
    match helm::read_template(&reply) {
        Err(failure) if reply.code != Some(REJECTED) => Err(failure.into()),
        rendered => Ok(rendered.map(str::to_owned)),
    }
}

fn differs_only_at_random(first: &str, repeated: &str, trial: &str) -> bool {
    let mut lines = first.lines().zip(repeated.lines()).zip(trial.lines());
    first.lines().count() == repeated.lines().count()
        && lines.all(|((first, repeated), trial)| first == trial || first != repeated)
}

/// A different value of the same shape.
fn altered(value: &Value) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Bool(flag) => Value::Bool(!flag),
        Value::Number(number) => number.as_i64().unwrap_or(0).wrapping_add(1).into(),
        Value::String(text) => format!("x{text}").into(),
        Value::Array(items) => items.iter().map(altered).collect(),
        Value::Object(map) => map.iter().map(|(key, inner)| (key, altered(inner))).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of dead suspects, of undecided ones and of trials.
    fn search_a_hundred(works: fn(u32) -> bool) -> (usize, usize, usize) {
        let mut trials = 0;
        let outcome = search((0..100).collect(), |group: &[u32]| {
            trials += 1;
            Ok(!group.iter().copied().any(works))
        })
        .unwrap();

        assert!(!outcome.dead.iter().copied().any(works));
        (outcome.dead.len(), outcome.undecided, trials)
    }

    #[test]
    fn limits_the_number_of_trials() {
        assert_eq!(search_a_hundred(|_| false), (100, 0, 1));
        assert_eq!(search_a_hundred(|number| number == 99), (99, 0, 15));
        assert_eq!(search_a_hundred(|_| true), (0, 100, MAX_TRIALS));
    }

    #[test]
    fn ignores_only_the_random_lines() {
        let is_same = |trial| differs_only_at_random("key: a\nport: 1", "key: b\nport: 1", trial);
        assert!(is_same("key: c\nport: 1"));
        assert!(!is_same("key: c\nport: 2"));
    }
}
