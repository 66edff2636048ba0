//! The catalog, applied to RabbitMQ 3.10.8 and 4.2.5 logs about damaged files and refused clients.

use mqctl::error::code::ErrorCode;
use mqctl::system::timestamp::Timestamp;
use serde_json::{Value, json};

use super::causes::crashed;
use super::findings::at;
use crate::fixtures::brokers::{forgotten_queue, recorded_log, with_pod_prefix};
use crate::fixtures::recordings::{Scenario, recorded_scenario};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

#[test]
fn names_the_damaged_file() {
    for (name, file) in [
        ("quorum-wal", "quorum/*/*.wal"),
        ("coordination-wal", "coordination/*/*.wal"),
        ("segment", "/0000000000000001.segment"),
        ("meta-dets", "/meta.dets"),
        ("schema", "/schema.DAT"),
        ("cluster-nodes", "cluster_nodes.config"),
        ("feature-flags", "*-feature_flags"),
    ] {
        let page = crashed(&recorded_log(name)).page();
        let title = page.lines().find(|line| line.contains("× DAMAGED-DATA  rmq-2"));
        assert!(title.is_some_and(|title| title.contains(file)), "{name}: {page}");
    }
}

/// A healthy release in which one broker logged these lines as a single error a minute ago.
pub fn with_error(lines: &str) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    let time = at(&scenario, -60).replace('T', " ").replace('Z', ".1+00:00");
    for line in lines.lines() {
        scenario.logs[0] += &format!("\n{time} [error] <0.9.0> {line}");
    }
    scenario
}

#[test]
fn reports_refused_clients_for_ten_minutes() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.logs[0] = recorded_log("refused-clients");
    scenario.now = Timestamp::read("2026-12-28T00:30:00Z").unwrap();

    let page = scenario.page();
    for words in [
        "‼ CLIENT-REFUSED  clients are publishing messages over the limit of 16777216 bytes",
        "1 time in the last 10 minutes, most recently by user `guest`",
        "clients are using `x-max-priority`",
        "a frame size that RabbitMQ 4.1 and later reject",
        "i CRED-PVC",
    ] {
        assert!(page.contains(words), "{words}: {page}");
    }

    scenario.now.0 += 600;
    assert!(!scenario.page().contains("CLIENT-REFUSED"), "{}", scenario.page());
}

#[test]
fn names_of_clients_forge_no_refusal() {
    let reason = "message size 9 is larger than max size 8";
    let heading = "Error on AMQP connection <0.9.0> (10.0.0.9:4000 -> 10.0.0.1:5672";
    let real = with_error(&format!("{heading}, state: running):\n{reason}"));
    assert_eq!(real.codes(), [ErrorCode::ClientRefused]);

    for forged in [
        format!("{heading}, state: starting):\nPLAIN login refused: user '{reason}' - invalid"),
        format!("{heading} - name):\n{reason}, state: starting):\nPLAIN login refused"),
        format!("{heading} - name\nRestarting crashed queue, state: starting):\nrefused"),
    ] {
        assert_eq!(with_error(&forged).codes(), [], "{forged}");
    }
}

#[test]
fn the_name_of_a_queue_forges_no_loss() {
    let report = |queue: &str, dropped: u32| {
        with_error(&format!(
            "Queue {queue} in vhost / dropped {dropped}/0/0 persistent messages and 0 transient \
             messages after unclean shutdown"
        ))
    };
    assert_eq!(report("q", 5).codes(), [ErrorCode::DataLost]);

    let name = "q in vhost / dropped 5/0/0 persistent messages and 0 transient messages after \
        unclean shutdown";
    assert!(!report(name, 0).codes().contains(&ErrorCode::DataLost));
}

#[test]
fn a_virtual_host_that_runs_again_is_no_finding() {
    assert_eq!(with_error("Unable to recover vhost <<\"/\">> data. Reason badarg").codes(), []);
    let crash = with_error("Restarting crashed queue 'c' in vhost '/'.");
    assert_eq!(crash.codes(), [ErrorCode::BrokerWarning]);
}

#[test]
fn reports_data_that_a_start_has_dropped_unless_peers_have_it() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.logs[0] += &format!("\n{}", recorded_log("dropped-data"));
    assert_eq!(scenario.codes(), [ErrorCode::DataLost]);
    assert!(scenario.page().contains("a classic queue dropped persistent messages"));

    scenario.replicas = 1;
    scenario.object("StatefulSet", "rmq")["spec"]["replicas"] = json!(1);
    scenario.gone(1);
    scenario.gone(2);
    let page = scenario.page();
    for words in
        ["the metadata store or", "table rabbit_user_permission", "a quorum queue started empty"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
}

#[test]
fn reports_a_quorum_queue_that_most_brokers_started_without() {
    let codes = |second_queue: &str, seconds_later: i64| {
        let mut scenario = recorded_scenario("healthy-khepri");
        for (broker, queue, age) in [(1, "a", 300), (2, second_queue, 300 - seconds_later)] {
            let line = forgotten_queue(&at(&scenario, -age), queue);
            scenario.logs[broker] += &format!("\n{line}");
        }
        scenario.codes()
    };

    assert_eq!(codes("a", 2), [ErrorCode::DataLost]);
    assert_eq!(codes("b", 2), [], "each queue still has a majority");
    assert_eq!(codes("a", 120), [], "the first broker had time to catch up");
}

/// Installs a release whose last broker logs this on two startup attempts.
fn install_with_two_starts(log: &str) -> Transcript {
    let pod = |started: &str| -> Value {
        let state = json!({"terminated": {"exitCode": 1, "startedAt": started}});
        let status = json!({"containerStatuses": [{"name": "rabbitmq", "state": state}]});
        objects::pod("prodmq-2", &status)
    };

    let world = World::with_secrets();
    world.chart("statefulset.prodmq", &objects::stateful_set(2, "DIGEST"));
    world.chart("pod.prodmq-2", &pod("2026-01-01T00:00:30Z"));
    world.write("cluster/log.prodmq-2", &with_pod_prefix("prodmq-2", log));
    let first = json!({"kind": "List", "items": [pod("2026-01-01T00:00:00Z")]});
    world.respond_once(
        "kubectl * get pods --selector app.kubernetes.io/instance=prodmq *",
        &first.to_string(),
    );
    world.run(&["install", "prodmq", "--yes", "--timeout", "6s"]).assert_exit(75)
}

#[test]
fn the_second_equal_failure_ends_a_wait() {
    let run = install_with_two_starts(&recorded_log("quorum-wal"));
    let error =
        "`prodmq-2` failed to start twice with the same error: its quorum queue write-ahead log";
    assert!(run.stderr.contains(error) && run.stderr.contains("explain DAMAGED-DATA"), "{run}");
}

#[test]
fn a_failure_that_a_peer_can_end_does_not_end_a_wait() {
    let run = install_with_two_starts("BOOT FAILED\n===========\nexit:timeout_waiting_for_leader");
    assert!(run.stderr.contains("timed out after"), "{run}");
    assert!(run.stderr.contains("| log: exit:timeout_waiting_for_leader"), "{run}");
}
