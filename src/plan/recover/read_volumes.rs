//! Plans to read the volumes of stopped pods through helper pods, before a recovery can be planned. Pure.

use serde_json::{Value, json};

use crate::cluster::ClusterState;
use crate::plan::{Action, Plan, Step};
use crate::profile::Release;
use crate::tools::kubectl;
use crate::tools::process::StdinPart;

/// Plans to create these helper pods. `pods` are the brokers' pods whose volumes they read.
pub(crate) fn read_volumes(release: &Release, state: &ClusterState, pods: &[&str], helpers: &[Value]) -> Plan {
    let names = helpers.iter().filter_map(|helper| helper["metadata"]["name"].as_str().map(str::to_owned)).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": helpers}).to_string();
    let create = kubectl::create(&release.target, vec![StdinPart::Text(list)]);
    let title =
        if helpers.len() == 1 { "create a helper pod" } else { &format!("create {} helper pods", helpers.len()) };
    let step = Step::changes(title, "deleted afterwards; no data is changed")
        .action(Action::ReadVolumes { create, helpers: names });
    Plan {
        summary: format!("read the volumes of {} through helper pods", pods.join(", ")),
        // The release does not change. The names of helper pods are fixed, so a second mqctl process cannot create them.
        lease: None,
        ..Plan::new("reading volumes", release, state, vec![step])
    }
}
