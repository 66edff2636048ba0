//! The volume claims of a release, and the Kubernetes nodes on which helper pods can mount the
//! volumes.

use super::{ClusterState, VolumeClaim};
use crate::chart::ResourceNames;
use crate::kube::objects::labels_with_value;

/// The names of the claims that any chart of RabbitMQ, or the operator, has labelled for this
/// release.
pub(crate) fn of_release(claims: &[VolumeClaim], release: &str) -> Vec<String> {
    claims
        .iter()
        .filter(|claim| is_of_release(claim, release))
        .map(|claim| claim.metadata.name.clone())
        .collect()
}

fn is_of_release(claim: &VolumeClaim, release: &str) -> bool {
    let labels = &claim.metadata.labels;
    let is_for_rabbitmq = labels.values().any(|value| value.contains("rabbitmq"));
    let is_of_operator = claim.metadata.label("app.kubernetes.io/part-of") == Some("rabbitmq");

    let names_release = labels_with_value(labels, release).into_iter().any(|key| match key {
        "app.kubernetes.io/instance" | "release" => true,
        "app.kubernetes.io/name" => is_of_operator,
        _ => false,
    });
    is_for_rabbitmq && names_release
}

impl ClusterState {
    /// Keeps only the claims of broker pods. They were created from the chart's usual volume claim
    /// template, or from another one of the StatefulSet.
    pub(super) fn retain_release_volumes(&mut self, names: &ResourceNames) {
        let mut templates = vec![names.claim_template()];
        if let Some(set) = &self.stateful_set {
            templates.extend(set.spec.claim_names());
        }

        self.claims.retain(|claim| {
            templates.iter().any(|template| names.is_broker_volume(&claim.metadata.name, template))
        });
    }

    /// A message about the brokers that have no volume although others have one. mqctl cannot tell
    /// a new broker from one whose volume was lost.
    pub(crate) fn without_volume(&self, names: &ResourceNames) -> Option<String> {
        if self.claims.is_empty() {
            return None;
        }

        let mut brokers = Vec::new();
        for (pod, claim) in names.pods.iter().zip(&names.claims) {
            if !self.claims.iter().any(|existing| existing.metadata.name == *claim) {
                brokers.push(pod.as_str());
            }
        }

        let why = match brokers.len() {
            0 => return None,
            1 => "starts without data: it is new, or its volume is lost",
            _ => "start without data: they are new, or their volumes are lost",
        };
        Some(format!("{} {why}", brokers.join(", ")))
    }

    /// The Kubernetes node on which a helper pod can mount the volume of this pod; `None` if any
    /// node will do.
    ///
    /// # Errors
    /// The volume is `ReadWriteOncePod` and belongs to a pod that has a node, so that no other pod
    /// can mount it.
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
            "it may be attached so"
        );
        assert_eq!(helper_node(&[], Some("m-2")), same_node, "the narrower is the safer guess");
        assert_eq!(helper_node(&["ReadWriteOnce"], None), Ok(None));
        assert_eq!(helper_node(&["ReadWriteMany"], Some("m-2")), Ok(None));
        assert_eq!(helper_node(&["ReadWriteOncePod"], None), Ok(None), "no node has it yet");
        let only = "data-q-0 is ReadWriteOncePod: only q-0 can mount it".to_owned();
        assert_eq!(helper_node(&["ReadWriteOncePod"], Some("m-2")), Err(only));
    }
}
