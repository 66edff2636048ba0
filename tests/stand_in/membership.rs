//! Makes the brokers of `prodmq` follow their pods, in worlds that have a `cluster/members` file. In
//! all others, a broker says what the test wrote, whatever has happened since.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Call;
use crate::cluster::Cluster;
use crate::kubectl::pods_of;

const FILE: &str = "members";
const SET: &str = "statefulset.prodmq";

/// Brokers are given by their ordinals.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Membership {
    members: BTreeSet<usize>,
    ready: BTreeSet<usize>,
}

impl Membership {
    pub(crate) fn read(cluster: &Cluster) -> Option<Self> {
        serde_json::from_value(cluster.json(FILE)?).ok()
    }

    /// Catches up with a change.
    pub(crate) fn update(mut self, cluster: &Cluster, call: &Call) {
        if call.verb() == "upgrade" && call.has("prodmq") {
            take_size_from(&call.input(), cluster);
        }
        remove_surplus_pods(cluster);
        let pods = pods_of(cluster, "cluster", "prodmq").into_iter();
        let ready: BTreeSet<usize> =
            pods.filter(|(_, file)| is_ready(cluster, file)).map(|(ordinal, _)| ordinal).collect();
        cluster.change(SET, |set| set.status["readyReplicas"] = ready.len().into());

        // A broker joins when it starts, and stays a member when its pod is gone.
        self.members.extend(ready.difference(&self.ready));
        self.ready = ready;

        match call.function() {
            Some("mqctl_members:leave") => drop(self.members.pop_last()),
            Some("mqctl_survivors:take_over") => self.members.clone_from(&self.ready),
            _ => {}
        }
        if call.verb() == "delete" {
            let has_claim = |it| cluster.has(&format!("persistentvolumeclaim.data-prodmq-{it}"));
            self.members.retain(|it| self.ready.contains(it) || has_claim(*it));
        }
        cluster.write(FILE, &serde_json::to_string(&self).unwrap());
    }

    pub(crate) fn is_down(&self, pod: &str) -> bool {
        let ordinal = pod.strip_prefix("prodmq-").and_then(|it| it.parse().ok());
        ordinal.is_some_and(|ordinal| !self.ready.contains(&ordinal))
    }

    /// Sets the two fields of a broker's response that list all members, and the running ones.
    pub(crate) fn report(&self, response: &mut Value, [all, running]: [&str; 2]) {
        let name = |it| format!("rabbit@prodmq-{it}.prodmq-headless.rabbitmq.svc.cluster.local");
        response[all] = self.members.iter().map(name).collect();
        response[running] = self.members.intersection(&self.ready).map(name).collect();
    }
}

/// Reads `probe.POD`. If the broker is down, only the part about its volume is left.
pub(crate) fn probe(cluster: &Cluster, pod: &str) -> Option<String> {
    let probe = cluster.text(&format!("probe.{pod}"))?;
    let Some(membership) = Membership::read(cluster) else { return Some(probe) };

    let update = |line: &str| match line.split_once(' ') {
        Some(("asked" | "mqctl", _)) if membership.is_down(pod) => String::new(),
        Some(("asked", status)) => {
            let mut status = serde_json::from_str(status).unwrap();
            membership.report(&mut status, ["members", "up"]);
            format!("asked {status}\n")
        }
        _ => line.to_owned(),
    };
    Some(probe.split_inclusive('\n').map(update).collect())
}

fn take_size_from(values: &Value, cluster: &Cluster) {
    if let Some(size) = values.get("replicas").or(values.get("replicaCount")) {
        cluster.change(SET, |set| set.spec["replicas"] = size.clone());
    }
}

fn remove_surplus_pods(cluster: &Cluster) {
    let Some(mut set) = cluster.object(SET).filter(|set| set.spec.get("ordinals").is_none()) else {
        return;
    };
    let replicas = usize::try_from(set.spec["replicas"].as_u64().unwrap()).unwrap();

    for (ordinal, file) in pods_of(cluster, "cluster", "prodmq") {
        if ordinal >= replicas {
            cluster.remove(&file);
        }
    }

    // Otherwise, the controller does the counting.
    if set.status["currentRevision"].is_null() {
        set.status["updatedReplicas"] = replicas.into();
        cluster.store(&set);
    }
}

fn is_ready(cluster: &Cluster, file: &str) -> bool {
    let status = cluster.object(file).unwrap_or_default().status;
    status["containerStatuses"][0]["ready"] == true && status["conditions"][0]["status"] != "False"
}
