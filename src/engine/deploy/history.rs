//! Deals with what others have done to the Helm release: hotfixes and failed revisions.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde_json::Value;

use super::Deploy;
use crate::chart::VALUES_DIGEST;
use crate::engine::{Action, Step};
use crate::helm::manifest_diff::ManifestDiff;
use crate::helm::privileges::{self, Privilege};
use crate::helm::record::ReleaseRecord;
use crate::helm::{self, record_secrets};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{Manifest, SecretObject};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::live::deployed::Deployed;
use crate::system::units::is_same_quantity;
use crate::system::yaml;
use crate::text::plurals::named;
use crate::text::text;

/// A revision's values and its chart, by path.
type Settings = BTreeMap<String, Value>;

/// Asks for the release name if the deploy would undo a revision that somebody else has made since
/// mqctl's last one. It takes the objects of the deployed revision and of the next one, and returns
/// whether it would.
pub(super) fn declare_hotfix(
    tools: &Tools,
    deploy: &Deploy,
    deployed: &Deployed,
    [objects, next]: [&[Value]; 2],
    step: &mut Step,
) -> Result<bool> {
    let target = &deploy.release.target;
    let Some((own, hotfix)) = deploy.own_revision.zip(deployed.revision) else { return Ok(false) };
    if own == hotfix {
        return Ok(false);
    }

    let values_of =
        |revision| helm::read_values(&tools.run(&helm::values(target, revision, false))?);
    let desired = settings(&deploy.values, next, target);
    let current = settings(&values_of(hotfix)?.into(), objects, target);

    // If mqctl's revision is pruned or unreadable, any difference from the profile may be the hotfix.
    let text = helm::read_optional_manifest(&tools.run(&helm::manifest_of(target, own))?)?;
    let own_manifest = Manifest::parse(&text).ok().filter(|_| !text.is_empty());
    let before = match &own_manifest {
        Some(manifest) => settings(&values_of(own)?.into(), manifest.objects(), target),
        None => desired.clone(),
    };

    let paths: BTreeSet<String> = before.keys().chain(current.keys()).cloned().collect();
    let edited = paths.into_iter().filter(|path| !is_same(path, &before, &current));
    let (kept, undone): (Vec<_>, Vec<_>) =
        edited.partition(|path| is_same(path, &desired, &current));

    // The values themselves may be secret. The step's diff shows what's safe to show.
    let what = if !undone.is_empty() {
        named(&undone)
    } else if kept.is_empty()
        && let Some(manifest) = own_manifest
        && !ManifestDiff::between_objects(manifest.into_objects(), objects.to_vec())
            .objects
            .is_empty()
    {
        "the chart's templates".to_owned()
    } else {
        return Ok(false);
    };

    let show = target.helm(&["get", "values", &target.release, "--revision", &hotfix.to_string()]);
    step.effects.extend([
        format!("Will undo revision {hotfix}, in which somebody used Helm to change {what}").into(),
        text!["  to keep it, make the same change in the profile; see ", show],
    ]);
    step.needs_release_name = Some("this undoes somebody else's change");
    Ok(true)
}

fn is_same(path: &str, one: &Settings, other: &Settings) -> bool {
    match (one.get(path), other.get(path)) {
        (Some(one), Some(other)) if path.contains("resources.") || path.ends_with("size") => {
            one == other || is_same_quantity(one, other)
        }
        (one, other) => one == other,
    }
}

fn settings(values: &Value, objects: &[Value], target: &Target) -> Settings {
    let mut settings = Settings::new();
    for (path, value) in values.as_object().into_iter().flat_map(|it| yaml::leaves("", it)) {
        // `--set` has no trailing line break, but a block in a profile does.
        let value = value.as_str().map_or_else(|| value.clone(), |text| text.trim_end().into());
        if path.last().is_some_and(|key| key != VALUES_DIGEST) {
            settings.insert(path[1..].join("."), value);
        }
    }

    if let Ok(Some(set)) = StatefulSet::find(objects, &target.stateful_set) {
        settings.insert("the chart".to_owned(), set.metadata.chart().into());
    }
    settings
}

/// The privileges in each record that Helm might start from, and so delete objects from. That's the
/// latest one, or else one whose label says `deployed`, whatever its content says.
pub(super) fn deletable(tools: &Tools, deploy: &Deploy) -> Result<BTreeSet<Privilege>> {
    let target = &deploy.release.target;
    let latest = helm::read_optional_manifest(&tools.recall(&helm::manifest(target))?)?;
    let mut found = privileges::in_manifest(&latest, &target.namespace);

    let prefix = helm::record_name(target, "").name;
    for secret in tools.read(&record_secrets::current(target)).permitted()? {
        let is_latest =
            ReleaseRecord::read(&secret).is_some_and(|it| it.manifest().trim() == latest.trim());
        let metadata = objects::read::<SecretObject>(&secret)?.metadata;
        let status = metadata.label("status");
        if is_latest || status != Some("deployed") {
            continue;
        }

        let revision = metadata.name.strip_prefix(&prefix).and_then(|it| it.parse().ok());
        let Some(revision) = revision else {
            found.insert(Privilege::unknown("one of Helm's records has an unusual name"));
            continue;
        };
        let manifest = helm::read_manifest(&tools.run(&helm::manifest_of(target, revision))?)?;
        found.extend(privileges::in_manifest(&manifest, &target.namespace));
    }
    Ok(found)
}

/// The actions that make Helm start from what's really deployed after a failed revision. Otherwise
/// it would leave behind the objects that the revision created, and Helm 3 also its fields.
///
/// Helm starts from the latest revision if none is marked as deployed. So that one gets the real
/// manifest, and the last good one stays intact for a rollback.
pub(super) fn correct_records(
    tools: &Tools,
    target: &Target,
    deployed: &Deployed,
) -> Result<Vec<Action>> {
    let secrets = tools.read(&record_secrets::current(target)).require()?;
    let mut records: Vec<ReleaseRecord> = secrets.iter().filter_map(ReleaseRecord::read).collect();
    records.sort_by_key(ReleaseRecord::revision);
    let Some(failed) = records.pop().filter(|it| it.status() == "failed") else {
        return Ok(Vec::new());
    };

    let mut patches = vec![(failed.revision(), failed.manifest_patch(&deployed.manifest))];
    for record in records.into_iter().filter(|it| it.status() == "deployed") {
        patches.push((record.revision(), record.status_patch("superseded", None)));
    }

    let action = |(revision, patch): (u32, _)| {
        let name = helm::record_name(target, &revision.to_string()).name;
        Action::Do(kubectl::patch_secret(target, &name, patch).or_of_chart())
    };
    Ok(patches.into_iter().map(action).collect())
}
