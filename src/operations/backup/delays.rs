//! Protects messages that expire from one queue into another.
//!
//! They come due while the brokers are stopped or the backup sits on the shelf, and leave their
//! queue the moment it starts. To avoid losing them, their virtual hosts are held back while the
//! brokers boot, and the target queues are started first. See `mqctl_holds.erl`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::manifest::Manifest;
use super::mount::ASSUMED_RATE;
use crate::engine::{Step, Verb};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::backup::{self, HeldVhost, StartOrder, StartStage};
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::delays::{DelayFlow, Unit};
use crate::rabbitmq::queues::QueueType;
use crate::text::plurals::named;

/// A backup is assumed to take at least this many seconds.
const MIN_BACKUP: u64 = 3600;

fn flows(manifest: &Manifest) -> Vec<DelayFlow<'_>> {
    DelayFlow::find(&manifest.queues, &manifest.queues, &manifest.routes)
}

/// The flows that would be active during a rolling backup, between queues that are copied at
/// different times. A message that moves in between would end up in both copies or in neither.
pub(super) fn between_copies(manifest: &Manifest) -> Vec<DelayFlow<'_>> {
    let duration = 1000 * (MIN_BACKUP + manifest.bytes() / ASSUMED_RATE);

    // In a queue with consumers, a TTL is a safety net rather than a delay.
    let mut flows = flows(manifest);
    flows.retain(|DelayFlow { source, target }| {
        source.consumers == 0
            && source.is_due_at(source.counted_at.saturating_add(duration))
            && manifest.deciding_copy(source) != manifest.deciding_copy(target)
    });
    flows
}

/// The loss that can't be prevented when restoring this backup.
pub(super) fn warning(manifest: &Manifest) -> Option<String> {
    let flows = flows(manifest);
    let sources: BTreeSet<_> =
        flows.iter().filter(|flow| flow.can_drop()).map(|flow| &flow.source.id).collect();
    if sources.is_empty() {
        return None;
    }

    let names: Vec<String> = sources.iter().map(ToString::to_string).collect();
    let limit = if Holds::new(manifest).is_empty() {
        "These brokers can't boot without their virtual hosts, so mqctl can't prevent that"
    } else {
        "mqctl starts the targets first, which may not be enough if the routes form a cycle"
    };
    Some(format!(
        "these queues use at-most-once dead-lettering, so a restore drops their expired messages \
         if the target queue isn't running yet: {}. {limit}",
        named(&names)
    ))
}

/// The virtual hosts where startup order determines whether dead letters arrive.
pub(crate) struct Holds<'a> {
    manifest: &'a Manifest,
    vhosts: BTreeMap<&'a String, Vec<DelayFlow<'a>>>,
}

impl<'a> Holds<'a> {
    pub(crate) fn new(manifest: &'a Manifest) -> Self {
        let mut vhosts = BTreeMap::<_, Vec<_>>::new();
        for flow in flows(manifest).into_iter().filter(DelayFlow::depends_on_order) {
            vhosts.entry(&flow.source.id.vhost).or_default().push(flow);
        }

        vhosts.retain(|vhost, flows| {
            flows.iter().any(DelayFlow::can_drop)
                && manifest.copies.iter().all(|copy| copy.vhost_dirs.contains_key(*vhost))
        });
        Self { manifest, vhosts }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.vhosts.is_empty()
    }

    pub(super) fn vhosts(&self) -> Vec<String> {
        self.vhosts.keys().map(|&name| name.clone()).collect()
    }

    /// The held virtual hosts' directories in this broker's message store.
    pub(super) fn dirs(&self, index: usize) -> Vec<&'a str> {
        let dirs = &self.manifest.copies[index].vhost_dirs;
        self.vhosts.keys().map(|vhost| dirs[*vhost].as_str()).collect()
    }

    /// Stops the sources before their targets, and holds the virtual hosts at the next boot.
    pub(super) fn hold(&self, target: &Target) -> Option<Op> {
        self.op(backup::hold_vhosts, target)
    }

    pub(super) fn release(&self, target: &Target) -> Option<Op> {
        self.op(backup::release_vhosts, target)
    }

    /// Releases the holds on restored brokers. Clients are kept out so that new messages can't mask
    /// lost ones, until the counting step calls [`Self::admit_clients`].
    pub(crate) fn release_step(&self, target: &Target) -> Option<Step> {
        let release = self.release(target)?;

        let mut step = start_step();
        step.detail += "; clients wait until the messages are counted";
        for pod in self.manifest.pods() {
            step = step.repeat(backup::disconnect_clients().op(target, &pod));
        }
        Some(step.repeat(release))
    }

    pub(crate) fn admit_clients(&self, target: &Target) -> Vec<Op> {
        let start = backup::start_broker(Duration::ZERO);
        let pods = if self.is_empty() { Vec::new() } else { self.manifest.pods() };
        pods.iter().map(|pod| start.op(target, pod)).collect()
    }

    fn op(&self, call: fn(&StartOrder<'_>) -> Call, target: &Target) -> Option<Op> {
        Some(call(&self.order()?).op(target, &self.manifest.newest().pod))
    }

    /// `None` if no virtual host is held.
    pub(super) fn order(&self) -> Option<StartOrder<'_>> {
        let vhosts =
            self.vhosts.iter().map(|(name, flows)| HeldVhost { name, stages: stages(flows) });
        let brokers = self.manifest.copies.iter().map(|copy| copy.node.as_str());
        let order = StartOrder { vhosts: vhosts.collect(), brokers: brokers.collect() };

        (!self.is_empty()).then_some(order)
    }
}

/// The step for [`Holds::release`], without its actions.
pub(super) fn start_step() -> Step {
    Step::changes(Verb::START, "the delay queues", "after their dead-letter targets")
}

/// Starts anything an interrupted backup left on hold. The correct order is no longer known, so
/// quorum queues start first.
pub(super) fn release_any(target: &Target, pod: &str) -> Op {
    backup::release_vhosts(&StartOrder::default()).op(target, pod)
}

/// Orders the units of one virtual host so that each starts after its targets. A cycle is broken
/// where the fewest messages are at risk.
fn stages<'a>(flows: &[DelayFlow<'a>]) -> Vec<StartStage<'a>> {
    // A quorum queue that only receives dead letters starts before the first stage.
    let classic = flows.iter().map(|flow| flow.target).filter(|it| it.kind == QueueType::Classic);
    let queues = flows.iter().map(|flow| flow.source).chain(classic);
    let mut waiting: BTreeSet<Unit<'_>> = queues.filter_map(Unit::containing).collect();

    let mut stages = Vec::new();
    while !waiting.is_empty() {
        let mut risks: BTreeMap<_, u64> = waiting.iter().map(|unit| (*unit, 0)).collect();
        for DelayFlow { source, target } in flows {
            if Unit::containing(target).is_some_and(|unit| waiting.contains(&unit))
                && let Some(risk) = Unit::containing(source).and_then(|unit| risks.get_mut(&unit))
            {
                let messages = if source.is_at_most_once { source.messages } else { 0 };
                *risk = risk.saturating_add(1 + messages);
            }
        }

        let mut next: Vec<_> = risks.iter().filter(|(_, risk)| **risk == 0).collect();
        if next.is_empty() {
            next.extend(risks.iter().min_by_key(|(_, risk)| **risk));
        }

        let (mut queues, mut brokers) = (Vec::new(), Vec::new());
        for (unit, _) in next {
            waiting.remove(unit);
            match unit {
                Unit::QuorumQueue(name) => queues.push(*name),
                Unit::Broker(name) => brokers.push(*name),
            }
        }
        stages.push(StartStage { queues, brokers });
    }
    stages
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::rabbitmq::message_counts::CountedQueue;

    fn queue(name: &str, broker: Option<&str>, messages: u64) -> CountedQueue {
        let kind = if broker.is_some() { "classic" } else { "quorum" };
        let queue = json!({
            "vhost": "/", "name": name, "type": kind, "members": Vec::from_iter(broker),
            "messages": messages, "transient": 0, "unacked": 0, "consumers": 0,
            "isTemporary": false, "hasRetention": false, "countedAt": 0, "isAtMostOnce": true,
        });
        serde_json::from_value(queue).unwrap()
    }

    fn order(chain: &[CountedQueue]) -> Value {
        let flows: Vec<_> =
            chain.windows(2).map(|pair| DelayFlow { source: &pair[0], target: &pair[1] }).collect();
        json!(stages(&flows))
    }

    #[test]
    fn starts_a_chain_from_its_end() {
        let chain = [queue("a", Some("one"), 5), queue("b", None, 5), queue("c", Some("two"), 0)];
        let expected = json!([
            {"queues": [], "brokers": ["two"]},
            {"queues": ["b"], "brokers": []},
            {"queues": [], "brokers": ["one"]},
        ]);
        assert_eq!(order(&chain), expected);
    }

    #[test]
    fn breaks_a_cycle_where_the_fewest_messages_are_at_risk() {
        let cycle = |there, back| {
            [
                queue("a", Some("one"), there),
                queue("b", Some("two"), back),
                queue("c", Some("one"), 0),
            ]
        };
        assert_eq!(order(&cycle(600, 5))[0]["brokers"], json!(["two"]));
        assert_eq!(order(&cycle(5, 600))[0]["brokers"], json!(["one"]));
    }
}
