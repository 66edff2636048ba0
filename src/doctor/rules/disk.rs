//! The rule for full volumes.

use std::sync::LazyLock;

use crate::doctor::failure;
use crate::doctor::finding::Finding;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::terminal::output;
use crate::tools::pattern::{LogPattern, log_pattern};

static FULL: LazyLock<LogPattern> = LazyLock::new(|| log_pattern(r"\benospc\b|[Nn]o space left on device"));

/// Symptom: the broker stops during its boot with `{error,enospc}`, and restarts again and again.
/// Cause: its volume is full, and a start has to write to it.
/// Source: seen with RabbitMQ 4.0.5; RabbitMQ documentation, Disk Alarms.
pub(super) fn full(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let event = failure::event_of_stopped_broker(broker, &FULL)?;
    let title = format!("the volume of {} is full, so that the broker cannot boot", broker.name());
    Some(
        Finding::error(ErrorCode::DiskAlarm, title)
            .evidence(format!("log: {event}"))
            .fix(larger_volume(snapshot, broker))
            .risk("none; never delete files on the volume to free space"),
    )
}

/// Returns the command that doubles the size of the broker's volume claim.
pub(super) fn larger_volume(snapshot: &Snapshot, broker: &BrokerSnapshot) -> String {
    let claim = broker.claim.as_ref().and_then(|claim| Some((&claim.metadata.name, claim.requested_bytes()?)));
    let Some((name, size)) = claim else { return "enlarge the volume, if its storage allows that".to_owned() };
    let size = output::format_bytes(size * 2);
    let patch = format!(r#"{{"spec":{{"resources":{{"requests":{{"storage":"{size}"}}}}}}}}"#);
    snapshot.kubectl(&["patch", "persistentvolumeclaim", name, "--patch", &patch])
        + "     if its StorageClass allows expansion"
}
