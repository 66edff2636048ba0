//! `doctor`, `status` and `recover` report "healthy" only if all reads succeed.

use insta::assert_snapshot;

use crate::fixtures::brokers::{doctor_probe, impaired_queues, with_doctor_probes};
use crate::fixtures::cluster::{edit_object, now_as_rfc3339};
use crate::fixtures::commands::HEALTH_CHECKS;
use crate::harness::world::World;

fn healthy() -> World {
    with_doctor_probes(World::installed())
}

/// What kubectl prints when the API server can't reach a kubelet.
const UNREACHABLE_KUBELETS: [(&str, &str); 3] = [
    ("remote error: tls: internal error", "kubectl --context test get csr"),
    ("dial tcp 192.0.2.1:10250: i/o timeout", "port 10250"),
    ("x509: certificate signed by unknown authority", "kubectl --context test get csr"),
];

#[test]
fn explains_an_unreachable_kubelet() {
    for (error, remedy) in UNREACHABLE_KUBELETS {
        let world = healthy();
        world.respond(
            "kubectl * exec *",
            1,
            "",
            &format!("Error from server: error dialing backend: {error}"),
        );
        let url = "https://192.0.2.1:10250/containerLogs/rabbitmq/prodmq-0/rabbitmq";
        world.respond("kubectl * logs *", 1, "", &format!("error: Get \"{url}\": {error}"));
        for verb in HEALTH_CHECKS {
            let run = world.run(verb).assert_exit(69);
            assert!(run.plan_changes().is_empty(), "{run}");
            for words in ["unknown", "the API server cannot reach the kubelet", remedy] {
                assert!(run.stdout.contains(words), "{words}: {run}");
            }
        }
    }
}

#[test]
fn certain_failures_outweigh_failed_reads() {
    let world = healthy();
    world.object(
        "pod.prodmq-2",
        &crate::harness::objects::pod("prodmq-2", &crate::harness::objects::without_image()),
    );
    world.respond(
        "helm list *",
        1,
        "",
        "Error: secrets is forbidden: User \"ci\" cannot list resource \"secrets\"",
    );
    for verb in ["doctor", "status"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(4);
        assert!(
            run.stdout.contains("unhealthy")
                && run.stdout.contains("aren't allowed to list secrets"),
            "{run}"
        );
    }
}

#[test]
fn reports_endless_waiting_as_unhealthy() {
    let world = healthy();
    world.object(
        "pod.prodmq-2",
        &crate::harness::objects::pod("prodmq-2", &crate::harness::objects::running(false)),
    );
    let probe = doctor_probe("prodmq-2", false);
    world.write("cluster/probe.prodmq-2", &probe);
    let run = world.run(&["doctor", "prodmq", "--wait", "--timeout", "1s"]).assert_exit(4);
    assert!(
        run.stdout.contains("unhealthy") && run.stdout.contains("2 of 3 brokers running"),
        "{run}"
    );
}

/// The StatefulSet was scaled to zero manually.
fn scaled_to_zero(managers: &serde_json::Value) -> World {
    let world = healthy();
    let text = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    let mut set: serde_json::Value = serde_json::from_str(&text).unwrap();
    set["spec"]["replicas"] = 0.into();
    set["status"]["readyReplicas"] = 0.into();
    set["metadata"]["managedFields"] = managers.clone();
    world.object("statefulset.prodmq", &set);
    for pod in crate::harness::objects::PODS {
        world.remove(&format!("cluster/pod.{pod}"));
        world.write(&format!("cluster/probe.{pod}"), "");
        world.remove(&format!("cluster/log.{pod}"));
    }
    world
}

#[test]
fn recognizes_an_intentional_stop() {
    let replicas = serde_json::json!({"f:spec": {"f:replicas": {}}});
    let managers = serde_json::json!([{"manager": "kubectl", "operation": "Update", "subresource": "scale",
        "time": "2026-03-02T20:00:00Z", "fieldsV1": replicas}]);
    let cases = [
        (managers, "`kubectl` scaled the StatefulSet to zero replicas at 2026-03-02T20:00:00Z"),
        (serde_json::Value::Null, "the StatefulSet was scaled to zero replicas"),
    ];
    for (managers, words) in cases {
        let world = scaled_to_zero(&managers);
        for verb in ["doctor", "status"] {
            let run = world.run(&[verb, "prodmq"]).assert_exit(4);
            run.assert_unchanged();
            assert!(run.stdout.contains(words) && run.stdout.contains("unhealthy"), "{run}");
            assert!(run.stdout.contains("mqctl start prodmq"), "{run}");
        }
    }
}

#[test]
fn counts_only_completed_checks() {
    let stopped =
        scaled_to_zero(&serde_json::Value::Null).run(&["doctor", "prodmq"]).assert_exit(4);
    assert_snapshot!(stopped.stdout, @"
    test / rabbitmq / prodmq     unhealthy · 0 of 3 brokers running

      i SCALED-TO-ZERO  the cluster was stopped on purpose (scaled to zero)
          the StatefulSet was scaled to zero replicas; Kubernetes did not record by whom
          fix:   mqctl start prodmq
          see:   mqctl explain SCALED-TO-ZERO

    not checked: admission, scheduling, volumes, image, container start, boot, cluster, broker, access, applications (the cluster is scaled to zero)
    Next: mqctl doctor prodmq --wait --timeout 2m
          # waits for the brokers
    ");
    let missing = World::with_secrets().run(&["doctor", "prodmq"]).assert_exit(4);
    assert!(
        missing.stdout.ends_with("broker, access, applications (the release is not installed)\n"),
        "{missing}"
    );
    let world = healthy();
    world.respond("helm list *", 1, "", "Error: timed out");
    world.respond("kubectl * exec --stdin prodmq-1 *", 1, "", "error: timed out");
    let unread = world.run(&["doctor", "prodmq"]).assert_exit(69);
    assert_snapshot!(unread.stdout, @"
    test / rabbitmq / prodmq     unknown · 2 of 3 brokers running, 1 not responding

    ✓ All completed checks passed
    unknown: client and helm (`helm list` failed)
    unknown: container start, boot, cluster, broker, access, applications (`kubectl exec prodmq-1` failed)
    read failed: helm list, kubectl exec prodmq-1: timed out
    ");
}

/// All brokers use only these authentication backends.
fn with_backends(world: &World, dir: &str, backends: &[&str]) {
    for pod in crate::harness::objects::PODS {
        let mut answer = crate::harness::objects::broker_status(pod);
        answer["authBackends"] = serde_json::json!(backends);
        answer["login"] =
            backends.contains(&"rabbit_auth_backend_internal").then_some(false).into();
        world.write(&format!("{dir}/answer.{pod}"), &answer.to_string());
        let probe = doctor_probe(pod, true);
        let probe = probe.replace(
            "\"login\":true",
            &format!("\"login\":null,\"authBackends\":{}", serde_json::json!(backends)),
        );
        world.write(&format!("cluster/probe.{pod}"), &probe);
    }
}

#[test]
fn accepts_external_authentication_backends() {
    const WORDS: &str = "the login was not tested: the brokers use external authentication \
         (rabbit_auth_backend_oauth2)";
    let world = healthy();
    with_backends(&world, "cluster", &["rabbit_auth_backend_oauth2"]);
    for verb in ["doctor", "status"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(0);
        assert!(run.stdout.contains(WORDS), "{run}");
    }
    let world = World::with_secrets();
    with_backends(&world, "chart", &["rabbit_auth_backend_oauth2"]);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stderr.contains(WORDS) && !run.stderr.contains("can log in"), "{run}");
}

#[test]
fn checks_the_password_if_one_backend_is_internal() {
    let world = World::with_secrets();
    with_backends(&world, "chart", &["rabbit_auth_backend_internal", "rabbit_auth_backend_ldap"]);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("rejected the password"), "{run}");
}

#[test]
fn shows_unknown_message_counts_while_a_leader_changes() {
    let world = healthy();
    for pod in crate::harness::objects::PODS {
        let mut answer = crate::harness::objects::broker_status(pod);
        for (field, count) in [("ready", 0), ("unacked", 0), ("counted", 0), ("countable", 1)] {
            answer[field] = count.into();
        }
        world.object(&format!("answer.{pod}"), &answer);
    }
    let run = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(
        run.stdout.contains("at least 0   ready 0   unacked 0   (1 queue not counted)"),
        "{run}"
    );
    assert!(world.run(&["status", "prodmq", "-o", "json"]).json()["messages"]["ready"].is_null());
}

#[test]
fn long_errors_do_not_widen_the_table() {
    let world = healthy();
    let mut status = crate::harness::objects::without_image();
    status["containerStatuses"][0]["state"]["waiting"]["message"] = "x".repeat(500).into();
    world.object("pod.prodmq-2", &crate::harness::objects::pod("prodmq-2", &status));
    world.remove("cluster/answer.prodmq-2");
    let run = world.run(&["status", "prodmq"]).assert_exit(4);
    assert!(run.stdout.lines().all(|line| line.chars().count() < 140), "{run}");
}

#[test]
fn missing_pods_are_no_failure_while_pods_start_in_order() {
    let world = healthy();
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    world.write("cluster/statefulset.prodmq", &set.replace("Parallel", "OrderedReady"));
    let mut status = crate::harness::objects::running(false);
    status["containerStatuses"][0]["state"]["running"]["startedAt"] = now_as_rfc3339().into();
    world.object("pod.prodmq-0", &crate::harness::objects::pod("prodmq-0", &status));
    let queues = impaired_queues(
        "prodmq",
        &[0],
        &[("orders", "quorum", &[0, 1, 2]), ("mail", "classic", &[1])],
    );
    let queues = &format!("\"login\":true,\"impaired\":{queues}");
    world.write(
        "cluster/probe.prodmq-0",
        &doctor_probe("prodmq-0", true).replace("\"login\":true", queues),
    );
    for pod in ["prodmq-1", "prodmq-2"] {
        world.remove(&format!("cluster/pod.{pod}"));
        world.write(&format!("cluster/probe.{pod}"), "");
    }
    let run = world.run(&["doctor", "prodmq"]).assert_exit(4);
    assert!(!run.stdout.contains('×'), "{run}");
    assert!(
        run.stdout.contains("Kubernetes won't create ")
            && run.stdout.contains("until prodmq-0 is ready"),
        "{run}"
    );
}

#[test]
fn explains_a_silent_broker_with_ipv6() {
    const WORDS: &str =
        "unable to connect to epmd (port 4369) on prodmq-0: nxdomain (non-existing domain)";
    for ready in [true, false] {
        let world = healthy();
        let mut status = crate::harness::objects::running(ready);
        status["podIPs"] = serde_json::json!([{"ip": "fd00::12"}]);
        for pod in crate::harness::objects::PODS {
            world.object(&format!("pod.{pod}"), &crate::harness::objects::pod(pod, &status));
            let probe = format!(
                "@@ id\npod={pod} node= now=1795345200\n@@ times\n@@ vm\nsilent {WORDS}\n@@ end\n"
            );
            world.write(&format!("cluster/probe.{pod}"), &probe);
        }
        world.respond("*status:read", 69, "", &format!("Error: {WORDS}"));
        for verb in ["doctor", "status"] {
            let run = world.run(&[verb, "prodmq"]).assert_exit(if ready { 69 } else { 4 });
            for words in ["nxdomain", "IPv6-only (fd00::12)", "-proto_dist inet6_tcp"] {
                assert!(run.stdout.contains(words), "{words}: {run}");
            }
        }
    }
}

#[test]
fn reports_unknown_if_helm_does_not_list_the_release() {
    let world = healthy();
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    let marked = set
        .replace("\"annotations\":{", "\"annotations\":{\"meta.helm.sh/release-name\":\"prodmq\",");
    assert_ne!(marked, set);
    world.write("cluster/statefulset.prodmq", &marked);
    world.respond("helm list *", 0, "[]", "");
    for verb in ["doctor", "status"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(69);
        assert!(
            run.stdout.contains("a release that Helm does not list")
                && run.stdout.contains("HELM_DRIVER"),
            "{run}"
        );
    }
}

#[test]
fn names_brokers_removed_by_manual_scaling() {
    for brokers in [1, 2] {
        let world = healthy();
        let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
        world.write(
            "cluster/statefulset.prodmq",
            &set.replace("\"replicas\":3", &format!("\"replicas\":{brokers}")),
        );
        for pod in &crate::harness::objects::PODS[brokers..] {
            world.remove(&format!("cluster/pod.{pod}"));
            world.write(&format!("cluster/probe.{pod}"), "");
        }
        let run = world.run(&["doctor", "prodmq"]).assert_exit(4);
        assert!(
            run.stdout
                .contains(&format!("× FEWER-NODES  the StatefulSet was scaled to {brokers} of 3")),
            "{run}"
        );
        assert!(run.stdout.contains("scale statefulset prodmq --replicas 3"), "{run}");
    }
}

/// One broker has a new volume, and the others have old ones.
fn with_new_volume(pod: &str) -> World {
    let world = healthy();
    for other in crate::harness::objects::PODS {
        let mut claim = crate::harness::objects::claim(&format!("data-{other}"));
        let time = if other == pod { now_as_rfc3339() } else { "2026-01-01T00:00:00Z".to_owned() };
        claim["metadata"]["creationTimestamp"] = time.into();
        world.object(&format!("persistentvolumeclaim.data-{other}"), &claim);
    }
    world
}

/// The broker has rejoined, so everything else looks healthy.
#[test]
fn reports_a_replaced_volume() {
    const LOST: &str =
        "‼ VOLUME-REPLACED  a volume was replaced, so any messages in the classic queues on";
    let told = with_new_volume("prodmq-1").run(&["doctor", "prodmq"]).assert_exit(0).stdout;
    assert!(told.contains(&format!("{LOST} prodmq-1")), "{told}");
    let world = with_new_volume("prodmq-2");
    let log = "[pod/prodmq-0/rabbitmq] 2026-03-02 08:00:00.1+00:00 [info] <0.1.0> rabbit on node 'rabbit@prodmq-2.h' up\n";
    world.write(
        "cluster/log.prodmq-0",
        &format!("{log}[pod/prodmq-0/rabbitmq] Server startup complete\n"),
    );
    let told = world.run(&["doctor", "prodmq"]).assert_exit(0).stdout;
    assert!(told.contains(&format!("{LOST} prodmq-2")), "{told}");
    assert!(told.contains("prodmq-0 was clustered with it before"), "{told}");
}

#[test]
fn distinguishes_a_restart_after_joining_from_a_replaced_volume() {
    for (events, was_replaced) in [(&["up", "down", "up"][..], false), (&["down", "up"], true)] {
        let time = now_as_rfc3339().replace('T', " ").replace('Z', ".1+00:00");
        let world = with_new_volume("prodmq-2");

        let prefix = format!("[pod/prodmq-0/rabbitmq] {time} [info] <0.1.0>");
        let line = |event| format!("{prefix} rabbit on node 'rabbit@prodmq-2.h' {event}\n");
        world.write("cluster/log.prodmq-0", &events.iter().map(line).collect::<String>());

        let run = world.run(&["doctor", "prodmq"]).assert_exit(0);
        assert_eq!(run.stdout.contains("a volume was replaced"), was_replaced, "{run}");
    }
}

#[test]
fn recognizes_a_newly_added_broker() {
    let world = with_new_volume("prodmq-2");
    let told = world.run(&["doctor", "prodmq"]).assert_exit(0).stdout;
    assert!(
        told.contains(
            "i VOLUME-REPLACED  prodmq-2 has a newer volume than the others: either the \
             broker is new to the cluster, or"
        ),
        "{told}"
    );
    let mut release = crate::harness::objects::release("deployed", "2");
    release["updated"] = now_as_rfc3339().replace('T', " ").replace('Z', ".5 +0000 UTC").into();
    world.object("release", &release);
    let told = world.run(&["doctor", "prodmq"]).assert_exit(0).stdout;
    assert!(!told.contains("VOLUME-REPLACED"), "an upgrade has added it: {told}");
}

#[test]
fn suggested_commands_name_their_cluster() {
    let world = healthy();
    let headless = serde_json::json!({"kind": "Service", "metadata": {"name": "prodmq-headless"}, "spec": {"clusterIP": "None"}});
    world.object("service.prodmq-headless", &headless);
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    let mut set: serde_json::Value = serde_json::from_str(&set).unwrap();
    let probe = serde_json::json!({"exec": {"command": ["rabbitmq-diagnostics", "check_running"]}});
    set["spec"]["serviceName"] = "prodmq-headless".into();
    set["spec"]["template"]["spec"]["containers"] = serde_json::json!([{"name": "rabbitmq", "image": "rabbitmq:4.3.8", "readinessProbe": probe}]);
    world.object("statefulset.prodmq", &set);
    let run = world.run(&["doctor", "prodmq"]).assert_exit(0);
    assert!(
        run.stdout
            .contains("kubectl --context test --namespace rabbitmq patch service prodmq-headless"),
        "{run}"
    );
}

#[test]
fn json_says_that_the_release_was_not_read() {
    let world = World::installed();
    world.respond("kubectl *", 1, "", "Unable to connect to the server");

    for command in ["status", "doctor", "doctor --bundle", "recover --evidence-only"] {
        let args: Vec<&str> = command.split(' ').chain(["prodmq", "-o", "json"]).collect();
        let run = world.run(&args).assert_exit(69);
        assert_eq!(run.json()["kind"], "Unreadable", "{run}");
    }
}

const MISSING: &str = "this RabbitMQ version lacks the internal function `rabbit:gone/0`";

fn without_fact(fact: &str, reason: &str) -> World {
    let world = healthy();
    let facts = serde_json::json!({fact: reason});
    edit_object(&world, "answer.prodmq-1", |status| {
        status[fact] = serde_json::Value::Null;
        status["unavailable"] = facts.clone();
    });

    let start = format!("asked {{\"unavailable\":{facts},");
    world.write(
        "cluster/probe.prodmq-1",
        &doctor_probe("prodmq-1", true).replace("asked {", &start),
    );
    world
}

#[test]
fn a_missing_function_costs_one_fact() {
    let world = without_fact("alarms", MISSING);
    let expected =
        serde_json::json!([{"read": "alarms on prodmq-1", "reason": MISSING, "hints": []}]);

    for command in ["status", "doctor"] {
        let run = world.run(&[command, "prodmq", "-o", "json"]).assert_exit(69);
        assert_eq!(run.json()["failedReads"], expected, "{run}");
    }
}

#[test]
fn an_unknown_layout_is_listed_and_leaves_the_verdict_alone() {
    let reason = "this RabbitMQ version has an unknown layout for a message store's files";
    let world = without_fact("damagedFiles", reason);

    for command in ["status", "doctor"] {
        let run = world.run(&[command, "prodmq"]).assert_exit(0);
        let line = format!("not checked: damagedFiles on prodmq-1: {reason}");
        assert!(run.stdout.contains(&line) && !run.stdout.contains("All checks passed"), "{run}");
    }
    world.run(&["restart", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn a_malformed_status_is_not_reported_as_silence() {
    let world = healthy();
    let probe = doctor_probe("prodmq-1", true).replace("asked {", r#"asked {"listeners":7,"#);
    world.write("cluster/probe.prodmq-1", &probe);

    let run = world.run(&["doctor", "prodmq", "-o", "json"]).assert_exit(69);
    let reason = &run.json()["failedReads"][0]["reason"];
    assert_eq!(reason, "the broker's status is incomplete or malformed", "{run}");
}
