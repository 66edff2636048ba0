//! `protected: true` applies to every profile for the release.

use crate::harness::world::{PROFILE, World};

const PURGE: [&str; 5] = ["delete", "copy", "--purge", "--confirm", "prodmq"];

/// A protected release, and the profile `copy` for the same release without that line.
fn with_unprotected_copy() -> World {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}protected: true\n"));
    let run = world.run(&["upgrade", "prodmq"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["annotate"], "{run}");

    world.profile("copy", &format!("{PROFILE}release: prodmq\n"));
    world
}

#[test]
fn a_copy_of_the_profile_cannot_purge_the_release() {
    let world = with_unprotected_copy();

    let plan = world.run(&["delete", "copy", "--purge", "--dry-run"]).assert_exit(0);
    assert!(plan.stdout.contains("warning: `prodmq` is protected"), "{plan}");
    world.run(&PURGE).assert_exit(64).assert_unchanged();

    world.run(&["delete", "copy", "--confirm", "prodmq"]).assert_exit(0);
    world.run(&PURGE).assert_exit(64).assert_unchanged();
}

#[test]
fn an_upgrade_with_the_copy_keeps_the_protection() {
    let world = with_unprotected_copy();

    let run = world.run(&["upgrade", "copy", "--confirm", "prodmq"]).assert_exit(0);
    assert!(run.stderr.contains("is protected, even though this profile doesn't say so"), "{run}");
    world.run(&PURGE).assert_exit(64).assert_unchanged();
}

#[test]
fn the_hint_lifts_the_protection() {
    let world = with_unprotected_copy();
    let refused = world.run(&["delete", "copy", "--purge", "--yes"]).assert_exit(64);

    let lifted = world.shell(refused.hint(), &[]).output().unwrap();
    assert!(lifted.status.success(), "{lifted:?}");
    world.run(&PURGE).assert_exit(0);
}
