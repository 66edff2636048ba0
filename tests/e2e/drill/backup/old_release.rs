//! A restore destroys nothing until it has succeeded.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{CREATE, RESTORE};
use crate::drill::advice::shell;
use crate::drill::ledger::Loss;
use crate::drill::release::Release;
use crate::harness::environment::KHEPRI;
use crate::harness::kills::kill_after;
use crate::harness::outage::assert_no_trace;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};

const ABANDON: [&str; 4] = ["abandon", NAME, "--confirm", NAME];

pub(super) fn pods_that_cannot_start(release: &mut Release) {
    let Release { world, ledger, .. } = release;
    world.mqctl(&CREATE).expect(0);
    ledger.write_through("mq-0");
    let pods = world.namespace.pods();

    // With this policy, no node asks a registry for the image that doesn't exist.
    world.set_field("/values/image", json!({"pullPolicy": "Never"}));

    let huge = json!({"requests": {"memory": "900Gi"}, "limits": {"memory": "900Gi"}});
    for (field, value, words) in [
        ("/image/tag", json!("4.3.99"), "cannot pull an image"),
        ("/values/nodeSelector", json!({"pool": "misspelled"}), "cannot be scheduled"),
        ("/values/resources", huge, "Insufficient memory"),
    ] {
        let before = world.profile.pointer(field).cloned().unwrap_or_else(|| json!({}));
        world.set_field(field, value);
        fails_at_once(world).assert_stderr(&[words]);
        assert_eq!(world.namespace.pods(), pods, "{field}");
        world.set_field(field, before);
    }
    world.assert_healthy();

    // Without a StatefulSet there is no trial pod, so the brokers' own pods end the wait.
    world.delete();
    world.set_field("/image/tag", json!("4.3.99"));
    let failed = fails_at_once(world).assert_stderr(&["cannot pull an image"]);

    world.set_field("/image/tag", json!(KHEPRI));
    let abandoned = follow(world, &failed.stderr, "hint: mqctl abandon");
    follow(world, &abandoned.stdout, "Next: mqctl install");
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

#[track_caller]
fn fails_at_once(world: &World) -> RunResult {
    let begun = Instant::now();
    let failed = world.mqctl(&[&RESTORE[..], &["--timeout", "5m"]].concat()).expect(75);
    assert!(begun.elapsed() < Duration::from_secs(150), "{}", failed.summary());
    failed
}

/// Finds `start` in the output and runs the command that follows the colon.
#[track_caller]
fn follow(world: &World, output: &str, start: &str) -> RunResult {
    let found = output.find(start).unwrap_or_else(|| panic!("no `{start}` in:\n{output}"));
    let (_, command) = output[found..].lines().next().unwrap().split_once(": ").unwrap();
    World::run(&mut shell(world, command)).expect(0)
}

/// The ledger has messages from after the backup, which only the old volumes contain.
pub(super) fn abandon_after_kills(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    world.mqctl(&CREATE).expect(0);
    ledger.write_through("mq-0");
    let (pods, volumes) = (world.namespace.pods(), volumes(world));

    kill_after(world, &RESTORE, "Started a trial pod");
    world.mqctl(&ABANDON).expect(0);
    assert_eq!(world.namespace.pods(), pods);

    // A rename begins by reserving the volume for a claim that doesn't exist yet. This is what an
    // `abandon` leaves if it's killed right then.
    let interrupt_rename = || {
        let reserved = json!({"spec": {"claimRef": {"name": world.claim(0), "uid": null}}});
        world.namespace.patch(&format!("pv/{}", volumes[0]), &reserved);
    };

    // The restore and its reversal may both be interrupted, and may take turns.
    // The plan says "Set aside" too, so match the end of the timestamp on the result line.
    kill_after(world, &RESTORE, "s Set aside 1 volume");
    interrupt_rename();
    kill_after(world, &RESTORE, "Started the helper pods");
    let new_claim = world.namespace.object("pvc", &world.claim(0));
    assert_ne!(new_claim["spec"]["volumeName"], *volumes[0], "the old volume would be overwritten");

    kill_after(world, &ABANDON, "Restored 1 old volume");
    kill_after(world, &RESTORE, "Created the volumes");
    kill_after(world, &ABANDON, "Deleted 1 volume (1Gi)");
    interrupt_rename();
    world.mqctl(&ABANDON).expect(0);

    assert_is_back(release, &volumes);
}

/// Only the old volume has the messages that were published after the backup.
pub(super) fn keeps_old_volumes(release: &mut Release) {
    let world = &release.world;
    world.mqctl(&CREATE).expect(0);
    let old = volumes(world).remove(0);

    let restored = world.mqctl(&RESTORE).expect(0);
    assert!(volumes(world).contains(&old) && volumes(world).len() == 2, "{}", restored.summary());

    let delete = restored.stderr.lines().find(|line| line.contains(" delete pvc "));
    World::run(&mut shell(world, delete.expect("a command").trim())).expect(0);
    assert!(!volumes(world).contains(&old));
    world.assert_healthy();
}

/// The backup claims to have more messages than it does.
pub(super) fn abandon_after_missing_messages(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    world.mqctl(&CREATE).expect(0);
    ledger.write_through(world.pod(0));
    let volumes = volumes(world);

    let backups = world.work().join("backups").join(&world.namespace.0).join(NAME);
    let file = fs::read_dir(backups).unwrap().next().unwrap().unwrap().path().join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let mut queues = manifest["queues"].as_array_mut().unwrap().iter_mut();
    queues.find(|queue| queue["name"] == "quorum").unwrap()["messages"] = 1000.into();
    fs::write(&file, manifest.to_string()).unwrap();

    // A restore also keeps the volume of a claim that someone deleted while it was in use.
    world.namespace.kubectl(&["delete", "pvc", &world.claim(0), "--wait=false"]);
    world.mqctl(&["restart", NAME, "--yes"]).expect(78).assert_stderr(&["deleted PVC"]);

    let restored = world.mqctl(&RESTORE).expect(3).assert_stderr(&["Kept the way back"]);
    world.mqctl(&["abandon", NAME, "--yes"]).expect(64);
    let abandoned = follow(world, &restored.stderr, "hint: mqctl abandon");

    assert_eq!(self::volumes(world).len(), 2 * volumes.len(), "the restored volumes are kept");
    follow(world, &abandoned.stdout, "To delete them: kubectl");
    assert_is_back(release, &volumes);
}

fn assert_is_back(Release { world, ledger, .. }: &Release, old_volumes: &[String]) {
    assert_eq!(volumes(world), old_volumes);
    world.assert_healthy();
    assert_no_trace(world);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

/// The `PersistentVolume` of each claim in the namespace.
fn volumes(world: &World) -> Vec<String> {
    let claims = world.namespace.list("pvc");
    claims.iter().map(|claim| claim["spec"]["volumeName"].as_str().unwrap().to_owned()).collect()
}
