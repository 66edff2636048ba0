//! The volume claims of a release, and the Kubernetes nodes on which helper pods can mount the volumes.

use super::{ClusterState, VolumeClaim};
use crate::chart::ResourceNames;
use crate::tools::kubectl::objects::labels_with_value;

/// Returns the names of the claims that any chart of RabbitMQ, or the operator, has labelled for this release.
pub(super) fn of_release(claims: &[VolumeClaim], release: &str) -> Vec<String> {
    let is_of_release = |claim: &&VolumeClaim| {
        let labels = &claim.metadata.labels;
        let has_operator = claim.metadata.label("app.kubernetes.io/part-of") == Some("rabbitmq");
        let is_release_label = |key: &&str| match *key {
            "app.kubernetes.io/name" => has_operator,
            key => ["app.kubernetes.io/instance", "release"].contains(&key),
        };
        labels.values().any(|value| value.contains("rabbitmq"))
            && labels_with_value(labels, release).iter().any(is_release_label)
    };
    claims.iter().filter(is_of_release).map(|claim| claim.metadata.name.clone()).collect()
}

impl ClusterState {
    /// Keeps only the claims of broker pods. They were created from the chart's usual volume claim template, or from
    /// another one of the StatefulSet.
    pub(super) fn retain_release_volumes(&mut self, names: &ResourceNames) {
        let templates = self.stateful_set.as_ref().map(|set| set.spec.claim_names()).unwrap_or_default();
        let all = templates.iter().copied().chain([names.claim_template()]);
        self.claims.retain(|claim| all.clone().any(|template| names.is_broker_volume(&claim.metadata.name, template)));
    }

    /// Returns a message about the brokers that have no volume although others have one. mqctl cannot tell a new broker
    /// from one whose volume was lost.
    pub(crate) fn without_volume(&self, names: &ResourceNames) -> Option<String> {
        if self.claims.is_empty() {
            return None;
        }
        let is_missing = |claim: &String| !self.claims.iter().any(|known| known.metadata.name == *claim);
        let brokers = names.pods.iter().zip(&names.claims).filter(|(_, claim)| is_missing(claim));
        let brokers: Vec<&str> = brokers.map(|(pod, _)| pod.as_str()).collect();
        let why = match brokers.len() {
            0 => return None,
            1 => "starts without data: it is new, or its volume is lost",
            _ => "start without data: they are new, or their volumes are lost",
        };
        Some(format!("{} {why}", brokers.join(", ")))
    }

    /// Returns the Kubernetes node on which a helper pod can mount the volume of this pod; `None` if any node will do.
    ///
    /// # Errors
    /// The volume is `ReadWriteOncePod` and belongs to a pod that has a node, so that no other pod can mount it.
    pub fn node_for_helper_pod(&self, pod: &str, claim: &str) -> Result<Option<&str>, String> {
        let placed = self.pods.iter().find(|known| known.name == pod).and_then(|pod| pod.node.as_deref());
        let volume = self.claims.iter().find(|known| known.metadata.name == claim);
        let has_mode = |mode: &str| volume.is_some_and(|volume| volume.has_access_mode(mode));
        if placed.is_some() && has_mode("ReadWriteOncePod") {
            return Err(format!("{claim} is ReadWriteOncePod: only {pod} can mount it"));
        }
        let is_shared = !has_mode("ReadWriteOnce") && (has_mode("ReadWriteMany") || has_mode("ReadOnlyMany"));
        Ok(if is_shared { None } else { placed })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::Pod;
    use crate::tools::kubectl::objects;

    #[test]
    fn volume_is_bound_to_the_node_of_its_pod_unless_shared() {
        let helper_node = |modes: &[&str], machine: Option<&str>| {
            let object = json!({"metadata": {"name": "q-0"}, "spec": {"nodeName": machine}});
            let claim = json!({"metadata": {"name": "data-q-0"}, "spec": {"accessModes": modes}});
            let (pods, claims) = (vec![Pod::read(&object, "rabbitmq").unwrap()], vec![objects::read(&claim).unwrap()]);
            let state = ClusterState { pods, claims, ..ClusterState::default() };
            state.node_for_helper_pod("q-0", "data-q-0").map(|machine| machine.map(str::to_owned))
        };
        let same_node = Ok(Some("m-2".to_owned()));
        assert_eq!(helper_node(&["ReadWriteOnce"], Some("m-2")), same_node);
        assert_eq!(helper_node(&["ReadWriteOnce", "ReadWriteMany"], Some("m-2")), same_node, "it may be attached so");
        assert_eq!(helper_node(&[], Some("m-2")), same_node, "the narrower is the safer guess");
        assert_eq!(helper_node(&["ReadWriteOnce"], None), Ok(None));
        assert_eq!(helper_node(&["ReadWriteMany"], Some("m-2")), Ok(None));
        assert_eq!(helper_node(&["ReadWriteOncePod"], None), Ok(None), "nobody has it yet");
        let only = "data-q-0 is ReadWriteOncePod: only q-0 can mount it".to_owned();
        assert_eq!(helper_node(&["ReadWriteOncePod"], Some("m-2")), Err(only));
    }
}
