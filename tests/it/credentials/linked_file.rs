//! A symlink in a checkout can't redirect where secrets are written.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use crate::harness::objects::PASSWORD;
use crate::harness::world::{SECRETS_FILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];

/// Returns an installed release in a repository, whose secrets file is a link to this file in
/// `docs`.
fn linked_to(name: &str) -> World {
    let world = World::installed();
    for dir in ["work/.git", "work/docs"] {
        fs::create_dir(world.path(dir)).unwrap();
    }
    world.remove(SECRETS_FILE);
    symlink(format!("../docs/{name}"), world.path(SECRETS_FILE)).unwrap();
    world
}

fn create_empty(world: &World, file: &str) {
    world.write(file, "");
    fs::set_permissions(world.path(file), fs::Permissions::from_mode(0o600)).unwrap();
}

#[test]
fn creates_no_file_through_a_link() {
    let world = linked_to("notes.txt");
    let refused = world.run(&INSTALL).assert_exit(65);
    refused.assert_unchanged();
    assert!(
        refused.stderr.contains("is a symlink to `../docs/notes.txt`, which does not exist"),
        "{refused}"
    );

    let hint = refused.hint();
    assert!(world.shell(&format!("PATH=/bin; {hint}"), &[]).status().unwrap().success());
    world.run(&INSTALL).assert_exit(0);
    assert!(!world.path("work/docs/notes.txt").exists() && !world.path(SECRETS_FILE).is_symlink());
}

#[test]
fn writes_no_secret_into_a_file_that_git_would_not_ignore() {
    let world = linked_to("notes.txt");
    create_empty(&world, "work/docs/notes.txt");
    let refused = world.run(&INSTALL).assert_exit(65);
    refused.assert_unchanged();
    assert!(refused.stderr.contains("/docs/notes.txt"), "{refused}");
}

#[test]
fn shows_and_ignores_the_file_behind_a_link() {
    let world = linked_to("all.secrets.yaml");
    create_empty(&world, "work/docs/all.secrets.yaml");
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    let plan = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(plan.stdout.contains("/docs/all.secrets.yaml"), "{plan}");

    world.run(&INSTALL).assert_exit(0);
    let read = |file| fs::read_to_string(world.path(file)).unwrap();
    assert!(read("work/docs/all.secrets.yaml").contains(PASSWORD));
    assert!(read("work/docs/.gitignore").ends_with("\n*.secrets.yaml\n"));
}
