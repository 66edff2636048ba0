//! Decides which queues get a shovel, so that messages are wherever their consumers are.
//!
//! A shovel is a consumer itself: it takes its share of the messages, and it locks out exclusive and
//! single active consumers. A low priority is no way around that. The shovel would still get every
//! message that arrives while a consumer is busy or reconnecting.

use std::collections::HashSet;

use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::queues::Queue;
use crate::rabbitmq::shovels::Shovel;

/// The old cluster's queues, grouped by what has to happen to their shovels.
#[derive(Debug, Default)]
pub(super) struct Selection<'a> {
    pub(super) start: Vec<&'a Queue>,
    pub(super) keep: Vec<&'a Queue>,
    pub(super) stop: Vec<&'a Queue>,
}

impl<'a> Selection<'a> {
    /// `new` is `None` until the new release is installed.
    pub(super) fn of(old: &'a ClusterInventory, new: Option<&ClusterInventory>) -> Self {
        let shovels: HashSet<&Shovel> = new.iter().flat_map(|new| &new.shovels).collect();
        let new_queues = new.iter().flat_map(|new| &new.queues);
        let consumed_in_new: HashSet<[String; 2]> =
            new_queues.filter(|queue| consumers(queue) > 0).map(Queue::names).collect();

        let mut selection = Self::default();
        for queue in old.transferable_queues() {
            let has_shovel = shovels.contains(&Shovel::for_queue(queue));

            // It's not enough that the old queue has no consumers. They may be reconnecting or
            // polling, or it may be a delay queue that feeds another one.
            let have_consumers_moved = consumed_in_new.contains(&queue.names())
                && consumers(queue) <= usize::from(has_shovel);
            let may_move = have_consumers_moved || !old.has_clients();

            match (has_shovel, may_move) {
                (false, true) => selection.start.push(queue),
                (false, false) => {}
                (true, false) if !depends_on_shovel(queue) => selection.stop.push(queue),
                (true, _) => selection.keep.push(queue),
            }
        }
        selection
    }
}

pub(super) fn consumers(queue: &Queue) -> usize {
    queue.counts.map_or(0, |counts| counts.consumers)
}

/// Whether stopping this queue's shovel would lose messages. RabbitMQ deletes an auto-delete queue
/// when its last consumer leaves.
pub(super) fn depends_on_shovel(queue: &Queue) -> bool {
    queue.auto_delete && consumers(queue) == 1 && queue.messages() != Some(0)
}
