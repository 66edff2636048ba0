//! The StatefulSet controller, for worlds that have a `restarts` file. In all others, Helm replaces
//! the pods at once.
//!
//! There are two templates: `helm upgrade` brings `new`, and `helm rollback` brings `old`. The
//! world's `restarts` file gets a line for each new pod. If `with-change.POD` exists, it's that
//! broker's service level while it has the new template.

use serde_json::Value;

use crate::Call;
use crate::cluster::{Cluster, Object};

const SET: &str = "statefulset.prodmq";
const REVISION: &str = "controller-revision-hash";
const PAUSED: &str = "mqctl/rollout-paused";

/// The objects as they were before a call.
pub(crate) struct Controller {
    set: Object,
    pods: Vec<Object>,
}

impl Controller {
    pub(crate) fn before(cluster: &Cluster, call: &Call) -> Option<Self> {
        if !call.is_change() || cluster.in_world("restarts").is_none() {
            return None;
        }
        Some(Self { set: cluster.object(SET)?, pods: pods(cluster) })
    }

    pub(crate) fn react(self, cluster: &Cluster, call: &Call) {
        let Some(mut set) = cluster.object(SET) else { return };

        match call.words()[..] {
            ["upgrade", ..] => self.change_template(cluster, &mut set, "new"),
            ["rollback", ..] => self.change_template(cluster, &mut set, "old"),
            ["patch", "statefulset", ..] => {
                let patch: Value = serde_json::from_str(call.value_of("--patch").unwrap()).unwrap();
                set.spec["updateStrategy"] = patch["spec"]["updateStrategy"].clone();
                set.metadata.annotations.remove(PAUSED);
                if let Some(value) = patch["metadata"]["annotations"][PAUSED].as_str() {
                    set.metadata.annotations.insert(PAUSED.to_owned(), value.to_owned());
                }
            }
            _ => {}
        }

        replace_pods(cluster, &mut set);
        cluster.store(&set);
    }

    /// Puts back what a real Helm would have left alone.
    fn change_template(mut self, cluster: &Cluster, set: &mut Object, revision: &str) {
        for pod in &self.pods {
            cluster.store(pod);
        }

        let strategy = self.set.spec["updateStrategy"].take();
        if strategy["type"] == "RollingUpdate" {
            set.spec["updateStrategy"] = strategy;
        }
        set.metadata.annotations.extend(self.set.metadata.annotations.remove_entry(PAUSED));
        set.status = self.set.status;
        set.status["updateRevision"] = revision.into();
    }
}

fn pods(cluster: &Cluster) -> Vec<Object> {
    cluster.files("pod.prodmq-").iter().filter_map(|file| cluster.object(file)).collect()
}

fn replace_pods(cluster: &Cluster, set: &mut Object) {
    let strategy = &set.spec["updateStrategy"];
    let partition = strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0);
    let mut is_rolling = strategy["type"] != "OnDelete";
    let revisions = ["currentRevision", "updateRevision"].map(|it| set.status[it].as_str());

    // A StatefulSet that was created anew has no rollout.
    let [Some(current), Some(newest)] = revisions.map(|it| it.map(str::to_owned)) else { return };

    let mut updated = 0;
    for (ordinal, mut pod) in pods(cluster).into_iter().enumerate().rev() {
        let is_held = (ordinal as u64) < partition;

        // A pod without a revision has just been deleted.
        let revision = pod.metadata.labels.get(REVISION);
        if revision.is_none_or(|it| is_rolling && !is_held && *it != newest) {
            start(cluster, &mut pod, if is_held { &current } else { &newest });
        }
        updated += u32::from(pod.metadata.labels[REVISION] == newest);

        // A rolling update never gets past a pod that is before its start gate.
        let has_gate = pod.spec["initContainers"][0]["name"] == "start-gate";
        is_rolling &= !has_gate || pod.status["containerStatuses"].is_array();
    }

    set.status["updatedReplicas"] = updated.into();
    if is_rolling && set.spec["replicas"] == updated {
        set.status["currentRevision"] = newest.into();
    }
}

fn start(cluster: &Cluster, pod: &mut Object, revision: &str) {
    let name = pod.metadata.name.clone();
    cluster.append_to_world("restarts", &format!("{name} {revision}\n"));

    let number = cluster.in_world("restarts").unwrap().lines().count();
    pod.metadata.uid = Some(format!("restart-{number}"));
    pod.metadata.labels.insert(REVISION.to_owned(), revision.to_owned());
    cluster.store(pod);

    let file = format!("service-level.{name}");
    match cluster.in_world(&format!("with-change.{name}")) {
        Some(level) if revision == "new" => cluster.write(&file, &level),
        _ => cluster.remove(&file),
    }
}
