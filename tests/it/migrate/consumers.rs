//! Messages stay with their consumers, and an open migration can be seen and ended.

use serde_json::{Value, json};

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{
    MIGRATED_QUEUES, inventory, migration_waiting_for_publishers, ready_to_migrate, with_clients,
    with_consumers, with_shovels,
};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const ABANDON: [&str; 3] = ["abandon", "prodmq", "--yes"];

/// The old cluster, with a client and this many consumers for each queue.
fn in_use(consumers: [usize; 2]) -> Value {
    with_consumers(with_clients(inventory(&MIGRATED_QUEUES, &[0, 4]), 1), consumers)
}

/// The queues that each matching call applies to.
fn queues_in(run: &Transcript, pattern: &str) -> Value {
    let calls = run.calls.iter().filter(|call| call.fits(pattern));
    calls.map(|call| call.input()["queues"].clone()).collect()
}

/// Both queues have a shovel, and only publishers are left on the old cluster.
fn open() -> World {
    let world = migration_waiting_for_publishers();
    world.run(&MIGRATE).assert_exit(75);
    world
}

#[test]
fn moves_nothing_until_consumers_have_moved() {
    let world = ready_to_migrate();

    // The second queue's consumer may just be reconnecting.
    world.object("inventory.prodmq", &in_use([1, 0]));
    let run = world.run(&MIGRATE).assert_exit(75);
    assert_eq!(queues_in(&run, "*create_shovels"), json!([]));
    assert!(run.stderr.contains("keeps serving its consumers, and has 4 messages"), "{run}");

    world.object(
        "inventory.prodmq-next",
        &with_consumers(inventory(&MIGRATED_QUEUES, &[0, 0]), [1, 1]),
    );
    assert_eq!(queues_in(&world.run(&MIGRATE), "*create_shovels"), json!([[["/", "bills"]]]));
}

#[test]
fn notices_a_client_that_connects_during_the_installation() {
    let world = ready_to_migrate();
    world.object("prodmq.imported", &in_use([1, 0]));

    let run = world.run(&MIGRATE).assert_exit(75);
    assert_eq!(queues_in(&run, "*create_shovels"), json!([]));
}

#[test]
fn stops_a_shovel_if_a_consumer_connects_during_the_move() {
    let world = ready_to_migrate();
    world.object("prodmq.moved", &in_use([1, 2]));

    let run = world.run(&MIGRATE).assert_exit(75);
    assert_eq!(queues_in(&run, "*delete_shovels")[0], json!([["/", "bills"]]));
}

#[test]
fn leaves_no_shovel_that_feeds_a_queue_without_consumers() {
    let world = ready_to_migrate();
    world.object("prodmq.moved", &with_clients(inventory(&MIGRATED_QUEUES, &[0, 0]), 1));
    let new = with_shovels(inventory(&MIGRATED_QUEUES, &[6000, 4000]));
    world.object("prodmq-next.moved", &with_consumers(new, [1, 0]));

    let run = world.run(&MIGRATE).assert_exit(75);
    assert_eq!(queues_in(&run, "*delete_shovels"), json!([[["/", "bills"]]]));
}

#[test]
fn shovels_bypass_a_service_that_leads_to_the_new_brokers() {
    let world = open();
    world.object("inventory.prodmq", &inventory(&MIGRATED_QUEUES, &[0, 4]));
    edit_object(&world, "pod.prodmq-0", |pod| pod["status"]["podIP"] = json!("10.0.0.7"));
    edit_object(&world, "service.prodmq", |service| {
        service["spec"]["selector"] = json!({"app.kubernetes.io/instance": "prodmq-next"});
    });

    let run = world.run(&MIGRATE);
    let creation = run.calls.iter().find(|call| call.fits("*create_shovels"));
    assert_eq!(creation.unwrap_or_else(|| panic!("{run}")).input()["host"], "10.0.0.7:5672");

    let report = with_doctor_probes(world).run(&["doctor", "prodmq"]).stdout;
    assert!(!report.contains("doesn't route to any broker"), "{report}");
}

#[test]
fn doctor_shows_the_migration_until_it_is_abandoned() {
    let world = with_doctor_probes(open());
    let report = world.run(&["doctor", "prodmq"]).stdout;
    assert!(report.contains("the migration to prodmq-next is open"), "{report}");

    let run = world.run(&ABANDON).assert_exit(0);
    assert!(run.stdout.contains("prodmq has no messages"), "{run}");
    assert!(run.stdout.contains("prodmq-next has 10,000 messages: / orders, / bills"), "{run}");
    assert_eq!(queues_in(&run, "*delete_shovels"), json!([null]));

    assert!(!world.run(&["doctor", "prodmq"]).stdout.contains("is open"));
    world.run(&ABANDON).assert_exit(0).assert_unchanged();
}

#[test]
fn abandon_survives_a_kill() {
    World::after_each_kill(open, &ABANDON, |world| {
        world.run(&ABANDON).assert_exit(0);
        assert!(world.journal()["migration"].is_null());
    });
}

#[test]
fn abandon_locks_out_the_shovels_if_the_new_release_is_down() {
    let world = open();
    world.object("inventory.prodmq-next", &Value::Null);

    let run = world.run(&ABANDON).assert_exit(0);
    assert!(run.stderr.contains("could not reach prodmq-next"), "{run}");
    assert!(run.calls.iter().any(|call| call.fits("*migration:delete_user")), "{run}");
}

#[test]
fn abandon_spares_an_auto_delete_queue_with_messages() {
    let world = open();
    edit_object(&world, "inventory.prodmq", |old| {
        old["queues"][1]["autoDelete"] = json!(true);
        old["queues"][1]["counts"] = json!({"ready": 4, "unacked": 0, "consumers": 1});
    });

    world.run(&ABANDON).assert_exit(78).assert_unchanged();
}
