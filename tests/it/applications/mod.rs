//! `doctor`, `queues list`, `queues show` and `clients`, using a broker response recorded with the
//! drill's clients.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::clients::{
    APPLICATION_PODS, MAILER_POD, TRAFFIC_SAMPLE, with_misbehaving_clients, with_traffic_sample,
};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::DOCTOR;
use crate::harness::objects::PASSWORD;
use crate::harness::world::{PROFILE, World};

const MAILER_ADDRESS: &str = "10.200.2.8";

fn changed(change: impl FnOnce(&mut Value)) -> World {
    let mut sample = serde_json::from_str(TRAFFIC_SAMPLE).unwrap();
    change(&mut sample);
    with_traffic_sample(World::installed(), &sample.to_string())
}

fn queue<'a>(sample: &'a mut Value, name: &str) -> &'a mut Value {
    sample["queues"].as_array_mut().unwrap().iter_mut().find(|it| it["id"][1] == name).unwrap()
}

fn finding(world: &World, code: &str) -> Value {
    world.run(&["doctor", "prodmq", "--only", code, "-o", "json"]).json()["findings"][0].clone()
}

/// The mailer has held its messages for 471 seconds, which is close to this timeout.
fn with_short_timeout(sample: &str) -> String {
    sample.replacen('{', r#"{"consumerTimeout":500000,"#, 1)
}

/// Puts the disk limit this far below the free space. A negative distance raises the alarm.
fn with_disk_room(world: World, bytes: i64) -> World {
    let probe = std::fs::read_to_string(world.path("cluster/probe.prodmq-0")).unwrap();
    let limit = format!(r#""diskLimit":{},"diskFree":"#, 6_600_000_000 - bytes);
    let mut probe = probe.replace(r#""diskFree":"#, &limit);
    if bytes < 0 {
        let alarm = r#""alarms":["{resource_limit,disk,rabbit@prodmq-0}"]"#;
        probe = probe.replace(r#""alarms":[]"#, alarm);
    }
    world.write("cluster/probe.prodmq-0", &probe);
    world
}

/// The log of `emails` uses 188Mi, although its messages need about 3Mi.
fn pinned_log() -> World {
    changed(|sample| {
        sample["disk"] = json!([[["/", "emails"], 188 << 20]]);
        sample["usage"] = json!({"disk": {"quorum": 190 << 20}});
    })
}

#[test]
fn names_each_application_and_calls_the_brokers_healthy() {
    let world = with_misbehaving_clients();
    let run = world.run(&DOCTOR).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout);
    world.run(&["doctor", "prodmq", "--fail-on", "warning"]).assert_exit(4);
}

#[test]
fn masks_a_password_that_was_sent_as_the_username() {
    // The broker reports one attempt during the sample, and has logged an earlier one.
    let sample = TRAFFIC_SAMPLE.replace(
        r#"{"user":"none","address":""},"refused":0"#,
        &format!(r#"{{"user":"{PASSWORD}","address":"10.0.0.8"}},"refused":9"#),
    );
    let world = with_traffic_sample(World::installed(), &sample);
    edit_object(&world, "pod.prodmq-0", |pod| {
        let secret = json!({"secretRef": {"name": "prodmq-mqctl-credentials"}});
        pod["spec"]["containers"][0]["envFrom"] = json!([secret]);
    });
    let stamp = "[pod/prodmq-0/rabbitmq] 2100-01-01 00:00:00.1+00:00 [error] <0.9.0>";
    let log = format!(
        "{stamp} Error on AMQP connection <0.9.0> (10.0.0.7:4000 -> 10.0.0.1:5672, state: starting):\n\
         {stamp} PLAIN login refused: user '{PASSWORD}' - invalid credentials\n"
    );
    world.write("cluster/log.prodmq-0", &log);

    for command in [&["clients", "list", "-o", "json"][..], &["doctor", "prodmq", "-o", "json"]] {
        let run = world.run(command);
        assert!(run.stdout.contains("10.0.0.7") && run.stdout.contains("10.0.0.8"), "{run}");
        assert!(!run.stdout.contains(PASSWORD), "{run}");
    }
}

#[test]
fn prints_the_pages() {
    let world = with_misbehaving_clients();
    let pages = [
        "queues list",
        "queues show prodmq thumbs",
        "clients list",
        "clients list --pods --sample 0s",
    ];
    let pages =
        pages.map(|line| world.run(&line.split(' ').collect::<Vec<_>>()).assert_exit(0).stdout);
    assert_snapshot!(pages.join("\n"));
}

#[test]
fn notes_idle_channels_on_one_connection() {
    let world = changed(|sample| {
        let busy = sample["pending"][1]["channel"].as_str().unwrap().to_owned();
        let channels = &mut sample["connections"]["channels"];
        for number in 0..50 {
            channels[format!("leaked-{number}")] = channels[&busy].clone();
        }
    });
    let page = world.run(&["clients", "list"]).assert_exit(0).stdout;
    assert!(page.contains("50 idle channels"), "{page}");
}

#[test]
fn queue_list_includes_idle_queues_in_json() {
    let world = with_misbehaving_clients();
    // The brokers do the filtering, so check what they're asked for.
    let requests_all = |args: &[&str]| {
        let run = world.run(args).assert_exit(0);
        run.calls.iter().any(|call| call.stdin.contains(r#""queues":"all""#))
    };

    assert!(requests_all(&["queues", "list", "-o", "json"]));
    assert!(!requests_all(&["queues", "list"]));
}

#[test]
fn prints_the_pages_as_json() {
    let world = with_misbehaving_clients();
    for (command, kind) in [
        ("queues list", "QueueList"),
        ("queues show thumbs", "Queue"),
        ("clients list", "ClientList"),
    ] {
        let words: Vec<&str> = command.split(' ').chain(["-o", "json"]).collect();
        assert_eq!(world.run(&words).json()["kind"], kind);
    }
}

#[test]
fn the_profile_exempts_queues_and_exchanges() {
    let world = with_misbehaving_clients();
    let exempt =
        "doctor: {ignoreQueues: ['inv*', readings, payments], ignoreExchanges: [amq.topic]}";
    world.profile("prodmq", &format!("{PROFILE}{exempt}\n"));

    for code in ["NO-CONSUMER", "DROPPED", "UNROUTABLE"] {
        assert_eq!(finding(&world, code), Value::Null);
    }
    assert_eq!(finding(&world, "BACKLOG")["subjects"], json!(["thumbs"]));
}

#[test]
fn spares_a_stream_a_delay_and_a_consumer_that_has_just_begun() {
    let stream = changed(|sample| queue(sample, "invoices")["type"] = json!("stream"));
    assert_eq!(finding(&stream, "NO-CONSUMER"), Value::Null);

    let settings = json!({"message-ttl": 60000, "dead-letter-exchange": "work"});
    let delay = changed(|sample| queue(sample, "invoices")["settings"] = settings);
    assert_eq!(finding(&delay, "NO-CONSUMER"), Value::Null);

    let settings = json!({"message-ttl": 86_400_000, "dead-letter-exchange": "dead"});
    let work = changed(|sample| queue(sample, "invoices")["settings"] = settings);
    assert_eq!(finding(&work, "NO-CONSUMER")["subjects"], json!(["invoices"]));

    let recent = changed(|sample| {
        let pending = sample["pending"].as_array_mut().unwrap().iter_mut();
        for held in pending.flat_map(|channel| channel["held"].as_array_mut().unwrap()) {
            held["newest"] = json!(5);
        }
    });
    assert_eq!(finding(&recent, "UNACKED"), Value::Null);
}

#[test]
fn a_queue_whose_messages_expire_into_a_dead_end_is_no_delay() {
    let expiring_into = |target: &str| {
        let world = changed(|sample| {
            let invoices = queue(sample, "invoices");
            invoices["settings"] = json!({"message-ttl": 60000, "dead-letter-exchange": "x"});
            invoices["deadLetterTargets"] = json!([target]);
        });
        finding(&world, "NO-CONSUMER")["subjects"].take()
    };

    assert_eq!(expiring_into("orders"), Value::Null);
    assert_eq!(expiring_into("orders.dead"), json!(["invoices"]));
    assert_eq!(expiring_into("unused"), json!(["invoices"]));
}

#[test]
fn a_consumer_is_only_watched_until_its_timeout_is_near() {
    let world = changed(|sample| sample["consumerTimeout"] = json!(1_800_000));
    let long_job = finding(&world, "UNACKED");
    assert_eq!(long_job["severity"], "info");
    assert!(!long_job.to_string().contains("clients close"), "{long_job}");
    let watch: Vec<&str> = long_job["steps"][0]["command"].as_str().unwrap().split(' ').collect();
    world.run(&watch[1..]).assert_exit(0).assert_unchanged();

    let world = with_traffic_sample(World::installed(), &with_short_timeout(TRAFFIC_SAMPLE));
    let overdue = finding(&world, "UNACKED");
    assert_eq!(overdue["severity"], "warning");
    assert!(overdue["fix"].as_str().unwrap().starts_with("mqctl clients close"), "{overdue}");
}

#[test]
fn the_timeout_of_a_queue_overrides_that_of_the_broker() {
    let world = changed(|sample| {
        sample["consumerTimeout"] = json!(500_000);
        queue(sample, "emails")["settings"] = json!({"consumer-timeout": 86_400_000});
    });
    assert_eq!(finding(&world, "UNACKED")["severity"], "info");
}

#[test]
fn a_growing_queue_is_a_warning_only_near_an_alarm() {
    for code in ["NO-CONSUMER", "BACKLOG"] {
        // The disk would be full within a day, but the queue has hardly begun to fill it.
        let burst = finding(&with_disk_room(with_misbehaving_clients(), 1 << 30), code);
        assert_eq!(burst["severity"], "info");
        assert!(burst.to_string().contains("the disk alarm will block"), "{burst}");

        let near = finding(&with_disk_room(with_misbehaving_clients(), 10 << 20), code);
        assert_eq!(near["severity"], "warning");
    }
}

#[test]
fn makes_no_forecast_beyond_thirty_days() {
    let has_forecast = |growth: f64| {
        let world = changed(|sample| queue(sample, "invoices")["growth"] = json!(growth));
        finding(&with_disk_room(world, 1 << 30), "NO-CONSUMER").to_string().contains("will block")
    };
    // About 18 and 36 days, respectively.
    assert_eq!([2.0, 1.0].map(has_forecast), [true, false]);
}

#[test]
fn shows_what_a_queue_takes_on_disk() {
    let world = pinned_log();
    let page = world.run(&["queues", "show", "prodmq", "emails"]).assert_exit(0).stdout;
    assert!(page.contains("188Mi; the log goes back"), "{page}");
    assert!(page.contains(&format!("held for 7m 51s by pod shop/{MAILER_POD}")), "{page}");

    let list = world.run(&["queues", "list"]).assert_exit(0).stdout;
    assert!(list.lines().any(|row| row.contains("emails") && row.contains("188Mi")), "{list}");

    let shown = world.run(&["queues", "show", "prodmq", "emails", "-o", "json"]).json();
    assert_eq!(shown["queue"]["diskBytes"], 188 << 20);
}

#[test]
fn a_disk_alarm_names_the_consumer_that_pins_a_log() {
    let alarm = finding(&with_disk_room(pinned_log(), -(50 << 20)), "DISK-ALARM");
    let text = alarm.to_string();
    assert!(text.contains("`emails` uses 188Mi"), "{alarm}");
    assert!(text.contains(&format!("held for 7m 51s by pod shop/{MAILER_POD}")), "{alarm}");

    let close = format!("mqctl clients close prodmq --pod shop/{MAILER_POD} --user=user");
    assert_eq!(alarm["steps"], json!([{"command": close}]));

    let larger = finding(&with_disk_room(pinned_log(), -(500 << 20)), "DISK-ALARM");
    assert!(larger["fix"].as_str().unwrap().contains("won't clear the alarm"), "{larger}");
}

#[test]
fn unacknowledged_messages_do_not_fill_a_queue() {
    let is_full = |ready: u64| {
        let world = changed(|sample| {
            let readings = queue(sample, "readings");
            readings["settings"]["overflow"] = json!("reject-publish");
            readings["counts"] = json!({"ready": ready, "unacked": 60, "consumers": 1});
        });
        world.run(&DOCTOR).stdout.contains("`readings` is full")
    };
    assert_eq!([0, 10].map(is_full), [false, true]);
}

#[test]
fn answers_over_direct_reply_to_are_no_loss() {
    let severity = |version: &str, role: &str, name: &str| {
        let world = changed(|sample| {
            let flows = sample["flows"].as_array_mut().unwrap();
            flows.retain(|flow| flow[0] != "unroutable");
            let sender = flows.iter().find(|flow| flow[0] == role && flow[2][1] == name).unwrap();
            flows.push(json!(["unroutable", sender[1], ["/", ""], [62, 4, 1.0]]));
        });
        let probe = std::fs::read_to_string(world.path("cluster/probe.prodmq-0")).unwrap();
        world.write("cluster/probe.prodmq-0", &probe.replace("4.3.8", version));
        finding(&world, "UNROUTABLE")["severity"].take()
    };

    assert_eq!(severity("4.0.5", "delivered", "emails"), "info");
    assert_eq!(severity("4.3.8", "delivered", "emails"), "warning");
    assert_eq!(severity("4.0.5", "published", "invoices"), "warning");
}

#[test]
fn says_what_it_knows_behind_a_mesh_a_node_and_a_nat() {
    let pods: Value = serde_json::from_str(APPLICATION_PODS).unwrap();
    let node = pods["items"][0]["status"]["hostIP"].as_str().unwrap();

    for (address, words) in
        [("127.0.0.6", "a service mesh"), (node, "through node"), ("203.0.113.7", "NAT")]
    {
        let sample = with_short_timeout(&TRAFFIC_SAMPLE.replace(MAILER_ADDRESS, address));
        let world = with_traffic_sample(World::installed(), &sample);
        let finding = finding(&world, "UNACKED");
        let evidence = finding["evidence"][0].as_str().unwrap();
        assert!(
            evidence.contains(words) && evidence.contains("user `user`, connection `Pika"),
            "{evidence}"
        );

        let fix: Vec<&str> = finding["steps"][0]["command"].as_str().unwrap().split(' ').collect();
        let run = world.run_with(("MQCTL_CONFIRM", "prodmq"), &fix[1..]).assert_exit(0);
        assert_eq!(
            run.changes()[0].input()["clients"],
            json!([{"address": address, "user": "user"}])
        );
    }
}

#[test]
fn does_not_call_a_client_external_if_it_may_not_list_pods() {
    let world = World::installed();
    world.write("cluster/traffic.prodmq-0", TRAFFIC_SAMPLE);
    world.respond("kubectl *get *pods*", 1, "", "Error from server (Forbidden): pods is forbidden");

    let page = world.run(&["clients", "list"]).assert_exit(0).stdout;
    assert!(page.contains("cannot list pods") && !page.contains("outside"), "{page}");
}

#[test]
fn traffic_that_was_not_read_has_not_passed() {
    let world = with_traffic_sample(World::installed(), "{\"queues\": [");
    let page = world.run(&DOCTOR).assert_exit(0).stdout;
    assert!(page.contains("not checked: applications"), "{page}");
    world.run(&["doctor", "prodmq", "--fail-on", "warning", "--only", "LEAK"]).assert_exit(69);
}

#[test]
fn a_list_without_one_broker_is_incomplete() {
    let world = changed(|sample| sample["members"] = json!(["rabbit@prodmq-0", "rabbit@prodmq-1"]));
    world.refuse("kubectl * exec * prodmq-1 *mqctl_traffic:sample*", "the broker is not running");

    let page = world.run(&["queues", "list"]).assert_exit(69).stdout;
    assert!(page.contains("invoices") && page.contains("kubectl exec prodmq-1"), "{page}");
    world.run(&["queues", "show", "prodmq", "elsewhere"]).assert_exit(69);
}

#[test]
fn closing_needs_the_name_and_announces_a_deleted_queue() {
    let world = changed(|sample| queue(sample, "emails")["autoDelete"] = json!(true));
    let close = |flags: &[&str]| world.run(&[&["clients", "close", "prodmq"], flags].concat());

    let refused = close(&["--pod", MAILER_POD, "--yes"]).assert_exit(64);
    refused.assert_unchanged();
    assert!(
        refused.stderr.contains("temporary queue `emails` and its 3,000 messages"),
        "{refused}"
    );
    assert!(refused.stderr.contains("this deletes data"), "{refused}");

    let lossless = with_misbehaving_clients()
        .run(&["clients", "close", "prodmq", "--pod", MAILER_POD, "--yes"]);
    assert!(lossless.assert_exit(64).stderr.contains("this disconnects clients and needs"));

    close(&["--pod", MAILER_POD, "--pod", "typo", "--dry-run"]).assert_exit(64);
    close(&["--confirm", "prodmq"]).assert_exit(64).assert_unchanged();
    close(&["--pod", MAILER_POD, "--user", "x", "--confirm", "prodmq"])
        .assert_exit(64)
        .assert_unchanged();
}

#[test]
fn a_bundle_has_the_same_findings_and_no_other_pods() {
    let world = with_misbehaving_clients();
    world.run(&["doctor", "prodmq", "--bundle", "--file", "evidence.tar.gz"]).assert_exit(0);
    let files = crate::canaries::unpack(&world.path("work/evidence.tar.gz"));
    let page = &files["findings.txt"];
    assert!(page.contains(&format!("held by pod shop/{MAILER_POD}")), "{page}");

    let content: String = files.into_values().collect();
    assert!(!content.contains("shop/mq-0") && !content.contains("pod-template-hash"));
}

#[test]
fn a_name_from_a_client_begins_no_line_and_no_flag() {
    let sample = TRAFFIC_SAMPLE.replace("invoices", r"--yes\nfix: \u001b[2J");
    let world = with_traffic_sample(World::installed(), &sample);

    for command in [&DOCTOR, &["queues", "list"]] {
        let page = world.run(command).stdout;
        assert!(page.contains(r"--yes\nfix: ") && !page.contains('\u{1b}'), "{page}");
    }
    assert!(finding(&world, "NO-CONSUMER")["fix"].as_str().unwrap().contains(" -- $'--yes"));
}

#[test]
fn offers_a_policy_that_keeps_the_settings_of_a_delay_queue() {
    let delay = |consumers: u32| {
        changed(|sample| {
            let policy = json!({"dead-letter-exchange": "work", "message-ttl": 5000});
            sample["queues"].as_array_mut().unwrap().push(json!({
                "id": ["shop", "retry.5s"], "type": "quorum", "settings": policy,
                "counts": {"ready": 3, "unacked": 0, "consumers": consumers},
                "atMostOnce": {"policyPriority": 4, "policyDefinition": policy},
            }));
        })
    };

    let found = finding(&delay(0), "AT-MOST-ONCE");
    assert_eq!(found["severity"], "info");
    assert_snapshot!(found["fix"].as_str().unwrap(), @r#"mqctl ctl prodmq -- set_policy --vhost=shop --apply-to=queues --priority=5 at-least-once.retry.5s '^retry\.5s$' '{"dead-letter-exchange":"work","dead-letter-strategy":"at-least-once","message-ttl":5000,"overflow":"reject-publish"}'"#);
    assert_eq!(finding(&delay(1), "AT-MOST-ONCE"), Value::Null);
}

#[test]
fn lists_when_the_verb_is_left_out() {
    let world = with_traffic_sample(World::installed(), TRAFFIC_SAMPLE);
    for noun in ["queues", "clients"] {
        let listed = world.run(&[noun, "list", "prodmq"]).assert_exit(0);
        assert_eq!(world.run(&[noun, "prodmq"]).assert_exit(0).stdout, listed.stdout);
    }

    let typo = world.run(&["queues", "shwo", "prodmq", "orders"]).assert_exit(64);
    assert!(typo.stderr.contains("show"), "{typo}");
}
