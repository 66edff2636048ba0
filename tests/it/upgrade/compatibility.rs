//! What a new version of RabbitMQ would break.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{brokers_say, from_to, refused};
use crate::fixtures::clients::old_release_with_legacy_client;
use crate::fixtures::commands::UPGRADE;
use crate::harness::world::{PROFILE, World};

#[test]
fn answers_without_a_profile_and_changes_nothing() {
    let run =
        old_release_with_legacy_client().run(&["plan", "prodmq", "--to", "4.3"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout);
}

#[test]
fn reports_only_what_the_target_ends() {
    let world = old_release_with_legacy_client();
    let check = |to| world.run(&["plan", "prodmq", "--to", to, "-o", "json"]).assert_exit(0).json();
    assert_eq!(check("4.2")["compatibility"]["changes"], json!([]));
    assert_eq!(check("3.13")["compatibility"]["blockers"], json!([]));

    world.run(&["plan", "prodmq", "--to", "4.2", "--detailed-exitcode"]).assert_exit(2);
    world.run(&["plan", "prodmq", "--to", "3.12"]).assert_exit(78);
    world.run(&["plan", "prodmq", "--to", "latest"]).assert_exit(64);
}

fn with_use(from: &str, to: &str, habit: &str) -> World {
    let uses = json!([{"habit": habit, "queue": ["/", "tasks"]}]);
    from_to(from, to, &json!({"version": from, "khepri": true, "flagsOff": [], "uses": uses}))
}

#[test]
fn breaking_an_application_needs_the_release_name() {
    let world = with_use("4.2.9", "4.3.8", "masterLocator");
    let text = refused(&world.run(&UPGRADE), 64);
    assert!(text.contains("`tasks`") && text.contains("--confirm prodmq"), "{text}");
    world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);

    with_use("4.2.9", "4.3.8", "globalPrefetch").run(&UPGRADE).assert_exit(0);
}

#[test]
fn a_new_delivery_limit_needs_the_release_name() {
    let uses = json!([{"habit": "unlimitedRedelivery", "queue": ["/", "tasks"]}]);
    let status = json!({"version": "3.13.7", "khepri": false, "flagsOff": [], "uses": uses});
    let text = refused(&from_to("3.13.7", "4.0.9", &status).run(&UPGRADE), 64);
    assert!(text.contains("dropping messages after 20 redeliveries in `tasks`"), "{text}");
}

#[test]
fn a_patch_release_can_end_a_habit() {
    refused(&with_use("4.3.1", "4.3.8", "consumerTimeout").run(&UPGRADE), 64);
    with_use("4.2.9", "4.3.1", "consumerTimeout").run(&UPGRADE).assert_exit(0);
}

fn configure(world: &World, line: &str) {
    world.profile("prodmq", &format!("{PROFILE}image: {{tag: 4.3.8}}\nconfiguration: {line}\n"));
}

#[test]
fn the_permit_that_it_suggests_is_enough() {
    let world = with_use("4.2.9", "4.3.8", "masterLocator");
    let plan: Value = world.run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    let fix = plan["compatibility"]["changes"][0]["fix"].as_str().unwrap();

    configure(&world, fix.rsplit('`').nth(1).unwrap());
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn refuses_what_would_keep_a_broker_from_starting() {
    let world = with_use("4.2.9", "4.3.8", "transientQueue");
    assert!(refused(&world.run(&UPGRADE), 78).contains("nor exclusive: `tasks`"));

    brokers_say(&world, &json!({"version": "4.2.9", "khepri": true, "flagsOff": []}));
    configure(&world, "classic_queue.default_version = 1");
    assert!(refused(&world.run(&UPGRADE), 78).contains("`classic_queue.default_version`"));
}
