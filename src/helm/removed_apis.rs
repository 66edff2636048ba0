//! APIs that Kubernetes has removed, and how the manifest of a release record is migrated.
//!
//! Source: Kubernetes documentation, "Deprecated API Migration Guide".

use std::collections::BTreeMap;

use serde_json::Value;

use super::manifest_diff::object_name;
use crate::system::yaml;

/// Group versions that every current API server serves, so that mqctl need not ask for them.
const SERVED: [&str; 7] = [
    "v1",
    "apps/v1",
    "batch/v1",
    "policy/v1",
    "networking.k8s.io/v1",
    "rbac.authorization.k8s.io/v1",
    "coordination.k8s.io/v1",
];

/// The kinds that an API server serves in each group version that mqctl asked for. The list is
/// empty if the server does not serve the group version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServedApis(pub BTreeMap<String, Vec<String>>);

/// An object whose API the server does not serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedApi {
    /// Kind and name, such as `PodDisruptionBudget/prodmq`.
    pub object: String,
    /// The group version that is not served, such as `policy/v1beta1`.
    pub api: String,
    /// The group version that replaces it, if there is one.
    pub to: Option<&'static str>,
}

impl ServedApis {
    fn lacks(&self, object: &Value) -> bool {
        let kinds = self.0.get(text(object, "apiVersion"));
        kinds.is_some_and(|kinds| !kinds.iter().any(|kind| kind == text(object, "kind")))
    }
}

/// Returns the group versions in a manifest that not every API server serves.
pub fn possibly_removed(manifest: &str) -> Vec<String> {
    let objects = yaml::parse_documents(manifest);
    let apis = objects.iter().map(|object| text(object, "apiVersion"));
    apis.filter(|api| !api.is_empty() && !SERVED.contains(api)).map(str::to_owned).collect()
}

pub fn removed(manifest: &str, served: &ServedApis) -> Vec<RemovedApi> {
    yaml::parse_documents(manifest)
        .iter()
        .filter(|object| served.lacks(object))
        .map(|object| RemovedApi {
            object: object_name(object),
            api: text(object, "apiVersion").to_owned(),
            to: successor(object),
        })
        .collect()
}

/// Replaces the removed APIs in a manifest. Leaves out objects whose API has no successor.
pub fn migrate(manifest: &str, served: &ServedApis) -> String {
    let mut documents = Vec::new();
    for document in manifest.split("\n---\n") {
        let objects = yaml::parse_documents(document);
        let Some(object) = objects.first().filter(|object| served.lacks(object)) else {
            documents.push(document.to_owned());
            continue;
        };
        let Some(new_api) = successor(object) else { continue };

        // A comment above the key may contain the same version.
        let (comment, body) = document.split_at(document.find("\napiVersion:").unwrap_or(0));
        let body = body.replacen(text(object, "apiVersion"), new_api, 1);
        documents.push(format!("{comment}{body}"));
    }
    documents.join("\n---\n")
}

/// Returns the group version that replaces the removed API of an object.
///
/// The object itself stays as it is, even if the new version has other fields. Helm 3 and 4 only
/// look up kind and name in a record: an upgrade and an uninstall work with an old Ingress under
/// `networking.k8s.io/v1`.
fn successor(object: &Value) -> Option<&'static str> {
    Some(match (text(object, "apiVersion"), text(object, "kind")) {
        ("policy/v1beta1", "PodDisruptionBudget") => "policy/v1",
        ("extensions/v1beta1", "Ingress" | "NetworkPolicy") | ("networking.k8s.io/v1beta1", _) => {
            "networking.k8s.io/v1"
        }
        ("rbac.authorization.k8s.io/v1beta1" | "rbac.authorization.k8s.io/v1alpha1", _) => {
            "rbac.authorization.k8s.io/v1"
        }
        ("apps/v1beta1" | "apps/v1beta2", _)
        | ("extensions/v1beta1", "Deployment" | "DaemonSet" | "ReplicaSet") => "apps/v1",
        ("batch/v1beta1", "CronJob") => "batch/v1",
        ("autoscaling/v2beta1" | "autoscaling/v2beta2", _) => "autoscaling/v2",
        ("scheduling.k8s.io/v1beta1", _) => "scheduling.k8s.io/v1",
        _ => return None,
    })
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
    fn replaces_the_version_or_leaves_the_object_out() {
        let manifest = format!("{BUDGET}{MONITOR}{CONFIG}");
        assert_eq!(possibly_removed(&manifest), ["policy/v1beta1", "monitoring.coreos.com/v1"]);

        let serving = |kind: &str| {
            let monitors = ("monitoring.coreos.com/v1".to_owned(), vec![kind.to_owned()]);
            ServedApis([("policy/v1beta1".to_owned(), Vec::new()), monitors].into())
        };
        let budget = BUDGET.replace("apiVersion: policy/v1beta1", "apiVersion: policy/v1");
        assert_eq!(migrate(&manifest, &serving("PodMonitor")), format!("{budget}{CONFIG}"));
        assert_eq!(
            migrate(&manifest, &serving("ServiceMonitor")),
            format!("{budget}{MONITOR}{CONFIG}")
        );
        assert_eq!(
            migrate(&manifest, &ServedApis::default()),
            manifest,
            "an API that was not asked for"
        );
    }
}
