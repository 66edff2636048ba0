//! A trial broker. The first one works unless a test writes `trial.1`, and so on. That file can have
//! the pod's `status`, its `log` and the broker's `answer`. Created objects are listed in `trials`.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{Call, Reply, broker};

const POD: &str = "prodmq-mqctl-trial-x7k2p";
const JOB: &str = "job.prodmq-mqctl-trial";

pub(crate) fn answer(cluster: &Cluster, call: &Call) -> Option<Reply> {
    let created = cluster.in_world("trials").unwrap_or_default();
    let number = created.matches("backoffLimit").count();
    let script = cluster.json(&format!("trial.{number}")).unwrap_or_default();
    let scripted = |key: &str, default: Value| script.get(key).cloned().unwrap_or(default);
    let list = |object: Option<Value>| json!({"items": Vec::from_iter(object)}).to_string();

    Some(Reply::success(match call.words()[..] {
        ["create", ..] => create(cluster, call.input()),
        ["delete", ..] => {
            cluster.remove(JOB);
            String::new()
        }

        ["get", "pods", ..] => {
            let broker = json!({"name": "rabbitmq", "ready": true, "state": {"running": {}}});
            let status =
                scripted("status", json!({"phase": "Running", "containerStatuses": [broker]}));
            list(Some(json!({"kind": "Pod", "metadata": {"name": POD}, "status": status})))
        }
        ["get", .., object] => list(cluster.json(&object.replacen('/', ".", 1))),

        ["logs", ..] => script["log"].as_str().unwrap_or_default().to_owned(),
        ["exec", ..] if call.function() == Some("mqctl_effective:read") => {
            format!("mqctl {}\n", broker::effective_setup(cluster, "trial"))
        }
        ["exec", ..] => format!("mqctl {}\n", scripted("answer", json!({"running": true}))),
        _ => return None,
    }))
}

/// Only the Job is stored, because everything else is deleted along with it.
fn create(cluster: &Cluster, mut object: Value) -> String {
    cluster.append_to_world("trials", &format!("{object}\n"));

    object["metadata"]["uid"] = "u1".into();
    if object["kind"] == "Job" {
        cluster.write(JOB, &object.to_string());
    }
    object.to_string()
}
