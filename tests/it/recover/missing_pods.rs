//! An ordered StatefulSet's deadlock ends by creating its missing pods, where that's safe.

use serde_json::{Value, json};

use crate::fixtures::cluster::{edit_object, read_object};
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::unmanaged_deadlock;
use crate::fixtures::releases::mark_for_argo_cd_2;
use crate::harness::objects;
use crate::harness::world::World;

const SET: &str = "statefulset.prodmq";
const FIRST_POD: &str = "pod.prodmq-0";
const LAST_CLAIM: &str = "persistentvolumeclaim.data-prodmq-2";

type Obstacle = fn(&World);

/// The first pod matches the StatefulSet's only revision.
fn deadlock() -> World {
    let world = unmanaged_deadlock();
    edit_object(&world, SET, |set| {
        set["status"]["currentRevision"] = json!("one");
        set["status"]["updateRevision"] = json!("one");
    });

    let containers = read_object(&world, SET)["spec"]["template"]["spec"]["containers"].take();
    edit_object(&world, FIRST_POD, |pod| {
        pod["metadata"]["labels"]["controller-revision-hash"] = json!("one");
        pod["spec"]["containers"] = containers;
    });
    world
}

fn start_rollout(set: &mut Value) {
    set["status"]["updateRevision"] = json!("two");
}

/// The broker pods that the recovery creates.
fn created_pods(world: &World, flags: &[&str]) -> Vec<Value> {
    let run = world.run(&[&RECOVER_AUTO[..], flags].concat());
    let created = run.changes().into_iter().filter(|call| call.verb() == "create");
    created.map(stand_in::Call::input).filter(|it| it["spec"]["hostname"].is_string()).collect()
}

#[test]
fn ends_the_deadlock_under_an_unseen_argo_cd_without_touching_the_statefulset() {
    let world = deadlock();
    mark_for_argo_cd_2(&world, SET);

    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    let touches_set = |call: &&stand_in::Call| call.line().to_lowercase().contains("statefulset/");
    assert!(!run.changes().iter().any(touches_set), "{run}");
    assert!(!run.output().contains("Argo CD"), "{run}");
}

#[test]
fn creates_the_pods_as_the_controller_would() {
    let world = deadlock();
    edit_object(&world, SET, start_rollout);

    let pods = created_pods(&world, &[]);
    let names: Vec<&Value> = pods.iter().map(|pod| &pod["metadata"]["name"]).collect();
    assert_eq!(names, ["prodmq-1", "prodmq-2"]);

    let metadata = &pods[0]["metadata"];
    assert_eq!(metadata["labels"]["controller-revision-hash"], "two");
    assert_eq!(metadata["ownerReferences"][0]["uid"], read_object(&world, SET)["metadata"]["uid"]);
}

#[test]
fn creates_no_pod_that_might_differ_from_the_controllers_or_lack_its_data() {
    let obstacles: [(&str, Obstacle); 8] = [
        ("scaled down", |world| edit_object(world, SET, |set| set["spec"]["replicas"] = json!(2))),
        ("claim is gone", |world| world.remove(&format!("cluster/{LAST_CLAIM}"))),
        ("claim is pending", |world| {
            edit_object(world, LAST_CLAIM, |claim| claim["status"]["phase"] = json!("Pending"));
        }),
        ("claim is being deleted", |world| {
            edit_object(world, LAST_CLAIM, |claim| {
                claim["metadata"]["deletionTimestamp"] = json!("2026-11-22T09:00:00Z");
            });
        }),
        ("partition", |world| {
            edit_object(world, SET, |set| {
                start_rollout(set);
                set["spec"]["updateStrategy"]["rollingUpdate"] = json!({"partition": 2});
            });
        }),
        ("another version", |world| {
            edit_object(world, SET, |set| {
                start_rollout(set);
                set["spec"]["template"]["spec"]["containers"][1]["image"] = json!("rabbitmq:4.3.9");
            });
        }),
        ("the older template is unknown", |world| {
            edit_object(world, SET, |set| set["status"]["currentRevision"] = json!("zero"));
        }),
        ("held back", |world| {
            let hold = objects::hold("prodmq-2");
            world.object("configmap.prodmq-hold", &hold);
        }),
    ];

    for (name, obstacle) in obstacles {
        let world = deadlock();
        obstacle(&world);

        // Without that broker, the release may simply count as smaller.
        let pods = created_pods(&world, &[]);
        let is_smaller = name == "scaled down" && pods.len() == 1;
        assert!(pods.is_empty() || is_smaller, "{name}: {pods:?}");
    }
}

#[test]
fn a_rejected_pod_has_a_way_forward() {
    let world = deadlock();
    let denial = "Error from server: admission webhook \"owners\" denied the request";
    world.respond("kubectl * create * <*\"hostname\"*", 1, "", denial);

    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert!(run.stderr.contains("add --no-helper-pods"), "{run}");
    world.run(&[&RECOVER_AUTO[..], &["--no-helper-pods"]].concat()).assert_exit(0);
}
