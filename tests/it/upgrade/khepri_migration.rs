//! A move from Mnesia to Khepri that a stopping broker cuts short.

use serde_json::json;

use super::broker_says;
use super::versions::{flags_and_tags, on_mnesia};
use crate::harness::world::World;

const UPGRADE: [&str; 4] = ["upgrade", "prodmq", "--yes", "--enable-feature-flags"];

fn interrupted() -> World {
    let world = on_mnesia("4.2.9", "4.3.8");
    let status = json!({
        "version": "4.2.9", "khepri": false, "flagsOff": [], "hasInterruptedMigration": true,
    });
    broker_says(&world, "prodmq-1", &status);
    world
}

#[test]
fn a_failed_migration_leaves_the_upgrade_unfinished() {
    for version in ["4.3.8", "4.2.9"] {
        let world = on_mnesia("4.2.9", version);
        world.respond(
            "* enable_feature_flag all",
            137,
            "",
            "command terminated with exit code 137",
        );

        let run = world.run(&UPGRADE).assert_exit(1);
        assert!(run.hint().starts_with("mqctl upgrade prodmq --enable-feature-flags"), "{run}");
        assert_eq!(world.journal()["operation"], "upgrade");

        world.forget_responses("* enable_feature_flag all");
        world.run(&UPGRADE).assert_exit(0);
        assert!(world.journal()["operation"].is_null());
    }
}

#[test]
fn repairs_the_migration_before_it_tries_again() {
    let run = interrupted().run(&UPGRADE).assert_exit(0);

    assert!(run.stderr.contains("Repaired the move to Khepri"), "{run}");
    assert_eq!(flags_and_tags(&run), "settle settle settle keep all khepri_db keep 4.3.8 all");
}

/// RabbitMQ would skip the copy, and delete the metadata.
#[test]
fn never_enables_the_flag_on_top_of_an_earlier_attempt() {
    let world = on_mnesia("4.2.9", "4.3.8");
    world.refuse("*mqctl_khepri_migration:settle*", "not all brokers are running");

    let run = world.run(&UPGRADE).assert_exit(1);
    assert_eq!(flags_and_tags(&run), "settle");
}
