//! The scheduled backup runs another mqctl against the same journal.

use mqctl::live::journal::FORMAT;
use serde_json::json;

use crate::fixtures::cluster::{edit_object, read_object};
use crate::fixtures::releases::installed_with;
use crate::harness::objects;
use crate::harness::world::{JOURNAL, PROFILE, World};

const UPGRADE: [&str; 3] = ["upgrade", "prodmq", "--yes"];

fn schedule(image: &str) -> String {
    format!(
        "backup: {{repository: 's3:host/bucket', schedule: 0 2 * * *, secret: restic, image: '{image}'}}\n"
    )
}

/// A release whose journal was last written by the mqctl in `mqctl:old`.
fn with_old_job() -> World {
    let world = installed_with(&schedule("mqctl:old"));
    edit_object(&world, JOURNAL.trim_start_matches("cluster/"), |it| {
        it["data"]["format"] = "3".into();
    });

    let template = json!({"spec": {"containers": [{"image": "mqctl:old"}]}});
    let mut job = objects::of_mqctl("CronJob", "prodmq-backup");
    job["spec"] = json!({"jobTemplate": {"spec": {"template": template}}});
    let secret = read_object(&world, "secret.prodmq-mqctl-credentials");
    job["metadata"]["annotations"] = secret["metadata"]["annotations"].clone();
    world.object("cronjob.prodmq-backup", &job);
    world
}

fn stored_format(world: &World) -> String {
    let journal = read_object(world, JOURNAL.trim_start_matches("cluster/"));
    journal["data"]["format"].as_str().unwrap().to_owned()
}

/// The profile has `mqctl:new`, whose `mqctl version` prints these versions.
fn with_new_image(versions: &serde_json::Value) -> World {
    let world = with_old_job();
    world.profile("prodmq", &format!("{PROFILE}{}", schedule("mqctl:new")));

    let status = json!({"containerStatuses": [{"name": "version", "state": {"terminated": {"exitCode": 0}}}]});
    let pod = json!({"kind": "Pod", "metadata": {"name": "image-pod"}, "status": status});
    world.respond(
        "kubectl * get pods *controller-uid=u1*",
        0,
        &json!({"items": [pod]}).to_string(),
        "",
    );
    world.respond("kubectl * logs image-pod *", 0, &json!({"versions": versions}).to_string(), "");
    world
}

#[test]
fn a_change_is_refused_until_the_image_is_updated() {
    let world = with_old_job();
    for command in [&["restart", "prodmq", "--yes"][..], &["stop", "prodmq", "--dry-run"]] {
        let run = world.run(command).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("set `backup.image`"), "{run}");
    }

    // Nothing is written if there's nothing to change.
    world.run(&UPGRADE).assert_exit(0);
    assert_eq!(stored_format(&world), "3");
}

#[test]
fn a_new_image_is_tried_before_the_journal_changes() {
    let world = with_new_image(&json!({"mqctl": "0.9.0"}));
    let run = world.run(&UPGRADE).assert_exit(78);
    assert!(run.stderr.contains("the mqctl in `mqctl:new` is too old"), "{run}");
    assert_eq!(stored_format(&world), "3");

    let world = with_new_image(&json!({"journalFormat": FORMAT}));
    world.run(&UPGRADE).assert_exit(0);
    assert_eq!(stored_format(&world), FORMAT.to_string());
    world.run(&["restart", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn removing_the_schedule_needs_no_image() {
    let world = with_old_job();
    world.copy().run(&["delete", "prodmq", "--yes"]).assert_exit(0);

    world.profile("prodmq", PROFILE);
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn a_repair_goes_ahead_and_says_so() {
    let world = with_old_job();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(false)));

    let plan = world.run(&["stop", "prodmq", "--dry-run"]).assert_exit(0).stdout;
    assert!(plan.contains("scheduled backups will fail if their mqctl is older"), "{plan}");
}
