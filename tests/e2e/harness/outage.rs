//! Stops brokers as a power failure would, and keeps them from starting again.

use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};

use super::messages::drain;
use super::operator;
use super::world::{NAME, World};

pub(crate) const AUTO: [&str; 6] = ["recover", NAME, "--strategy", "auto", "--yes", "-v"];
pub(crate) const PODS: [&str; 3] = ["mq-0", "mq-1", "mq-2"];
/// How long brokers get to start while other tests are running.
pub(crate) const BOOT: Duration = Duration::from_secs(300);

pub(crate) fn ready(pod: &Value) -> bool {
    pod.pointer("/status/containerStatuses/0/ready") == Some(&json!(true))
}

/// Evaluates Erlang in a broker.
#[track_caller]
pub(crate) fn eval(world: &World, pod: &str, code: &str) -> String {
    world.namespace.kubectl(&[
        "exec",
        pod,
        "--",
        "timeout",
        "-k",
        "2",
        "60",
        "rabbitmqctl",
        "-q",
        "eval",
        code,
    ])
}

/// Turns a module whose only function is `run` into an expression that calls it.
pub(crate) fn call_of_run(module: &str, argument: &str) -> String {
    let (_, function) = module.split_once("\nrun(").expect("a function `run`");
    format!("(fun({} end)({argument}).", function.trim_end().trim_end_matches('.'))
}

/// Kills the Erlang VMs at the same moment, and deletes the pods before their containers restart.
pub(crate) fn halt(world: &World, pods: &[&str]) {
    crash(world, pods);
    world
        .namespace
        .kubectl(&[&["delete", "pods", "--force", "--grace-period", "0"], pods].concat());
}

/// Kills the Erlang VMs at the same moment. Their containers restart in the same pods.
pub(crate) fn crash(world: &World, pods: &[&str]) {
    let code = call_of_run(include_str!("halt.erl"), &format!("{pods:?}"));
    let mut exec = world.namespace.command(&["exec", pods[0], "--", "timeout", "-k", "2", "40"]);
    exec.args(["rabbitmqctl", "-q", "eval", &code]);
    // The CLI fails when the broker it's talking to dies.
    exec.stdout(Stdio::null()).stderr(Stdio::null()).status().expect("kubectl starts");
}

/// Makes new pods wait at the start gate of the built-in chart, so that their volumes do not
/// change.
pub(crate) fn hold(world: &World) {
    let pods = format!("--from-literal=pods={}\n", world.pods().join("\n"));
    world.namespace.kubectl(&["create", "configmap", "mq-hold", &pods]);
}

/// Like `hold`, with the labels that an interrupted recovery leaves. Without them, `recover`
/// refuses to overwrite the ConfigMap.
pub(crate) fn hold_for_recovery(world: &World) {
    hold(world);
    let labels = ["app.kubernetes.io/managed-by=mqctl", "mqctl/release=mq"];
    world.namespace.kubectl(&[["label", "configmap/mq-hold"], labels].concat());
}

/// Halts these brokers, and waits until their new pods are at the start gate.
pub(crate) fn cut(world: &World, ordinals: &[u32]) {
    let pods: Vec<&str> = ordinals.iter().map(|ordinal| world.pod(*ordinal)).collect();
    halt(world, &pods);

    world.namespace.until("the pods are held", BOOT, |namespace| {
        pods.iter().all(|pod| is_held(&namespace.object("pod", pod)))
    });
}

pub(crate) fn is_held(pod: &Value) -> bool {
    let mut statuses = pod["status"]["initContainerStatuses"].as_array().into_iter().flatten();
    statuses.any(|status| status["name"] == "start-gate" && status["state"]["running"].is_object())
}

/// Returns whether the built-in chart has refused to start a blank member.
pub(crate) fn is_refused(pod: &Value) -> bool {
    let statuses = pod["status"]["initContainerStatuses"].as_array().into_iter().flatten();
    statuses
        .filter(|status| status["name"] == "peer-check")
        .any(|status| status["lastState"]["terminated"]["exitCode"] == 75)
}

/// A StatefulSet that was deleted without its pods, so that they aren't recreated when they go
/// away.
pub(crate) struct Removed(pub(crate) Value);

impl Removed {
    pub(crate) fn new(world: &World, name: &str) -> Self {
        let mut set = world.namespace.object("statefulset", name);
        set.as_object_mut().expect("an object").remove("status");
        let metadata = set["metadata"].as_object_mut().expect("metadata");
        metadata.retain(|key, _| {
            ["name", "labels", "annotations", "ownerReferences"].contains(&key.as_str())
        });

        world.namespace.kubectl(&["delete", "statefulset", name, "--cascade=orphan"]);
        Self(set)
    }

    /// Recreates the StatefulSet with this `podManagementPolicy`.
    pub(crate) fn restore(mut self, world: &World, policy: &str) {
        self.0["spec"]["podManagementPolicy"] = json!(policy);
        world.namespace.apply(&[self.0]);
    }

    /// Recreates the StatefulSet with ordered pods. The first one waits for peers that won't exist
    /// until it's ready.
    pub(crate) fn deadlock(self, world: &World) {
        self.deadlock_on(world, world.is_on_khepri());
    }

    /// Like `deadlock`, for brokers that may not use their version's default metadata store.
    pub(crate) fn deadlock_on(self, world: &World, is_on_khepri: bool) {
        let first = format!("{}-0", self.0["metadata"]["name"].as_str().expect("a name"));
        self.restore(world, "OrderedReady");

        world.namespace.until("the first broker waits", BOOT, |namespace| {
            let log = namespace.log(&first);
            // Khepri waits silently after its Raft system starts for the second time.
            let khepri_waits =
                is_on_khepri && log.matches("starting Ra system: coordination").count() > 1;
            khepri_waits || log.contains("Waiting for Mnesia tables")
        });
    }
}

/// Halts these groups of brokers in turn, then lets the ordered pods deadlock.
pub(crate) fn deadlock(world: &World, groups: &[&[&str]]) {
    let set = Removed::new(world, NAME);
    for pods in groups {
        halt(world, pods);
    }
    set.deadlock(world);
}

/// Checks that no messages were lost and that the recovery left nothing behind.
#[track_caller]
pub(crate) fn assert_back(world: &World, password: &str) {
    drain(world, password);
    world.assert_healthy();
    assert_no_trace(world);
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
}

/// Checks that a recovery removed its records and temporary settings.
#[track_caller]
pub(crate) fn assert_no_trace(world: &World) {
    assert!(world.namespace.object("configmap", "mq-hold").is_null(), "a broker is held back");

    let set = world.namespace.object("statefulset", world.stateful_set());
    assert!(set["spec"]["ordinals"].is_null(), "{set:#}");
    assert_eq!(set["spec"]["updateStrategy"]["type"], "RollingUpdate");

    let journal = world.journal();
    assert!(journal["recovery"].is_null() && journal["savedStatefulSet"].is_null(), "{journal:#}");
    operator::assert_in_charge(world);
}
