//! Damaged files that keep a broker from starting, and what repairing them costs.

use crate::diagnosis::catalog::{self, FileKind, Origin};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::{Logs, events};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// For example, "its file quorum/…/meta.dets is damaged".
    pub cause: String,
    /// `None` if mqctl cannot repair the file.
    pub file: Option<FileKind>,
}

impl Damage {
    /// Examines the last failed start. `logs` are the current and previous container logs, already
    /// filtered by `rabbitmq::log::trusted`.
    pub(crate) fn from_logs(logs: &Logs) -> Option<Self> {
        let failed = logs.iter().find(|log| !events::reasons(log).is_empty())?;
        let found = catalog::explain_start(&[Origin::Start], failed)?;

        (found.message.code == ErrorCode::DamagedData)
            .then(|| Self { cause: found.cause(), file: found.message.file })
    }

    /// Returns the file to repair. Peers with copies can refill a truncated log but not a gap in
    /// the middle of a queue, so in that case replacing the broker loses less.
    pub fn repairable(&self, has_peers: bool) -> Option<FileKind> {
        self.file.filter(|file| *file != FileKind::Segment || !has_peers)
    }
}

/// What is lost by repairing this file. `has_peers` means that a majority of brokers are intact.
pub fn repair_loss(file: FileKind, has_peers: bool) -> Option<&'static str> {
    match file {
        FileKind::QueueIndex => Some("the messages in the classic queue with the damaged index"),
        FileKind::FeatureFlags
        | FileKind::Hints
        | FileKind::MemberList
        | FileKind::MetadataConfig => None,

        // Other brokers have copies of the rest.
        _ if has_peers => None,
        FileKind::QueueLog => Some("quorum queue messages written after the damaged record"),
        FileKind::MetadataLog => {
            Some("queues and users created after the damaged record (possibly all)")
        }
        FileKind::Segment => Some("the quorum queue or metadata that the file belongs to"),
    }
}
