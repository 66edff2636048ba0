//! The states that commands leave behind. Each comes from running the command itself, in a world
//! that also has what the other commands need, such as a backup and a definitions file.

use std::fs;

use serde_json::{Value, json};

use crate::by_hand::{edit_profile, paste};
use crate::commands::{Access, CONFIRM, Row, SIDE_BY_SIDE, SWITCH};
use crate::fixtures::backups::{BACKUP_ID, SHA256_OF_EMPTY_TAR, broker_data, with_sound_archives};
use crate::fixtures::brokers::{doctor_probe, with_pod_prefix};
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::cluster::{edit_object, read_file, read_object};
use crate::fixtures::messages::with_dead_letters;
use crate::fixtures::migrations::{on_bitnami, prepare_migration};
use crate::fixtures::network::{connectable, listen_on_node_port};
use crate::fixtures::outages::strand_pod;
use crate::fixtures::releases::with_controller;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const SET: &str = "statefulset.prodmq";

/// As much of the built-in chart as the commands look at.
const MANIFEST: &str = "---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: prodmq}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  template:
    spec:
      initContainers:
        - name: start-gate
          command: [wait-while-listed-in, /mqctl/hold/pods]
          env: [{name: MQCTL_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          volumeMounts: [{name: hold, mountPath: /mqctl/hold}]
      containers:
        - name: rabbitmq
          image: rabbitmq:TAG
          command: [start-behind, $base/mqctl-fence]
          resources: {limits: {memory: 512Mi}}
          volumeMounts: [{name: data, mountPath: /var/lib/rabbitmq}]
      volumes: [{name: hold, configMap: {name: prodmq-hold, optional: true}}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 8Gi}}}}]
";

/// A healthy release of the built-in chart.
pub(super) fn running() -> World {
    let world = connectable(World::installed(), "chart");
    let manifest = MANIFEST.replace("TAG", mqctl::profile::Image::TAG);
    world.write("cluster/manifest", &manifest);
    world.write("cluster/template", &manifest);
    world.object("next", &json!({"manifest": manifest}));

    let mut set = objects::stateful_set(3, "DIGEST");
    set["apiVersion"] = "apps/v1".into();
    set["spec"] = objects::stateful_set_in(&manifest)["spec"].take();
    world.chart(SET, &set);
    for name in PODS {
        let mut pod = objects::pod(name, &objects::running(true));
        pod["status"]["hostIP"] = "127.0.0.1".into();
        world.chart(&format!("pod.{name}"), &pod);
    }
    furnish(&world);

    // Only a real install records the profile in the cluster.
    paste(&world, "helm uninstall prodmq").unwrap();
    after(world, "install prodmq")
}

/// Adds what the table's rows otherwise get from their own worlds.
fn furnish(world: &World) {
    world.allow_unforeseen_calls();
    listen_on_node_port(world);
    mark_for_helm(world);

    world.object("members", &json!({"members": [0, 1, 2], "ready": [0, 1, 2]}));
    for pod in PODS {
        let line = "Server startup complete";
        world.write(&format!("cluster/probe.{pod}"), &doctor_probe(pod, true));
        world.write(&format!("cluster/log.{pod}"), &with_pod_prefix(pod, line));
        world.write(&format!("cluster/said.{pod}.1"), &format!("2026-01-01T00:00:00.0Z {line}\n"));
    }

    let with_backup = with_sound_archives();
    fs::rename(with_backup.path("work/backups"), world.path("work/backups")).unwrap();
    edit_profile(world, &json!({"backup": {"repository": "../backups"}}));
    world.write("work/profiles/definitions.json", r#"{"vhosts": [{"name": "shop"}]}"#);

    prepare_migration(world);
    edit_object(world, "definitions.json", |export| export["users"][1]["tags"] = json!([]));
    world.respond("helm upgrade *prodmq-next *--dry-run*", 0, r#"{"manifest":""}"#, "");
    world.respond("helm template prodmq-next *", 0, "", "");

    for donor in [with_backup, with_dead_letters()] {
        world.add_rules_of(&donor);
    }
    for function in ["disconnect", "stop", "start", "await_leaders"] {
        world.answer(&format!("kubectl * exec *mqctl_backup:{function}*"), &json!("ok"));
    }
    world.answer("kubectl * exec * sh -s mqctl_cluster:evidence*", &json!({"stopped": true}));
    world.respond("kubectl * exec * sh -c [ ! -e *receipt*", 0, SHA256_OF_EMPTY_TAR, "");
    world.respond("kubectl * exec * tar *-C *", 0, &"\0".repeat(1024), "");
}

/// A rebuild takes the chart's objects for somebody else's unless they have Helm's metadata.
fn mark_for_helm(world: &World) {
    for (file, bytes) in world.files_below("chart") {
        let mut object: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        if matches!(object["kind"].as_str(), None | Some("Pod" | "PersistentVolumeClaim")) {
            continue;
        }

        let mark = |object: &mut Value| {
            let metadata = &mut object["metadata"];
            metadata["labels"]["app.kubernetes.io/managed-by"] = "Helm".into();
            metadata["annotations"]["meta.helm.sh/release-name"] = "prodmq".into();
            metadata["annotations"]["meta.helm.sh/release-namespace"] = "rabbitmq".into();
        };
        mark(&mut object);
        world.write(&file, &object.to_string());
        edit_object(world, file.strip_prefix("chart/").unwrap(), mark);
    }
}

#[track_caller]
fn run(world: &World, line: &str, code: i32) {
    Row::new(Access::Changes, line).run(world, &CONFIRM).assert_exit(code);
}

fn after(world: World, line: &str) -> World {
    run(&world, line, 0);
    world
}

pub(super) fn stopped() -> World {
    after(running(), "stop prodmq")
}

pub(super) fn rotated() -> World {
    after(after(running(), "credentials rotate prodmq"), "credentials rotate prodmq --cookie")
}

pub(super) fn exposed() -> World {
    after(running(), "expose prodmq --type NodePort")
}

pub(super) fn restored() -> World {
    after(running(), &format!("backup restore prodmq {BACKUP_ID}"))
}

/// The third broker has left, and its volume is still there.
pub(super) fn scaled() -> World {
    let world = running();
    want_brokers(&world, 2);
    after(world, "upgrade prodmq")
}

/// The messages are in `prodmq-next`, and `prodmq` hasn't been retired yet.
pub(super) fn migrated() -> World {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    world.write("shown.chart", "apiVersion: v2\nname: rabbitmq\nversion: 16.0.16\n");
    world.write("shown.values", &read_file(&world, "work/charts/bitnami-like/values.yaml"));

    use_bitnami_paths(&world);
    furnish(&world);
    after(world, SIDE_BY_SIDE)
}

/// A migration in place.
pub(super) fn switched() -> World {
    let world = after(on_bitnami(), SWITCH);
    use_bitnami_paths(&world);
    furnish(&world);
    world
}

fn use_bitnami_paths(world: &World) {
    let data = format!("mqctl {}", broker_data("prodmq-0", 0));
    let data = data.replace("/var/lib/rabbitmq", "/opt/bitnami/rabbitmq/.rabbitmq");
    world.respond("kubectl * exec *mqctl_backup:describe*", 0, &data, "");
}

/// The rollout has stopped at its first broker, which has a memory alarm.
pub(super) fn paused() -> World {
    let world = with_controller(running());
    want_more_memory(&world);
    let memory = json!({"bytes": 700 << 20, "limit": 600 << 20, "hasAlarm": true});
    world.write("with-change.prodmq-2", &json!({"memory": memory}).to_string());
    run(&world, "upgrade prodmq", 75);

    // The alarm clears.
    world.remove("with-change.prodmq-2");
    world.remove("cluster/service-level.prodmq-2");
    world
}

/// `prodmq-0` has gone on without the other two, whose nodes are gone.
pub(super) fn held() -> World {
    give_up(strand_pod)
}

/// Like [`held`], but the old brokers were only cut off, and may still be running.
pub(super) fn fenced() -> World {
    give_up(|world, name| {
        edit_object(world, &format!("pod.{name}"), |pod| {
            pod["spec"]["nodeName"] = "node-b".into();
            pod["status"]["phase"] = "Running".into();
            pod["status"]["podIP"] = "10.0.2.7".into();
            pod["status"]["conditions"] = json!([
                {"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"},
            ]);
        });
    })
}

fn give_up(lose: fn(&World, &str)) -> World {
    let world = running();
    for pod in &PODS[1..] {
        lose(&world, pod);

        let mut held = read_object(&world, &format!("pod.{pod}"));
        held["spec"]["initContainers"] = json!([{"name": "start-gate"}]);
        world.write(&format!("while-held.pod.{pod}"), &held.to_string());
    }
    world.object("members", &json!({"members": [0, 1, 2], "ready": [0]}));
    edit_object(&world, SET, |set| set["status"]["readyReplicas"] = 1.into());

    run(&world, "force-boot prodmq --broker 0", 3);
    world
}

pub(super) fn want_more_memory(world: &World) {
    edit_profile(world, &json!({"resources": {"limits": {"memory": "2Gi"}}}));
    edit_next_manifest(world, "512Mi", "2Gi");
}

pub(super) fn want_brokers(world: &World, replicas: usize) {
    edit_profile(world, &json!({"replicas": replicas}));
    edit_next_manifest(world, "replicas: 3", &format!("replicas: {replicas}"));
}

fn edit_next_manifest(world: &World, old: &str, new: &str) {
    if world.path("cluster/next").exists() {
        let manifest = read_object(world, "next")["manifest"].as_str().unwrap().replace(old, new);
        edit_object(world, "next", |next| next["manifest"] = manifest.into());
    }
}
