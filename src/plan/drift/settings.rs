//! Differences between the profile and what each broker has loaded at its boot: settings and plugins. Pure.

use std::collections::BTreeMap;

use super::{Difference, DriftInput, DriftKind, Remedy};
use crate::cluster::ClusterState;
use crate::tools::rabbitmq::BrokerStatus;
use crate::tools::rabbitmq::settings::BrokerSettings;

pub(super) fn differences(input: &DriftInput<'_>) -> Vec<Difference> {
    let desired = input.release.profile.broker_settings();
    let mut found = settings(input, &desired);
    found.extend(plugins(input, &desired));
    found.extend(pending_restart(input));
    found
}

/// Returns whether this broker lacks a setting or a plugin.
pub(crate) fn is_lacking(answer: &BrokerStatus, desired: &BrokerSettings) -> bool {
    answer.differing_settings.iter().flatten().next().is_some()
        || desired.plugins.iter().any(|plugin| lacks_plugin(answer, plugin))
}

fn lacks_plugin(answer: &BrokerStatus, plugin: &str) -> bool {
    answer.applications.as_ref().is_some_and(|running| !running.iter().any(|name| name == plugin))
}

/// Returns the pods that an upgrade has noted for a restart, and that have not been recreated since.
pub(crate) fn awaiting_restart(state: &ClusterState) -> Vec<&str> {
    let noted = &state.secret_annotations.outdated_pods;
    state.pods.iter().filter(|pod| noted.contains(&pod.uid)).map(|pod| pod.name.as_str()).collect()
}

fn settings(input: &DriftInput<'_>, desired: &BrokerSettings) -> Vec<Difference> {
    let mut pods_by_value: BTreeMap<(&str, Option<&str>), Vec<&str>> = BTreeMap::new();
    for (pod, answer) in &input.answers {
        for setting in answer.differing_settings.iter().flatten() {
            pods_by_value.entry((&setting.key, setting.found.as_deref())).or_default().push(pod);
        }
    }

    let mut differences = Vec::new();
    for ((key, found), pods) in pods_by_value {
        let wanted = desired.lines.get(key).map_or("the value in its advanced configuration", String::as_str);
        let found = found.unwrap_or("another value");
        let message = format!("`{key}` is {found} on {}, the profile wants {wanted}", pods.join(", "));
        let difference = Difference::new(DriftKind::Setting, format!("setting/{key}"), message, upgrade(input));
        differences.push(difference.between(wanted, found));
    }
    differences
}

fn plugins(input: &DriftInput<'_>, desired: &BrokerSettings) -> Vec<Difference> {
    let mut differences = Vec::new();
    for plugin in &desired.plugins {
        let lacking = input.answers.iter().filter(|(_, answer)| lacks_plugin(answer, plugin));
        let pods: Vec<&str> = lacking.map(|(pod, _)| *pod).collect();
        if !pods.is_empty() {
            let message = format!("plugin `{plugin}` does not run on {}", pods.join(", "));
            let difference = Difference::new(DriftKind::Plugin, format!("plugin/{plugin}"), message, upgrade(input));
            differences.push(difference.between("running", "not running"));
        }
    }
    differences
}

/// Reports the restarts that an interrupted upgrade has left. The brokers cannot show every change, for example a line
/// that was removed.
fn pending_restart(input: &DriftInput<'_>) -> Option<Difference> {
    let pods = awaiting_restart(input.state);
    let message = format!("the configuration has changed since the start of {}", pods.join(", "));
    let subject = format!("StatefulSet/{}", input.release.target.stateful_set);
    (!pods.is_empty()).then(|| Difference::new(DriftKind::Restart, subject, message, upgrade(input)))
}

/// It is no `Remedy::Upgrade`, because Helm may have nothing to change.
fn upgrade(input: &DriftInput<'_>) -> Remedy {
    Remedy::Command(format!("mqctl upgrade {}", input.release.profile.name))
}
