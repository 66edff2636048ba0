use std::process::Command;

use serde_json::json;

use super::{COMMITS, fixture};
use crate::fixtures::backups::{restorable, with_backup_manifest};
use crate::harness::world::World;

fn with_backup_of(commit: &str) -> World {
    let world = restorable();
    let dir = world.path("work/backups/rabbitmq");
    std::fs::remove_dir_all(dir.join("prodmq")).unwrap();

    let mut tar = Command::new("tar");
    assert!(
        tar.arg("-xzf")
            .arg(fixture(commit, "backup.tar.gz"))
            .arg("-C")
            .arg(dir)
            .status()
            .unwrap()
            .success()
    );
    world
}

#[test]
fn every_backup_is_listed_and_can_be_verified_and_restored() {
    for commit in COMMITS {
        let world = with_backup_of(commit);
        let list = world.run(&["backup", "list", "prodmq", "-o", "json"]).assert_exit(0).json();
        assert_eq!(list["backups"][0]["messages"], 10, "{commit}: {list}");

        world.run(&["backup", "verify", "prodmq", "--dry-run"]).assert_exit(0);

        let id = list["backups"][0]["id"].as_str().unwrap();
        let settings = "replicas: 1\nversion: 4.3.6\nbackup: {repository: ../backups}\n";
        world.profile("prodmq", &format!("format: 1\nnamespace: rabbitmq\n{settings}"));
        let plan = world
            .run(&["backup", "restore", "prodmq", id, "--dry-run", "-o", "json"])
            .assert_exit(0);
        assert!(plan.stdout.contains("/mnesia/rabbit@prodmq-0"), "{commit}: {plan}");
    }
}

#[test]
fn a_newer_backup_is_called_newer_whatever_its_shape() {
    let world = with_backup_manifest("", json!({"format": 99, "parts": []}));
    for command in ["list", "verify", "restore"] {
        let run = world.run(&["backup", command, "prodmq"]);
        run.assert_unchanged();
        assert!(run.code != Some(0) && run.stderr.contains("written by a newer mqctl"), "{run}");
        assert!(!run.stdout.contains("backup create") && !run.stderr.contains("damaged"), "{run}");
    }
}
