//! The rule for brokers that were put back on an older RabbitMQ version than their data.

use super::not_ready;
use crate::diagnosis::catalog::ComputedFix;
use crate::diagnosis::doctor::fixes::rollback;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::diagnosis::outage::obstacle::OlderImage;
use crate::error::code::ErrorCode;
use crate::rabbitmq::versions::Series;

const KEEP_VOLUMES: &str = "keep the volumes, which the newer version can still read";

/// What shows that a broker's data is too new for it.
enum Sign {
    /// Its volume has this series' feature flag enabled.
    Flag(Series),
    /// It has been failing since the image changed from this series.
    History(Series),
}

/// Symptom: after a rollback, a broker crashes or waits forever.
/// Cause: a newer version has migrated its data, which RabbitMQ can't undo.
/// Source: RabbitMQ documentation, Upgrading RabbitMQ, "Downgrades"; seen going from 4.2.5 to 3.13.7.
pub(super) fn newer_data(snapshot: &Snapshot) -> Option<Finding> {
    let brokers = snapshot.brokers_where(|broker| affects(snapshot, broker));
    let Some(first) = brokers.first() else { return pending(snapshot) };
    let running = Series::parse(first.pod.tag()?)?;

    let pods = names(&brokers);
    let start = pods_do(&pods, "is", "are");
    let finding = match sign(snapshot, first)? {
        Sign::Flag(written) => {
            let title =
                format!("{start} on RabbitMQ {running}, which can't read data from {written}");
            Finding::error(ErrorCode::VersionStep, title)
                .evidence(format!("the volume has a feature flag from {written} enabled"))
                .fix(rollback::go_forward(snapshot, written))
        }
        Sign::History(previous) => {
            let title =
                format!("{start} failing to start after a downgrade from {previous} to {running}");
            let condition = format!("only if RabbitMQ {previous} has run on these volumes");
            Finding::error(ErrorCode::VersionStep, title)
                .fix(rollback::go_forward(snapshot, previous).note(condition))
        }
    };
    Some(finding.subjects(pods).caution(KEEP_VOLUMES))
}

/// The older image hasn't reached a pod yet, because Kubernetes doesn't replace one that is waiting
/// for its peers. A recovery would.
fn pending(snapshot: &Snapshot) -> Option<Finding> {
    let image = OlderImage::find(&snapshot.evidence, &snapshot.cluster, &snapshot.names)?;
    let finding = Finding::error(ErrorCode::VersionStep, image.to_string())
        .evidence(format!("the volumes have a feature flag from {} enabled", image.needed))
        .fix(rollback::go_forward(snapshot, image.needed));
    Some(finding.caution(KEEP_VOLUMES))
}

/// The fix for [`newer_data`], for a caller that has read volumes that `doctor` can't.
pub(crate) fn put_image_back(snapshot: &Snapshot, needed: Series) -> Fix {
    let mut fix = rollback::go_forward(snapshot, needed);
    rollback::withhold_unsafe(snapshot, &mut fix);
    fix
}

/// Whether [`newer_data`] explains why this broker isn't running.
pub(super) fn affects(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    sign(snapshot, broker).is_some()
}

fn sign(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Sign> {
    let tag = broker.pod.tag()?;
    if let Some(written) = broker.evidence.downgraded_from(tag) {
        return Some(Sign::Flag(written));
    }
    if broker.runs() {
        return None;
    }

    // Going back is the right way out of an upgrade that never booted, so a downgrade alone proves
    // nothing.
    let running = Series::parse(tag)?;
    let change = snapshot.last_change.as_ref().filter(|change| change.precedes_trouble)?;
    let previous = change.previous_series().filter(|it| *it > running)?;
    let has_other_cause = broker.failed_init_container().is_some()
        || not_ready::logged_cause(snapshot, broker)
            .is_some_and(|found| found.message.computed != Some(ComputedFix::PreviousVersion));
    let has_waited_for_peers = snapshot.brokers.len() > 1 && not_ready::gave_up_on_peers(broker);
    let is_unexplained = !has_other_cause && !has_waited_for_peers;
    (not_ready::is_crashing(snapshot, broker) && is_unexplained).then_some(Sign::History(previous))
}
