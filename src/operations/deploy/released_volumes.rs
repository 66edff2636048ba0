//! Finds the volumes that outlived this release's claims, as after a deleted namespace. Kubernetes
//! never binds them again by itself, so the brokers would start empty.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::request::ChangeRequest;
use crate::engine::Caveat;
use crate::kube::kubectl;
use crate::kube::objects::Metadata;
use crate::kube::tools::Tools;
use crate::live::state::Existence;
use crate::profile::Release;
use crate::system::dns_names::is_dns_name;
use crate::text::{Command, Text, text};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Volume {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    claim_ref: Metadata,
    storage_class_name: String,
    access_modes: Vec<String>,
    capacity: Value,
    persistent_volume_reclaim_policy: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
}

/// Makes no call unless a broker is about to get a new volume. Says nothing if the user may not
/// list volumes.
pub(super) fn check(tools: &Tools, request: &ChangeRequest<'_>) -> Option<Caveat> {
    let ChangeRequest { release, state, .. } = *request;
    let Release { profile, target, names } = release;
    let exists = |claim: &String| state.claims.iter().any(|it| it.metadata.name == *claim);
    let gets_new_volumes = state.stateful_set.is_none()
        && !profile.disables_persistence()
        && !names.claims.iter().all(exists);
    if !gets_new_volumes || request.opt_ins.brings_back {
        return None;
    }

    let mut volumes: Vec<Volume> =
        match tools.read_large(&kubectl::list_all(target, "persistentvolumes")) {
            Ok(volumes) => volumes,
            Err(error) if error.is_out_of_reach() => return None,
            Err(error) => {
                let failure = error.failure("kubectl get");
                let line = format!(
                    "Could not look for volumes of an earlier installation: {}",
                    failure.message
                );
                return Some(Caveat {
                    reason: "mqctl couldn't check this change",
                    lines: vec![line.into()],
                });
            }
        };
    volumes.retain(|Volume { metadata, spec, status }| {
        let claim = &spec.claim_ref;
        status.phase == "Released"
            && spec.persistent_volume_reclaim_policy != "Delete"
            && claim.namespace == target.namespace
            && names.is_broker_volume(&claim.name, names.claim_template())
            && !exists(&claim.name)
            && is_dns_name(&metadata.name)
    });
    volumes.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));

    // Each installation that started empty leaves another volume for the same claim.
    let newest: BTreeMap<&str, &Volume> =
        volumes.iter().map(|volume| (volume.spec.claim_ref.name.as_str(), volume)).collect();
    if newest.is_empty() {
        return None;
    }

    let mut lines: Vec<Text> = Vec::new();
    for Volume { metadata, spec, .. } in &volumes {
        let (claim, volume) = (&spec.claim_ref.name, &metadata.name);
        lines.push(if newest[claim.as_str()].metadata.name == *volume {
            format!("{claim} will start empty, although volume {volume} has its earlier data")
                .into()
        } else {
            format!("{claim} also has an older volume, {volume}").into()
        });
    }

    lines.push("To keep that data, bind the volumes first (see docs/deleted-namespace.md):".into());
    if state.namespace == Existence::Missing {
        lines.push(text!["  ", target.kubectl(&["create", "namespace", &target.namespace])]);
    }
    for volume in newest.values() {
        lines.extend(bind(release, volume).map(|command| text!["  ", command]));
    }
    Some(Caveat { reason: "this leaves data behind", lines })
}

/// The volume stays reserved for its claim throughout, so no other claim can take it.
fn bind(release: &Release, Volume { metadata, spec, .. }: &Volume) -> [Command; 2] {
    let Release { profile, target, .. } = release;
    let forget = json!({"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}).to_string();

    let claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": spec.claim_ref.name,
            "labels": profile.pod_labels(),
            "annotations": profile.claim_annotations(),
        },
        "spec": {
            "volumeName": metadata.name,
            "storageClassName": spec.storage_class_name,
            "accessModes": spec.access_modes,
            "resources": {"requests": spec.capacity},
        },
    });
    let create = target.kubectl(&["create", "--filename", "-"]);
    [
        target.kubectl(&["patch", "persistentvolume", &metadata.name, "--patch", &forget]),
        Command::new(["echo", &claim.to_string()]).pipe(create),
    ]
}
