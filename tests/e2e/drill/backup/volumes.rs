//! Upgrades to a smaller size, and to another StorageClass.

use serde_json::{Value, json};

use crate::drill::advice::{command_below, shell};
use crate::drill::ledger::Loss;
use crate::drill::release::Release;
use crate::harness::kills::kill_after;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];

pub(super) fn smaller(release: &mut Release) {
    let world = &mut release.world;
    world.set_field("/storage", json!({"size": "512Mi"}));
    for (field, refused) in [("/replicas", json!(1)), ("/image/tag", json!("3.10.8"))] {
        let before = world.profile.pointer(field).unwrap().clone();
        world.set_field(field, refused);
        world.mqctl(&UPGRADE).expect(78);
        assert_eq!(world.namespace.list("pvc").len(), 3, "volumes moved despite {field}");
        world.set_field(field, before);
    }

    // The old and new claims would fit, but not the extra one that a rename needs.
    world.namespace.limit("persistentvolumeclaims=6");
    world
        .mqctl(&UPGRADE)
        .expect(78)
        .assert_stderr(&["`persistentvolumeclaims` must be at least 7"]);
    world.namespace.limit("persistentvolumeclaims=7");

    move_to(release, &json!({"size": "512Mi"}), &["Copied and verified"]);
}

pub(super) fn only_smaller(release: &mut Release) {
    move_to(release, &json!({"size": "512Mi"}), &[]);
}

pub(super) fn other_class(release: &mut Release) {
    move_to(release, &json!({"class": "small", "size": "100Mi"}), &[]);
}

pub(super) fn refused(release: &mut Release) {
    for storage in [json!({"size": "512Mi"}), json!({"size": "1Gi", "class": "small"})] {
        release.world.set_field("/storage", storage);
        release.world.mqctl(&UPGRADE).expect(78).assert_stderr(&["nothing was changed"]);
    }
}

fn move_to(release: &mut Release, storage: &Value, kills: &[&str]) {
    let broken = release.under_traffic(&Loss::default(), |Release { world, .. }| {
        let before = world.namespace.object("pvc", &world.claim(0));
        world.set_field("/storage", storage.clone());
        let plan = world.mqctl(&["plan", NAME]).expect(0).stdout;
        assert!(plan.contains("~  storage.size"), "{plan}");
        for step in kills {
            kill_after(world, &UPGRADE, step);
            let plan = world.mqctl(&["abandon", NAME, "--dry-run"]).expect(0).stdout;
            assert!(plan.contains("each on the volume that holds its data"), "{plan}");
        }
        let upgrade = world.mqctl(&UPGRADE).expect(0);

        let claims = world.namespace.list("pvc");
        let old =
            claims.iter().find(|claim| claim["spec"]["volumeName"] == before["spec"]["volumeName"]);
        assert_eq!(old.expect("the old volume stays")["status"]["phase"], "Bound");
        assert_eq!(claims.len(), 2 * world.brokers().len());

        let delete = command_below(&upgrade.stderr, "delete them:");
        World::run(&mut shell(world, delete)).expect(0);
        for claim in world.namespace.list("pvc") {
            assert_eq!(claim["spec"]["resources"]["requests"]["storage"], storage["size"]);
            let class = storage.get("class").unwrap_or(&before["spec"]["storageClassName"]);
            assert_eq!(claim["spec"]["storageClassName"], *class);
        }
        world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
        Vec::new()
    });
    assert_eq!(broken, [""; 0], "{}", release.transcript());
}
