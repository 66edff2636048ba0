//! `install` and `upgrade` compare the release with its profile, and `plan` and `status` see the
//! same differences.

use serde_json::{Value, json};

use crate::fixtures::charts::use_external_chart;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, with_broker_status, with_next_manifest, without_drift,
};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const INSTALL: [&str; 5] = ["install", "prodmq", "--yes", "--timeout", "1s"];

/// An empty cluster whose last broker will respond with these fields.
fn booting_with(profile: &str, fields: &Value) -> World {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}{profile}\n"));
    let mut answer = objects::broker_status(PODS[2]);
    answer.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    world.chart("answer.prodmq-2", &answer);
    world
}

/// Checks that the install fails with this difference, that a retry fails too without changing
/// anything, and that `status` and `plan` show it.
#[track_caller]
fn assert_fails_with(world: &World, code: i32, difference: &str) -> Transcript {
    let first = world.run(&INSTALL).assert_exit(code);
    assert!(first.stderr.contains(difference) && !first.stdout.contains("is ready"), "{first}");

    let second = world.run(&INSTALL).assert_exit(code);
    assert!(second.stderr.contains(difference) && second.plan_changes().is_empty(), "{second}");

    for verb in ["status", "plan"] {
        let run = world.run(&[verb, "prodmq"]);
        assert!(run.stdout.contains(difference), "{run}");
    }
    first
}

/// Returns the words of the first hint.
fn hint(run: &Transcript) -> Vec<String> {
    shell_words::split(run.hint()).unwrap()
}

#[track_caller]
fn run_hint(world: &World, run: &Transcript) -> Transcript {
    let words = hint(run);
    assert_eq!(words[0], "mqctl");
    world
        .run(&words[1..].iter().map(String::as_str).chain(["--yes"]).collect::<Vec<_>>())
        .assert_exit(0)
}

fn set_claims(world: &World, dir: &str, request: &str, status: &Value) {
    for pod in PODS {
        let mut claim = objects::claim(&format!("data-{pod}"));
        claim["spec"]["resources"]["requests"]["storage"] = request.into();
        claim["status"] = status.clone();
        world.write(&format!("{dir}/persistentvolumeclaim.data-{pod}"), &claim.to_string());
    }
}

fn requested_size(world: &World) -> Value {
    let claim = std::fs::read(world.path("cluster/persistentvolumeclaim.data-prodmq-2")).unwrap();
    serde_json::from_slice::<Value>(&claim).unwrap()["spec"]["resources"]["requests"]["storage"]
        .clone()
}

#[test]
fn fails_if_the_brokers_lack_a_setting() {
    let differing = json!({"differingSettings": [{"key": "channel_max", "found": "2047"}]});
    let world = booting_with("configuration: channel_max = 777", &differing);
    let run = assert_fails_with(
        &world,
        78,
        "`channel_max` is 2047 on prodmq-2, but the profile specifies 777",
    );
    assert!(run_hint(&world, &run).stderr.contains("Restarted prodmq-2"));
}

#[test]
fn fails_if_a_plugin_does_not_run() {
    let running = json!({"applications": ["rabbit", "rabbitmq_management", "rabbitmq_prometheus"]});
    let world = booting_with("plugins: [rabbitmq_mqtt]", &running);
    assert_fails_with(&world, 78, "plugin `rabbitmq_mqtt` isn't running on prodmq-2");
}

#[test]
fn fails_if_the_image_contains_another_version() {
    let world = with_broker_status(&json!({"version": "4.3.1"}));
    let run = assert_fails_with(
        &world,
        78,
        "the brokers are running RabbitMQ 4.3.1, but the profile specifies 4.3.8",
    );

    let line = run.hint();
    world.profile("prodmq", &format!("{PROFILE}{line}\n"));
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn fails_if_a_volume_does_not_grow() {
    let world = World::installed();
    let pending = json!({"capacity": {"storage": "1181116006400m"}, "conditions": [{"type": "FileSystemResizePending"}]});
    set_claims(&world, "cluster", "8Gi", &pending);
    let run =
        assert_fails_with(&world, 75, "volume data-prodmq-0 hasn't grown from 1.1Gi to 8Gi yet");
    run_hint(&world, &run);

    set_claims(&world, "cluster", "8Gi", &json!({"capacity": {"storage": "10Gi"}}));
    world.run(&INSTALL).assert_exit(0).assert_unchanged();
}

#[test]
fn fails_if_a_new_claim_is_too_small() {
    let world = World::with_secrets();
    set_claims(&world, "chart", "1Gi", &json!({"phase": "Bound"}));
    assert_fails_with(&world, 78, "are 1Gi, but the profile specifies 8Gi");
}

#[test]
fn fails_if_a_service_of_the_chart_gets_another_address() {
    let world = World::with_secrets();
    let mut service = objects::named("Service", "prodmq");
    service["spec"] = json!({"type": "LoadBalancer", "loadBalancerIP": "192.0.2.39"});
    service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    world.chart("service.prodmq", &service);
    let run = assert_fails_with(
        &world,
        78,
        "Service prodmq was assigned 192.0.2.1 instead of 192.0.2.39",
    );
    assert!(hint(&run).ends_with(&["describe", "service", "prodmq"].map(String::from)), "{run}");
}

#[test]
fn enlarges_volumes_in_any_notation_of_kubernetes() {
    for live in ["1181116006400m", "2e9"] {
        let world = with_next_manifest(&DEPLOYED_MANIFEST.replace("8Gi", "16Gi"));
        world.profile("prodmq", &format!("{PROFILE}storage: {{size: 16Gi}}\n"));
        set_claims(&world, "cluster", live, &json!({"phase": "Bound"}));

        world.run(&["upgrade", "prodmq", "--recreate-statefulset", "--yes"]).assert_exit(0);
        assert_eq!(requested_size(&world), "16Gi", "{live}");
    }
}

#[test]
fn enlarges_claims_that_are_older_than_their_template() {
    let world = without_drift();
    set_claims(&world, "cluster", "1181116006400m", &json!({"phase": "Bound"}));
    let status = world.run(&["status", "prodmq"]);
    assert!(
        status.stdout.contains("are 1.1Gi, but the profile specifies 8Gi: mqctl upgrade prodmq\n"),
        "{status}"
    );
    let purge = world.run(&["delete", "prodmq", "--purge", "--dry-run"]);
    assert!(purge.stdout.contains("3379Mi"), "{purge}");

    assert_eq!(world.run(&UPGRADE).assert_exit(0).changing_verbs(), ["patch"]);
    assert_eq!(requested_size(&world), "8Gi");
}

#[test]
fn asks_only_for_settings_that_mqctl_can_resolve() {
    let world = World::installed();
    let values = r#", rabbitmq: {
        configuration: "heartbeat = 1\nchannel_max = 2\n# log.console = true\nlog.file = x",
        extraConfiguration: "channel_max = 777\nlog.file = $(FILE)\ncluster_name = {{ .Release.Name }}"}"#;
    use_external_chart(&world, "stable", &values.replace("\n  ", "  "));

    let run = world.run(&["status", "prodmq"]);
    assert!(
        run.calls.iter().any(|call| call.input()["conf"] == "channel_max = 777\nheartbeat = 1\n"),
        "{run}"
    );
}
