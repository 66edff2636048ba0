//! A plan follows the client path to the listeners that a change adds or cuts off.

use serde_json::{Value, json};

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::harness::objects;
use crate::harness::world::World;

/// Like Bitnami's chart, this one has a fixed list of ports in both its Service and its policy.
const OBJECTS: &str = "---
kind: ConfigMap
metadata: {name: files}
data: {enabled_plugins: '[rabbitmq_top].'}
---
kind: Service
metadata: {name: prodmq}
spec: {selector: {role: bus}, ports: [{port: 5672}, {port: 15672}]}
---
kind: NetworkPolicy
metadata: {name: prodmq}
spec: {podSelector: {}, ingress: [{ports: [{port: 5672}, {port: 15672}]}]}
";
const MQTT: (&str, &str) = ("rabbitmq_top", "rabbitmq_top,rabbitmq_mqtt");
const ONLY_CLIENTS: (&str, &str) =
    ("ingress: [{", "ingress: [{from: [{podSelector: {matchLabels: {client: mq}}}], ");

/// Both revisions get the `standing` replacements, and the next one gets the `changes` too.
fn changing(values: &str, standing: &[(&str, &str)], changes: &[(&str, &str)]) -> World {
    let edit = |text: String, (old, new): &(&str, &str)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    };
    let labels = "  template:\n    metadata: {labels: {role: bus}}\n";
    let manifest = DEPLOYED_MANIFEST.replace("  template:\n", labels) + OBJECTS;
    let deployed = standing.iter().fold(manifest, edit);

    let world = with_next_manifest(&changes.iter().fold(deployed.clone(), edit));
    world.write("cluster/manifest", &deployed);
    use_external_chart(&world, "bitnami", values);
    world.object("release", &external_release("16.0.16"));
    world
}

fn plan(world: &World) -> String {
    world.run(&["plan", "prodmq"]).assert_exit(0).stdout
}

fn add(world: &World, kind: &str, name: &str, spec: &Value) {
    let metadata = json!({"name": name, "namespace": "rabbitmq", "labels": {"client": name}});
    let status = json!({"phase": "Running", "podIPs": [{"ip": "10.0.0.1"}]});
    let object = json!({"kind": kind, "metadata": metadata, "spec": spec, "status": status});
    world.object(&format!("{}.{name}", kind.to_lowercase()), &object);
}

#[test]
fn prints_the_values_that_open_a_new_listener() {
    let page = plan(&changing("", &[], &[MQTT]));
    for words in [
        "clients won't be able to reach port 1883 (mqtt): no Service leads to it, and \
         NetworkPolicy `prodmq` keeps them out",
        "values: {networkPolicy: {extraIngress: [{ports: [{port: 1883}]}]}, \
         service: {extraPorts: [{name: mqtt, port: 1883, targetPort: 1883}]}}",
    ] {
        assert!(page.contains(words), "{page}");
    }

    let opened = plan(&changing("", &[], &[MQTT, ("{port: 5672}", "{port: 5672}, {port: 1883}")]));
    assert!(!opened.contains("able to reach"), "{opened}");
}

#[test]
fn the_values_keep_existing_entries_and_let_no_more_pods_in() {
    let values = ", service: {extraPorts: [{name: own, port: 80}]}";
    let both = ("rabbitmq_top", "rabbitmq_top,rabbitmq_mqtt,rabbitmq_stomp");
    let page = plan(&changing(values, &[ONLY_CLIENTS], &[both]));

    let ports = "[{name: own, port: 80}, {name: mqtt, port: 1883, targetPort: 1883}, {name: stomp,";
    let rule = "{from: [{podSelector: {matchLabels: {client: mq}}}], ports: [{port: 1883}]}";
    assert!(page.contains(ports) && page.contains(rule), "{page}");
}

#[test]
fn counts_the_services_and_policies_outside_the_release() {
    let world = changing("", &[], &[MQTT]);
    add(&world, "Service", "own", &json!({"selector": {"role": "bus"}, "ports": [{"port": 1883}]}));
    add(&world, "NetworkPolicy", "own", &json!({"ingress": [{"ports": [{"port": 1883}]}]}));
    assert!(!plan(&world).contains("able to reach"));

    world.respond("kubectl * get networkpolicies *", 1, "", "Error from server (Forbidden)");
    assert!(plan(&world).contains("clients may not be able to reach port 1883"));
}

#[test]
fn stays_quiet_about_listeners_that_nobody_asked_for_or_that_were_never_reachable() {
    let web = ("rabbitmq_top", "rabbitmq_top,rabbitmq_web_mqtt,rabbitmq_prometheus");
    let web_port = ("{port: 5672}", "{port: 5672}, {port: 15675}");
    for world in [changing("", &[], &[web, web_port]), changing("", &[MQTT], &[web_port])] {
        let page = plan(&world);
        assert!(!page.contains("able to reach"), "{page}");
    }
}

#[test]
fn warns_about_a_listener_that_is_cut_off() {
    let page = plan(&changing("", &[], &[(", {port: 15672}]}]}", "]}]}")]));
    assert!(page.contains("reach port 15672 (http): NetworkPolicy `prodmq` keeps"), "{page}");
}

#[test]
fn a_policy_that_cuts_off_an_application_needs_the_release_name() {
    let by_url = json!({"containers": [{"env": [{"name": "URL", "value": "amqp://prodmq"}]}]});
    let client = json!({"address": "10.0.0.1", "user": "app"});
    let connection = json!({
        "connections": {"clients": [{"client": client, "open": ["a"], "ended": [], "refused": 0, "about": {}}]},
        "features": {"uses": [{"port": 5672, "holders": ["a"]}]},
    });

    for (pod, is_connected, words) in [
        (Some(("shop", by_url.clone())), false, "will cut off Pod rabbitmq/shop from port 5672"),
        (Some(("shop", json!({}))), true, "will cut off Pod rabbitmq/shop from port 5672"),
        (None, true, "may cut off clients that mqctl can't identify"),
        (Some(("mq", by_url.clone())), true, ""),
    ] {
        let world = changing("", &[], &[ONLY_CLIENTS]);
        let mut service = objects::service(&json!([{"port": 5672}]));
        service["metadata"]["namespace"] = json!("rabbitmq");
        world.object("service.prodmq", &service);
        if let Some((name, spec)) = &pod {
            add(&world, "Pod", name, spec);
        }
        if is_connected {
            world.object("traffic.prodmq-0", &connection);
        }

        if words.is_empty() {
            assert!(!plan(&world).contains("cut off"));
        } else {
            let run = world.run(&UPGRADE).assert_exit(64);
            assert!(run.output().contains(words) && run.stderr.contains("--confirm"), "{run}");
        }
    }
}
