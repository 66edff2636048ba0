//! `mqctl recover --evidence-only` reads each broker, saves the first evidence, and starts nothing.

use std::io::Write as _;

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::commands::COLLECT_EVIDENCE;
use crate::fixtures::outages::{RUNNING_VM, first_broker_waiting, mnesia_probe};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::world::World;

#[test]
fn finds_the_last_stopped_broker_from_pods_and_volumes() {
    let run = first_broker_waiting().run(&COLLECT_EVIDENCE);
    assert_snapshot!(run.output(), @r"
    $ mqctl recover prodmq --evidence-only --yes   [exit 0]
    test / rabbitmq / prodmq     unhealthy: down · builtin 1.1.0 · Mnesia · 3 of 3 brokers read

      prodmq-0 ──► prodmq-1 ──► prodmq-2

      prodmq-0   waiting for tables from peers (retries left: 9)
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest        prodmq-2 (certain)
      why           it saw every other broker stop
      record        prodmq-2 saw prodmq-0 stop at 2026-11-22T08:53:20Z (LATEST.LOG)
      record        prodmq-2 saw prodmq-1 stop at 2026-11-22T08:54:10Z (LATEST.LOG)
      all at once   starting all brokers together would load the newest copy
      helper pods   prodmq-mqctl-reader-1, prodmq-mqctl-reader-2 (created to read volumes, then deleted)
    test / rabbitmq / prodmq     Read the data on prodmq-1, prodmq-2 using 2 helper pods

      ~  Run 2 helper pods  deleted afterward; no data is changed

       0.0s Read 2 of 2 volumes
       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    ");
}

#[test]
fn prints_the_evidence_as_json() {
    let mut page = first_broker_waiting()
        .run(&[&COLLECT_EVIDENCE[..], &["-o", "json"]].concat())
        .assert_exit(0)
        .json();
    page["nodes"].as_array_mut().unwrap().drain(..2);
    page["taken"] = json!("TAKEN");
    page["strategies"] = page["strategies"][0]["strategy"].clone();
    assert_snapshot!(serde_json::to_string_pretty(&page).unwrap(), @r#"
    {
      "apiVersion": "mqctl/v1",
      "evidence": {
        "confidence": "certain",
        "contradictions": [],
        "kind": "mnesia",
        "lowestMayBeNewest": false,
        "lowestName": "prodmq-0",
        "newest": [
          "prodmq-2"
        ],
        "reason": {
          "code": "saw-all-stop",
          "message": "it saw every other broker stop"
        },
        "runnerUp": "prodmq-1",
        "stoppedBefore": [
          {
            "first": "prodmq-0",
            "second": "prodmq-1"
          },
          {
            "first": "prodmq-0",
            "second": "prodmq-2"
          },
          {
            "first": "prodmq-1",
            "second": "prodmq-2"
          }
        ],
        "togetherIsSafe": true,
        "winner": "prodmq-2"
      },
      "failedReads": [],
      "healthy": false,
      "helperPods": [
        "prodmq-mqctl-reader-1",
        "prodmq-mqctl-reader-2"
      ],
      "kind": "Evidence",
      "message": "newest: prodmq-2 (certain)",
      "nodes": [
        {
          "knownTo": [
            "prodmq-0",
            "prodmq-1"
          ],
          "origin": "now",
          "pod": "prodmq-2",
          "readError": null,
          "reading": {
            "bytes": {
              "msg_stores": 61440,
              "quorum": 94208
            },
            "cleanStop": false,
            "cookie": "sha256:e7e67c3955e2",
            "forceLoad": false,
            "lastRun": null,
            "members": [
              "prodmq-0",
              "prodmq-1",
              "prodmq-2"
            ],
            "node": "rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local",
            "peerEvents": [
              {
                "at": "2026-11-22T08:53:20Z",
                "down": true,
                "peer": "prodmq-0"
              },
              {
                "at": "2026-11-22T08:54:10Z",
                "down": true,
                "peer": "prodmq-1"
              }
            ],
            "pod": "prodmq-2",
            "runningAtShutdown": [
              "prodmq-2"
            ],
            "store": "mnesia",
            "tables": null,
            "taken": "2026-11-22T11:00:00Z",
            "vm": null,
            "vmError": null,
            "written": {
              "LATEST.LOG": "2026-11-22T08:55:00Z",
              "nodes_running_at_shutdown": "2026-11-22T08:55:00Z",
              "rabbit_serial": "2026-11-22T08:43:20Z",
              "schema.DAT": "2026-11-22T08:43:20Z"
            }
          },
          "running": false,
          "startedAt": null,
          "state": "not created yet"
        }
      ],
      "savedIn": "prodmq-mqctl-evidence",
      "strategies": "together",
      "taken": "TAKEN",
      "target": {
        "context": "test",
        "namespace": "rabbitmq",
        "release": "prodmq"
      },
      "verdict": "unhealthy",
      "warnings": []
    }
    "#);
}

/// All pods are running and responding.
fn healthy() -> World {
    let world = World::installed();
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], RUNNING_VM));
        world.write(
            &format!("cluster/log.{pod}"),
            &format!("[pod/{pod}/rabbitmq] Server startup complete\n"),
        );
    }
    world
}

#[test]
fn reports_a_healthy_cluster_in_one_line() {
    let run = healthy().run(&COLLECT_EVIDENCE).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(abbreviate(&run), @r"
    $ mqctl recover prodmq --evidence-only --yes   [exit 0]
    stdout | test / rabbitmq / prodmq     healthy · 3 brokers running
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    3. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- timeout -k 2 50 sh -s
      < (the probe)
    4. reads kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_status:read
    5. reads kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- timeout -k 2 50 sh -s
      < (the probe)
    6. reads kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_status:read
    7. reads kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s
      < (the probe)
    ");
}

/// The fake brokers don't respond until mqctl has queried all of them.
#[test]
fn asks_all_brokers_in_parallel() {
    let world = healthy();
    let pipes = PODS.map(|pod| {
        (world.path(&format!("cluster/probe.{pod}")), mnesia_probe(pod, &PODS, &[], RUNNING_VM))
    });
    for (pipe, _) in &pipes {
        std::fs::remove_file(pipe).unwrap();
        assert!(std::process::Command::new("mkfifo").arg(pipe).status().unwrap().success());
    }
    let answers = std::thread::spawn(move || {
        let open = |(pipe, text)| (std::fs::File::create(pipe).unwrap(), text);
        let asked: Vec<(std::fs::File, String)> = pipes.into_iter().map(open).collect();
        asked.into_iter().for_each(|(mut pipe, text)| pipe.write_all(text.as_bytes()).unwrap());
    });
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    answers.join().unwrap();
    assert_eq!(run.asked_pods(), PODS, "{run}");
}

#[test]
fn reports_a_tie() {
    let world = first_broker_waiting();
    let gone = [("prodmq-0", 1_795_337_600)];
    for pod in &PODS[1..] {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS[1..], &gone, ""));
    }
    assert_snapshot!(world.run(&COLLECT_EVIDENCE).assert_exit(0).stdout, @"
    test / rabbitmq / prodmq     unhealthy: down · builtin 1.1.0 · Mnesia · 3 of 3 brokers read

      prodmq-0 ──► prodmq-1 ··· prodmq-2

      prodmq-0   waiting for tables from peers (retries left: 9)
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest        prodmq-1 or prodmq-2 (tied)
      why           none of them saw the others stop
      record        prodmq-1 saw prodmq-0 stop at 2026-11-22T08:53:20Z (LATEST.LOG)
      record        prodmq-2 saw prodmq-0 stop at 2026-11-22T08:53:20Z (LATEST.LOG)
      all at once   starting all brokers together would load prodmq-0's copy, losing any queues and users declared after it stopped
      helper pods   prodmq-mqctl-reader-1, prodmq-mqctl-reader-2 (created to read volumes, then deleted)
    ");
}

#[test]
fn keeps_the_saved_evidence_if_the_files_change() {
    let world = first_broker_waiting();
    world.run(&COLLECT_EVIDENCE).assert_exit(0);
    // Since then, prodmq-1 and prodmq-2 have been waiting together, and prodmq-0 has restarted.
    let pod = objects::pod("prodmq-0", &objects::running(false))
        .to_string()
        .replace("08:57:20Z", "11:30:00Z");
    world.write("cluster/pod.prodmq-0", &pod);
    let rewritten =
        |pod: &str| mnesia_probe(pod, &["prodmq-0"], &[], "").replace("1795337700", "1795341948");
    for pod in &PODS[1..] {
        world.write(&format!("cluster/probe.{pod}"), &rewritten(pod));
    }
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert_snapshot!(run.stdout, @"
    test / rabbitmq / prodmq     unhealthy: down · builtin 1.1.0 · Mnesia · 3 of 3 brokers read

      prodmq-0 ──► prodmq-1 ──► prodmq-2

      prodmq-0   waiting for tables from peers (retries left: 9)
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest        prodmq-2 (certain)
      why           it saw every other broker stop
      record        prodmq-2 saw prodmq-0 stop at 2026-11-22T08:53:20Z (LATEST.LOG)
      record        prodmq-2 saw prodmq-1 stop at 2026-11-22T08:54:10Z (LATEST.LOG)
      all at once   starting all brokers together would load the newest copy
      first read    2026-11-22T11:00:00Z (ConfigMap prodmq-mqctl-evidence)
      helper pods   prodmq-mqctl-reader-1, prodmq-mqctl-reader-2 (created to read volumes, then deleted)
    ");
    assert!(
        run.changes().iter().all(|call| !call.stdin.contains("\"kind\":\"ConfigMap\"")),
        "{run}"
    );
}

#[test]
fn replaces_saved_evidence_only_with_consent() {
    let world = first_broker_waiting();
    world.run(&COLLECT_EVIDENCE).assert_exit(0);
    for pod in PODS {
        let file = format!("cluster/probe.{pod}");
        let text = std::fs::read_to_string(world.path(&file)).unwrap();
        world.write(&file, &text.replace("1795337000 rabbit_serial", "1795337500 rabbit_serial"));
    }
    let kept =
        std::fs::read_to_string(world.path("cluster/configmap.prodmq-mqctl-evidence")).unwrap();
    let run = world.run(&COLLECT_EVIDENCE[..3]).assert_exit(64);
    assert!(run.stdout.contains("1 of 3 brokers read"), "{run}");
    assert_snapshot!(run.stderr, @r"
    test / rabbitmq / prodmq     Save what the brokers' volumes show

      ~  Write ConfigMap prodmq-mqctl-evidence  replaces the readings from an earlier outage

    error: `recover` needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --yes
    see: mqctl explain CONSENT
    ");
    assert_eq!(
        std::fs::read_to_string(world.path("cluster/configmap.prodmq-mqctl-evidence")).unwrap(),
        kept
    );
    world.run(&COLLECT_EVIDENCE).assert_exit(0);
    let now =
        std::fs::read_to_string(world.path("cluster/configmap.prodmq-mqctl-evidence")).unwrap();
    assert_ne!(now, kept);
}

#[test]
fn never_reads_saves_or_shows_secrets() {
    let world = first_broker_waiting();
    let run = world.run(&[&COLLECT_EVIDENCE[..], &["-vv"]].concat()).assert_exit(0);
    let kept =
        std::fs::read_to_string(world.path("cluster/configmap.prodmq-mqctl-evidence")).unwrap();
    for text in [run.to_string(), kept] {
        for canary in [COOKIE, PASSWORD, &objects::base64(COOKIE), &objects::base64(PASSWORD)] {
            assert!(!text.contains(canary), "{text}");
        }
    }
}

#[test]
fn uses_a_running_broker_as_the_source() {
    let world = first_broker_waiting();
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(true)));
    world.write("cluster/probe.prodmq-0", &mnesia_probe("prodmq-0", &PODS, &[], RUNNING_VM));
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert_eq!(
        run.changing_verbs(),
        ["create", "delete"],
        "nothing is kept while a node runs: {run}"
    );
    assert_snapshot!(run.stdout, @"
    test / rabbitmq / prodmq     unhealthy: 1 of 3 brokers running · builtin 1.1.0 · Mnesia · 3 of 3 brokers read

      prodmq-0   ready
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest        prodmq-0: the other brokers will copy their data from the running ones
      helper pods   prodmq-mqctl-reader-1, prodmq-mqctl-reader-2 (created to read volumes, then deleted)
    ");
}

#[test]
fn does_not_evaluate_ready_brokers_without_exec_permission() {
    let world = healthy();
    world.respond(
        "*exec*",
        1,
        "",
        "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: no pods/exec",
    );
    world.respond("*logs*", 1, "", "Error from server (Forbidden): pods is forbidden: no pods/log");
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(69);
    run.assert_unchanged();
    assert!(run.stdout.contains("unknown: no broker is known to have stopped"), "{run}");
}

#[test]
fn reads_the_stop_order_from_previous_logs() {
    let world = first_broker_waiting();
    let gone = [("prodmq-0", 1_795_337_600)];
    for pod in &PODS[1..] {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS[1..], &gone, ""));
    }
    // The files show a tie, but prodmq-2's container crashed and its log has one more line.
    let ended = json!({"containerStatuses": [{"name": "rabbitmq", "restartCount": 1, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &ended));
    let log = "2026-11-22 08:43:20.000000+00:00 [info] <0.578.0> Server startup complete; 3 plugins started.\n\
        2026-11-22 08:54:10.000000+00:00 [info] <0.465.0> rabbit on node 'rabbit@prodmq-1.prodmq-headless' down\n";
    world.write("cluster/previous.prodmq-2", &with_pod_prefix("prodmq-2", log));
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert!(run.stdout.contains("prodmq-2 (certain)"), "{run}");
}
