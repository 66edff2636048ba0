//! Finds the API path for a query's subject.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Connection;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects;
use crate::kube::read::{Query, Read, Reason};
use crate::system::http::Request;
use crate::system::parallel::lock;
use crate::text::printable::one_line;

/// The built-in kinds that mqctl reads: API version, kind and plural. Any other kind is written as
/// `KIND.GROUP` and looked up in the cluster.
const NAMESPACED: [[&str; 3]; 22] = [
    ["v1", "ConfigMap", "configmaps"],
    ["v1", "Event", "events"],
    ["v1", "LimitRange", "limitranges"],
    ["v1", "PersistentVolumeClaim", "persistentvolumeclaims"],
    ["v1", "Pod", "pods"],
    ["v1", "ResourceQuota", "resourcequotas"],
    ["v1", "Secret", "secrets"],
    ["v1", "Service", "services"],
    ["v1", "ServiceAccount", "serviceaccounts"],
    ["apps/v1", "ControllerRevision", "controllerrevisions"],
    ["apps/v1", "DaemonSet", "daemonsets"],
    ["apps/v1", "Deployment", "deployments"],
    ["apps/v1", "ReplicaSet", "replicasets"],
    ["apps/v1", "StatefulSet", "statefulsets"],
    ["batch/v1", "CronJob", "cronjobs"],
    ["batch/v1", "Job", "jobs"],
    ["coordination.k8s.io/v1", "Lease", "leases"],
    ["networking.k8s.io/v1", "Ingress", "ingresses"],
    ["networking.k8s.io/v1", "NetworkPolicy", "networkpolicies"],
    ["policy/v1", "PodDisruptionBudget", "poddisruptionbudgets"],
    ["rbac.authorization.k8s.io/v1", "Role", "roles"],
    ["rbac.authorization.k8s.io/v1", "RoleBinding", "rolebindings"],
];
const CLUSTER_SCOPED: [[&str; 3]; 7] = [
    ["v1", "Namespace", "namespaces"],
    ["v1", "Node", "nodes"],
    ["v1", "PersistentVolume", "persistentvolumes"],
    ["admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "validatingadmissionpolicies"],
    ["node.k8s.io/v1", "RuntimeClass", "runtimeclasses"],
    ["scheduling.k8s.io/v1", "PriorityClass", "priorityclasses"],
    ["storage.k8s.io/v1", "StorageClass", "storageclasses"],
];

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');

#[derive(Clone, Deserialize)]
pub(crate) struct Resource {
    #[serde(skip)]
    pub(crate) api_version: String,
    pub(crate) kind: String,
    #[serde(default, rename = "name")]
    plural: String,
    #[serde(default)]
    namespaced: bool,
}

impl Resource {
    fn built_in(name: &str) -> Option<Self> {
        let mut all = NAMESPACED.iter().chain(&CLUSTER_SCOPED).map(|row| {
            let [api_version, kind, plural] = row.map(str::to_owned);
            Self { api_version, kind, plural, namespaced: NAMESPACED.contains(row) }
        });
        all.find(|resource| resource.is_named(name))
    }

    /// A subresource, such as `pods/status`, has the same kind as its parent.
    fn is_named(&self, name: &str) -> bool {
        !self.plural.contains('/') && (self.plural == name || self.kind.eq_ignore_ascii_case(name))
    }

    /// The path of the object with this name, or of the query's list.
    pub(crate) fn path(&self, query: &Query, name: Option<&str>) -> Result<String, Reason> {
        let namespace = (!query.spans_namespaces).then_some(query.target.namespace.as_str());
        let mut path = self.path_in(namespace, name)?;

        let mut separator = '?';
        for (key, selector) in [("labelSelector", &query.labels), ("fieldSelector", &query.fields)]
        {
            if let Some(selector) = selector {
                path += &format!("{separator}{key}={}", utf8_percent_encode(selector, RESERVED));
                separator = '&';
            }
        }
        Ok(path)
    }

    /// `namespace` is `None` for all of them, and ignored for a cluster-scoped kind.
    pub(crate) fn path_in(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
    ) -> Result<String, Reason> {
        let mut path = api_path(&self.api_version)?;
        if let Some(namespace) = namespace.filter(|_| self.namespaced) {
            path += &format!("/namespaces/{}", segment(namespace)?);
        }
        path += &format!("/{}", segment(&self.plural)?);
        if let Some(name) = name {
            path += &format!("/{}", segment(name)?);
        }
        Ok(path)
    }
}

/// How a query refers to the object in this manifest, such as
/// `servicemonitor.monitoring.coreos.com/q`.
pub(crate) fn subject_of(manifest: &Value) -> String {
    let (kind, name) = (objects::kind(manifest).to_lowercase(), objects::name(manifest));
    let group_of = |version: &str| Some(version.split_once('/')?.0.to_owned());

    let usual_group = Resource::built_in(&kind).and_then(|known| group_of(&known.api_version));
    match manifest["apiVersion"].as_str().and_then(group_of) {
        Some(group) if Some(&group) != usual_group.as_ref() => format!("{kind}.{group}/{name}"),
        _ => format!("{kind}/{name}"),
    }
}

fn api_path(api_version: &str) -> Result<String, Reason> {
    Ok(match api_version.split_once('/') {
        Some((group, version)) => format!("/apis/{}/{}", segment(group)?, segment(version)?),
        None => format!("/api/{}", segment(api_version)?),
    })
}

/// Names can come from untrusted objects, and must not lead to a different path. They also appear
/// in the commands that `-v` prints, where they must not look like flags.
pub(crate) fn segment(name: &str) -> Result<String, Reason> {
    if name.is_empty() || name.starts_with(['.', '-']) || name.contains(['/', '%']) {
        let message = format!("`{:.100}` is not a valid name", one_line(name));
        return Err(Reason::Failed(Failure::new(ErrorKind::Mismatch, message)));
    }
    Ok(utf8_percent_encode(name, RESERVED).to_string())
}

impl Connection {
    /// Resolves a kind as kubectl would, such as `pod`, `pods` or `applications.argoproj.io`.
    pub(crate) fn resource(&self, name: &str) -> Result<Resource, Reason> {
        let cached = lock(&self.discovered).iter().find(|(known, _)| known == name).cloned();
        if let Some(resource) = Resource::built_in(name).or(cached.map(|(_, resource)| resource)) {
            return Ok(resource);
        }

        let (kind, versions) = match name.split_once('.') {
            Some((kind, group)) => (kind, self.versions_of(group)?),
            None => (name, vec!["v1".to_owned()]),
        };
        for api_version in versions {
            let mut served = self.resources_in(&api_version)?.into_iter();
            if let Some(resource) = served.find(|resource| resource.is_named(kind)) {
                let resource = Resource { api_version, ..resource };
                lock(&self.discovered).push((name.to_owned(), resource.clone()));
                return Ok(resource);
            }
        }
        Err(Reason::NoSuchKind(name.to_owned()))
    }

    /// Resolves a manifest's kind in the API version that it asks for.
    pub(super) fn resource_of(&self, manifest: &Value) -> Result<Resource, Reason> {
        let kind = objects::kind(manifest);
        let api_version = manifest["apiVersion"].as_str();
        if let Some(known) = Resource::built_in(kind)
            && api_version.is_none_or(|wanted| wanted == known.api_version)
        {
            return Ok(known);
        }

        let api_version = api_version.unwrap_or_default().to_owned();
        let served = self.resources_in(&api_version)?.into_iter().find(|it| it.is_named(kind));
        let Some(resource) = served else {
            let message = format!("no matches for kind {kind:?} in version {api_version:?}");
            return Err(Reason::Failed(Failure::new(ErrorKind::Mismatch, message)));
        };
        Ok(Resource { api_version, ..resource })
    }

    /// The group's API versions, starting with the preferred one.
    fn versions_of(&self, group: &str) -> Result<Vec<String>, Reason> {
        #[derive(Deserialize)]
        struct Group {
            versions: Vec<Version>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Version {
            group_version: String,
        }

        let group: Option<Group> = self.discover(format!("/apis/{}", segment(group)?))?;
        let versions = group.into_iter().flat_map(|group| group.versions);
        Ok(versions.map(|version| version.group_version).collect())
    }

    /// Empty if the cluster doesn't serve this API version.
    pub(crate) fn resources_in(&self, api_version: &str) -> Result<Vec<Resource>, Reason> {
        #[derive(Deserialize)]
        struct ResourceList {
            resources: Option<Vec<Resource>>,
        }

        let list: Option<ResourceList> = self.discover(api_path(api_version)?)?;
        Ok(list.and_then(|list| list.resources).unwrap_or_default())
    }

    fn discover<T: DeserializeOwned>(&self, path: String) -> Result<Option<T>, Reason> {
        match self.request(&Request::get(path)) {
            Read::Found(found) => Ok(Some(found)),
            Read::Absent | Read::Unknown(Reason::NoSuchKind(_)) => Ok(None),
            Read::Unknown(reason) => Err(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::kubectl;
    use crate::kube::target::Target;

    #[test]
    fn a_name_cannot_lead_to_another_path() {
        let target = Target { namespace: "mq".to_owned(), ..Target::default() };
        let query = kubectl::get(&target, &[]);
        let path = |name| Resource::built_in("secret").unwrap().path(&query, Some(name)).ok();

        assert_eq!(path("a?b\r\n").unwrap(), "/api/v1/namespaces/mq/secrets/a%3Fb%0D%0A");
        for name in ["", "..", "x/../../../other/secrets/y", "x%2Fy"] {
            assert_eq!(path(name), None, "{name}");
        }
    }

    #[test]
    fn tells_a_custom_resource_from_a_built_in_kind_with_the_same_name() {
        let subject = |version| {
            let metadata = json!({"name": "q"});
            subject_of(
                &json!({"apiVersion": version, "kind": "NetworkPolicy", "metadata": metadata}),
            )
        };
        assert_eq!(subject("networking.k8s.io/v1"), "networkpolicy/q");
        assert_eq!(subject("projectcalico.org/v3"), "networkpolicy.projectcalico.org/q");
    }
}
