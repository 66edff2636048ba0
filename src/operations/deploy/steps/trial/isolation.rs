//! Keeps a trial broker away from live data, peers and other brokers' queues.

use anyhow::{Result, bail, ensure};

use super::manifests::{Revision, items, without_contacts};
use crate::chart::ResourceNames;
use crate::rabbitmq::plugins;
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::{conf, erlang};

/// What makes a broker contact others in Erlang terms and arguments, where it can't be removed
/// reliably.
const CONTACT_TERMS: [&str; 5] =
    ["cluster_nodes", "cluster_formation", "definitions", "shovels", "setcookie"];

/// Volumes that are read-only or belong to a single pod.
const HARMLESS_VOLUMES: [&str; 6] =
    ["configMap", "secret", "projected", "downwardAPI", "emptyDir", "image"];

/// # Errors
/// A trial could do harm, or would lack something that real brokers have.
pub(super) fn require(
    revision: &Revision,
    names: &ResourceNames,
    secrets: &SecretStore,
) -> Result<()> {
    require_own_volumes(revision)?;
    ensure!(
        !has_other_files(revision),
        "the brokers may read configuration from outside the chart"
    );

    let advanced = erlang::without_comments(revision.file("advanced.config"));
    let terms = secrets.fill_json(&format!("{advanced} {}", revision.broker()["env"]))?;
    if let Some(word) = CONTACT_TERMS.iter().find(|word| terms.contains(**word)) {
        bail!("`{word}` in the Erlang settings could make it contact other brokers");
    }

    let lines = secrets.fill_json(&without_contacts(revision.file("90-configuration.conf")))?;
    let values = conf::settings(&lines).map(|setting| setting.value);

    // The chart's own variables only name the directory, and nothing in it.
    let terms = terms.replace(&format!("\"{}\"", names.data_dir), "");
    let on_volume = format!("{}/", names.volume);
    let uses_data = values.chain([terms.as_str()]).any(|it| it.contains(&on_volume));
    ensure!(!uses_data, "the settings refer to files on the brokers' volumes");
    Ok(())
}

/// # Errors
/// The user's additions to the pod would give the trial the live cookie.
pub(super) fn require_no_cookie(
    revision: &Revision,
    manifest: &str,
    secrets: &SecretStore,
) -> Result<()> {
    let cookie = secrets.get(SecretKind::ErlangCookie);
    let has_value = cookie.is_some_and(|cookie| manifest.contains(cookie.reveal()));

    let volume = items(&revision.spec()["volumes"]).find(|it| it["name"] == "credentials");
    let has_reference = volume.is_some_and(|volume| {
        let name = &volume["secret"]["secretName"];
        ["name", "secretName"].iter().any(|key| manifest.contains(&format!("\"{key}\":{name}")))
    });
    ensure!(!has_value && !has_reference, "it would have access to the live credentials");
    Ok(())
}

fn require_own_volumes(revision: &Revision) -> Result<()> {
    for volume in items(&revision.spec()["volumes"]) {
        let name = volume["name"].as_str().unwrap_or_default();
        let is_harmless = HARMLESS_VOLUMES.iter().any(|kind| volume.get(kind).is_some());
        ensure!(is_harmless, "volume `{name}` may hold live data");

        let mut mounts = revision.sidecars().flat_map(|sidecar| items(&sidecar["volumeMounts"]));
        let is_written = volume.get("emptyDir").is_some()
            && mounts.any(|mount| mount["name"] == name && mount["readOnly"] != true);
        let is_read = items(&revision.broker()["volumeMounts"]).any(|it| it["name"] == name);
        ensure!(!(is_written && is_read), "it may need a sidecar's files in volume `{name}`");
    }
    Ok(())
}

/// Whether the broker may read configuration that mqctl can't inspect.
fn has_other_files(revision: &Revision) -> bool {
    let broker = revision.broker();
    let is_foreign = |path: &str| !path.starts_with("/mqctl/");

    let mut mounts = items(&broker["volumeMounts"])
        .filter(|it| it["name"] != "config")
        .filter_map(|it| it["mountPath"].as_str());
    let by_mount = mounts.any(|path| path.starts_with("/etc/rabbitmq/") && path.contains("conf"));
    let by_variable = items(&broker["env"]).any(|variable| {
        let [name, value] = ["name", "value"].map(|key| variable[key].as_str().unwrap_or_default());
        let is_file = name.starts_with("RABBITMQ_") && name.contains("CONF");
        (is_file && is_foreign(value)) || value.split("-config ").skip(1).any(is_foreign)
    });
    let by_include =
        revision.file("90-configuration.conf").lines().any(|it| it.trim().starts_with("include "));

    // `envFrom` could name a file too. That's rare, so it only counts if messages are at stake.
    let moves_messages = revision.plugins().iter().any(|plugin| plugins::starts_links(plugin));

    by_mount || by_variable || by_include || (broker["envFrom"].is_array() && moves_messages)
}
