//! Checks that a new profile renders the same objects as the original installation.
//!
//! mqctl changes some values on purpose. It applies those changes to the original values one at a
//! time and renders the chart after each, so every difference can be traced to its cause. Whatever
//! still differs from the profile after the last change is unexplained.

use std::mem;

use anyhow::Result;
use serde_json::{Map, Value};

use super::Installation;
use super::differences::{RenderComparison, RenderDifferences};
use super::to_profile::{DIGEST, TAG};
use crate::chart::{self, POLICY};
use crate::context::Context;
use crate::helm::manifest_diff::{ChangeKind, ManifestDiff, ObjectChange};
use crate::helm::{self, hidden_values, hooks};
use crate::kube::objects;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::live::preview::render::{chart_values, starts_in_parallel, template_call};
use crate::live::state::ClusterState;
use crate::profile::draft::{InitField, ProfileDraft};
use crate::profile::{Profile, Release, remove};
use crate::system::process::{CommandSpec, StdinPart};
use crate::system::secret::SecretStore;

const OTHER_CHART: &str =
    "--chart renders the release's own values differently; its files may have changed";
const OTHER_VALUES: &str = "the profile renders differently from the original values";

pub(crate) struct ComparisonInput<'a> {
    pub(crate) context: &'a Context,
    pub(crate) installation: &'a Installation,
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    pub(crate) secrets: &'a SecretStore,
    /// Whether the installation's manifest is a Helm release's, rather than rendered just now.
    pub(crate) is_deployed: bool,
    /// The fields that don't come from the installation, each with the reason.
    pub(crate) departures: Vec<(InitField, String)>,
}

/// The original values after one deliberate change and all those before it.
struct Stage {
    reason: String,
    values: Map<String, Value>,
}

/// The rendered chart, or Helm's error message.
type Rendering = Result<String, String>;

impl ComparisonInput<'_> {
    /// Compares the candidates with the original. Returns the index of the first one with the fewest
    /// unexplained differences, and all its differences.
    pub(crate) fn choose(&self, candidates: &[ProfileDraft]) -> Result<(usize, RenderComparison)> {
        let is_live = self.is_deployed;
        let mut comparison = RenderComparison { is_live, ..RenderComparison::default() };

        // Render the original values twice to find the fields that the chart generates, then
        // render each stage.
        let stages = self.deliberate_changes()?;
        let own_values = self.installation.values();
        let mut all_values = vec![hidden_values(own_values), hidden_values(own_values)];
        all_values.extend(stages.iter().map(|stage| hidden_values(&stage.values)));
        let manifests = match self.render(all_values)?.into_iter().collect::<Result<Vec<_>, _>>() {
            Ok(manifests) => manifests,
            Err(error) => {
                comparison.unexplained.push(not_compared(&error));
                // The last candidate keeps the most values.
                return Ok((candidates.len() - 1, comparison));
            }
        };
        let generated = ManifestDiff::between(&manifests[0], &manifests[1])?.objects;

        let mut expected = &manifests[1];
        for (stage, manifest) in stages.into_iter().zip(&manifests[2..]) {
            let objects = between(expected, manifest, &generated)?;
            comparison.deliberate.extend(RenderDifferences::new(stage.reason, objects));
            expected = manifest;
        }

        // Any other difference comes from the chart's files or the profile's values.
        if is_live {
            let chart_changes = self.compare_with_deployed(&manifests[0], &manifests[1])?;
            comparison.unexplained.extend(RenderDifferences::new(OTHER_CHART, chart_changes));
        }
        let (chosen, value_changes) = self.closest(candidates, expected, &generated)?;
        comparison.unexplained.extend(value_changes);

        for differences in comparison.deliberate.iter_mut().chain(&mut comparison.unexplained) {
            self.mask_secrets(differences);
        }
        Ok((chosen, comparison))
    }

    /// The index of the first candidate that comes closest to `expected`, and its differences.
    fn closest(
        &self,
        candidates: &[ProfileDraft],
        expected: &str,
        generated: &[ObjectChange],
    ) -> Result<(usize, Option<RenderDifferences>)> {
        let mut results = Vec::new();
        for (index, ProfileDraft { profile, .. }) in candidates.iter().enumerate() {
            let values = Profile::values_for_stdin(&chart_values(profile, self.state));
            let manifest = match self.render(vec![values])?.remove(0) {
                Ok(manifest) => manifest,
                Err(error) => {
                    results.push((usize::MAX, index, not_compared(&error)));
                    continue;
                }
            };

            match RenderDifferences::new(OTHER_VALUES, between(expected, &manifest, generated)?) {
                Some(differences) => results.push((differences.count(), index, differences)),
                None => return Ok((index, None)),
            }
        }

        Ok(match results.into_iter().min_by_key(|(count, ..)| *count) {
            Some((_, index, differences)) => (index, Some(differences)),
            None => (0, None),
        })
    }

    fn deliberate_changes(&self) -> Result<Vec<Stage>> {
        let Release { profile, names, .. } = self.release;
        let installation = self.installation;
        let own = profile.chart.own_values();
        let paths_of = |prefixes: &[&str]| -> Vec<Vec<&str>> {
            own.iter()
                .filter(|(_, field)| prefixes.iter().any(|prefix| field.starts_with(prefix)))
                .map(|(path, _)| path.clone())
                .collect()
        };

        // Each change consists of a reason and the value paths it sets.
        let mut changes = Vec::new();

        if chart::find_in(installation.values(), DIGEST).is_some()
            && profile.image.tag.contains('@')
        {
            let reason = "the profile has the image's digest in `image.tag`".to_owned();
            changes.push((reason, vec![TAG.to_vec(), DIGEST.to_vec()]));
        }
        for (field, reason) in &self.departures {
            changes.push((reason.clone(), paths_of(&[field.path()])));
        }

        if installation.live.is_some() {
            let mut running = paths_of(&["image", "replicas"]);
            if installation.has_other_policy() {
                running.push(vec![POLICY]);
            }
            changes.push(("the profile describes the running StatefulSet".to_owned(), running));
        } else if installation.text_at(&["image", "registry"]).is_none() {
            let reason = "mqctl spells out the image's registry".to_owned();
            changes.push((reason, paths_of(&[InitField::Repository.path()])));
        }

        if installation.stateful_set().spec.volume_claim_templates.is_empty() {
            let reason = "the profile gives each broker a volume".to_owned();
            changes.push((reason, paths_of(&["storage"])));
        }

        let mut credentials = paths_of(&["credentials"]);
        credentials.extend(profile.chart.secret_key_values().into_iter().map(<[&str]>::to_vec));
        credentials.extend(profile.chart.other_user().map(|(path, _)| path.to_vec()));
        for (path, _) in profile.chart.credential_values() {
            if installation.text_at(path).is_none() {
                credentials.push(path.to_vec());
            }
        }
        let mut reason =
            format!("the pods read the Erlang cookie and password from Secret {}", names.secret);
        if profile.chart.existing_secrets().iter().any(|row| row.default_key.is_some()) {
            reason += "; applications can still read the chart's";
        }
        changes.push((reason, credentials));

        for entry in profile.overrides(starts_in_parallel(profile, self.state)) {
            let reason = format!("mqctl sets `{}`: {}", entry.path.join("."), entry.why);
            changes.push((reason, vec![entry.path.to_vec()]));
        }

        let desired = self.secrets.fill_json(&chart_values(profile, self.state).to_string())?;
        Ok(accumulate(installation.values(), &serde_json::from_str(&desired)?, changes))
    }

    /// Compares the deployed manifest with two renderings of its own values. `helm template` can't
    /// see the cluster's APIs or objects, so any difference is double-checked with a server-side
    /// dry run.
    fn compare_with_deployed(&self, first: &str, again: &str) -> Result<Vec<ObjectChange>> {
        let deployed = &self.installation.manifest;
        let offline = ManifestDiff::without_generated(deployed, first, again)?.objects;
        if offline.is_empty() {
            return Ok(offline);
        }

        let chart = self.release.profile.chart_source(&self.context.cache()?);
        let dry_run =
            helm::dry_run(&self.release.target, &chart, hidden_values(self.installation.values()));
        let dry_run = helm::with_server_lookup(dry_run);
        let mut manifests = Vec::new();
        for reply in
            self.context.tools.run_all_with_secrets(&[dry_run.clone(), dry_run], self.secrets)
        {
            manifests.extend(helm::read_rendered(&reply?).ok());
        }

        Ok(match manifests.as_slice() {
            [first, again] => ManifestDiff::without_generated(deployed, first, again)?.objects,
            _ => offline,
        })
    }

    fn render(&self, all_values: Vec<Vec<StdinPart>>) -> Result<Vec<Rendering>> {
        let template =
            template_call(&self.context.cache()?, self.release, self.state, &Value::Null)?;
        let calls: Vec<CommandSpec> =
            all_values.into_iter().map(|values| template.clone().with_stdin(values)).collect();

        let mut manifests = Vec::new();
        for reply in self.context.tools.run_all_with_secrets(&calls, self.secrets) {
            manifests.push(match helm::read_template(&reply?) {
                Ok(manifest) => Ok(without_hooks(manifest)?),
                Err(failure) => Err(failure.to_string()),
            });
        }
        self.context.stop_if_interrupted()?;
        Ok(manifests)
    }

    fn mask_secrets(&self, differences: &mut RenderDifferences) {
        let objects = mem::take(&mut differences.objects);
        let mut diff = ManifestDiff { objects, ..ManifestDiff::default() };
        diff.redact(&|text| self.secrets.redact(text) != text);
        differences.objects = diff.objects;
    }
}

/// Applies each change in turn by copying its paths from `desired`. Changes with no effect are
/// skipped.
fn accumulate(
    start: &Map<String, Value>,
    desired: &Value,
    changes: Vec<(String, Vec<Vec<&str>>)>,
) -> Vec<Stage> {
    let mut stages: Vec<Stage> = Vec::new();
    for (reason, paths) in changes {
        let before = stages.last().map_or(start, |stage| &stage.values);
        let mut values = before.clone();
        for path in paths {
            match chart::find(desired, &path) {
                Some(value) => chart::set_in(&mut values, &path, value.clone()),
                None => remove(&mut values, &path),
            }
        }

        if values != *before {
            stages.push(Stage { reason, values });
        }
    }
    stages
}

/// A release's manifest doesn't include hooks, but the output of `helm template` does.
fn without_hooks(manifest: &str) -> Result<String, Unreadable> {
    let mut kept = String::new();
    for object in Manifest::parse(manifest)?.objects() {
        if objects::annotation(object, hooks::ANNOTATION).is_none() {
            kept += &format!("---\n{object}\n");
        }
    }
    Ok(kept)
}

/// The differences, ignoring fields that the chart regenerates every time it's rendered.
fn between(
    old: &str,
    new: &str,
    generated: &[ObjectChange],
) -> Result<Vec<ObjectChange>, Unreadable> {
    let mut changes = ManifestDiff::between(old, new)?.objects;
    for change in &mut changes {
        if let Some(random) = generated.iter().find(|random| random.object == change.object) {
            change
                .fields
                .retain(|field| random.fields.iter().all(|other| other.path != field.path));
        }
    }

    changes.retain(|change| change.what != ChangeKind::Changed || !change.fields.is_empty());
    Ok(changes)
}

fn not_compared(error: &str) -> RenderDifferences {
    let reason = format!("could not compare the objects: {error}");
    RenderDifferences { reason, objects: Vec::new() }
}
