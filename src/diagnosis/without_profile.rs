//! The fixes for a release that has no profile, so that mqctl cannot change its settings.

use serde_json::json;

use super::finding::Finding;
use super::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::profile::discovered::Discovered;
use crate::text::{Command, FixStep, Text, mqctl, text, with_remark};

/// The commands in fixes that find a release in the cluster, or need none.
const WITHOUT_PROFILE: &[&str] = &[
    "abandon",
    "backup",
    "clients",
    "ctl",
    "definitions",
    "doctor",
    "explain",
    "force-boot",
    "logs",
    "migrate",
    "queues",
    "recover",
    "restart",
    "start",
    "status",
];

/// Replaces a fix that needs a profile. Its first commands stay if they need none.
pub(super) fn adapt(finding: &mut Finding, snapshot: &Snapshot) {
    let Some(discovered) = &snapshot.profile.discovered else { return };
    if finding.code == ErrorCode::ScaledToZero && snapshot.profile.is_deployment() {
        finding.fix = discovered.scale(&snapshot.target, 1).into();
    }

    let steps = finding.fix.steps();
    let possible: Vec<Command> = steps.iter().map_while(possible_command).collect();
    if possible.len() == steps.len() {
        return;
    }

    let name = &discovered.release;
    finding.fix = if !possible.is_empty() {
        lasting(Text::join(possible, "; "), discovered)
    } else if discovered.is_managed {
        let restore = text![mqctl!["init", name], ", then: ", mqctl!["doctor", name]];
        with_remark(restore, "the fix needs the profile")
    } else if finding.code == ErrorCode::NoEndpoints {
        let expose =
            snapshot.target.expose(&snapshot.names.pods[0], snapshot.names.client_service());
        lasting(expose.into(), discovered)
    } else {
        let change = match finding.fix.settings()[..] {
            [] => format!("correct it in {}", discovered.source()),
            ref settings => format!("set {}", settings.join(" and ")),
        };
        let edit = snapshot.kubectl(&["edit", &discovered.object()]);
        with_remark(change, text!["or for now: ", edit])
    };
}

fn possible_command(step: &FixStep) -> Option<Command> {
    let FixStep::Command(command) = step else { return None };
    command.of_mqctl().is_none_or(|name| WITHOUT_PROFILE.contains(&name)).then(|| command.clone())
}

fn lasting(fix: Text, discovered: &Discovered) -> Text {
    with_remark(fix, format!("repeat the change in {}", discovered.source()))
}

/// Sets the memory limit in the cluster. `None` if a profile has that limit.
pub(super) fn set_memory(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    limit: &str,
) -> Option<Text> {
    let resources = json!({"limits": {"memory": limit}});
    let discovered = snapshot.profile.unmanaged()?;

    let spec = if discovered.has_operator {
        json!({"resources": resources})
    } else {
        let container = json!({"name": snapshot.names.container, "resources": resources});
        json!({"template": {"spec": {"containers": [container]}}})
    };
    Some(patch(snapshot, discovered, broker, &spec))
}

/// With `fsGroup`, Kubernetes lets the group read all files of a volume whenever it mounts it. Charts
/// undo that in an init container, and this fix adds one. `None` if the pod has some already.
///
/// Source: Kubernetes documentation, Configure a Security Context.
pub(super) fn protect_cookie(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Text> {
    const FILE: &str = "/var/lib/rabbitmq/.erlang.cookie";

    let has_init_container = !broker.pod.object.spec.init_containers.is_empty();
    let discovered = snapshot.profile.unmanaged().filter(|_| !has_init_container)?;
    let mount = broker.container.volume_mounts.iter().find(|mount| mount.contains(FILE))?;

    let chmod = json!({
        "name": "protect-cookie",
        "image": broker.container.image,
        "command": ["sh", "-c", format!("chmod -f 400 {FILE} || true")],
        "volumeMounts": [{
            "name": mount.name,
            "mountPath": mount.path(),
            "subPath": mount.sub_path.as_deref().unwrap_or_default(),
        }],
    });
    let pod = json!({
        "securityContext": {"fsGroupChangePolicy": "OnRootMismatch"},
        "initContainers": [chmod],
    });
    Some(patch(snapshot, discovered, broker, &json!({"template": {"spec": pod}})))
}

/// A StatefulSet with ordered pods does not replace one that is not ready.
fn patch(
    snapshot: &Snapshot,
    discovered: &Discovered,
    broker: &BrokerSnapshot,
    spec: &serde_json::Value,
) -> Text {
    let kind = if discovered.has_operator { "merge" } else { "strategic" };
    let patch = json!({"spec": spec}).to_string();
    let mut commands =
        vec![snapshot.kubectl(&["patch", &discovered.object(), "--type", kind, "--patch", &patch])];

    if broker.pod.state != PodState::Ready && !snapshot.is_parallel() {
        commands.push(snapshot.kubectl(&["delete", "pod", broker.name()]));
    }
    lasting(Text::join(commands, "; "), discovered)
}
