//! The release that the original Makefile leaves: two brokers with RabbitMQ 3.8 on the stable chart.

use serde_json::json;

use crate::harness::environment::{Helm, add_images};
use crate::harness::family::Family;
use crate::harness::messages::with_messages;
use crate::harness::outage::{AUTO, BOOT, Removed, assert_back, deadlock, eval, halt};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::family(Family::Stable, Helm::Three, 2).with_tag("3.8.19-management");
    let tests = [
        setup.test("from 3.8 to 3.9: stable", way_forward),
        setup.test("3.8 forgets a broker whose volume is lost", forgets_a_lost_broker),
    ];
    tests.map(|test| test.long().needs_version("4.2.5")).into()
}

/// RabbitMQ's own force boot leaves a table unloaded, without which it can't forget anyone.
fn forgets_a_lost_broker(world: &mut World) {
    let recover = ["recover", NAME, "--strategy", "auto", "--confirm", NAME, "--timeout", "2m"];
    add_images(&["3.8.19"]);
    world.install();

    lose_the_newest_volume(world);
    world.mqctl(&recover).expect(0).assert_stderr(&["Forgot mq-1"]);
    world.assert_healthy();

    // Someone else has forced the boot. This claim never binds, so the blank broker stays away.
    lose_the_newest_volume(world);
    world.namespace.apply(&[json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": world.claim(1)},
        "spec": {
            "storageClassName": "missing",
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
    })]);
    eval(world, "mq-0", "rabbit_table:force_load().");
    world.namespace.until("the first broker is ready", BOOT, |namespace| {
        !namespace.object("pod", "mq-1").is_null()
    });
    let source = "mnesia:table_info(rabbit_node_maintenance_states, where_to_read).";
    assert_eq!(eval(world, "mq-0", source).trim(), "nowhere");

    let mut running = world.start(&recover);
    running.wait_for_stderr("Forgot mq-1", BOOT);
    assert_eq!(eval(world, "mq-0", "length(mnesia:system_info(db_nodes)).").trim(), "1");
    running.signal("INT");
    running.wait(BOOT);
}

fn lose_the_newest_volume(world: &World) {
    // A broker doesn't always get a copy of this table when it joins.
    for pod in ["mq-0", "mq-1"] {
        let copy = "mnesia:add_table_copy(rabbit_node_maintenance_states, node(), disc_copies).";
        eval(world, pod, copy);
        eval(world, pod, "mnesia:sync_log().");
    }

    let set = Removed::new(world, NAME);
    halt(world, &["mq-0"]);
    halt(world, &["mq-1"]);
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", &world.claim(1)]);
    set.deadlock(world);
}

fn way_forward(world: &mut World) {
    add_images(&["3.8.19", "3.9.9"]);
    let password = with_messages(world);

    for command in ["status", "doctor", "plan"] {
        world.mqctl(&[command, NAME]).expect(0);
    }
    world.mqctl(&["expose", NAME, "--type", "NodePort", "--yes"]).expect(0);

    let force_boot = ["force-boot", NAME, "--broker", "mq-1", "--confirm", NAME];
    for remedy in [AUTO, force_boot] {
        deadlock(world, &[&["mq-0"], &["mq-1"]]);
        let plan = world.mqctl(&["recover", NAME, "--strategy", "auto", "--dry-run"]).expect(0);
        assert!(plan.stdout.contains("start all brokers together"), "{}", plan.summary());

        world.mqctl(&remedy).expect(0);
        world.assert_healthy();
    }

    world.delete();
    world.install();

    upgrade_to_3_9(world);
    assert_back(world, &password);
}

fn upgrade_to_3_9(world: &mut World) {
    let (_, tag) = Family::Stable.image("3.9.9-management");
    world.set_field("/image/tag", tag.into());

    world.mqctl(&["upgrade", NAME, "--yes", "--enable-feature-flags"]).expect(0);
    let status = world.mqctl(&["status", NAME]).expect(0);
    assert!(status.stdout.contains("RabbitMQ 3.9.9"), "{}", status.summary());
}
