//! How mqctl handles the built-in chart's defaults and optional objects.

use serde_json::json;

use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::objects::{claim, pod};
use crate::harness::world::{PROFILE, World};

/// Returns the `initialQueueType` that mqctl renders the chart with.
fn initial_queue_type(world: &World) -> Option<String> {
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    let render = run.calls.iter().find(|call| call.stdin.contains("existingSecret")).unwrap();
    let values: serde_json::Value = serde_json::from_str(&render.stdin).unwrap();
    values["initialQueueType"].as_str().map(str::to_owned)
}

#[test]
fn volumes_decide_the_default_queue_type() {
    let world = World::with_secrets();
    assert_eq!(initial_queue_type(&world), None);
    let mut volume = claim("data-prodmq-0");
    world.object("persistentvolumeclaim.data-prodmq-0", &volume);
    assert_eq!(initial_queue_type(&world).unwrap(), "classic");
    volume["metadata"]["annotations"] = json!({"mqctl/initial-queue-type": "quorum"});
    world.object("persistentvolumeclaim.data-prodmq-0", &volume);
    assert_eq!(initial_queue_type(&world).unwrap(), "quorum");
}

#[test]
fn init_writes_the_default_queue_type_with_its_effects() {
    let world = World::new();
    world.run(&["init", "shop", "--yes"]).assert_exit(0);
    let text = std::fs::read_to_string(world.path("work/profiles/shop.yaml")).unwrap();
    assert!(text.contains("\ndefaultQueueType: classic "), "{text}");
    assert!(text.contains("drops a message after 20 redeliveries"), "{text}");
}

#[test]
fn init_writes_the_default_queue_type_of_existing_volumes() {
    let world = World::with_secrets();
    let mut volume = claim("data-prodmq-0");
    volume["metadata"]["annotations"] = json!({"mqctl/initial-queue-type": "quorum"});
    world.object("persistentvolumeclaim.data-prodmq-0", &volume);

    world.remove("work/profiles/prodmq.yaml");
    world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    let text = std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    assert!(text.contains("\ndefaultQueueType: quorum "), "{text}");
}

#[test]
fn mqtt_keeps_the_default_queue_type_and_gets_a_warning() {
    let world = World::with_secrets();
    world.profile(
        "prodmq",
        &format!("{PROFILE}defaultQueueType: quorum\nplugins: [rabbitmq_mqtt]\n"),
    );

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        run.calls.iter().any(|call| call.stdin.contains(r#""defaultQueueType":"quorum""#)),
        "{run}"
    );
    assert!(run.stdout.contains("the brokers reject MQTT subscriptions that use QoS 1"), "{run}");
}

#[test]
fn rejects_a_default_queue_type_that_the_configuration_overrides() {
    let world = World::with_secrets();
    let fields = "defaultQueueType: classic\nconfiguration: default_queue_type = quorum\n";
    world.profile("prodmq", &format!("{PROFILE}{fields}"));

    let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(65);
    assert!(run.stderr.contains("conflicts with `default_queue_type`"), "{run}");
}

#[test]
fn another_default_queue_type_needs_the_name_of_the_release() {
    let world = with_next_manifest(
        &DEPLOYED_MANIFEST
            .replace("heartbeat = 60", "heartbeat = 60\\ndefault_queue_type = quorum"),
    );

    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        plan.stdout.contains("The default queue type will change from classic to quorum"),
        "{plan}"
    );
    assert!(plan.stdout.contains("drop a message after 20 redeliveries"), "{plan}");

    let refused = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(64);
    assert!(refused.stderr.contains("this can break applications"), "{refused}");
    refused.assert_unchanged();
    world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
}

#[test]
fn checks_permissions_only_for_enabled_objects() {
    let world = World::with_secrets();
    let checked = || {
        let run = world.run(&["plan", "prodmq"]).assert_exit(0);
        ["networkpolicies", "podmonitors"]
            .map(|kind| run.calls.iter().any(|call| call.stdin.contains(kind)))
    };
    assert_eq!(checked(), [true, false]);
    let values = "values: {networkPolicy: {enabled: false}, podMonitor: {enabled: true}}\n";
    world.profile("prodmq", &format!("{PROFILE}{values}"));
    assert_eq!(checked(), [false, true]);
}

#[test]
fn suggests_to_disable_a_forbidden_network_policy() {
    let world = World::with_secrets();
    let attributes = json!({"verb": "create", "resource": "networkpolicies"});
    let review = json!({"spec": {"resourceAttributes": attributes}, "status": {"allowed": false}});
    world.respond("kubectl * create *", 0, &review.to_string(), "");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(77);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: values: {networkPolicy: {enabled: false}}"), "{run}");
}

#[test]
fn warns_if_outside_clients_cannot_get_through() {
    let world = World::installed();
    world.profile(
        "prodmq",
        &format!("{PROFILE}plugins: [rabbitmq_stream]\nexpose: {{ports: [stream]}}\n"),
    );
    let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(0);
    assert!(run.output().contains("`values.stream.brokers`"), "{run}");
}

#[test]
fn default_policy_does_not_cancel_an_existing_one() {
    let own =
        json!({"kind": "NetworkPolicy", "metadata": {"name": "deny", "namespace": "rabbitmq"}});
    let list = |items| json!({"kind": "List", "items": items}).to_string();
    for (code, policies, exit) in
        [(0, list(json!([own])), 78), (1, String::new(), 78), (0, list(json!([])), 0)]
    {
        let world = with_next_manifest(&format!(
            "{DEPLOYED_MANIFEST}---\nkind: NetworkPolicy\nmetadata: {{name: prodmq}}\n"
        ));
        world.respond("kubectl * get networkpolicies *", code, &policies, "");
        let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(exit);
        assert_eq!(run.stderr.contains("would allow all clients"), exit == 78, "{run}");
        for (policy, exit) in
            [("extraPorts: [1884]", exit), ("enabled: true", 0), ("clients: [podSelector: {}]", 0)]
        {
            world.profile("prodmq", &format!("{PROFILE}values: {{networkPolicy: {{{policy}}}}}\n"));
            world.run(&["plan", "prodmq"]).assert_exit(exit);
        }
    }
}

#[test]
fn first_install_does_not_open_a_closed_namespace() {
    let selector = json!({"matchLabels": {"app.kubernetes.io/instance": "prodmq"}});
    for (spec, is_closed) in [
        (json!({"podSelector": selector, "policyTypes": ["Ingress"]}), true),
        (json!({"podSelector": {}, "policyTypes": ["Ingress"]}), true),
        (json!({"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{}]}), false),
        (json!({"podSelector": {}, "policyTypes": ["Egress"]}), false),
        (
            json!({"podSelector": {"matchLabels": {"app": "shop"}}, "policyTypes": ["Ingress"]}),
            false,
        ),
    ] {
        let world = World::new();
        world.object(
            "namespace.rabbitmq",
            &json!({"kind": "Namespace", "metadata": {"name": "rabbitmq"}}),
        );
        let metadata = json!({"name": "deny", "namespace": "rabbitmq"});
        let policy = json!({"kind": "NetworkPolicy", "metadata": metadata, "spec": spec});
        world.respond(
            "kubectl * get networkpolicies *",
            0,
            &json!({"kind": "List", "items": [policy]}).to_string(),
            "",
        );
        let install = ["install", "prodmq", "--yes"];
        let run = world.run(&install).assert_exit(if is_closed { 78 } else { 0 });
        assert_eq!(
            run.stderr.contains("`NetworkPolicy/deny` restricts access"),
            is_closed,
            "{run}"
        );
        if !is_closed {
            continue;
        }
        run.assert_unchanged();

        for hint in ["clients", "enabled"] {
            world.profile("prodmq", &format!("{PROFILE}{}\n", run.hint_with(hint)));
            world.run(&["plan", "prodmq"]).assert_exit(0);
        }

        // A reinstall comes back with the clients that it had.
        world.run(&install).assert_exit(0);
        world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
        world.profile("prodmq", PROFILE);
        let again = world.run(&install).assert_exit(0);
        assert!(again.stderr.contains("warning: `NetworkPolicy/deny` restricts access"), "{again}");
    }
}

#[test]
fn first_install_warns_if_it_cannot_read_the_network_policies() {
    let world = World::new();
    world.object(
        "namespace.rabbitmq",
        &json!({"kind": "Namespace", "metadata": {"name": "rabbitmq"}}),
    );
    world.respond("kubectl * get networkpolicies *", 1, "", "Error from server (Forbidden)");
    let run = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(
        run.stdout.contains("warning: mqctl cannot check whether a NetworkPolicy restricts access"),
        "{run}"
    );
}

#[test]
fn upgrade_replaces_a_pod_whose_init_container_fails() {
    for state in
        [json!({"terminated": {"exitCode": 1}}), json!({"waiting": {"reason": "ImagePullBackOff"}})]
    {
        let world = wanting_more_memory();
        let status = json!({"initContainerStatuses": [{"name": "own", "state": state}]});
        world.object("pod.prodmq-2", &pod("prodmq-2", &status));
        let run = world.run(&["plan", "prodmq"]).assert_exit(0);
        assert!(run.stdout.contains("stuck pod"), "{run}");
    }
}

#[test]
fn finds_values_that_would_be_ignored() {
    for (values, exit, words) in [
        ("networkPolicy: {clients: [podSelector: {app: shop}]}", 65, "podSelector.app"),
        ("sidecars: [{name: proxy, imag: proxy}]", 65, "`sidecars.0.image`?"),
        ("ingress: {host: mq.example}", 0, "no effect without `enabled: true`"),
    ] {
        let world = World::with_secrets();
        world.profile("prodmq", &format!("{PROFILE}values: {{{values}}}\n"));
        let run = world.run(&["plan", "--offline", "prodmq"]).assert_exit(exit);
        assert!(run.output().contains(words), "{run}");
    }
}

#[test]
fn names_a_kind_that_the_cluster_lacks() {
    let world = wanting_more_memory();
    let error = "Error: no matches for kind \"PodMonitor\" in version \"v1\"\nensure CRDs are installed first";
    world.respond("helm upgrade *--dry-run*", 1, "", error);
    let run = world.run(&["plan", "prodmq"]).assert_exit(65);
    assert!(
        run.stderr.contains(r#"kind "PodMonitor" in version "v1", which the chart creates"#),
        "{run}"
    );
}

#[test]
fn plan_says_that_the_users_are_unknown() {
    let world = World::installed();
    world.respond("kubectl * exec *", 124, "", "");
    let run = world.run(&["plan", "prodmq"]);
    assert!(run.output().contains("may be missing user changes"), "{run}");
}
