//! `mqctl restart` restarts one broker at a time, and only while every queue keeps its majority.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::queues::{
    LIST_QUEUES, broker_names, queue_listing, queue_with_members, with_queues,
};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const RESTART: [&str; 3] = ["restart", "prodmq", "--yes"];

fn deleted_pods(run: &Transcript) -> Vec<String> {
    let deletions = run.calls.iter().filter(|call| call.verb() == "delete");
    deletions.filter_map(|call| Some(call.args.last()?.strip_prefix("pod/")?.to_owned())).collect()
}

#[test]
fn restarts_the_highest_ordinal_first() {
    let world = with_queues(World::installed());
    let run = world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl restart prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Restart 3 brokers

      ~  Restart the brokers  prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No message loss is expected
    ");
    world.run(&["restart", "prodmq"]).assert_exit(64).assert_unchanged();
    let run = world.run(&["restart", "prodmq", "--yes", "-o", "json"]).assert_exit(0);
    assert_eq!(run.json()["command"], "restart");
    assert_eq!(deleted_pods(&run), ["prodmq-2", "prodmq-1", "prodmq-0"]);
}

#[test]
fn a_harmful_edit_stops_at_its_first_broker_until_it_is_undone() {
    let world = with_queues(World::installed());
    let disk = json!({"bytes": 7_u64 << 30, "limit": 100_u64 << 30, "hasAlarm": true});
    world.object("service-level.prodmq-2", &json!({"disk": disk}));

    let run = world.run(&RESTART).assert_exit(78);
    assert_eq!(deleted_pods(&run), ["prodmq-2"]);
    assert_snapshot!(&run.stderr[run.stderr.find("error:").unwrap()..], @"
    error: could not restart the brokers: `prodmq-2` restarted, but now blocks all publishers
      disk alarm: 7.0Gi is free, and the new limit is 100.0Gi (was 1.0Gi)
    mqctl stopped here, because a restart has no revision to go back to. The broker may have picked up an edit to a ConfigMap or Secret
    hint: undo that edit, then run the same command again
    see: mqctl explain DISK-ALARM
    Steps not run: Test the login
    ");

    // A scheduler's retry must not take the harmed broker for the new normal.
    assert_eq!(deleted_pods(&world.run(&RESTART).assert_exit(78)), ["prodmq-2"]);

    world.object("service-level.prodmq-2", &json!({}));
    let run = world.run(&RESTART).assert_exit(0);
    assert_eq!(deleted_pods(&run), ["prodmq-2", "prodmq-1", "prodmq-0"]);
    assert_eq!(run.changing_verbs(), ["delete"; 3]);
    assert!(world.journal()["rollout"].is_null());
}

#[test]
fn never_applies_a_pending_template() {
    let world = with_queues(World::installed());
    let mut set = objects::stateful_set(3, "d");
    set["status"]["updateRevision"] = "new".into();
    world.object("statefulset.prodmq", &set);
    let mut pod = objects::pod("prodmq-0", &objects::running(true));
    pod["metadata"]["labels"]["controller-revision-hash"] = "old".into();
    world.object("pod.prodmq-0", &pod);

    let run = world.run(&RESTART).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("a restart would apply it"), "{run}");
}

#[test]
fn closing_a_listener_takes_the_release_name() {
    let world = with_queues(World::installed());
    for pod in PODS {
        world.object(&format!("service-level.{pod}"), &json!({"listeners": []}));
    }

    let run = world.run(&RESTART).assert_exit(78);
    assert!(run.stderr.contains("run the same command with --confirm prodmq"), "{run}");
    world.run(&["restart", "prodmq", "--yes", "--confirm", "prodmq"]).assert_exit(0);
}

#[test]
fn refuses_a_restart_that_costs_a_queue_its_majority() {
    let refused = |running: &[u32], queues: &[Value]| {
        let world = World::installed();
        world.respond(LIST_QUEUES, 0, &queue_listing(running, queues), "");
        let run = world.run(&RESTART).assert_exit(78);
        run.assert_unchanged();
        run.stderr
    };
    let all = [0, 1, 2];
    let texts = [
        refused(
            &all,
            &[
                queue_with_members("alone", "quorum", &[1], &[1]),
                queue_with_members("pair", "stream", &[0, 1], &[0, 1]),
            ],
        ),
        refused(&all, &[queue_with_members("orders", "quorum", &all, &[0, 2])]),
        refused(&[0, 2], &[]),
    ];
    assert_snapshot!(texts.concat(), @"
    error: 2 queues would have no majority without `prodmq-1`: `alone`, `pair`; nothing was changed
    hint: mqctl stop prodmq && mqctl start prodmq
          # restarts all brokers, with downtime
    see: mqctl explain NOT-WHOLE
    error: 1 queue would have no majority without `prodmq-2`: `orders`; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain NOT-WHOLE
    error: `prodmq-1` is not running, and a restart requires all brokers to be up; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain NOT-WHOLE
    ");
}

#[test]
fn suggests_recover_for_a_queue_that_lacks_declared_members() {
    let mut queue = queue_with_members("alone", "quorum", &[1], &[1]);
    queue["size"] = 3.into();
    let world = World::installed();
    world.respond(LIST_QUEUES, 0, &queue_listing(&[0, 1, 2], &[queue]), "");

    let run = world.run(&RESTART).assert_exit(78);
    assert!(run.stderr.contains("hint: mqctl recover prodmq"), "{run}");
}

#[test]
fn restarts_a_single_broker_with_a_quorum_queue() {
    let world = World::installed();
    let mut set = objects::stateful_set(1, "d");
    set["spec"]["replicas"] = 1.into();
    for file in ["cluster", "chart"] {
        world.write(&format!("{file}/statefulset.prodmq"), &set.to_string());
        let mut status = objects::broker_status("prodmq-0");
        status["members"] = json!(broker_names(&[0]));
        status["up"] = json!(broker_names(&[0]));
        world.write(&format!("{file}/answer.prodmq-0"), &status.to_string());
    }
    let cluster = json!({"brokers": broker_names(&[0]), "running": broker_names(&[0]), "silent": [],
        "stoppedVhosts": [], "queues": [queue_with_members("orders", "quorum", &[0], &[0])]});
    world.answer(LIST_QUEUES, &cluster);

    let run = world.run(&RESTART).assert_exit(0);
    assert_eq!(run.stderr.matches("unavailable").count(), 1, "{run}");
    assert_eq!(deleted_pods(&run), ["prodmq-0"]);
}

#[test]
fn refuses_a_restart_if_the_queues_are_unknown() {
    let silent =
        queue_listing(&[0, 2], &[]).replace(r#""silent":[]"#, r#""silent":["rabbit@prodmq-1"]"#);
    for (code, stdout) in [(124, ""), (0, "mqctl {\"brokers\":"), (0, &silent)] {
        let world = World::installed();
        world.respond(LIST_QUEUES, code, stdout, "");
        let run = world.run(&RESTART).assert_exit(69);
        run.assert_unchanged();
        assert!(
            run.stderr.contains("cannot determine which queues depend on which broker"),
            "{run}"
        );
    }
}

#[test]
fn stops_restarting_if_a_member_does_not_return() {
    let world = World::installed();
    let lagging =
        queue_listing(&[0, 1, 2], &[queue_with_members("orders", "quorum", &[0, 1, 2], &[0, 1])]);
    world.respond(&LIST_QUEUES.replace("exec *", "exec * prodmq-1 *"), 0, &lagging, "");
    let world = with_queues(world);
    let run = world.run(&["restart", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75);
    assert!(run.stderr.contains("no majority without `prodmq-1`: `orders`"), "{run}");
    assert_eq!(deleted_pods(&run), ["prodmq-2"]);
}

#[test]
fn a_resumed_restart_waits_for_members_that_are_catching_up() {
    let world = World::installed();
    let lagging =
        queue_listing(&[0, 1, 2], &[queue_with_members("orders", "quorum", &[0, 1, 2], &[0, 1])]);
    world.respond(&LIST_QUEUES.replace("exec *", "exec * prodmq-1 *"), 0, &lagging, "");
    let world = with_queues(world);
    let impatient = ["restart", "prodmq", "--yes", "--timeout", "1s"];
    world.run(&impatient).assert_exit(75);

    // Now every broker reports it, which would get a new restart refused.
    world.respond_first(LIST_QUEUES, &lagging);
    let run = world.run(&impatient).assert_exit(75);
    assert!(run.stderr.contains("no majority without `prodmq-1`: `orders`"), "{run}");
    assert!(run.stderr.contains("hint: mqctl doctor prodmq"), "the member may be dead: {run}");
    assert!(deleted_pods(&run).is_empty());

    // No wait helps a queue that was declared with a single member in the meantime.
    let alone = queue_listing(&[0, 1, 2], &[queue_with_members("alone", "quorum", &[1], &[1])]);
    world.respond_first(LIST_QUEUES, &alone);
    let run = world.run(&impatient).assert_exit(78);
    assert!(run.stderr.contains("no majority without `prodmq-1`: `alone`"), "{run}");
    run.assert_unchanged();
}

#[test]
fn next_run_restarts_only_the_remaining_brokers() {
    World::after_each_kill(
        || with_queues(World::installed()),
        &RESTART,
        |world| {
            let text = |file: &str| {
                std::fs::read_to_string(world.path(&format!("cluster/{file}"))).unwrap()
            };
            let is_noted = || !world.journal()["operation"].is_null();

            // Without a record of this restart, the next one starts over.
            let is_due = |pod: &&str| !is_noted() || text(&format!("pod.{pod}")).contains("old-");
            let remaining: Vec<&str> = PODS.into_iter().rev().filter(is_due).collect();
            assert_eq!(deleted_pods(&world.run(&RESTART).assert_exit(0)), remaining);
            assert!(!is_noted());
        },
    );
}

#[test]
fn warns_that_rabbitmq_3_can_drop_messages_of_streams() {
    let warns = |version: &str| {
        let world = World::installed();
        let stream = queue_with_members("events", "stream", &[0, 1, 2], &[0, 1, 2]);
        let with_version = format!(r#"mqctl {{"version":"{version}","#);
        let answer = queue_listing(&[0, 1, 2], &[stream]).replacen("mqctl {", &with_version, 1);
        world.respond(LIST_QUEUES, 0, &answer, "");

        let run = world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0);
        run.output().contains("can drop confirmed messages")
    };
    assert!(warns("3.13.7") && !warns("4.0.5"));
}
