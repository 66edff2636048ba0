//! Rules for volumes that a broker can't write to.

use crate::chart::settings::Place;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::known_message::make_volume_writable;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, boot_failure};
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::text::printable::one_line;
use crate::ui::output;

/// Symptom: the broker crashes with `{error,enospc}` on every boot.
/// Cause: its volume is full, and booting requires writing to it.
/// Source: seen with RabbitMQ 4.0.5; RabbitMQ documentation, Disk Alarms.
pub(super) fn full(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let event = boot_failure::stopped_broker_event(broker, Name::VolumeFull)?;

    // Without a path, the error could be about any of the container's file systems.
    let fix = larger_volume(snapshot, broker);
    let finding = if event.contains(&snapshot.names.data_dir) {
        let title = format!("{} cannot boot because its volume is full", broker.name());
        Finding::error(ErrorCode::DiskAlarm, title).fix(fix)
    } else {
        let title = format!("{} cannot boot because it ran out of disk space", broker.name());
        Finding::error(ErrorCode::DiskAlarm, title)
            .possible_causes(&Name::VolumeFull.message().possible_causes)
            .fix(fix.note("only if it's the data volume that is full"))
    };

    let finding = finding
        .evidence(format!("log: {event}"))
        .caution("never delete files on the volume to free space");
    Some(finding)
}

/// Symptom: the broker never boots. Bitnami's image doesn't log why.
/// Cause: the volume belongs to another user, as a new hostPath or NFS volume does.
/// Source: seen with Bitnami's chart 16.0.16 on a hostPath volume.
pub(super) fn unwritable(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if broker.runs() {
        return None;
    }
    let ownership = broker.probe.unwritable.as_ref()?;

    let title = format!("{} cannot write to its data directory", broker.name());
    let fix = make_volume_writable(snapshot, broker).note("unless the volume is mounted read-only");
    Some(Finding::error(ErrorCode::NotReady, title).evidence(one_line(ownership)).fix(fix))
}

/// Returns a fix that doubles every broker's volume from its current `size` in bytes.
pub(super) fn larger_volumes(snapshot: &Snapshot, size: u64) -> Fix {
    let doubled = Change::field(Place::VolumeSize, &[], format!("{}Mi", size >> 19));
    let fix = fixes::apply(snapshot, &[doubled]);
    fix.note("the StorageClass must allow expansion")
}

/// Returns a command that doubles the claim directly, because an upgrade can't wait for a broker
/// that is down.
fn larger_volume(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Fix {
    let claim = broker
        .claim
        .as_ref()
        .and_then(|claim| Some((&claim.metadata.name, claim.requested_bytes()?)));
    let Some((name, size)) = claim else {
        return Fix::manual("expand the volume, if its storage supports that");
    };

    let size = output::format_bytes(size * 2);
    let patch = format!(r#"{{"spec":{{"resources":{{"requests":{{"storage":"{size}"}}}}}}}}"#);
    let enlarge = snapshot.kubectl(&["patch", "persistentvolumeclaim", name, "--patch", &patch]);
    Fix::in_place(enlarge).note("if its StorageClass allows expansion")
}
