//! Faults that require access to the test cluster's nodes.

use std::process::Command;

use serde_json::{Value, json};

use super::outage::BOOT;
use super::world::World;

/// Runs a shell script next to the control plane, where it can see every node's processes and
/// network.
#[track_caller]
fn on_nodes(script: &str) {
    let variable = |name| std::env::var(name).expect("tests/cluster/env sets it");
    let mut node = Command::new(variable("MQCTL_E2E_NODE"));
    World::run(node.args([&variable("MQCTL_E2E_NAME"), "0", "sh", "-ec", script])).expect(0);
}

fn field(world: &World, pod: &str, pointer: &str) -> String {
    let object = world.namespace.object("pod", pod);
    object.pointer(pointer).and_then(|value| value.as_str()).expect("the pod runs").to_owned()
}

/// Sends a signal to this broker's Erlang VM.
pub(crate) fn signal_broker(world: &World, pod: &str, signal: &str) {
    let uid = field(world, pod, "/metadata/uid");
    on_nodes(&format!(
        "for pid in $(pgrep beam.smp); do
           if grep -qs {uid} /proc/$pid/mountinfo; then kill -{signal} $pid; fi
         done"
    ));
}

pub(crate) fn address_of(world: &World, pod: &str) -> String {
    field(world, pod, "/status/podIP")
}

/// Drops the packets between this broker and the others. Clients and probes still reach it.
pub(crate) fn cut_off(world: &World, pod: &str) {
    let address = |pod| address_of(world, pod);
    let others: Vec<String> =
        world.brokers().into_iter().filter(|other| *other != pod).map(address).collect();
    let (alone, others, table) = (address(pod), others.join(", "), &world.namespace.0);
    on_nodes(&format!(
        "nft -f - <<'RULES'
table inet {table} {{
  chain forward {{
    type filter hook forward priority -10
    ip saddr {alone} ip daddr {{ {others} }} drop
    ip daddr {alone} ip saddr {{ {others} }} drop
  }}
}}
RULES"
    ));
}

pub(crate) fn heal(world: &World) {
    on_nodes(&format!("nft delete table inet {}", world.namespace.0));
}

/// A node whose kubelet is frozen until this value is dropped.
pub(crate) struct SilentNode(String);

impl SilentNode {
    /// Silences this pod's node, and kills its broker as a power failure would.
    pub(crate) fn of(world: &World, pod: &str) -> Self {
        let node = Self::still_running(world, pod);
        signal_broker(world, pod, "KILL");
        node
    }

    /// Silences this pod's node, but leaves its broker running.
    pub(crate) fn still_running(world: &World, pod: &str) -> Self {
        let node = Self(field(world, pod, "/spec/nodeName"));
        node.signal_kubelet("STOP");
        node
    }

    fn signal_kubelet(&self, signal: &str) {
        let (_, number) = self.0.rsplit_once("-n").expect("a name such as e2e-n1");
        on_nodes(&format!(
            "kill -{signal} $(cat /var/tmp/mqctl-e2e/$MQCTL_E2E_NAME/log/kubelet{number}.pid)"
        ));
    }
}

impl Drop for SilentNode {
    fn drop(&mut self) {
        self.signal_kubelet("CONT");
    }
}

/// Local volumes that are tied to a node that doesn't exist. Their pods stay pending after their next
/// deletion, and no other release is affected.
pub(crate) struct StrandedVolumes(Vec<(u32, Value)>);

impl StrandedVolumes {
    pub(crate) fn of(world: &World, ordinals: &[u32]) -> Self {
        Self(ordinals.iter().map(|it| (*it, move_volume(world, *it, json!("gone")))).collect())
    }

    pub(crate) fn bring_back(self, world: &World) {
        for (ordinal, node) in self.0 {
            move_volume(world, ordinal, node);
        }
    }
}

/// Returns the previous node. A volume's affinity is immutable, so the object has to be recreated.
fn move_volume(world: &World, ordinal: u32, node: Value) -> Value {
    const NODE: &str =
        "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values/0";

    let namespace = &world.namespace;
    let claim = || namespace.object("persistentvolumeclaim", &world.claim(ordinal));
    let name = claim()["spec"]["volumeName"].as_str().expect("a bound claim").to_owned();

    let mut volume = namespace.object("persistentvolume", &name);
    volume["metadata"] = json!({"name": name, "annotations": volume["metadata"]["annotations"]});
    volume["status"] = json!({});
    let previous = std::mem::replace(volume.pointer_mut(NODE).expect("a local volume"), node);

    namespace.kubectl(&["delete", "persistentvolume", &name, "--wait=false"]);
    namespace
        .patch(&format!("persistentvolume/{name}"), &json!({"metadata": {"finalizers": null}}));
    namespace.apply(&[volume]);

    // The annotation saves waiting for the controller's next round.
    let nudge = json!({"metadata": {"annotations": {"left": previous}}});
    namespace.patch(&format!("persistentvolumeclaim/{}", world.claim(ordinal)), &nudge);
    namespace.until("the claim is bound again", BOOT, |_| claim()["status"]["phase"] == "Bound");
    previous
}
