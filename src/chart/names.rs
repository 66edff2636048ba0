//! The names of a release's objects.

/// The value that sets the pod management policy in all known chart families.
pub(crate) const POLICY: &str = "podManagementPolicy";

pub(crate) const PARALLEL: &str = "Parallel";
/// The default policy, under which each pod waits until the previous one is ready.
pub(crate) const IN_ORDER: &str = "OrderedReady";

/// The broker container's name in all known chart families.
pub const CONTAINER: &str = "rabbitmq";

/// The names of a release's objects, including mqctl's own, and the paths to its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceNames {
    pub stateful_set: String,
    pub pods: Vec<String>,
    pub claims: Vec<String>,
    pub services: Vec<String>,
    /// mqctl's Service for clients outside the cluster. Not part of the Helm release.
    pub external_service: String,
    /// mqctl's credentials Secret. Not part of the Helm release.
    pub secret: String,
    /// mqctl's Secret for the secret values that the profile references.
    pub secret_values: String,
    /// mqctl's Secret for the passwords generated for `users`.
    pub user_passwords: String,
    /// The Secret that holds fingerprints of rotated-out passwords and cookies.
    pub retired: String,
    /// mqctl's ConfigMap for evidence saved during an outage.
    pub evidence: String,
    /// mqctl's ConfigMap for the operation in progress and the history.
    pub journal: String,
    /// The ConfigMap listing the pods held back by the start gate.
    pub start_gate: String,
    /// The helper pods that read the volumes of stopped brokers, one per broker.
    pub volume_readers: Vec<String>,
    /// The Lease that keeps two mqctl processes from changing the release at the same time.
    pub lease: String,
    /// The broker's container.
    pub container: String,
    /// Where that container mounts its volume.
    pub volume: String,
    /// The parent of the brokers' data directories on the volume.
    pub data_dir: String,
    /// The directory with the broker's Erlang cookie, if mqctl knows it.
    pub home: Option<&'static str>,
    /// The UID that the broker runs as.
    pub user: u32,
}

impl ResourceNames {
    /// The Service for clients inside the cluster.
    pub fn client_service(&self) -> &str {
        self.services.first().map_or("", String::as_str)
    }

    /// The headless Service that brokers use to find each other.
    pub fn headless_service(&self) -> &str {
        self.services.last().map_or("", String::as_str)
    }

    /// The file that keeps the brokers that were given up from connecting to a survivor.
    pub(crate) fn fence_file(&self) -> String {
        format!("{}/mqctl-fence", self.data_dir)
    }

    pub(crate) fn claim_template(&self) -> &str {
        let first = self.claims.first().map_or("", String::as_str);
        first.strip_suffix(&format!("-{}-0", self.stateful_set)).unwrap_or(first)
    }

    /// Resolves an ordinal to a pod name. Anything else is returned unchanged.
    pub(crate) fn pod_named<'a>(&'a self, name_or_number: &'a str) -> &'a str {
        let numbered = name_or_number.parse().ok().and_then(|number: usize| self.pods.get(number));
        numbered.map_or(name_or_number, String::as_str)
    }

    /// Whether the pod belongs to the StatefulSet, even if its ordinal exceeds the profile's
    /// `replicas`.
    pub(crate) fn is_broker_pod(&self, pod: &str) -> bool {
        is_numbered(pod, &self.stateful_set) || self.pods.iter().any(|own| own == pod)
    }

    /// Like [`Self::is_broker_volume`], whichever template the claim was created from.
    pub(crate) fn is_any_broker_volume(&self, claim: &str) -> bool {
        claim.match_indices('-').any(|(at, _)| self.is_broker_pod(&claim[at + 1..]))
    }

    /// Whether the claim belongs to a broker pod and was created from this template.
    pub(crate) fn is_broker_volume(&self, claim: &str, template: &str) -> bool {
        let pod = claim.strip_prefix(template).and_then(|rest| rest.strip_prefix('-'));
        pod.is_some_and(|pod| self.is_broker_pod(pod)) || self.claims.iter().any(|own| own == claim)
    }
}

/// Whether the name is `base` with an ordinal, such as `q-12` for `q`.
pub(crate) fn is_numbered(name: &str, base: &str) -> bool {
    let number = name.strip_prefix(base).and_then(|rest| rest.strip_prefix('-'));
    number.is_some_and(|number| {
        !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit())
    })
}
