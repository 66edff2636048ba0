//! Helm hooks in plans and in errors.

use serde_json::{Value, json};
use stand_in::status::recorded;

use crate::fixtures::admission::deny_pods;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::DEPLOYED_MANIFEST;
use crate::harness::world::{PROFILE, World};

fn hook(name: &str, events: &str) -> Value {
    let pod =
        json!({"initContainers": [{"image": "first:1"}], "containers": [{"image": "second:2"}]});
    let metadata = json!({"name": name, "annotations": {"helm.sh/hook": events}});
    json!({"manifest": json!({"kind": "Job", "metadata": metadata, "spec": {"template": {"spec": pod}}}).to_string()})
}

fn hooks() -> Value {
    json!([
        hook("seed", "post-install"),
        hook("tidy", "pre-upgrade, post-upgrade"),
        hook("undo", "pre-rollback"),
        hook("wipe", "pre-delete"),
        hook("check", "test"),
    ])
}

/// Points the profile at a copy of the built-in chart, which Helm renders with hooks as this
/// revision.
fn with_hooks(world: World, revision: u32) -> World {
    world.run(&["export", "chart", "copy"]).assert_exit(0);
    world.profile(
        "prodmq",
        &format!("{PROFILE}chart: {{ref: ../copy}}\nvalues: {{podLabels: {{a: b}}}}\n"),
    );
    world.write("cluster/manifest", DEPLOYED_MANIFEST);
    world.object(
        "next",
        &json!({"manifest": DEPLOYED_MANIFEST, "version": revision, "hooks": hooks()}),
    );
    world.object("status", &json!({"version": 2, "hooks": hooks()}));
    world
}

/// Checks the text, the JSON and the summary that a pipeline gets.
#[track_caller]
fn assert_lists(world: &World, verb: &str, name: &str, events: &[&str]) {
    let line = format!(
        "Will run Helm hook Job/{name} ({}): image first:1, image second:2",
        events.join(", ")
    );
    let text = world.run(&[verb, "prodmq", "--dry-run"]).assert_exit(0);
    assert!(text.stdout.contains(&line) && text.stdout.matches("Helm hook").count() == 1, "{text}");

    let pipeline = world.run(&[verb, "prodmq"]).assert_exit(64);
    assert!(pipeline.stderr.contains(&line), "{pipeline}");

    let plan: Value =
        serde_json::from_str(&world.run(&[verb, "prodmq", "--dry-run", "-o", "json"]).stdout)
            .unwrap();
    let expected = json!([{"object": format!("Job/{name}"), "events": events, "images": ["first:1", "second:2"]}]);
    assert!(
        plan["steps"].as_array().unwrap().iter().any(|step| step["hooks"] == expected),
        "{plan:#}"
    );
}

#[test]
fn plans_list_the_hooks_of_their_operation() {
    assert_lists(&with_hooks(World::with_secrets(), 1), "install", "seed", &["post-install"]);

    let world = with_hooks(World::installed(), 2);
    assert_lists(&world, "upgrade", "tidy", &["pre-upgrade", "post-upgrade"]);
    assert_lists(&world, "delete", "wipe", &["pre-delete"]);
}

#[test]
fn a_rollback_lists_the_hooks_of_the_previous_revision() {
    let world = with_hooks(World::installed(), 2);
    let release = std::fs::read_to_string(world.path("cluster/release")).unwrap();
    let mut release: Value = serde_json::from_str(&release).unwrap();
    release["status"] = json!("pending-upgrade");
    release["updated"] = json!("long ago");
    world.object("release", &release);

    let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(
        run.stdout.contains("Will run Helm hook Job/undo (pre-rollback)")
            && run.stdout.contains("Job/tidy"),
        "{run}"
    );
    assert!(
        run.calls.iter().any(|call| call.args.join(" ").contains("--output json --revision 1")),
        "{run}"
    );
}

#[test]
fn says_if_the_hooks_are_unknown() {
    let world = World::installed();
    world.respond("helm status *", 1, "", "Error: forbidden");
    let run = world.run(&["delete", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("May run Helm hooks: Helm couldn't list"), "{run}");
}

#[test]
fn an_error_of_helm_names_the_hook_that_did_not_complete() {
    let world = with_hooks(World::installed(), 2);
    let mut hooks = hooks();
    hooks[1]["last_run"] = json!({"phase": "Failed"});
    world.object("status", &json!({"version": 2, "hooks": hooks}));
    world.respond(
        "helm upgrade * --history-max *",
        1,
        "",
        "Error: UPGRADE FAILED: context deadline exceeded",
    );

    let run = world.run(&["upgrade", "prodmq", "--yes"]);
    assert!(run.stderr.contains("a Helm hook did not complete: Job/tidy (pre-upgrade"), "{run}");
    assert!(run.stderr.contains("describe job/tidy"), "{run}");
}

/// The upgrade runs the Job `tidy`, but not the Job `undo`.
fn with_complete_hooks() -> World {
    let world = with_hooks(World::installed(), 2);
    let hooks = [("tidy", "post-upgrade"), ("undo", "pre-rollback")].map(|(name, events)| {
        let metadata = json!({"name": name, "annotations": {"helm.sh/hook": events}});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata});
        json!({"manifest": job.to_string()})
    });
    edit_object(&world, "next", |next| next["hooks"] = json!(hooks));
    world
}

fn answer_creation(world: &World, hook: &str, case: &str) {
    let pattern = format!(r#"*"name":"{hook}"*"#);
    deny_pods(world, &[(pattern.as_str(), recorded(case).to_string().as_str())]);
}

#[test]
fn an_invalid_hook_refuses_the_operation_that_runs_it() {
    let world = with_complete_hooks();
    answer_creation(&world, "undo", "invalid");
    world.run(&["plan", "prodmq"]).assert_exit(0);

    answer_creation(&world, "tidy", "invalid");
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
    assert!(run.stderr.contains("Job/tidy") && run.stderr.contains("containerPort"), "{run}");
}

#[test]
fn a_hook_that_helm_recreates_is_accepted() {
    let world = with_complete_hooks();
    answer_creation(&world, "tidy", "already exists");
    world.write("cluster/dry-run.Job", &recorded("immutable").to_string());

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(!run.output().contains("didn't check Job/tidy"), "{run}");
}

#[test]
fn an_unchecked_hook_is_in_the_plan_with_its_reason() {
    let world = with_complete_hooks();
    answer_creation(&world, "tidy", "no permission");

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.output().contains("didn't check Job/tidy: you aren't allowed"), "{run}");
}
