//! The names of the objects of a release.

/// The value with which the charts of the known families set the pod management policy.
pub(crate) const POLICY: &str = "podManagementPolicy";

pub(crate) const PARALLEL: &str = "Parallel";

/// The name of the broker's container in the charts of the known families.
pub const CONTAINER: &str = "rabbitmq";

/// The names of the objects of a release, including mqctl's own objects, and the paths of its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceNames {
    pub stateful_set: String,
    pub pods: Vec<String>,
    pub claims: Vec<String>,
    pub services: Vec<String>,
    /// mqctl's own Service for clients outside the cluster. It does not belong to the Helm release.
    pub external_service: String,
    /// mqctl's own Secret with the credentials. It does not belong to the Helm release.
    pub secret: String,
    /// mqctl's own Secret with the secret values that the profile refers to.
    pub secret_values: String,
    /// mqctl's own Secret with the generated passwords of `users`.
    pub user_passwords: String,
    /// The Secret with the fingerprints of passwords and cookies that a rotation has replaced.
    pub retired: String,
    /// mqctl's own ConfigMap with the saved evidence of an outage.
    pub evidence: String,
    /// mqctl's own ConfigMap with the operation in progress and the history.
    pub journal: String,
    /// The ConfigMap that lists the pods that the start gate holds back.
    pub start_gate: String,
    /// The helper pods that read the volumes of stopped brokers, one for each broker.
    pub volume_readers: Vec<String>,
    /// The Lease that lets only one mqctl process at a time change the release.
    pub lease: String,
    /// The broker's container.
    pub container: String,
    /// The path at which this container mounts its volume.
    pub volume: String,
    /// The folder in the volume that contains the data folders of the brokers.
    pub data_dir: String,
    /// The id of the user that the broker runs as.
    pub user: u32,
}

impl ResourceNames {
    /// The Service for clients inside the cluster.
    pub fn client_service(&self) -> &str {
        self.services.first().map_or("", String::as_str)
    }

    /// The headless Service, through which the brokers find each other.
    pub fn headless_service(&self) -> &str {
        self.services.last().map_or("", String::as_str)
    }

    pub(crate) fn claim_template(&self) -> &str {
        let first = self.claims.first().map_or("", String::as_str);
        first.strip_suffix(&format!("-{}-0", self.stateful_set)).unwrap_or(first)
    }

    /// The pod with this number. Any other text is returned as it is.
    pub(crate) fn pod_named<'a>(&'a self, name_or_number: &'a str) -> &'a str {
        let numbered = name_or_number.parse().ok().and_then(|number: usize| self.pods.get(number));
        numbered.map_or(name_or_number, String::as_str)
    }

    /// Whether the pod belongs to the StatefulSet, even if its ordinal exceeds the profile's
    /// `replicas`.
    pub(crate) fn is_broker_pod(&self, pod: &str) -> bool {
        is_numbered(pod, &self.stateful_set) || self.pods.iter().any(|own| own == pod)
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
