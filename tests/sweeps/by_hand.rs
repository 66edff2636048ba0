//! What people do to a release without mqctl.

use std::process::Stdio;

use serde_json::Value;

use crate::fixtures::cluster::{edit_object, read_file, read_object};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::objects;
use crate::harness::world::World;
use crate::states;

#[derive(Clone, Copy, Debug)]
pub(super) enum Intervention {
    Untouched,
    Uninstalled,
    ScaledTo(u32),
}

impl Intervention {
    pub(super) const ALL: [Self; 5] = [
        Self::Untouched,
        Self::Uninstalled,
        Self::ScaledTo(0),
        Self::ScaledTo(1),
        Self::ScaledTo(4),
    ];

    /// Returns false if the release is like that already.
    pub(super) fn apply(self, world: &World) -> bool {
        match self {
            Self::Untouched => {}
            Self::Uninstalled => uninstall(world),
            Self::ScaledTo(size) if states::replicas(world) == Some(size.into()) => return false,
            Self::ScaledTo(size) => scale(world, size),
        }
        true
    }
}

/// Runs a helm or kubectl command line, and returns its error if it fails.
pub(super) fn paste(world: &World, line: &str) -> Result<(), String> {
    let output = world.shell(line, &[]).stdin(Stdio::null()).output().unwrap();

    // They would otherwise end up in the transcript of the next mqctl command.
    world.calls();
    if output.status.success() {
        return Ok(());
    }
    Err(format!("$ {line}\n{}", String::from_utf8_lossy(&output.stderr)))
}

fn uninstall(world: &World) {
    paste(world, "helm uninstall prodmq --namespace rabbitmq").unwrap();

    // The StatefulSet owns its ControllerRevisions.
    world.remove("revisions");
}

fn scale(world: &World, size: u32) {
    for ordinal in 0..size {
        provide_broker(world, &format!("prodmq-{ordinal}"));
    }
    paste(world, &format!("kubectl scale statefulset prodmq --replicas {size}")).unwrap();

    edit_object(world, "statefulset.prodmq", |set| {
        let generation = set["metadata"]["generation"].as_u64().unwrap() + 1;
        set["metadata"]["generation"] = generation.into();
        set["status"]["observedGeneration"] = generation.into();
    });
}

/// Adds what the stand-in needs to start a broker that its chart doesn't have.
fn provide_broker(world: &World, pod: &str) {
    if world.path(&format!("chart/pod.{pod}")).exists() {
        return;
    }

    for file in
        ["chart/pod.", "cluster/probe.", "cluster/log.", "cluster/persistentvolumeclaim.data-"]
    {
        let of_first = read_file(world, &format!("{file}prodmq-0"));
        world.write(&format!("{file}{pod}"), &of_first.replace("prodmq-0", pod));
    }
    let mut status = read_object(world, "answer.prodmq-0");
    status["node"] = objects::broker_status(pod)["node"].take();
    world.object(&format!("answer.{pod}"), &status);
    world.write(&format!("cluster/said.{pod}.1"), &read_file(world, "cluster/said.prodmq-0.1"));
}

/// Merges these fields into the profile.
pub(super) fn edit_profile(world: &World, fields: &Value) {
    let mut profile = serde_yaml::from_str(&read_file(world, PROFILE_FILE)).unwrap();
    merge(&mut profile, fields);
    world.write(PROFILE_FILE, &serde_yaml::to_string(&profile).unwrap());
}

fn merge(section: &mut Value, new: &Value) {
    match new.as_object().filter(|_| section.is_object()) {
        Some(fields) => fields.iter().for_each(|(key, value)| merge(&mut section[key], value)),
        None => section.clone_from(new),
    }
}
