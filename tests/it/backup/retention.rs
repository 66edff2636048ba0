//! Which backups are kept after data loss, and which one mqctl recommends.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use super::{CREATE, Change, RESTORE, change_broker, copyable};
use crate::fixtures::backups::{BACKUP_ID, answer_with_queues, queue_to_back_up, restorable};
use crate::fixtures::brokers::{doctor_probe, with_doctor_probes};
use crate::fixtures::cluster::{edit_object, now_as_rfc3339};
use crate::harness::objects::PODS;
use crate::harness::transcript::Transcript;
use crate::harness::world::{JOURNAL, World};

const DIR: &str = "work/backups/rabbitmq/prodmq";

fn list(world: &World) -> Vec<Value> {
    let list = world.run(&["backup", "list", "prodmq", "-o", "json"]).assert_exit(0).json();
    list["backups"].as_array().unwrap().clone()
}

fn ids(world: &World) -> Vec<String> {
    list(world).iter().map(|backup| backup["id"].as_str().unwrap().to_owned()).collect()
}

/// Backup IDs and the history have one-second resolution.
fn next_second() {
    std::thread::sleep(Duration::from_secs(1));
}

fn create(world: &World) -> Transcript {
    next_second();
    world.run(&[&CREATE[..], &["--cold", "--keep=1"]].concat()).assert_exit(0)
}

/// Makes a backup that replaces all others, and returns its ID.
fn back_up(world: &World) -> String {
    create(world);
    ids(world).remove(0)
}

fn set_data_id(world: &World, pods: &[&str], id: &str) {
    for pod in pods {
        change_broker(world, pod, |answer| answer["dataId"] = id.into());
    }
}

fn lose_everything(world: &World) {
    set_data_id(world, &PODS, "");
    answer_with_queues(world, &[]);
}

fn add_to_history(world: &World, command: &str, outcome: &str) {
    next_second();
    let mut history = world.journal()["history"].as_array().unwrap().clone();
    history.push(json!({
        "time": now_as_rfc3339(), "user": "ada@desk", "command": command, "summary": "",
        "changes": [], "outcome": outcome,
    }));
    world.record("history", &history.into());
}

/// Runs `doctor` on brokers that add these JSON fields to their status.
fn findings_of_doctor(world: &World, fields: &str) -> Vec<Value> {
    let world = with_doctor_probes(world.copy());
    for pod in PODS {
        let answer = fs::read(world.path(&format!("cluster/answer.{pod}"))).unwrap();
        let id = &serde_json::from_slice::<Value>(&answer).unwrap()["dataId"];
        let with_id = format!("{fields}\"login\":true,\"dataId\":{id}");
        let text = doctor_probe(pod, true).replace("\"login\":true", &with_id);
        world.write(&format!("cluster/probe.{pod}"), &text);
    }

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    report["findings"].as_array().unwrap().clone()
}

/// The finding whose fix is a restore.
fn offer_of_doctor(world: &World) -> Option<Value> {
    let mut findings = findings_of_doctor(world, "").into_iter();
    findings.find(|finding| finding["fix"].as_str().unwrap().contains("backup restore"))
}

#[track_caller]
fn assert_doctor_offers(world: &World, id: &str) {
    let finding = offer_of_doctor(world).expect("an offer");
    assert!(finding["fix"].as_str().unwrap().contains(id), "{finding:#}");
}

#[test]
fn keeps_and_recommends_the_last_backup_before_a_loss() {
    let world = copyable();
    let good = back_up(&world);
    lose_everything(&world);
    assert_doctor_offers(&world, &good);

    let first = create(&world);
    let reason = "the last backup before the brokers started over with empty volumes";
    assert!(first.stderr.contains(&format!("Will also keep {good}, {reason}")), "{first}");

    let empty = back_up(&world);
    assert_eq!(ids(&world), [empty.as_str(), &good]);
    assert_eq!(list(&world)[1]["kept"], reason);
    assert_doctor_offers(&world, &good);

    let refused = world.run(&RESTORE).assert_exit(78);
    refused.assert_unchanged();
    let hints: Vec<&str> = refused.stderr.split("hint:").skip(1).collect();
    assert!(hints[0].contains(&good) && hints[0].contains("380 messages"), "{refused}");
    assert!(hints[1].contains(&empty) && hints[1].contains(" 0 messages"), "{refused}");

    let rebuild = world.run(&["rebuild", "prodmq", "--no-import", "--dry-run"]).output();
    assert!(rebuild.contains(&format!("backup restore prodmq {good}")), "{rebuild}");
}

#[test]
fn recommends_the_backup_instead_of_giving_up_the_queues_that_a_reset_left_behind() {
    let world = copyable();
    let good = back_up(&world);
    lose_everything(&world);

    let orphan =
        json!({"queue": ["/", "orders"], "path": "/q", "bytes": 9, "members": 3, "created": 0});
    let findings = findings_of_doctor(&world, &format!("\"orphanedQueues\":[{orphan}],"));
    assert!(findings.iter().all(|finding| finding["code"] != "QQ-ORPHANED"), "{findings:#?}");

    let first = &findings[0];
    assert!(first["fix"].as_str().unwrap().contains(&good), "{first:#}");
    assert!(first["evidence"].to_string().contains("orders"), "{first:#}");
}

#[test]
fn a_second_loss_does_not_displace_the_backup_with_the_messages() {
    let world = copyable();
    let good = back_up(&world);
    for _ in 0..2 {
        lose_everything(&world);
        create(&world);
    }

    assert!(ids(&world).contains(&good));
    assert_doctor_offers(&world, &good);
}

#[test]
fn notices_each_kind_of_loss() {
    let losses: [(&str, Change); 4] = [
        ("a broker with unreplicated messages", |world| set_data_id(world, &["prodmq-0"], "")),
        ("a command reported missing data", |world| {
            add_to_history(world, "restart", "dataMissing");
        }),
        ("the queues that held most", |world| answer_with_queues(world, &[])),
        ("the brokers started over", |world| {
            lose_everything(world);
            reinstall(world);
        }),
    ];

    let before = copyable();
    let good = back_up(&before);
    for (cause, lose) in losses {
        let world = before.copy();
        lose(&world);
        create(&world);

        let kept = &list(&world)[1]["kept"];
        assert!(kept.as_str().is_some_and(|kept| kept.contains(cause)), "{cause}: {kept}");
        assert!(world.run(&RESTORE).assert_exit(78).stderr.contains(&good), "{cause}");
    }
}

/// Leaves a new Secret and new volumes, and nothing in the journal.
fn reinstall(world: &World) {
    next_second();
    world.remove(JOURNAL);
    edit_object(world, "secret.prodmq-mqctl-credentials", |it| {
        it["metadata"]["uid"] = "new".into();
    });
    create_claims_now(world);
}

fn create_claims_now(world: &World) {
    for pod in PODS {
        edit_object(world, &format!("persistentvolumeclaim.data-{pod}"), |claim| {
            claim["metadata"]["creationTimestamp"] = now_as_rfc3339().into();
        });
    }
}

#[test]
fn ordinary_changes_are_not_losses() {
    let changes: [(&str, Change); 4] = [
        ("consumers have emptied a queue", |world| {
            answer_with_queues(world, &[queue_to_back_up(0, 0)]);
        }),
        ("a broker without unreplicated messages", |world| set_data_id(world, &["prodmq-2"], "")),
        ("a queue was purged", |world| add_to_history(world, "queues purge", "succeeded")),
        ("the data has moved to new volumes", |world| {
            next_second();
            create_claims_now(world);
        }),
    ];

    let before = copyable();
    create(&before);
    for (name, change) in changes {
        let world = before.copy();
        change(&world);
        assert_eq!(offer_of_doctor(&world), None, "{name}");
        create(&world);
        assert_eq!(ids(&world).len(), 1, "{name}");
    }
}

#[test]
fn protects_a_backup_without_data_ids_when_all_volumes_are_newer() {
    let world = restorable();
    super::let_brokers_be_copied(&world);
    world.write(&format!("{DIR}/{BACKUP_ID}/origin-"), "");
    create_claims_now(&world);

    create(&world);
    assert_eq!(ids(&world)[1], BACKUP_ID);
}

#[test]
fn restoring_the_good_backup_ends_its_protection() {
    let world = copyable();
    let good = back_up(&world);
    let note = world.journal()["lastBackup"].clone();
    lose_everything(&world);
    create(&world);

    // What a restore leaves behind.
    set_data_id(&world, &PODS, &good);
    world.record("lastBackup", &note);
    add_to_history(&world, "backup restore", "succeeded");

    assert_eq!(offer_of_doctor(&world), None);
    create(&world);
    assert_eq!(ids(&world).len(), 1);
}

#[test]
fn restoring_another_backup_leaves_the_good_one_protected() {
    let world = copyable();
    let good = back_up(&world);
    let mut older = world.journal()["lastBackup"].clone();
    older["id"] = BACKUP_ID.into();
    lose_everything(&world);
    create(&world);

    set_data_id(&world, &PODS, &good);
    world.record("lastBackup", &older);
    add_to_history(&world, "backup restore", "succeeded");

    create(&world);
    assert!(ids(&world).contains(&good));
}

#[test]
fn an_old_loss_is_no_longer_mentioned_but_its_backup_stays() {
    let world = copyable();
    let good = back_up(&world);
    lose_everything(&world);
    let empty = back_up(&world);

    let file = format!("{DIR}/{empty}/manifest.json");
    let mut manifest: Value =
        serde_json::from_slice(&fs::read(world.path(&file)).unwrap()).unwrap();
    let mut note = world.journal()["lastBackup"].clone();
    for record in [&mut manifest, &mut note] {
        record["lineage"]["losses"][0]["noticed"] = "2020-01-01T00:00:00Z".into();
    }
    world.write(&file, &manifest.to_string());
    world.record("lastBackup", &note);

    assert_eq!(offer_of_doctor(&world), None);
    assert!(!world.run(&[&RESTORE[..], &["--dry-run"]].concat()).output().contains(&good));
    assert!(!create(&world).stderr.contains("backup restore"));
    assert_eq!(ids(&world)[1..], [good]);
}

#[test]
fn keeps_the_last_verified_backup() {
    let world = copyable();
    let verify = |id: &str| world.write(&format!("{DIR}/{id}/verified-1700000000"), "");

    let first = back_up(&world);
    verify(&first);
    let second = back_up(&world);
    let page = world.run(&["backup", "list", "prodmq"]).stdout;
    assert!(page.contains(&format!("Keeping {first}, the last verified backup.")), "{page}");

    verify(&second);
    let third = back_up(&world);
    assert_eq!(ids(&world), [third, second]);
}
