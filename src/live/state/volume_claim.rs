//! A release's volume claims, and the nodes where helper pods can mount them.

use super::{ClusterState, VolumeClaim};
use crate::chart::ResourceNames;
use crate::kube::objects::labels_with_value;

/// The names of the claims that any RabbitMQ chart, or the operator, labeled for this release.
pub(crate) fn of_release(claims: &[VolumeClaim], release: &str) -> Vec<String> {
    claims
        .iter()
        .filter(|claim| belongs_to_release(claim, release))
        .map(|claim| claim.metadata.name.clone())
        .collect()
}

fn belongs_to_release(claim: &VolumeClaim, release: &str) -> bool {
    let labels = &claim.metadata.labels;
    let is_for_rabbitmq = labels.values().any(|value| value.contains("rabbitmq"));
    let is_from_operator = claim.metadata.label("app.kubernetes.io/part-of") == Some("rabbitmq");

    let names_release = labels_with_value(labels, release).into_iter().any(|key| match key {
        "app.kubernetes.io/instance" | "release" => true,
        "app.kubernetes.io/name" => is_from_operator,
        _ => false,
    });
    is_for_rabbitmq && names_release
}

impl ClusterState {
    /// Keeps only the broker pods' claims, whether they come from the chart's usual volume claim
    /// template or another one on the StatefulSet.
    pub(super) fn retain_release_volumes(&mut self, names: &ResourceNames) {
        let mut templates = vec![names.claim_template()];
        if let Some(set) = &self.stateful_set {
            templates.extend(set.spec.claim_names());
        }

        self.claims.retain(|claim| {
            templates.iter().any(|template| names.is_broker_volume(&claim.metadata.name, template))
        });
    }

    /// A message about the brokers that have no volume while others do. mqctl can't tell a new
    /// broker from one whose volume was lost.
    pub(crate) fn without_volume(&self, names: &ResourceNames) -> Option<String> {
        if self.claims.is_empty() {
            return None;
        }

        let mut brokers = Vec::new();
        for claim in &names.claims {
            let Some(pod) = names.pods.iter().find(|pod| claim.ends_with(*pod)) else { continue };
            if !self.claims.iter().any(|existing| existing.metadata.name == *claim) {
                brokers.push(pod.as_str());
            }
        }

        let why = match brokers.len() {
            0 => return None,
            1 => "will start empty: either it's new or its volume was lost",
            _ => "will start empty: either they're new or their volumes were lost",
        };
        Some(format!("{} {why}", brokers.join(", ")))
    }

    /// The node where a helper pod can mount this pod's volume, or `None` if any node will do.
    ///
    /// # Errors
    /// The volume is `ReadWriteOncePod` and its pod is scheduled, so no other pod can mount it.
    pub fn node_for_helper_pod(&self, pod: &str, claim: &str) -> Result<Option<&str>, String> {
        let node =
            self.pods.iter().find(|known| known.name == pod).and_then(|pod| pod.node.as_deref());
        let volume = self.claims.iter().find(|known| known.metadata.name == claim);
        let has_mode = |mode: &str| volume.is_some_and(|volume| volume.has_access_mode(mode));

        if node.is_some() && has_mode("ReadWriteOncePod") {
            return Err(format!("{claim} is ReadWriteOncePod: only {pod} can mount it"));
        }

        let is_shared =
            !has_mode("ReadWriteOnce") && (has_mode("ReadWriteMany") || has_mode("ReadOnlyMany"));
        Ok(if is_shared { None } else { node })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::objects;
    use crate::live::state::BrokerPod;

    #[test]
    fn volume_is_bound_to_the_node_of_its_pod_unless_shared() {
        let helper_node = |modes: &[&str], node: Option<&str>| {
            let object = json!({"metadata": {"name": "q-0"}, "spec": {"nodeName": node}});
            let claim = json!({"metadata": {"name": "data-q-0"}, "spec": {"accessModes": modes}});
            let state = ClusterState {
                pods: vec![BrokerPod::read(&object, "rabbitmq").unwrap()],
                claims: vec![objects::read(&claim).unwrap()],
                ..ClusterState::default()
            };
            state.node_for_helper_pod("q-0", "data-q-0").map(|node| node.map(str::to_owned))
        };

        let same_node = Ok(Some("m-2".to_owned()));
        assert_eq!(helper_node(&["ReadWriteOnce"], Some("m-2")), same_node);
        assert_eq!(
            helper_node(&["ReadWriteOnce", "ReadWriteMany"], Some("m-2")),
            same_node,
            "it may be attached as ReadWriteOnce"
        );
        assert_eq!(helper_node(&[], Some("m-2")), same_node, "assume the stricter mode");
        assert_eq!(helper_node(&["ReadWriteOnce"], None), Ok(None));
        assert_eq!(helper_node(&["ReadWriteMany"], Some("m-2")), Ok(None));
        assert_eq!(helper_node(&["ReadWriteOncePod"], None), Ok(None), "no node has it yet");
        let only = "data-q-0 is ReadWriteOncePod: only q-0 can mount it".to_owned();
        assert_eq!(helper_node(&["ReadWriteOncePod"], Some("m-2")), Err(only));
    }
}
