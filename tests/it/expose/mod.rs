//! `mqctl expose` and the `expose` field: the Service, its address and a test connection.

mod closed_ports;
mod networks;
mod other_commands;
mod second_run;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::network::{LOAD_BALANCER_IP, listen_on_node_port, with_pods_on_localhost};
use crate::harness::abbreviations::abbreviate;
use crate::harness::world::{PROFILE, World};

const EXPOSE: [&str; 7] =
    ["expose", "prodmq", "--source-range", "10.0.0.0/8", "--yes", "--timeout", "1s"];

/// Replaces a port that differs between runs.
fn without(port: u16, text: &str) -> String {
    text.replace(&port.to_string(), "NODEPORT")
}

#[test]
fn opens_and_tests_a_node_port() {
    let world = with_pods_on_localhost();
    let port = listen_on_node_port(&world);
    let run = world.run(&["expose", "prodmq", "--type", "NodePort", "--yes"]).assert_exit(0);
    assert_snapshot!(without(port, &run.to_string()), @r#"
    $ mqctl expose prodmq --type NodePort --yes   [exit 0]
    stdout | External address: amqp://user@127.0.0.1:NODEPORT
    stderr | test / rabbitmq / prodmq     Expose as NodePort, amqp
    stderr | 
    stderr |   +  Create Service prodmq-external
    stderr |        The profile doesn't set `expose`, so install and upgrade will leave this Service alone
    stderr | 
    stderr | warning: `ports`: passwords and messages are sent unencrypted over amqp
    stderr | 
    stderr |    0.0s Created Service prodmq-external
    stderr |    0.0s The external address is assigned
    1. reads helm list --filter '^prodmq$' --output json --deployed --failed --pending --uninstalling --uninstalled --superseded --namespace rabbitmq --kube-context test
    2. reads kubectl --context test --namespace rabbitmq exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_credentials:open_users
    3. reads kubectl --context test --namespace rabbitmq exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    4. CHANGES kubectl --context test --namespace rabbitmq create '--validate=false' --filename - --output json
      < {
      <   "apiVersion": "coordination.k8s.io/v1",
      <   "kind": "Lease",
      <   "metadata": {
      <     "annotations": {
      <       "mqctl/machine": "MACHINE",
      <       "mqctl/pid": "PID",
      <       "mqctl/started": "TICKS"
      <     },
      <     "labels": {
      <       "app.kubernetes.io/managed-by": "mqctl",
      <       "mqctl/release": "prodmq"
      <     },
      <     "name": "prodmq-mqctl",
      <     "namespace": "rabbitmq"
      <   },
      <   "spec": {
      <     "acquireTime": "NOW",
      <     "holderIdentity": "HOLDER",
      <     "leaseDurationSeconds": 45,
      <     "renewTime": "NOW"
      <   }
      < }
    5. CHANGES kubectl --context test --namespace rabbitmq apply --server-side --force-conflicts --field-manager mqctl --filename - --output name
      < {
      <   "apiVersion": "v1",
      <   "kind": "Service",
      <   "metadata": {
      <     "annotations": {
      <       "mqctl/exposed": "143d13a7a2dcbbb2"
      <     },
      <     "labels": {
      <       "app.kubernetes.io/managed-by": "mqctl",
      <       "mqctl/release": "prodmq"
      <     },
      <     "name": "prodmq-external",
      <     "namespace": "rabbitmq"
      <   },
      <   "spec": {
      <     "ports": [
      <       {
      <         "name": "amqp",
      <         "port": 5672,
      <         "protocol": "TCP",
      <         "targetPort": 5672
      <       }
      <     ],
      <     "publishNotReadyAddresses": false,
      <     "selector": {
      <       "app.kubernetes.io/instance": "prodmq",
      <       "app.kubernetes.io/name": "rabbitmq"
      <     },
      <     "type": "NodePort"
      <   }
      < }
    6. CHANGES kubectl --context test --namespace rabbitmq delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
      < {
      <   "apiVersion": "v1",
      <   "kind": "DeleteOptions",
      <   "preconditions": {
      <     "resourceVersion": "1",
      <     "uid": "u1"
      <   }
      < }
    "#);
    let again = world.run(&["expose", "prodmq", "--type", "NodePort"]).assert_exit(0);
    again.assert_unchanged();
    assert_snapshot!(without(port, &again.output()), @"
    $ mqctl expose prodmq --type NodePort   [exit 0]
    test / rabbitmq / prodmq     nothing to change   amqp://user@127.0.0.1:NODEPORT

    warning: `ports`: passwords and messages are sent unencrypted over amqp
    ");
}

#[test]
fn fails_if_the_service_gets_another_address() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    let expose = ["expose", "prodmq", "--ip", "127.83.0.9", "--yes", "--timeout", "1s"];
    let difference = "Service prodmq-external was assigned 127.83.0.1 instead of 127.83.0.9";

    // The second run has nothing to change, and must not hide the failure.
    for _ in 0..2 {
        let run = world.run(&expose).assert_exit(78);
        assert!(run.stderr.contains(difference) && run.stdout.is_empty(), "{run}");
        assert!(run.stderr.contains("remains open to clients at 127.83.0.1"), "{run}");
        assert!(run.stderr.contains("mqctl expose prodmq --remove"), "{run}");
    }
    for verb in ["status", "plan"] {
        let run = world.run(&[verb, "prodmq"]);
        assert!(run.stdout.contains(difference), "{run}");
    }

    let removed = world.run(&["expose", "prodmq", "--remove", "--yes"]).assert_exit(0);
    assert!(removed.to_string().contains("Deleted Service prodmq-external"), "{removed}");
}

#[test]
fn a_request_for_an_address_can_be_withdrawn() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    let failed = world.run(&[&EXPOSE[..], &["--ip", "127.83.0.9"]].concat()).assert_exit(78);

    let hint = shell_words::split(failed.hint_with("--ip any")).unwrap();
    let args: Vec<&str> = hint[1..].iter().map(String::as_str).collect();
    world.run(&[&args[..], &["--yes", "--timeout", "1s"]].concat()).assert_exit(0);
    assert_eq!(live(&world)["spec"].get("loadBalancerIP"), None);
}

#[test]
fn warns_if_the_load_balancer_does_not_answer() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    let flags = [
        "--ip",
        LOAD_BALANCER_IP,
        "--port",
        "amqp,management",
        "--source-range",
        "10.0.0.0/8",
        "--annotation",
        "a/b=c",
    ];
    let run = world
        .run(&[&["expose", "prodmq", "--yes", "--timeout", "1s"], &flags[..]].concat())
        .assert_exit(0);
    assert_snapshot!(abbreviate(&run), @r#"
    $ mqctl expose prodmq --yes --timeout 1s --ip 127.83.0.1 --port amqp,management --source-range 10.0.0.0/8 --annotation 'a/b=c'   [exit 0]
    stdout | External address: amqp://user@127.83.0.1:5672   http://127.83.0.1:15672
    stderr | test / rabbitmq / prodmq     Expose as LoadBalancer 127.83.0.1, amqp and management, from 10.0.0.0/8
    stderr | 
    stderr |   +  Create Service prodmq-external
    stderr |        The profile doesn't set `expose`, so install and upgrade will leave this Service alone
    stderr | 
    stderr | warning: `ports`: passwords and messages are sent unencrypted over amqp and management
    stderr | 
    stderr |    0.0s Created Service prodmq-external
    stderr | warning: cannot connect to 127.83.0.1:5672 from 127.0.0.1: connection refused; test it from a client's network
    stderr |    0.0s The external address is assigned
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_credentials:open_users
    3. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    4. CHANGES kubectl TARGET create '--validate=false' --filename - --output json
      < (the Lease)
    5. CHANGES kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name
      < {
      <   "apiVersion": "v1",
      <   "kind": "Service",
      <   "metadata": {
      <     "annotations": {
      <       "a/b": "c",
      <       "mqctl/exposed": "a12a6f3d58dcef36"
      <     },
      <     "labels": {
      <       "app.kubernetes.io/managed-by": "mqctl",
      <       "mqctl/release": "prodmq"
      <     },
      <     "name": "prodmq-external",
      <     "namespace": "rabbitmq"
      <   },
      <   "spec": {
      <     "loadBalancerIP": "127.83.0.1",
      <     "loadBalancerSourceRanges": [
      <       "10.0.0.0/8"
      <     ],
      <     "ports": [
      <       {
      <         "name": "amqp",
      <         "port": 5672,
      <         "protocol": "TCP",
      <         "targetPort": 5672
      <       },
      <       {
      <         "name": "management",
      <         "port": 15672,
      <         "protocol": "TCP",
      <         "targetPort": 15672
      <       }
      <     ],
      <     "publishNotReadyAddresses": false,
      <     "selector": {
      <       "app.kubernetes.io/instance": "prodmq",
      <       "app.kubernetes.io/name": "rabbitmq"
      <     },
      <     "type": "LoadBalancer"
      <   }
      < }
    6. CHANGES kubectl TARGET delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
      < (only if the Lease is unchanged)
    "#);
}

#[test]
fn explains_a_missing_external_address() {
    let world = World::installed();
    let run = world.run(&EXPOSE).assert_exit(75);
    assert_snapshot!(run.output(), @"
    $ mqctl expose prodmq --source-range 10.0.0.0/8 --yes --timeout 1s   [exit 75]
    test / rabbitmq / prodmq     Expose as LoadBalancer, amqp, from 10.0.0.0/8

      +  Create Service prodmq-external
           The profile doesn't set `expose`, so install and upgrade will leave this Service alone

    warning: `ports`: passwords and messages are sent unencrypted over amqp

       0.0s Created Service prodmq-external
    error: failed while waiting for the external address: `prodmq-external` has no address after 1s: the cluster has no load balancer (on kind, k3d and bare metal, you have to install one)
    hint: mqctl expose prodmq --type NodePort
          # works without a load balancer
    hint: run the same command again to wait longer
    ");
    world.respond(
        "kubectl * get events *",
        0,
        &events("SyncLoadBalancerFailed", "Error syncing load balancer: quota exceeded"),
        "",
    );
    let mut service = live(&world);
    service["metadata"]["uid"] = json!("u-1");
    world.object("service.prodmq-external", &service);
    // The Service already exists, so there's no change to confirm, but mqctl still waits.
    let run = world.run(&["expose", "prodmq", "--timeout", "1s"]).assert_exit(75);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl expose prodmq --timeout 1s   [exit 75]
    test / rabbitmq / prodmq     Expose as LoadBalancer, amqp, from 10.0.0.0/8

      ·  Wait for the external address  up to 1s, then tests a connection

    warning: `ports`: passwords and messages are sent unencrypted over amqp

    error: failed while waiting for the external address: `prodmq-external` has no address after 1s: error syncing load balancer: quota exceeded
    hint: mqctl expose prodmq --type NodePort
          # works without a load balancer
    hint: run the same command again to wait longer
    ");
}

fn events(reason: &str, message: &str) -> String {
    json!({"items": [{
        "involvedObject": {"uid": "u-1"}, "reason": reason, "message": message, "lastTimestamp": "2026-01-01T00:00:00Z",
    }]})
    .to_string()
}

/// Returns the Service from the cluster.
fn live(world: &World) -> Value {
    let text = std::fs::read_to_string(world.path("cluster/service.prodmq-external")).unwrap();
    serde_json::from_str(&text).unwrap()
}

#[test]
fn plan_lists_manual_changes_of_the_service() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    world.run(&EXPOSE).assert_exit(0);
    let mut service = live(&world);
    let foreign = json!({"name": "management", "port": 15672, "targetPort": 15672});
    service["spec"]["ports"].as_array_mut().unwrap().push(foreign);
    service["spec"]["loadBalancerSourceRanges"] = json!(["10.1.0.0/16"]);
    world.object("service.prodmq-external", &service);
    let run = world.run(&["expose", "prodmq", "--port", "amqp", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @"
    test / rabbitmq / prodmq     Expose as LoadBalancer, amqp, from 10.1.0.0/16

      ~  Update Service prodmq-external  ports amqp instead of amqp and management
           The profile doesn't set `expose`, so install and upgrade will leave this Service alone

    warning: `ports`: passwords and messages are sent unencrypted over amqp
    ");
    let run = world
        .run(&["expose", "prodmq", "--port", "amqp", "--yes", "--timeout", "1s"])
        .assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "patch"], "{run}");
}

#[test]
fn prints_the_report_as_json() {
    let world = with_pods_on_localhost();
    let port = listen_on_node_port(&world);
    let run = world
        .run(&["expose", "prodmq", "--type", "NodePort", "--yes", "-o", "json"])
        .assert_exit(0);
    let report = run.json();
    assert_snapshot!(without(port, &serde_json::to_string_pretty(&report["exposed"]).unwrap()), @r#"
    {
      "addresses": [
        "127.0.0.1"
      ],
      "connections": [
        "amqp://user@127.0.0.1:NODEPORT"
      ],
      "ports": [
        {
          "name": "amqp",
          "port": NODEPORT
        }
      ],
      "reachable": true,
      "type": "NodePort"
    }
    "#);
    let plan = world
        .run(&["expose", "prodmq", "--port", "management", "--dry-run", "-o", "json"])
        .assert_exit(0)
        .json();
    assert_snapshot!(serde_json::to_string_pretty(&plan["steps"]).unwrap(), @r#"
    [
      {
        "calls": [
          "kubectl --context test --namespace rabbitmq apply --server-side --force-conflicts --field-manager mqctl --filename - --output name",
          "kubectl --context test --namespace rabbitmq patch service prodmq-external --field-manager mqctl --type merge --patch '{\"spec\":{\"ports\":[{\"name\":\"management\",\"port\":15672,\"protocol\":\"TCP\",\"targetPort\":15672}]}}'"
        ],
        "detail": "ports management instead of amqp",
        "impact": "changes",
        "step": 1,
        "title": "Update Service prodmq-external"
      },
      {
        "calls": [],
        "detail": "up to 2m, then tests a connection",
        "impact": "waits",
        "step": 2,
        "title": "Wait for the external address"
      }
    ]
    "#);
}

#[test]
fn prefers_tls_but_keeps_the_ports_of_an_existing_service() {
    let expose = ["expose", "prodmq", "--type", "NodePort", "--yes"];
    let plan_with_tls = |world: &World| {
        world.profile("prodmq", &format!("{PROFILE}tls: {{generate: true}}\n"));
        world.run(&[&expose[..], &["--dry-run"]].concat())
    };

    let new = plan_with_tls(&with_pods_on_localhost());
    assert!(new.output().contains("amqps"), "{new}");

    let world = with_pods_on_localhost();
    listen_on_node_port(&world);
    world.run(&expose).assert_exit(0);
    let existing = plan_with_tls(&world).assert_exit(0);
    assert!(!existing.output().contains("amqps"), "{existing}");
}
