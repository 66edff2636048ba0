//! `mqctl status` reads Helm, the objects and all brokers in parallel.

mod failed_reads;
mod list;
mod logs;
mod page;

use insta::assert_snapshot;
use serde_json::json;

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, PASSWORD, PODS};
use crate::harness::world::World;

#[test]
fn shows_a_healthy_release() {
    let run = World::installed().run(&["status", "prodmq"]);
    assert_snapshot!(abbreviate(&run), @"
    $ mqctl status prodmq   [exit 0]
    stdout | test / rabbitmq / prodmq     healthy     builtin 1.1.0 · RabbitMQ 4.3.8 (Khepri) · revision 1, deployed
    stdout | 
    stdout |   broker     state   up      memory           disk free   leaders
    stdout |   prodmq-0   ready   2d 4h   310Mi of 1.0Gi   6.1Gi       12
    stdout |   prodmq-1   ready   2d 4h   310Mi of 1.0Gi   6.1Gi       12
    stdout |   prodmq-2   ready   2d 4h   310Mi of 1.0Gi   6.1Gi       12
    stdout | 
    stdout |   queues        35
    stdout |   messages      1212   ready 1200   unacked 12
    stdout |   credentials   profile, Secret and brokers match
    stdout |   last backup   none; run mqctl backup create prodmq --repository backups
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    3. reads kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_status:read
    4. reads kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_status:read
    ");
}

#[test]
fn changes_nothing() {
    for world in [World::installed(), World::with_secrets()] {
        let run = world.run(&["status", "prodmq"]);
        run.assert_unchanged();
    }
}

#[test]
fn prints_the_status_as_json() {
    let run = World::installed().run(&["status", "prodmq", "-o", "json"]).assert_exit(0);
    let mut page = run.json();
    page["nodes"].as_array_mut().unwrap().truncate(1);
    assert_snapshot!(serde_json::to_string_pretty(&page).unwrap(), @r#"
    {
      "apiVersion": "mqctl/v1",
      "clients": null,
      "credentialsAgree": true,
      "drift": [],
      "exposed": null,
      "exposedByChart": [],
      "failedReads": [],
      "history": [],
      "kind": "Status",
      "largestQueues": [],
      "lastBackup": null,
      "lockedBy": null,
      "messages": {
        "delayed": 0,
        "ready": 1200,
        "unacked": 12
      },
      "nodes": [
        {
          "broker": {
            "alarms": [],
            "authBackends": null,
            "delayed": 0,
            "diskFree": 6600000000,
            "flagsOff": null,
            "khepri": true,
            "leaders": 12,
            "login": true,
            "members": [
              "rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local",
              "rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local",
              "rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local"
            ],
            "memory": 325058560,
            "memoryLimit": 1073741824,
            "node": "rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local",
            "queues": 35,
            "ready": 400,
            "running": true,
            "unacked": 4,
            "up": [
              "rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local",
              "rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local",
              "rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local"
            ],
            "uptime": 187440,
            "version": "4.3.8"
          },
          "message": null,
          "node": null,
          "pod": "prodmq-0",
          "restarts": 0,
          "safeToStop": null,
          "state": "ready",
          "stopEffect": null,
          "zone": null
        }
      ],
      "outdatedRecord": [],
      "problems": [],
      "queueStates": null,
      "queues": 35,
      "rebuildInterrupted": false,
      "recovery": null,
      "release": {
        "chart": "mqctl-rabbitmq-1.1.0",
        "revision": "1",
        "status": "deployed"
      },
      "scaledToZero": null,
      "state": "running",
      "target": {
        "context": "test",
        "namespace": "rabbitmq",
        "release": "prodmq"
      },
      "unfinished": null,
      "verdict": "healthy",
      "volumes": [
        {
          "name": "data-prodmq-0",
          "phase": "Bound",
          "size": "8Gi"
        },
        {
          "name": "data-prodmq-1",
          "phase": "Bound",
          "size": "8Gi"
        },
        {
          "name": "data-prodmq-2",
          "phase": "Bound",
          "size": "8Gi"
        }
      ],
      "warnings": []
    }
    "#);
}

#[test]
fn reports_a_missing_release_as_unhealthy() {
    assert_snapshot!(World::new().run(&["status", "prodmq"]).assert_exit(4).output(), @"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: not installed     builtin 1.1.0 · RabbitMQ 4.3.8-management · no release
      To install it: mqctl install prodmq
    ");
}

#[test]
fn shows_what_a_deleted_release_keeps() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    assert_snapshot!(world.run(&["status", "prodmq"]).assert_exit(4).output(), @"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: not installed     builtin 1.1.0 · RabbitMQ 4.3.8-management · no release
      Retained volumes: data-prodmq-0, data-prodmq-1, data-prodmq-2
      Retained Secret: prodmq-mqctl-credentials
      To install it: mqctl install prodmq
    ");
}

#[test]
fn reports_a_missing_pod_as_degraded() {
    let world = World::installed();
    world.remove("cluster/pod.prodmq-2");
    world.object("statefulset.prodmq", &objects::stateful_set(2, &world.digest()));
    assert_snapshot!(world.run(&["status", "prodmq"]).assert_exit(4).output(), @"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: degraded     builtin 1.1.0 · RabbitMQ 4.3.8 (Khepri) · revision 1, deployed

      broker     state             up      memory           disk free   leaders
      prodmq-0   ready             2d 4h   310Mi of 1.0Gi   6.1Gi       12
      prodmq-1   ready             2d 4h   310Mi of 1.0Gi   6.1Gi       12
      prodmq-2   not created yet

      queues        35
      messages      808   ready 800   unacked 8
      credentials   profile, Secret and brokers match
      last backup   none
      Next: mqctl doctor prodmq
    ");
    assert_eq!(
        world.run(&["status", "prodmq", "-o", "json"]).assert_exit(4).json()["state"],
        "degraded"
    );
}

#[test]
fn reports_an_alarm_as_degraded() {
    let world = World::installed();
    let mut alarmed = objects::broker_status("prodmq-1");
    alarmed["alarms"] = json!(["{resource_limit,memory,'rabbit@prodmq-1'}"]);
    world.object("answer.prodmq-1", &alarmed);
    assert_snapshot!(world.run(&["status", "prodmq"]).assert_exit(4).stdout, @"
    test / rabbitmq / prodmq     unhealthy: degraded     builtin 1.1.0 · RabbitMQ 4.3.8 (Khepri) · revision 1, deployed

      broker     state   up      memory           disk free   leaders
      prodmq-0   ready   2d 4h   310Mi of 1.0Gi   6.1Gi       12
      prodmq-1   ready   2d 4h   310Mi of 1.0Gi   6.1Gi       12
      prodmq-2   ready   2d 4h   310Mi of 1.0Gi   6.1Gi       12

      queues        35
      messages      1212   ready 1200   unacked 12
      credentials   profile, Secret and brokers match
      last backup   none; run mqctl backup create prodmq --repository backups
      problem       memory alarm on prodmq-1: publishers are blocked
      Next: mqctl doctor prodmq
    ");
}

/// All pods are in this state, and no broker responds.
fn silent(status: &serde_json::Value) -> World {
    let world = World::installed();
    for pod in PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, status));
        world.remove(&format!("cluster/answer.{pod}"));
    }
    world
}

#[test]
fn suggests_no_backup_while_the_brokers_are_down() {
    let run = silent(&objects::without_image()).run(&["status", "prodmq"]).assert_exit(4);
    assert!(run.stdout.contains("last backup   none\n"), "{run}");
}

#[test]
fn shows_a_dash_for_unknown_numbers() {
    let world = silent(&objects::running(false));
    assert_snapshot!(world.run(&["status", "prodmq"]).assert_exit(4).output(), @"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: starting     builtin 1.1.0 · RabbitMQ 4.3.8-management · revision 1, deployed

      broker     state      up   memory   disk free   leaders
      prodmq-0   starting
      prodmq-1   starting
      prodmq-2   starting

      queues        -
      messages      -
      credentials   profile and Secret match; not compared with the brokers
      last backup   none
      Next: mqctl doctor prodmq
    ");
    let json = world.run(&["status", "prodmq", "-o", "json"]).assert_exit(4).json();
    assert_eq!(
        (&json["queues"], &json["messages"]),
        (&json!(null), &json!({"ready": null, "unacked": null, "delayed": null}))
    );
}

#[test]
fn reports_pods_that_cannot_start_as_down() {
    assert_snapshot!(silent(&objects::without_image()).run(&["status", "prodmq"]).assert_exit(4).output(), @r#"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: down     builtin 1.1.0 · RabbitMQ 4.3.8-management · revision 1, deployed

      broker     state                                                       up   memory   disk free   leaders
      prodmq-0   ImagePullBackOff: Back-off pulling image "rabbitmq:9.9.9"
      prodmq-1   ImagePullBackOff: Back-off pulling image "rabbitmq:9.9.9"
      prodmq-2   ImagePullBackOff: Back-off pulling image "rabbitmq:9.9.9"

      queues        -
      messages      -
      credentials   profile and Secret match; not compared with the brokers
      last backup   none
      Next: mqctl doctor prodmq
    "#);
}

#[test]
fn reports_different_secrets_as_degraded() {
    let world = World::installed();
    world.secrets_file("ANOTHERCOOKIE", PASSWORD);
    let run = world.run(&["status", "prodmq"]).assert_exit(4);
    assert!(
        run.stdout.contains("credentials   mismatch; run mqctl credentials show prodmq"),
        "{run}"
    );
    let json = world.run(&["status", "prodmq", "-o", "json"]).assert_exit(4).json();
    assert_eq!((&json["credentialsAgree"], &json["state"]), (&json!(false), &json!("degraded")));
}

#[test]
fn skips_the_login_without_a_password() {
    let world = World::installed();
    world.remove(crate::harness::world::SECRETS_FILE);
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    let run = world.run(&["status", "prodmq"]);
    assert!(run.stdout.contains("prodmq-0"), "{run}");
    assert!(run.calls.iter().all(|call| !call.stdin.contains("\"password\"")), "{run}");
}
