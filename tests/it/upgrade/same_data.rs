//! Changes that would make the brokers look for their data somewhere else.

use serde_json::{Value, json};

use super::{brokers_say, refused};
use crate::fixtures::charts::with_helm_record;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::with_next_manifest;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const SET: &str = "---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: prodmq}
spec:
  replicas: 3
  template:
    spec:
      containers:
        - name: rabbitmq
          volumeMounts: [{name: data, mountPath: /var/lib/rabbitmq}]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: SPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: RABBITMQ_NODENAME, value: rabbit@$(POD).peers.$(SPACE).svc.cluster.local}
  volumeClaimTemplates: [{metadata: {name: data}}]
";

/// The next revision replaces this text in the StatefulSet.
pub(super) fn replacing(old: &str, new: &str) -> World {
    assert!(SET.contains(old), "{old}");
    let world = with_next_manifest(&SET.replace(old, new));
    world.write("cluster/manifest", SET);

    let mut live = objects::stateful_set(3, "");
    live["spec"] = serde_yaml::from_str::<Value>(SET).unwrap()["spec"].take();
    world.object("statefulset.prodmq", &live);
    world
}

#[test]
fn refuses_another_claim_directory_or_node_name() {
    let base = "env:\n            - {name: RABBITMQ_MNESIA_BASE, value: /var/lib/rabbitmq/db}";
    for (old, new, words) in [
        ("name: data", "name: other", "use `/mnesia` on volume `other-prodmq-0`"),
        ("/rabbitmq}", "/rabbitmq, subPath: new}", "use `/new/mnesia` on volume `data-prodmq-0`"),
        ("/rabbitmq}", "/rabbitmq/mnesia}", "use `/` on volume `data-prodmq-0`"),
        ("env:", base, "use `/db` on volume `data-prodmq-0`"),
        ("/var/lib/rabbitmq", "/data", "use storage that is deleted with the pod"),
        ("RABBITMQ_NODENAME", "UNUSED", "changes it to `rabbit@prodmq-0`"),
        ("cluster.local", "corp.test", "to `rabbit@prodmq-0.peers.rabbitmq.svc.corp.test`"),
    ] {
        let run = replacing(old, new).run(&["upgrade", "prodmq", "--confirm", "prodmq"]);
        assert!(refused(&run, 78).contains(words), "{run}");
    }
}

#[test]
fn refuses_to_renumber_the_pods() {
    let run = replacing("replicas: 3", "replicas: 3\n  ordinals: {start: 5}").run(&UPGRADE);
    assert!(refused(&run, 78).contains("on volume `data-prodmq-5`"), "{run}");
}

#[test]
fn accepts_another_spelling_of_the_same_place() {
    let base = "env:\n            - {name: RABBITMQ_MNESIA_BASE, value: /var/lib/rabbitmq/mnesia/}";
    for (old, new) in [("$(SPACE)", "rabbitmq"), ("POD", "MY_NAME"), ("env:", base)] {
        replacing(old, new).run(&UPGRADE).assert_exit(0);
    }
}

#[test]
fn accepts_a_node_name_that_helm_does_not_manage() {
    let world = replacing("RABBITMQ_NODENAME", "UNUSED");
    world.write("cluster/manifest", &SET.replace("RABBITMQ_NODENAME", "OLD"));
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn only_the_domain_may_change_while_the_brokers_are_down() {
    for (old, code) in [("cluster.local", 0), ("peers", 78)] {
        let world = replacing(old, "other");
        PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
        world.run(&UPGRADE).assert_exit(code);
    }
}

#[test]
fn going_back_to_earlier_data_needs_the_release_name() {
    let world = replacing("RABBITMQ_NODENAME", "UNUSED");
    let earlier = json!({"path": "/var/lib/rabbitmq/mnesia/rabbit@prodmq-0", "bytes": 4096});
    brokers_say(&world, &json!({"serving": {"otherData": [earlier]}}));

    let run = world.run(&UPGRADE);
    assert!(refused(&run, 64).contains("will leave their current messages behind"), "{run}");
}

#[test]
fn checks_the_rerun_of_an_interrupted_upgrade() {
    let world = replacing("peers", "other");
    world.write("cluster/template", &SET.replace("peers", "other"));
    world.object("release", &objects::release("pending-upgrade", "2"));

    let run = world.run(&UPGRADE);
    assert!(refused(&run, 78).contains("would start empty"), "{run}");
}

#[test]
fn no_command_overlooks_brokers_that_the_profile_renames() {
    let world = with_helm_record(SET, "deployed");
    world.write("cluster/manifest", SET);
    let profile = std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    world.profile("prodmq", &profile.replace("Override: prodmq", "Override: rabbit"));

    for command in ["plan", "upgrade", "install", "delete", "status", "doctor"] {
        let run = world.run(&[command, "prodmq"]);
        let words = "belongs to StatefulSet `prodmq`, but the profile renames it to `rabbit`";
        assert!(refused(&run, 78).contains(words), "{run}");
    }
}
