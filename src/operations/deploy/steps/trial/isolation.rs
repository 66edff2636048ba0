//! Keeps a trial broker away from live data, peers and other brokers' queues.

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::manifests::{Revision, without_contacts};
use crate::chart::ResourceNames;
use crate::kube::objects::container::{Container, SecretSource, VolumeMount};
use crate::kube::objects::pod::PodSpec;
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
    let pod = revision.pod()?;
    let broker = &pod.container(&revision.broker().name).cloned().unwrap_or_default();
    require_own_volumes(revision, &pod, broker)?;
    ensure!(
        !has_other_files(revision, broker),
        "the brokers may read configuration from outside the chart"
    );

    let advanced = erlang::without_comments(revision.file("advanced.config"));
    let env: Value = revision.broker().env.iter().map(|it| it.json.clone()).collect();
    let terms = secrets.fill_json(&format!("{advanced} {env}"))?;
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

    let pod = revision.pod()?;
    let volume = pod.volumes.iter().find(|it| it.name == "credentials");
    let has_reference = volume.is_some_and(|volume| {
        let name = json!(volume.secret.as_ref().map(SecretSource::name));
        ["name", "secretName"].iter().any(|key| manifest.contains(&format!("\"{key}\":{name}")))
    });
    ensure!(!has_value && !has_reference, "it would have access to the live credentials");
    Ok(())
}

fn require_own_volumes(revision: &Revision, pod: &PodSpec, broker: &Container) -> Result<()> {
    for volume in &revision.spec().volumes {
        let name = &volume.name;
        let is_kind = |kind: &str| volume.json.get(kind).is_some();
        ensure!(HARMLESS_VOLUMES.into_iter().any(is_kind), "volume `{name}` may hold live data");

        let sidecars = pod.long_running_containers().filter(|it| it.name != broker.name);
        let mut mounts = sidecars.flat_map(|sidecar| &sidecar.volume_mounts);
        let is_written = is_kind("emptyDir") && mounts.any(|it| it.name == *name && !it.read_only);
        let is_read = broker.volume_mounts.iter().any(|it| it.name == *name);
        ensure!(!(is_written && is_read), "it may need a sidecar's files in volume `{name}`");
    }
    Ok(())
}

/// Whether the broker may read configuration that mqctl can't inspect.
fn has_other_files(revision: &Revision, broker: &Container) -> bool {
    let is_foreign = |path: &str| !path.starts_with("/mqctl/");

    let mounts = broker.volume_mounts.iter().filter(|it| it.name != "config");
    let mut paths = mounts.map(VolumeMount::path);
    let by_mount = paths.any(|path| path.starts_with("/etc/rabbitmq/") && path.contains("conf"));
    let by_variable = broker.env.iter().any(|variable| {
        let (name, value) = (&variable.name, variable.value().unwrap_or_default());
        let is_file = name.starts_with("RABBITMQ_") && name.contains("CONF");
        (is_file && is_foreign(value)) || value.split("-config ").skip(1).any(is_foreign)
    });
    let by_include =
        revision.file("90-configuration.conf").lines().any(|it| it.trim().starts_with("include "));

    // `envFrom` could name a file too. That's rare, so it only counts if messages are at stake.
    let moves_messages = revision.plugins().iter().any(|plugin| plugins::starts_links(plugin));

    by_mount || by_variable || by_include || (!broker.env_from.is_empty() && moves_messages)
}
