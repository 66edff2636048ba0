//! What a RabbitMQ client can't make mqctl do.

use serde_json::{Value, json};

use crate::fixtures::messages::with_dead_letters;
use crate::harness::world::World;

const ORIGINS: &str = "kubectl * exec *origins:list*";
const MOVE: [&str; 6] = ["queues", "move", "prodmq", "orders.dead", "--to-origin", "--yes"];

fn with_origins(possible: &[&str], next: &[(&str, bool)]) -> World {
    let next: Value =
        next.iter().map(|(queue, trusted)| json!({"queue": queue, "isTrusted": trusted})).collect();
    let world = with_dead_letters();
    world.answer(ORIGINS, &json!({"possible": possible, "next": next}));
    world
}

#[test]
fn a_move_delivers_only_to_the_origins_in_its_plan() {
    let possible = ["invoices", "orders"];
    for (next, expected) in [(&[][..], &possible[..]), (&[("orders", true); 3], &["orders"])] {
        let run = with_origins(&possible, next).run(&MOVE).assert_exit(0);

        let named = run
            .stderr
            .lines()
            .filter_map(|line| line.trim_start().strip_prefix("Messages may go to "));
        assert_eq!(named.map(|name| name.trim_matches('`')).collect::<Vec<_>>(), expected);
        assert_eq!(run.plan_changes()[0].input()["origins"], json!(expected));
    }
}

#[test]
fn a_move_refuses_a_forged_origin() {
    let forged = with_origins(&["orders"], &[("orders", true), ("payments", false)]);
    let run = forged.run(&MOVE).assert_exit(1);
    run.assert_unchanged();
    assert!(run.stderr.contains("claims to come from `payments`"), "{run}");
    assert!(run.stderr.contains("--to-origin --limit=1"), "{run}");

    with_origins(&[], &[]).run(&MOVE).assert_exit(1).assert_unchanged();
}

#[test]
fn ctl_prints_no_control_sequences() {
    let world = World::installed();
    let name = "queue\u{1b}]52;c;eA==\u{7}\u{9b}2J\r";
    world.respond("kubectl * exec * rabbitmqctl *", 0, &format!("{name}\t3"), &format!("{name}."));

    let run = world.run(&["ctl", "prodmq", "--", "list_queues"]).assert_exit(0);
    let shown = "queue\u{fffd}]52;c;eA==\u{fffd}\u{fffd}2J\u{fffd}";
    assert_eq!([run.stdout, run.stderr], [format!("{shown}\t3\n"), format!("{shown}.\n")]);

    let export = world.run(&["ctl", "prodmq", "--", "export_definitions", "-"]).assert_exit(0);
    assert!(export.stdout.starts_with(name));
}

#[test]
fn a_refused_client_is_no_reason_to_widen_permissions() {
    for refusal in [
        "access to vhost 'shop' refused for user 'app'",
        "configure access to queue 'q' in vhost '/' refused for user 'app'",
    ] {
        let run = World::new().run(&["explain", refusal]).assert_exit(0);
        assert!(run.stdout.contains("find out who runs this client"), "{run}");
        assert!(!run.stdout.contains("widen") && !run.stdout.contains("add the perm"), "{run}");
    }
}
