//! The release that a command works on.

use std::path::PathBuf;

use super::Profile;
use super::exposure::ExposedPort;
use super::listeners::Listeners;
use crate::chart::ResourceNames;
use crate::kube::target::{Origin, Target};
use crate::system::dns_names::DnsLabel;

/// A release as described by its profile, along with its location and object names. It may not be
/// installed yet.
#[derive(Clone, Debug, PartialEq)]
pub struct Release {
    pub profile: Profile,
    pub target: Target,
    pub names: ResourceNames,
}

impl Release {
    /// The protocol, host and port for AMQP clients inside the cluster.
    pub(crate) fn client_address(&self) -> (ExposedPort, String, u16) {
        let listeners = Listeners::from_profile(&self.profile);

        // Fixed ports come from another chart, where bindings used the plaintext port. Switching
        // charts must not move their applications to TLS.
        let prefers_tls =
            self.profile.tls_secret().is_some() && !listeners.has_fixed_service_ports();
        let (protocol, port) = match listeners.amqps() {
            Some(port) if prefers_tls => (ExposedPort::AMQPS, port),
            _ => listeners.amqp(),
        };
        (protocol, format!("{}.{}.svc", self.names.client_service(), self.target.namespace), port)
    }

    pub fn new(mut profile: Profile, target: Target) -> Self {
        if target.namespace != profile.namespace.as_str() {
            profile.other_namespace = Some(target.namespace.clone());
        }

        let mut names = profile.names();
        names.pods.retain(|pod| !target.given_up.contains(pod));
        Self { profile, target, names }
    }

    /// The release without these brokers. Its profile still counts them, and it keeps their claims.
    pub(crate) fn leaving_out(mut self, given_up: &[String]) -> Self {
        self.names.pods.retain(|pod| !given_up.contains(pod));
        self.target.given_up = given_up.to_vec();
        self
    }

    /// The number of brokers, except for those that are left out.
    pub(crate) fn members(&self) -> u32 {
        u32::try_from(self.names.pods.len()).unwrap_or(u32::MAX)
    }

    /// Returns the Helm release name, which may differ from the profile name.
    pub fn name(&self) -> &str {
        &self.target.release
    }
}

impl Profile {
    /// Returns this profile's target in a cluster. `namespace` defaults to the profile's.
    pub(crate) fn target(
        &self,
        kubeconfig: Option<PathBuf>,
        context: Option<String>,
        namespace: Option<DnsLabel>,
    ) -> Target {
        let names = self.names();
        Target {
            kubeconfig,
            context,
            namespace: namespace.unwrap_or_else(|| self.namespace.clone()).to_string(),
            release: self.release.to_string(),
            stateful_set: names.stateful_set,
            container: names.container,
            label: self.release_label(),
            broker_selector: self.pod_selector(),
            has_operator: self.uses_operator(),
            given_up: Vec::new(),
            origin: match &self.discovered {
                None => Origin::Profile,
                Some(discovered) if discovered.has_helm_release => Origin::HelmRelease,
                Some(_) => Origin::Objects,
            },
        }
    }
}
