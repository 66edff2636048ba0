//! Durable classic queues on different brokers. Compares the announced loss of a recovery with the actual one.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::amqp::{Broker, Kind, messages, queue};
use crate::environment::OLD;
use crate::killed;
use crate::objects;
use crate::world::World;

/// The number of messages in the queue of each broker. The numbers differ.
const MESSAGES: [usize; 3] = [11, 12, 13];

/// A classic queue, whose messages are on a single volume.
struct Queue {
    home: String,
    name: String,
    messages: usize,
}

/// All classic queues of a cluster, at least one on each broker.
pub(crate) struct Homes(Vec<Queue>);

impl Homes {
    /// Declares and fills a queue on each broker, in addition to the usual test queue.
    #[track_caller]
    pub(crate) fn filled(world: &World, password: &str) -> Self {
        // 4.3 spreads queues over the nodes by itself; 3.10 knows no such argument of classic queues, and needs none.
        let here = if world.profile["image"]["tag"] == OLD { None } else { Some("client-local") };
        let mut counts = BTreeMap::from([(queue(Kind::Classic), killed::MESSAGES)]);
        for (pod, count) in world.pods().into_iter().zip(MESSAGES) {
            let name = format!("e2e.of.{pod}");
            Broker::of(&world.namespace, pod, password).fill(&name, Kind::Classic, count, here);
            counts.insert(name, count);
        }
        let list = world.namespace.shell(world.pod(0), "rabbitmqctl -q list_queues name pid");
        let queue = |(name, messages): (String, usize)| Queue { home: home(&list, &name), name, messages };
        let homes = Self(counts.into_iter().map(queue).collect());
        assert!(world.pods().iter().all(|pod| homes.0.iter().any(|queue| queue.home == *pod)), "each has one: {list}");
        homes
    }

    /// Returns the number of messages in the queues of all other brokers.
    pub(crate) fn messages_without(&self, pod: &str) -> usize {
        self.0.iter().filter(|queue| queue.home != pod).map(|queue| queue.messages).sum()
    }

    /// Checks that the queues of these brokers have no messages, and that all others are complete. Mnesia deletes the
    /// queues of a forgotten broker; Khepri keeps them, but empty.
    #[track_caller]
    pub(crate) fn assert_lost(&self, world: &World, password: &str, homes: &BTreeSet<String>) {
        let (lost, kept): (Vec<&Queue>, Vec<&Queue>) = self.0.iter().partition(|queue| homes.contains(&queue.home));
        let mut expected: BTreeMap<String, usize> =
            kept.iter().map(|queue| (queue.name.clone(), queue.messages)).collect();
        if world.is_on_khepri() {
            expected.extend(lost.iter().map(|queue| (queue.name.clone(), 0)));
        } else {
            objects::without_queues(world, &lost.iter().map(|queue| queue.name.as_str()).collect::<Vec<_>>());
        }
        assert_eq!(counted(world), expected, "the queues of {homes:?}, and no others, have lost their messages");
        let broker = Broker::of(&world.namespace, world.pod(0), password);
        for queue in kept {
            assert_eq!(broker.empty(&queue.name), messages(Kind::Classic, queue.messages), "{}", queue.name);
        }
    }
}

/// Finds the broker in a line with the name of the queue, a tab, and the name of the broker.
#[track_caller]
fn home(list: &str, name: &str) -> String {
    let mut rows = list.lines().filter_map(|line| line.split_once('\t'));
    let process = rows.find(|(queue, _)| *queue == name).and_then(|(_, process)| process.strip_prefix("<rabbit@"));
    let pod = process.and_then(|process| process.split('.').next());
    pod.unwrap_or_else(|| panic!("where is {name}: {list}")).to_owned()
}

/// The loss that mqctl announces before it asks for confirmation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Stated {
    /// The brokers whose classic queues are lost.
    pub(crate) homes: BTreeSet<String>,
    /// Whether declarations that only these brokers had are lost, too.
    pub(crate) more: bool,
}

/// Reads the loss from the recommended strategy.
#[track_caller]
pub(crate) fn stated(page: &str) -> Stated {
    let row = page.lines().find(|line| line.trim_end().ends_with("recommended"));
    let row = row.unwrap_or_else(|| panic!("nothing is recommended:\n{page}"));
    let (_, rest) = row.split_once("classic queues of ").unwrap_or_else(|| panic!("of no queues is said: {row}"));
    let words = rest.split([' ', ',']).filter(|word| !word.is_empty());
    let homes = words.take_while(|word| word.starts_with("mq-")).map(str::to_owned).collect();
    Stated { homes, more: rest.contains("what only they knew") }
}

/// Returns the number of messages in each classic queue.
#[track_caller]
fn counted(world: &World) -> BTreeMap<String, usize> {
    let list = "rabbitmqctl -q list_queues name type messages --formatter json";
    let said = world.namespace.shell(world.pod(0), list);
    let list: Vec<Value> = serde_json::from_str(&said).unwrap_or_else(|e| panic!("no list ({e}): {said}"));
    let classic = list.iter().filter(|queue| queue["type"].as_str().is_some_and(|kind| kind.contains("classic")));
    let one =
        |queue: &Value| Some((queue["name"].as_str()?.to_owned(), usize::try_from(queue["messages"].as_u64()?).ok()?));
    classic.map(|queue| one(queue).unwrap_or_else(|| panic!("not counted: {said}"))).collect()
}
