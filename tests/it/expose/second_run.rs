//! `expose` on a Service that exists, and on an address that another Service has.

use serde_json::{Value, json};

use crate::expose::{EXPOSE, live};
use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::network::{LOAD_BALANCER_IP, with_expose};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const INTERNAL: &str = "service.beta.kubernetes.io/aws-load-balancer-internal";

fn internal() -> World {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    world
        .run(&[&EXPOSE[..], &["--annotation", &format!("{INTERNAL}=true")]].concat())
        .assert_exit(0);
    world
}

fn expose(world: &World, flags: &[&str]) -> Transcript {
    world.run(&[&["expose", "prodmq", "--yes", "--timeout", "1s"], flags].concat())
}

#[test]
fn a_flag_keeps_the_rest_even_if_the_profile_says_otherwise() {
    let world = with_expose(internal(), "{sourceRanges: [0.0.0.0/0]}");
    expose(&world, &["--port", "amqp,management"]).assert_exit(0);

    let service = live(&world);
    assert_eq!(service["spec"]["loadBalancerSourceRanges"], json!(["10.0.0.0/8"]));
    assert_eq!(service["metadata"]["annotations"][INTERNAL], "true");
}

#[test]
fn the_plan_shows_whatever_widens_access() {
    let world = internal();
    let removal = format!("{INTERNAL}-");
    for (flags, shown) in [
        (["--annotation", &removal], format!("no annotation {INTERNAL} instead of true")),
        (["--annotation", &format!("{INTERNAL}=false")], "=false instead of true".to_owned()),
        (
            ["--source-range", "0.0.0.0/0"],
            "source ranges 0.0.0.0/0 instead of 10.0.0.0/8".to_owned(),
        ),
        (["--type", "NodePort"], "source ranges none instead of 10.0.0.0/8".to_owned()),
        (["--port", "amqp,management"], "ports amqp and management instead of amqp".to_owned()),
    ] {
        let plan = expose(&world, &[&flags[..], &["--dry-run"]].concat()).assert_exit(0);
        assert!(plan.stdout.contains(&shown), "{plan}");
    }

    // The profile doesn't have the annotation, but its silence doesn't remove the ranges.
    let plan = with_expose(world, "{}").run(&["plan", "prodmq"]).assert_exit(0);
    assert!(plan.stdout.contains(&format!("no annotation {INTERNAL}")), "{plan}");
    assert!(!plan.stdout.contains("source ranges"), "{plan}");
}

#[test]
fn removes_an_annotation_once() {
    let world = internal();
    let flags = ["--annotation", &format!("{INTERNAL}-")];
    expose(&world, &flags).assert_exit(0);
    assert_eq!(live(&world)["metadata"]["annotations"][INTERNAL], Value::Null);
    expose(&world, &flags).assert_exit(0).assert_unchanged();
}

#[test]
fn keeps_a_port_that_it_has_no_name_for() {
    let world = internal();
    edit_object(&world, "service.prodmq-external", |service| {
        let port = json!({"name": "plugin", "port": 1884, "targetPort": 1884});
        service["spec"]["ports"].as_array_mut().unwrap().push(port);
    });
    expose(&world, &[]).assert_exit(0).assert_unchanged();
    assert_eq!(expose(&world, &["--annotation", "a=b"]).assert_exit(0).changing_verbs(), ["apply"]);
}

fn with_holder(world: World, port: u16) -> World {
    world.write("balancer", LOAD_BALANCER_IP);
    let holder = json!({
        "kind": "Service", "metadata": {"name": "old-lb", "namespace": "rabbitmq"},
        "spec": {"type": "LoadBalancer", "ports": [{"name": "a", "port": port}]},
        "status": {"loadBalancer": {"ingress": [{"ip": LOAD_BALANCER_IP}]}},
    });
    world.object("service.old-lb", &holder);
    world
}

#[test]
fn names_the_service_that_has_the_address() {
    let problem = "Service `rabbitmq/old-lb` already has the address 127.83.0.1";
    let declared = with_expose(with_holder(World::installed(), 5672), "{ip: 127.83.0.1}");
    let upgrade = declared.run(&["upgrade", "prodmq", "--yes"]);
    assert!(assert_refusal(&upgrade, 78).contains(problem), "{upgrade}");

    let world = with_holder(World::installed(), 5672);
    let refused = expose(&world, &["--ip", LOAD_BALANCER_IP]);
    assert!(assert_refusal(&refused, 78).contains(problem), "{refused}");

    world.transcribe(&[], &mut world.shell(refused.hint_with("delete"), &[])).assert_exit(0);
    expose(&world, &["--ip", LOAD_BALANCER_IP]).assert_exit(0);
}

#[test]
fn shares_an_address_only_on_request() {
    let world = with_holder(World::installed(), 443);
    let refused = expose(&world, &["--ip", LOAD_BALANCER_IP]);
    assert!(assert_refusal(&refused, 64).contains("already has the address"), "{refused}");

    for request in [["--confirm", "prodmq"], ["--annotation", "metallb.io/allow-shared-ip=a"]] {
        expose(&world.copy(), &[&["--ip", LOAD_BALANCER_IP], &request[..]].concat()).assert_exit(0);
    }
}
