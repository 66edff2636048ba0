//! A port that nothing listens on can't be exposed.

use serde_json::json;

use crate::fixtures::charts::use_external_chart;
use crate::fixtures::network::with_expose;
use crate::harness::objects;
use crate::harness::world::World;

#[test]
fn the_command_goes_by_what_the_broker_reports() {
    const EXPOSE: [&str; 5] = ["expose", "prodmq", "--port", "mqtt", "--dry-run"];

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
fn the_field_is_refused_until_the_hint_is_followed() {
    for (port, fix) in [
        ("mqtt", "plugins: [rabbitmq_mqtt]"),
        ("web-stomp", "plugins: [rabbitmq_web_stomp]"),
        ("amqps", "tls: {generate: true}"),
    ] {
        for command in [["check", "prodmq", "--offline"], ["install", "prodmq", "--dry-run"]] {
            let expose = format!("{{ports: [{port}]}}");
            let run = with_expose(World::new(), &expose).run(&command).assert_exit(65);
            assert!(run.stderr.contains("nothing listens") && run.stderr.contains(fix), "{run}");

            with_expose(World::new(), &format!("{expose}\n{fix}")).run(&command).assert_exit(0);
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
        world.run(&["check", "prodmq", "--offline"]).assert_exit(code);
    }
}
