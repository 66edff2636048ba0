//! Compares the configured plugins with the running ones.

use std::collections::BTreeMap;

use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::Finding;
use crate::error::code::ErrorCode;
use crate::rabbitmq::BrokerStatus;
use crate::text::printable::one_line;

/// What asks for a plugin.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
enum Source {
    #[strum(to_string = "the container's environment")]
    Environment,
    #[strum(to_string = "`auth_backends`")]
    AuthBackends,
    #[strum(to_string = "`enabled_plugins`")]
    File,
}

/// Symptom: a protocol, exchange type or login method is unavailable although it's configured.
/// Cause: the image lacks the plugin, or the broker never read the list that names it.
/// Source: RabbitMQ documentation, Plugins, "The Enabled Plugins File".
pub(crate) fn not_running(snapshot: &Snapshot) -> Vec<Finding> {
    // During a change, the mounted file is ahead of the brokers that haven't restarted yet.
    if snapshot.active_lease().is_some() || snapshot.is_changing() {
        return Vec::new();
    }

    let mut missing: BTreeMap<(String, Source), Vec<&BrokerSnapshot>> = BTreeMap::new();
    for (broker, status) in snapshot.in_service() {
        let Some(running) = &status.applications else { continue };
        for (plugin, source) in declared(status) {
            if !running.contains(&plugin) {
                missing.entry((one_line(&plugin), source)).or_default().push(broker);
            }
        }
    }

    let mut findings = Vec::new();
    for ((plugin, source), brokers) in missing {
        // A mounted file may override the chart's variable on purpose.
        let new = if source == Source::Environment { Finding::info } else { Finding::warning };
        let title = format!("{source} asks for the plugin `{plugin}`, but it isn't running");
        let finding = new(ErrorCode::MissingPlugin, title).subjects(names(&brokers));
        findings.push(fixes::plugins::provide(snapshot, brokers[0], &plugin, finding));
    }
    findings
}

/// Returns each plugin with the most direct source that names it.
fn declared(status: &BrokerStatus) -> BTreeMap<String, Source> {
    let mut plugins = BTreeMap::new();
    let Some(declared) = &status.declared_plugins else { return plugins };

    plugins.extend(declared.in_environment.iter().map(|name| (name.clone(), Source::Environment)));
    for backend in status.auth_backends.iter().flatten() {
        if let Some(kind @ ("ldap" | "http" | "oauth2")) =
            backend.strip_prefix("rabbit_auth_backend_")
        {
            plugins.insert(format!("rabbitmq_auth_backend_{kind}"), Source::AuthBackends);
        }
    }
    plugins.extend(declared.in_file.iter().map(|name| (name.clone(), Source::File)));
    plugins
}
