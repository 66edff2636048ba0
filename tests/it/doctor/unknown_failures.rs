//! What `doctor` shows about failures that aren't in its catalog.

use serde_json::{Value, json};

use super::causes::crashed;
use super::findings::{at, boots};
use crate::fixtures::brokers::{recorded_log, with_pod_prefix};
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::cluster::{edit_object, now_as_rfc3339};
use crate::fixtures::recordings::recorded_scenario;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects;
use crate::harness::world::World;

#[test]
fn the_symptoms_include_the_decisive_line_of_real_logs() {
    for (name, words) in [
        ("quorum-wal", "wal_checksum_validation_failure"),
        ("coordination-wal", "unknown_wal_file_format"),
        ("segment", "0000000000000001.segment"),
        ("meta-dets", "format_8_no_longer_supported"),
        ("schema", "Cannot read schema"),
        ("cluster-nodes", "corrupt_cluster_status_files"),
        ("feature-flags", "read_enabled_feature_flags_list"),
    ] {
        let report =
            crashed(&recorded_log(name)).world().run(&["doctor", "rmq", "-o", "json"]).json();
        let symptoms = report["nodes"][2]["symptoms"].to_string();
        assert!(symptoms.contains(words) && symptoms.len() < 3000, "{name}: {symptoms}");
    }
}

#[test]
fn a_log_in_a_newer_format_is_not_called_damaged() {
    let log = recorded_log("coordination-wal").replace("<<0,0,0,0>>,0", r#"<<"RAWA">>,2"#);
    let run = crashed(&log).world().run(&["doctor", "rmq"]);
    assert!(run.stdout.contains("has a newer format") && !run.stdout.contains("damaged"), "{run}");
}

#[test]
fn the_answer_is_the_same_throughout_a_crash_loop() {
    const LOG: &str = "BOOT FAILED\n===========\nError during startup: {error,unheard_of}";

    for (is_up, is_ready) in [(false, false), (true, false), (true, true)] {
        let mut scenario = crashed(LOG);
        if is_up {
            boots(&mut scenario, 2, 3);
            LOG.clone_into(&mut scenario.previous[2]);
        }

        let [start, end] = [-20, -15].map(|seconds| at(&scenario, seconds));
        let pod = scenario.pod(2);
        pod["spec"]["containers"][0]["readinessProbe"] = Value::Null;
        let status = &mut pod["status"]["containerStatuses"][0];
        status["ready"] = json!(is_ready);
        status["restartCount"] = json!(1);
        status["lastState"] =
            json!({"terminated": {"exitCode": 1, "startedAt": start, "finishedAt": end}});

        let page = scenario.page();
        for words in ["doesn't recognize the cause", "last exit: code 1 after 5 s", "unheard_of"] {
            assert_eq!(page.matches(words).count(), 1, "{words}: {page}");
        }
        assert!(!page.contains("checks passed"), "{page}");
    }
}

#[test]
fn shows_a_failing_broker_while_another_process_holds_the_lock() {
    for restarts in [0, 3] {
        let mut scenario = crashed("BOOT FAILED\n===========\nError during startup: {error,novel}");
        scenario.lease = objects::foreign_lease(3600);
        scenario.lease["metadata"]["name"] = json!("rmq-mqctl");
        let created = at(&scenario, -20);
        scenario.pod(2)["metadata"]["creationTimestamp"] = json!(created);
        scenario.pod(2)["status"]["containerStatuses"][0]["restartCount"] = json!(restarts);

        let page = scenario.page();
        assert!(page.contains("LOCKED") && page.contains("novel"), "{page}");
        assert!(page.contains("× NOT-READY") && !page.contains("in progress"), "{page}");
    }
}

#[test]
fn shows_the_events_of_a_broker_that_is_still_starting() {
    let mut scenario = recorded_scenario("healthy-khepri");
    boots(&mut scenario, 2, 30);
    let time = at(&scenario, -5);
    scenario.objects.push(json!({
        "kind": "Event", "type": "Warning", "reason": "Unhealthy", "count": 33,
        "involvedObject": {"kind": "Pod", "name": "rmq-2"}, "lastTimestamp": time,
        "message": "Readiness probe failed: command timed out",
    }));

    let page = scenario.page();
    assert!(page.contains("command timed out (33 times)"), "{page}");
}

#[test]
fn mentions_an_error_of_a_running_broker_only_if_it_repeats() {
    let mut scenario = recorded_scenario("healthy-khepri");
    for times in 1..=3 {
        let time = at(&scenario, times - 60).replace('T', " ").replace('Z', ".1+00:00");
        scenario.logs[0] += &format!("\n{time} [error] <0.9.0> the flux is off by {times}");

        let page = scenario.page();
        assert_eq!(page.contains("the flux is off"), times == 3, "{page}");
        assert_eq!(page.contains("checks passed"), times < 3, "{page}");
        assert_eq!(scenario.codes(), []);
    }
}

/// Plain manifests, whose last broker keeps exiting with this log.
pub(super) fn failing(log: &str) -> World {
    let world = unmanaged_release();
    keep_exiting(&world, log);
    world
}

fn keep_exiting(world: &World, log: &str) {
    let status = json!({"containerStatuses": [{
        "name": "rabbitmq", "restartCount": 3, "state": {"terminated": {"exitCode": 1}},
    }]});
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &status));
    world.write("cluster/probe.prodmq-2", "");
    world.write("cluster/log.prodmq-2", &with_pod_prefix("prodmq-2", log));
}

#[test]
fn a_container_that_exits_before_the_probe_is_not_a_failed_read() {
    let world = failing("no luck");
    edit_object(&world, "pod.prodmq-2", |pod| {
        pod["status"]["containerStatuses"][0]["state"] = json!({"running": {}});
    });
    let error = "error: unable to upgrade connection: container not found (\"rabbitmq\")";
    world.respond("kubectl * exec *prodmq-2 *", 1, "", error);

    let run = world.run(&["doctor"]).assert_exit(4);
    assert!(!run.stdout.contains("container not found"), "{run}");
}

#[test]
fn quotes_the_cited_line_but_no_secret() {
    for (line, quoted) in [("heartbeat =", "heartbeat ="), ("default_pass Canary1", "default_pass")]
    {
        let world = failing("Syntax error in /etc/a.conf after line 2 column 1\nAPI_TOKEN=Canary2");
        edit_object(&world, "pod.prodmq-2", |pod| {
            pod["spec"]["volumes"] = json!([{"name": "conf", "configMap": {"name": "conf"}}]);
        });
        let mut conf = objects::named("ConfigMap", "conf");
        conf["data"] = json!({"a.conf": format!("log.console = true\n{line}\n")});
        world.object("configmap.conf", &conf);

        let run = world.run(&["doctor"]).assert_exit(4);
        assert!(run.stdout.contains(&format!("configmap/conf, a.conf line 2: {quoted}")), "{run}");
        assert!(!run.stdout.contains("Canary"), "{run}");
    }
}

#[test]
fn a_value_from_a_secret_is_masked_under_any_key() {
    let log = "Error: You've tried to set ldap.pasword, but there is no setting with that name.\n\
               Error: Canary-token cannot be converted; syntax error before: \"Canary46\"";
    let world = failing(log);
    edit_object(&world, "pod.prodmq-2", |pod| {
        pod["spec"]["volumes"] = json!([{"name": "conf", "secret": {"secretName": "conf"}}]);
    });
    let mut secret = objects::named("Secret", "conf");
    secret["data"] = json!({
        "rabbitmq.conf": objects::base64("ldap.pasword = Canary42\n"),
        "advanced.config": objects::base64(r#"[{rabbit, [{password "Canary46"}]}]."#),
        "EXT": objects::base64("Canary-token"),
    });
    world.object("secret.conf", &secret);

    let page = world.run(&["doctor"]).assert_exit(4).stdout;
    assert!(
        page.contains("line 1: ldap.pasword = ") && page.contains("cannot be converted"),
        "{page}"
    );
    assert!(!page.contains("Canary"), "{page}");
}

#[test]
fn shows_the_last_rollout_and_undoes_it_unless_it_is_old_or_changed_the_version() {
    let after_rollout = |old_image: &str, time: &str| {
        let world = failing("no luck");
        let mut new = Value::Null;
        edit_object(&world, "statefulset.prodmq", |set| {
            set["metadata"]["generation"] = json!(2);
            set["spec"]["template"]["spec"]["serviceAccountName"] = json!("mq-prod");
            new = set["spec"]["template"].clone();
        });
        let mut old = new.clone();
        old["spec"]["serviceAccountName"] = json!("mq");
        old["spec"]["containers"][1]["image"] = json!(old_image);
        old["spec"]["containers"][1]["env"][1]["value"] = json!("Canary0123456789");

        let items = [(7, old), (8, new)].map(|(number, template)| {
            json!({
                "kind": "ControllerRevision", "revision": number,
                "metadata": {"creationTimestamp": time, "labels": {"role": "bus"}, "ownerReferences": [{"name": "prodmq"}]},
                "data": {"spec": {"template": template}},
            })
        });
        let list = json!({"kind": "List", "items": items}).to_string();
        world.respond("kubectl * get controllerrevisions *", 0, &list, "");
        world.run(&["doctor"]).assert_exit(4).stdout
    };

    for (image, is_safe) in [("rabbitmq:4.3.8", true), ("rabbitmq:4.2.5", false)] {
        let page = after_rollout(image, &now_as_rfc3339());
        assert!(page.contains("mq → mq-prod") && !page.contains("Canary"), "{page}");
        assert_eq!(page.contains("--to-revision 7"), is_safe, "{page}");
    }

    let page = after_rollout("rabbitmq:4.3.8", "2020-01-01T00:00:00Z");
    assert!(page.contains("mq → mq-prod") && !page.contains("--to-revision"), "{page}");
}

/// The report after a Helm upgrade. `edit` gets the previous revision's StatefulSet and Secret.
fn after_helm_upgrade(edit: impl FnOnce(&mut Value, &mut Value)) -> String {
    after_helm("Upgrade complete", edit)
}

fn after_helm(description: &str, edit: impl FnOnce(&mut Value, &mut Value)) -> String {
    let world = failing("no luck");
    std::os::unix::fs::symlink(world.path("bin/kubectl"), world.path("bin/helm")).unwrap();

    let mut set = Value::Null;
    edit_object(&world, "statefulset.prodmq", |live| {
        live["metadata"]["annotations"] = json!({"meta.helm.sh/release-name": "prodmq"});
        set = live.clone();
    });
    let mut secret = objects::named("Secret", "login");
    secret["stringData"] = json!({"word": "CanaryNew"});
    let (mut old_set, mut old_secret) = (set.clone(), secret.clone());
    edit(&mut old_set, &mut old_secret);

    let revisions = [("1", "superseded", old_set, old_secret), ("2", "deployed", set, secret)];
    let items = revisions.map(|(number, status, set, secret)| {
        let record = json!({
            "name": "prodmq", "info": {"status": status, "last_deployed": now_as_rfc3339(), "description": description},
            "chart": {"metadata": {"name": "shop", "version": "1.2.0"}},
            "config": {"edition": number, "word": secret["stringData"]["word"]},
            "manifest": format!("---\n{set}\n---\n{secret}\n"),
        });
        stored_record(number, &record)
    });
    let list = json!({"kind": "List", "items": items}).to_string();
    world.respond("kubectl * get secrets --selector owner=helm*", 0, &list, "");

    let page = world.run(&["doctor"]).assert_exit(4).stdout;
    assert!(page.contains("Helm revision 1 to 2") && !page.contains("Canary"), "{page}");
    page
}

fn stored_record(number: &str, record: &Value) -> Value {
    let mut stored = objects::named("Secret", &format!("sh.helm.release.v1.prodmq.v{number}"));
    stored["metadata"]["labels"] = json!({"owner": "helm", "version": number});
    stored["data"] = json!({"release": objects::base64(&objects::base64(&record.to_string()))});
    stored
}

#[test]
fn a_force_boot_is_only_the_last_change_while_it_is_still_set() {
    for (is_forced, is_shown) in [([false, true, false], false), ([false, false, true], true)] {
        let world = World::installed();
        use_external_chart(&world, "bitnami", "");
        edit_object(&world, "release", |release| {
            *release = external_release("16.0.14");
            release["revision"] = json!("3");
        });
        keep_exiting(&world, "no luck");

        let items = ["1", "2", "3"].into_iter().zip(is_forced).map(|(number, is_forced)| {
            let status = if number == "3" { "deployed" } else { "superseded" };
            let record = json!({
                "name": "prodmq", "info": {"status": status, "last_deployed": now_as_rfc3339()},
                "chart": {"metadata": {"name": "rabbitmq", "version": "16.0.14"}},
                "config": {"clustering": {"forceBoot": is_forced}},
            });
            stored_record(number, &record)
        });
        let list = json!({"kind": "List", "items": items.collect::<Value>()}).to_string();
        world.respond("kubectl * get secrets --selector owner=helm*", 0, &list, "");

        let page = world.run(&["doctor", "prodmq"]).assert_exit(4).stdout;
        assert_eq!(page.contains("Helm revision 2 to 3"), is_shown, "{page}");
    }
}

#[test]
fn offers_no_way_back_that_loses_credentials_or_moves_the_data() {
    let page = after_helm_upgrade(|_, _| {});
    assert!(page.contains(" rollback prodmq 1"), "{page}");

    for page in [
        after_helm_upgrade(|_, secret| secret["stringData"]["word"] = json!("CanaryOld")),
        after_helm_upgrade(|_, secret| secret["stringData"] = json!({})),
        after_helm_upgrade(|set, _| {
            let broker = &mut set["spec"]["template"]["spec"]["containers"][1];
            broker["volumeMounts"][0]["mountPath"] = json!("/elsewhere");
        }),
        after_helm_upgrade(|set, _| {
            let broker = &mut set["spec"]["template"]["spec"]["containers"][1];
            broker["env"][0] = json!({"name": "RABBITMQ_NODENAME", "value": "hare@localhost"});
        }),
    ] {
        assert!(!page.contains(" rollback prodmq"), "{page}");
    }
}

#[test]
fn shows_a_rollback_and_only_undoes_it_if_it_was_a_downgrade() {
    let page = after_helm("Rollback to 0", |_, _| {});
    assert!(page.contains("rolled back") && !page.contains(" rollback prodmq"), "{page}");

    let page = after_helm("Rollback to 0", |set, _| {
        set["spec"]["template"]["spec"]["containers"][1]["image"] = json!("rabbitmq:4.9.1");
    });
    assert!(page.contains("after a downgrade from 4.9 to 4.3"), "{page}");
    assert!(page.contains(" rollback prodmq 1"), "{page}");
}

#[test]
fn reads_the_log_file_if_the_console_only_has_the_banner() {
    let mut scenario = recorded_scenario("healthy-khepri");
    boots(&mut scenario, 2, 20);
    scenario.logs[2] = "  Logs: /var/log/rabbitmq/rabbit@rmq-2.log".into();

    let world = scenario.world();
    world.write("cluster/log-file.rmq-2", "Failed to reach amqp://app:Sesame4711@peer\n");
    let run = world.run(&["doctor", "rmq"]).assert_exit(4);
    assert!(run.stdout.contains("log: Failed to reach") && !run.stdout.contains("Sesame"), "{run}");
}
