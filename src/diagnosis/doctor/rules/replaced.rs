//! Rules for volumes that are newer than the cluster. The broker rejoins on its own, but any data
//! that was only on its old volume is lost.

use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Fix, duration};
use crate::diagnosis::outage::evidence::last_run::LastRun;
use crate::diagnosis::to_quorum;
use crate::error::code::ErrorCode;
use crate::helm::HelmRelease;
use crate::system::timestamp::Timestamp;
use crate::text::mqctl;

/// The most seconds between the creation of two volumes in one install. Each broker may have to
/// wait for the previous one to become ready.
const MAX_CREATION_GAP: i64 = 3600;
/// How long a replaced volume is reported, in seconds.
const REPORTED_FOR: i64 = 7 * 86400;
/// How many seconds two nodes' clocks may differ by.
const CLOCK_SKEW: i64 = 30;

/// Symptom: all brokers are running, but classic queues are empty.
/// Cause: a volume was deleted, and Kubernetes created a new one.
pub(super) fn volume(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    const ADVICE: &str =
        "republish the messages, and use quorum queues for any that must survive losing a volume";

    let created = volume_creation(broker)?;
    let oldest = snapshot.brokers.iter().filter_map(volume_creation).min()?;
    let age = snapshot.now.0 - created.0;
    if age >= REPORTED_FOR || created.0 - oldest.0 <= CLOCK_SKEW {
        return None;
    }

    let pod = broker.name();
    let finding = if let Some(replacement_evidence) = replacement_evidence(snapshot, broker) {
        let title = format!(
            "a volume was replaced, so any messages in the classic queues on {pod} are lost"
        );
        Finding::warning(ErrorCode::VolumeReplaced, title)
            .evidence(replacement_evidence)
            .fix(Fix::manual(ADVICE).note(how_to_convert(snapshot)))
    } else if created.0 - oldest.0 <= MAX_CREATION_GAP || was_added(snapshot, created) {
        return None;
    } else {
        let title = format!(
            "{pod} has a newer volume than the others: either the broker is new to the \
             cluster, or its volume was replaced and the messages in its classic queues were \
             lost"
        );
        Finding::info(ErrorCode::VolumeReplaced, title)
            .fix(Fix::manual(format!("if the volume was replaced, {ADVICE}")))
    };

    let age = duration(age);
    let oldest_age = duration(snapshot.now.0 - oldest.0);
    Some(
        finding
            .evidence(format!("created {age} ago; the oldest volume was created {oldest_age} ago")),
    )
}

/// Only a note, because converting a queue doesn't bring its lost messages back.
fn how_to_convert(snapshot: &Snapshot) -> String {
    let chart = snapshot.records.chart.as_ref();
    format!("to convert a queue: {}", to_quorum::steps(&snapshot.profile, &snapshot.cluster, chart))
}

/// Symptom: the brokers are running, but have no queues and only the default user.
/// Cause: every volume was deleted (for a single broker, that's just one). A StatefulSet creates
/// its first claim immediately, so the oldest claim shouldn't be much newer than the StatefulSet.
pub(super) fn all_volumes(snapshot: &Snapshot) -> Option<Finding> {
    let set_age = snapshot.age(&snapshot.cluster.stateful_set.as_ref()?.created)?;
    let oldest = snapshot.brokers.iter().filter_map(volume_creation).min()?;
    let newest = snapshot.brokers.iter().filter_map(volume_creation).max()?;
    let age = snapshot.now.0 - oldest.0;

    // Volumes that were replaced one at a time got their data from the others.
    let is_one_event = newest.0 - oldest.0 <= CLOCK_SKEW;
    if age >= REPORTED_FOR || set_age - age <= CLOCK_SKEW || !is_one_event {
        return None;
    }

    let title = "every volume is newer than the release, so its earlier queues, users and messages \
         are lost";
    let import = mqctl!["definitions", "import", snapshot.profile.name, "--file", "BACKUP"];
    let finding = Finding::warning(ErrorCode::VolumeReplaced, title)
        .subjects(snapshot.brokers.iter().map(BrokerSnapshot::name))
        .evidence(format!(
            "the oldest volume was created {} ago, the StatefulSet {} ago",
            duration(age),
            duration(set_age)
        ))
        .fix(
            Fix::operation(import)
                .placeholder("BACKUP", "a definitions file")
                .note("imports the queues and users; skip this if you restored a snapshot"),
        );
    Some(finding)
}

/// Returns the evidence that the volume is not the broker's first one.
///
/// Source: Kubernetes documentation, `StatefulSet`, "Deployment and Scaling Guarantees": volumes
/// are created in the order of the pods' ordinals.
pub(super) fn replacement_evidence(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<String> {
    let created = volume_creation(broker)?;
    let later_but_older = snapshot.brokers.iter().find(|other| {
        other.pod.ordinal() > broker.pod.ordinal()
            && volume_creation(other).is_some_and(|time| created.0 - time.0 > CLOCK_SKEW)
    });
    if let Some(other) = later_but_older {
        let pod = other.name();
        return Some(format!(
            "it's newer than {pod}'s volume, which Kubernetes would have created after it"
        ));
    }

    let peer =
        snapshot.brokers.iter().find(|peer| was_peer_before(peer, broker.name(), created))?;
    Some(format!("{} was clustered with it before this volume existed", peer.name()))
}

/// Whether a release revision added the broker.
fn was_added(snapshot: &Snapshot, created: Timestamp) -> bool {
    let revision = snapshot.cluster.release.get().and_then(HelmRelease::started_at);
    revision.is_some_and(|began| {
        let delay = created.0 - began.as_second();
        (-CLOCK_SKEW..MAX_CREATION_GAP).contains(&delay)
    })
}

/// Whether `peer` logged the broker as a cluster member before the broker's volume was created. A
/// broker whose volume is replaced stops just before that time, whereas a new broker comes up some
/// time after it.
fn was_peer_before(peer: &BrokerSnapshot, pod: &str, created: Timestamp) -> bool {
    let Some(run) = LastRun::from_log(&peer.logs.current) else { return false };

    // Only the first event counts, because a new broker may restart soon after joining.
    let Some(first) = run.peer_events.iter().find(|event| event.peer == pod) else { return false };
    let tolerance = if first.down { CLOCK_SKEW } else { -CLOCK_SKEW };
    first.at < created.plus(tolerance)
}

fn volume_creation(broker: &BrokerSnapshot) -> Option<Timestamp> {
    Timestamp::read(broker.claim.as_ref()?.data_since())
}
