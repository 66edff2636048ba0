//! Queues that differ from the file: only `definitions sync` recreates them.

use serde_json::{Value, json};

use crate::fixtures::assertions::imported_definitions;
use crate::fixtures::queues::{
    obstruct, queue_definition, recreation_calls, set_removed_queue_depth, unfinished_recreation,
    with_definitions_file,
};
use crate::harness::world::World;

const SYNC: [&str; 4] = ["definitions", "sync", "prodmq", "--yes"];
const CONFIRMED: [&str; 5] = ["definitions", "sync", "prodmq", "--confirm", "prodmq"];
const SYNC_COMMAND: &str = "mqctl definitions sync prodmq --confirm prodmq";

fn queue(name: &str, kind: &str) -> Value {
    json!({"vhost": "/", "name": name, "durable": true, "arguments": {"x-queue-type": kind}})
}

fn orders(kind: &str) -> Value {
    json!({"queues": [queue("orders", kind)]})
}

/// The file makes the classic queue `orders` a quorum queue.
fn wanting_quorum() -> World {
    let world = with_definitions_file(&orders("quorum"), &orders("classic"));
    world.object("recreated.json", &orders("quorum"));
    world
}

/// The file also adds `invoices`, which the brokers have after an import.
fn wanting_quorum_and_another_queue() -> World {
    let both = |kind| json!({"queues": [queue("orders", kind), queue("invoices", "classic")]});
    let world = with_definitions_file(&both("quorum"), &orders("classic"));
    let export = format!("mqctl {}", both("classic"));
    world.respond_after("*definitions:import", "*definitions:export", 0, &export, "");
    world
}

#[test]
fn only_a_confirmed_sync_recreates_and_the_others_apply_the_rest() {
    for command in [&["install", "prodmq", "--yes"][..], &["upgrade", "prodmq", "--yes"], &SYNC] {
        let run = wanting_quorum_and_another_queue().run(command).assert_exit(3);

        let imported = imported_definitions(&run).concat();
        assert!(imported.contains("invoices") && !imported.contains("orders"), "{run}");
        assert!(run.output().contains(SYNC_COMMAND), "{run}");
        assert!(recreation_calls(&run).is_empty(), "{run}");
    }
}

#[test]
fn the_release_name_does_not_make_an_upgrade_recreate() {
    for command in ["install", "upgrade"] {
        let run = wanting_quorum().run(&[command, "prodmq", "--confirm", "prodmq"]).assert_exit(3);
        assert!(run.output().contains(SYNC_COMMAND), "{run}");
        assert!(recreation_calls(&run).is_empty(), "{run}");
    }
}

#[test]
fn a_differing_queue_counts_as_a_change() {
    let run = wanting_quorum().run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    assert!(run.stdout.contains(SYNC_COMMAND), "{run}");
}

#[test]
fn an_omitted_type_is_no_difference() {
    let file = json!({"queues": [queue_definition("/", "orders")]});
    for kind in ["classic", "quorum"] {
        let world = with_definitions_file(&file, &orders(kind));
        world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(0);
        world.run(&CONFIRMED).assert_exit(0).assert_unchanged();
    }
}

#[test]
fn leaves_what_it_never_recreates() {
    let exchange = |kind: &str| json!({"exchanges": [{"vhost": "/", "name": "sales", "type": kind, "durable": true}]});
    for (file, existing, reason) in [
        (orders("classic"), orders("quorum"), "never turns a quorum queue into a classic one"),
        (orders("quorum"), orders("stream"), "only recreates classic and quorum queues"),
        (orders("stream"), orders("classic"), "only recreates classic and quorum queues"),
        (exchange("topic"), exchange("direct"), "doesn't recreate exchanges"),
    ] {
        let run = with_definitions_file(&file, &existing).run(&CONFIRMED).assert_exit(3);
        run.assert_unchanged();
        assert!(run.output().contains(reason), "{run}");
    }
}

#[test]
fn sync_recreates_a_queue_given_the_release_name() {
    let world = wanting_quorum();
    let run = world.run(&CONFIRMED).assert_exit(0);
    assert!(run.stderr.contains("Recreated 1 queue with 12 messages"), "{run}");

    let calls = recreation_calls(&run);
    assert_eq!(calls.len(), 1, "{run}");
    assert_eq!(calls[0]["goal"], "new");
    assert_eq!(calls[0]["queues"][0]["queue"], json!({"vhost": "/", "name": "orders"}));
    assert_eq!(calls[0]["queues"][0]["change"]["type"], "quorum");

    world.run(&CONFIRMED).assert_exit(0).assert_unchanged();
}

#[test]
fn the_plan_says_what_clients_will_notice() {
    let run = wanting_quorum().run(&["definitions", "sync", "prodmq", "--dry-run"]);
    run.assert_unchanged();

    for words in [
        "Save the definitions",
        "Recreate 1 queue",
        "(12 messages)",
        "Clients are kept out of virtual host `/` for about",
        "which closes 2 connections",
        "Delivery counts and redelivered flags start over",
        "an operator policy lifts it for `orders`",
        "with its old type or arguments will be refused",
    ] {
        assert!(run.stdout.contains(words), "{words}: {run}");
    }
}

#[test]
fn an_obstacle_only_holds_up_its_own_queue() {
    let both = |orders, mails| json!({"queues": [queue("orders", orders), queue("mails", mails)]});
    let world = with_definitions_file(&both("quorum", "quorum"), &both("classic", "classic"));
    world.object("recreated.json", &both("quorum", "classic"));
    obstruct(&world, "mails", "shovel", Some("archive"));

    let run = world.run(&CONFIRMED).assert_exit(3);
    let refusal = "`mails` is an endpoint of the shovel `archive`; delete the shovel";
    assert!(run.stderr.contains(refusal), "{run}");

    let requests = recreation_calls(&run)[0]["queues"].clone();
    assert_eq!(requests.as_array().unwrap().len(), 1, "{run}");
    assert_eq!(requests[0]["queue"]["name"], "orders");
}

#[test]
fn sync_finishes_an_interrupted_recreation() {
    let world = wanting_quorum();
    world.object("recreation", &unfinished_recreation("sync", "orders"));

    let run = world.run(&CONFIRMED).assert_exit(0);
    let calls = recreation_calls(&run);
    assert_eq!(calls.len(), 1, "{run}");
    assert_eq!((&calls[0]["goal"], &calls[0]["queues"]), (&json!("new"), &json!([])));
    assert!(run.stderr.contains("may have duplicated one batch"), "{run}");
}

#[test]
fn abandon_reverses_an_interrupted_recreation() {
    let world = wanting_quorum();
    world.object("recreation", &unfinished_recreation("sync", "orders"));

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(recreation_calls(&run)[0]["goal"], "old", "{run}");
    assert!(run.stderr.contains("Restored 1 queue"), "{run}");
    world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
}

#[test]
fn abandon_does_not_take_silent_brokers_for_idle_ones() {
    let world = wanting_quorum();
    world.refuse("*mqctl_recreation_check:inspect", "timeout");

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(69);
    assert!(run.stderr.contains("could not check whether queues are being recreated"), "{run}");
}

#[test]
fn prune_keeps_holding_queues_and_lifted_delivery_limits() {
    let limit = json!({
        "vhost": "/", "component": "operator_policy", "name": "mqctl-delivery-limit-1",
        "value": {"pattern": "^orders$", "definition": {"delivery-limit": 1_000_000_000}},
    });
    let queues = ["orders", "mails", "mqctl.holding.1.orders"].map(|name| queue(name, "classic"));
    let existing = json!({"queues": queues, "parameters": [limit]});
    let world = with_definitions_file(&orders("classic"), &existing);
    set_removed_queue_depth(&world, 0);

    let run = world.run(&["definitions", "sync", "prodmq", "--prune", "--dry-run"]).assert_exit(0);
    let deleted: Vec<&str> = run.stdout.lines().filter(|line| line.starts_with("- ")).collect();
    assert_eq!(deleted, ["- queue `/ mails`"], "{run}");
}

#[test]
fn a_skipped_import_gives_the_reason_of_the_broker() {
    let world = with_definitions_file(&orders("classic"), &json!({"queues": []}));
    world.answer("*definitions:import", &json!({"expectedBrokers": 5}));

    let run = world.run(&SYNC).assert_exit(1);
    let reason = "skips queues and bindings until the cluster has 5 brokers";
    assert!(run.stderr.contains(reason) && run.stderr.contains("mqctl restart prodmq"), "{run}");
}
