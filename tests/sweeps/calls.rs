//! What a recorded call does to a three-broker release.

use serde_json::Value;
use stand_in::Call;

pub(super) fn acquires_lease(call: &Call) -> bool {
    call.verb() != "delete" && call.stdin.contains(r#""kind":"Lease""#)
}

pub(super) fn releases_lease(call: &Call) -> bool {
    call.verb() == "delete" && call.is_lease_call()
}

/// `recover` records the evidence before a broker's next start overwrites it. That only adds to
/// mqctl's own ConfigMap.
pub(super) fn saves_evidence(call: &Call) -> bool {
    call.stdin.contains("evidence.json")
}

/// A chart switch tries the images and volumes before it asks, so that its plan has the results.
pub(super) fn checks_switch(call: &Call) -> bool {
    let reads_volume = call.stdin.contains("find_denied()");
    reads_volume || call.fits("*-mqctl-reader-*") || call.is_lease_call()
}

/// The objects that the call writes, except for those that mqctl writes in place of the chart or
/// the user.
pub(super) fn own_objects(call: &Call) -> Vec<Value> {
    let writes = ["apply", "create", "replace"].contains(&call.verb());
    if !writes || call.fits("*--field-manager helm*") {
        return Vec::new();
    }

    let input = call.input();
    let mut objects = input["items"].as_array().cloned().unwrap_or_else(|| vec![input]);
    objects.retain(|object| {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        match object["kind"].as_str() {
            None | Some("Namespace" | "StatefulSet") => false,
            Some("Pod") => name.contains("-mqctl-"),
            Some("PersistentVolumeClaim") => name.contains("-mqctl-") || name.contains("-old-"),
            _ => object["metadata"]["labels"]["app.kubernetes.io/managed-by"] != "Helm",
        }
    });
    objects
}

pub(super) fn deploys(call: &Call) -> bool {
    call.program == "helm" && call.verb() == "upgrade"
}

pub(super) fn scales_down(call: &Call) -> bool {
    let is_fewer = |replicas: Option<u64>| replicas.is_some_and(|replicas| replicas < 3);
    if call.verb() == "scale" {
        return is_fewer(call.args.last().and_then(|replicas| replicas.parse().ok()));
    }

    let manifest = call.input();
    manifest["kind"] == "StatefulSet" && is_fewer(manifest["spec"]["replicas"].as_u64())
}

/// Whether the call applies a StatefulSet that keeps its volumes when it is scaled down.
pub(super) fn retains_volumes(call: &Call) -> bool {
    call.input()["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Retain"
}

/// Whether the call deletes the StatefulSet together with the objects that it owns.
pub(super) fn deletes_set(call: &Call) -> bool {
    let deletes = call.verb() == "delete" && call.fits("* statefulset/*");
    call.verb() == "uninstall" || (deletes && !call.has("--cascade=orphan"))
}

pub(super) fn changes_set(call: &Call) -> bool {
    call.verb() == "scale"
        || deletes_set(call)
        || call.has("--cascade=orphan")
        || call.input()["kind"] == "StatefulSet"
}

pub(super) fn deletes_broker_pod(call: &Call) -> bool {
    let is_broker = |word: &String| word.starts_with("pod/") && !word.contains("-mqctl-");
    call.verb() == "delete" && call.args.iter().any(is_broker)
}

pub(super) fn removes_pod(call: &Call) -> bool {
    scales_down(call) || deletes_set(call) || deletes_broker_pod(call)
}

/// Whether the call stops one broker while the others are meant to keep serving.
pub(super) fn stops_one_broker(call: &Call) -> bool {
    let restarts = deletes_broker_pod(call) && !call.has("--grace-period");
    restarts || call.function() == Some("mqctl_backup:stop")
}

/// After this call, no broker is meant to keep serving.
pub(super) fn announces_full_stop(call: &Call) -> bool {
    call.verb() == "annotate" && call.has("mqctl/stopping=true")
}

pub(super) fn destroys(call: &Call) -> bool {
    let deletes_claim = call.verb() == "delete" && call.fits("* persistentvolumeclaim*");
    let functions = [
        "mqctl_messages:purge",
        "mqctl_members:forget",
        "mqctl_members:forget_lost",
        "mqctl_survivors:take_over",
        "mqctl_definitions:delete",
    ];
    deletes_claim || call.function().is_some_and(|function| functions.contains(&function))
}
