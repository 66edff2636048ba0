//! `status` and `plan` report manual changes, and the suggested command reverts them.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const POD: &str = "mq-0";

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("drift: users and policies of the brokers", brokers).long(),
        Test::new("drift: objects changed outside", || objects(Helm::Four)),
        Test::new("drift: a hotfix with kubectl", hotfix).long(),
        Test::new("drift: settings on a chart without a checksum, stable", settings).long(),
    ]
}

/// Returns the reported differences and their kinds, in order.
fn told(world: &World, verb: &str) -> (Vec<Value>, Vec<String>) {
    let ran = world.mqctl(&[verb, NAME, "-o", "json"]);
    // Drift only changes the verdict if it keeps clients from reaching the brokers, or if an
    // upgrade was killed.
    let problem = ran.json()["problems"][0]["code"].clone();
    let is_unhealthy = problem == "NO-ENDPOINTS" || problem == "UNFINISHED";
    let report = ran.expect(if is_unhealthy { 4 } else { 0 }).json();

    let drift = report["drift"].as_array().expect("a list").clone();
    let kinds = drift.iter().map(|one| one["kind"].as_str().expect("a kind").to_owned()).collect();
    (drift, kinds)
}

/// Checks that both commands report the same differences.
#[track_caller]
fn assert_told(world: &World, kinds: &[&str]) -> Vec<Value> {
    let (drift, by_status) = told(world, "status");
    assert_eq!(by_status, kinds, "{drift:#?}");
    let (drift, by_plan) = told(world, "plan");
    assert_eq!(by_plan, kinds, "{drift:#?}");
    drift
}

/// Runs each suggested command.
fn paste(world: &World, drift: &[Value]) {
    world.link_mqctl();
    for one in drift {
        let line = one["fix"].as_str().expect("a command");
        World::run(world.command("/bin/sh").args(["-c", line]).env("MQCTL_CONFIRM", NAME))
            .expect(0);
    }
}

/// The first install imported policies, which were changed later.
fn brokers() {
    let mut world = World::new("drift: brokers", Helm::Four, KHEPRI, 1);
    let policy = |name: &str| {
        json!({"vhost": "/", "name": name, "pattern": "^it's", "apply-to": "queues", "priority": 1,
            "definition": {"max-length": 1000}})
    };
    let definitions = json!({"vhosts": [{"name": "/"}], "policies": [policy("kept"), policy("gone"), policy("other")]});
    std::fs::write(world.work().join("profiles/d.json"), definitions.to_string())
        .expect("the definitions");
    world.set_field("/definitions", json!("d.json"));
    world.install();
    assert_told(&world, &[]);
    let user = world.profile["credentials"]["username"].as_str().unwrap_or("user").to_owned();
    world.namespace.shell(POD, &format!("rabbitmqctl set_user_tags {user} monitoring"));
    world.namespace.shell(POD, "rabbitmqctl add_user guest guest");
    world.namespace.shell(POD, "rabbitmqctl clear_policy gone");
    world.namespace.shell(POD, "rabbitmqctl set_policy other '^mine' '{\"max-length\":1}'");
    let (drift, by_status) = told(&world, "status");
    assert_eq!(by_status, ["user", "guest", "definitions", "definitions"], "{drift:#?}");
    // The plan imports the definitions, and leaves the rest to the user.
    let (drift, by_plan) = told(&world, "plan");
    assert_eq!(by_plan, ["user", "guest"], "{drift:#?}");
    paste(&world, &drift);
    let upgrade = world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert!(upgrade.stderr.contains("Imported and verified definitions"), "{}", upgrade.summary());
    assert_told(&world, &[]);
    world.assert_healthy();
}

/// Somebody raised the memory limit during an alarm, and a pipeline has an unrelated change.
fn hotfix() {
    let mut world = World::new("drift: hotfix", Helm::Four, KHEPRI, 1);
    world.install();
    let limit = |world: &World| {
        let pod = world.namespace.object("pod", POD);
        pod["spec"]["containers"][0]["resources"]["limits"]["memory"].clone()
    };
    let raise_limit = |world: &World| {
        let set = ["set", "resources", "statefulset/mq", "-c", "rabbitmq", "--limits=memory=2Gi"];
        world.namespace.kubectl(&set);
        world.namespace.kubectl(&["rollout", "status", "statefulset/mq", "--timeout=5m"]);
    };
    let original = limit(&world);

    raise_limit(&world);
    world.set_field("/values/service", json!({"labels": {"team": "shop"}}));
    let plan = ["undoes somebody else's change", "Restarts", "on a trial broker", "Roll out"];
    world.mqctl(&["install", NAME, "--yes"]).expect(64).assert_stderr(&plan);
    assert_eq!(limit(&world), "2Gi");

    world.mqctl(&["install", NAME, "--confirm", NAME]).expect(0);
    assert_eq!(limit(&world), original);
    world.assert_healthy();

    // The same quantity in the profile keeps the hotfix.
    raise_limit(&world);
    world.set_field("/values/resources/limits/memory", json!("2048Mi"));
    world.mqctl(&["install", NAME, "--yes"]).expect(0);
    assert_eq!(limit(&world), "2Gi");
}

/// The next upgrade restores the Service and the published names without restarting pods.
fn objects(helm: Helm) {
    let mut world = World::new(&format!("drift: objects {}", helm.word()), helm, KHEPRI, 1);
    world.install();
    let pods = world.namespace.pods();
    world.namespace.kubectl(&["delete", "service", NAME]);
    let hidden = json!({"spec": {"publishNotReadyAddresses": false}}).to_string();
    world.namespace.kubectl(&["patch", "service", "mq-headless", "--patch", &hidden]);
    let (drift, kinds) = told(&world, "status");
    assert_eq!(kinds, ["publishedAddresses", "service"], "{drift:#?}");
    let plan = world.mqctl(&["plan", NAME]).expect(0);
    for words in ["~ Service mq-headless only publishes ready pods", "~ Service mq is missing"] {
        assert!(plan.stdout.contains(words), "`{words}`: {}", plan.summary());
    }
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert_told(&world, &[]);
    assert_eq!(world.namespace.pods(), pods, "no pod should be recreated");
    assert_eq!(
        world.namespace.object("service", "mq-headless")["spec"]["publishNotReadyAddresses"],
        json!(true)
    );
    assert!(!world.namespace.object("service", NAME).is_null());
    world.set_field("/values/podAnnotations", json!({"e2e/changed": "yes"}));
    let (drift, kinds) = told(&world, "status");
    assert_eq!(kinds, ["values"], "{drift:#?}");
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert_told(&world, &[]);
    world.assert_healthy();
}

/// The chart doesn't restart pods when its ConfigMap changes. mqctl does, even after being killed,
/// and reads back the result.
fn settings() {
    let mut world = Setup::family(Family::Stable, Helm::Four, 1).world("drift: settings");
    world.install();
    assert_told(&world, &[]);
    let eval = |world: &World, code: &str| {
        world.namespace.shell(POD, &format!("rabbitmqctl eval '{code}'"))
    };
    // The number of missing plugins depends on which ones the chart enables by default.
    let kinds = |world: &World| {
        let mut kinds = told(world, "status").1;
        kinds.dedup();
        kinds
    };
    let channel_max = "application:get_env(rabbit, channel_max).";

    world.set_field("/values/rabbitmq/extraConfiguration", json!("channel_max = 777"));
    world.set_field("/plugins", json!(["rabbitmq_shovel"]));
    assert_eq!(kinds(&world), ["setting", "plugin"]);

    let mut upgrade = world.start(&["upgrade", NAME, "--yes"]);
    upgrade.wait_for_stderr("Upgraded the Helm release", Duration::from_secs(120));
    upgrade.kill_alone();
    assert_eq!(kinds(&world), ["setting", "plugin", "restart"]);

    let pods = world.namespace.pods();
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert_ne!(world.namespace.pods(), pods);
    assert!(eval(&world, channel_max).contains("{ok,777}"));
    assert_told(&world, &[]);

    // The chart has not changed since this broker started, so the upgrade does not restart it.
    eval(&world, "application:set_env(rabbit, channel_max, 5).");
    let pods = world.namespace.pods();
    let difference = "`channel_max` is 5 on mq-0, but the profile specifies 777";
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(78).assert_stderr(&[difference]);
    assert_eq!(world.namespace.pods(), pods);

    let fix = assert_told(&world, &["setting"])[0]["fix"]
        .as_str()
        .expect("a command")
        .replace("   #", " --yes #");
    world.link_mqctl();
    World::run(world.command("/bin/sh").args(["-c", &fix])).expect(0);
    assert_told(&world, &[]);
}
