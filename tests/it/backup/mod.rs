//! What `backup` plans and what it refuses. The end-to-end tests copy and restore real data.

mod delays;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::backlog::{READ_BACKLOG, backlog, transient_queue};
use crate::fixtures::backups::{
    BACKUP_ID, BACKUP_SETTINGS, answer_with_data, backup_note, broker_data, ready_for_backup,
    restorable, restore_interrupted_at, with_backup_manifest,
};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::clients::lose_consumer;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::installed_with;
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

mod attachments;
mod git;
mod health;
mod images;
mod interruptions;
mod old_release;
mod rehearsal;
mod restic;
mod retention;
mod schedule;
mod survivors;

type Change = fn(&World);

const CREATE: [&str; 4] = ["backup", "create", "prodmq", "--yes"];
const RESTORE: [&str; 6] = ["backup", "restore", "prodmq", "--yes", "--confirm", "prodmq"];

fn change_broker(world: &World, pod: &str, edit: impl Fn(&mut Value)) {
    edit_object(world, &format!("answer.{pod}"), edit);
}

/// The brokers stop and start, and their archives are empty.
fn let_brokers_be_copied(world: &World) {
    edit_object(world, "statefulset.prodmq", |set| {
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
    let world = ready_for_backup(1 << 20);
    let_brokers_be_copied(&world);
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
    let world = ready_for_backup(100 << 20);
    let transient = [transient_queue("thumbs", "prodmq-0")];
    world.answer(READ_BACKLOG, &backlog(&json!({"transient": transient})));
    world.run(&CREATE).assert_exit(64).assert_unchanged();

    let plans = [&["--dry-run"][..], &["--dry-run", "--cold"]]
        .map(|flags| world.run(&[&CREATE, flags].concat()).assert_exit(0).stdout);
    assert_snapshot!(plans.join("\n").replace("~/work", "."));
}

#[test]
fn stops_no_broker_without_a_usable_repository() {
    assert_refused(&ready_for_backup(1 << 60), &CREATE, "free, but the backup needs");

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
        ("/format", json!(99), "was written by a newer mqctl"),
        ("/copies/0/dir", json!("/var/lib/rabbitmq/../../../etc"), "damaged"),
        ("/copies/0/node", json!(full_name), "only run in namespace `shop`"),
        ("/copies/0/version", json!("4.3.99"), "is from RabbitMQ 4.3.99"),
        ("/copies/1/bytes", json!(8_u64 << 30), "storage: {size: 10Gi}"),
        ("/copies", json!([broker_data("prodmq-0", 1)]), "replicas: 1"),
    ] {
        assert_refused(
            &with_backup_manifest(pointer, value),
            &[&RESTORE[..], &[BACKUP_ID]].concat(),
            words,
        );
    }

    let world = restorable();
    assert_refused(&world, &RESTORE, "from another installation");
    world.profile("prodmq", &format!("{PROFILE}{BACKUP_SETTINGS}values: {{nodeNames: full}}\n"));
    assert_refused(&world, &RESTORE, "nodeNames: portable");
}

#[test]
fn a_backup_without_an_archive_is_not_listed() {
    let world = restorable();
    world.remove(&format!("work/backups/rabbitmq/prodmq/{BACKUP_ID}/prodmq-1.tar"));

    let run = world.run(&["backup", "list"]).assert_exit(1);
    assert!(
        run.stderr.contains("`prodmq-1.tar` is missing") && !run.stdout.contains(BACKUP_ID),
        "{run}"
    );
}

#[test]
fn keeps_the_backups_of_another_installation() {
    let world = restorable();
    let plan = world.run(&[&CREATE[..], &["--keep=1", "--dry-run"]].concat()).assert_exit(0).stdout;
    assert!(!plan.contains(BACKUP_ID), "{plan}");
    assert_eq!(world.run(&["backup", "list", "-o", "json"]).json()["backups"][0]["id"], BACKUP_ID);
}

#[test]
fn a_damaged_backup_does_not_count_as_kept() {
    const NEWER: &str = "2026-01-02T02-00-00Z";
    let world = restorable();
    let dir = "work/backups/rabbitmq/prodmq";
    world.write(&format!("{dir}/{BACKUP_ID}/origin-"), "");
    std::fs::create_dir(world.path(&format!("{dir}/{NEWER}"))).unwrap();
    for name in ["manifest.json", "origin-"] {
        let [from, to] = [BACKUP_ID, NEWER].map(|id| world.path(&format!("{dir}/{id}/{name}")));
        std::fs::copy(from, to).unwrap();
    }

    let plan = |keep| world.run(&[&CREATE[..], &[keep, "--dry-run"]].concat()).assert_exit(0);
    assert!(plan("--keep=1").stdout.contains(BACKUP_ID));
    assert!(!plan("--keep=2").stdout.contains(BACKUP_ID));
}

#[test]
fn a_move_of_volumes_shows_the_change_of_the_profile() {
    let world = installed_with("");
    answer_with_data(&world, 1 << 20);
    world.object("storageclass.fast", &objects::named("StorageClass", "fast"));
    world.profile("prodmq", &format!("{PROFILE}storage: {{class: fast}}\n"));

    assert_snapshot!(world.run(&["plan", "prodmq"]).assert_exit(0).stdout, @r"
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
      Messages   No queue holds transient messages right now

    warning: as each broker moves, its classic queues will be unavailable for about 1m 0s
    warning: the old volumes are kept until you delete them:
             kubectl --context test --namespace rabbitmq delete pvc --selector=mqctl/old-volume-of=prodmq
    ");
}

#[test]
fn abandoning_a_restore_keeps_only_volumes_on_which_a_broker_has_started() {
    let deletes_volumes = |world: &World, stage: &str| {
        world.record("operation", &restore_interrupted_at(stage));
        let abandon = ["abandon", "prodmq", "--dry-run"];
        world.run(&abandon).assert_exit(0).stdout.contains("DESTRUCTIVE")
    };
    assert!(!deletes_volumes(&World::installed(), "filled"));
    assert!(!deletes_volumes(&World::installed(), "filling"), "the journal is forged");

    let waiting = World::installed();
    waiting.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    assert!(!deletes_volumes(&waiting, "filled"), "the journal is forged");

    edit_object(&waiting, "secret.prodmq-mqctl-credentials", |secret| {
        secret["metadata"]["annotations"].as_object_mut().unwrap().remove("mqctl/booted-tag");
    });
    assert!(deletes_volumes(&waiting, "filled"));

    waiting.remove("cluster/secret.prodmq-mqctl-credentials");
    assert!(!deletes_volumes(&waiting, "filled"), "mqctl didn't install this release");
}

#[test]
fn an_old_backup_is_shown_and_warned_of() {
    let world = with_doctor_probes(ready_for_backup(0));
    world.record("lastBackup", &backup_note());

    let page = world.run(&["status", "prodmq"]).stdout;
    assert!(page.contains("ago (7 messages, in /backups)"), "{page}");
    let page = world.run(&["doctor", "prodmq"]).stdout;
    assert!(page.contains("BACKUP  no backup in"), "{page}");
}

#[test]
fn a_complete_backup_succeeds_even_if_an_application_is_missing() {
    let world = copyable();
    world.profile("prodmq", &format!("{PROFILE}{BACKUP_SETTINGS}timeouts: {{reconnect: 1s}}\n"));
    lose_consumer(&world);

    let run = world.run(&CREATE).assert_exit(0);
    assert!(run.stderr.contains("warning: the application did not come back"), "{run}");
}
