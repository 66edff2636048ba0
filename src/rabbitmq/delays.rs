//! Messages that expire from one queue into another.

use std::collections::BTreeMap;

use super::message_counts::{CountedQueue, Route};
use super::queues::{QueueName, QueueType};

/// A queue with messages that expire, and one of the queues that receive them.
#[derive(Clone, Copy)]
pub(crate) struct DelayFlow<'a> {
    pub(crate) source: &'a CountedQueue,
    pub(crate) target: &'a CountedQueue,
}

/// Something that can be started on its own. All classic queues on a broker start together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unit<'a> {
    QuorumQueue(&'a str),
    Broker(&'a str),
}

impl<'a> Unit<'a> {
    /// Streams start with their broker, even in a virtual host that is held.
    pub(crate) fn containing(queue: &'a CountedQueue) -> Option<Self> {
        match queue.kind {
            QueueType::Classic => queue.members.first().map(|broker| Self::Broker(broker)),
            QueueType::Quorum => Some(Self::QuorumQueue(&queue.id.name)),
            QueueType::Stream | QueueType::Other => None,
        }
    }
}

impl<'a> DelayFlow<'a> {
    pub(crate) fn find(
        sources: impl IntoIterator<Item = &'a CountedQueue>,
        targets: impl IntoIterator<Item = &'a CountedQueue>,
        routes: &BTreeMap<String, Route>,
    ) -> Vec<Self> {
        let targets: BTreeMap<_, _> = targets.into_iter().map(|queue| (&queue.id, queue)).collect();

        let mut flows = Vec::new();
        for source in sources {
            let is_drained = source.messages == 0 && source.consumers > 0;
            if source.is_temporary || is_drained || !source.is_due_at(u64::MAX) {
                continue;
            }

            let Some(route) = source.route.as_ref().and_then(|id| routes.get(id)) else {
                continue;
            };
            for name in &route.targets {
                let id = QueueName { vhost: route.vhost.clone(), name: name.clone() };
                flows.extend(targets.get(&id).map(|target| Self { source, target }));
            }
        }
        flows
    }

    pub(crate) fn depends_on_order(&self) -> bool {
        Unit::containing(self.source) != Unit::containing(self.target)
    }

    /// Whether the source can run while the target doesn't, and drops its dead letters then.
    pub(crate) fn can_drop(&self) -> bool {
        self.source.is_at_most_once && self.depends_on_order()
    }
}
