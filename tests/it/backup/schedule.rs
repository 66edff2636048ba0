//! Setting up a schedule.

use std::fs;

use serde_json::json;

use crate::fixtures::backlog::{READ_BACKLOG, backlog, transient_queue};
use crate::fixtures::backups::backup_note;
use crate::harness::world::{PROFILE, World};

const PLAN: [&str; 4] = ["upgrade", "prodmq", "--dry-run", "--verbose"];

fn set_backup(world: &World, lines: &[&str]) {
    world.profile("prodmq", &format!("{PROFILE}backup:\n  {}\n", lines.join("\n  ")));
}

/// Starts with a bare schedule and completes it using the examples in the error message.
fn scheduled() -> World {
    const SCHEDULE: &str = "schedule: \"0 2 * * *\"";
    let world = World::installed();
    set_backup(&world, &[SCHEDULE]);

    let refused = world.run(&PLAN);
    let examples = refused.stderr.split("such as `").skip(1);
    let mut lines: Vec<&str> = examples.filter_map(|rest| rest.split('`').next()).collect();
    assert_eq!(lines.len(), 3, "{refused}");

    lines.push(SCHEDULE);
    set_backup(&world, &lines);
    world
}

#[test]
fn the_examples_of_one_error_complete_a_schedule() {
    let plan = scheduled().run(&PLAN).assert_exit(0).stdout;
    assert!(plan.contains("stop each broker for about 15 s plus 34 s per GiB"), "{plan}");
}

#[test]
fn reports_a_folder_and_an_impossible_time_together_with_the_missing_fields() {
    let world = World::installed();
    set_backup(&world, &["schedule: \"0 24 * * *\"", "repository: ../backups"]);

    let run = world.run(&["plan", "prodmq", "--offline"]);
    for words in
        ["hour 0-23", "cannot reach a local directory", "`backup.secret`", "`backup.image`"]
    {
        assert!(run.output().contains(words), "{words}: {run}");
    }
}

#[test]
fn the_plan_warns_until_the_secret_has_a_password() {
    let world = scheduled();
    let plan = || world.run(&PLAN).assert_exit(0).stdout;
    let write_secret = |key: &str| {
        let secret =
            json!({"kind": "Secret", "metadata": {"name": "restic"}, "data": {key: "eA=="}});
        world.object("secret.restic", &secret);
    };

    assert!(plan().contains("create secret generic restic --from-env-file=restic.env"));
    write_secret("password");
    assert!(plan().contains("has no RESTIC_PASSWORD"));
    write_secret("RESTIC_PASSWORD");
    assert!(!plan().contains("backups will fail"));
}

#[test]
fn a_backlog_must_be_expendable_and_the_job_gets_the_patterns() {
    let world = scheduled();
    let queues = [transient_queue("thumbs.$$", "prodmq-0")];
    world.answer(READ_BACKLOG, &backlog(&json!({"transient": queues})));

    let refused = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
    refused.assert_unchanged();
    assert!(refused.stderr.contains("100 transient messages in `thumbs.$$`"), "{refused}");

    let profile = fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    world.profile("prodmq", &format!("{profile}expendableQueues: ['thumbs.$$']\n"));
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);

    let list = run.changes().iter().find(|call| call.stdin.contains("CronJob")).unwrap().input();
    let job = &list["items"][3]["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    let value = job["containers"][0]["env"][1]["value"].as_str().unwrap();
    assert!(!value.contains('$'), "Kubernetes would expand it: {value}");
    assert_eq!(serde_json::from_str::<Vec<String>>(value).unwrap(), ["thumbs.$$"]);
}

#[test]
fn status_fails_once_a_scheduled_backup_is_overdue() {
    let status = |created: &str, job_status| {
        let world = scheduled();
        world.record("lastBackup", &backup_note());
        let metadata = json!({"name": "prodmq-backup", "creationTimestamp": created});
        let job = json!({"kind": "CronJob", "metadata": metadata, "status": job_status});
        world.object("cronjob.prodmq-backup", &job);
        world.run(&["status", "prodmq"])
    };
    let (old, new) = ("2026-01-01T00:00:00Z", "2999-01-01T00:00:00Z");

    status(new, json!({})).assert_exit(0);
    assert!(status(old, json!({})).assert_exit(4).stdout.contains("a scheduled backup is overdue"));

    let stuck = json!({"active": [{}], "lastScheduleTime": "2026-06-01T02:00:00Z"});
    assert!(status(new, stuck).assert_exit(4).stdout.contains("the last scheduled backup failed"));
}
