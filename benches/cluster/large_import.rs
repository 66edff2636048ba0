//! Compares `mqctl definitions import` with `rabbitmqctl import_definitions` on 10,000 queues.

use std::time::Instant;

use serde_json::{Value, json};

use super::figure;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

const QUEUES: usize = 10_000;

pub(super) fn tests() -> Vec<Test> {
    vec![Test::new("import of 10,000 queues", compare)]
}

/// Both imports run at the same time, each into a new broker, because a shared machine's speed
/// varies. Five consecutive `rabbitmqctl` imports took anywhere from 15 to 29 seconds.
fn compare() {
    let [world, other] = ["import", "import by hand"].map(prepare);
    let file = std::fs::File::open(other.work().join("large.json")).expect("the file");
    let mut upload = other.namespace.command(&[
        "exec",
        "--stdin",
        "mq-0",
        "--",
        "sh",
        "-c",
        "cat >/tmp/large.json",
    ]);
    assert!(upload.stdin(file).status().expect("kubectl starts").success());

    let begun = Instant::now();
    let mut import = other.namespace.command(&[
        "exec",
        "mq-0",
        "--",
        "rabbitmqctl",
        "import_definitions",
        "/tmp/large.json",
    ]);
    let by_hand = std::thread::spawn(move || {
        assert!(import.output().expect("kubectl starts").status.success());
        begun.elapsed().as_secs_f64()
    });
    let imported =
        world.mqctl(&["definitions", "import", NAME, "--file", "large.json", "--yes"]).expect(0);
    let by_hand = by_hand.join().expect("the import with rabbitmqctl");

    // Make sure that both imported everything.
    other.mqctl(&["definitions", "diff", NAME, "--file", "large.json"]).expect(0);
    figure(
        "`definitions import` of 10,000 queues vs. `rabbitmqctl`",
        1.1,
        imported.took.as_secs_f64(),
        by_hand,
    );
}

fn prepare(name: &str) -> World {
    let mut world = World::new(name, Helm::Four, KHEPRI, 1);
    world.set_field("/values/resources/limits/memory", json!("3Gi"));
    world.install();

    let queue = |number| {
        json!({"vhost": "/", "name": format!("orders.region.{number:05}"), "durable": true, "auto_delete": false,
            "arguments": {"x-queue-type": "classic"}})
    };
    let queues: Value = (0..QUEUES).map(queue).collect();
    std::fs::write(world.work().join("large.json"), json!({"queues": queues}).to_string())
        .expect("the file");
    world
}
