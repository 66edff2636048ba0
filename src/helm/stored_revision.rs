//! Reviews a stored revision before mqctl applies or recommends it. Anyone who can edit Secrets in
//! the namespace can forge Helm's records, and Helm applies them with this user's permissions.

use std::collections::BTreeSet;

use serde_json::Value;

use super::hooks::{Operation, RevisionHooks};
use super::privileges::{self, Privilege, PrivilegeKind};
use super::review::Review;
use crate::kube::target::Target;
use crate::system::yaml;

/// What the objects of a profile may do, and so what a stored revision may do unattended.
#[derive(Clone, Debug)]
pub(crate) struct Approval(BTreeSet<Privilege>);

impl Approval {
    pub(crate) fn of(objects: &[Value], target: &Target) -> Self {
        let mut approved = privileges::in_objects(objects, &target.namespace);
        approved.extend(privileges::grants(objects));
        Self(approved)
    }
}

pub(crate) struct StoredRevision {
    /// Names every role and binding, however harmless it looks.
    pub(crate) review: Review,
    /// The grants that are acceptable if there's no profile to compare them with.
    peer_discovery: Approval,
    /// The StatefulSet's kind and name.
    brokers: String,
}

impl StoredRevision {
    pub(crate) fn for_rollback(
        last: &RevisionHooks,
        record: &RevisionHooks,
        target: &Target,
    ) -> Self {
        let review = Review::of_revision(Operation::Rollback, record, target);
        Self::new(review, &last.manifest, &record.manifest, target)
    }

    /// `next` is the manifest that the stored values render to.
    pub(crate) fn for_upgrade(last: &str, next: &str, target: &Target) -> Self {
        Self::new(Review::new(Operation::Upgrade, &[], next, target), last, next, target)
    }

    fn new(mut review: Review, last: &str, next: &str, target: &Target) -> Self {
        let [mut revoked, granted] =
            [last, next].map(|manifest| privileges::grants(&yaml::parse_documents(manifest)));

        revoked.retain(|old| granted.iter().all(|new| new.object != old.object));
        review.deletions.extend(revoked);
        review.add_deletions(&privileges::in_manifest(last, &target.namespace));

        // An ordinary review leaves out exactly the grants for peer discovery.
        let peer_discovery = Approval(&granted - &review.object_privileges);
        review.object_privileges.extend(granted);
        Self { review, peer_discovery, brokers: format!("StatefulSet/{}", target.stateful_set) }
    }

    /// The reasons why a person has to look at the revision first.
    pub(crate) fn concerns(&self, profile: Option<&Approval>) -> Vec<String> {
        let Approval(approved) = profile.unwrap_or(&self.peer_discovery);
        let is_concern = |privilege: &&Privilege| {
            // Whoever can forge the record can already edit the StatefulSet and run any image.
            let gains_nothing = privilege.kind == PrivilegeKind::Image
                || (privilege.object == self.brokers && !privilege.is_outside_namespace());
            !gains_nothing && !privilege.is_among(approved)
        };

        let Review { hooks, object_privileges, deletions, .. } = &self.review;
        let mut concerns: Vec<String> =
            object_privileges.iter().filter(is_concern).map(ToString::to_string).collect();
        concerns.extend(hooks.iter().map(|hook| format!("it runs the hook {hook}")));
        for deleted in deletions.iter().filter(is_concern) {
            concerns.push(format!("it deletes {}, which {}", deleted.object, deleted.detail));
        }
        concerns
    }
}
