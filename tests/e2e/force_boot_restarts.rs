//! Force boots while the container of the broker restarts repeatedly.

use std::process::Stdio;

use serde_json::Value;

use crate::cluster::Namespace;
use crate::dialects::{self, assert_forced, prepared};
use crate::environment::Helm;
use crate::family::Family;
use crate::recover::BOOT;
use crate::runner::{Test, figure};
use crate::running::Running;
use crate::world::{NAME, World};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        dialects::test("force-boot during restarts: file", Helm::Four, Family::Bitnami, |world, family| {
            let said = raced(world, family, "file", outrun);
            assert!(said.contains("succeeded after"), "it is told how often it had to try: {said}");
        })
        .long(),
        dialects::test("force-boot during restarts: chart", Helm::Four, Family::Bitnami, |world, family| {
            raced(world, family, "chart", ended_again);
        })
        .long(),
    ]
}

/// `mq-0` has waited alone for minutes, because its StatefulSet creates the other pods later. Returns the error output
/// of mqctl.
fn raced(world: &mut World, family: Family, via: &str, beside: fn(&World, &mut Running)) -> String {
    let (password, set) = prepared(world);
    world.namespace.apply(&[set]);
    let for_minutes = |namespace: &Namespace| waits(namespace, "mq-0", ", 5 retries left");
    world.namespace.until("mq-0 has waited for two minutes", BOOT, for_minutes);
    let mut run = world.start(&["force-boot", NAME, "--node", "mq-2", "--via", via, "--confirm", NAME, "-v"]);
    beside(world, &mut run);
    let ran = run.wait(2 * BOOT).expect(0);
    for line in ran.stderr.lines().filter(|line| line.contains("succeeded after")) {
        figure(line.trim().to_owned());
    }
    assert_forced(world, family, &password);
    ran.stderr
}

fn waits(namespace: &Namespace, pod: &str, words: &str) -> bool {
    let log = namespace.command(&["logs", pod, "--container", "rabbitmq"]).output().expect("kubectl starts");
    String::from_utf8_lossy(&log.stdout).lines().any(|l| l.contains("Waiting for Mnesia tables") && l.contains(words))
}

/// Kills a container that waits for its peers.
fn ended(namespace: &Namespace) -> bool {
    let end = ["exec", "mq-2", "--container", "rabbitmq", "--", "sh", "-c", "kill -TERM 1"];
    let quietly = |args: &[&str]| namespace.command(args).stdout(Stdio::null()).stderr(Stdio::null()).status();
    waits(namespace, "mq-2", "") && quietly(&end).expect("kubectl starts").success()
}

/// Pauses mqctl when it sees `mq-2` wait, until two containers have ended and Kubernetes delays the next one.
fn outrun(world: &World, run: &mut Running) {
    run.wait_for_stderr("mq-2 waiting for tables", BOOT);
    run.signal("STOP");
    let container = |namespace: &Namespace| namespace.object("pod", "mq-2")["status"]["containerStatuses"][0].clone();
    for restarts in 0..2 {
        let restarted = |of: &Value| of["restartCount"].as_u64() >= Some(restarts);
        world.namespace.until("its container waits, and is ended", BOOT, |namespace| {
            restarted(&container(namespace)) && ended(namespace)
        });
    }
    world.namespace.until("no container runs", BOOT, |namespace| container(namespace)["state"]["running"].is_null());
    run.signal("CONT");
}

/// Ends the container of `mq-2` after it has started with the force boot value. mqctl is paused meanwhile.
fn ended_again(world: &World, run: &mut Running) {
    run.wait_for_stderr("starts with the chart's force boot", BOOT);
    run.signal("STOP");
    world.namespace.until("its container boots, and is ended", BOOT, ended);
    world.namespace.until("its container has restarted", BOOT, |namespace| {
        namespace.object("pod", "mq-2")["status"]["containerStatuses"][0]["restartCount"].as_u64() >= Some(1)
    });
    run.signal("CONT");
}
