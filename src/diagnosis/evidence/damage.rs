//! A damaged file that ends each start of a broker, and what its repair loses.

use crate::diagnosis::catalog::{self, FileKind, Origin};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::events;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// Such as "its file quorum/…/meta.dets is damaged".
    pub cause: String,
    /// `None` if mqctl cannot repair the file.
    pub file: Option<FileKind>,
}

impl Damage {
    /// Reads the last start that has failed. `logs` have passed `rabbitmq::log::trusted`, and are
    /// those of the current container and of the one before it.
    pub(crate) fn from_logs(logs: &[String; 2]) -> Option<Self> {
        let failed = logs.iter().find(|log| !events::reasons(log).is_empty())?;
        let found = catalog::explain_start(&[Origin::Start], failed)?;

        (found.message.code == ErrorCode::DamagedData)
            .then(|| Self { cause: found.cause(), file: found.message.file })
    }

    /// Returns the file to repair. If peers have copies, they refill a log that was cut, but not a
    /// gap in the middle of a queue: then it loses less to replace the broker.
    pub fn repairable(&self, has_peers: bool) -> Option<FileKind> {
        self.file.filter(|file| *file != FileKind::Segment || !has_peers)
    }
}

/// What the repair of this file loses. `has_peers` says that a majority of the brokers is intact.
pub fn loss_of_repair(file: FileKind, has_peers: bool) -> Option<&'static str> {
    match file {
        FileKind::QueueIndex => Some("the messages of the classic queue with the damaged index"),
        FileKind::FeatureFlags
        | FileKind::Hints
        | FileKind::MemberList
        | FileKind::MetadataConfig => None,

        // Other brokers have copies of the rest.
        _ if has_peers => None,
        FileKind::QueueLog => Some("the messages of quorum queues from the damage on"),
        FileKind::MetadataLog => {
            Some("the queues and users that were declared from the damage on, possibly all")
        }
        FileKind::Segment => Some("the quorum queue or the metadata that the file belongs to"),
    }
}
