//! The plan for a changed profile: its settings first, objects with `--diff`, steps with `-v`.

use insta::assert_snapshot;
use serde_json::json;

use crate::harness::world::{PROFILE, World};
use crate::upgrade::DEPLOYED;

/// A release that mqctl has installed from a profile with these further lines.
pub fn applied(lines: &str) -> World {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}{lines}"));
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    world.write("cluster/manifest", DEPLOYED);
    world.object("next", &json!({"manifest": DEPLOYED}));
    world
}

fn plan(before: &str, after: &str, flags: &[&str]) -> String {
    let world = applied(before);
    world.profile("prodmq", &format!("{PROFILE}{after}"));
    world.object("next", &json!({"manifest": DEPLOYED.replace("512Mi", "2Gi")}));
    world.run(&[&["plan", "prodmq"], flags].concat()).assert_exit(0).stdout
}

const LESS_MEMORY: &str = "resources: {limits: {memory: 512Mi}}\n";
const MORE_MEMORY: &str = "resources: {limits: {memory: 2Gi}}\n";

#[test]
fn diff_adds_the_objects_and_no_steps() {
    assert_snapshot!(plan(LESS_MEMORY, MORE_MEMORY, &["--diff"]), @"
    test / rabbitmq / prodmq     upgrade: 1 change · 3 restarts, about 1m30s

      ~ resources.limits.memory   512Mi -> 2Gi

      clients    0 connections must reconnect; 0 queues away during a restart
      messages   no queue holds transient messages right now

      ~ StatefulSet/prodmq
          spec.template.spec.containers[rabbitmq].resources.limits.memory: 512Mi -> 2Gi

    -v shows the 6 steps
    ");
}

#[test]
fn verbose_shows_the_steps() {
    let page = plan(LESS_MEMORY, MORE_MEMORY, &["-v"]);
    assert!(page.contains("  changes   helm upgrade"), "{page}");
}

#[test]
fn an_empty_list_is_no_change() {
    let page = plan(LESS_MEMORY, &format!("{MORE_MEMORY}users: []\nplugins: []\n"), &[]);
    assert!(page.contains("upgrade: 1 change"), "{page}");
}

#[test]
fn a_larger_volume_announces_the_new_stateful_set() {
    let world = applied("");
    world.profile("prodmq", &format!("{PROFILE}storage: {{size: 16Gi}}\n"));
    world.object("next", &json!({"manifest": DEPLOYED.replace("8Gi", "16Gi")}));

    let page = world.run(&["plan", "prodmq"]).assert_exit(0).stdout;
    assert!(
        page.contains("8Gi -> 16Gi") && page.contains("the StatefulSet is recreated"),
        "{page}"
    );
}

#[test]
fn another_order_is_a_change() {
    let before = "values: {tolerations: [{key: a}, {key: b}]}\n";
    let after = "values: {tolerations: [{key: b}, {key: a}]}\n";
    let page = plan(before, after, &[]);
    assert!(page.contains("~ values.tolerations   in another order"), "{page}");
}

#[test]
fn a_named_entry_of_a_list_shows_only_its_changed_field() {
    let variables = |zone: &str| {
        let entries = format!("{{name: LANG, value: C}}, {{name: TZ, value: {zone}}}");
        format!("values: {{extraEnv: [{entries}]}}\n")
    };
    assert_snapshot!(plan(&variables("UTC"), &variables("CET"), &[]), @"
    test / rabbitmq / prodmq     upgrade: 1 change · 3 restarts, about 1m30s

      ~ values.extraEnv.TZ.value   UTC -> CET

      clients    0 connections must reconnect; 0 queues away during a restart
      messages   no queue holds transient messages right now

    --diff shows the 1 changed object, -v the 6 steps
    ");
}
