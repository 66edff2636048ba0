//! Every change ends with a comparison of the data before and after it.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::messages::{
    READ_CONTENTS, broker_contents, contents_after_boot, idle_contents, queue_contents, with_fields,
};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const BROKER_PODS: &str = "kubectl * get pods --selector *name=rabbitmq *";
const CLAIMS: &str = "kubectl * get persistentvolumeclaims --output *";

/// The short timeout cuts off the wait for counts that may be lagging.
const RESTART: [&str; 7] = ["restart", "prodmq", "--yes", "--timeout", "1s", "-o", "json"];

fn by_queue(name: &str, count: u64) -> Value {
    json!({"vhosts": ["/"], "names": [name], "counts": [count]})
}

fn changing(before: &Value, after: &Value) -> World {
    let world = World::installed();
    world.answer_once(READ_CONTENTS, before);
    world.answer(READ_CONTENTS, after);
    world
}

pub(super) fn claim(ordinal: usize, metadata: &Value) -> Value {
    let mut claim = objects::claim(&format!("data-prodmq-{ordinal}"));
    claim["metadata"] = with_fields(claim["metadata"].take(), metadata);
    claim
}

pub(super) fn change_claims(world: &World, before: &[Value], after: &[Value]) {
    world.respond_once(CLAIMS, &json!({"items": before}).to_string());
    world.respond(CLAIMS, 0, &json!({"items": after}).to_string(), "");
}

#[track_caller]
fn comparison(world: &World, exit_code: i32) -> Value {
    world.run(&RESTART).assert_exit(exit_code).json()["comparison"].take()
}

pub(super) fn error_of(run: &Transcript) -> &str {
    &run.stderr[run.stderr.find("error: ").unwrap()..]
}

#[test]
fn says_what_it_has_checked() {
    let run = World::installed().run(&RESTART[..3]).assert_exit(0);
    let summary = "No loss: checked 3 volumes, 37 durable queues and 1,204 messages";
    assert!(run.comparison.contains(summary), "{}", run.comparison);
}

#[test]
fn names_everything_that_is_missing() {
    let world = || {
        let before = idle_contents(&[
            queue_contents("orders", 200),
            queue_contents("mails", 7),
            queue_contents("empty", 0),
        ]);
        let before = with_fields(before, &json!({"vhosts": ["/", "shop"]}));
        let world = changing(&before, &idle_contents(&[queue_contents("mails", 2)]));

        let old = [0, 1, 2].map(|ordinal| claim(ordinal, &json!({"uid": "old"})));
        let terminating = json!({"uid": "old", "deletionTimestamp": "2026-11-22T12:03:00Z"});
        change_claims(&world, &old, &[claim(0, &json!({"uid": "new"})), claim(1, &terminating)]);
        world
    };

    let run = world().run(&["restart", "prodmq", "--yes", "--quiet"]).assert_exit(3);
    assert_eq!(run.stdout, "", "no line suggests success");
    assert_snapshot!(error_of(&run), @"
    error: unexpected data loss during the change
      volume `data-prodmq-0` was replaced by a new one
      volume `data-prodmq-1` will be deleted when its pod stops
      volume `data-prodmq-2` is gone
      virtual host `shop` is gone
      queue `mails` lost 5 of 7 messages
      queue `orders` is gone, along with 200 messages
      queue `empty` is gone
    hint: mqctl doctor prodmq
          # looks for the cause
    see: mqctl explain DATA-LOST
    ");

    assert_eq!(
        comparison(&world(), 3)["missing"],
        json!([
            {"kind": "volume", "name": "data-prodmq-0", "status": "replaced"},
            {"kind": "volume", "name": "data-prodmq-1", "status": "terminating"},
            {"kind": "volume", "name": "data-prodmq-2", "status": "deleted"},
            {"kind": "vhost", "name": "shop"},
            {"kind": "messages", "vhost": "/", "name": "mails", "before": 7, "after": 2},
            {"kind": "queue", "vhost": "/", "name": "orders", "messages": 200},
            {"kind": "queue", "vhost": "/", "name": "empty", "messages": 0},
        ])
    );
}

#[test]
fn the_hint_runs_as_printed() {
    let world = changing(&idle_contents(&[queue_contents("orders", 200)]), &idle_contents(&[]));
    let run = world.run(&RESTART).assert_exit(3);

    let hint = run.hint_with(" doctor ");
    let words = shell_words::split(hint).unwrap();
    let doctor = world.run(&words[1..].iter().map(String::as_str).collect::<Vec<_>>());
    assert!(doctor.stdout.contains("test / rabbitmq / prodmq"), "{doctor}");
}

#[test]
fn traffic_in_other_queues_excuses_no_loss() {
    let traffic = json!({
        "openConnections": 9, "deletedQueues": 50,
        "delivered": 9000, "deliveries": by_queue("busy", 9000),
        "expired": [{"type": "classic", "deadLettered": true, "count": 9000}],
    });
    let before = idle_contents(&[
        queue_contents("emptied", 200),
        queue_contents("gone", 5),
        queue_contents("busy", 900),
    ]);
    let after =
        contents_after_boot(&[queue_contents("emptied", 0), queue_contents("busy", 0)], &traffic);

    let missing = comparison(&changing(&before, &after), 3)["missing"].take();
    let names: Vec<&Value> = missing.as_array().unwrap().iter().map(|lost| &lost["name"]).collect();
    assert_eq!(names, ["emptied", "gone"]);
}

#[test]
fn a_consumer_does_not_excuse_a_backlog_that_was_never_delivered() {
    let before = idle_contents(&[with_fields(
        queue_contents("orders", 0),
        &json!({"counts": [[1_000_000, 1]]}),
    )]);
    let traffic = |delivered: u64| {
        contents_after_boot(
            &[],
            &json!({"openConnections": 1, "deletedQueues": 1, "delivered": delivered}),
        )
    };

    assert_eq!(comparison(&changing(&before, &traffic(20)), 3)["missing"][0]["name"], "orders");
    comparison(&changing(&before, &traffic(1_000_000)), 0);
}

pub(super) fn consumed(name: &str, messages: u64) -> Value {
    with_fields(queue_contents(name, 0), &json!({"counts": [[messages, 1]]}))
}

pub(super) fn delivering(name: &str, count: u64) -> Value {
    json!({"delivered": count, "deliveries": by_queue(name, count)})
}

#[test]
fn ordinary_traffic_is_no_loss() {
    let ttl = |messages| with_fields(queue_contents("q", messages), &json!({"hasTtl": true}));
    let limited = with_fields(queue_contents("q", 10), &json!({"hasLimit": true}));
    let expired = json!({"expired": [{"type": "classic", "deadLettered": false, "count": 45}]});

    for (before, after, counters) in [
        (consumed("q", 50), queue_contents("q", 0), delivering("q", 50)),
        (queue_contents("q", 50), consumed("q", 0), delivering("q", 50)),
        (queue_contents("q", 50), queue_contents("q", 40), delivering("q", 10)),
        // The broker took the count of its last deliveries with it.
        (consumed("q", 9000), consumed("q", 6000), delivering("q", 2000)),
        (ttl(50), ttl(5), expired),
        (queue_contents("q", 50), limited, json!({"overflowed": 40})),
    ] {
        let temporary =
            with_fields(queue_contents("auto-delete", 0), &json!({"isTemporary": true}));
        let world = changing(
            &idle_contents(&[before, temporary]),
            &contents_after_boot(&[after], &counters),
        );

        let comparison = comparison(&world, 0);
        assert_eq!((&comparison["queues"], &comparison["warnings"]), (&json!(1), &json!([])));
    }
}

#[test]
fn names_an_expiring_queue_that_disappeared_without_a_count() {
    let fields = json!({"isTemporary": true, "counts": [null]});
    let before = idle_contents(&[with_fields(queue_contents("session", 0), &fields)]);
    let world = changing(&before, &contents_after_boot(&[], &json!({})));
    assert_eq!(comparison(&world, 0)["inconclusive"][0]["reason"], "unresponsiveBefore");
}

#[test]
fn a_slow_consumer_a_long_ttl_and_a_limit_excuse_no_loss() {
    let orders = |messages| {
        [with_fields(consumed("orders", messages), &json!({"hasTtl": true, "hasLimit": true}))]
    };
    let before = broker_contents(
        &orders(960),
        &with_fields(delivering("orders", 70_000), &json!({"boot": 1})),
    );
    let before = with_fields(before, &json!({"expiries": [[["/", "orders"], 3600]]}));

    let world = changing(&before, &contents_after_boot(&orders(0), &delivering("orders", 1)));
    assert_eq!(comparison(&world, 3)["missing"][0]["before"], 960);
}

#[test]
fn a_job_may_read_and_delete_its_queue_between_two_samples() {
    let jobs = json!({"boot": 1, "openConnections": 1, "deletedQueues": 3, "delivered": 30});
    for (name, messages, exit_code) in [("job.4f", 9, 0), ("job.4f", 900, 3), ("audit", 9, 3)] {
        let before = broker_contents(&[queue_contents(name, messages)], &jobs);
        comparison(&changing(&before, &contents_after_boot(&[], &json!({}))), exit_code);
    }

    for (name, exit_code) in [("job.4f", 0), ("audit", 3)] {
        let uncounted = with_fields(queue_contents(name, 0), &json!({"counts": [null]}));
        comparison(
            &changing(&broker_contents(&[uncounted], &jobs), &contents_after_boot(&[], &json!({}))),
            exit_code,
        );
    }
}

#[test]
fn claims_success_only_for_the_queues_that_it_checked() {
    let line = |others: &[Value]| {
        let all = |messages| {
            [others, &[with_fields(queue_contents("ttl", messages), &json!({"hasTtl": true}))]]
                .concat()
        };
        let world = changing(&idle_contents(&all(50)), &contents_after_boot(&all(0), &json!({})));
        world.run(&RESTART[..5]).assert_exit(0)
    };

    let run = line(&[queue_contents("orders", 7)]);
    assert!(
        run.stderr.contains("Checked 3 volumes, 1 of 2 durable queues and 7 messages"),
        "{run}"
    );
    for run in [run, line(&[])] {
        assert_eq!(run.comparison, "");
        assert!(run.stderr.ends_with("\nNot accounted for: 1 durable queue (`ttl`).\n"), "{run}");
    }
}

fn interrupted(before: &Value, after: &Value) -> World {
    let world = changing(before, after);
    world.run_killed("kill/after", "* delete *pod/prodmq-*", &RESTART);
    world
}

#[test]
fn a_queue_that_shrank_across_an_unwatched_restart_is_unknown() {
    let in_database =
        |contents, id: u64| with_fields(contents, &json!({"database": {"id": id, "boots": {}}}));
    let rerun = |kind: &str, database, exit_code| {
        let reports =
            |messages| [with_fields(queue_contents("reports", messages), &json!({"type": kind}))];
        let before = in_database(idle_contents(&reports(500)), 7);
        let after = in_database(contents_after_boot(&reports(0), &json!({})), database);
        comparison(&interrupted(&before, &after), exit_code)
    };

    let result = rerun("quorum", 7, 0);
    assert_eq!(result["inconclusive"][0]["reason"], "missedRestart");
    assert!(result["warnings"][0].as_str().unwrap().contains("wasn't watching"), "{result}");

    // No consumer explains these.
    rerun("stream", 7, 3);
    rerun("quorum", 8, 3);
}

#[test]
fn a_rerun_reports_a_loss_from_the_interrupted_run_once() {
    let world = interrupted(
        &idle_contents(&[queue_contents("orders", 200)]),
        &idle_contents(&[queue_contents("orders", 0)]),
    );

    // A second interruption must not replace the first baseline.
    world.run_killed("kill/before", "* delete *pod/prodmq-*", &RESTART);
    let run = world.run(&RESTART).assert_exit(3);
    assert!(error_of(&run).contains("journal\n  queue `orders` lost 200 of 200"), "{run}");

    assert_eq!(world.journal()["dataBefore"], Value::Null);
    comparison(&world, 0);
}

#[test]
fn a_rerun_with_nothing_left_to_change_still_checks() {
    let killed = interrupted(&idle_contents(&[queue_contents("orders", 200)]), &idle_contents(&[]));
    let saved = killed.journal()["dataBefore"].take();
    let upgrade = ["upgrade", "prodmq", "--yes", "--timeout", "1s"];

    let world = World::installed();
    world.run(&upgrade).assert_exit(0);
    world.record("dataBefore", &saved);
    world.run(&["plan", "prodmq"]).assert_exit(0);
    world.run(&upgrade).assert_exit(3);
    world.run(&upgrade).assert_exit(0);

    world.record("dataBefore", &with_fields(saved, &json!({"time": "2020-01-01T00:00:00Z"})));
    assert!(world.run(&upgrade).assert_exit(0).stderr.contains("too late"));
}

#[test]
fn a_rerun_accounts_for_deliveries_in_between() {
    let after = contents_after_boot(&[queue_contents("orders", 0)], &delivering("orders", 200));
    let world = interrupted(&idle_contents(&[consumed("orders", 200)]), &after);
    assert_eq!(comparison(&world, 0)["warnings"], json!([]));
}

#[test]
fn the_journal_keeps_the_longest_queues_whatever_their_names() {
    let mut queues: Vec<Value> =
        (0..400).map(|size| queue_contents(&format!("{size:0>250}"), size)).collect();
    queues.push(queue_contents("\u{1b}[2J", 9000));
    let world = interrupted(&idle_contents(&queues), &idle_contents(&queues));

    let saved = world.journal()["dataBefore"].take();
    assert!(saved.to_string().len() < 100_000);
    assert_eq!(saved["queues"][0]["state"]["messages"], 399);
    assert!(comparison(&world, 0)["warnings"][0].as_str().unwrap().contains("has no counts for"));
}

#[test]
fn the_journal_keeps_only_the_consumers_that_its_queues_do_not_show() {
    let consumers =
        json!({"vhosts": ["/", "/", "/"], "names": ["busy", "gone", "late"], "counts": [1, 1, 1]});
    let contents = broker_contents(
        &[consumed("busy", 0), queue_contents("late", 5)],
        &json!({"boot": 1, "consumers": consumers}),
    );

    let saved = interrupted(&contents, &contents).journal()["dataBefore"].take();
    assert_eq!(saved["activity"][0]["consumers"], by_queue("late", 1));
}

#[test]
fn a_forged_baseline_hides_no_loss() {
    let empty = idle_contents(&[queue_contents("orders", 0)]);
    let mut forged = interrupted(&empty, &empty).journal()["dataBefore"].take();
    forged["queues"][0]["pace"] = json!(u64::MAX);

    let world = changing(&idle_contents(&[queue_contents("orders", 200)]), &empty);
    world.record("dataBefore", &forged);
    assert_eq!(comparison(&world, 3)["missing"][0]["before"], 200);
}

#[test]
fn names_queues_that_it_cannot_judge() {
    let reason = |before: &Value, after: &Value| {
        let comparison = comparison(&changing(before, after), 0);
        assert!(comparison["warnings"][0].as_str().unwrap().ends_with(": `q`"), "{comparison}");
        comparison["inconclusive"][0]["reason"].clone()
    };
    let (full, empty) = (idle_contents(&[queue_contents("q", 50)]), [queue_contents("q", 0)]);

    let expired = json!({"expired": [{"type": "classic", "deadLettered": false, "count": 48}]});
    assert_eq!(reason(&full, &contents_after_boot(&empty, &expired)), "possiblyExpired");
    assert_eq!(
        reason(&full, &contents_after_boot(&empty, &json!({"delivered": 50}))),
        "possiblyConsumed"
    );

    let polled = broker_contents(
        &[queue_contents("q", 50)],
        &json!({"boot": 1, "deliveries": by_queue("q", 3)}),
    );
    assert_eq!(reason(&polled, &contents_after_boot(&empty, &json!({}))), "possiblyConsumed");

    let deleted = json!({"openedConnections": 1, "deletedQueues": 1});
    assert_eq!(
        reason(&idle_contents(&empty), &contents_after_boot(&[], &deleted)),
        "probablyDeletedByClient"
    );

    let silent = idle_contents(&[with_fields(queue_contents("q", 0), &json!({"counts": [null]}))]);
    assert_eq!(reason(&full, &silent), "unresponsiveAfter");
    assert_eq!(reason(&silent, &full), "unresponsiveBefore");
}

#[test]
fn a_stream_cannot_shrink_by_being_read() {
    let stream =
        |messages| with_fields(queue_contents("log", messages), &json!({"type": "stream"}));
    let reading = json!({"consumers": by_queue("log", 1)});

    let world =
        changing(&idle_contents(&[stream(50)]), &contents_after_boot(&[stream(0)], &reading));
    assert_eq!(comparison(&world, 3)["missing"][0]["name"], "log");
}

#[test]
fn waits_for_counts_that_lag_after_a_boot() {
    let world = World::installed();
    world.answer_once(READ_CONTENTS, &idle_contents(&[queue_contents("orders", 200)]));
    world.answer_once(READ_CONTENTS, &idle_contents(&[queue_contents("orders", 0)]));
    world.answer(READ_CONTENTS, &idle_contents(&[queue_contents("orders", 200)]));

    let report = world.run(&["restart", "prodmq", "--yes", "-o", "json"]).assert_exit(0).json();
    assert_eq!(report["comparison"]["messages"], 200);
}

#[test]
fn waits_for_a_silent_queue_only_if_all_brokers_are_ready() {
    let full = idle_contents(&[queue_contents("q", 50)]);
    let silent = idle_contents(&[with_fields(queue_contents("q", 0), &json!({"counts": [null]}))]);

    for (is_ready, reason) in [(true, Value::Null), (false, json!("unresponsiveAfter"))] {
        let world = World::installed();
        world.answer_once(READ_CONTENTS, &full);
        world.answer_once(READ_CONTENTS, &silent);
        world.answer(READ_CONTENTS, &full);

        let pods = PODS.map(|pod| objects::pod(pod, &objects::running(is_ready || pod != PODS[2])));
        world.respond(BROKER_PODS, 0, &json!({"items": pods}).to_string(), "");

        let report = world.run(&["restart", "prodmq", "--yes", "-o", "json"]).assert_exit(0).json();
        assert_eq!(report["comparison"]["inconclusive"][0]["reason"], reason);
    }
}

#[test]
fn a_moved_volume_and_an_unbound_claim_are_no_loss() {
    let created = "2026-11-22T08:57:17Z";
    let mut pending = claim(1, &json!({}));
    pending["status"]["phase"] = "Pending".into();

    let world = World::installed();
    change_claims(
        &world,
        &[claim(0, &json!({"uid": "old", "creationTimestamp": created})), pending],
        &[claim(0, &json!({"uid": "new", "annotations": {"mqctl/data-since": created}}))],
    );
    assert_eq!(comparison(&world, 0)["volumes"], 1);
}

#[test]
fn compares_after_a_failed_step() {
    let world = changing(
        &idle_contents(&[queue_contents("orders", 200)]),
        &idle_contents(&[queue_contents("orders", 0)]),
    );
    world.respond("kubectl * delete *pod/prodmq-1*", 1, "", "Error from server: no");

    let report = world.run(&RESTART).assert_exit(3).json();
    assert!(report["failed"]["title"].is_string(), "{report}");
    assert_eq!(report["comparison"]["missing"][0]["name"], "orders");
}

#[test]
fn reports_no_success_above_an_error() {
    let world = World::installed();
    world.respond("kubectl * delete *pod/prodmq-1*", 1, "", "Error from server: no");

    let run = world.run(&RESTART[..5]);
    assert!(run.stderr.contains("error: ") && run.comparison.is_empty(), "{run}");
}

#[test]
fn compares_the_volumes_if_the_brokers_cannot_be_asked() {
    let world = World::installed();
    world.respond(READ_CONTENTS, 1, "", "Error from server (Forbidden): cannot create pods/exec");
    world.respond(CLAIMS, 1, "", "Error from server (Forbidden): cannot list");

    let comparison = comparison(&world, 0);
    assert_eq!((&comparison["volumes"], &comparison["queues"]), (&json!(3), &Value::Null));
    assert!(comparison["warnings"][0].as_str().unwrap().contains("pods/exec"), "{comparison}");
}

#[test]
fn stopping_brokers_without_volumes_loses_their_queues() {
    // The claims exist, so no guard notices that the pods do not use them.
    let world = World::installed();
    let pods = PODS.map(|name| {
        let mut pod = objects::pod(name, &objects::running(true));
        pod["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
        pod
    });
    world.respond_once(BROKER_PODS, &json!({"items": pods}).to_string());

    let run = world.run(&["stop", "prodmq", "--yes", "--confirm", "prodmq", "--timeout", "1s"]);
    assert!(error_of(&run).contains("queue `q1` is gone, along with 1,204 messages"), "{run}");
    run.assert_exit(3);
}
