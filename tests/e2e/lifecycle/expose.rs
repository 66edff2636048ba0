//! External access through a node port and a load balancer: manual changes, `delete` and `purge`.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::running::polled;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const SERVICE: &str = "mq-external";
/// An address that is reserved for documentation.
const ADDRESS: &str = "192.0.2.39";
const LIMIT: Duration = Duration::from_secs(60);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("expose: node port and load balancer", expose)
            .long(),
    ]
}

fn expose(world: &mut World) {
    node_port(world);
    load_balancer(world);

    world.purge();
    assert!(service(world).is_null(), "a purge should delete the Service");
}

fn service(world: &World) -> Value {
    world.namespace.object("service", SERVICE)
}

fn node_port(world: &World) {
    world.mqctl(&["expose", NAME, "--yes"]).expect(78).assert_stderr(&["is not installed"]);
    world.assert_nothing_changed();
    world.install();
    let exposed = world
        .mqctl(&["expose", NAME, "--type", "NodePort", "--yes", "-o", "json"])
        .expect(0)
        .json();
    let port = service(world)["spec"]["ports"][0]["nodePort"].as_u64().expect("a node port");
    assert_eq!(exposed["exposed"]["ports"], json!([{"name": "amqp", "port": port}]));
    assert_eq!(exposed["exposed"]["type"], "NodePort");
    what_is_changed_by_hand_is_taken_back(world);
    it_outlives_the_release(world, port);
}

/// Includes a port that another program has added. Server-side apply alone would keep it.
fn what_is_changed_by_hand_is_taken_back(world: &World) {
    // Without `--port`, the Service would keep all the ports that it has.
    let again = ["expose", NAME, "--type", "NodePort", "--port", "amqp"];
    let nothing = world.mqctl(&again).expect(0);
    assert!(nothing.stdout.contains("nothing to change"), "{}", nothing.summary());
    let (before, port) =
        (service(world), json!({"name": "management", "port": 15672, "targetPort": 15672}));
    let patch = json!([
        {"op": "add", "path": "/spec/ports/-", "value": port},
        {"op": "add", "path": "/spec/publishNotReadyAddresses", "value": true},
    ]);
    world.namespace.kubectl(&[
        "patch",
        "service",
        SERVICE,
        "--type",
        "json",
        "--patch",
        &patch.to_string(),
    ]);
    world.mqctl(&[&again[..], &["--yes"]].concat()).expect(0);
    let after = service(world);
    for field in ["/spec/ports", "/spec/selector", "/spec/type"] {
        assert_eq!(after.pointer(field), before.pointer(field), "{field}");
    }
    assert_ne!(after.pointer("/spec/publishNotReadyAddresses"), Some(&json!(true)));
    let nothing = world.mqctl(&again).expect(0);
    assert!(nothing.stdout.contains("nothing to change"), "{}", nothing.summary());
}

fn it_outlives_the_release(world: &World, port: u64) {
    let uid = service(world)["metadata"]["uid"].clone();
    let deleted = world.delete();
    assert!(
        deleted.stdout.contains(", Service mq-external and the profile"),
        "{}",
        deleted.summary()
    );
    world.install();
    let after = service(world);
    assert_eq!(
        (&after["metadata"]["uid"], &after["spec"]["ports"][0]["nodePort"]),
        (&uid, &json!(port))
    );
    let page = world.mqctl(&["status", NAME]).expect(0).stdout;
    assert!(page.contains("exposed       NodePort "), "{page}");
    world.mqctl(&["expose", NAME, "--remove", "--yes"]).expect(0);
    assert!(service(world).is_null(), "--remove should delete the Service");
}

/// If the cluster has no load balancer controller, the test sets the address.
fn load_balancer(world: &mut World) {
    world.set_field(
        "/expose",
        json!({"sourceRanges": ["10.0.0.0/8"], "annotations": {"e2e/kept": "yes"}}),
    );
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(2);
    let mut running = world.start(&["install", NAME, "--yes", "--timeout", "60s"]);
    running.wait_for_stderr("Created Service mq-external", LIMIT);
    let mut given = || !service(world)["status"]["loadBalancer"]["ingress"].is_null();
    if !polled(Duration::from_secs(30), Duration::from_millis(200), &mut given) {
        let status =
            json!({"status": {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}}).to_string();
        let patch = [
            "patch",
            "service",
            SERVICE,
            "--subresource",
            "status",
            "--type",
            "merge",
            "--patch",
            &status,
        ];
        world.namespace.kubectl(&patch);
    }
    let ran = running.wait(Duration::from_secs(120)).expect(0);
    let address = service(world)["status"]["loadBalancer"]["ingress"][0]["ip"]
        .as_str()
        .expect("an address")
        .to_owned();
    assert!(
        ran.stdout.contains(&format!("External address: amqp://user@{address}:5672")),
        "{}",
        ran.summary()
    );
    let page = world.mqctl(&["status", NAME]).expect(0).stdout;
    assert!(
        page.contains(&format!("exposed       LoadBalancer {address}:5672  (10.0.0.0/8)")),
        "{page}"
    );
    let nothing = world.mqctl(&["install", NAME]).expect(0);
    assert!(nothing.stdout.contains("nothing to change"), "{}", nothing.summary());
    // An annotation that's no longer requested is removed.
    world.set_field("/expose", json!({"sourceRanges": ["10.0.0.0/8"]}));
    world.mqctl(&["expose", NAME, "--yes"]).expect(0);
    assert!(
        service(world).pointer("/metadata/annotations/e2e~1kept").is_none(),
        "{:#}",
        service(world)
    );
    a_second_run_keeps_the_rest(world, &address);

    // No load balancer can assign this address.
    let refused =
        world.mqctl(&["expose", NAME, "--ip", "192.0.2.77", "--yes", "--timeout", "2s"]).expect(78);
    refused.assert_stderr(&[&format!("was assigned {address} instead of 192.0.2.77")]);
}

/// Who owns a field decides whether an apply removes it, so some are set by hand.
fn a_second_run_keeps_the_rest(world: &World, address: &str) {
    let expose = |flags: &[&str]| world.mqctl(&[&["expose", NAME, "--yes"], flags].concat());
    let annotation = |key: &str| service(world)["metadata"]["annotations"][key].take();
    expose(&["--annotation", "e2e/internal=true", "--source-range", "10.1.0.0/16"]).expect(0);
    world.namespace.kubectl(&["annotate", "service", SERVICE, "e2e/by-hand=true"]);

    expose(&["--port", "amqp,management"]).expect(0);
    assert_eq!(service(world)["spec"]["loadBalancerSourceRanges"], json!(["10.1.0.0/16"]));
    assert_eq!([annotation("e2e/internal"), annotation("e2e/by-hand")], ["true", "true"]);

    expose(&["--annotation", "e2e/internal-", "--annotation", "e2e/by-hand-"]).expect(0);
    assert_eq!([annotation("e2e/internal"), annotation("e2e/by-hand")], [Value::Null, Value::Null]);
    assert_eq!(service(world)["status"]["loadBalancer"]["ingress"][0]["ip"], address);
}
