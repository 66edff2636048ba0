//! Brokers that keep failing to start for the same reason. mqctl fixes the cause and doesn't repeat
//! a strategy that didn't help.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::fixtures::brokers::{recorded_log, with_pod_prefix};
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::{COLLECT_EVIDENCE, RECOVER_AUTO};
use crate::fixtures::outages::{
    RUNNING_VM, all_brokers_waiting, mnesia_probe, one_broker_crashing, switch_to_khepri,
};
use crate::fixtures::queues::recorded_queues;
use crate::harness::objects::{self, PODS};
use crate::harness::world::{PROFILE, World};
use crate::recover::resume::nothing_is_left;

const LOGS: &str = "mqctl logs prodmq --tail 100";

/// Makes `prodmq-2` fail like `prodmq-1` does in `one_broker_crashing`.
fn fail_second_broker(world: &World) {
    let crashed = fs::read_to_string(world.path("cluster/pod.prodmq-1")).unwrap();
    world.write("cluster/pod.prodmq-2", &crashed.replace("prodmq-1", "prodmq-2"));
    world.write("cluster/probe.prodmq-2", &mnesia_probe("prodmq-2", &PODS, &[], ""));
}

fn log_boot_error(world: &World, pod: &str, error: &str) {
    let log =
        format!("2026-11-22 08:57:48.000000+00:00 [error] <0.1.0> Error during startup: {error}");
    world.write(&format!("cluster/log.{pod}"), &with_pod_prefix(pod, &log));
}

fn failing_with(error: &str) -> World {
    let world = one_broker_crashing();
    log_boot_error(&world, "prodmq-1", error);
    world
}

#[track_caller]
fn hints_without_strategy(world: &World) -> Vec<String> {
    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert!(run.stderr.contains("no recovery strategy applies"), "{run}");
    assert!(!run.stderr.contains("Recovery strategies"), "{run}");
    run.stderr.lines().filter_map(|line| line.strip_prefix("hint: ")).map(str::to_owned).collect()
}

#[test]
fn no_strategy_applies_to_an_invalid_configuration() {
    // The second is how 3.10 reports a syntax error.
    for reason in ["failed_to_prepare_configuration", "failed_to_parse_configuration_file"] {
        assert_eq!(hints_without_strategy(&failing_with(&format!("{{error,{reason}}}"))), [LOGS]);
    }
}

fn only_broker_fails() -> World {
    let world = one_broker_crashing();
    let mut set = stateful_set_with_policy("Parallel", true);
    set["spec"]["replicas"] = json!(1);
    world.object("statefulset.prodmq", &set);
    world.profile("prodmq", &format!("{PROFILE}replicas: 1\n"));

    let crashed = fs::read_to_string(world.path("cluster/pod.prodmq-1")).unwrap();
    let volume = alone(&mnesia_probe("prodmq-1", &["prodmq-1"], &[], ""));
    world.write("cluster/pod.prodmq-0", &crashed.replace("prodmq-1", "prodmq-0"));
    world.write("cluster/probe.prodmq-0", &volume.replace("prodmq-1", "prodmq-0"));
    world.remove("cluster/log.prodmq-0");
    for pod in &PODS[1..] {
        world.remove(&format!("cluster/pod.{pod}"));
        world.remove(&format!("cluster/persistentvolumeclaim.data-{pod}"));
    }
    world
}

#[test]
fn no_strategy_applies_to_a_crashing_broker_without_peers() {
    assert_eq!(hints_without_strategy(&only_broker_fails()), [LOGS, "mqctl rebuild prodmq"]);
}

#[test]
fn plans_a_recovery_if_the_only_broker_waited_for_former_peers() {
    for reason in ["failed_waiting_for_tables", "timeout_waiting_for_leader"] {
        let world = only_broker_fails();
        log_boot_error(&world, "prodmq-0", &format!("{{error,{reason}}}"));

        // This broker never becomes ready, so don't wait for it.
        let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "2s"]].concat());
        assert!(run.stderr.contains("Recovery strategies"), "{run}");
    }
}

#[test]
fn recovers_a_broker_that_timed_out_waiting_for_tables() {
    failing_with("{error,{timeout_waiting_for_tables,[rabbit_user]}}")
        .run(&RECOVER_AUTO)
        .assert_exit(0);
}

fn locked() -> World {
    let world = one_broker_crashing();
    let text = mnesia_probe("prodmq-1", &PODS, &[], "")
        .replace("@@ times\n", "@@ times\n1795337000 schema_upgrade_lock\n");
    world.write("cluster/probe.prodmq-1", &text);
    world
}

#[test]
fn removes_the_lock_file_of_an_interrupted_schema_upgrade() {
    let world = locked();
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(
        run.stderr.contains("prodmq-1 can't start because an interrupted schema upgrade"),
        "{run}"
    );
    assert!(run.stderr.contains("Removed the lock file on prodmq-1"), "{run}");
    let calls: Vec<String> = run.plan_changes().iter().map(ToString::to_string).collect();
    let removed = calls.iter().position(|call| call.contains("schema_upgrade_lock"));
    let restarted = calls
        .iter()
        .position(|call| call.contains("--grace-period 10") && call.ends_with("pod/prodmq-1"));
    assert!(removed.is_some() && removed < restarted, "{run}");
}

/// The upgrade may still be in progress as long as a running container hasn't rejected the file.
#[test]
fn keeps_the_lock_file_of_a_running_schema_upgrade() {
    let world = locked();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(false)));
    let run = world.run(&["recover", "prodmq", "--strategy", "auto", "--dry-run"]).assert_exit(0);
    assert!(!run.stdout.contains("lock file"), "{run}");
    let log = "2026-11-22 08:57:48.000000+00:00 [error] <0.1.0> {error,previous_upgrade_failed}";
    world.write("cluster/log.prodmq-1", &with_pod_prefix("prodmq-1", log));
    let run = world.run(&["recover", "prodmq", "--strategy", "auto", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("Remove the lock file on prodmq-1"), "{run}");
}

fn run_script(base: &Path) -> bool {
    let script =
        mqctl::live::recovery::remove_upgrade_lock(&base.display().to_string(), "rabbit@q-0");
    Command::new("sh").args(["-c", &script]).status().unwrap().success()
}

/// RabbitMQ created the backup, and mqctl deletes nothing.
#[test]
fn restores_the_backup_after_a_second_failed_upgrade() {
    let base = tempfile::tempdir().unwrap();
    let path = |name: &str| base.path().join(name);
    let lock = path("rabbit@q-0/schema_upgrade_lock");
    fs::create_dir(path("rabbit@q-0")).unwrap();
    fs::write(path("rabbit@q-0/schema.DAT"), "half").unwrap();
    fs::write(&lock, "").unwrap();
    assert!(run_script(base.path()) && !lock.exists());
    fs::write(&lock, "").unwrap();
    assert!(!run_script(base.path()), "no copy to restore");
    fs::create_dir(path("rabbit@q-0-upgrade-backup")).unwrap();
    fs::write(path("rabbit@q-0-upgrade-backup/schema.DAT"), "whole").unwrap();
    assert!(run_script(base.path()) && !lock.exists());
    assert_eq!(fs::read_to_string(path("rabbit@q-0/schema.DAT")).unwrap(), "whole");
    assert_eq!(fs::read_to_string(path("mqctl-copy-of-rabbit@q-0.1/schema.DAT")).unwrap(), "half");
}

/// Lets a `together` attempt time out, with the pods coming back as they were.
fn tried_together(world: World) -> World {
    let mut set = stateful_set_with_policy("Parallel", true);
    set["status"]["readyReplicas"] = json!(2);
    world.object("statefulset.prodmq", &set);
    for pod in &PODS[1..] {
        let before = fs::read_to_string(world.path(&format!("cluster/pod.{pod}"))).unwrap();
        world.write(&format!("chart/pod.{pod}"), &before);
    }
    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "1s"]].concat()).assert_exit(3);
    assert!(world.journal()["timedOutStrategy"].is_object(), "{run}");
    world
}

#[test]
fn does_not_repeat_a_strategy_that_did_not_help() {
    let world = tried_together(one_broker_crashing());

    let json = world.run(&[&COLLECT_EVIDENCE[..], &["-o", "json"]].concat());
    assert!(json.stdout.contains("and prodmq-1 still cannot start"), "{json}");

    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "1s"]].concat()).assert_exit(78);
    assert!(run.stderr.contains("and prodmq-1 still cannot start"), "{run}");
    assert!(run.stderr.contains("mqctl doctor prodmq"), "{run}");
    world
        .run(&["recover", "prodmq", "--strategy", "together", "--yes", "--timeout", "1s"])
        .assert_exit(3);
}

#[test]
fn a_failed_attempt_does_not_rule_out_a_different_repair() {
    let world = tried_together(one_broker_crashing());
    let log = recorded_log("quorum-wal");
    world.write("cluster/log.prodmq-1", &with_pod_prefix("prodmq-1", &log));

    let run = world.run(&["recover", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stderr.contains("1   repair the file on prodmq-1"), "{run}");
}

#[test]
fn the_last_resort_for_one_broker_is_to_replace_it() {
    let world = tried_together(one_broker_crashing());
    let queues = recorded_queues("healthy", "prodmq");
    world.respond("kubectl * exec *queues:list*false*", 0, &format!("mqctl {queues}"), "");

    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert!(!run.stderr.contains("mqctl rebuild"), "{run}");

    let command = run.hint_with("--strategy replace");
    let cost = "loses the classic queues on prodmq-1 and their messages";
    assert!(run.stderr.contains(cost), "{run}");

    let replace =
        world.run(&command.split_whitespace().skip(1).collect::<Vec<_>>()).assert_exit(64);
    assert!(replace.stderr.contains("classic queue"), "{replace}");
    assert!(replace.stderr.contains("--confirm prodmq"), "{replace}");
}

#[test]
fn the_last_resort_for_two_brokers_is_to_continue_without_them() {
    let world = one_broker_crashing();
    fail_second_broker(&world);
    let world = tried_together(world);

    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert!(run.stderr.contains("hint: mqctl force-boot prodmq --broker prodmq-0"), "{run}");
}

#[test]
fn wakes_the_leader_of_khepri_for_a_stopped_member() {
    let wakes_leader = |world: &World| {
        let run = world.run(&RECOVER_AUTO).assert_exit(0);
        run.plan_changes().iter().any(|call| call.to_string().contains("write_to_khepri"))
    };
    let on_khepri = |world: World, running: &[&str]| {
        for pod in running {
            let runs = RUNNING_VM.replace(r#""khepri":false"#, r#""khepri":true"#);
            world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], &runs));
        }
        PODS.iter().for_each(|pod| switch_to_khepri(&world, pod));
        world
    };

    assert!(wakes_leader(&on_khepri(one_broker_crashing(), &["prodmq-0", "prodmq-2"])));
    assert!(!wakes_leader(&one_broker_crashing()), "Mnesia has no leader");

    let minority = one_broker_crashing();
    fail_second_broker(&minority);
    assert!(!wakes_leader(&on_khepri(minority, &["prodmq-0"])), "a minority has no leader");
}

/// The old volume was deleted, and the broker cannot join with the data on the new one.
#[test]
fn warns_about_data_lost_with_a_replaced_volume() {
    let world = one_broker_crashing();
    let text = mnesia_probe("prodmq-1", &["prodmq-1"], &[], "");
    let text: Vec<&str> = text.lines().filter(|line| !line.ends_with(" rabbit_serial")).collect();
    world.write("cluster/probe.prodmq-1", &alone(&text.join("\n")));
    let run = world.run(&RECOVER_AUTO).assert_exit(64);
    assert!(run.stderr.contains("classic queues on prodmq-1 and their messages"), "{run}");
    assert!(!run.stderr.contains("loses nothing"), "{run}");
}

/// The broker doesn't know of any other members.
fn alone(probe: &str) -> String {
    let (head, rest) = probe.split_once("@@ cluster_nodes.config\n").unwrap();
    let (_, rest) = rest.split_once("@@ ").unwrap();
    let own = "rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local";
    format!("{head}@@ cluster_nodes.config\n{{['{own}'],['{own}']}}.\n\n@@ {rest}\n")
}

/// The interrupted recovery's image can no longer be pulled, and `upgrade` sets a different one.
#[test]
fn cancels_a_recovery_that_cannot_be_completed() {
    let world = all_brokers_waiting();
    world.write("kill/before", "kubectl * delete *configmap/prodmq-hold*\n");
    assert_eq!(world.run_with_children(&RECOVER_AUTO).code, Some(128 + 9));
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::without_image()));
    let refused = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    assert!(
        refused.stderr.contains("hint: mqctl abandon prodmq\n      # abandons it"),
        "{refused}"
    );
    // prodmq-0, which was held back, starts with the others now.
    let abandon = ["abandon", "prodmq"];
    let unconfirmed = world.run(&[&abandon[..], &["--yes"]].concat()).assert_exit(64);
    assert!(
        unconfirmed.stderr.contains(
            "would load prodmq-0's copy and lose queues and users created after it stopped"
        ),
        "{unconfirmed}"
    );
    let run = world.run(&[&abandon[..], &["--confirm", "prodmq"]].concat()).assert_exit(0);
    nothing_is_left(&world);
    assert!(!run.stderr.contains("brokers are ready"), "nothing is waited for: {run}");
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    assert!(world.run(&abandon).assert_exit(0).stdout.contains("nothing to abandon"));
}
