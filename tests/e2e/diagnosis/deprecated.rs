//! What `doctor` says about deprecated features, and its fixes, with real clients before and after
//! each fix.

use serde_json::{Value, json};

use crate::chart::features::client;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![Test::new("deprecated features: each fix helps its client", fixes_help).long()]
}

fn fixes_help() {
    let mut world = World::new("deprecated", Helm::Four, KHEPRI, 1);
    // 4.3.6 denies the other features by default.
    world.set_field(
        "/values/configuration",
        json!("deprecated_features.permit.transient_nonexcl_queues = false"),
    );
    world.install();

    // This excludes the consumer with a global prefetch and the one that keeps rejecting a message.
    let denied = [
        "amqp_address_v1",
        "amqp_filter_set_bug",
        "queue_master_locator",
        "transient_nonexcl_queues",
    ];
    assert_eq!(failing_clients(&world), denied);
    let found = findings(&world);
    assert!(
        found.iter().any(|finding| finding["message"]
            .to_string()
            .contains("accept but apply per consumer")),
        "{found:#?}"
    );
    apply_fix(&mut world, &found);
    assert_eq!(failing_clients(&world), [""; 0]);
    assert!(findings(&world).iter().all(|finding| finding["severity"] != "warning"));

    let configuration =
        world.profile["values"]["configuration"].as_str().expect("the fix has set it");
    let harmful = format!("{configuration}\ndeprecated_features.permit.global_qos = true");
    world.set_field("/values/configuration", json!(harmful));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert_eq!(failing_clients(&world), ["global_qos"]);
    let found = findings(&world);
    apply_fix(&mut world, &found);
    assert_eq!(failing_clients(&world), [""; 0]);
}

fn failing_clients(world: &World) -> Vec<String> {
    let pod = world.namespace.object("pod", "mq-0");
    let mut clients = client("deprecated");
    clients.args([pod["status"]["podIP"].as_str().expect("an address"), "5672"]);
    clients.env("PASSWORD", world.credentials().password());
    World::run(&mut clients).expect(0).stdout.lines().map(str::to_owned).collect()
}

fn findings(world: &World) -> Vec<Value> {
    let report = world.mqctl(&["doctor", NAME, "--only", "DEPRECATED", "-o", "json"]).json();
    report["findings"].as_array().expect("a list").clone()
}

/// Puts the line that the warning prints into the profile, and runs the command that follows it.
fn apply_fix(world: &mut World, findings: &[Value]) {
    let warning =
        findings.iter().find(|finding| finding["severity"] == "warning").expect("a warning");
    let fix = warning["fix"].as_str().expect("a fix");
    let (line, command) =
        fix.split_once("   # in the profile, then: mqctl ").expect("a line and a command");

    let fields: Value = serde_yaml::from_str(line).expect("YAML");
    world.set_field("/values/configuration", fields["values"]["configuration"].clone());
    let words: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
    world.mqctl(&words).expect(0);
}
