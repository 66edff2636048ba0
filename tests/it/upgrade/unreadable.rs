//! Manifests that are hard or impossible to read, and changes without a dry run.

use serde_json::json;

use super::refused;
use super::same_data::replacing;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const CONFIRMED: [&str; 4] = ["upgrade", "prodmq", "--confirm", "prodmq"];
const INVALID: &str = "---\na: b: c\n";

fn edit_manifest(world: &World, edit: impl Fn(&str) -> String) {
    edit_object(world, "next", |next| {
        next["manifest"] = edit(next["manifest"].as_str().unwrap()).into();
    });
}

fn assert_needs_name(world: &World, reason: &str) {
    let run = world.run(&UPGRADE);
    let stderr = refused(&run, 64);
    assert!(stderr.contains("didn't check that the brokers will find their data"), "{run}");
    assert!(stderr.contains(reason), "{run}");

    let run = world.run(&CONFIRMED);
    assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
}

#[test]
fn a_custom_tag_hides_no_later_object() {
    let tagged = "---\nkind: ConfigMap\nmetadata: {name: extra}\ndata: {a: !custom b}\n";
    let world = replacing("/var/lib/rabbitmq", "/data");
    edit_manifest(&world, |manifest| format!("{tagged}{manifest}"));

    let run = world.run(&CONFIRMED);
    assert!(refused(&run, 78).contains("would start empty"), "{run}");
}

#[test]
fn no_is_a_boolean() {
    let world = replacing("/var/lib/rabbitmq", "/data");
    edit_manifest(&world, |it| it.replace("containers:", "hostNetwork: no\n      containers:"));

    let run = world.run(&CONFIRMED);
    assert!(refused(&run, 78).contains("would start empty"), "{run}");
}

#[test]
fn a_list_of_labels_needs_the_release_name() {
    let listed = "---\nkind: ConfigMap\nmetadata: {name: extra, labels: [a]}\n";
    let world = with_next_manifest(&format!("{DEPLOYED_MANIFEST}{listed}"));
    assert_needs_name(&world, "`metadata.labels` of `ConfigMap/extra` isn't a mapping");
}

#[test]
fn an_unreadable_next_revision_needs_the_release_name() {
    let world = with_next_manifest(&format!("{INVALID}{DEPLOYED_MANIFEST}"));
    assert_needs_name(&world, "isn't valid YAML");
}

#[test]
fn an_unreadable_deployed_revision_needs_the_release_name() {
    let world = wanting_more_memory();
    world.write("cluster/manifest", &format!("{INVALID}{DEPLOYED_MANIFEST}"));
    assert_needs_name(&world, "isn't valid YAML");
}

#[test]
fn a_plan_without_a_preview_says_that_there_was_no_dry_run() {
    let world = wanting_more_memory();
    world.write("cluster/template", DEPLOYED_MANIFEST);
    world.object("release", &objects::release("pending-upgrade", "2"));

    let run = world.run(&["plan", "prodmq"]);
    assert!(run.output().contains("the API server didn't check the chart's objects"), "{run}");
}

#[test]
fn an_unreadable_first_revision_says_which_checks_did_not_run() {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}values: {{podLabels: {{a: b}}}}\n"));
    world.object(
        "next",
        &json!({"manifest": format!("{INVALID}{DEPLOYED_MANIFEST}"), "version": 1}),
    );

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    for warning in [
        "the API server didn't check the chart's objects",
        "mqctl didn't check that the pods will be able to start",
        "mqctl didn't check how this change affects clients",
    ] {
        assert!(run.output().contains(warning), "{run}");
    }
}
