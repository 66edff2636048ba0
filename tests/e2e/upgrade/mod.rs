//! New versions, drift, and the blockers that `upgrade` offers to repair.

mod bad_edits;
mod drift;
mod dry_runs;
mod guards;
mod harmful_edits;
mod khepri_migration;
pub(crate) mod other_revisions;
mod pacing;
mod references;
mod repairs;
mod rollback;
mod scheduling;
mod versions;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        versions::tests(),
        khepri_migration::tests(),
        repairs::tests(),
        drift::tests(),
        references::tests(),
        bad_edits::tests(),
        rollback::tests(),
        harmful_edits::tests(),
        pacing::tests(),
        other_revisions::tests(),
        guards::tests(),
        dry_runs::tests(),
        scheduling::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
