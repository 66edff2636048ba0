//! The brokers that a plan restarts. Their number and order match the StatefulSet controller.

use serde_json::{Value, json};

use crate::fixtures::releases::{DEPLOYED_MANIFEST, wanting_more_memory, with_next_manifest};
use crate::harness::objects::{self, PODS};
use crate::harness::world::{PROFILE, World};

/// Returns the step that waits for the brokers.
fn wait(world: &World) -> String {
    let run = world.run(&["plan", "prodmq", "-v"]).assert_exit(0);
    let line = run
        .stdout
        .lines()
        .find(|line| line.contains("·  Wait for ") || line.contains("~  Roll out "))
        .unwrap_or_else(|| panic!("{run}"));
    let words: Vec<&str> = line.split_whitespace().skip(1).collect();
    words.join(" ")
}

fn edit(world: &World, object: &str, change: impl Fn(&mut Value)) {
    let text = std::fs::read_to_string(world.path(&format!("cluster/{object}"))).unwrap();
    let mut value = serde_json::from_str(&text).unwrap();
    change(&mut value);
    world.object(object, &value);
}

fn without_image(world: &World, pod: &str) {
    edit(world, &format!("pod.{pod}"), |object| object["status"] = objects::without_image());
    world.remove(&format!("cluster/answer.{pod}"));
}

/// A partial rollout in which only these pods have the new revision.
fn half_rolled(world: &World, new: &[&str]) {
    edit(world, "statefulset.prodmq", |set| {
        set["status"]["updateRevision"] = "prodmq-new".into();
        set["status"]["updatedReplicas"] = new.len().into();
    });
    for pod in PODS {
        let revision = if new.contains(&pod) { "prodmq-new" } else { "prodmq-old" };
        let labels = json!({"controller-revision-hash": revision});
        edit(world, &format!("pod.{pod}"), |object| object["metadata"]["labels"] = labels.clone());
    }
}

#[test]
fn does_not_restart_a_broker_that_is_down() {
    let world = wanting_more_memory();
    without_image(&world, "prodmq-2");
    assert_eq!(
        wait(&world),
        "Roll out the change prodmq-1, prodmq-0: each must serve as well as before"
    );
}

#[test]
fn estimates_the_start_of_one_new_broker() {
    let world = with_next_manifest(&DEPLOYED_MANIFEST.replace("replicas: 3", "replicas: 4"));
    world.profile("prodmq", &format!("{PROFILE}replicas: 4\n"));
    assert_eq!(wait(&world), "Wait for 1 broker to start prodmq-3; up to 10m");
}

#[test]
fn continues_an_interrupted_rollout() {
    let world = with_next_manifest(DEPLOYED_MANIFEST);
    world.profile("prodmq", PROFILE);
    half_rolled(&world, &["prodmq-2", "prodmq-1"]);
    assert_eq!(wait(&world), "Roll out the change prodmq-0: each must serve as well as before");
}

/// `prodmq-2` failed to pull a bad image, and the profile has been reverted to the old tag.
#[test]
fn corrected_tag_restarts_only_affected_brokers() {
    let template = |tag: &str| json!({"spec": {"containers": [{"name": "rabbitmq", "image": format!("rabbitmq:{tag}")}]}});
    let manifest = |tag: &str| {
        let metadata = json!({"name": "prodmq"});
        let spec = json!({"replicas": 3, "template": template(tag)});
        format!("---\n{}\n", json!({"kind": "StatefulSet", "metadata": metadata, "spec": spec}))
    };
    let right = mqctl::profile::Image::TAG;
    for (tag, words) in [
        (right, "Wait for 1 broker to start prodmq-2; up to 10m"),
        ("4.3.9", "Roll out the change prodmq-1, prodmq-0: each must serve as well as before"),
    ] {
        let world = with_next_manifest(&manifest(tag));
        world.write("cluster/manifest", &manifest("9.9.9"));
        half_rolled(&world, &["prodmq-2"]);
        without_image(&world, "prodmq-2");
        assert_eq!(wait(&world), words);
    }
}
