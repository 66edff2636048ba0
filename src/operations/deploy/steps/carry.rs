//! Carries the classic queues of the brokers that a scale-down removes to the remaining ones.

use std::collections::BTreeMap;

use anyhow::Result;

use crate::context::Context;
use crate::diagnosis::health::recreation::unfinished_recreation;
use crate::diagnosis::health::to_failure;
use crate::engine::Step;
use crate::error::Failure;
use crate::live::Live;
use crate::operations::recreation::{obstacles, step, unfinished};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, QueueName, QueueType};
use crate::rabbitmq::recreation::{Cause, Change, Inspection, Origin, Request};

#[derive(Default)]
pub(crate) struct Carrying {
    /// The broker that each queue goes to.
    destinations: BTreeMap<QueueName, String>,
    inspection: Inspection,
    /// The queues that can't be carried whatever the user does, each with the reason.
    pub(super) lost: BTreeMap<QueueName, &'static str>,
}

impl Carrying {
    /// `staying` are the remaining pods.
    ///
    /// # Errors
    /// A queue can't be carried until the user has done something about it.
    pub(crate) fn fetch(
        context: &Context,
        live: &Live,
        cluster: &ClusterQueues,
        staying: &[String],
    ) -> Result<Self> {
        let profile = &live.release().profile.name;
        let mut destinations = spread(cluster, staying, |_| true);
        let inspect =
            |destinations: &_| step::inspect(context, live, &staying[0], &requests(destinations));
        let mut inspection = inspect(&destinations)?;

        if let Some(left) = inspection.unfinished.as_ref().filter(|it| it.origin == Origin::Sync) {
            let failure = to_failure(&unfinished_recreation(left, profile));
            return Err(Failure { unchanged: true, ..failure }.into());
        }

        let lost: BTreeMap<QueueName, &str> = inspection
            .obstacles
            .iter()
            .filter_map(|it| Some((it.queue.clone()?, incurable(it.cause)?)))
            .collect();
        if !lost.is_empty() {
            destinations = spread(cluster, staying, |queue| !lost.contains_key(queue));
            inspection = inspect(&destinations)?;
        }
        if !inspection.obstacles.is_empty() {
            let headline = "cannot move all classic queues to the remaining brokers";
            let refusal = obstacles::refusal(headline, &inspection.obstacles, profile);
            return Err(Failure { unchanged: true, ..refusal }.into());
        }
        Ok(Self { destinations, inspection, lost })
    }

    pub(super) fn moves_queues(&self) -> bool {
        !self.inspection.queues.is_empty()
    }

    /// Finishes what an interrupted scale-down began.
    pub(super) fn finish_step(&self, live: &Live) -> Option<Step> {
        let left = self.inspection.unfinished.as_ref()?;
        let mut step = unfinished::finish(live, left, requests(&self.destinations));
        step.carries = self.pods();
        Some(step)
    }

    pub(super) fn step(&self, live: &Live) -> Option<Step> {
        if !self.moves_queues() {
            return None;
        }

        let describe = |queue: &QueueName| {
            self.destinations.get(queue).map(|it| format!("to {}", pod_of(it))).unwrap_or_default()
        };
        let requests = requests(&self.destinations);
        let mut step =
            step::recreate(live, Origin::ScaleDown, requests, &self.inspection, describe);
        step.carries = self.pods();
        Some(step)
    }

    fn pods(&self) -> Vec<(QueueName, String)> {
        self.destinations.iter().map(|(queue, broker)| (queue.clone(), pod_of(broker))).collect()
    }
}

fn incurable(cause: Cause) -> Option<&'static str> {
    match cause {
        Cause::AutoDelete => Some("auto-delete, so it goes with its consumers"),
        Cause::OldVersion => Some("mqctl can't move messages on RabbitMQ 3.8"),
        _ => None,
    }
}

fn requests(destinations: &BTreeMap<QueueName, String>) -> Vec<Request> {
    let request = |(queue, broker): (&QueueName, &String)| Request {
        queue: queue.clone(),
        change: Change::Move { broker: broker.clone() },
    };
    destinations.iter().map(request).collect()
}

/// Gives each classic queue of a leaving broker to the remaining one that has the fewest.
fn spread(
    cluster: &ClusterQueues,
    staying: &[String],
    can_move: impl Fn(&QueueName) -> bool,
) -> BTreeMap<QueueName, String> {
    let remaining = cluster.brokers.iter().filter(|broker| staying.contains(&pod_of(broker)));
    let mut loads: BTreeMap<&String, usize> = remaining.map(|broker| (broker, 0)).collect();

    let mut homeless = Vec::new();
    for queue in cluster.queues.iter().filter(|queue| queue.kind == QueueType::Classic) {
        match queue.members.first().and_then(|broker| loads.get_mut(broker)) {
            Some(load) => *load += 1,
            None => homeless.push(queue.id()),
        }
    }

    let mut destinations = BTreeMap::new();
    for queue in homeless.into_iter().filter(can_move) {
        if let Some((broker, load)) = loads.iter_mut().min_by_key(|(_, load)| **load) {
            *load += 1;
            destinations.insert(queue, (*broker).clone());
        }
    }
    destinations
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn evens_out_the_remaining_brokers() {
        let queue = |name: &str, ordinal: u32| {
            let members = [format!("rabbit@q-{ordinal}")];
            json!({"vhost": "/", "name": name, "type": "classic", "members": members, "online": members, "joining": []})
        };
        let brokers = ["rabbit@q-0", "rabbit@q-1", "rabbit@q-2"];
        let queues = [
            queue("a", 0),
            queue("b", 0),
            queue("c", 2),
            queue("d", 2),
            queue("e", 2),
            queue("f", 2),
        ];
        let cluster = json!({"brokers": brokers, "running": brokers, "silent": [], "stoppedVhosts": [], "queues": queues});

        let destinations = spread(
            &serde_json::from_value(cluster).unwrap(),
            &["q-0".into(), "q-1".into()],
            |_| true,
        );
        let pods: Vec<String> = destinations.values().map(|broker| pod_of(broker)).collect();
        assert_eq!(pods, ["q-1", "q-1", "q-0", "q-1"]);
    }
}
