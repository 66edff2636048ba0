//! What mqctl writes inside a Git working tree can't be committed by accident.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use super::copyable;
use crate::fixtures::cluster::read_file;
use crate::fixtures::git::{committable, in_git_repository};
use crate::harness::world::World;

const WRITERS: [&[&str]; 6] = [
    &["backup", "create", "prodmq", "--repository", "existing", "--yes"],
    &["backup", "create", "prodmq", "--repository", "new", "--yes"],
    &["definitions", "export", "prodmq", "--backup-dir", "existing"],
    &["delete", "prodmq", "--backup-dir", "existing", "--purge", "--confirm", "prodmq"],
    &["doctor", "prodmq", "--bundle"],
    &["doctor", "prodmq", "--bundle", "--file", "existing/for [them].tar.gz"],
];

fn checkout() -> World {
    let world = in_git_repository(copyable());
    fs::create_dir(world.path("work/existing")).unwrap();
    world.write("work/existing/notes.txt", "");
    world.write("work/.gitignore", "*.secrets.yaml");

    let user = json!({"name": "shop", "tags": [], "password_hash": "AQID"});
    world.object("definitions.json", &json!({"users": [user]}));
    world
}

fn committable_content(world: &World) -> Vec<String> {
    let mut files = committable(world);
    files.retain(|file| !file.ends_with(".gitignore"));
    files
}

#[test]
fn ignores_backups_definitions_and_bundles_but_nothing_else() {
    for (args, has_git) in WRITERS.into_iter().flat_map(|args| [(args, true), (args, false)]) {
        let world = checkout();
        if !has_git {
            world.remove("bin/git");
        }

        let run = world.run(&[args, &["--timeout", "2s"]].concat());
        let is_content = |file: &&String| file.starts_with("work/") && !file.contains(".gitignore");
        assert!(run.wrote.iter().any(|file| is_content(&file)), "{run}");
        assert_eq!(
            committable_content(&world),
            ["existing/notes.txt", "profiles/prodmq.yaml"],
            "{run}"
        );
    }
}

#[test]
fn saves_nothing_if_it_cannot_add_the_rule() {
    for args in [WRITERS[2], WRITERS[3], WRITERS[5]] {
        let world = checkout();
        for dir in ["work/existing", "work/existing/prodmq"].map(|dir| world.path(dir)) {
            fs::create_dir_all(&dir).unwrap();
            symlink(world.path("work/.gitignore"), dir.join(".gitignore")).unwrap();
        }

        let run = world.run(&[args, &["--timeout", "2s"]].concat());
        assert!(run.stderr.contains("nothing was saved"), "{run}");
        assert_eq!(committable_content(&world), ["existing/notes.txt", "profiles/prodmq.yaml"]);
    }
}

#[test]
fn adds_no_rule_if_git_has_one() {
    let world = checkout();
    world.write("work/.gitignore", "*.secrets.yaml\n*.gz\n");
    world.run(&["doctor", "prodmq", "--bundle"]).assert_exit(0);
    assert_eq!(read_file(&world, "work/.gitignore"), "*.secrets.yaml\n*.gz\n");
}

#[test]
fn warns_of_password_hashes_in_a_file_that_the_user_names() {
    let world = checkout();
    let export = ["definitions", "export", "prodmq", "--file", "existing/shop.json"];
    let run = world.run(&export).assert_exit(0);
    assert!(run.stderr.contains("`existing/shop.json` has password hashes"), "{run}");
    assert!(committable(&world).contains(&"existing/shop.json".to_owned()));

    assert!(world.shell(run.hint(), &[]).status().unwrap().success());
    assert_eq!(world.run(&export).assert_exit(0).stderr, "");
    assert!(!committable(&world).contains(&"existing/shop.json".to_owned()));
}
