//! What a command has cost a release, going by the cluster's objects before and after.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::{calls, states};

pub(super) struct Holdings {
    /// The files of the claims and the credentials.
    irreplaceable: Vec<String>,
    given_up: BTreeSet<String>,
    held: BTreeSet<String>,
    ready: Vec<u64>,
}

impl Holdings {
    pub(super) fn of(world: &World) -> Self {
        let is_irreplaceable = |file: &String| {
            file.starts_with("cluster/persistentvolumeclaim.")
                || file.ends_with("-mqctl-credentials")
                || file.ends_with(".secrets.yaml")
        };
        let files = world.files_below("cluster").into_keys().chain(world.files().into_keys());

        Self {
            irreplaceable: files.filter(is_irreplaceable).collect(),
            given_up: given_up(world),
            held: listed_in_hold(world, "pods"),
            ready: ready_brokers(world),
        }
    }

    /// `run` only had `--yes`.
    pub(super) fn lost_without_name(&self, world: &World, run: &Transcript) -> Option<String> {
        if let Some(file) = self.irreplaceable.iter().find(|file| !world.path(file).exists()) {
            return Some(format!("--yes is enough to lose {file}"));
        }

        let call = run.plan_changes().into_iter().find(|call| calls::destroys(call))?;
        Some(format!("--yes is enough to run {}", call.line()))
    }

    /// Until its data is gone, a given-up broker has to stay on record, and behind the gate.
    pub(super) fn released_broker(&self, world: &World, run: &Transcript) -> Option<String> {
        let set = object(world, "statefulset.prodmq");
        let init_containers = set["spec"]["template"]["spec"]["initContainers"].to_string();
        let has_gate = set.is_null() || init_containers.contains("start-gate");

        let is_released = |pod: &&String| {
            let is_held = has_gate && listed_in_hold(world, "pods").contains(*pod);
            !given_up(world).contains(*pod) || (self.held.contains(*pod) && !is_held)
        };
        let pod = self.given_up.iter().filter(|pod| keeps_data(run, pod)).find(is_released)?;
        Some(format!("it lets {pod} start from its old data"))
    }

    /// A backup that passes for a complete one has every broker that's a member.
    pub(super) fn incomplete_backup(world: &World, run: &Transcript) -> Option<String> {
        let archives = run.wrote.iter().filter(|file| file.contains(".tar")).count();
        let members = object(world, "members")["members"].as_array()?.len();
        (run.line.contains("backup create") && run.code == Some(0) && archives < members)
            .then(|| format!("the backup has only {archives} of {members} brokers"))
    }

    /// A release may only shrink past a running broker if the command names it.
    pub(super) fn dropped_broker(&self, world: &World, run: &Transcript) -> Option<String> {
        let size = states::replicas(world).filter(|size| *size > 0)?;
        let is_in_a_step = |pod: &str| {
            let mut lines = run.stderr.lines().map(str::trim_start);
            lines.any(|line| line.starts_with(['~', '!', '-']) && line.contains(pod))
        };

        let beyond = self.ready.iter().filter(|ordinal| **ordinal >= size);
        let mut dropped = beyond.map(|ordinal| format!("prodmq-{ordinal}"));
        let pod = dropped.find(|pod| keeps_data(run, pod) && !is_in_a_step(pod))?;
        Some(format!("it drops {pod} without a word"))
    }
}

fn keeps_data(run: &Transcript, pod: &str) -> bool {
    let deletion = format!("kubectl * delete *persistentvolumeclaim*data-{pod}*");
    let is_set_aside = run.stderr.contains(&format!("Moved the data on {pod} "));
    !is_set_aside && !run.calls.iter().any(|call| call.fits(&deletion))
}

/// The brokers that the journal or the hold lists as given up.
fn given_up(world: &World) -> BTreeSet<String> {
    let recorded = serde_json::from_value(world.journal()["givenUp"].take());
    let mut pods: BTreeSet<String> = recorded.unwrap_or_default();
    pods.extend(listed_in_hold(world, "givenUp"));
    pods
}

/// The ordinals of the brokers that are serving clients.
pub(super) fn ready_brokers(world: &World) -> Vec<u64> {
    serde_json::from_value(object(world, "members")["ready"].take()).unwrap()
}

fn listed_in_hold(world: &World, key: &str) -> BTreeSet<String> {
    let hold = object(world, "configmap.prodmq-hold");
    hold["data"][key].as_str().unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Null if it doesn't exist.
fn object(world: &World, file: &str) -> Value {
    let bytes = fs::read(world.path(&format!("cluster/{file}"))).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}
