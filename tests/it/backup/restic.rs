//! restic's environment and exit codes.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use crate::harness::world::World;

const LIST: [&str; 5] = ["backup", "list", "prodmq", "--repository", "s3:host/bucket"];

#[test]
fn gets_its_credentials_but_no_variable_that_selects_snapshots() {
    let world = World::installed();
    let script = r#"#!/bin/sh
[ -z "$RESTIC_HOST$RESTIC_REPOSITORY_FILE" ] || exit 1
[ -n "$RESTIC_PASSWORD" ] && [ -n "$AWS_ACCESS_KEY_ID" ] && echo '[]'
"#;
    world.write("bin/restic", script);
    fs::set_permissions(world.path("bin/restic"), Permissions::from_mode(0o755)).unwrap();

    let mut command = world.command(&LIST);
    for name in ["RESTIC_HOST", "RESTIC_REPOSITORY_FILE", "RESTIC_PASSWORD", "AWS_ACCESS_KEY_ID"] {
        command.env(name, "x");
    }
    world.transcribe(&LIST, &mut command).assert_exit(0);
}

#[test]
fn says_that_the_repository_is_locked() {
    let world = World::installed();
    world.program("restic");
    world.respond("restic *", 11, "", "unable to create lock in backend");

    let run = world.run_with(("RESTIC_PASSWORD", "x"), &LIST);
    assert!(run.stderr.contains("is locked by another restic process"), "{run}");
    assert!(run.stderr.contains("`restic unlock` then removes it"), "{run}");
}
