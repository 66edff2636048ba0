//! The losses that a plan announces.

use crate::rabbitmq::contents::{Contents, DurableQueue};
use crate::rabbitmq::queues::QueueName;

/// Data that a step tells the user it may remove. The comparison reports anything else that goes
/// missing, so a step must not declare more than its text says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// All of the release's volumes, virtual hosts, queues and messages.
    Everything,
    /// The volume claim with this name. The queues on it have to be announced separately.
    Claim(String),
    /// Whatever exists only on this pod's broker: its classic queues, or all of its data if it
    /// forms its own cluster.
    Broker(String),
    /// One virtual host's classic queues on this pod's broker.
    VhostOnBroker { vhost: String, pod: String },
    /// A virtual host and its queues.
    Vhost(String),
    /// Any queue and its messages.
    AnyQueue,
    /// A queue and its messages.
    Queue(QueueName),
    /// A queue's messages, but not the queue itself.
    MessagesOf(QueueName),
    /// The messages in quorum queues and streams, but not the queues themselves.
    ReplicatedMessages,
}

impl Loss {
    /// Whether the broker keeps the rest of the data on its volume.
    pub(crate) fn keeps_volume(&self) -> bool {
        !matches!(self, Self::Everything | Self::Claim(_) | Self::Broker(_))
    }
}

/// The combined losses of a plan's steps.
pub(super) struct Announced<'a>(pub(super) Vec<&'a Loss>);

impl Announced<'_> {
    pub(super) fn has(&self, loss: &Loss) -> bool {
        self.0.contains(&loss)
    }

    /// Whether the plan discards the data of every broker in this cluster.
    pub(super) fn covers_cluster(&self, contents: &Contents) -> bool {
        contents.pods.iter().all(|pod| self.has(&Loss::Broker(pod.clone())))
    }

    pub(super) fn covers_queue(&self, name: &QueueName, queue: &DurableQueue) -> bool {
        let is_on = |pod: &String| queue.traits.only_pod().as_ref() == Some(pod);

        self.0.iter().any(|loss| match loss {
            Loss::Everything | Loss::AnyQueue => true,
            Loss::Broker(pod) => is_on(pod),
            Loss::VhostOnBroker { vhost, pod } => *vhost == name.vhost && is_on(pod),
            Loss::Vhost(vhost) => *vhost == name.vhost,
            Loss::Queue(announced) => announced == name,
            Loss::Claim(_) | Loss::MessagesOf(_) | Loss::ReplicatedMessages => false,
        })
    }

    pub(super) fn covers_messages(&self, name: &QueueName, queue: &DurableQueue) -> bool {
        let is_replicated = queue.traits.only_pod().is_none();
        self.has(&Loss::MessagesOf(name.clone()))
            || (is_replicated && self.has(&Loss::ReplicatedMessages))
    }
}
