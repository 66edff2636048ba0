//! A plan's layout: profile changes, steps, the effect on clients, and risks. `--diff` adds the
//! changed fields of each object, and `-v` adds internal steps.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::backlog::{READ_BACKLOG, backlog, transient_queue};
use crate::fixtures::queues::with_messages;
use crate::fixtures::releases::wanting_brokers;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, installed_with, with_edited_profile, with_next_manifest,
};
use crate::harness::world::{PROFILE, World};

fn plan(before: &str, after: &str, flags: &[&str]) -> String {
    with_edited_profile(before, after)
        .run(&[&["plan", "prodmq"], flags].concat())
        .assert_exit(0)
        .stdout
}

const LESS_MEMORY: &str = "resources: {limits: {memory: 512Mi}}\n";
const MORE_MEMORY: &str = "resources: {limits: {memory: 2Gi}}\n";

#[test]
fn diff_adds_the_objects_and_no_steps() {
    assert_snapshot!(plan(LESS_MEMORY, MORE_MEMORY, &["--diff"]), @r"
    test / rabbitmq / prodmq     Upgrade

      ~  resources.limits.memory   512Mi -> 2Gi

      ~  Test the change           on a trial broker
      ~  Upgrade the Helm release  1 object changed
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].resources.limits.memory: 512Mi -> 2Gi
      ~  Roll out the change       prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No message loss is expected
      Rollback   Automatic if a broker fails, or serves worse than before
    ");
}

#[test]
fn json_includes_the_effect_on_clients() {
    let run = with_edited_profile(LESS_MEMORY, MORE_MEMORY).run(&["plan", "prodmq", "-o", "json"]);
    assert_eq!(
        run.assert_exit(0).json()["explanations"],
        json!([
            {"about": "Restarts", "text": "3 brokers, one at a time"},
            {"about": "Clients", "text": "Connections are closed when their broker stops"},
            {"about": "Messages", "text": "Transient ones in flight or in temporary queues can be lost"},
            {"about": "Rollback", "text": "Automatic if a broker fails, or serves worse than before"},
        ])
    );
}

#[test]
fn verbose_adds_the_internal_steps() {
    let page = plan(LESS_MEMORY, MORE_MEMORY, &["-v"]);
    for step in ["~  Record the profile", "~  Upgrade the Helm release", "·  Test the login"] {
        assert!(page.contains(step), "{step}: {page}");
    }
}

#[test]
fn an_empty_list_is_no_change() {
    let page = plan(LESS_MEMORY, &format!("{MORE_MEMORY}users: []\nplugins: []\n"), &[]);
    assert_eq!(page, plan(LESS_MEMORY, MORE_MEMORY, &[]));
}

#[test]
fn a_larger_volume_announces_the_new_stateful_set() {
    let world = installed_with("");
    world.profile("prodmq", &format!("{PROFILE}storage: {{size: 16Gi}}\n"));
    world.object("next", &json!({"manifest": DEPLOYED_MANIFEST.replace("8Gi", "16Gi")}));

    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(page.contains("8Gi -> 16Gi") && page.contains("Helm will recreate it"), "{page}");
}

#[test]
fn a_reordered_list_gets_a_row() {
    let before = "values: {tolerations: [{key: a}, {key: b}]}\n";
    let after = "values: {tolerations: [{key: b}, {key: a}]}\n";
    let page = plan(before, after, &[]);
    assert!(page.contains("~  values.tolerations   reordered"), "{page}");
}

#[test]
fn a_named_entry_of_a_list_shows_only_its_changed_field() {
    let variables = |zone: &str| {
        let entries = format!("{{name: LANG, value: C}}, {{name: TZ, value: {zone}}}");
        format!("values: {{extraEnv: [{entries}]}}\n")
    };
    assert_snapshot!(plan(&variables("UTC"), &variables("CET"), &[]), @r"
    test / rabbitmq / prodmq     Upgrade

      ~  values.extraEnv.TZ.value   UTC -> CET

      ~  Test the change           on a trial broker
      ~  Upgrade the Helm release  1 object changed
      ~  Roll out the change       prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No message loss is expected
      Rollback   Automatic if a broker fails, or serves worse than before
    ");
}

#[test]
fn a_reordered_list_of_named_entries_gets_a_row() {
    let before = "values: {extraEnv: [{name: LANG, value: C}, {name: TZ, value: UTC}]}\n";
    let after = "values: {extraEnv: [{name: TZ, value: UTC}, {name: LANG, value: C}]}\n";
    let page = plan(before, after, &[]);
    assert!(page.contains("~  values.extraEnv   reordered"), "{page}");
}

/// A profile can't contain secrets, but validation accepts a `secret` that could be the name of a
/// Secret. It's still masked.
#[test]
fn a_changed_masked_value_gets_a_row() {
    let before = "values: {podLabels: {secret: vault-blue}}\n";
    let after = "values: {podLabels: {secret: vault-green}}\n";
    let page = plan(before, after, &[]);
    assert!(page.contains("~  values.podLabels.secret   (masked) -> (masked)"), "{page}");
    assert!(!page.contains("vault-"), "{page}");
}

#[test]
fn a_profile_edit_does_not_hide_an_addition_from_definitions() {
    let world = with_edited_profile(LESS_MEMORY, &format!("{MORE_MEMORY}definitions: d.json\n"));
    let queue = json!({"vhost": "/", "name": "refunds", "durable": true});
    world.write("work/profiles/d.json", &json!({"queues": [queue]}).to_string());
    world.object("definitions.json", &json!({"vhosts": [{"name": "/"}], "queues": []}));

    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(page.contains("~  resources.limits.memory   512Mi -> 2Gi"), "{page}");
    assert!(page.contains("+ queue `/ refunds`"), "{page}");
}

#[test]
fn a_pipeline_prints_the_same_rows_as_plan() {
    let world = with_edited_profile(LESS_MEMORY, MORE_MEMORY);
    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    let log = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0).stderr;

    let rows = page.split_once("Next: ").map_or(page.as_str(), |(rows, _)| rows);
    assert!(
        rows.contains("Clients    None are connected") && log.starts_with(rows),
        "{page}\n{log}"
    );
}

#[test]
fn shows_a_new_risk_but_not_an_existing_one() {
    let low_memory = DEPLOYED_MANIFEST.replace("512Mi", "256Mi");
    let details = "a memory limit of 256Mi is too low";
    let world = with_next_manifest(&low_memory);

    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(page.contains(details), "{page}");

    // Now the deployed revision has the risk too, and something else changes.
    let deployed = low_memory.replace("GracePeriodSeconds: 600", "GracePeriodSeconds: 500");
    world.write("cluster/manifest", &deployed);
    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(!page.contains("MEM"), "{page}");

    let verbose = world.run(&["plan", "prodmq", "-v"]).assert_exit(0).stdout;
    assert!(verbose.contains(details), "{verbose}");
}

#[test]
fn an_upgrade_does_not_repeat_how_to_connect() {
    let run = with_edited_profile(LESS_MEMORY, MORE_MEMORY)
        .run(&["upgrade", "prodmq", "--yes"])
        .assert_exit(0);
    assert_eq!(run.stdout, "prodmq is ready.\n");
}

#[test]
fn a_restart_counts_connections_and_transient_messages() {
    let world = with_messages(World::installed());
    let client = json!({"user": "shop", "vhost": "/"});
    let unreplicated = json!({"count": 1, "names": [["/", "thumbs"]]});
    let transient = [transient_queue("thumbs", "prodmq-0")];
    world.answer(
        READ_BACKLOG,
        &backlog(&json!({"transient": transient, "unreplicated": unreplicated})),
    );
    world.answer("*mqctl_clients:list*", &json!([client, client]));

    let page = world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0).stdout;
    for row in [
        "Restarts   3 brokers, one at a time",
        "Queues     1 queue will be unavailable for part of the restart: `thumbs`",
        "Clients    2 connections will be closed",
        "Will lose 100 transient messages in `thumbs`",
    ] {
        assert!(page.contains(row), "{row}: {page}");
    }
}

#[test]
fn a_scale_down_does_not_count_the_leaving_broker_as_a_restart() {
    let page = wanting_brokers(2).run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(page.contains("Stop prodmq-2") && !page.contains("Restarts"), "{page}");

    // If the pod template changes too, all brokers get it before one of them leaves.
    let next = DEPLOYED_MANIFEST.replace("replicas: 3", "replicas: 2").replace("512Mi", "2Gi");
    let world = with_messages(with_next_manifest(&next));
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\n"));

    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(page.contains("Stop prodmq-2") && page.contains("Restarts   3 brokers"), "{page}");
}
