//! `doctor` leads with what's failing now, even if the brokers themselves are fine.

use mqctl::error::code::ErrorCode;
use serde_json::json;

use super::causes::crashed;
use super::findings::{at, boots};
use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::outages::one_pod_without_image;
use crate::fixtures::recordings::{Scenario, recorded_scenario};
use crate::fixtures::releases::healthy_release;
use crate::harness::objects;
use crate::harness::world::World;

const CONNECTION: &str =
    "Error on AMQP connection <0.9.0> (10.0.0.9:4000 -> 10.0.0.1:5672, state: starting):";
const WRONG_PASSWORD: &str = "PLAIN login refused: user 'shop' - invalid credentials";

/// A healthy release whose first broker logged this event at each of these many seconds ago.
fn logging(level: &str, event: &str, ages: &[i64]) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    for (index, age) in ages.iter().enumerate() {
        let time =
            at(&scenario, -age).replace('T', " ").replace('Z', &format!(".{index:03}+00:00"));
        for line in event.lines() {
            scenario.logs[0] += &format!("\n{time} [{level}] <0.9.0> {line}");
        }
    }
    scenario
}

fn refusing(reason: &str, ages: &[i64]) -> Scenario {
    logging("error", &format!("{CONNECTION}\n{reason}"), ages)
}

fn headline(scenario: &Scenario) -> String {
    scenario.page().lines().next().unwrap().to_owned()
}

/// Healthy brokers that keep refusing a Deployment's password, and have a warning for later.
fn refusing_a_worker() -> World {
    let world = healthy_release();
    world.profile("prodmq", &format!("{}backup: {{repository: /backups}}\n", super::PROFILE));
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["creationTimestamp"] = json!("2020-01-01T00:00:00Z");
    });

    let mut pod = objects::named("Pod", "worker-5c8-x2k");
    pod["metadata"]["namespace"] = json!("shop");
    pod["metadata"]["labels"] = json!({"pod-template-hash": "5c8"});
    pod["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": "worker-5c8"}]);
    pod["status"] = json!({"phase": "Running", "podIPs": [{"ip": "10.0.0.9"}]});
    world.object("pod.worker", &pod);

    // The long gaps keep the refusals current, however slowly the test runs.
    let mut log = String::new();
    for age in [300, 150, 0] {
        let time = jiff::Timestamp::now() - jiff::SignedDuration::from_secs(age);
        let stamp = format!("{} [error] <0.9.0>", time.strftime("%F %T.1+00:00"));
        log += &format!("{stamp} {CONNECTION}\n{stamp} {WRONG_PASSWORD}\n");
    }
    world.write("cluster/log.prodmq-0", &with_pod_prefix("prodmq-0", &log));
    world
}

#[test]
fn the_headline_names_a_refused_application_but_the_exit_code_ignores_it() {
    let world = refusing_a_worker();
    let run = world.run(&DOCTOR).assert_exit(0);
    insta::assert_snapshot!(run.stdout, @"
    test / rabbitmq / prodmq     up, but refusing Deployment shop/worker · 1 warning · 3 of 3 brokers running

      × LOGIN-REFUSED  Deployment shop/worker cannot log in
          attempted by pod shop/worker-5c8-x2k of Deployment shop/worker, user `shop`
          3 refused logins recently; 0 across all clients since the brokers started
          fix:   correct the application's username or password
          then:  mqctl clients list prodmq
          see:   mqctl explain LOGIN-REFUSED

    1 finding for later: BACKUP (use -v for details)
    ");

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    let refused = json!([{"effect": "refused", "applications": ["Deployment shop/worker"]}]);
    assert_eq!((&report["healthy"], &report["failingClients"]), (&json!(true), &refused));
    assert_eq!(report["findings"][0]["failingNow"], true);
    assert_eq!(report["findings"][1]["failingNow"], false);

    let verbose = world.run(&["doctor", "prodmq", "-v"]).stdout;
    assert!(verbose.contains("‼ BACKUP") && !verbose.contains("for later"), "{verbose}");
}

#[test]
fn reads_the_refusals_of_a_broker_that_logs_to_a_file() {
    let world = refusing_a_worker();
    let console = std::fs::read_to_string(world.path("cluster/log.prodmq-0")).unwrap();
    let file = console.replace("[pod/prodmq-0/rabbitmq] ", "");
    world.write("cluster/log-file.prodmq-0", &file);
    world.write(
        "cluster/log.prodmq-0",
        &with_pod_prefix("prodmq-0", "  Logs: /var/log/rabbitmq/a.log"),
    );

    let run = world.run(&DOCTOR).assert_exit(0);
    assert!(run.stdout.contains("up, but refusing Deployment shop/worker"), "{run}");
}

#[test]
fn a_secret_that_is_also_the_name_of_a_pod_does_not_hide_its_log() {
    let world = refusing_a_worker();
    edit_object(&world, "secret.prodmq-mqctl-credentials", |secret| {
        secret["data"]["password"] = json!("cHJvZG1xLTA=");
    });
    let run = world.run(&DOCTOR);
    assert!(run.stdout.contains("Deployment shop/worker cannot log in"), "{run}");
}

#[test]
fn unknown_refusals_count_together_even_if_their_names_differ() {
    let mut scenario = refusing("a plugin dislikes client 'NAME'", &[12, 7, 2]);
    for name in ["red", "green", "blue"] {
        scenario.logs[0] = scenario.logs[0].replacen("'NAME'", &format!("'{name}'"), 1);
    }
    assert!(headline(&scenario).contains("up, but refusing"));
}

#[test]
fn unknown_refusals_end_with_the_outage_that_caused_them() {
    for (ready_for, is_failing) in [(20, true), (1, false)] {
        let mut scenario = refusing("a plugin is unavailable", &[12, 7, 2]);
        let time = at(&scenario, -ready_for);
        scenario.pod(1)["status"]["conditions"] =
            json!([{"type": "Ready", "status": "True", "lastTransitionTime": time}]);

        let page = scenario.page();
        assert_eq!(page.contains("keep turning clients away"), is_failing, "{page}");
    }
}

#[test]
fn a_typo_or_a_refusal_that_has_stopped_is_not_a_failure() {
    for (ages, is_failing) in [
        (&[2][..], false),
        (&[12, 7, 2], true),
        (&[112, 107, 102], false),
        // A connection pool, and a client that never pauses.
        (&[2; 5], false),
        (&[2; 40], true),
        // A crash loop.
        (&[400, 320, 160], true),
    ] {
        let headline = headline(&refusing(WRONG_PASSWORD, ages));
        assert_eq!(headline.contains("up, but refusing clients"), is_failing, "{ages:?}");
        assert_eq!(headline.contains("healthy"), !is_failing, "{ages:?}");
    }
}

/// The report for a client that keeps getting refused by brokers that list their names.
fn page_with_names(reason: &str) -> String {
    let names = json!({
        "users": ["orders", "user", "\u{1b}[2J"],
        "vhosts": ["/", "shop"],
        "exchangeTypes": ["direct", "topic"],
        "plugins": ["rabbitmq_random_exchange"],
    });
    let mut scenario = refusing(reason, &[12, 7, 2]);
    scenario.answers("asked {", &format!("asked {{\"names\":{names},"));
    scenario.page().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn says_whether_a_refused_name_exists() {
    let login = |user: &str| WRONG_PASSWORD.replace("shop", user);
    let declare = |kind: &str| format!("unknown exchange type '{kind}'");

    for (reason, evidence, fix) in [
        (login("shop"), "no user `shop`; it has `orders`, `user` ", "add `USER` to `users`"),
        (login("order"), "no user `order`; the closest is `orders`", "application's username then"),
        (login("orders"), "has the user `orders`", "correct the application's password"),
        ("vhost /shop not found".to_owned(), "the closest is `shop`", "correct the URL"),
        ("vhost shop not found".to_owned(), "virtual host `shop` now", "restart the application"),
        (declare("topics"), "the closest is `topic`", "spelled correctly"),
        (declare("x-random"), "the image has the plugin", "enable the plugin `rabbitmq_random"),
        (
            declare("x-delayed-message"),
            "the image has no plugin `rabbitmq_delayed_message_exchange`",
            "docs/community-plugins.md",
        ),
    ] {
        let page = page_with_names(&reason);
        assert!(page.contains(evidence) && page.contains(fix), "{reason}: {page}");
    }
}

#[test]
fn concludes_nothing_from_a_masked_or_hostile_name() {
    for user in ["${MASKED}", "x`; run `rm -r ~", &"a".repeat(200)] {
        let page = page_with_names(&WRONG_PASSWORD.replace("shop", user));
        assert!(page.contains("username or password") && !page.contains("no user"), "{page}");
    }
}

#[test]
fn health_checks_and_restarts_are_not_failures() {
    for reason in [
        "{handshake_timeout,handshake}",
        "{bad_header,<<\"GET /met\">>}",
        "operation none caused a connection exception connection_forced: \"broker forced connection closure\"",
    ] {
        assert!(headline(&refusing(reason, &[12, 7, 2])).contains("healthy"), "{reason}");
    }
}

#[test]
fn failed_tls_handshakes_are_explained() {
    let alert = "TLS server: In state certify received CLIENT ALERT: Fatal - Unknown CA";
    let mut scenario = logging("notice", alert, &[12, 7, 2]);
    scenario.answers("asked {", r#"asked {"listeners":{"authorityFile":"/tls/ca.crt"},"#);

    let page = scenario.page();
    for words in
        ["up, but refusing", "× CERTIFICATE  TLS handshakes fail", "/tls/ca.crt > rabbitmq-ca.crt"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
}

#[test]
fn one_event_is_one_finding() {
    let mut scenario = refusing("delivery acknowledgement on channel 1 timed out.", &[2]);
    let time = at(&scenario, -3).replace('T', " ").replace('Z', ".1+00:00");
    scenario.logs[0] +=
        &format!("\n{time} [warning] <0.8.0> Consumer 'a' on channel 1 has timed out waiting");

    assert_eq!(scenario.codes(), [ErrorCode::ClientRefused]);
    assert!(headline(&scenario).contains("disconnecting clients"));
}

#[test]
fn an_unknown_refusal_gets_a_guess_but_no_fix() {
    let page = refusing("no access to this vhost, says a plugin", &[12, 7, 2]).page();
    for words in ["up, but refusing", "a guess, from the wording alone: the broker refused access"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }

    let fixes: Vec<&str> = page.lines().filter(|line| line.contains("fix:")).collect();
    assert!(matches!(fixes[..], [only] if only.contains("mqctl logs")), "{page}");
}

#[test]
fn the_whole_catalog_is_tried_before_an_error_is_called_unknown() {
    let running = logging("error", "cannot write the index: {error,eio}", &[12, 7, 2]);
    let stopped = crashed("BOOT FAILED\n===========\nError during startup: {error,eio}");

    for page in [running.page(), stopped.page()] {
        assert!(page.contains("a guess, from the wording alone: reading or writing"), "{page}");
        assert!(!page.contains("doesn't recognize"), "{page}");
    }
}

#[test]
fn a_probe_that_fails_after_the_boot_is_an_error_at_once() {
    let mut scenario = logging("info", "Server startup complete; 3 plugins started.", &[50]);
    scenario.answers("\"uptime\":", "\"uptime\":60,\"earlier\":");
    scenario.pod(0)["status"]["containerStatuses"][0]["ready"] = json!(false);
    let time = at(&scenario, -5);
    scenario.objects.push(json!({
        "kind": "Event", "type": "Warning", "reason": "Unhealthy", "lastTimestamp": time,
        "involvedObject": {"kind": "Pod", "name": "rmq-0"},
        "message": "Readiness probe failed: command timed out: \"ping\" timed out after 1s",
    }));

    let page = scenario.page();
    assert!(page.contains("× NOT-READY  rmq-0 is running but gets no clients"), "{page}");
    assert!(!page.contains("Next:"), "{page}");
}

#[test]
fn an_observed_cause_comes_before_an_interrupted_recovery() {
    let world = one_pod_without_image();
    world.record_recovery("together");

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    assert_eq!([0, 1].map(|index| &report["findings"][index]["code"]), ["IMG", "RECOVERY"]);
}

/// One broker that has been silent for minutes, with these feature flags on its volume.
fn stuck_alone(flags: &str) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.replicas = 1;
    scenario.object("StatefulSet", "rmq")["spec"]["replicas"] = json!(1);
    scenario.gone(1);
    scenario.gone(2);

    boots(&mut scenario, 0, 400);
    "exit:timeout_waiting_for_leader".clone_into(&mut scenario.logs[0]);
    scenario.probes[0] = format!(
        "@@ id\npod=rmq-0 node=rabbit@rmq-0 now=1\n@@ flags\n[{flags}].\n@@ times\n1 rabbit_serial\n@@ end\n"
    );
    scenario
}

#[test]
fn a_single_broker_is_not_waiting_for_peers() {
    assert_eq!(stuck_alone("khepri_db").codes(), [ErrorCode::NotReady]);
}

#[test]
fn data_from_a_newer_version_is_the_cause_and_no_recovery_helps() {
    let mut scenario = stuck_alone("khepri_db,'rabbitmq_4.0.0','rabbitmq_4.2.0'");
    let template = &mut scenario.object("StatefulSet", "rmq")["spec"]["template"];
    template["spec"]["containers"][0]["image"] = json!("rabbitmq:4.0.5-management");

    let page = scenario.page();
    assert!(
        page.contains("× VERSION-STEP  rmq-0 is on RabbitMQ 4.0, which can't read data from 4.2"),
        "{page}"
    );

    let run = scenario.world().run(&["recover", "rmq", "--strategy", "auto", "--yes"]);
    assert!(run.stderr.contains("no recovery strategy applies"), "{run}");
    assert!(run.stderr.contains("4.2 or later") && !run.stderr.contains("rebuild"), "{run}");
}
