//! An application that reads its password through a variable, and reconnects in a loop.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::application::Application;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::findings::until_first;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const SCRIPT: &str = "
import os, time, pika
while True:
    try:
        connection = pika.BlockingConnection(pika.URLParameters(os.environ['uri']))
        print('connected', flush=True)
        connection.sleep(3600)
    except Exception:
        time.sleep(1)
";

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("a restart after a rotation", restart).long()]
}

fn restart(world: &mut World) {
    let binding = json!({"namespace": world.namespace.0, "name": "orders-mq"});
    let user = json!({
        "name": "orders", "password": {"generate": true}, "binding": binding,
        "permissions": [{"vhost": "/", "read": ".*"}],
    });
    world.set_field("/users", json!([user]));
    world.install();
    Application::new("checkout", SCRIPT).start(&world.namespace);
    let container =
        json!({"name": "application", "envFrom": [{"secretRef": {"name": "orders-mq"}}]});
    let patch = json!({"spec": {"template": {"spec": {"containers": [container]}}}}).to_string();
    world.namespace.kubectl(&["patch", "deployment/checkout", "--patch", &patch]);
    until_connected(world);

    world.mqctl(&["credentials", "rotate", NAME, "--user", "orders", "--yes"]).expect(0);
    let report = world.mqctl(&["doctor", NAME]).stdout;
    assert!(report.contains("checkout will be locked out when it reconnects"), "{report}");
    world
        .mqctl(&["restart", NAME, "--yes"])
        .expect(64)
        .assert_stderr(&["checkout will be locked out"]);

    world.set_field("/timeouts/reconnect", json!("5s"));
    world.set_field("/configuration", json!("heartbeat = 45"));
    world.mqctl(&["upgrade", NAME, "--confirm", NAME]);
    let finding: Value = until_first(world, "LOGIN-REFUSED")["findings"][0].take();
    let evidence = finding["evidence"].to_string();
    assert!(
        evidence.contains("mqctl rotated") && !evidence.contains("Helm revision"),
        "{finding:#}"
    );

    let fix = finding["steps"][0]["command"].as_str().expect("a command");
    World::run(world.command("sh").args(["-ec", fix])).expect(0);
    until_connected(world);
    let plan = world.mqctl(&["restart", NAME, "--dry-run"]).expect(0);
    assert!(!plan.stdout.contains("locked out"), "{}", plan.summary());
}

fn until_connected(world: &World) {
    world.namespace.kubectl(&["rollout", "status", "deployment/checkout", "--timeout", "3m"]);
    world.namespace.until("the application connects", Duration::from_secs(120), |namespace| {
        namespace.log("deployment/checkout").contains("connected")
    });
}
