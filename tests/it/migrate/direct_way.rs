//! A release that's several series behind is offered a migration instead of all the upgrades.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::cluster::{edit_object, read_file};
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{on_bitnami, prepare_migration};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::world::World;

const FIRST_REVISION: &str = "helm get manifest prodmq --revision 1 *";

/// Helm no longer renders the objects of a switch in place.
fn side_by_side(world: World) -> World {
    world.remove("cluster/next");
    world.remove("cluster/template");
    world
}

fn running(version: &str, is_mirrored: bool) -> World {
    let world = on_bitnami();
    prepare_migration(&world);

    let pods = (0..3).flat_map(|n| ["pod", "answer"].map(|kind| format!("{kind}.prodmq-{n}")));
    let others = ["statefulset.prodmq", "secret.prodmq-mqctl-credentials", "manifest"];
    let files = pods.chain(others.map(str::to_owned)).map(|file| format!("cluster/{file}"));
    for file in files.chain([PROFILE_FILE.to_owned()]) {
        world.write(&file, &read_file(&world, &file).replace("4.0.5", version));
    }
    edit_object(&world, "inventory.prodmq", |inventory| inventory["version"] = version.into());

    world.forget_responses(FIRST_REVISION);
    world.respond(FIRST_REVISION, 0, &read_file(&world, "cluster/manifest"), "");

    if is_mirrored {
        let policy =
            json!({"vhost": "/", "name": "ha", "pattern": "", "definition": {"ha-mode": "all"}});
        edit_object(&world, "definitions.json", |all| all["policies"] = json!([policy]));
    }
    world
}

#[test]
fn the_offer_has_a_plan() {
    for (is_mirrored, flags) in [(false, ""), (true, " --queues quorum")] {
        let world = side_by_side(running("3.8.19", is_mirrored));
        for (command, tag) in [
            (&["plan", "prodmq", "--to", "4.3.6"][..], "4.3.6"),
            (&["migrate", "prodmq", "--chart", "builtin"], "4.3.8"),
            (&MIGRATE, "4.3.8"),
        ] {
            let run = world.run(command).assert_exit(78);
            let offer = run.hint_with("--image-tag");
            let migrate = "mqctl migrate prodmq --chart builtin";
            assert_eq!(offer, format!("{migrate} --image-tag {tag}-management{flags}"));

            let args: Vec<&str> = offer.split(' ').skip(1).chain(["--dry-run"]).collect();
            let plan = world.run(&args).assert_exit(0);
            assert!(plan.stdout.contains("Create 2 shovels"), "{plan}");
        }
    }
}

#[test]
fn the_upgrades_remain_the_first_way() {
    let run = running("3.8.19", false).run(&["plan", "prodmq", "--to", "4.3"]).assert_exit(78);
    assert_snapshot!(run.stderr, @"
    error: `bitnamilegacy/rabbitmq` has no 4.3, because Bitnami's free images ended at RabbitMQ 4.1.3; nothing was changed
    hint: switch to the official image, then upgrade:
          mqctl upgrade prodmq --to 3.10.25 --via 3.9.29 && mqctl migrate prodmq --chart builtin && mqctl upgrade prodmq --to 4.3
          # the built-in chart needs RabbitMQ 3.10 or later
    hint: or, to reach 4.3 without 7 upgrades, move the messages to a second release:
          mqctl migrate prodmq --chart builtin --image-tag 4.3.8-management
    see: mqctl explain VERSION-STEP
    ");
}

#[test]
fn a_migration_that_keeps_an_old_version_mentions_it() {
    for (version, is_offered) in [("3.12.14", true), ("3.13.7", false)] {
        let world = running(version, false);
        let in_place = world.run(&["migrate", "prodmq", "--chart", "builtin", "--dry-run"]);
        let second_release = side_by_side(world).run(&[&MIGRATE[..], &["--dry-run"]].concat());

        for run in [in_place, second_release] {
            let run = run.assert_exit(0);
            assert_eq!(run.stdout.contains("--image-tag 4.3.8-management"), is_offered, "{run}");
        }
    }
}
