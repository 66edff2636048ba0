//! Helper pods read the volumes of pods that aren't running. mqctl only creates them when
//! necessary, and always deletes them.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::commands::COLLECT_EVIDENCE;
use crate::fixtures::outages::{all_brokers_waiting, first_broker_waiting, mnesia_probe};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// Returns the helper pod for a volume whose pod has this spec.
fn made_for(spec: &Value) -> Value {
    made_by(&first_broker_waiting(), &json!({"spec": spec}))
}

pub fn made_by(world: &World, template: &Value) -> Value {
    let mut set = objects::stateful_set(0, "");
    set["spec"]["selector"] = json!({"matchLabels": {"app.kubernetes.io/instance": "prodmq"}});
    set["spec"]["template"] = template.clone();
    world.object("statefulset.prodmq", &set);
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    let pods: Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    let mut pod = pods["items"][0].clone();
    pod["spec"]["containers"][0]["command"][4] = json!("(the probe)");
    pod
}

/// It uses the broker's image and user, and has no labels that a Service selects.
#[test]
fn helper_pod_mounts_its_volume_read_only() {
    let pod = made_for(&json!({
        "imagePullSecrets": [{"name": "hub"}], "securityContext": {"runAsUser": 1234},
        "containers": [{"name": "rabbitmq", "image": "hub.example/rabbitmq:4.0.5", "securityContext": {"readOnlyRootFilesystem": true}}],
    }));
    assert_snapshot!(serde_json::to_string_pretty(&pod).unwrap(), @r#"
    {
      "apiVersion": "v1",
      "kind": "Pod",
      "metadata": {
        "labels": {
          "app.kubernetes.io/managed-by": "mqctl",
          "mqctl/reader": "prodmq",
          "mqctl/release": "prodmq"
        },
        "name": "prodmq-mqctl-reader-1"
      },
      "spec": {
        "activeDeadlineSeconds": 720,
        "automountServiceAccountToken": false,
        "containers": [
          {
            "command": [
              "sh",
              "-c",
              "timeout -k 2 \"$2\" sh -c \"$1\"; exit",
              "reader",
              "(the probe)",
              "50"
            ],
            "image": "hub.example/rabbitmq:4.0.5",
            "livenessProbe": {
              "initialDelaySeconds": 240,
              "tcpSocket": {
                "port": 5672
              }
            },
            "name": "reader",
            "readinessProbe": {
              "periodSeconds": 60,
              "tcpSocket": {
                "port": 5672
              }
            },
            "resources": {
              "limits": {
                "cpu": "500m",
                "memory": "256Mi"
              },
              "requests": {
                "cpu": "10m",
                "memory": "64Mi"
              }
            },
            "securityContext": {
              "readOnlyRootFilesystem": true
            },
            "volumeMounts": [
              {
                "mountPath": "/var/lib/rabbitmq",
                "name": "data",
                "readOnly": true
              }
            ]
          }
        ],
        "enableServiceLinks": false,
        "imagePullSecrets": [
          {
            "name": "hub"
          }
        ],
        "restartPolicy": "Never",
        "securityContext": {
          "runAsUser": 1234
        },
        "terminationGracePeriodSeconds": 0,
        "tolerations": [],
        "volumes": [
          {
            "name": "data",
            "persistentVolumeClaim": {
              "claimName": "data-prodmq-1",
              "readOnly": true
            }
          }
        ]
      }
    }
    "#);
}

/// If the chart sets no user, the API server stores `{}`. Root without capabilities cannot read the
/// files.
#[test]
fn helper_pod_uses_the_broker_user_by_default() {
    let contexts = |pod: Value, broker: Value| {
        let containers = json!([{"name": "rabbitmq", "securityContext": broker}]);
        let made = made_for(&json!({"securityContext": pod, "containers": containers}));
        let context = made["spec"]["securityContext"].clone();
        let ids =
            ["runAsUser", "runAsGroup", "fsGroup", "runAsNonRoot"].map(|key| context[key].clone());
        (json!(ids), made["spec"]["containers"][0]["securityContext"].clone())
    };
    let bare = json!({"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}});
    // No `fsGroup`, because a cookie on the volume must stay readable only by its owner.
    let filled = json!([999, 999, null, true]);
    assert_eq!(contexts(json!({}), json!({})), (filled.clone(), bare.clone()));
    assert_eq!(contexts(Value::Null, Value::Null), (filled.clone(), bare.clone()));
    let own = json!({"privileged": false});
    assert_eq!(contexts(json!({}), own.clone()), (filled, own), "the container's own stays");
    assert_eq!(
        contexts(json!({"fsGroup": 7}), json!({})).0,
        json!([999, 999, 7, true]),
        "the pod's own stays"
    );
    for own in [json!({"runAsUser": 1234}), json!({"runAsNonRoot": true})] {
        let of_pod = json!([own["runAsUser"], null, 7, own["runAsNonRoot"]]);
        let mut pod = own.clone();
        pod["fsGroup"] = json!(7);
        assert_eq!(contexts(pod, json!({})), (of_pod, bare.clone()), "the user is the pod's own");
        let of_broker = contexts(json!({"fsGroup": 7}), own.clone());
        assert_eq!(
            of_broker,
            (json!([null, null, 7, null]), own),
            "the user is the container's own"
        );
    }
}

#[test]
fn names_missing_permissions_for_exec_and_pods() {
    let world = first_broker_waiting();
    let forbidden = "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: User \"ci\" cannot create resource \"pods/exec\"";
    world.respond("kubectl * exec --stdin *", 1, "", forbidden);
    world.respond(
        "*create --*<*-mqctl-reader-*",
        1,
        "",
        "Error from server (Forbidden): pods is forbidden: User \"ci\" cannot create resource \"pods\"",
    );
    assert_snapshot!(world.run(&COLLECT_EVIDENCE).assert_exit(3).output(), @r#"
    $ mqctl recover prodmq --evidence-only --yes   [exit 3]
    test / rabbitmq / prodmq     unhealthy: down · builtin 1.1.0 · 0 of 3 brokers read

      prodmq-0   waiting for tables from peers (retries left: 9)
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest     unknown: no broker could be read
      not read   prodmq-0: pods "prodmq-0" is forbidden: User "ci" cannot create resource "pods/exec"; `kubectl create`: pods is forbidden: User "ci" cannot create resource "pods"
      not read   prodmq-1: not created yet; `kubectl create`: pods is forbidden: User "ci" cannot create resource "pods"
      not read   prodmq-2: not created yet; `kubectl create`: pods is forbidden: User "ci" cannot create resource "pods"
      fix        ask an administrator for the `create pods/exec` permission, or use a different --context
    test / rabbitmq / prodmq     Read the data on prodmq-0, prodmq-1, prodmq-2 using 3 helper pods

      ~  Run 3 helper pods  deleted afterward; no data is changed

       0.0s Read 0 of 3 volumes
    "#);
}

#[test]
fn reads_the_volume_of_a_hanging_pod() {
    let world = first_broker_waiting();
    // `timeout` killed the probe in the container before it read anything.
    world.respond("kubectl * exec --stdin *", 124, "", "command terminated with exit code 124");
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert!(
        run.stdout.contains(
            "prodmq-mqctl-reader-0, prodmq-mqctl-reader-1, prodmq-mqctl-reader-2 (created to read"
        ),
        "{run}"
    );
    assert!(run.stdout.contains("prodmq-2 (certain)"), "{run}");
    // If the probe hangs after reading the files, its output so far still counts.
    let world = first_broker_waiting();
    let files = mnesia_probe("prodmq-0", &PODS, &[], "");
    world.respond(
        "kubectl * exec --stdin *",
        124,
        files.split("@@ peers").next().unwrap(),
        "command terminated with exit code 124",
    );
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert!(
        !run.stdout.contains("mqctl-reader-0") && run.stdout.contains("prodmq-2 (certain)"),
        "{run}"
    );
}

#[test]
fn treats_a_lost_volume_as_empty() {
    let world = first_broker_waiting();
    world.remove("cluster/persistentvolumeclaim.data-prodmq-2");
    assert_snapshot!(world.run(&COLLECT_EVIDENCE).assert_exit(0).stdout, @"
    test / rabbitmq / prodmq     unhealthy: down · builtin 1.1.0 · Mnesia · 3 of 3 brokers read

      prodmq-0 ──► prodmq-1
      prodmq-2 ···     stop time unknown

      prodmq-0   waiting for tables from peers (retries left: 9)
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest        prodmq-1 (likely)
      why           no broker saw it stop, but evidence from another broker is missing
      record        prodmq-1 saw prodmq-0 stop at 2026-11-22T08:53:20Z (LATEST.LOG)
      all at once   unsafe until the lost member is forgotten, because it could start as a separate, empty broker
      helper pods   prodmq-mqctl-reader-1 (created to read volumes, then deleted)
      blank         prodmq-2 has an empty volume; prodmq-0, prodmq-1 still list it as a member
    ");
    let run = world.run(&[&COLLECT_EVIDENCE[..3], &["--no-helper-pods"]].concat()).assert_exit(0);
    assert!(
        run.stdout.contains("blank         prodmq-2"),
        "that needs no helper pod to be seen: {run}"
    );
}

#[test]
fn removes_old_helper_pods_first() {
    let world = first_broker_waiting();
    world.write("kill/after", "kubectl*create --*<*-mqctl-reader-*\n");
    assert_eq!(world.run(&COLLECT_EVIDENCE).code, None);
    assert!(world.path("cluster/pod.prodmq-mqctl-reader-1").is_file());
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["delete", "create", "delete", "apply"], "{run}");
    assert!(!world.path("cluster/pod.prodmq-mqctl-reader-1").exists());
}

#[test]
fn removes_helper_pods_after_an_interruption() {
    let world = first_broker_waiting();
    // They print nothing and never exit, so mqctl is still waiting when the signal arrives.
    world.respond("kubectl * logs *reader*", 0, "", "");
    world.object("helper-status.2", &json!({"phase": "Pending"}));
    let mut child = world
        .command(&COLLECT_EVIDENCE)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let made = world.path("cluster/pod.prodmq-mqctl-reader-2");
    let limit = Instant::now() + Duration::from_secs(20);
    while !made.is_file() && Instant::now() < limit {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(
        Command::new("kill").args(["-TERM", &child.id().to_string()]).status().unwrap().success()
    );
    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert!(!made.exists(), "it was left");
}

#[test]
fn reports_unread_volumes_without_helper_pods() {
    let world = first_broker_waiting();
    let run = world.run(&[&COLLECT_EVIDENCE[..3], &["--no-helper-pods"]].concat()).assert_exit(3);
    assert_eq!(run.changing_verbs(), ["apply"], "what was read is kept: {run}");
    assert!(run.stdout.contains("not read      prodmq-1: not created yet\n"), "{run}");
}

/// Evidence saved from an earlier stop says nothing about this one, in which no broker can be read.
#[test]
fn ignores_saved_evidence_of_an_earlier_outage() {
    let world = first_broker_waiting();
    world.run(&COLLECT_EVIDENCE).assert_exit(0);
    PODS.iter()
        .for_each(|pod| drop(std::fs::remove_file(world.path(&format!("cluster/pod.{pod}")))));
    let run = world
        .run(&["recover", "prodmq", "--strategy", "auto", "--no-helper-pods", "--yes"])
        .assert_exit(78);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("no recovery strategy is possible: no broker could be read"),
        "{run}"
    );
}

#[test]
fn dry_run_creates_no_pod_and_saves_nothing() {
    let run = first_broker_waiting()
        .run(&[&COLLECT_EVIDENCE[..3], &["--dry-run"]].concat())
        .assert_exit(3);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("Skipped because of --dry-run: Write ConfigMap prodmq-mqctl-evidence"),
        "{run}"
    );
}

#[test]
fn reads_a_pod_at_the_start_gate() {
    let world = first_broker_waiting();
    let gate = json!({"initContainerStatuses": [{"name": "start-gate", "state": {"running": {}}}]});
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &gate));
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    assert!(run.to_string().contains("exec --stdin prodmq-1 --container start-gate"), "{run}");
    assert!(
        run.stdout.contains("prodmq-mqctl-reader-2 (created")
            && run.stdout.contains("at the start gate"),
        "{run}"
    );
}

/// The pod is in back-off, and its volume is attached to this node.
pub(super) fn placed(world: &World, pod: &str, machine: &str) {
    let crashed = json!({"containerStatuses": [{"name": "rabbitmq", "restartCount": 4,
        "lastState": {"terminated": {"reason": "Error", "exitCode": 1}}, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
    let mut object = objects::pod(pod, &crashed);
    object["spec"]["nodeName"] = json!(machine);
    world.object(&format!("pod.{pod}"), &object);
}

fn claimed(world: &World, pod: &str, mode: &str) {
    let name = format!("data-{pod}");
    let mut claim = objects::claim(&name);
    claim["spec"]["accessModes"] = json!([mode]);
    world.object(&format!("persistentvolumeclaim.{name}"), &claim);
}

#[test]
fn reads_a_volume_on_the_node_of_its_pod() {
    let world = first_broker_waiting();
    PODS[1..].iter().for_each(|pod| placed(&world, pod, "machine-b"));
    claimed(&world, "prodmq-2", "ReadWriteMany");
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(0);
    let pods: Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    let machines = [0, 1].map(|n| pods["items"][n]["spec"]["nodeName"].clone());
    assert_eq!(machines, [json!("machine-b"), Value::Null], "{run}");
}

#[test]
fn reports_a_volume_that_only_its_pod_can_mount() {
    let world = first_broker_waiting();
    placed(&world, "prodmq-1", "machine-b");
    claimed(&world, "prodmq-1", "ReadWriteOncePod");
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(3);
    assert!(!run.to_string().contains("mqctl-reader-1 on"), "{run}");
    let why = "prodmq-1: crashed: Error, exit code 1, 4 restarts; data-prodmq-1 is ReadWriteOncePod: only prodmq-1 can mount it";
    assert!(run.stdout.contains(why), "{run}");
}

#[test]
fn reports_a_node_without_room_for_a_helper_pod() {
    let world = first_broker_waiting();
    placed(&world, "prodmq-1", "machine-b");
    let status = json!({"phase": "Failed", "reason": "OutOfmemory", "message": "Pod was rejected: Node didn't have enough resource: memory"});
    world.object("helper-status.1", &status);
    world.object("helper-status.2", &status);
    world.respond("*logs*mqctl/reader=*", 0, "", "");
    let run = world.run(&COLLECT_EVIDENCE).assert_exit(3);
    assert!(
        run.stdout.contains("helper pod `prodmq-mqctl-reader-1` did not run: Pod was rejected"),
        "{run}"
    );
}

const FORCED: [&str; 6] = ["force-boot", "prodmq", "--broker", "prodmq-2", "--confirm", "prodmq"];

/// All pods are waiting on the same node.
fn on_one_machine() -> World {
    let world = all_brokers_waiting();
    for pod in PODS {
        let mut object = objects::pod(pod, &objects::running(false));
        object["spec"]["nodeName"] = "machine-b".into();
        world.object(&format!("pod.{pod}"), &object);
    }
    world
}

#[test]
fn copies_folders_on_the_nodes_of_their_pods() {
    let world = on_one_machine();
    let plan = world.run(&[&FORCED[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(plan.stdout.contains("Back up the data on prodmq-0, prodmq-1, prodmq-2"), "{plan}");
    let run = world.run(&FORCED).assert_exit(0);
    let helpers = run
        .changes()
        .iter()
        .filter(|call| call.stdin.contains(r#""nodeName":"machine-b""#))
        .count();
    assert_eq!(helpers, 3, "{run}");
    let world = on_one_machine();
    let mut claim = objects::claim("data-prodmq-1");
    claim["spec"]["accessModes"] = json!(["ReadWriteOncePod"]);
    world.object("persistentvolumeclaim.data-prodmq-1", &claim);
    let plan = world.run(&[&FORCED[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(
        plan.stdout.contains(
            "mqctl cannot back up the data directories first: data-prodmq-1 is ReadWriteOncePod"
        ),
        "{plan}"
    );
    let run = world.run(&FORCED).assert_exit(78);
    assert!(run.hint_with("--no-helper-pods").starts_with("mqctl force-boot"), "{run}");
}
