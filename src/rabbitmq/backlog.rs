//! The messages that may not outlast a broker's stop.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use serde::Deserialize;
use serde_json::json;

use super::broker::{self, Answer, Call, Function};
use super::delays::DelayFlow;
use super::message_counts::{CountedQueue, Route};
use super::pod_of;
use super::queues::QueueName;
use crate::kube::target::Target;
use crate::kube::tools::Tools;

/// Exclusive and auto-delete queues are left out, and so are those that don't respond.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Backlog {
    /// The brokers whose queues were counted.
    pub(crate) brokers: Vec<String>,
    pub(crate) version: String,
    pub(crate) transient: Vec<TransientMessages>,
    /// The queues that have messages, and either a TTL or `expires`.
    pub(crate) timed: Vec<TimedQueue>,
    /// The queues that receive their dead letters, without counts.
    pub(crate) targets: Vec<DeadLetterTarget>,
    pub(crate) routes: BTreeMap<String, Route>,
    /// Some queue dead-letters at most once.
    pub(crate) can_drop_rejected: bool,
    /// `None` if no broker responded.
    pub(crate) unreplicated: Option<UnreplicatedQueues>,
}

/// The queues that are unavailable while one broker is down.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct UnreplicatedQueues {
    pub(crate) count: usize,
    /// The first few.
    pub(crate) names: Vec<QueueName>,
}

/// The messages in a classic queue that aren't persistent, or all of them if it isn't durable.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TransientMessages {
    pub(crate) queue: QueueName,
    pub(crate) broker: String,
    /// The brokers with a synchronized mirror.
    pub(crate) mirrors: Vec<String>,
    pub(crate) messages: u64,
    /// If not, consumers are working on all of them.
    pub(crate) is_waiting: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimedQueue {
    #[serde(flatten)]
    pub(crate) queue: CountedQueue,
    pub(crate) is_waiting: bool,
    /// Its dead-letter exchange is gone once all brokers have been down together.
    #[serde(default)]
    pub(crate) has_transient_exchange: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct DeadLetterTarget {
    #[serde(flatten)]
    pub(crate) queue: CountedQueue,
    /// The brokers with a synchronized mirror.
    pub(crate) mirrors: Vec<String>,
}

impl Backlog {
    /// Counts the queues on these pods, giving consumers up to `patience` to catch up. That takes
    /// one call, unless the brokers have lost touch. A broker that is down is left out. If none
    /// answers for another reason, such as a denied or stalled request, the answer is unknown.
    ///
    /// # Errors
    /// kubectl can't be started, or the user interrupted mqctl.
    pub(crate) fn fetch(
        tools: &Tools,
        target: &Target,
        pods: &[String],
        patience: Duration,
    ) -> Result<Answer<Self>> {
        let call: Call<Self> = Function::ReadBacklog
            .with(json!({"seconds": patience.as_secs()}))
            .within(Duration::from_secs(60));

        let mut backlog = Self::default();
        let mut failure = None;
        for pod in pods {
            if backlog.covers(pod) {
                continue;
            }

            let reply = tools.run(&call.on(target, pod))?;
            tools.stop_if_interrupted()?;
            match call.read(&reply) {
                Ok(part) => backlog.add(part),
                Err(_) if broker::is_down(&reply) => {}
                Err(reason) => failure = Some(reason),
            }
        }

        Ok(match failure {
            Some(reason) if backlog.brokers.is_empty() => Err(reason),
            _ => Ok(backlog),
        })
    }

    pub(crate) fn covers(&self, pod: &str) -> bool {
        self.brokers.iter().any(|broker| pod_of(broker) == pod)
    }

    /// The flows out of the queues that consumers don't keep empty.
    pub(crate) fn delay_flows(&self) -> Vec<DelayFlow<'_>> {
        let sources = self.timed.iter().filter(|it| it.is_waiting).map(|it| &it.queue);
        DelayFlow::find(sources, self.targets.iter().map(|it| &it.queue), &self.routes)
    }

    fn add(&mut self, part: Self) {
        let is_new = |queue: &TransientMessages| !self.brokers.contains(&queue.broker);
        self.transient.extend(part.transient.into_iter().filter(is_new).collect::<Vec<_>>());
        self.brokers.extend(part.brokers);
        self.version = part.version;
        self.timed.extend(part.timed);
        self.targets.extend(part.targets);
        self.routes.extend(part.routes);
        self.can_drop_rejected |= part.can_drop_rejected;
        self.unreplicated = part.unreplicated;
    }
}
