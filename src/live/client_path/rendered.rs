//! The client path as it would be with one revision of the release.

use super::{Access, ClientPath};
use crate::kube::objects::container::Container;
use crate::kube::objects::network_policy::NetworkPolicy;
use crate::kube::objects::{self, Metadata, Service};
use crate::live::ownership;
use crate::live::rendered::RenderedRelease;
use crate::profile::Release;
use crate::rabbitmq::protocols::Protocol;

pub(crate) struct RenderedPath {
    path: ClientPath,
    pod: Metadata,
    container: Container,
    pub(crate) listeners: Vec<(Protocol, u16)>,
}

impl RenderedPath {
    /// Replaces the release's own objects in `live`. Returns `None` if the revision has no brokers, or
    /// leaves their labels and Services to the operator.
    pub(crate) fn new(
        live: &ClientPath,
        release: &Release,
        revision: &RenderedRelease,
    ) -> Option<Self> {
        let Release { profile, target, names } = release;
        let template = &revision.stateful_set(release)?.spec.template;
        let container = template.spec.container(&names.container)?.clone();
        if profile.uses_operator() {
            return None;
        }

        let mut pod = Metadata { namespace: target.namespace.clone(), ..template.metadata.clone() };
        let first_pod = format!("{}-0", names.stateful_set);
        pod.labels.insert("statefulset.kubernetes.io/pod-name".to_owned(), first_pod);

        // Helm adds the namespace and its annotation when it applies an object.
        let policies = revision.of_kind("NetworkPolicy").filter_map(|it| objects::parse(it).ok());
        let mut policies: Vec<NetworkPolicy> = policies.collect();
        for NetworkPolicy { metadata, .. } in &mut policies {
            metadata.namespace.clone_from(&target.namespace);
            metadata.annotations.insert(ownership::RELEASE.to_owned(), target.release.clone());
        }
        let mut services = Service::among(revision.objects());

        let stays = |it: &Metadata| it.annotation(ownership::RELEASE) != Some(&target.release);
        policies.extend(live.policies.iter().filter(|it| stays(&it.metadata)).cloned());
        services.extend(live.services.iter().filter(|it| stays(&it.metadata)).cloned());

        let namespaces = live.namespaces.clone();
        let path = ClientPath { services, policies, namespaces, ..ClientPath::default() };
        Some(Self { path, pod, container, listeners: revision.listeners() })
    }

    pub(crate) fn listens_on(&self, port: u16) -> bool {
        self.listeners.iter().any(|(_, open)| *open == port)
    }

    pub(crate) fn access(&self) -> Access<'_> {
        Access { path: &self.path, pod: &self.pod, container: &self.container }
    }
}
