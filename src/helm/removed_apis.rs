//! Finds the objects in a release record whose APIs Kubernetes has removed.
//!
//! Source: Kubernetes documentation, "Deprecated API Migration Guide".

use std::collections::BTreeMap;

use serde_json::Value;

use super::documents;
use super::manifest_diff::object_name;

/// Group versions that every current API server serves, so there's no need to query them.
const SERVED: [&str; 7] = [
    "v1",
    "apps/v1",
    "batch/v1",
    "policy/v1",
    "networking.k8s.io/v1",
    "rbac.authorization.k8s.io/v1",
    "coordination.k8s.io/v1",
];

/// The kinds served in each group version that mqctl queried. An empty list means that the group
/// version isn't served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServedApis(pub BTreeMap<String, Vec<String>>);

/// An object whose API the server does not serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedApi {
    /// Kind and name, such as `PodDisruptionBudget/prodmq`.
    pub object: String,
    /// The group version that is not served, such as `policy/v1beta1`.
    pub api: String,
}

impl RemovedApi {
    /// Kubernetes' own API groups either have no dot in their name, or end in `.k8s.io`.
    pub fn is_custom_resource(&self) -> bool {
        self.api.contains('.') && !self.api.contains(".k8s.io/")
    }
}

impl ServedApis {
    fn lacks(&self, object: &Value) -> bool {
        let kinds = self.0.get(text(object, "apiVersion"));
        kinds.is_some_and(|kinds| !kinds.iter().any(|kind| kind == text(object, "kind")))
    }
}

/// Returns the group versions in a manifest that not every API server serves.
pub fn possibly_removed(manifest: &str) -> Vec<String> {
    let objects = documents::readable(manifest);
    let apis = objects.iter().map(|object| text(object, "apiVersion"));
    apis.filter(|api| !api.is_empty() && !SERVED.contains(api)).map(str::to_owned).collect()
}

pub fn removed(manifest: &str, served: &ServedApis) -> Vec<RemovedApi> {
    documents::readable(manifest)
        .iter()
        .filter(|object| served.lacks(object))
        .map(|object| RemovedApi {
            object: object_name(object),
            api: text(object, "apiVersion").to_owned(),
        })
        .collect()
}

fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET: &str = "---\n# Source: q/pdb.yaml, policy/v1beta1\n\
        apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata: {name: q}";
    const CONFIG: &str = "\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: q}\n\
        data:\n  a: |\n    apiVersion: policy/v1beta1\n    ---\n";
    const MONITOR: &str =
        "\n---\napiVersion: monitoring.coreos.com/v1\nkind: ServiceMonitor\nmetadata: {name: q}";

    #[test]
    fn finds_the_objects_whose_kind_is_not_served() {
        let manifest = format!("{BUDGET}{MONITOR}{CONFIG}");
        assert_eq!(possibly_removed(&manifest), ["policy/v1beta1", "monitoring.coreos.com/v1"]);

        let serving = |kind: &str| {
            let monitors = ("monitoring.coreos.com/v1".to_owned(), vec![kind.to_owned()]);
            ServedApis([("policy/v1beta1".to_owned(), Vec::new()), monitors].into())
        };
        let objects = |served: &ServedApis| -> Vec<String> {
            removed(&manifest, served).into_iter().map(|removed| removed.object).collect()
        };
        assert_eq!(objects(&serving("PodMonitor")), ["PodDisruptionBudget/q", "ServiceMonitor/q"]);
        assert_eq!(objects(&serving("ServiceMonitor")), ["PodDisruptionBudget/q"]);
        assert!(
            objects(&ServedApis::default()).is_empty(),
            "APIs that weren't queried don't count"
        );
    }
}
