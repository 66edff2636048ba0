//! Backups of what is left after giving up on brokers.

use std::fs;
use std::time::Duration;

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{CREATE, RESTORE, assert_refused, change_broker, copyable, let_brokers_be_copied};
use crate::fixtures::backups::{
    BACKUP_ID, BACKUP_SETTINGS, answer_with_data, restore_interrupted_at, with_sound_archives,
};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::outages::two_brokers_given_up;
use crate::harness::objects::{self, PODS};
use crate::harness::world::{PROFILE, World};

const DIR: &str = "work/backups/rabbitmq/prodmq";

fn survivor() -> World {
    let world = two_brokers_given_up();
    world.profile("prodmq", &format!("{PROFILE}{BACKUP_SETTINGS}"));
    answer_with_data(&world, 1 << 20);
    let_brokers_be_copied(&world);
    follow_template(&world);

    let members = json!(["rabbit@prodmq-0"]);
    let mut status = objects::broker_status("prodmq-0");
    status["members"] = members.clone();
    status["up"] = members;
    status["fenced"] = json!(["rabbit@prodmq-1", "rabbit@prodmq-2"]);
    world.object("answer.prodmq-0", &status);
    world
}

/// Records the current pod template as the one for after the hold, but without the start gate, as
/// with a chart that has none.
fn follow_template(world: &World) {
    let mut set = Value::Null;
    edit_object(world, "statefulset.prodmq", |live| set = live.clone());
    let mut recovery = world.journal()["recovery"].clone();
    recovery["statefulSet"]["spec"]["template"] = set["spec"]["template"].clone();
    recovery["statefulSet"]["spec"]["template"]["spec"]["initContainers"] = json!([]);

    let revisions = [&set, &recovery["statefulSet"]].map(|set| {
        let mut revision = objects::named("ControllerRevision", "prodmq-abc");
        revision["data"] = json!({"spec": {"template": set["spec"]["template"]}});
        revision
    });
    let list = json!({"kind": "List", "items": revisions});
    world.respond_first("kubectl * get controllerrevisions*", &list.to_string());
    world.record("recovery", &recovery);
}

fn list(world: &World) -> Value {
    world.run(&["backup", "list", "prodmq", "-o", "json"]).assert_exit(0).json()["backups"].take()
}

fn stored_manifest(world: &World, id: &str) -> Value {
    serde_json::from_slice(&fs::read(world.path(&format!("{DIR}/{id}/manifest.json"))).unwrap())
        .unwrap()
}

fn newest_manifest(world: &World) -> Value {
    stored_manifest(world, list(world)[0]["id"].as_str().unwrap())
}

/// A running release, and a backup that only has `prodmq-1`.
fn with_survivors_backup(edit: impl Fn(&mut Value)) -> World {
    let world = with_sound_archives();
    let mut manifest = stored_manifest(&world, BACKUP_ID);
    manifest["format"] = json!(3);
    manifest["isCold"] = json!(true);
    manifest["copies"] = json!([manifest["copies"][1]]);
    manifest["givenUp"] = json!(["prodmq-0", "prodmq-2"]);
    edit(&mut manifest);
    world.write(&format!("{DIR}/{BACKUP_ID}/manifest.json"), &manifest.to_string());
    world
}

fn restore_steps(world: &World) -> Vec<Value> {
    let args = [&RESTORE[..], &[BACKUP_ID, "--dry-run", "-o", "json"]].concat();
    world.run(&args).assert_exit(0).json()["steps"].as_array().unwrap().clone()
}

fn titles_from(steps: &[Value], first: &str) -> String {
    let titles = steps.iter().map(|step| step["title"].as_str().unwrap());
    titles.skip_while(|title| !title.starts_with(first)).collect::<Vec<_>>().join("\n")
}

#[test]
fn copies_the_survivor_and_says_what_it_lacks() {
    let world = survivor();
    let run = world.copy().run(&CREATE).assert_exit(0);
    assert!(run.stdout.contains("but lacks prodmq-1, prodmq-2, which were given up"), "{run}");
    assert!(!run.stderr.contains("needs attention"), "{run}");

    let result = world.run(&[&CREATE[..], &["-o", "json"]].concat()).assert_exit(0).json();
    assert_eq!(result["backup"]["givenUp"], json!(PODS[1..]));
    assert_eq!(list(&world)[0]["givenUp"], json!(PODS[1..]));
    assert!(world.run(&["backup", "list", "prodmq"]).stdout.contains("lacks prodmq-1, prodmq-2"));
    assert!(world.run(&["status", "prodmq"]).stdout.contains("given up and held back"));
}

#[test]
fn a_scheduled_job_needs_no_profile_for_it() {
    let world = survivor();
    world.remove("work/profiles/prodmq.yaml");

    let create = ["backup", "create", "rabbitmq/prodmq", "--yes", "--repository=backups"];
    let run = world.run_with(("MQCTL_EXPENDABLE_QUEUES", "[]"), &create).assert_exit(0);
    assert!(run.stdout.contains("lacks prodmq-1, prodmq-2"), "{run}");
}

#[test]
fn only_such_a_backup_has_the_newer_format() {
    for (world, format) in [(copyable(), 2), (survivor(), 3)] {
        world.run(&[&CREATE[..], &["--cold"]].concat()).assert_exit(0);
        let manifest = newest_manifest(&world);
        assert_eq!(manifest["format"], format);
        assert_eq!(manifest.get("givenUp").is_some(), format == 3);
    }
}

#[test]
fn refuses_while_the_fence_or_the_gate_is_open() {
    let world = survivor();
    change_broker(&world, "prodmq-0", |status| status["fenced"] = json!([]));
    assert_refused(&world, &CREATE, "the fence against the old brokers is open");

    let world = survivor();
    world.remove("cluster/configmap.prodmq-hold");
    assert_refused(&world, &CREATE, "were given up");
}

#[test]
fn after_an_interruption_the_stateful_set_comes_back_with_its_gate() {
    let world = survivor();
    let mut set = Value::Null;
    edit_object(&world, "statefulset.prodmq", |live| {
        let probe = json!({"exec": {"command": ["rabbitmq-diagnostics", "check_running"]}});
        live["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] = probe;
        set = live.clone();
    });
    follow_template(&world);
    world.record("operation", &json!("backup"));
    world.record("savedStatefulSet", &set);
    world.remove("cluster/statefulset.prodmq");

    let status = world.run(&["status", "prodmq"]);
    assert!(status.stdout.contains("a backup of `prodmq` was interrupted"), "{status}");

    for command in [&["abandon", "prodmq", "--yes"][..], &CREATE] {
        let run = world.copy().run(command);
        let applied = run.calls.iter().find(|call| call.stdin.contains("\"kind\":\"StatefulSet\""));
        assert!(applied.is_some_and(|call| call.stdin.contains("start-gate")), "{run}");
        assert!(run.stderr.contains("All survivors are running"), "{run}");
    }
}

#[test]
fn a_survivor_that_a_backup_stopped_leads_to_abandon() {
    let world = survivor();
    world.profile("prodmq", PROFILE);
    world.record("operation", &json!("backup"));
    change_broker(&world, "prodmq-0", |status| {
        status["running"] = json!(false);
        status["isStopped"] = json!(true);
    });

    let run = world.run(&["recover", "prodmq", "--strategy", "auto"]).assert_exit(78);
    run.assert_unchanged();
    assert_eq!(run.hint(), "mqctl abandon prodmq");
    assert!(!run.stderr.contains("backup create"), "{run}");
}

#[test]
fn without_a_survivor_a_restore_warns_of_the_old_brokers() {
    let world = with_sound_archives();
    let mut recovery = two_brokers_given_up().journal()["recovery"].take();
    recovery["cutOff"] = json!([{"pod": "prodmq-1", "node": "node-b", "isGone": false}]);
    world.record("recovery", &recovery);
    world.record("givenUp", &json!(PODS[1..]));
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));

    let run = world.run(&[&RESTORE[..], &[BACKUP_ID, "--dry-run"]].concat()).assert_exit(0);
    assert!(run.stdout.contains("The old prodmq-1 may still be running"), "{run}");
}

#[test]
fn the_last_backup_of_all_brokers_is_kept() {
    let world = survivor();
    let create = || {
        // Backup IDs have one-second resolution.
        std::thread::sleep(Duration::from_secs(1));
        world.run(&[&CREATE[..], &["--keep=1"]].concat()).assert_exit(0)
    };

    // Turn a first backup into one from before the outage.
    create();
    let whole = list(&world)[0]["id"].as_str().unwrap().to_owned();
    let mut manifest = stored_manifest(&world, &whole);
    manifest["givenUp"] = json!([]);
    world.write(&format!("{DIR}/{whole}/manifest.json"), &manifest.to_string());

    create();
    create();
    let backups = list(&world);
    assert_eq!(backups.as_array().unwrap().len(), 2);
    assert_eq!(backups[1]["id"], whole);
    assert_eq!(backups[1]["kept"], "the last backup of all brokers");
}

#[test]
fn a_restore_starts_the_survivor_first_and_the_others_empty() {
    let steps = restore_steps(&with_survivors_backup(|_| ()));
    assert_snapshot!(titles_from(&steps, "Restore prodmq"), @"
    Restore prodmq-1's data
    Clear prodmq-0's new volume
    Clear prodmq-2's new volume
    Delete the helper pods
    Start prodmq-1
    Count the messages
    Start prodmq-0, prodmq-2
    Join prodmq-0 to the cluster
    Join prodmq-2 to the cluster
    Wait for the new brokers
    Restore queue members
    Finish the restore
    Wait for 3 brokers to start
    Test the login
    Verify the release
    ");

    let step = |title: &str| steps.iter().find(|it| it["title"] == title).unwrap().to_string();
    let (restore, start) = (step("Restore prodmq-1's data"), step("Start prodmq-1"));
    assert!(restore.contains("prodmq-mqctl-reader-1"), "{restore}");
    assert!(start.contains(" apply ") && start.contains("--replicas 2"), "{start}");
}

#[test]
fn a_resumed_restore_still_joins_the_others() {
    let world = with_survivors_backup(|_| ());
    world.record("operation", &restore_interrupted_at("filled"));
    assert_snapshot!(titles_from(&restore_steps(&world), "Start"), @"
    Start prodmq-1
    Count the messages
    Start prodmq-0, prodmq-2
    Join prodmq-0 to the cluster
    Join prodmq-2 to the cluster
    Wait for the new brokers
    Restore queue members
    Finish the restore
    Wait for all brokers
    Test the login
    ");
}

#[test]
fn refuses_a_backup_whose_gaps_make_no_sense() {
    let restore = [&RESTORE[..], &[BACKUP_ID]].concat();
    for (field, value, words) in [
        ("format", json!(2), "`givenUp` is invalid"),
        ("isCold", json!(false), "`givenUp` is invalid"),
        ("givenUp", json!(["prodmq-0", "prodmq-1"]), "`givenUp` is invalid"),
        ("givenUp", json!(["prodmq-0", "other-2"]), "different names"),
        ("givenUp", json!(["prodmq-0"]), "replicas: 2"),
    ] {
        let world = with_survivors_backup(|manifest| manifest[field] = value.clone());
        assert_refused(&world.copy(), &restore, words);

        world.record("operation", &restore_interrupted_at("filled"));
        assert_refused(&world, &restore, words);
    }
}
