//! Fixes for a release with a profile: lines for that profile, and how to deploy it.

use serde_json::Value;

use super::change::Change;
use super::{configuration, git, owner};
use crate::chart::settings::{self, Place, Setting};
use crate::chart::{ChartRef, find_in};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::system::conf;
use crate::text::mqctl;

/// Returns `None` if the chart has no value for one of the changes.
pub(super) fn apply(snapshot: &Snapshot, changes: &[Change]) -> Option<Fix> {
    let profile = &snapshot.profile;
    let needs_new_pods = changes.iter().any(Change::needs_new_pods);

    let policy = changes.iter().find_map(Change::policy);

    let mut lines = Vec::new();
    if let Some(policy) = policy
        && profile.chart != ChartRef::Builtin
    {
        lines.push(Fix::edit_profile(profile.policy_setting(policy)));
    }

    let mut fields = Vec::new();
    for change in changes.iter().filter(|change| change.policy().is_none()) {
        match change {
            Change::Field(Setting { place: Place::Tag, value: Value::String(tag), .. }) => {
                lines.push(Fix::edit_profile(profile.line_for_tag(tag)));
            }
            Change::Field(setting) => fields.push(setting.clone()),
            Change::Chart(setting, number) => {
                lines.push(Fix::edit_profile(setting.line(profile.chart_family(), *number)?));
            }
            Change::Pod(_) | Change::Prepend { .. } => return None,
            Change::Configuration { .. } => {}
        }
    }
    fields.extend(changed_configuration(snapshot, changes));
    lines.extend(settings::lines(profile.keys(), &fields).into_iter().map(Fix::edit_profile));

    Some(Fix::from_iter(lines).then(deploy(snapshot, needs_new_pods, policy.is_some())))
}

/// Gets an edited profile into the cluster.
pub(super) fn deploy(snapshot: &Snapshot, needs_new_pods: bool, recreates_set: bool) -> Fix {
    let name = &snapshot.profile.name;
    let Some(source) = owner::git(snapshot) else {
        let upgrade =
            mqctl!["upgrade", name].args(recreates_set.then_some("--recreate-statefulset"));
        return if needs_new_pods { Fix::rollout(upgrade) } else { Fix::operation(upgrade) };
    };

    let commit = if recreates_set { git::commit_and_recreate } else { git::commit };
    Fix::inspect(mqctl!["export", name, "values"]).then(commit(
        snapshot,
        &source,
        "replace the values with that output",
    ))
}

/// The rabbitmq.conf lines in the profile.
pub(super) fn configuration(snapshot: &Snapshot) -> &str {
    let profile = &snapshot.profile;
    let path = profile.chart.shortcuts().map(|table| table.configuration);
    path.and_then(|path| find_in(&profile.values, path)?.as_str()).unwrap_or_default()
}

/// The new value replaces the old one, so it has to include the unchanged lines.
fn changed_configuration(snapshot: &Snapshot, changes: &[Change]) -> Option<Setting> {
    let keys = configuration::keys(changes);
    if keys.is_empty() {
        return None;
    }

    let is_changed = |line| conf::setting(line).is_some_and(|setting| keys.contains(&setting.key));
    let kept = configuration(snapshot).lines().filter(|line| !is_changed(line));
    let lines: Vec<String> = kept.map(str::to_owned).chain(configuration::lines(changes)).collect();
    Some(Setting::new(Place::Configuration, &[], lines.join("\n")))
}
