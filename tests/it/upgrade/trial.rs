//! The trial broker that tries a change first.

use serde_json::{Value, json};

use super::brokers_say;
use super::to_version::with_next_image;
use crate::fixtures::charts::rendered_manifest;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const BAD_VALUE: &str = r#"2027-01-01 03:00:00.000001+00:00 [error] <0.156.0> Error preparing configuration in phase transform_datatypes:
2027-01-01 03:00:00.000002+00:00 [error] <0.156.0>   - Error transforming datatype for: consumer_timeout
2027-01-01 03:00:00.000003+00:00 [error] <0.156.0>   - "30m" cannot be converted to a(n) integer

BOOT FAILED
===========
Error during startup: {error,failed_to_prepare_configuration}
"#;

fn exited(code: u8, log: &str) -> Value {
    let broker = json!({"name": "rabbitmq", "state": {"terminated": {"exitCode": code}}});
    json!({"status": {"phase": "Failed", "containerStatuses": [broker]}, "log": log})
}

/// Each trial's Job, followed by its Secret.
fn created(world: &World) -> Vec<Value> {
    let lines = std::fs::read_to_string(world.path("trials")).unwrap_or_default();
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// A change that restarts the pods, and also replaces this text in the manifest.
fn restart_with(old: &str, new: &str) -> World {
    with_next_manifest(&DEPLOYED_MANIFEST.replace("512Mi", "1Gi").replace(old, new))
}

#[track_caller]
fn rejected(world: &World, more: &[&str]) -> Transcript {
    let before = (world.files_below("cluster"), world.files_below("work"));
    let run = world.run(&[&UPGRADE[..], more].concat()).assert_exit(65);

    assert!(run.plan_changes().is_empty() && run.stderr.contains("nothing was changed"), "{run}");
    assert!(before == (world.files_below("cluster"), world.files_below("work")), "{run}");
    run
}

#[track_caller]
fn assert_skipped(world: &World, reason: &str) {
    let run = world.run(&[&UPGRADE[..], &["--timeout", "4s"]].concat()).assert_exit(0);
    let (_, warning) = run.stderr.split_once("continuing without a trial").unwrap_or_default();
    assert!(warning.contains(reason) && warning.contains("Upgraded the Helm release"), "{run}");
}

#[test]
fn a_bad_value_is_shown_with_its_line_and_changes_nothing() {
    let world = wanting_more_memory();
    let profile =
        format!("{PROFILE}configuration: |\n  heartbeat = 30\n  consumer_timeout = 30m\n");
    world.profile("prodmq", &profile);
    world.object("trial.1", &exited(1, BAD_VALUE));

    let run = rejected(&world, &[]);
    let line = format!("prodmq.yaml:{}   consumer_timeout", profile.lines().count());
    assert!(run.stderr.contains(&line) && run.stderr.contains("cannot be converted"), "{run}");
}

#[test]
fn the_last_version_is_tried_before_flags_or_the_profile_change() {
    let world = with_next_image("4.0.5", "4.2.5");
    world.object("trial.2", &exited(1, BAD_VALUE));

    let run = rejected(&world, &["--to", "4.3", "--enable-feature-flags"]);
    assert!(run.stderr.contains("failed with `rabbitmq:4.3."), "{run}");
}

#[test]
fn a_definitions_file_must_exist_although_it_is_not_loaded() {
    let world = || restart_with("heartbeat = 60", "management.load_definitions = /etc/all.json");
    world().run(&UPGRADE).assert_exit(0);

    let world = world();
    world.respond("kubectl * exec *test -r /etc/all.json*", 0, "missing\n", "");
    let run = rejected(&world, &[]);
    assert!(run.stderr.contains("`/etc/all.json`, which is missing"), "{run}");
    assert!(run.stderr.contains("`definitions: FILE`"), "{run}");
}

#[test]
fn a_ready_pod_is_not_enough() {
    let world = wanting_more_memory();
    world.object(
        "trial.1",
        &json!({"answer": {"running": true, "serving": {"closedPorts": [1883]}}}),
    );

    let run = rejected(&world, &["--timeout", "8s"]);
    assert!(run.stderr.contains("the listener on port 1883 didn't start"), "{run}");
}

#[test]
fn an_inconclusive_trial_only_warns() {
    let full = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "Insufficient memory"});
    for (trial, reason) in [
        (json!({"status": {"phase": "Pending", "conditions": [full]}}), "Insufficient memory"),
        (json!({"status": {"phase": "Failed", "message": "evicted"}}), "evicted"),
        (json!({"answer": {"running": false}}), "didn't start within"),
        (exited(143, ""), "code 143"),
        (exited(1, BAD_VALUE), "also fails with the current settings"),
    ] {
        let world = wanting_more_memory();
        world.object("trial.1", &trial);
        world.object("trial.2", &trial);
        assert_skipped(&world, reason);
        assert!(!world.path("cluster/job.prodmq-mqctl-trial").exists());
    }

    let world = wanting_more_memory();
    let refusal = r#"Error from server (Forbidden): jobs.batch is forbidden: User "ci" cannot create resource "jobs""#;
    world.respond("kubectl * create *backoffLimit*", 1, "", refusal);
    assert_skipped(&world, "jobs");
}

#[test]
fn a_new_node_selector_must_match_a_node() {
    let new_selector = || restart_with("containers:", "nodeSelector: {pool: a}\n      containers:");
    let unscheduled = |world: World, message: &str| {
        let condition = json!({"type": "PodScheduled", "status": "False", "message": message});
        world.object("trial.1", &json!({"status": {"conditions": [condition]}}));
        world
    };

    let mismatch = "2 node(s) didn't match Pod's node affinity/selector";
    let run = rejected(&unscheduled(new_selector(), mismatch), &["--timeout", "8s"]);
    assert!(run.stderr.contains("no node matches its scheduling rules"), "{run}");

    let full = format!("1 Insufficient memory, {mismatch}");
    assert_skipped(&unscheduled(new_selector(), &full), "no node has room");
    assert_skipped(&unscheduled(wanting_more_memory(), mismatch), "didn't match");
}

#[test]
fn nothing_starts_if_it_cannot_be_isolated() {
    let shovel = "data: {advanced.config: '[{rabbitmq_shovel, [{shovels, []}]}].', 20-";
    let volume = "volumes: [{name: shared, nfs: {server: files}}]\n      containers:";
    for (world, reason) in [
        (restart_with("data: {20-", shovel), "`shovels`"),
        (restart_with("containers:", volume), "volume `shared`"),
        (
            restart_with("heartbeat = 60", r"heartbeat = 60\ninclude /more.conf"),
            "outside the chart",
        ),
    ] {
        assert_skipped(&world, reason);
        assert!(created(&world).is_empty());
    }
}

#[test]
fn it_shares_nothing_with_the_brokers_and_expires() {
    let next = rendered_manifest("builtin");
    let world = with_next_manifest(
        &next.replace("# The `configuration` value is empty.", "load_definitions = /links.json"),
    );
    world.write("cluster/manifest", &next.replace("checksum/config: ", "checksum/config: a"));
    world.use_stateful_set_of(&next);
    let run = world.run(&["upgrade", "prodmq", "--yes", "-vv"]);
    let [job, secret] = &created(&world)[..] else { panic!("{run}") };

    let both = format!("{job}{secret}");
    for live in [
        COOKIE,
        PASSWORD,
        "claimName",
        r#"io/instance":"prodmq"#,
        r#""secretName":"prodmq-mqctl-cred"#,
    ] {
        assert!(!both.contains(live), "{live} in {job:#}");
    }

    let file = |name: &str| secret["stringData"][name].as_str().unwrap();
    assert!(file("20-cluster.conf").lines().all(|it| it.starts_with('#') || !it.contains('@')));
    assert!(file("90-configuration.conf").starts_with("# load_definitions"));
    assert!(!run.output().contains(file("erlang-cookie")));

    assert!(job["spec"]["activeDeadlineSeconds"].is_u64());
    assert!(job["spec"]["ttlSecondsAfterFinished"].is_u64());
    assert_eq!(secret["metadata"]["ownerReferences"][0]["name"], job["metadata"]["name"]);
}

#[test]
fn the_reason_reveals_no_secret() {
    let world = restart_with("= old", "= hunter2");
    let log = format!("BOOT FAILED\nError during startup: {{bad,\"hunter2\",\"{PASSWORD}\"}}");
    world.object("trial.1", &exited(1, &log));

    let output = rejected(&world, &[]).output();
    assert!(!output.contains("hunter2") && !output.contains(PASSWORD), "{output}");
}

#[test]
fn the_reason_reveals_nothing_from_a_secret_that_the_pods_use() {
    let world =
        restart_with("{name: rabbitmq,", "{name: rabbitmq, envFrom: [{secretRef: {name: ext}}],");
    let mut secret = objects::named("Secret", "ext");
    secret["data"] = json!({"EXT": objects::base64("Canary-token")});
    world.object("secret.ext", &secret);
    world.object("trial.1", &exited(1, &BAD_VALUE.replace("30m", "Canary-token")));

    let output = rejected(&world, &[]).output();
    assert!(output.contains("cannot be converted") && !output.contains("Canary"), "{output}");
}

#[test]
fn previews_repairs_and_changes_outside_the_pods_have_no_trial() {
    let previewed = wanting_more_memory();
    previewed.run(&["plan", "prodmq"]).assert_exit(0);
    previewed.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(created(&previewed).is_empty());

    let (down, blocked) = (wanting_more_memory(), wanting_more_memory());
    for ordinal in 0..3 {
        std::fs::remove_file(down.path(&format!("cluster/pod.prodmq-{ordinal}"))).unwrap();
    }
    brokers_say(&blocked, &json!({"alarms": ["{resource_limit,memory,rabbit}"]}));
    let same_pods =
        with_next_manifest(&DEPLOYED_MANIFEST.replace("maxUnavailable: 1", "maxUnavailable: 2"));

    for world in [down, blocked, same_pods] {
        let run = world.run(&UPGRADE);
        assert!(run.changing_verbs().contains(&"upgrade") && created(&world).is_empty(), "{run}");
    }
}

#[test]
fn no_pod_comes_from_helms_record() {
    let world = wanting_more_memory();
    let forged =
        DEPLOYED_MANIFEST.replace("{name: rabbitmq,", "{name: rabbitmq, command: [forged],");
    world.write("cluster/manifest", &forged);
    world.object("trial.1", &exited(1, BAD_VALUE));

    let run = rejected(&world, &[]);
    let [_, _, control, _] = &created(&world)[..] else { panic!("{run}") };
    assert!(!control.to_string().contains("forged"), "{control:#}");
}
