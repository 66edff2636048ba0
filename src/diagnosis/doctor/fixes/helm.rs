//! Fixes for a Helm release of a known chart or subchart: the values to change, and the Helm
//! command that sets them.

use serde_json::{Value, json};

use super::change::Change;
use super::pods::replace_pods;
use super::{configuration, objects};
use crate::chart::settings::{self, Place, Setting};
use crate::chart::{self, ChartFamily, split_title};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::finding::fix::Impact;
use crate::live::state::chart_source::ChartSource;
use crate::system::yaml;
use crate::system::yaml::merge;
use crate::text::{Command, shell};

/// A placeholder for the chart reference. Helm doesn't record where a chart came from.
const UNKNOWN_CHART: &str = "CHART";
/// If either of these is set, Bitnami's chart ignores the configuration in its other values.
const EXTERNAL_CONFIGURATION: [&str; 2] =
    ["configurationExistingSecret", "extraConfigurationExistingSecret"];

/// Returns `None` if the chart has no value for one of the changes.
pub(super) fn apply(
    snapshot: &Snapshot,
    source: &ChartSource,
    family: ChartFamily,
    changes: &[Change],
) -> Option<Fix> {
    let mut values = json!({});
    for change in changes.iter().filter(|it| !matches!(it, Change::Configuration { .. })) {
        merge(&mut values, values_for(snapshot, family, change)?);
    }
    let changes_only_configuration = chart::is_empty(&values);

    // Append the settings to the existing configuration. If there is none, set them like any other
    // value.
    let keys = configuration::keys(changes);
    if !keys.is_empty() && EXTERNAL_CONFIGURATION.iter().any(|value| source.has_value(value)) {
        return None;
    }
    let sets_watermark = keys.iter().any(|key| key.starts_with("vm_memory_high_watermark"));
    if sets_watermark && source.has_value("memoryHighWatermark") {
        // Bitnami's chart would put its own watermark after this one.
        values["memoryHighWatermark"] = json!({"enabled": false});
    }

    let path = configuration_path(source, family, &keys);
    let existing = source.configuration.iter().find(|text| text.path == path && !keys.is_empty());
    if existing.is_none() && !keys.is_empty() {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        chart::set(&mut values, &path, configuration::lines(changes).join("\n").into());
    }

    let mut upgrade = upgrade(snapshot, source, family);
    for (path, value) in assignments(&source.prefix, &values) {
        upgrade = upgrade.args(set_flag(&path, &value));
    }
    if let Some(text) = existing {
        let release = &snapshot.target.release;
        let read = snapshot.target.helm(&["get", "values", release, "--all", "--output", "json"]);
        let edit = configuration::edit_value(text, &source.prefix, changes);
        upgrade = read.pipe(edit).pipe(upgrade.args(["--values", "-"]));
    }

    let mut commands = Vec::new();
    if let Some(policy) = changes.iter().find_map(Change::policy) {
        commands.push(Fix::in_place(objects::set_policy(snapshot, policy)));
    }
    commands.push(run_upgrade(upgrade, source));
    if changes.iter().any(Change::needs_new_pods) {
        let has_rollout = !changes_only_configuration || restarts_on_configuration(snapshot);
        commands.extend(replace_pods(snapshot, has_rollout));
    }
    Some(Fix::from_iter(commands))
}

pub(super) fn by_hand(
    snapshot: &Snapshot,
    source: &ChartSource,
    family: ChartFamily,
    what: &str,
) -> Fix {
    let upgrade = upgrade(snapshot, source, family).args(["--values", "FILE"]);
    Fix::manual(what)
        .then(run_upgrade(upgrade, source))
        .placeholder("FILE", "a file with the changed values")
}

/// An upgrade that the user has to put together. Old values would overwrite a credential that has
/// changed since, and some charts generate new ones.
pub(super) fn manual_upgrade(how: &str) -> Fix {
    Fix::manual("make sure that your values keep the current password and Erlang cookie")
        .then(Fix::manual(format!("upgrade the Helm release {how}")))
}

/// Builds a Helm command that applies the release, overriding any fields set with kubectl.
pub(super) fn call(snapshot: &Snapshot, words: &[&str]) -> Command {
    let source = snapshot.records.chart.as_ref();
    let can_conflict = source.is_some_and(|source| source.applies_server_side);
    snapshot.target.helm(words).args(can_conflict.then_some("--force-conflicts"))
}

/// Returns `None` if the chart has no value for the change.
pub(super) fn describe(
    snapshot: &Snapshot,
    family: ChartFamily,
    prefix: &[String],
    change: &Change,
) -> Option<String> {
    let values = assignments(prefix, &values_for(snapshot, family, change)?);
    let values = values.iter().map(|(path, value)| format!("`{path}: {}`", yaml::flow(value)));
    Some(format!("set {} in the chart values", values.collect::<Vec<_>>().join(", ")))
}

/// The path of the value that already contains one of these settings, or of the value for extra
/// configuration.
pub(super) fn configuration_path(
    source: &ChartSource,
    family: ChartFamily,
    keys: &[&str],
) -> Vec<String> {
    match configuration::choose(&source.configuration, keys) {
        Some(text) => text.path.clone(),
        None => family.table().shortcuts.configuration.iter().map(|&key| key.to_owned()).collect(),
    }
}

fn values_for(snapshot: &Snapshot, family: ChartFamily, change: &Change) -> Option<Value> {
    let source = snapshot.records.chart.as_ref();
    let has_value = |path| source.is_some_and(|source| source.has_value(path));

    let mut values = json!({});
    match change {
        Change::Chart(setting, number) => values = setting.values(family.as_str(), *number)?,
        // `--reuse-values` can't remove a value.
        Change::Field(setting) if chart::is_empty(&setting.value) => return None,
        Change::Field(Setting { place: Place::Image, value, .. }) => {
            values = family.image_values(value.as_str()?);
        }
        Change::Field(setting) => {
            // Setting anything under `resources` replaces the chart's entire preset.
            if setting.place == Place::Resources && !has_value("resources") {
                values["resources"] = snapshot.template_field("resources").clone();
            }

            let mut path = settings::path_in_values(family, setting.place)?;
            path.extend(setting.below.iter().map(String::as_str));
            chart::set(&mut values, &path, setting.value.clone());
        }
        Change::Configuration { .. } | Change::Pod(_) | Change::Prepend { .. } => return None,
    }

    // A custom probe takes precedence over the settings for the default one.
    for (default, custom) in [
        ("startupProbe", "customStartupProbe"),
        ("livenessProbe", "customLivenessProbe"),
        ("readinessProbe", "customReadinessProbe"),
    ] {
        if has_value(custom) && values.get(custom).is_some() {
            return None;
        }
        if has_value(custom)
            && let Some(probe) = values.as_object_mut()?.remove(default)
        {
            values[custom] = probe;
        }
    }
    Some(values)
}

/// Lists the values with their dotted paths.
fn assignments(prefix: &[String], values: &Value) -> Vec<(String, Value)> {
    let leaves = values.as_object().map(|values| yaml::leaves("", values)).unwrap_or_default();
    let dotted = |path: &[String]| {
        // Global values belong to the top-level chart.
        let prefix = if path[1] == "global" { &[] } else { prefix };
        let keys = prefix.iter().chain(&path[1..]).map(|key| key.replace('.', "\\."));
        keys.collect::<Vec<_>>().join(".")
    };
    leaves.into_iter().map(|(path, value)| (dotted(&path), value)).collect()
}

/// `--set` is easier to read, but it guesses types and splits its argument at commas.
fn set_flag(path: &str, value: &Value) -> [String; 2] {
    let is_plain = |text: &str| {
        text.chars().all(|c| c.is_ascii_alphanumeric() || "./-_ =".contains(c))
            && serde_json::from_str::<Value>(text).is_err()
    };
    match value {
        Value::String(text) if is_plain(text) => ["--set".into(), format!("{path}={text}")],
        Value::Bool(_) | Value::Number(_) => ["--set".into(), format!("{path}={value}")],
        _ => ["--set-json".into(), format!("{path}={value}")],
    }
}

/// Keeps the chart version and all other values.
pub(super) fn upgrade(snapshot: &Snapshot, source: &ChartSource, family: ChartFamily) -> Command {
    let version = split_title(&source.title).map_or("", |(_, version)| version);
    let chart = if source.is_public { family.public_reference(version) } else { UNKNOWN_CHART };

    let release = &snapshot.target.release;
    call(snapshot, &["upgrade", release, chart, "--version", version, "--reuse-values"])
}

pub(super) fn run_upgrade(command: Command, source: &ChartSource) -> Fix {
    // Charts annotate their pods with checksums that can change on their own.
    let fix = Fix::rollout(command).note("make the same change in your values file");
    if source.is_public {
        return fix;
    }
    fix.placeholder(
        UNKNOWN_CHART,
        format!("the location of the chart {}", shell::quote(&source.title)),
    )
}

/// Charts annotate their pods with a configuration checksum, so that a change triggers a rollout.
fn restarts_on_configuration(snapshot: &Snapshot) -> bool {
    let Some(spec) = snapshot.cluster.stateful_set_spec() else { return false };
    let mut keys = spec.template.metadata.annotations.keys();
    keys.any(|key| key.starts_with("checksum/") && key.ends_with("config"))
}

pub(super) fn roll_back(snapshot: &Snapshot, revision: u32, replaces_pods: bool) -> Fix {
    let words = ["rollback", &snapshot.target.release, &revision.to_string()];
    Fix::run(call(snapshot, &words), Impact::RollsBack { revision, replaces_pods })
}
