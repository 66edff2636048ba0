//! Properties of the built-in chart that only a real cluster can show.

use std::time::Duration;

use serde_json::Value;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::namespace::Namespace;
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::{assert_stopped, finish_install};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("read-only pods, scale to zero, growth", promises).long(),
        Test::new("stop in the first second", early_stop).long(),
    ]
}

fn promises() {
    let mut world = World::new("promises", Helm::Four, KHEPRI, 3).with_patient_pre_stop_hook();
    world.install();
    nothing_is_written_where_it_should_not(&world.namespace);
    scaling_to_zero_waits_for_no_quorum(&world.namespace);
    // `install` reverts the kubectl scaling, which Helm 4 must not treat as a conflict.
    finish_install(&world);
    growing_restarts_nobody(&mut world);
    deletes_a_waiting_broker(&world);
}

fn nothing_is_written_where_it_should_not(namespace: &Namespace) {
    let found = namespace.shell("mq-0", "find /var/lib/rabbitmq -name '.erlang.cookie*'");
    assert_eq!(found, "", "the Erlang cookie is on the volume");
    let there = namespace.shell("mq-0", "ls /mqctl/home/.erlang.cookie");
    assert_eq!(there.trim(), "/mqctl/home/.erlang.cookie");
    let written = namespace.shell("mq-0", "touch /e2e /etc/e2e /opt/e2e 2>&1; true");
    assert_eq!(written.matches("Read-only file system").count(), 3, "{written}");
    assert_eq!(namespace.shell("mq-0", "id -u").trim(), "999");
}

/// Scales with kubectl, so that the preStop hooks must recognize the full shutdown themselves.
fn scaling_to_zero_waits_for_no_quorum(namespace: &Namespace) {
    namespace.kubectl(&["scale", "statefulset", NAME, "--replicas", "0"]);
    namespace.until("all pods are gone", Duration::from_secs(120), |n| n.names("pods").is_empty());
}

fn growing_restarts_nobody(world: &mut World) {
    let before = world.namespace.pods();
    world.set_field("/replicas", 4.into());
    finish_install(world);
    let after = world.namespace.pods();
    assert_eq!(
        (&after[..3], after.len()),
        (&before[..], 4),
        "no pod is restarted by a change of replicas"
    );
}

/// A delete doesn't hang on a lone broker that's waiting for a majority.
fn deletes_a_waiting_broker(world: &World) {
    let namespace = &world.namespace;
    namespace.kubectl(&["scale", "statefulset", NAME, "--replicas", "0"]);
    namespace.until("all pods are gone", Duration::from_secs(120), |n| n.names("pods").is_empty());
    namespace.kubectl(&["scale", "statefulset", NAME, "--replicas", "1"]);
    let runs = |pod: &Value| pod.pointer("/status/containerStatuses/0/state/running").is_some();
    namespace.until("mq-0 runs", Duration::from_secs(120), |n| runs(&n.object("pod", "mq-0")));
    world.delete();
    assert_stopped(world);
}

/// A container's PID 1 ignores SIGTERM until the server script sets its traps.
fn early_stop() {
    let world = World::new("promises: early stop", Helm::Four, KHEPRI, 1);
    world.install();
    // The window for losing a signal is short, so it takes a few tries to hit it.
    for _ in 0..3 {
        let old = uid(&world);
        world.namespace.kubectl(&["delete", "pod", "mq-0", "--wait=false"]);
        world.namespace.until("another container runs", Duration::from_secs(90), |n| {
            let pod = n.object("pod", "mq-0");
            pod["metadata"]["uid"] != old
                && pod.pointer("/status/containerStatuses/0/state/running").is_some()
        });
        let young = uid(&world);
        world.namespace.kubectl(&["annotate", "pod", "mq-0", "mqctl/stopping=true"]);
        world.namespace.kubectl(&["delete", "pod", "mq-0", "--wait=false"]);
        let stopped = |n: &Namespace| n.object("pod", "mq-0")["metadata"]["uid"] != young;
        world.namespace.until("it stops", Duration::from_secs(90), stopped);
    }
}

fn uid(world: &World) -> Value {
    world.namespace.object("pod", "mq-0")["metadata"]["uid"].clone()
}
