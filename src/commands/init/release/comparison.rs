//! Checks that a new profile renders the objects that the release has.
//!
//! mqctl changes some values on purpose. It applies these changes to the release's values one by one and renders the
//! chart after each, so that every difference appears under the change that causes it. What still differs from the
//! profile after the last change has no reason.

use anyhow::Result;
use serde_json::{Map, Value};

use super::ReleaseSnapshot;
use crate::chart::{self, POLICY};
use crate::cluster::ClusterState;
use crate::cluster::render::template_call;
use crate::context::Context;
use crate::plan::import_release::{Comparison, Differences};
use crate::plan::release_change::chart_values;
use crate::profile::{Profile, Release, remove};
use crate::tools::helm::hooks;
use crate::tools::helm::manifest_diff::{ChangeKind, ManifestDiff, ObjectChange};
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::secret::SecretStore;
use crate::tools::{helm, yaml};

const OTHER_CHART: &str = "--chart renders the release's own values differently; its files may have changed";
const OTHER_VALUES: &str = "the profile renders differently from the release's values";

pub(crate) struct ComparisonInput<'a> {
    pub(crate) context: &'a Context,
    pub(crate) reading: &'a ReleaseSnapshot,
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    pub(crate) secrets: &'a SecretStore,
}

/// A rendering of the chart, or the error of Helm.
type Manifest = Result<String, String>;

impl ComparisonInput<'_> {
    /// Compares the candidates with the release. Returns the index of the first one with the fewest unexplained
    /// differences, and all its differences.
    pub(crate) fn choose(&self, candidates: &[&Profile]) -> Result<(usize, Comparison)> {
        let changes = self.deliberate_changes();
        let own = &self.reading.values;
        let all_values = [own, own].into_iter().chain(changes.iter().map(|(_, values)| values));
        let manifests = self.render(all_values.map(hidden).collect())?;
        let manifests = match manifests.into_iter().collect::<Result<Vec<_>, _>>() {
            Ok(manifests) => manifests,
            // The last candidate keeps the most values.
            Err(why) => return Ok((candidates.len() - 1, not_compared(&why))),
        };

        let generated = ManifestDiff::between(&manifests[0], &manifests[1]).objects;
        let mut comparison = Comparison::default();
        for ((reason, _), pair) in changes.into_iter().zip(manifests[1..].windows(2)) {
            comparison.deliberate.extend(Differences::new(reason, between(&pair[0], &pair[1], &generated)));
        }
        let of_chart = self.compare_with_deployed(&manifests[0], &manifests[1])?;
        comparison.unexplained.extend(Differences::new(OTHER_CHART, of_chart));

        let expected = &manifests[manifests.len() - 1];
        let (chosen, unexplained) = self.closest(candidates, expected, &generated)?;
        comparison.unexplained.extend(unexplained);

        for differences in comparison.deliberate.iter_mut().chain(&mut comparison.unexplained) {
            let mut diff =
                ManifestDiff { objects: std::mem::take(&mut differences.objects), ..ManifestDiff::default() };
            diff.redact(&|text| self.secrets.redact(text) != text);
            differences.objects = diff.objects;
        }
        Ok((chosen, comparison))
    }

    fn closest(
        &self,
        candidates: &[&Profile],
        expected: &str,
        generated: &[ObjectChange],
    ) -> Result<(usize, Option<Differences>)> {
        let mut results = Vec::new();
        for (index, profile) in candidates.iter().enumerate() {
            let values = profile.values_for_stdin(&chart_values(profile, self.state));
            match self.render(vec![values])?.remove(0) {
                Ok(manifest) => match Differences::new(OTHER_VALUES, between(expected, &manifest, generated)) {
                    None => return Ok((index, None)),
                    Some(differences) => results.push((differences.count(), index, Some(differences))),
                },
                Err(why) => results.push((usize::MAX, index, not_compared(&why).unexplained.pop())),
            }
        }
        let best = results.into_iter().min_by_key(|(count, ..)| *count);
        Ok(best.map_or((0, None), |(_, index, differences)| (index, differences)))
    }

    /// Returns each change with its reason, and the values after it and all earlier ones.
    fn deliberate_changes(&self) -> Vec<(String, Map<String, Value>)> {
        let Release { profile, names, .. } = self.release;
        let ReleaseSnapshot { live, rendered, .. } = self.reading;
        let own = profile.chart.own_values();
        let paths_of = |prefixes: &[&str]| -> Vec<Vec<&str>> {
            let wanted = own.iter().filter(|(_, field)| prefixes.iter().any(|prefix| field.starts_with(prefix)));
            wanted.map(|(path, _)| path.clone()).collect()
        };

        let mut running = paths_of(&["image", "replicas"]);
        if live.spec.is_parallel() != rendered.spec.is_parallel() {
            running.push(vec![POLICY]);
        }
        let mut changes = vec![("the profile describes the running StatefulSet".to_owned(), running)];
        if live.spec.volume_claim_templates.is_empty() {
            changes.push(("the profile gives each broker a volume".to_owned(), paths_of(&["storage"])));
        }

        let mut credentials = paths_of(&["credentials"]);
        credentials.extend(profile.chart.secret_key_values().into_iter().map(<[&str]>::to_vec));
        credentials.extend(profile.chart.other_user().map(|(path, _)| path.to_vec()));
        changes.push((format!("the pods read cookie and password from Secret {}", names.secret), credentials));

        for entry in profile.overrides(self.state.stateful_set.as_ref().map(|set| set.parallel)) {
            changes.push((format!("mqctl sets `{}`: {}", entry.path.join("."), entry.why), vec![entry.path.to_vec()]));
        }
        accumulate(&self.reading.values, &chart_values(profile, self.state), changes)
    }

    /// Compares the deployed manifest with two renderings of its own values. `helm template` knows neither the APIs nor
    /// the objects of the cluster, so Helm renders with the cluster before a difference counts.
    fn compare_with_deployed(&self, first: &str, again: &str) -> Result<Vec<ObjectChange>> {
        let deployed = &self.reading.manifest;
        let offline = ManifestDiff::without_generated(deployed, first, again).objects;
        if offline.is_empty() {
            return Ok(offline);
        }

        let chart = self.release.profile.chart_source(&self.context.cache()?);
        let call = helm::with_server_lookup(helm::dry_run(&self.release.target, &chart, hidden(&self.reading.values)));
        let mut manifests = Vec::new();
        for reply in self.context.tools.run_all(&[call.clone(), call], self.secrets) {
            manifests.extend(helm::read_rendered(&reply?).ok());
        }
        Ok(match manifests.as_slice() {
            [first, again] => ManifestDiff::without_generated(deployed, first, again).objects,
            _ => offline,
        })
    }

    fn render(&self, all_values: Vec<Vec<StdinPart>>) -> Result<Vec<Manifest>> {
        let template = template_call(&self.context.cache()?, self.release, self.state, &Value::Null)?;
        let calls: Vec<CommandSpec> =
            all_values.into_iter().map(|values| template.clone().with_stdin(values)).collect();

        let mut manifests = Vec::new();
        for reply in self.context.tools.run_all(&calls, self.secrets) {
            manifests.push(helm::read_template(&reply?).map(without_hooks).map_err(|failure| failure.to_string()));
        }
        self.context.stop_if_interrupted()?;
        Ok(manifests)
    }
}

/// Copies the values at the paths of each change from `desired`, and leaves out the changes that alter no value.
fn accumulate(
    start: &Map<String, Value>,
    desired: &Value,
    changes: Vec<(String, Vec<Vec<&str>>)>,
) -> Vec<(String, Map<String, Value>)> {
    let mut stages: Vec<(String, Map<String, Value>)> = Vec::new();
    for (reason, paths) in changes {
        let before = stages.last().map_or(start, |(_, values)| values);
        let mut after = Value::Object(before.clone());
        for path in paths {
            match (path.iter().try_fold(desired, |at, key| at.get(key)), &mut after) {
                (Some(value), after) => chart::set(after, &path, value.clone()),
                (None, Value::Object(values)) => remove(values, &path),
                (None, _) => {}
            }
        }

        if let Value::Object(after) = after
            && after != *before
        {
            stages.push((reason, after));
        }
    }
    stages
}

fn hidden(values: &Map<String, Value>) -> Vec<StdinPart> {
    vec![StdinPart::hidden("values of the release", Value::Object(values.clone()).to_string())]
}

/// Helm keeps hooks out of the manifest of a release, but `helm template` prints them.
fn without_hooks(manifest: &str) -> String {
    let mut objects = yaml::parse_documents(manifest);
    objects.retain(|object| object["metadata"]["annotations"][hooks::ANNOTATION].is_null());
    objects.iter().flat_map(|object| ["---\n".to_owned(), object.to_string(), "\n".to_owned()]).collect()
}

/// Returns the differences, except in the fields that the chart generates at each rendering.
fn between(old: &str, new: &str, generated: &[ObjectChange]) -> Vec<ObjectChange> {
    let mut changes = ManifestDiff::between(old, new).objects;
    for change in &mut changes {
        if let Some(random) = generated.iter().find(|random| random.object == change.object) {
            change.fields.retain(|field| !random.fields.iter().any(|one| one.path == field.path));
        }
    }
    changes.retain(|change| change.what != ChangeKind::Changed || !change.fields.is_empty());
    changes
}

fn not_compared(why: &str) -> Comparison {
    let reason = format!("mqctl could not compare the objects: {why}");
    Comparison { deliberate: Vec::new(), unexplained: vec![Differences { reason, objects: Vec::new() }] }
}
