//! Setting up a schedule.

use serde_json::json;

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
