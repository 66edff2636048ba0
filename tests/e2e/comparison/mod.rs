//! The comparison at the end of every change: it reports real losses, and nothing else.

use std::time::Duration;

use serde_json::{Value, json};

use crate::applications::healthy::{fill_orders, with_slow_consumer};
use crate::harness::amqp::{Broker, Kind};
use crate::harness::application::Application;
use crate::harness::environment::{Helm, KHEPRI, OLD};
use crate::harness::messages::{MESSAGES, with_messages};
use crate::harness::outage::{BOOT, hold, is_held};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::World;

/// More than can expire in the other queues during a test.
const ARCHIVED: usize = 500;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1).test("a replaced claim", replaced_claim).long(),
        Setup::builtin(Helm::Four, KHEPRI, 3).test("traffic, 4.3", rolling_restarts).long(),
        Setup::builtin(Helm::Four, KHEPRI, 3)
            .test("an emptied queue with a consumer", emptied_queue)
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 1).test("shutdowns, 4.3", shutdowns).long(),
        Setup::builtin(Helm::Three, OLD, 1).test("shutdowns, 3.10", shutdowns).long(),
    ]
}

fn replaced_claim(world: &mut World) {
    with_messages(world);

    let result = restart_while(world, "mq-0", || {
        world.namespace.kubectl(&["delete", "pvc", &world.claim(0), "--wait=false"]);
        world.namespace.kubectl(&["delete", "pod", "mq-0", "--grace-period=1"]);
    });

    let result = result.expect(3).assert_stderr(&[
        "volume `data-mq-0` was replaced by a new one",
        &format!("is gone, along with {MESSAGES} messages"),
        "mqctl explain DATA-LOST",
    ]);
    let report = result.json();
    let missing = report["comparison"]["missing"].as_array().expect("a list");
    let kinds: Vec<&Value> = missing.iter().map(|missing| &missing["kind"]).collect();
    assert_eq!(kinds, ["volume", "queue", "queue"]);
}

fn shutdowns(world: &mut World) {
    with_traffic(world);
    let run = |command| world.mqctl(&[command, "mq", "--yes", "--confirm", "mq", "-o", "json"]);

    for (down, up) in [("stop", "start"), ("delete", "install")] {
        run(down).expect(0);
        assert_intact(&run(up).expect(0).json());
    }

    // The counts are stale once someone else has started the broker.
    run("stop").expect(0);
    world.namespace.kubectl(&["scale", "statefulset/mq", "--replicas=1"]);
    world.namespace.kubectl(&["rollout", "status", "statefulset/mq"]);
    world.namespace.shell("mq-0", "rabbitmqctl await_startup && rabbitmqctl delete_queue audit");
    world.namespace.kubectl(&["scale", "statefulset/mq", "--replicas=0"]);
    world.namespace.until("the pod is gone", BOOT, |namespace| {
        namespace.pods().iter().all(|(name, ..)| name != "mq-0")
    });
    run("start").expect(0).assert_stderr(&["have run since the shutdown", "`audit`"]);

    let pod = world.namespace.object("pod", "mq-0");
    run("delete").expect(0);
    empty_volume(world, &pod["spec"]);
    let loss = format!("`archive` is gone, along with {ARCHIVED} messages");
    run("install").expect(3).assert_stderr(&[&loss, "a different database"]);
}

/// Deletes the files but keeps the claim. `broker` is the spec of the pod that wrote them.
fn empty_volume(world: &World, broker: &Value) {
    let container = json!({
        "name": "empty",
        "image": broker["containers"][0]["image"],
        "command": ["rm", "-r", "/data/mnesia"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    });
    let spec = json!({
        "restartPolicy": "Never",
        "securityContext": broker["securityContext"],
        "containers": [container],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": world.claim(0)}}],
    });

    let pod =
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "empty"}, "spec": spec});
    world.namespace.apply(&[pod]);
    world.namespace.until("the volume is empty", BOOT, |namespace| {
        namespace.object("pod", "empty")["status"]["phase"] == "Succeeded"
    });
}

fn emptied_queue(world: &mut World) {
    let password = with_slow_consumer(world);
    let restart = ["restart", "mq", "--yes", "-o", "json"];
    let purge = || drop(world.namespace.shell("mq-0", "rabbitmqctl purge_queue orders"));

    let report = restart_while(world, "mq-2", purge).expect(3).json();
    let missing = &report["comparison"]["missing"][0];
    assert_eq!((&missing["name"], &missing["after"]), (&json!("orders"), &json!(0)));
    assert_eq!(report["applications"]["expected"], 1, "{report:#}");

    // The rerun of a canceled job can't know what the restarted broker had delivered.
    fill_orders(world, &password);
    hold(world);
    let canceled = world.start(&restart);
    world.namespace.until("the pod is held", BOOT, |it| is_held(&it.object("pod", "mq-2")));
    canceled.signal("KILL");
    canceled.wait(BOOT);

    purge();
    world.namespace.kubectl(&["delete", "configmap", "mq-hold"]);
    let report = world.mqctl(&restart).expect(0).json();
    assert_eq!(report["comparison"]["inconclusive"][0]["name"], "orders", "{report:#}");
    assert_eq!(report["applications"]["expected"], 1, "{report:#}");
}

fn rolling_restarts(world: &mut World) {
    let password = with_traffic(world);
    let first_broker = || Broker::of(&world.namespace, "mq-0", &password);
    first_broker().fill("visited", Kind::Classic, MESSAGES, Some("client-local"));

    // This consumer is gone before its broker restarts and forgets about it.
    let visit = || assert_eq!(first_broker().empty("visited").len(), MESSAGES);
    let report = restart_while(world, "mq-2", visit).expect(0).json();
    assert_intact(&report);

    // The traffic in the other queues must not excuse a real loss.
    let result = restart_while(world, "mq-2", || {
        world.namespace.shell("mq-0", "rabbitmqctl purge_queue archive");
        world.namespace.shell("mq-0", "rabbitmqctl delete_queue audit");
    });
    assert_eq!(
        result.expect(3).json()["comparison"]["missing"],
        json!([
            {"kind": "messages", "vhost": "/", "name": "archive", "before": ARCHIVED, "after": 0},
            {"kind": "queue", "vhost": "/", "name": "audit", "messages": MESSAGES},
        ])
    );
}

/// Installs, fills one queue of each type that nobody reads, starts the applications, and returns
/// the password.
fn with_traffic(world: &World) -> String {
    world.install();
    let password = world.credentials().password().to_owned();

    let broker = Broker::of(&world.namespace, "mq-0", &password);
    let locator = (world.brokers().len() > 1).then_some("client-local");
    broker.fill("archive", Kind::Classic, ARCHIVED, locator);
    broker.fill("audit", Kind::Quorum, MESSAGES, None);
    broker.fill_stream("events", MESSAGES);

    let url = format!("amqp://user:{password}@mq:5672/%2F");
    let application = Application::new("traffic", include_str!("traffic.py"));
    Application { env: &[("URL", &url)], ..application }.start(&world.namespace);
    world.namespace.until("the traffic runs", BOOT, |namespace| {
        namespace.kubectl(&["logs", "deployment/traffic"]).contains("running")
    });
    password
}

/// Runs `mqctl restart`, and calls `meanwhile` while this pod is waiting at its start gate.
fn restart_while(world: &World, pod: &str, meanwhile: impl FnOnce()) -> RunResult {
    hold(world);
    let restart = world.start(&["restart", "mq", "--yes", "--confirm", "mq", "-o", "json"]);
    world
        .namespace
        .until("the pod is held", BOOT, |namespace| is_held(&namespace.object("pod", pod)));

    meanwhile();
    world.namespace.kubectl(&["delete", "configmap", "mq-hold"]);
    restart.wait(Duration::from_secs(900))
}

#[track_caller]
fn assert_intact(report: &Value) {
    let comparison = &report["comparison"];
    println!("{comparison}");
    assert_eq!(comparison["missing"], json!([]));

    let compared = comparison["messages"].as_u64().expect("a number");
    assert!(compared >= (ARCHIVED + 2 * MESSAGES) as u64, "{comparison}");
}
