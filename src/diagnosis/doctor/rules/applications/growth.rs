//! Predicts when a growing queue will trigger an alarm.

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::traffic::QueueTraffic;
use crate::text::numbers::{approximate, format_rate, whole};
use crate::ui::output::format_age;

/// An alarm more than this many seconds away doesn't merit a warning.
const DAY: u64 = 86_400;
/// The forecast horizon, in seconds. A short traffic sample can't be extrapolated further.
const MAX_FORECAST: u64 = 30 * DAY;
/// Estimated bytes for a message's properties and index entry.
const DISK_OVERHEAD: u64 = 250;
/// Bytes of memory per message. Source: RabbitMQ documentation, Quorum Queues, "Resource Use".
const QUORUM_MEMORY: u64 = 32;

/// Describes how fast the queue is growing, and when that will trigger an alarm.
pub(super) fn outlook(snapshot: &Snapshot, queue: &QueueTraffic) -> String {
    if queue.growth() <= 0.0 {
        return "it isn't growing right now".to_owned();
    }

    let growth = format!("it's growing by {} per second", format_rate(queue.growth()));
    match next_alarm(snapshot, queue).filter(|alarm| alarm.seconds <= MAX_FORECAST) {
        Some(Alarm { resource, seconds, .. }) => format!(
            "{growth}; at that rate, the {resource} alarm will block all publishers in about {}",
            format_age(seconds)
        ),
        None => growth,
    }
}

/// The rate alone isn't enough, because any short burst would fill the disk if it continued. The
/// queue must also be a good part of the way there.
pub(super) fn is_alarm_near(snapshot: &Snapshot, queue: &QueueTraffic) -> bool {
    next_alarm(snapshot, queue)
        .is_some_and(|alarm| alarm.seconds <= DAY && queue.messages() >= alarm.room / 10)
}

/// An alarm that one growing queue will cause on its broker.
struct Alarm {
    resource: &'static str,
    /// How many more messages will trigger it.
    room: u64,
    seconds: u64,
}

fn next_alarm(snapshot: &Snapshot, queue: &QueueTraffic) -> Option<Alarm> {
    let limits = ["max-length", "max-length-bytes", "message-ttl"];
    if queue.growth() <= 0.0 || limits.iter().any(|key| queue.number(key).is_some()) {
        return None;
    }
    let broker = snapshot.running().find(|broker| broker.name() == queue.broker)?;
    let status = broker.status()?;

    // Newer classic queues keep at most 2048 messages in memory, however long they are.
    let size = queue.size?;
    let disk_each = size.bytes.checked_div(size.messages)? + DISK_OVERHEAD;
    let memory_each = match queue.kind {
        QueueType::Quorum => QUORUM_MEMORY,
        _ if size.messages_in_memory > 4096 => size.memory / size.messages,
        _ => 0,
    };

    let resources = [
        ("disk", status.disk_free.zip(status.disk_limit), disk_each),
        ("memory", status.watermark.zip(status.memory), memory_each),
    ];
    let alarms = resources.into_iter().filter_map(|(resource, levels, each)| {
        let (upper, lower) = levels?;
        let room = upper.saturating_sub(lower).checked_div(each)?;
        Some(Alarm { resource, room, seconds: whole(approximate(room) / queue.growth()) })
    });
    alarms.min_by_key(|alarm| alarm.room)
}
