//! Waiting messages that a broker's stop would lose.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::backlog::{COUNTED_AT, READ_BACKLOG, backlog, delay_backlog, transient_queue};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::messages::{READ_CONTENTS, idle_contents, queue_contents, with_fields};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const RESTART: [&str; 5] = ["restart", "prodmq", "--yes", "--timeout", "1s"];
const CONFIRMED: [&str; 6] = ["restart", "prodmq", "--confirm", "prodmq", "--timeout", "1s"];

/// The backlog is on the broker that restarts last.
fn orders(changes: &Value) -> Value {
    backlog(&json!({"transient": [with_fields(transient_queue("orders", "prodmq-0"), changes)]}))
}

fn with_backlog(answer: &Value) -> World {
    let world = with_doctor_probes(World::installed());
    world.answer(READ_BACKLOG, answer);
    world
}

fn last_line(run: &Transcript) -> &str {
    run.stderr.lines().last().unwrap_or_default()
}

#[test]
fn the_refusal_names_the_queues_and_the_ways_to_lose_nothing() {
    let mut answer = delay_backlog(&json!({}), &json!({}));
    let forged =
        with_fields(transient_queue("a\nerror: forged", "prodmq-2"), &json!({"messages": 7}));
    answer["transient"] = json!([forged, transient_queue("orders", "prodmq-0")]);

    let run = with_backlog(&answer).run(&[&RESTART[..], &["--quiet"]].concat()).assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @r#"
    error: this can lose messages and needs confirmation, but mqctl is not running interactively; nothing was changed
      it would lose 107 transient messages (100 in `orders`, 7 in `a\nerror: forged`)
      it would lose up to 20 delayed messages in `retry`, if they come due while their target is down
    hint: to lose nothing, drain the backlog, publish as persistent to a durable queue, or use a quorum queue; make each delay queue a quorum queue with `dead-letter-strategy: at-least-once` and `overflow: reject-publish`, and its exchange and target durable; if the messages are expendable, add `expendableQueues: ["a\nerror: forged", "orders", "retry"]` to the profile; to convert a queue:
          mqctl definitions export prodmq --file profiles/prodmq.definitions.json
          then: add `"x-queue-type": "quorum"` to its arguments in your applications and in that file, and set `definitions: prodmq.definitions.json` in the profile, then:
          mqctl definitions sync prodmq
    hint: review the plan with --dry-run, then confirm with --confirm prodmq
    see: mqctl explain CONSENT
    "#);
}

#[test]
fn the_name_or_the_profile_accepts_the_loss_and_the_last_line_gives_it() {
    let by_name = with_backlog(&orders(&json!({}))).run(&CONFIRMED);

    let world = with_backlog(&orders(&json!({})));
    world.profile("prodmq", &format!("{PROFILE}expendableQueues: [other]\n"));
    let refused = world.run(&RESTART).assert_exit(64);
    let edit = refused.stderr.split('`').find(|it| it.starts_with("expendableQueues")).unwrap();
    world.profile("prodmq", &format!("{PROFILE}{edit}\n"));

    for run in [by_name, world.run(&RESTART)] {
        let run = run.assert_exit(0);
        assert_eq!(last_line(&run), "Lost as planned: 100 transient messages in `orders`.");
        assert_eq!(run.comparison, "", "nothing says that there was no loss");
    }
}

#[test]
fn nothing_at_risk_costs_one_call_for_the_plan_and_one_for_each_broker() {
    let run = with_backlog(&backlog(&json!({}))).run(&RESTART).assert_exit(0);
    assert_eq!(run.calls.iter().filter(|call| call.fits(READ_BACKLOG)).count(), 4);
}

#[test]
fn consumers_get_a_second_look() {
    let world = with_doctor_probes(World::installed());
    world.answer_once(READ_BACKLOG, &orders(&json!({})));
    assert!(world.run(&RESTART).assert_exit(0).comparison.contains("No loss"));
}

#[test]
fn messages_in_flight_get_a_row_and_are_not_accounted_for() {
    let run = with_backlog(&orders(&json!({"isWaiting": false}))).run(&RESTART).assert_exit(0);
    assert!(run.stderr.contains("Transient ones in flight"), "{run}");
    assert!(last_line(&run).starts_with("Not accounted for: 100 unacknowledged"), "{run}");
}

#[test]
fn a_synchronized_mirror_only_outlasts_a_rolling_restart() {
    let world = with_backlog(&orders(&json!({"mirrors": ["rabbit@prodmq-1"]})));
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(64);
    world.run(&RESTART).assert_exit(0);
}

#[test]
fn delays_that_are_safe_need_no_consent() {
    for (retry, work) in [
        (json!({"firstExpiry": COUNTED_AT + 86_400_000}), json!({})),
        (json!({"isAtMostOnce": false}), json!({})),
        (json!({"isWaiting": false, "consumers": 1}), json!({})),
        (json!({}), json!({"members": ["rabbit@prodmq-1"]})),
    ] {
        with_backlog(&delay_backlog(&retry, &work)).run(&RESTART).assert_exit(0);
    }
}

#[test]
fn a_slow_restart_or_a_route_that_is_not_durable_can_lose_later_delays_too() {
    let stop_all = ["credentials", "rotate", "prodmq", "--cookie", "--dry-run"];
    let tomorrow = json!({"firstExpiry": COUNTED_AT + 86_400_000});
    let transient_exchange = with_fields(tomorrow.clone(), &json!({"hasTransientExchange": true}));

    for (retry, work) in [
        (json!({"firstExpiry": COUNTED_AT + 1_000_000}), json!({})),
        (tomorrow, json!({"isTemporary": true})),
    ] {
        with_backlog(&delay_backlog(&retry, &work)).run(&RESTART).assert_exit(64);
    }

    let world = with_backlog(&delay_backlog(&transient_exchange, &json!({})));
    assert!(world.run(&stop_all).stdout.contains("20 delayed messages in `retry`"));
    world.run(&RESTART).assert_exit(0);
}

#[test]
fn a_pattern_for_a_name_does_not_match_a_virtual_host() {
    let world = with_backlog(&orders(&json!({"queue": ["metrics.eu", "orders"]})));
    for (pattern, code) in [("metrics.*", 64), ("metrics.*/orders", 0)] {
        world.profile("prodmq", &format!("{PROFILE}expendableQueues: ['{pattern}']\n"));
        world.run(&RESTART).assert_exit(code);
    }
}

#[test]
fn a_delay_queue_is_balanced_against_its_target() {
    let restart = |retry: Value, arrived, args: &[&str]| {
        let world = with_backlog(&delay_backlog(&retry, &json!({})));
        let contents = |retry, work| {
            idle_contents(&[queue_contents("retry", retry), queue_contents("work", work)])
        };
        world.answer_once(READ_CONTENTS, &contents(20, 0));
        world.answer(READ_CONTENTS, &contents(0, arrived));
        world.run(args)
    };

    assert!(restart(json!({}), 20, &CONFIRMED).assert_exit(0).comparison.contains("No loss"));
    let planned = restart(json!({}), 13, &CONFIRMED).assert_exit(0);
    assert_eq!(last_line(&planned), "Lost as planned: 7 delayed messages for `work`.");
    let masked = restart(json!({}), 25, &CONFIRMED).assert_exit(0);
    assert_eq!(last_line(&masked), "Not accounted for: 1 durable queue (`retry`).");
    restart(json!({"isAtMostOnce": false}), 13, &RESTART).assert_exit(3);
}

#[test]
fn an_unknown_loss_needs_the_name_but_a_silent_broker_counts_as_down() {
    let denied = "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: User \"ci\" cannot \
                  create resource \"pods/exec\" in API group \"\" in the namespace \"rabbitmq\"";
    let stop = |code, stderr, expendable| {
        let world = with_doctor_probes(World::installed());
        world.profile("prodmq", &format!("{PROFILE}expendableQueues: ['{expendable}']\n"));
        world.respond(READ_BACKLOG, code, "", stderr);
        world.run(&["stop", "prodmq", "--yes"])
    };

    assert!(stop(1, denied, "orders").assert_exit(64).stderr.contains("mqctl could not count"));
    for run in [stop(1, denied, "*"), stop(124, "", "orders")] {
        let run = run.assert_exit(0);
        assert!(run.stderr.contains("Will lose any transient messages, which mqctl"), "{run}");
        assert!(last_line(&run).starts_with("Not accounted for: transient messages"), "{run}");
    }
}

#[test]
fn another_broker_answers_if_the_first_cannot_be_asked() {
    let world = with_doctor_probes(World::installed());
    world.refuse_times(READ_BACKLOG, 1, "badarg");
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn the_suggested_pattern_never_covers_all_queues() {
    let run = with_backlog(&orders(&json!({"queue": ["/", "*"]}))).run(&RESTART).assert_exit(64);
    assert!(run.stderr.contains(r#"expendableQueues: ["?"]"#), "{run}");
}

#[test]
fn unready_brokers_count_as_down_but_their_loss_is_reported() {
    let world = with_backlog(&orders(&json!({})));
    for pod in PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
    }

    let stop = world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    assert!(stop.stderr.contains("Will lose 100 transient messages"), "{stop}");
    assert_eq!(last_line(&stop), "Lost as planned: 100 transient messages in `orders`.");
}
