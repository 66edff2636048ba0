//! What `backup` plans and what it refuses. The end-to-end tests copy and restore real data.

mod delays;

use insta::assert_snapshot;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::harness::objects;
use crate::harness::world::{PROFILE, World};
use crate::plan::layout;

mod attachments;
mod health;
mod images;
mod interruptions;
mod old_release;
mod rehearsal;
mod retention;
mod schedule;

type Change = fn(&World);

const SETTINGS: &str = "backup: {repository: ../backups}\n";
pub const ID: &str = "2026-01-01T02-00-00Z";
const CREATE: [&str; 4] = ["backup", "create", "prodmq", "--yes"];
const RESTORE: [&str; 6] = ["backup", "restore", "prodmq", "--yes", "--confirm", "prodmq"];

fn data(pod: &str, bytes: u64) -> Value {
    let node = format!("rabbit@{pod}.prodmq-headless");
    let dir = format!("/var/lib/rabbitmq/mnesia/{node}");
    json!({
        "pod": pod, "node": node, "version": "4.3.8", "khepri": true, "bytes": bytes,
        "dir": dir, "flagsFile": format!("{dir}-feature_flags"),
    })
}

/// A classic queue on the first broker.
fn queue(messages: u64, transient: u64) -> Value {
    json!({
        "vhost": "/", "name": "thumbs", "type": "classic", "members": ["rabbit@prodmq-0"],
        "messages": messages, "transient": transient,
        "unacked": 0, "consumers": 0, "isTemporary": false, "hasRetention": false,
        "countedAt": 0,
    })
}

fn answer_with_queues(world: &World, queues: &[Value]) {
    let answer = format!("mqctl {}", json!({"queues": queues}));
    world.respond_first("kubectl * exec *mqctl_backup:count*", &answer);
}

/// Each broker reports this many bytes of data.
fn answer_with_data(world: &World, bytes: u64) {
    world.answer("kubectl * exec *mqctl_backup:describe*", &data("prodmq-0", bytes));
    answer_with_queues(world, &[queue(500, 120)]);
}

fn change_broker(world: &World, pod: &str, edit: impl Fn(&mut Value)) {
    crate::discovery::change(world, &format!("answer.{pod}"), edit);
}

/// The brokers stop and start, and their archives are empty.
fn let_brokers_be_copied(world: &World) {
    crate::discovery::change(world, "statefulset.prodmq", |set| {
        let mount = json!({"name": "data", "mountPath": "/var/lib/rabbitmq"});
        let broker =
            json!({"name": "rabbitmq", "image": "rabbitmq:4.3.8", "volumeMounts": [mount]});
        set["spec"]["template"]["spec"]["containers"] = json!([broker]);
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    });

    for function in ["disconnect", "stop", "start"] {
        world.answer(&format!("kubectl * exec *mqctl_backup:{function}*"), &json!("ok"));
    }
    world.answer("kubectl * exec * sh -s mqctl_cluster:evidence*", &json!({"stopped": true}));
    world.respond("kubectl * exec * tar *-C *", 0, &"\0".repeat(1024), "");
}

/// A running release that can be backed up.
fn copyable() -> World {
    let world = running(1 << 20);
    let_brokers_be_copied(&world);
    world
}

pub fn running(bytes: u64) -> World {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}{SETTINGS}"));
    answer_with_data(&world, bytes);
    world
}

/// A manifest with this change, and with empty archives.
pub fn with_manifest(pointer: &str, value: Value) -> World {
    let copies = ["prodmq-0", "prodmq-1", "prodmq-2"].map(|pod| data(pod, 1 << 20));
    let mut manifest = json!({
        "format": 1, "began": "2026-01-01T02:00:00Z", "isCold": false, "image": "rabbitmq",
        "pullSecrets": [], "resources": {}, "mount": "/var/lib/rabbitmq", "profile": PROFILE,
        "claimAnnotations": {"mqctl/node-names": "portable"}, "username": "user",
        "copies": copies, "queues": [], "routes": {}, "lineage": {},
        "attachmentsSha256": format!("{:x}", Sha256::digest("{}")),
    });
    *manifest.pointer_mut(pointer).unwrap() = value;

    let world = running(0);
    world.write("cluster/template", "kind: StatefulSet\nspec: {podManagementPolicy: Parallel}\n");
    let dir = format!("work/backups/rabbitmq/prodmq/{ID}");
    std::fs::create_dir_all(world.path(&dir)).unwrap();
    world.write(&format!("{dir}/manifest.json"), &manifest.to_string());
    world.write(&format!("{dir}/attachments.json"), "{}");
    for ordinal in 0..3 {
        world.write(&format!("{dir}/prodmq-{ordinal}.tar"), "");
    }
    world
}

/// A running release with one backup.
pub fn restorable() -> World {
    with_manifest("/format", json!(1))
}

/// Like [`restorable`], with archives that pass the check before a restore.
pub fn with_sound_archives() -> World {
    const SHA256_OF_EMPTY_TAR: &str =
        "5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef";

    let copies = ["prodmq-0", "prodmq-1", "prodmq-2"].map(|pod| {
        let mut copy = data(pod, 1 << 20);
        copy["sha256"] = SHA256_OF_EMPTY_TAR.into();
        copy
    });

    let world = with_manifest("/copies", json!(copies));
    for ordinal in 0..3 {
        let file = format!("work/backups/rabbitmq/prodmq/{ID}/prodmq-{ordinal}.tar");
        world.write(&file, &"\0".repeat(1024));
    }
    world
}

#[track_caller]
fn assert_refused(world: &World, args: &[&str], words: &str) {
    let run = world.run(args);
    run.assert_unchanged();
    assert!(
        run.stderr.split_once("error: ").is_some_and(|(_, error)| error.contains(words)),
        "{run}"
    );
}

#[test]
fn the_plan_says_what_is_away_and_what_is_not_copied() {
    let world = running(100 << 20);
    let plans = [&["--dry-run"][..], &["--dry-run", "--cold"]]
        .map(|flags| world.run(&[&CREATE, flags].concat()).assert_exit(0).stdout);
    assert_snapshot!(plans.join("\n").replace("~/work", "."));
}

#[test]
fn stops_no_broker_without_a_usable_repository() {
    assert_refused(&running(1 << 60), &CREATE, "free, but the backup needs");

    let world = World::installed();
    let with = |repository| [&CREATE[..], &["--repository", repository]].concat();
    assert_refused(&world, &CREATE, "no backup repository");
    assert_refused(&world, &with("s3:example.test/bucket"), "install restic");

    let run = world.run(&with("rest:https://me:canary@example.test")).assert_exit(64);
    assert!(!run.stderr.contains("canary"), "{run}");
}

#[test]
fn refuses_a_restore_that_cannot_work() {
    let full_name = "rabbit@prodmq-0.prodmq-headless.shop.svc.cluster.local";
    for (pointer, value, words) in [
        ("/format", json!(1), "is truncated"),
        ("/format", json!(2), "requires a newer version of mqctl"),
        ("/copies/0/dir", json!("/var/lib/rabbitmq/../../../etc"), "damaged"),
        ("/copies/0/node", json!(full_name), "only run in namespace `shop`"),
        ("/copies/0/version", json!("4.3.99"), "is from RabbitMQ 4.3.99"),
        ("/copies/1/bytes", json!(8_u64 << 30), "storage: {size: 10Gi}"),
        ("/copies", json!([data("prodmq-0", 1)]), "replicas: 1"),
    ] {
        assert_refused(&with_manifest(pointer, value), &[&RESTORE[..], &[ID]].concat(), words);
    }

    let world = restorable();
    assert_refused(&world, &RESTORE, "from another installation");
    world.profile("prodmq", &format!("{PROFILE}{SETTINGS}values: {{nodeNames: full}}\n"));
    assert_refused(&world, &RESTORE, "nodeNames: portable");
}

#[test]
fn a_backup_without_an_archive_is_not_listed() {
    let world = restorable();
    world.remove(&format!("work/backups/rabbitmq/prodmq/{ID}/prodmq-1.tar"));

    let run = world.run(&["backup", "list"]).assert_exit(1);
    assert!(run.stderr.contains("`prodmq-1.tar` is missing") && !run.stdout.contains(ID), "{run}");
}

#[test]
fn keeps_the_backups_of_another_installation() {
    let world = restorable();
    let plan = world.run(&[&CREATE[..], &["--keep=1", "--dry-run"]].concat()).assert_exit(0).stdout;
    assert!(!plan.contains(ID), "{plan}");
    assert_eq!(world.run(&["backup", "list", "-o", "json"]).json()["backups"][0]["id"], ID);
}

#[test]
fn a_damaged_backup_does_not_count_as_kept() {
    const NEWER: &str = "2026-01-02T02-00-00Z";
    let world = restorable();
    let dir = "work/backups/rabbitmq/prodmq";
    world.write(&format!("{dir}/{ID}/origin-"), "");
    std::fs::create_dir(world.path(&format!("{dir}/{NEWER}"))).unwrap();
    for name in ["manifest.json", "origin-"] {
        let [from, to] = [ID, NEWER].map(|id| world.path(&format!("{dir}/{id}/{name}")));
        std::fs::copy(from, to).unwrap();
    }

    let plan = |keep| world.run(&[&CREATE[..], &[keep, "--dry-run"]].concat()).assert_exit(0);
    assert!(plan("--keep=1").stdout.contains(ID));
    assert!(!plan("--keep=2").stdout.contains(ID));
}

#[test]
fn a_move_of_volumes_shows_the_change_of_the_profile() {
    let world = layout::applied("");
    answer_with_data(&world, 1 << 20);
    world.object("storageclass.fast", &objects::named("StorageClass", "fast"));
    world.profile("prodmq", &format!("{PROFILE}storage: {{class: fast}}\n"));

    assert_snapshot!(world.run(&["plan", "prodmq"]).assert_exit(0).stdout, @"
    test / rabbitmq / prodmq     Move 3 volumes to 8Gi on fast

      +  storage.class   fast

      ~  Stop prodmq-2       temporarily removes the StatefulSet
      ~  Copy data-prodmq-2  1Mi, to a new volume
      ~  Start prodmq-2      on the new volume
      ~  Stop prodmq-1       temporarily removes the StatefulSet
      ~  Copy data-prodmq-1  1Mi, to a new volume
      ~  Start prodmq-1      on the new volume
      ~  Stop prodmq-0       temporarily removes the StatefulSet
      ~  Copy data-prodmq-0  1Mi, to a new volume
      ~  Start prodmq-0      on the new volume

      Clients    None are connected
      Messages   Transient messages will be lost: 120 messages in `thumbs`

    warning: as each broker moves, its classic queues will be unavailable for about 1m 0s, and transient messages will be lost
    warning: the old volumes are kept until you delete them:
             kubectl --context test --namespace rabbitmq delete pvc --selector=mqctl/old-volume-of=prodmq

    Use -v to see all 11 steps.
    ");
}

pub fn backup_note() -> Value {
    json!({"id": ID, "repository": "/backups", "time": "2020-01-01T02:00:00Z", "messages": 7})
}

/// The operation record for a restore that was interrupted at this stage.
pub fn restore_at(stage: &str) -> Value {
    json!({"restore": {"backup": backup_note(), "stage": stage, "startsLinks": false}})
}

#[test]
fn abandoning_a_restore_keeps_only_volumes_on_which_a_broker_has_started() {
    let deletes_volumes = |world: &World, stage: &str| {
        world.record("operation", &restore_at(stage));
        let abandon = ["abandon", "prodmq", "--dry-run"];
        world.run(&abandon).assert_exit(0).stdout.contains("DESTRUCTIVE")
    };
    assert!(!deletes_volumes(&World::installed(), "filled"));
    assert!(!deletes_volumes(&World::installed(), "filling"), "the journal is forged");

    let waiting = World::installed();
    waiting.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    assert!(!deletes_volumes(&waiting, "filled"), "the journal is forged");

    crate::discovery::change(&waiting, "secret.prodmq-mqctl-credentials", |secret| {
        secret["metadata"]["annotations"].as_object_mut().unwrap().remove("mqctl/booted-tag");
    });
    assert!(deletes_volumes(&waiting, "filled"));

    waiting.remove("cluster/secret.prodmq-mqctl-credentials");
    assert!(!deletes_volumes(&waiting, "filled"), "mqctl didn't install this release");
}

#[test]
fn an_old_backup_is_shown_and_warned_of() {
    let world = crate::doctor::probed(running(0));
    world.record("lastBackup", &backup_note());

    let page = world.run(&["status", "prodmq"]).stdout;
    assert!(page.contains("ago (7 messages, in /backups)"), "{page}");
    let page = world.run(&["doctor", "prodmq"]).stdout;
    assert!(page.contains("BACKUP  no backup in"), "{page}");
}

#[test]
fn a_complete_backup_succeeds_even_if_an_application_is_missing() {
    let world = copyable();
    world.profile("prodmq", &format!("{PROFILE}{SETTINGS}timeouts: {{reconnect: 1s}}\n"));
    crate::execute::roll_call::lose_consumer(&world);

    let run = world.run(&CREATE).assert_exit(0);
    assert!(run.stderr.contains("warning: the application did not come back"), "{run}");
}
