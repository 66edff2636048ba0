//! Whether a pod's labels and tolerations let it run on a node, however much room that has.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::node::{Node, NodeSelector, Taint, is_passing_taint};
use super::rabbitmq_cluster;

/// The part of a pod's spec that chooses nodes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Placement {
    node_selector: BTreeMap<String, String>,
    affinity: Affinity,
    tolerations: Vec<Toleration>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Affinity {
    node_affinity: NodeAffinity,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct NodeAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: NodeSelector,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Toleration {
    key: String,
    operator: String,
    value: String,
    effect: String,
}

impl Placement {
    pub(crate) fn of(pod_spec: &Value) -> Option<Self> {
        super::parse(pod_spec).ok()
    }

    /// What a StatefulSet or a `RabbitmqCluster` says about its pods. Empty for any other object.
    pub(crate) fn in_workload(object: &Value) -> Vec<Self> {
        let specs: &[&str] = match super::kind(object) {
            "StatefulSet" => &["/spec/template/spec"],
            rabbitmq_cluster::KIND => &["/spec", "/spec/override/statefulSet/spec/template/spec"],
            _ => &[],
        };
        specs.iter().filter_map(|spec| Self::of(object.pointer(spec)?)).collect()
    }

    /// Whether the pod could ever run there. Errs on the side of yes.
    pub(crate) fn allows(&self, node: &Node) -> bool {
        self.selects(node)
            && node.repelling_taints().iter().all(|it| it.is_passing() || self.tolerates(it))
    }

    /// Whether the node has the labels that the pod asks for.
    pub(crate) fn selects(&self, node: &Node) -> bool {
        self.node_selector.iter().all(|(key, value)| node.metadata.label(key) == Some(value))
            && self.affinity.node_affinity.required.matches(node)
    }

    pub(crate) fn tolerates(&self, taint: &Taint) -> bool {
        self.tolerations.iter().any(|it| it.covers(taint))
    }
}

impl Toleration {
    fn covers(&self, taint: &Taint) -> bool {
        let needs_same_value = matches!(self.operator.as_str(), "" | "Equal");
        (self.key.is_empty() || self.key == taint.key)
            && (self.effect.is_empty() || self.effect == taint.effect)
            && (!needs_same_value || self.value == taint.value)
    }
}

/// Whether the scheduler's message proves that [`Placement::allows`] holds for no node. It gives each
/// node's first objection, and checks labels and taints before anything else. Newer versions don't
/// name the taint, which may then be a passing one.
pub(crate) fn scheduler_rules_out_all(message: &str) -> bool {
    // For example: "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had …. preemption: …"
    let list = message.split_once("available: ").map_or(message, |(_, list)| list);
    let list = list.split_once(". ").map_or(list, |(list, _)| list);
    let objections: Vec<&str> =
        list.split(", ").filter(|it| it.starts_with(|c: char| c.is_ascii_digit())).collect();

    let is_mismatch = |objection: &str| match objection.split_once("taint {") {
        Some((_, taint)) => !is_passing_taint(taint),
        None => objection.contains("Pod's node affinity"),
    };
    !objections.is_empty() && objections.into_iter().all(is_mismatch)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn allows(pod: Value, taint: &str) -> bool {
        let node = json!({
            "metadata": {"name": "a", "labels": {"pool": "mq"}},
            "spec": {"taints": [{"key": taint, "value": "db", "effect": "NoSchedule"}]},
        });
        let placement: Placement = serde_json::from_value(pod).unwrap();
        placement.allows(&serde_json::from_value(node).unwrap())
    }

    #[test]
    fn only_a_lasting_taint_needs_a_toleration() {
        let tolerating = |value| json!({"tolerations": [{"key": "reserved", "value": value}]});

        assert!(allows(json!({}), "node.kubernetes.io/not-ready"));
        assert!(allows(tolerating("db"), "reserved"));
        assert!(!allows(tolerating("web"), "reserved"));
    }

    #[test]
    fn the_selector_and_the_affinity_must_match() {
        for (pool, is_allowed) in [("mq", true), ("web", false)] {
            let term =
                json!({"matchExpressions": [{"key": "pool", "operator": "In", "values": [pool]}]});
            let required = json!({"nodeSelectorTerms": [term]});
            let affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": required});

            for pod in [
                json!({"nodeSelector": {"pool": pool}}),
                json!({"affinity": {"nodeAffinity": affinity}}),
            ] {
                assert_eq!(allows(pod, "node.kubernetes.io/not-ready"), is_allowed);
            }
        }
    }

    #[test]
    fn the_scheduler_only_proves_a_mismatch_of_labels_or_of_a_named_taint() {
        for (objection, is_proof) in [
            ("node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }", true),
            ("node(s) had taint {pool: db}, that the pod didn't tolerate", true),
            ("node(s) had untolerated taint {node.kubernetes.io/not-ready: }", false),
            ("node(s) had untolerated taint(s)", false),
            ("node(s) didn't satisfy existing pods anti-affinity rules", false),
            ("node(s) didn't have free ports for the requested pod ports", false),
            ("node(s) were unschedulable", false),
            ("Insufficient memory", false),
        ] {
            let message = format!(
                "0/3 nodes are available: 2 node(s) didn't match Pod's node affinity/selector, \
                 1 {objection}. preemption: 0/3 nodes are available: 1 No preemption victims \
                 found for incoming pod, 2 Preemption is not helpful for scheduling."
            );
            assert_eq!(scheduler_rules_out_all(&message), is_proof, "{objection}");
        }
    }
}
