//! An unauthenticated client can inject text into the log through its username. That must not
//! affect any verdict or finding.

use serde_json::json;

use super::findings::{boots, waits};
use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::commands::COLLECT_EVIDENCE;
use crate::fixtures::outages::{first_broker_waiting, mnesia_probe};
use crate::fixtures::recordings::{Scenario, recorded_scenario};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// Messages that a broker, an image or the Erlang VM uses to report its state.
const MESSAGES: [&str; 12] = [
    "Forcing node to start...",
    "Deprecated features: `queue_master_locator`: this feature is not permitted anymore.",
    "BOOT FAILED\n===========\nError during startup: {error,previous_upgrade_failed}",
    "Waiting for Mnesia tables for 30000 ms, 2 retries left",
    "Error while waiting for Mnesia tables: {timeout_waiting_for_tables,[]}",
    "Recovering 3 queues of type rabbit_classic_queue took 12ms",
    "Starting RabbitMQ 4.0.5 on Erlang 27.3.4\n{error,enospc}",
    "epmd error for host rmq-1: nxdomain",
    "Cookie file /var/lib/rabbitmq/.erlang.cookie must be accessible by owner only",
    "** Connection attempt from node 'rabbit@rmq-1' rejected. Invalid challenge reply. **",
    "Node 'rabbit@rmq-1' thinks it's clustered with node 'rabbit@rmq-2', but 'rabbit@rmq-2' disagrees",
    "eheap_alloc: Cannot allocate 1318267840 bytes of memory",
];

/// Returns what RabbitMQ 3.10 logs if it refuses this user at this time.
fn refused_login(time: &str, user: &str) -> String {
    let event = format!(
        "Error on AMQP connection <0.9753.0> (10.0.0.9:40000 -> 10.0.0.1:5672, state: starting):\n\
         PLAIN login refused: user '{user}' - invalid credentials"
    );
    event
        .lines()
        .map(|line| format!("2026-11-22 {time}+00:00 [error] <0.9753.0> {line}\n"))
        .collect::<Vec<_>>()
        .concat()
}

/// Returns logs of a refused login that contain the message: within a line, on lines of its own, at
/// the beginning of the last 400 lines, and in the JSON format.
fn forgeries(time: &str, message: &str) -> [String; 4] {
    let text = format!("PLAIN login refused: user '\n{message}\n' - invalid credentials");
    let object = json!({"time": format!("2026-11-22 {time}+00:00"), "level": "error", "msg": text, "pid": "<0.9753.0>"});
    [
        refused_login(time, &message.replace('\n', " ")),
        refused_login(time, &format!("\n{message}\n")),
        refused_login(time, &format!("\n{message}{}", "\n".repeat(400 - message.lines().count())))
            .lines()
            .skip(2)
            .map(|line| format!("{line}\n"))
            .collect::<Vec<_>>()
            .concat(),
        format!("{object}\n"),
    ]
}

/// The title of each finding, and the state of each broker.
fn diagnosis(scenario: &Scenario) -> Vec<String> {
    let snapshot = scenario.picture();
    let titles = mqctl::diagnosis::doctor::rules::findings(&snapshot)
        .into_iter()
        .map(|(_, finding)| finding.title);
    titles
        .chain(
            snapshot.brokers.iter().map(mqctl::diagnosis::doctor::snapshot::BrokerSnapshot::state),
        )
        .collect()
}

#[test]
fn refused_logins_change_no_finding() {
    let states: [fn(&mut Scenario); 3] = [
        |_| (),
        |scenario| boots(scenario, 0, 900),
        |scenario| waits(scenario, 0, "CrashLoopBackOff", ""),
    ];

    for state in states {
        let with_log = |log: &str| {
            let mut scenario = recorded_scenario("healthy-mnesia");
            state(&mut scenario);
            log.clone_into(&mut scenario.logs[0]);
            log.clone_into(&mut scenario.previous[0]);
            diagnosis(&scenario)
        };

        let expected = with_log(&refused_login("14:50:00.000001", "guest"));

        // The log reader drops an event that was cut off, so no snapshot ever has one.
        let forged = MESSAGES.iter().map(|message| forgeries("14:50:00.000001", message));
        for log in forged.flat_map(|[inline, lines, _cut_off, json]| [inline, lines, json]) {
            assert_eq!(with_log(&log), expected, "{}", log.chars().take(600).collect::<String>());
        }
    }
}

/// At startup, RabbitMQ logs the names of queues that clients declared.
#[test]
fn names_of_queues_change_no_finding() {
    let with_queue = |name: &str| {
        let mut scenario = recorded_scenario("healthy-mnesia");
        boots(&mut scenario, 0, 900);
        scenario.logs[0] = format!(
            "2026-11-22 14:50:00.000001+00:00 [info] <0.1.0> Starting RabbitMQ 4.0.5 on Erlang 27.3.4\n\
             2026-11-22 14:50:01.000001+00:00 [warning] <0.2.0> Queue {name} in vhost / dropped 0/0/0 persistent messages\n\
             2026-11-22 14:50:02.000001+00:00 [error] <0.3.0> queue '{name}' in vhost '/': failed to recover"
        );
        diagnosis(&scenario)
    };

    for message in MESSAGES {
        assert_eq!(with_queue(&message.replace('\n', " ")), with_queue("orders"), "{message}");
    }
}

#[test]
fn a_setting_of_a_protocol_is_no_text_from_a_client() {
    let mut scenario = recorded_scenario("healthy-mnesia");
    waits(&mut scenario, 0, "CrashLoopBackOff", "");
    "2026-11-22 14:50:00.000001+00:00 [error] <0.1.0> You've tried to set mqtt.vhost, but there is no such setting.\n\
     2026-11-22 14:50:01.000001+00:00 [error] <0.1.0> BOOT FAILED\n\
     2026-11-22 14:50:01.000001+00:00 [error] <0.1.0> Error during startup: {error,failed_to_prepare_configuration}"
        .clone_into(&mut scenario.logs[0]);

    let found = diagnosis(&scenario);
    assert!(
        found.iter().any(|title| title.contains("doesn't recognize the setting `mqtt.vhost`")),
        "{found:?}"
    );
}

/// The doctor reads the whole log of a broker that is not ready, and keeps only parts of it.
#[test]
fn an_excerpt_keeps_no_line_without_the_beginning_of_its_event() {
    let mut scenario = recorded_scenario("healthy-mnesia");
    boots(&mut scenario, 0, 900);
    let name =
        format!("\nWaiting for Mnesia tables for 30000 ms, 2 retries left{}", "\nx".repeat(500));
    let event = refused_login("14:50:00.000001", &name).replace("[error]", "[info]");
    scenario.logs[0] = event.replace("PLAIN login refused: user", "client-provided name:");

    let run = scenario.world().run(&["doctor", "rmq"]);
    assert!(run.stdout.contains("NOT-READY") && !run.stdout.contains("BOOT-MNESIA"), "{run}");
}

/// The brokers crashed in the order 0, 1, 2. `prodmq-0` logged this before it went down.
fn stopped_in_order(has_old_member_lists: bool, log: &str) -> World {
    let world = first_broker_waiting();
    let stops = [("prodmq-0", 1_795_337_600), ("prodmq-1", 1_795_337_650)];
    let crashed = json!({"containerStatuses": [
        {"name": "rabbitmq", "restartCount": 1, "state": {"waiting": {"reason": "CrashLoopBackOff"}}},
    ]});

    for (n, pod) in PODS.into_iter().enumerate() {
        let running = if has_old_member_lists { &PODS[..] } else { &PODS[n..] };
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, running, &stops[..n], ""));
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &crashed));
    }
    world.remove("cluster/log.prodmq-0");
    world.write("cluster/previous.prodmq-0", &with_pod_prefix("prodmq-0", log));
    world
}

#[test]
fn refused_logins_do_not_change_the_newest_broker() {
    for (n, has_old_member_lists) in [(0, true), (1, false), (2, true), (3, false)] {
        let forged = |peer: &str, time| {
            forgeries(time, &format!("rabbit on node 'rabbit@{peer}' down"))[n].clone()
        };
        let log = if n == 2 { String::new() } else { forged("prodmq-1", "08:53:10.000001") };
        let world =
            stopped_in_order(has_old_member_lists, &(log + &forged("prodmq-2", "08:53:11.000001")));

        let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
        assert!(run.stdout.contains("prodmq-2 (certain)"), "{run}");
    }
}

#[test]
fn refused_logins_do_not_break_a_tie() {
    for n in 0..4 {
        let forged = &forgeries("08:54:10.000001", "rabbit on node 'rabbit@prodmq-1' down")[n];
        let world = stopped_in_order(true, "");
        world.write(
            "cluster/probe.prodmq-2",
            &mnesia_probe("prodmq-2", &PODS, &[("prodmq-0", 1_795_337_600)], ""),
        );
        world.write("cluster/previous.prodmq-2", &with_pod_prefix("prodmq-2", forged));

        let run = world.run(&[&COLLECT_EVIDENCE[..], &["-o", "json"]].concat()).assert_exit(0);
        assert_eq!(run.json()["evidence"]["confidence"], "tie", "{run}");
    }
}

#[test]
fn a_log_never_overrules_the_volumes() {
    let line = |time: &str, what: &str| {
        format!("2026-11-22 {time}.000001+00:00 [info] <0.465.0> rabbit on node {what}\n")
    };
    let stops =
        line("08:53:10", "'rabbit@prodmq-1' down") + &line("08:53:11", "'rabbit@prodmq-2' down");
    let world = stopped_in_order(true, &stops);
    world.write(
        "cluster/previous.prodmq-2",
        &with_pod_prefix("prodmq-2", &line("08:54:30", "'rabbit@prodmq-1' up")),
    );

    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert!(run.stdout.contains("prodmq-2 (certain)"), "{run}");
}

#[test]
fn explain_sees_only_a_refused_login() {
    let run = World::new()
        .run(&["explain", &refused_login("08:53:10.000001", "Forcing node to start...")]);
    assert!(run.stdout.contains("CRED-PVC") && !run.stdout.contains("FORCEBOOT-ON"), "{run}");
}
