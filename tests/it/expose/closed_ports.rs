//! A port that nothing listens on can't be exposed.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::charts::{rendered_manifest, use_external_chart};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::network::with_expose;
use crate::harness::objects;
use crate::harness::world::World;

#[test]
fn the_command_goes_by_what_the_broker_reports() {
    const EXPOSE: [&str; 7] =
        ["expose", "prodmq", "--port", "mqtt", "--source-range", "10.0.0.0/8", "--dry-run"];

    let world = World::installed();
    let mut status = objects::broker_status("prodmq-0");
    status["applications"] = json!(["rabbit"]);
    world.object("answer.prodmq-0", &status);
    let run = world.run(&EXPOSE).assert_exit(78);
    assert!(run.stderr.contains("plugins: [rabbitmq_mqtt]"), "{run}");

    status["listeners"] = json!({"open": [{"port": 1883}]});
    world.object("answer.prodmq-0", &status);
    world.run(&EXPOSE).assert_exit(0);
}

#[test]
fn one_refusal_has_the_steps_for_all_ports() {
    let world = World::installed();
    let mut status = objects::broker_status("prodmq-0");
    status["applications"] = json!(["rabbit"]);
    world.object("answer.prodmq-0", &status);

    let run = world.run(&["expose", "prodmq", "--port", "mqtts,stomp"]).assert_exit(78);
    assert_snapshot!(run.stderr, @"
    error: nothing listens on port `mqtts` (8883), because the plugin `rabbitmq_mqtt` isn't enabled, or on port `stomp` (61613), because the plugin `rabbitmq_stomp` isn't enabled; nothing was changed
    hint: (1) add this to the profile: plugins: [rabbitmq_mqtt, rabbitmq_stomp]; (2) add this to the profile: tls: {generate: true}; (3) apply the profile:
          mqctl upgrade prodmq
          (4) run the same command again
    see: mqctl explain PORT-MISMATCH
    ");
}

#[test]
fn warns_if_a_policy_keeps_external_clients_out() {
    let world = World::installed();
    edit_object(&world, "pod.prodmq-0", |pod| pod["metadata"]["namespace"] = json!("rabbitmq"));
    let mut status = objects::broker_status("prodmq-0");
    status["listeners"] = json!({"open": [{"port": 5672, "protocol": "amqp"}]});
    world.object("answer.prodmq-0", &status);

    for (from, warns) in [(json!([{"podSelector": {}}]), true), (json!([]), false)] {
        let owner = json!({"meta.helm.sh/release-name": "prodmq"});
        let metadata = json!({"name": "prodmq", "namespace": "rabbitmq", "annotations": owner});
        let spec = json!({"ingress": [{"from": from}]});
        let policy = json!({"kind": "NetworkPolicy", "metadata": metadata, "spec": spec});
        world.object("networkpolicy.prodmq", &policy);

        let run = world
            .run(&["expose", "prodmq", "--source-range", "10.0.0.0/8", "--dry-run"])
            .assert_exit(0);
        let fix = "values: {networkPolicy: {publicPorts: [5672]}}";
        assert_eq!(run.output().contains(fix), warns, "{run}");
    }
}

/// The built-in chart's objects, with this line in rabbitmq.conf.
fn rendering(setting: &str) -> World {
    let world = World::new();
    let manifest = rendered_manifest("builtin").replace("log.console = true", setting);
    world.respond("helm template *", 0, &manifest, "");
    world.object("next", &json!({"manifest": manifest}));
    world
}

#[test]
fn the_field_is_refused_until_the_hint_is_followed() {
    for (port, fix) in [
        ("mqtt", "plugins: [rabbitmq_mqtt]"),
        ("web-stomp", "plugins: [rabbitmq_web_stomp]"),
        ("amqps", "tls: {generate: true}"),
    ] {
        for command in [["plan", "prodmq", "--offline"], ["install", "prodmq", "--dry-run"]] {
            let expose = format!("{{ports: [{port}], sourceRanges: [10.0.0.0/8]}}");
            let run = with_expose(rendering(""), &expose).run(&command).assert_exit(65);
            assert!(run.stderr.contains("nothing listens") && run.stderr.contains(fix), "{run}");

            let with_tls = rendering("listeners.ssl.default = 5671");
            with_expose(with_tls, &format!("{expose}\n{fix}")).run(&command).assert_exit(0);
        }
    }
}

#[test]
fn another_chart_is_judged_by_its_rendered_files() {
    for (plugins, configuration, code) in [
        ("[rabbitmq_management].", "heartbeat = 60", 65),
        ("[rabbitmq_web_mqtt].", "heartbeat = 60", 0),
        ("[rabbitmq_mqtt].", "mqtt.listeners.tcp.default = 1884", 65),
        ("[rabbitmq_mqtt].", "mqtt.listeners.tcp.default = $(PORT)", 0),
    ] {
        let world = World::new();
        use_external_chart(&world, "cloudpirates", "");
        let profile = std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
        world.profile("prodmq", &format!("{profile}expose: {{ports: [mqtt]}}\n"));

        let mut files = objects::named("ConfigMap", "prodmq");
        files["data"] = json!({"enabled_plugins": plugins, "rabbitmq.conf": configuration});
        world.respond("helm template *", 0, &files.to_string(), "");
        world.run(&["plan", "prodmq", "--offline"]).assert_exit(code);
    }
}
