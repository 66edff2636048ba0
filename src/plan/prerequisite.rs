//! Plans that have to run before the rest of a change can be planned, such as the repair of a Helm record. Pure.

use super::{Plan, Step};
use crate::cluster::ClusterState;
use crate::profile::Release;

/// Returns a plan with these steps. The rest of the change is planned after it has run.
pub(super) fn prerequisite_plan(
    release: &Release,
    observed: &ClusterState,
    (verb, about): (&'static str, &str),
    steps: Vec<Step>,
) -> Plan {
    let plan = Plan::new(verb, release, observed, steps);
    Plan { summary: about.to_owned(), limit: release.profile.timeouts.install, ..plan }
}
