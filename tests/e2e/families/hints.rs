//! What mqctl says to put in the chart's values, or to do first, works as printed.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::json;

use super::plain_helm::{self, COOKIE, PASSWORD};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::drain;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};

const NEW_PASSWORD: &str = "e2e0ChangedByHand0Password0of32L";

pub(super) fn tests() -> Vec<Test> {
    let bitnami = |helm| Setup::family(Family::Bitnami, helm, 1);
    vec![
        bitnami(Helm::Four).test("printed hints, a plugin's port: bitnami", opens_the_port).long(),
        bitnami(Helm::Three).test("printed hints, a rotation: bitnami", rotates_in_order).long(),
    ]
}

fn opens_the_port(world: &mut World) {
    world.set_field("/values/networkPolicy", json!({"enabled": true}));
    world.install();

    world.set_field("/plugins", json!(["rabbitmq_mqtt"]));
    let plan = world.mqctl(&["plan", NAME]).expect(0).stdout;
    assert!(plan.contains("no Service leads to it, and NetworkPolicy `mq` keeps"), "{plan}");

    let line = plan.lines().find_map(|line| Some(&line[line.find("values: {")?..]));
    world.add_fields(serde_yaml::from_str(line.expect("the values")).expect("YAML"));
    let upgrade = world.mqctl(&["upgrade", NAME, "--yes"]).expect(0).everything();
    assert!(!upgrade.contains("able to reach"), "{upgrade}");

    // The test cluster doesn't enforce policies.
    let rules = &world.namespace.object("networkpolicy", NAME)["spec"]["ingress"];
    assert_eq!(rules[1], json!({"ports": [{"port": 1883, "protocol": "TCP"}]}));

    let service = world.namespace.object("service", NAME);
    let address = service["spec"]["clusterIP"].as_str().expect("an address");
    world.namespace.until("MQTT responds", Duration::from_secs(60), |_| speaks_mqtt(address));
}

/// Any CONNACK will do.
fn speaks_mqtt(address: &str) -> bool {
    let Ok(mut stream) = TcpStream::connect((address, 1883)) else { return false };
    let mut reply = [0];
    stream.write_all(b"\x10\x0d\0\x04MQTT\x04\x02\0\x3c\0\x01a").is_ok()
        && stream.read_exact(&mut reply).is_ok()
        && reply == [0x20]
}

fn rotates_in_order(world: &mut World) {
    let store = |password: &str| {
        let data = json!({"rabbitmq-password": password, "rabbitmq-erlang-cookie": COOKIE});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, "stringData": data});
        world.namespace.apply(&[secret]);
    };
    world.user();
    store(PASSWORD);

    let mut values = plain_helm::values(world, Family::Bitnami);
    let auth = json!({"existingPasswordSecret": "login", "existingErlangSecret": "login"});
    merge(&mut values, json!({"auth": auth}));
    plain_helm::install(world, Family::Bitnami, &values);
    plain_helm::take_over(world);

    let rotate = ["credentials", "rotate", NAME, "--yes"];
    world.mqctl(&rotate).expect(78).assert_stderr(&[
        "(1) replace the probes:\n      mqctl upgrade mq\n",
        "(2) put the new password in Secret login; (3) run the same command again",
    ]);

    world.mqctl(&["upgrade", NAME, "--confirm", NAME]).expect(0);
    store(NEW_PASSWORD);
    world.mqctl(&rotate).expect(0);
    drain(world, NEW_PASSWORD);
}
