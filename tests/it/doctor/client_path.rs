//! `doctor` follows a client from its pod or an Ingress to a working connection.

use serde_json::{Value, json};

use crate::fixtures::brokers::doctor_probe;
use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const CUT_OFF: &str = "up, but unreachable for Pod rabbitmq/app";

/// Healthy brokers behind a Service with AMQP, management and stream ports. They send stream clients
/// on to `stream_host`.
fn serving(stream_host: &str) -> World {
    let world = unmanaged_release();
    let open = [(5672, "amqp"), (15672, "http"), (5552, "stream")];
    let listeners = json!({
        "open": open.map(|(port, protocol)| json!({"port": port, "protocol": protocol})),
        "streamRedirect": {"host": stream_host, "port": 5552},
    });
    let facts =
        format!(r#"asked {{"listeners":{listeners},"applications":[],"serving":{{"vhosts":1}},"#);

    for pod in PODS {
        let probe = doctor_probe(pod, true).replace("asked {", &facts);
        world.write(&format!("cluster/probe.{pod}"), &probe);
        edit_object(&world, &format!("pod.{pod}"), |it| {
            it["metadata"]["namespace"] = json!("rabbitmq");
        });
    }

    let ports = open.map(|(port, name)| json!({"name": name, "port": port}));
    let mut service = objects::service(&json!(ports));
    service["metadata"]["namespace"] = json!("rabbitmq");
    world.object("service.prodmq", &service);
    world
}

fn healthy() -> World {
    serving("prodmq.rabbitmq.svc")
}

fn add(world: &World, kind: &str, name: &str, spec: &Value) {
    let metadata = json!({"name": name, "namespace": "rabbitmq", "labels": {"app": name}});
    let status = json!({"phase": "Running", "podIPs": [{"ip": "10.0.0.9"}]});
    let object = json!({"kind": kind, "metadata": metadata, "spec": spec, "status": status});
    world.object(&format!("{}.{name}", kind.to_lowercase()), &object);
}

fn add_client(world: &World, url: &str) {
    add(world, "Pod", "app", &json!({"containers": [{"env": [{"name": "URL", "value": url}]}]}));
}

fn add_policy(world: &World, selected: &Value, direction: &str, rules: &Value) {
    let spec = json!({
        "podSelector": {"matchLabels": selected},
        "policyTypes": [direction],
        direction.to_lowercase(): rules,
    });
    add(world, "NetworkPolicy", "strict", &spec);
}

fn log_connection(world: &World) {
    let accepted = "2026-01-01 00:00:00.1+00:00 [info] <0.9.0> accepting AMQP connection (10.0.0.9:4000 -> 10.0.0.1:5672)";
    world.write("cluster/log.prodmq-0", &format!("[pod/prodmq-0/rabbitmq] {accepted}\n"));
}

#[track_caller]
fn assert_clear(world: &World) {
    let report = world.run(&["doctor", "-o", "json"]).json();
    let findings = report["findings"].as_array().unwrap();
    assert!(findings.iter().all(|finding| finding["forecast"] == true), "{report:#}");
}

#[track_caller]
fn assert_says(world: &World, phrases: &[&str]) {
    let page = world.run(&["doctor"]).assert_exit(0).stdout;
    for phrase in phrases {
        assert!(page.contains(phrase), "{phrase}: {page}");
    }
}

#[test]
fn a_client_with_a_clear_path_is_only_mentioned_until_it_connects() {
    let world = healthy();
    add_client(&world, "amqp://prodmq rabbitmq-stream://prodmq http://prodmq:15672");
    let from_app = json!([{"from": [{"podSelector": {"matchLabels": {"app": "app"}}}]}]);
    add_policy(&world, &json!({"role": "bus"}), "Ingress", &from_app);
    let backend = json!({"service": {"name": "prodmq", "port": {"name": "http"}}});
    add(
        &world,
        "Ingress",
        "ui",
        &json!({"rules": [{"http": {"paths": [{"path": "/", "backend": backend}]}}]}),
    );

    assert_says(&world, &["healthy", "i NO-CONNECTION  Pod rabbitmq/app has the brokers' address"]);

    log_connection(&world);
    assert_clear(&world);
}

#[test]
fn a_closed_port_is_information_until_a_pod_uses_it() {
    let world = healthy();
    edit_object(&world, "service.prodmq", |service| {
        service["spec"]["ports"].as_array_mut().unwrap().push(json!({"port": 1883}));
    });
    assert_says(&world, &["healthy", "i PORT-MISMATCH"]);

    add_client(&world, "mqtt://prodmq");
    assert_says(&world, &[CUT_OFF, "× PORT-MISMATCH", "enable the plugin `rabbitmq_mqtt`"]);
}

#[test]
fn mentions_a_tls_port_without_a_listener() {
    let world = healthy();
    edit_object(&world, "service.prodmq", |service| {
        service["spec"]["ports"].as_array_mut().unwrap().push(json!({"port": 5671}));
    });
    assert_says(&world, &["healthy", "i PORT-MISMATCH  port 5671 of Service prodmq"]);
}

#[test]
fn finds_a_port_that_the_service_lacks() {
    let world = healthy();
    add_client(&world, "amqps://app:Canary4711@prodmq.rabbitmq.svc/");
    assert_says(&world, &[CUT_OFF, "Service prodmq has no port 5671"]);
}

#[test]
fn mentions_a_plugin_that_no_service_leads_to() {
    let world = healthy();
    edit_object(&world, "service.prodmq", |service| {
        service["spec"]["ports"].as_array_mut().unwrap().pop();
    });
    assert_says(&world, &["healthy", "i PORT-MISMATCH  clients can't reach port 5552 (stream)"]);
}

#[test]
fn a_pod_cannot_talk_doctor_into_exposing_a_port() {
    let world = healthy();
    edit_object(&world, "service.prodmq", |service| {
        service["spec"]["type"] = json!("NodePort");
        service["spec"]["ports"].as_array_mut().unwrap().remove(1);
    });
    add_client(&world, "http://prodmq:15672");

    let page = world.run(&["doctor"]).stdout;
    assert!(page.contains("has no port 15672") && !page.contains("patch service"), "{page}");
}

#[test]
fn a_connection_from_before_a_policy_proves_nothing() {
    let world = healthy();
    add_client(&world, "amqp://prodmq");
    add_policy(&world, &json!({"role": "bus"}), "Ingress", &json!([]));
    edit_object(&world, "networkpolicy.strict", |policy| {
        policy["metadata"]["creationTimestamp"] = json!("2026-01-02T00:00:00Z");
    });

    log_connection(&world);
    assert_says(&world, &[CUT_OFF]);
}

#[test]
fn another_cluster_behind_the_service_is_not_cut_off_with_its_messages() {
    let world = healthy();
    add(&world, "Pod", "green-0", &json!({"containers": [{"ports": [{"name": "amqp"}]}]}));
    edit_object(&world, "pod.green-0", |pod| pod["metadata"]["labels"]["role"] = json!("bus"));

    let page = world.run(&["doctor"]).stdout;
    assert!(page.contains("drain the queues") && !page.contains("patch service"), "{page}");
}

#[test]
fn finds_a_policy_on_either_side_unless_the_client_gets_through() {
    let others = json!([{"from": [{"podSelector": {"matchLabels": {"client": "true"}}}]}]);
    let only_dns = json!([{"ports": [{"port": 53}]}]);

    for (selected, direction, rules, words) in [
        (json!({"role": "bus"}), "Ingress", others, "only lets in pods with client=true"),
        (json!({"app": "app"}), "Egress", only_dns, "connect out to the brokers' port 5672"),
    ] {
        let world = healthy();
        add_client(&world, "amqp://prodmq");
        add_policy(&world, &selected, direction, &rules);
        assert_says(&world, &[CUT_OFF, words]);

        log_connection(&world);
        assert_clear(&world);
    }
}

/// A policy that only admits pods with the label `client`, and a pod in `namespace` without it.
fn blocking_a_pod_in(namespace: &str) -> World {
    let world = healthy();
    let from = json!([{"from": [{"podSelector": {"matchLabels": {"client": "true"}}}]}]);
    add_policy(&world, &json!({"role": "bus"}), "Ingress", &from);
    add_client(&world, "amqp://prodmq.rabbitmq");
    edit_object(&world, "pod.app", |pod| pod["metadata"]["namespace"] = json!(namespace));
    world
}

fn add_traffic(world: &World, section: &str) {
    let probe = std::fs::read_to_string(world.path("cluster/probe.prodmq-0")).unwrap();
    let traffic = format!("@@ traffic\n{section}\n@@ end");
    world.write("cluster/probe.prodmq-0", &probe.replace("@@ end", &traffic));
}

#[test]
fn only_a_known_client_is_a_reason_to_open_a_policy() {
    for namespace in ["rabbitmq", "elsewhere"] {
        let page = blocking_a_pod_in(namespace).run(&["doctor"]).stdout;
        assert!(page.contains(&format!("doesn't let Pod {namespace}/app connect")), "{page}");
        assert!(!page.contains("allow port 5672 for Pod"), "{page}");
        assert!(!page.contains("has the brokers' address"), "{page}");
        assert_eq!(page.contains("unreachable for"), namespace == "rabbitmq", "{page}");
    }

    let world = blocking_a_pod_in("elsewhere");
    add(&world, "Pod", "other", &json!({}));
    for (pod, address) in [("pod.app", "10.0.0.9"), ("pod.other", "10.0.0.8")] {
        edit_object(&world, pod, |pod| {
            pod["metadata"]["namespace"] = json!("elsewhere");
            pod["metadata"]["ownerReferences"] =
                json!([{"kind": "StatefulSet", "name": "shop", "controller": true}]);
            pod["status"]["podIPs"] = json!([{"ip": address}]);
        });
    }
    let mut sample: Value =
        serde_json::from_str(include_str!("../../scenarios/traffic/sample.json")).unwrap();
    sample["connections"]["clients"][0]["client"]["address"] = json!("10.0.0.8");
    add_traffic(&world, &format!("mqctl {sample}"));
    assert_says(&world, &["unreachable for", "allow port 5672 for StatefulSet elsewhere/shop"]);
}

#[test]
fn a_refused_login_changes_no_finding_about_a_policy() {
    let world = blocking_a_pod_in("rabbitmq");
    let findings = || {
        let mut findings = world.run(&["doctor", "-o", "json"]).json()["findings"].take();
        findings.as_array_mut().unwrap().retain(|it| it["code"] == "NO-CONNECTION");
        findings
    };
    let before = findings();
    assert_ne!(before, json!([]));

    let forged = "\naccepting AMQP connection <0.9.0> (10.0.0.9:4000 -> 10.0.0.1:5672)\n";
    for user in ["10.0.0.9", forged] {
        let event = format!(
            "Error on AMQP connection <0.9.0> (10.0.0.7:4000 -> 10.0.0.1:5672, state: starting):\n\
             PLAIN login refused: user '{user}' - invalid credentials"
        );
        let stamp = "[pod/prodmq-0/rabbitmq] 2100-01-01 00:00:00.1+00:00 [error] <0.9.0>";
        let lines: Vec<String> = event.lines().map(|line| format!("{stamp} {line}\n")).collect();
        world.write("cluster/log.prodmq-0", &lines.concat());
        assert_eq!(findings(), before, "{user}");
    }
}

#[test]
fn a_traffic_sample_that_times_out_does_not_mean_that_nobody_is_connected() {
    let world = healthy();
    add_client(&world, "amqp://prodmq");
    add_traffic(&world, "Error: the broker did not respond in time");
    assert_clear(&world);
}

#[test]
fn finds_a_policy_that_lets_nobody_in() {
    let world = healthy();
    add_policy(&world, &json!({}), "Ingress", &json!([]));
    assert_says(&world, &["up, but unreachable for clients", "lets nobody connect to port 5672"]);
}

#[test]
fn finds_other_pods_behind_the_service() {
    let world = healthy();
    add_client(&world, "amqp://prodmq");
    edit_object(&world, "pod.app", |pod| pod["metadata"]["labels"]["role"] = json!("bus"));
    assert_says(&world, &["up, but unreachable", "its selector also matches app"]);
}

#[test]
fn finds_a_second_service_that_selects_nothing() {
    let world = healthy();
    add(
        &world,
        "Service",
        "bus",
        &json!({"selector": {"role": "bus", "tier": "x"}, "ports": [{"port": 5672}]}),
    );
    assert_says(&world, &["healthy", "i NO-ENDPOINTS  Service bus selects no pod"]);

    add_client(&world, "amqp://bus");
    assert_says(&world, &[CUT_OFF]);
}

#[test]
fn finds_a_pod_that_bypasses_the_proxy() {
    let world = healthy();
    add_client(&world, "amqp://prodmq");
    let probe = std::fs::read_to_string(world.path("cluster/probe.prodmq-0")).unwrap();
    world.write(
        "cluster/probe.prodmq-0",
        &probe.replace(r#""open":"#, r#""requiresProxyProtocol":true,"open":"#),
    );
    assert_says(&world, &[CUT_OFF, "require the PROXY protocol"]);
}

#[test]
fn follows_an_ingress() {
    for (path, port, words) in [
        ("/", json!({"number": 80}), "leads to port 80, which Service prodmq doesn't have"),
        ("/", json!({"name": "amqp"}), "only carries HTTP"),
        ("/mq", json!({"number": 15672}), "management.path_prefix = /mq"),
    ] {
        let world = healthy();
        let paths =
            json!([{"path": path, "backend": {"service": {"name": "prodmq", "port": port}}}]);
        add(&world, "Ingress", "ui", &json!({"rules": [{"http": {"paths": paths}}]}));
        assert_says(&world, &[words]);
    }
}

#[test]
fn follows_a_stream_client_to_the_advertised_host() {
    for (host, mark) in [("prodmq-0", "i"), ("localhost", "‼")] {
        let world = serving(host);
        assert_says(&world, &["healthy", &format!("{mark} NO-CONNECTION")]);

        add_client(&world, "rabbitmq-stream://prodmq");
        assert_says(&world, &[CUT_OFF, &format!("tell stream clients to connect to {host}:5552")]);
    }
}
