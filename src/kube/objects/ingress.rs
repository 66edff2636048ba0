//! An Ingress, and where it sends requests.

use serde::Deserialize;

use super::Metadata;
use super::{Kind, Resource};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Ingress {
    pub(crate) metadata: Metadata,
    spec: Spec,
}

impl Resource for Ingress {
    const KIND: Kind = Kind::Ingress;
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    default_backend: Backend,
    rules: Vec<Rule>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Rule {
    http: Paths,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Paths {
    paths: Vec<Path>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Path {
    path: String,
    backend: Backend,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Backend {
    service: ServiceBackend,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceBackend {
    pub(crate) name: String,
    pub(crate) port: BackendPort,
}

/// Only one of the two is set.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct BackendPort {
    pub(crate) name: Option<String>,
    pub(crate) number: Option<u16>,
}

impl Ingress {
    /// Each path with its Service. The default backend has an empty path.
    pub(crate) fn routes(&self) -> impl Iterator<Item = (&str, &ServiceBackend)> {
        let paths = self.spec.rules.iter().flat_map(|rule| &rule.http.paths);
        let routes = paths.map(|path| (path.path.as_str(), &path.backend.service));
        routes.chain([("", &self.spec.default_backend.service)])
    }

    /// Every controller has its own annotations, so this goes by a word in their keys.
    pub(crate) fn has_annotation_about(&self, words: &[&str]) -> bool {
        self.metadata.annotations.keys().any(|key| words.iter().any(|word| key.contains(word)))
    }
}
