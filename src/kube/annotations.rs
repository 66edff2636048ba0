//! Annotations that record what an earlier mqctl run has done or started.

use crate::text::printable::one_line;

/// The annotation of mqctl's Secret with the profile of the last change, in base64.
pub const PROFILE: &str = "mqctl/profile";

/// The annotation of mqctl's Secret that names the image tag whose brokers have booted on the
/// volumes. The annotation `mqctl/image-tag` names the requested tag, which may be a typing error
/// and may never have run.
pub const BOOTED_TAG: &str = "mqctl/booted-tag";

/// The annotation of mqctl's Secret that records `protected: true`.
pub const PROTECTED: &str = "mqctl/protected";

/// The annotation of mqctl's Secret with the number of brokers that `delete` has stopped. The
/// volumes do not tell it: `scale` keeps those of the brokers that it removes. The next boot
/// removes the annotation.
pub const DELETED_BROKERS: &str = "mqctl/deleted-brokers";

/// The annotation of mqctl's Secret that lists the Secrets of applications, as `NAMESPACE/NAME`.
pub const BINDINGS: &str = "mqctl/bindings";

/// The annotation of a claim whose data was moved to it: the creation time of the first claim.
pub const DATA_SINCE: &str = "mqctl/data-since";

/// The annotation of an application's Secret that names its owner, as `NAMESPACE/RELEASE`.
pub const BINDING_OF: &str = "mqctl/binding-of";

/// The annotation of the StatefulSet that names the strategy of the recovery in progress.
pub const RECOVERY_ANNOTATION: &str = "mqctl/recovery";

/// The annotation of the StatefulSet that names the profile to whose cluster its messages are
/// migrated.
pub const MIGRATION: &str = "mqctl/migration";

/// A migration of all messages to another cluster, as the annotation of the old StatefulSet records
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Migration {
    /// The profile of the new cluster.
    pub to: String,
    /// The old cluster is being stopped for good, or has been stopped.
    pub retired: bool,
    /// Whether classic queues become quorum queues.
    pub to_quorum: bool,
}

impl Migration {
    const RETIRED: &str = " retired";
    const QUORUM: &str = " quorum";

    pub(crate) fn read(note: &str) -> Self {
        // Errors repeat the name.
        let to = one_line(note.split(' ').next().unwrap_or(note));
        Self { to, retired: note.contains(Self::RETIRED), to_quorum: note.contains(Self::QUORUM) }
    }

    /// Returns the value of the annotation.
    pub fn note(&self) -> String {
        let quorum = if self.to_quorum { Self::QUORUM } else { "" };
        let retired = if self.retired { Self::RETIRED } else { "" };
        format!("{}{quorum}{retired}", self.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_back_written_annotations() {
        for retired in [false, true] {
            let migration =
                Migration { to: "prodmq-next".to_owned(), retired, to_quorum: !retired };
            assert_eq!(Migration::read(&migration.note()), migration);
        }
    }

    #[test]
    fn keeps_an_invalid_name_unquoted_and_on_one_line() {
        assert_eq!(Migration::read("a;b retired").note(), "a;b retired");
        assert_eq!(Migration::read("a\nb").to, r"a\nb");
    }
}
