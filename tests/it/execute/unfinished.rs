//! After an interruption, mqctl reports the unfinished operation, which can be either finished or
//! abandoned.

use std::fs;

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::{DOCTOR, MIGRATE};
use crate::fixtures::interruptions::{RECREATE, ROTATE, ROTATE_COOKIE, with_own_password};
use crate::fixtures::interruptions::{arguments, assert_whole, run, status};
use crate::fixtures::migrations::ready_to_migrate;
use crate::fixtures::releases::{wanting_larger_volumes, wanting_more_memory};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

const LEASE: &str = "cluster/lease.prodmq-mqctl";

#[test]
fn refusal_status_and_doctor_name_a_killed_rotation() {
    let world = with_doctor_probes(World::installed());
    world.run_killed("kill/before", "kubectl * exec *change_password*", &arguments(ROTATE));

    let refused = run(&world, "restart prodmq").assert_exit(78);
    refused.assert_unchanged();
    assert_snapshot!(refused.stderr, @"
    error: the password rotation for `prodmq` was interrupted; nothing was changed
    hint: mqctl credentials rotate prodmq
          # finishes it
    hint: mqctl abandon prodmq
          # abandons it
    see: mqctl explain UNFINISHED
    ");

    let page = world.run(&["status", "prodmq"]).assert_exit(4).stdout;
    assert!(
        page.contains("was interrupted; to finish it: mqctl credentials rotate prodmq"),
        "{page}"
    );
    let page = world.run(&DOCTOR).assert_exit(4).stdout;
    assert!(page.contains("UNFINISHED  the password rotation for `prodmq`"), "{page}");
}

#[test]
fn abandoning_a_rotation_restores_the_old_secret_everywhere() {
    for (line, new) in
        [(ROTATE, with_own_password as fn() -> World), (ROTATE_COOKIE, World::installed)]
    {
        let world = new();
        // Only the last write of the Secret is missing.
        let calls = run(&new(), line).changing_verbs().iter().rposition(|verb| *verb == "apply");
        world.run_killed("kill/before", &calls.unwrap().to_string(), &arguments(line));
        let has_old_secrets = || {
            let file = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
            file.contains(COOKIE) && file.contains(PASSWORD)
        };
        assert!(!has_old_secrets());

        run(&world, "abandon prodmq").assert_exit(0);
        assert!(has_old_secrets());
        assert_eq!(status(&world)["credentialsAgree"], true);
        run(&world, "abandon prodmq").assert_exit(0).assert_unchanged();
    }
}

#[test]
fn rotation_of_the_cookie_that_fails_before_the_start_is_no_stop_on_purpose() {
    let world = with_doctor_probes(World::installed());
    world.fail_times("kubectl * scale * --replicas 3*", 6, "Unable to connect to the server: EOF");
    run(&world, ROTATE_COOKIE).assert_exit(69);

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).assert_exit(4).json();
    assert_eq!(report["findings"][0]["code"], "UNFINISHED", "{report:#}");
    assert!(!report.to_string().contains("on purpose"), "{report:#}");
    run(&world, report["findings"][0]["steps"][0]["command"].as_str().unwrap()).assert_exit(0);
    assert_whole(&world, "started");
}

#[test]
fn delete_stops_pods_whose_statefulset_is_gone() {
    let world = wanting_larger_volumes();
    world.run_killed("kill/after", "kubectl * delete * --cascade=orphan *", &arguments(RECREATE));

    let deleted = run(&world, "delete prodmq").assert_exit(0);
    let arguments = deleted.plan_changes().into_iter().flat_map(|call| &call.args);
    let pods: Vec<&String> = arguments.filter(|word| word.starts_with("pod/")).collect();
    assert_eq!(pods, ["pod/prodmq-2", "pod/prodmq-1", "pod/prodmq-0"]);
}

#[test]
fn command_beside_an_unfinished_operation_warns_and_keeps_the_record() {
    let world = wanting_more_memory();
    world.run_killed("kill/after", "0", &arguments("upgrade prodmq"));

    let beside = run(&world, "expose prodmq --remove").assert_exit(0);
    assert!(beside.stderr.contains("warning: an upgrade of `prodmq` was interrupted"), "{beside}");
    assert_eq!(status(&world)["unfinished"]["finish"], "mqctl upgrade prodmq");
}

#[test]
fn killed_migration_is_recorded_on_the_old_release() {
    let world = ready_to_migrate();
    world.run_killed("kill/after", "kubectl * exec *create_shovels", &MIGRATE);

    run(&world, status(&world)["unfinished"]["finish"].as_str().unwrap()).assert_exit(0);
    assert!(!world.path(LEASE).exists());
}

#[test]
fn operation_of_another_computer_is_half_done_only_without_renewals() {
    let world = with_doctor_probes(World::installed());
    let mut lease = objects::foreign_lease(45);
    world.record("operation", &json!("upgrade"));

    for (renewed, finish) in [("2999", None), ("2020", Some("mqctl upgrade prodmq"))] {
        lease["spec"]["renewTime"] = format!("{renewed}-01-01T00:00:00.000000Z").into();
        world.object("lease.prodmq-mqctl", &lease);
        assert_eq!(status(&world)["unfinished"]["finish"].as_str(), finish);
        assert_eq!(world.run(&DOCTOR).stdout.contains("UNFINISHED"), finish.is_some());
    }
}

#[test]
fn abandon_brings_back_a_broker_that_the_cluster_has_forgotten() {
    let world = World::installed();
    world.record("operation", &json!("upgrade"));
    for pod in objects::PODS {
        let mut status = objects::broker_status(pod);
        status["login"] = true.into();
        status["members"].as_array_mut().unwrap().pop();
        if pod == "prodmq-2" {
            status = json!({"node": status["node"], "running": false, "isStopped": true});
        }
        world.answer_once(&format!("kubectl * exec * {pod} *mqctl_status:read"), &status);
    }
    world.answer("kubectl * exec *mqctl_members:*", &json!("ok"));

    let abandoned = run(&world, "abandon prodmq").assert_exit(0);
    let changes = abandoned.plan_changes();
    let calls: Vec<&str> = changes.iter().map(|it| it.function().unwrap_or(it.verb())).collect();
    assert_eq!(
        calls,
        ["mqctl_members:leave", "delete", "mqctl_members:join", "mqctl_members:place"]
    );
    assert!(changes[1].has("pod/prodmq-2"), "{abandoned}");
}

#[test]
fn the_operation_outlives_the_lease() {
    let world = wanting_more_memory();
    world.run_killed("kill/after", "0", &arguments("upgrade prodmq"));
    world.remove(LEASE);
    assert_eq!(status(&world)["unfinished"]["finish"], "mqctl upgrade prodmq");
}
