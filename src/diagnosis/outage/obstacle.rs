//! What rules out all strategies at once, because the brokers would only crash again. `recover`
//! refuses for these reasons, and `doctor` doesn't offer it until they're gone.

use std::fmt;

use super::evidence::{BrokerEvidence, Conclusion, Evidence};
use crate::chart::ResourceNames;
use crate::diagnosis::catalog::Name;
use crate::live::state::ClusterState;
use crate::live::state::pod::image_parts;
use crate::rabbitmq::BootPhase;
use crate::rabbitmq::versions::Series;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    OlderImage(OlderImage),
    /// In this pod.
    InvalidConfiguration(String),
    /// The only broker, in this pod, crashes for a reason of its own.
    Crash(String),
}

/// The pod template's image is too old for the data. It counts even if no pod has it yet, because a
/// recovery replaces the pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OlderImage {
    pub(crate) pending: Series,
    /// The series that wrote the data.
    pub(crate) needed: Series,
}

impl OlderImage {
    pub(crate) fn find(
        evidence: &Evidence,
        state: &ClusterState,
        names: &ResourceNames,
    ) -> Option<Self> {
        let image = state.pod_spec()?.container(&names.container)?.image.as_deref()?;
        let (_, tag) = image_parts(image)?;

        let needed = evidence.nodes.iter().filter_map(|node| node.downgraded_from(tag)).max()?;
        Some(Self { pending: Series::parse(tag)?, needed })
    }
}

impl Obstacle {
    pub(crate) fn find(
        evidence: &Evidence,
        state: &ClusterState,
        names: &ResourceNames,
    ) -> Option<Self> {
        if let Some(image) = OlderImage::find(evidence, state, names) {
            return Some(Self::OlderImage(image));
        }

        let has_other_work = state.journal.recovery.is_some()
            || state.pods_held_back
            || evidence.conclusion == Conclusion::Mixed
            || evidence.without_metadata().next().is_some();
        if has_other_work {
            return None;
        }

        let has_pod = |name: &str| state.pods.iter().any(|pod| pod.name == name);
        let down = evidence.nodes.iter().filter(|node| !node.runs && has_pod(&node.pod));
        let causes: Option<Vec<Self>> =
            down.map(|node| Self::of_broker(node, evidence.nodes.len())).collect();
        causes?.into_iter().next()
    }

    /// A crash that neither the start order nor a repair can fix.
    fn of_broker(node: &BrokerEvidence, brokers: usize) -> Option<Self> {
        let crashes = node.crashes || node.phase == Some(BootPhase::BootFailed);
        if !crashes || node.damage.is_some() || node.has_upgrade_lock() {
            return None;
        }
        if node.failed_with(Name::InvalidConfiguration) {
            return Some(Self::InvalidConfiguration(node.pod.clone()));
        }

        // After a scale-down, the only broker may still be waiting for its former peers.
        let has_no_peers = brokers == 1
            && node.reading.is_some()
            && node.listed_members().len() <= 1
            && !node.failed_with(Name::NoTables)
            && !node.failed_with(Name::NoLeader);
        has_no_peers.then(|| Self::Crash(node.pod.clone()))
    }
}

impl fmt::Display for OlderImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pending, needed } = self;
        write!(f, "new pods would get RabbitMQ {pending}, which can't read data from {needed}")
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OlderImage(image) => image.fmt(f),
            Self::InvalidConfiguration(pod) => write!(f, "{pod} has an invalid configuration"),
            Self::Crash(pod) => write!(f, "{pod} keeps crashing, and it has no peers to wait for"),
        }
    }
}
