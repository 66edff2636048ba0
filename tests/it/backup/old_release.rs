//! What happens to existing volumes when a restore is run or undone.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::backups::{
    BACKUP_ID, backup_note, restore_interrupted_at, with_sound_archives,
};
use crate::fixtures::cluster::edit_object;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const LONG_AGO: &str = "1970-01-01T00:00:00Z";

const RESTORE: [&str; 6] = ["backup", "restore", "prodmq", BACKUP_ID, "--confirm", "prodmq"];

/// A running release whose claims are bound to the volumes `pv-0` to `pv-2`.
fn with_bound_volumes() -> World {
    let world = with_sound_archives();
    for (ordinal, pod) in PODS.iter().enumerate() {
        let volume = format!("pv-{ordinal}");
        let object = objects::named("PersistentVolume", &volume);
        world.object(&format!("persistentvolume.{volume}"), &object);
        edit_object(&world, &format!("persistentvolumeclaim.data-{pod}"), |claim| {
            claim["spec"]["volumeName"] = volume.as_str().into();
        });
    }
    world
}

/// The steps that do something to volumes or to the Helm release, with their impact.
fn outline(world: &World, args: &[&str]) -> String {
    let plan = world.run(&[args, &["--dry-run", "-o", "json"]].concat()).assert_exit(0).json();
    let line = |step: &Value| format!("{} {}\n", step["impact"], step["title"]).replace('"', "");

    let lines = plan["steps"].as_array().unwrap().iter().map(line);
    let words = ["trial", "volume", "Helm", " data", "Count", "Stop prodmq-0", "brokers"];
    lines.filter(|line| words.iter().any(|word| line.contains(word))).collect()
}

#[test]
fn a_restore_keeps_the_old_volumes() {
    assert_snapshot!(outline(&with_bound_volumes(), &RESTORE), @"
    changes Start a trial pod
    changes Stop prodmq-0
    changes Set aside 3 volumes
    changes Uninstall the Helm release
    changes Install the Helm release
    changes Create the volumes
    changes Restore prodmq-0's data
    changes Restore prodmq-1's data
    changes Restore prodmq-2's data
    reads Count the messages
    destroys Switch to the restored data
    waits Wait for 3 brokers to start
    ");
}

#[test]
fn a_claim_whose_volume_is_gone_does_not_stop_a_restore() {
    let world = with_bound_volumes();
    world.remove("cluster/persistentvolume.pv-1");

    let steps = outline(&world, &RESTORE);
    assert!(steps.contains("Set aside 2 volumes") && steps.contains("1 volume (8Gi)"), "{steps}");
}

#[test]
fn refuses_if_the_old_volumes_cannot_be_kept() {
    let world = with_bound_volumes();
    let refusal = r#"Error from server (Forbidden): persistentvolumes "pv-0" is forbidden"#;
    world.respond("kubectl * patch persistentvolume *", 1, "", refusal);

    let run = world.run(&RESTORE).assert_exit(77);
    run.assert_unchanged();

    let purge: Vec<&str> = run.hint_with("--purge").split(' ').skip(1).collect();
    world.run(&[&purge[..], &["--confirm", "prodmq"]].concat()).assert_exit(0);
    assert!(outline(&world, &RESTORE).contains("Restore prodmq-0's data"));
}

#[test]
fn refuses_if_it_is_unknown_whether_the_old_volumes_can_be_kept() {
    let world = with_bound_volumes();
    let error = "Error from server (BadRequest): something that mqctl has never seen";
    world.respond("kubectl * patch persistentvolume *", 1, "", error);

    let run = world.run(&RESTORE);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("never seen") && run.stderr.contains("nothing was changed"),
        "{run}"
    );
    assert!(run.hint_with("--purge").contains("delete prodmq"), "{run}");
}

#[test]
fn a_forged_record_cannot_make_abandon_or_a_restore_delete_volumes_early() {
    let world = with_bound_volumes();
    world.record("operation", &restore_interrupted_at("filling"));
    let replaced =
        json!({"backup": backup_note(), "since": LONG_AGO, "volumes": ["pv-0"], "revision": 7});
    world.record("replaced", &replaced);

    let abandon = outline(&world, &["abandon", "prodmq"]);
    assert!(abandon.contains("Set aside 3 volumes") && !abandon.contains("Gi)"), "{abandon}");
    let restore = outline(&world, &RESTORE);
    assert!(restore.contains("Set aside 3 volumes") && !restore.contains("Gi)"), "{restore}");
}

#[test]
fn going_back_to_a_survivor_holds_the_other_brokers_back() {
    let world = with_bound_volumes();
    world.record("operation", &restore_interrupted_at("filling"));
    let replaced =
        json!({"backup": backup_note(), "since": LONG_AGO, "volumes": ["pv-1"], "revision": 7});
    world.record("replaced", &replaced);

    let run = world.run(&["abandon", "prodmq", "--dry-run"]).assert_exit(0);
    let position = |words| run.stdout.find(words).unwrap_or_else(|| panic!("{run}"));
    assert!(position("Hold back prodmq-0, prodmq-2") < position("Roll back the release"), "{run}");
}

#[test]
fn another_change_ends_the_way_back() {
    let world = with_bound_volumes();
    world.record(
        "replaced",
        &json!({"backup": backup_note(), "since": LONG_AGO, "volumes": ["pv-0"]}),
    );
    world.run(&["abandon", "prodmq", "--yes"]).assert_exit(64).assert_unchanged();

    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    let run = world.run(&["abandon", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
}

#[test]
fn a_second_attempt_keeps_the_way_back_to_the_original_volumes() {
    let plan = |since: &str| {
        let world = with_bound_volumes();
        let mut claim = objects::claim("data-prodmq-0-old-12345");
        claim["spec"]["volumeName"] = "original".into();
        world.object("persistentvolumeclaim.data-prodmq-0-old-12345", &claim);

        let replaced = json!({"backup": backup_note(), "since": since, "volumes": ["original"]});
        world.record("replaced", &replaced);
        world.run(&[&RESTORE[..], &["--dry-run"]].concat()).assert_exit(0).stdout
    };

    assert!(plan("2100-01-01T00:00:00Z").contains("keeps 4 old volumes"));
    assert!(plan("2020-01-01T00:00:00Z").contains("keeps 3 old volumes"));
}
