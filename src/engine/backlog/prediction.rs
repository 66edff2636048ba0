//! Works out which waiting messages an outage would lose.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::profile::exemptions::ExpendableQueues;
use crate::rabbitmq::backlog::{Backlog, UnreplicatedQueues};
use crate::rabbitmq::broker::Answer;
use crate::rabbitmq::delays::DelayFlow;
use crate::rabbitmq::message_counts::MessageCounts;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::QueueName;
use crate::text::printable::one_line;

/// Which brokers stop, how, and for how long.
pub(super) struct Outage<'a> {
    pub(super) stopped: Vec<String>,
    /// The others count as down already, so that nothing keeps them from being repaired.
    pub(super) ready: Vec<String>,
    /// Only one broker is down at a time.
    pub(super) is_rolling: bool,
    /// How long a queue without replicas is down.
    pub(super) downtime: Duration,
    /// The time until the last broker is back.
    pub(super) duration: Duration,
    /// The virtual hosts whose delay queues only start after their targets.
    pub(super) held_vhosts: &'a [String],
    pub(super) expendable: &'a ExpendableQueues,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Transient,
    /// Transient, and with a consumer.
    InFlight,
    /// They come due while their dead-letter target may be down.
    Delayed,
}

/// One queue's messages that are at risk.
#[derive(Clone, Debug)]
pub(super) struct Risk {
    pub(super) queue: QueueName,
    pub(super) cause: Cause,
    pub(super) messages: u64,
    /// It comes true when one of these stops.
    pub(super) pods: Vec<String>,
    pub(super) needs_consent: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Prediction {
    pub(super) risks: Vec<Risk>,
    /// What `expires` may delete along with its queue. No pattern waives that.
    pub(super) expiring: Option<String>,
    /// Why the messages couldn't be counted.
    pub(super) unknown: Option<String>,
    pub(super) needs_consent_to_unknown: bool,
    pub(super) can_drop_rejected: bool,
    /// The ready pods whose broker didn't respond.
    pub(super) silent: Vec<String>,
    pub(in crate::engine) unreplicated: Option<UnreplicatedQueues>,
    /// The delay queues that send all their messages to one queue, and that queue.
    pub(in crate::engine) delay_targets: BTreeMap<QueueName, QueueName>,
}

impl Prediction {
    pub(super) fn new(answer: Answer<Backlog>, outage: &Outage<'_>) -> Self {
        let backlog = match answer {
            Ok(backlog) => backlog,
            Err(reason) => {
                return Self {
                    unknown: Some(one_line(&reason)),
                    needs_consent_to_unknown: !outage.expendable.contains_all(),
                    ..Self::default()
                };
            }
        };

        Self {
            risks: [transient(&backlog, outage), delayed(&backlog, outage)].concat(),
            expiring: expiring(&backlog, outage),
            can_drop_rejected: backlog.can_drop_rejected,
            silent: outage.ready.iter().filter(|pod| !backlog.covers(pod)).cloned().collect(),
            delay_targets: delay_targets(&backlog),
            unreplicated: backlog.unreplicated,
            ..Self::default()
        }
    }

    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.risks.is_empty() && self.expiring.is_none() && self.unknown.is_none()
    }

    /// Returns the prediction for a plan that goes ahead regardless.
    pub(super) fn accepted(mut self) -> Self {
        for risk in &mut self.risks {
            risk.needs_consent = false;
        }
        Self { needs_consent_to_unknown: false, expiring: None, ..self }
    }
}

impl Outage<'_> {
    /// The pods that the outage stops, out of these brokers.
    fn stopped_among<'b>(&self, brokers: impl IntoIterator<Item = &'b String>) -> Vec<String> {
        let pods = brokers.into_iter().map(|broker| pod_of(broker));
        pods.filter(|pod| self.stopped.contains(pod)).collect()
    }

    fn leaves_a_mirror(&self, mirrors: &[String]) -> bool {
        mirrors.iter().any(|broker| self.is_rolling || !self.stopped.contains(&pod_of(broker)))
    }

    fn is_any_ready(&self, pods: &[String]) -> bool {
        pods.iter().any(|pod| self.ready.contains(pod))
    }

    fn risk(&self, queue: &QueueName, cause: Cause, messages: u64, pods: Vec<String>) -> Risk {
        let needs_consent = cause != Cause::InFlight
            && self.is_any_ready(&pods)
            && !self.expendable.contains(queue);
        Risk { queue: queue.clone(), cause, messages, pods, needs_consent }
    }
}

fn transient(backlog: &Backlog, outage: &Outage<'_>) -> Vec<Risk> {
    let mut risks = Vec::new();
    for found in &backlog.transient {
        let pods = outage.stopped_among([&found.broker]);
        if !pods.is_empty() && !outage.leaves_a_mirror(&found.mirrors) {
            let cause = if found.is_waiting { Cause::Transient } else { Cause::InFlight };
            risks.push(outage.risk(&found.queue, cause, found.messages, pods));
        }
    }
    risks
}

fn delayed(backlog: &Backlog, outage: &Outage<'_>) -> Vec<Risk> {
    let mut pods_by_source = BTreeMap::<_, (u64, Vec<String>)>::new();
    for flow in backlog.delay_flows() {
        let pods = interrupting(flow, backlog, outage);
        let messages = flow.source.persistent();
        if messages > 0 && !pods.is_empty() {
            pods_by_source.entry(&flow.source.id).or_insert((messages, Vec::new())).1.extend(pods);
        }
    }

    let risk = |(queue, (messages, pods))| outage.risk(queue, Cause::Delayed, messages, pods);
    pods_by_source.into_iter().map(risk).collect()
}

/// The pods whose stop makes this flow drop messages.
fn interrupting(flow: DelayFlow<'_>, backlog: &Backlog, outage: &Outage<'_>) -> Vec<String> {
    let DelayFlow { source, target } = flow;
    if !source.is_at_most_once {
        return Vec::new();
    }

    // What isn't durable stays away until a client declares it again, so any delay is too short.
    let stops_all_at_once = (!outage.is_rolling || backlog.brokers.len() == 1)
        && outage.stopped_among(&backlog.brokers).len() == backlog.brokers.len();
    let mut timed = backlog.timed.iter();
    if stops_all_at_once && timed.any(|it| it.queue.id == source.id && it.has_transient_exchange) {
        return outage.stopped.clone();
    }

    let mut targets = backlog.targets.iter();
    if targets.any(|it| it.queue.id == target.id && outage.leaves_a_mirror(&it.mirrors)) {
        return Vec::new();
    }

    let duration = u64::try_from(outage.duration.as_millis()).unwrap_or(u64::MAX);
    let is_due = source.is_due_at(source.counted_at.saturating_add(duration));
    let is_held = outage.held_vhosts.contains(&source.id.vhost);
    if target.is_temporary || (flow.can_drop() && is_due && !is_held) {
        return outage.stopped_among(&target.members);
    }
    Vec::new()
}

/// The countdown keeps running while a queue is down, and RabbitMQ then deletes it as it starts.
fn expiring(backlog: &Backlog, outage: &Outage<'_>) -> Option<String> {
    // A quorum queue with a majority keeps its consumers, and so does a queue that they keep empty.
    let interrupted = backlog.timed.iter().filter(|it| {
        let keeps_running = outage.is_rolling && it.queue.members.len() >= 3;
        let has_backlog = it.is_waiting || outage.downtime == Duration::MAX;
        has_backlog
            && !keeps_running
            && outage.is_any_ready(&outage.stopped_among(&it.queue.members))
    });
    MessageCounts::expiring(interrupted.map(|it| &it.queue), &backlog.version, outage.downtime)
}

fn delay_targets(backlog: &Backlog) -> BTreeMap<QueueName, QueueName> {
    let has_one_target = |flow: &DelayFlow<'_>| {
        let route = flow.source.route.as_ref().and_then(|id| backlog.routes.get(id));
        route.is_some_and(|route| route.is_certain && route.targets.len() == 1)
    };
    let flows = backlog.delay_flows().into_iter().filter(has_one_target);
    flows.map(|flow| (flow.source.id.clone(), flow.target.id.clone())).collect()
}
