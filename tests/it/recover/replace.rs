//! `mqctl recover --strategy replace`

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::clients::lose_consumer;
use crate::fixtures::queues::{recorded_queues, with_queues_on_volumes, with_replaceable_broker};
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const REPLACE: [&str; 6] = ["recover", "prodmq", "--strategy", "replace", "--broker", "0"];
const CONFIRM: [&str; 2] = ["--confirm", "prodmq"];

#[test]
fn names_the_classic_queues_and_keeps_a_copy() {
    let run =
        with_replaceable_broker().run(&[&REPLACE[..], &["--dry-run"]].concat()).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output());
}

#[test]
fn needs_the_name_of_the_release() {
    with_replaceable_broker()
        .run(&[&REPLACE[..], &["--yes"]].concat())
        .assert_exit(64)
        .assert_unchanged();
}

#[test]
fn refuses_if_a_queue_needs_the_broker() {
    let mut queues = recorded_queues("healthy", "prodmq");
    queues["queues"][0]["online"] = json!(["rabbit@prodmq-0", "rabbit@prodmq-1"]);

    let run =
        with_queues_on_volumes(&queues).run(&[&REPLACE[..], &CONFIRM].concat()).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("no majority without `prodmq-0`: `bills`"), "{run}");
}

#[test]
fn refuses_if_another_broker_is_down() {
    let world = with_replaceable_broker();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::without_image()));

    let run = world.run(&[&REPLACE[..], &CONFIRM].concat()).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("must be running, but prodmq-2 isn't"), "{run}");
}

#[test]
fn can_be_finished_or_abandoned_after_each_kill() {
    World::after_each_kill(with_replaceable_broker, &[&REPLACE[..], &CONFIRM].concat(), |killed| {
        for command in [&["recover", "prodmq", "--strategy", "auto"][..], &["abandon", "prodmq"]] {
            let world = killed.copy();
            world.run(&[command, &CONFIRM].concat()).assert_exit(0);

            assert!(world.path("cluster/statefulset.prodmq").exists());
            let status = world.run(&["status", "prodmq", "-o", "json"]).json();
            assert_eq!(
                (&status["unfinished"], &status["verdict"]),
                (&Value::Null, &json!("healthy"))
            );
        }
    });
}

#[test]
fn gives_no_all_clear_if_an_application_is_missing() {
    let world = with_replaceable_broker();
    world.profile("prodmq", &format!("{PROFILE}timeouts: {{reconnect: 1s}}\n"));
    lose_consumer(&world);

    let run = world.run(&[&REPLACE[..], &CONFIRM].concat()).assert_exit(5);
    assert!(!run.stdout.contains("is back up"), "{run}");
}

#[test]
fn says_to_start_a_stopped_release_first() {
    let world = World::installed();
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);

    let refused = world.run(&[&REPLACE[..], &CONFIRM].concat()).assert_exit(78);
    assert_eq!(refused.hint(), "mqctl start prodmq");
    world.run(&["start", "prodmq", "--yes"]).assert_exit(0);
}
