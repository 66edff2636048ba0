//! Removes the lock that another mqctl process holds, or has left behind. Pure.

use super::{LeaseRequest, Plan, Step, pending_release};
use crate::cluster::{Baseline, ClusterState};
use crate::profile::Release;

/// Plans an unlock. The plan is empty if the release is not locked and no Helm operation was interrupted.
///
/// mqctl takes over the Lease, even from a running process, and releases it at the end. No other process can acquire it
/// in between.
pub(crate) fn unlock(release: &Release, state: &ClusterState) -> Plan {
    let name = &release.profile.name;
    let lease = state.lease.as_ref();
    let is_expired = lease.is_some_and(|lease| lease.is_expired);
    let mut steps = Vec::new();
    let mut warnings = Vec::new();
    if let Some(lease) = lease {
        let title = format!("Lease {}", release.names.lease);
        let ended = if is_expired { "; that process has ended" } else { "" };
        let step = Step::changes(&title, format!("held by {lease}{ended}"));
        steps.push(step.done(format!("{title} removed")));
        if !is_expired {
            warnings.push("the process that holds the lock may still run; it stops after its current step".to_owned());
        }
    }
    // mqctl cannot see the processes of other computers.
    if let Some(release) = state.release.as_ref().filter(|release| release.pending() && !is_expired) {
        warnings.push(format!("make sure that no Helm process is running: the release is `{}`", release.status));
    }
    let repair = pending_release::clear(&release.target, state, false);
    // The holder may go on changing the release. That matters only to a step that changes it too.
    let baseline = if repair.is_some() { state.baseline.clone() } else { Baseline::default() };
    steps.extend(repair);
    Plan {
        summary: "unlock".to_owned(),
        warnings,
        no_change_message: "nothing to unlock: no process holds a lock".to_owned(),
        next_steps: vec![format!("unlocked.   mqctl status {name}     mqctl install {name}")],
        lease: Some(LeaseRequest { profile: name.clone(), from: state.lease.clone(), baseline, additional: None }),
        ..Plan::new("unlock", release, state, steps)
    }
}
