//! Finds the API path for a query's subject.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Connection;
use crate::error::{ErrorKind, Failure};
use crate::kube::api::error::ApiError;
use crate::kube::objects::kind::api_version_of;
use crate::kube::objects::{self, Kind};
use crate::kube::read::{Query, Read};
use crate::system::http::Request;
use crate::system::parallel::lock;
use crate::text::printable::one_line;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');

/// Where the API server keeps one kind of object.
#[derive(Clone, Deserialize)]
pub(crate) struct Endpoint {
    #[serde(skip)]
    pub(crate) api_version: String,
    pub(crate) kind: String,
    #[serde(default, rename = "name")]
    plural: String,
    #[serde(default)]
    namespaced: bool,
}

impl Endpoint {
    fn built_in(name: &str) -> Option<Self> {
        let kind = Kind::built_in(name)?;
        let (api_version, plural) = kind.location();
        Some(Self {
            api_version: api_version.to_owned(),
            kind: kind.as_str().to_owned(),
            plural: plural.to_owned(),
            namespaced: kind.is_namespaced(),
        })
    }

    /// A subresource, such as `pods/status`, has the same kind as its parent.
    fn is_named(&self, name: &str) -> bool {
        !self.plural.contains('/') && (self.plural == name || self.kind.eq_ignore_ascii_case(name))
    }

    /// The path of the object with this name, or of the query's list.
    pub(crate) fn path(&self, query: &Query, name: Option<&str>) -> Result<String, ApiError> {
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
    ) -> Result<String, ApiError> {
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

fn api_path(api_version: &str) -> Result<String, ApiError> {
    Ok(match api_version.split_once('/') {
        Some((group, version)) => format!("/apis/{}/{}", segment(group)?, segment(version)?),
        None => format!("/api/{}", segment(api_version)?),
    })
}

/// Names can come from untrusted objects, and must not lead to a different path. They also appear
/// in the commands that `-v` prints, where they must not look like flags.
pub(crate) fn segment(name: &str) -> Result<String, ApiError> {
    if name.is_empty() || name.starts_with(['.', '-']) || name.contains(['/', '%']) {
        let message = format!("`{:.100}` is not a valid name", one_line(name));
        return Err(ApiError::Unavailable(Failure::new(ErrorKind::Mismatch, message)));
    }
    Ok(utf8_percent_encode(name, RESERVED).to_string())
}

impl Connection {
    /// Resolves a kind as kubectl would, such as `pod`, `pods` or `applications.argoproj.io`.
    pub(crate) fn endpoint(&self, name: &str) -> Result<Endpoint, ApiError> {
        let cached = lock(&self.discovered).iter().find(|(known, _)| known == name).cloned();
        if let Some(endpoint) = Endpoint::built_in(name).or(cached.map(|(_, endpoint)| endpoint)) {
            return Ok(endpoint);
        }

        let (kind, versions) = match name.split_once('.') {
            Some((kind, group)) => (kind, self.versions_of(group)?),
            None => (name, vec!["v1".to_owned()]),
        };
        for api_version in versions {
            let mut served = self.endpoints_in(&api_version)?.into_iter();
            if let Some(endpoint) = served.find(|endpoint| endpoint.is_named(kind)) {
                let endpoint = Endpoint { api_version, ..endpoint };
                lock(&self.discovered).push((name.to_owned(), endpoint.clone()));
                return Ok(endpoint);
            }
        }
        Err(ApiError::no_such_kind(name))
    }

    /// Resolves a manifest's kind in the API version that it asks for.
    pub(crate) fn endpoint_of(&self, manifest: &Value) -> Result<Endpoint, ApiError> {
        let kind = objects::kind(manifest);
        let api_version = api_version_of(manifest);
        if let Some(known) = Endpoint::built_in(kind)
            && api_version.is_none_or(|wanted| wanted == known.api_version)
        {
            return Ok(known);
        }

        let api_version = api_version.unwrap_or_default().to_owned();
        let served = self.endpoints_in(&api_version)?.into_iter().find(|it| it.is_named(kind));
        let Some(endpoint) = served else {
            let message = format!("no matches for kind {kind:?} in version {api_version:?}");
            return Err(ApiError::NoSuchKind(message));
        };
        Ok(Endpoint { api_version, ..endpoint })
    }

    /// The group's API versions, starting with the preferred one.
    fn versions_of(&self, group: &str) -> Result<Vec<String>, ApiError> {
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
    pub(crate) fn endpoints_in(&self, api_version: &str) -> Result<Vec<Endpoint>, ApiError> {
        #[derive(Deserialize)]
        struct ResourceList {
            resources: Option<Vec<Endpoint>>,
        }

        let list: Option<ResourceList> = self.discover(api_path(api_version)?)?;
        Ok(list.and_then(|list| list.resources).unwrap_or_default())
    }

    fn discover<T: DeserializeOwned>(&self, path: String) -> Result<Option<T>, ApiError> {
        match self.request(&Request::get(path)) {
            Read::Found(found) => Ok(Some(found)),
            Read::Absent | Read::Unknown(ApiError::NoSuchKind(_)) => Ok(None),
            Read::Unknown(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl;
    use crate::kube::target::Target;

    #[test]
    fn a_name_cannot_lead_to_another_path() {
        let target = Target { namespace: "mq".to_owned(), ..Target::default() };
        let query = kubectl::get(&target, &[]);
        let path = |name| Endpoint::built_in("secret").unwrap().path(&query, Some(name)).ok();

        assert_eq!(path("a?b\r\n").unwrap(), "/api/v1/namespaces/mq/secrets/a%3Fb%0D%0A");
        for name in ["", "..", "x/../../../other/secrets/y", "x%2Fy"] {
            assert_eq!(path(name), None, "{name}");
        }
    }
}
