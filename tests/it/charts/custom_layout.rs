//! A custom chart that keeps the Erlang cookie on the volume, uses its own pod labels, and sets the
//! password at each start.

use serde_json::json;

use crate::charts::external::CHARTS;
use crate::harness::objects::{self, PASSWORD};
use crate::harness::world::World;
use stand_in::Call;

fn speak(world: &World, keys: &str) {
    std::os::unix::fs::symlink(CHARTS, world.path("work/charts")).unwrap();
    world.profile(
        "prodmq",
        &format!(
            "format: 1\nnamespace: rabbitmq\nimage: {{repository: rabbitmq, tag: 4.3.6-management}}\nchart:\n  \
             ref: ../charts/custom-like\n  version: 1.2.0\n  dialect: custom\n  custom:\n    \
             keys: {{replicas: nodes, image: image, storageSize: disk.size, username: boss.name{keys}}}\n"
        ),
    );
    let labels = json!({"app": "prodmq-broker"});
    let broker = json!({"name": "rabbitmq", "image": "rabbitmq:4.3.6-management"});
    let set = json!({
        "kind": "StatefulSet", "metadata": {"name": "prodmq", "labels": {"release": "prodmq"}},
        "spec": {
            "serviceName": "prodmq", "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [broker]}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        },
    });
    world.object("template", &set);
}

#[test]
fn accepts_a_cookie_that_the_chart_leaves_to_the_volume() {
    let world = World::with_secrets();
    speak(&world, ", password: boss.password");
    world.object(
        "runs-with",
        &objects::broker_credentials(Some("COOKIEOFTHEVOLUME"), PASSWORD, PASSWORD),
    );
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let is_wait = |call: &&Call| call.args.iter().any(|arg| arg == "statefulsets,pods");
    let waits: Vec<&Call> = run.calls.iter().filter(is_wait).collect();
    let selects = |call: &&Call| call.args.iter().any(|arg| arg == "--selector");
    assert!(
        !waits.is_empty() && !waits.iter().any(selects),
        "the pods do not have the release's label: {run}"
    );
    let status = world.run(&["status", "prodmq", "-o", "json"]).json();
    assert_ne!(status["credentials"], json!("differ"), "{status:#}");
}

#[test]
fn asks_for_the_password_or_its_source() {
    let world = World::new();
    speak(&world, "");
    let run = world.run(&["check", "--offline", "prodmq"]).assert_exit(65);
    assert!(
        run.stderr.contains("a chart without such a value needs `credentials.password`"),
        "{run}"
    );
}

#[test]
fn rejects_a_new_password_that_the_next_start_resets() {
    let world = World::installed();
    speak(&world, ", password: boss.password");
    let mut set = objects::stateful_set(3, "");
    let script = "rabbitmqctl add_user \"$BOSS\" \"$BOSS_PASSWORD\" || rabbitmqctl change_password \"$BOSS\" \"$BOSS_PASSWORD\"";
    let broker = json!({"name": "rabbitmq", "command": ["sh", "-ec"], "args": [script]});
    set["spec"]["template"] = json!({"spec": {"containers": [broker]}});
    world.object("statefulset.prodmq", &set);
    let run = world.run(&["credentials", "rotate", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("the next start would restore the old password"), "{run}");
    let run = world.run(&["credentials", "rotate", "prodmq", "--cookie", "--yes"]).assert_exit(64);
    assert!(run.stderr.contains("has no `cookieSecret`"), "{run}");
}
