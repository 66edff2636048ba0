//! An application that publishes numbered messages, and remembers each one that a broker has
//! confirmed. Their sizes vary, and some of them are delayed through a chain of dead-letter queues.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use futures_lite::StreamExt as _;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions,
    ConfirmSelectOptions, ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Confirmation, ExchangeKind};
use tokio::time::{sleep, timeout};

use crate::harness::amqp::Broker;
use crate::harness::environment::OLD;
use crate::harness::running::becomes;
use crate::harness::world::World;

/// The application has its own user so that it outlives a rotation. This also shows that users
/// survive a fault.
const USER: &str = "clerk";
const PASSWORD: &str = "clerk-password";
/// Messages reach their queues through this exchange, which shows that bindings survive too.
const EXCHANGE: &str = "ledger";
const QUORUM: &str = "quorum";
const STREAM: &str = "stream";
/// A message waits in `delay` for its own TTL, then in `retry` for the queue's TTL, and ends up in
/// `due`. Both hops are at-least-once, because RabbitMQ's default loses messages by design.
const DELAY: &str = "delay";
const RETRY: &str = "retry";
pub(crate) const DUE: &str = "due";

/// How long a publisher waits for a confirm during a fault before moving on to the next queue.
const HASTE: Duration = Duration::from_secs(3);
/// A healthy broker responds within this time, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);
/// RabbitMQ resends a dead letter if its target hasn't confirmed it within three minutes.
const REDELIVERY: Duration = Duration::from_secs(240);
/// The traffic moves on to the next broker after this time.
const VISIT: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_secs(1);

/// What a recovery loses.
#[derive(Debug, Default)]
pub(crate) struct Loss {
    /// The pods whose classic queues lose all their messages.
    pub(crate) classic_queues_of: BTreeSet<String>,
    /// Other queues that lose all their messages.
    pub(crate) emptied: BTreeSet<String>,
    /// Whether anything that was confirmed after the fault began may be lost, too.
    pub(crate) newest: bool,
    /// Whether messages published after the traffic started may be lost, as when restoring a
    /// backup. Earlier ones must arrive, even if they were still in flight.
    pub(crate) later_messages: bool,
    /// Whether all messages are lost, as in a rebuild.
    pub(crate) all_messages: bool,
}

/// What the brokers have confirmed. Messages and declarations are numbered in one sequence.
#[derive(Clone, Default)]
struct Book {
    last_number: u64,
    last_before_fault: u64,
    /// An announced loss never covers later messages, because mqctl had declared the release
    /// healthy by then.
    last_before_audit: u64,
    /// The messages that each queue must have.
    messages: BTreeMap<String, BTreeSet<u64>>,
    /// For each confirmed message, the highest number in use when its confirm arrived.
    last_at_confirm: BTreeMap<u64, u64>,
    /// The exchanges that must exist.
    exchanges: BTreeSet<u64>,
}

impl Book {
    fn confirm(&mut self, queue: &str, number: u64) {
        self.messages.entry(queue.to_owned()).or_default().insert(number);
        self.last_at_confirm.insert(number, self.last_number);
    }

    fn is_announced(&self, loss: &Loss, queue: &str, number: u64) -> bool {
        let is_covered = match queue {
            // A delayed message is written again at each hop, so any of them may be among the newest.
            DELAY => loss.newest || [DELAY, RETRY, DUE].iter().any(|it| loss.emptied.contains(*it)),
            _ => {
                loss.emptied.contains(queue)
                    || loss.classic_queues_of.iter().any(|home| queue == classic_queue(home))
                    || (loss.newest && number > self.last_before_fault)
            }
        };
        let is_later = loss.later_messages && number > self.last_before_fault;
        (is_covered || is_later || loss.all_messages) && number <= self.last_before_audit
    }

    /// A message must precede everything published after its confirm. Messages that two publishers
    /// sent concurrently may arrive in any order.
    fn is_in_order(&self, mut numbers: impl Iterator<Item = u64>) -> bool {
        let mut highest = 0;
        numbers.all(|number| {
            highest = highest.max(number);
            highest <= self.last_at_confirm[&number]
        })
    }
}

#[derive(Clone)]
pub(crate) struct Ledger {
    namespace: String,
    pods: Vec<&'static str>,
    /// Clients that would connect to these pods use another one.
    avoided: Vec<&'static str>,
    is_on_3_10: bool,
    book: Arc<Mutex<Book>>,
}

/// The channels of one connection, with confirms.
struct Client<'a> {
    channel: &'a Channel,
    /// On RabbitMQ 3 this is a second channel. mqctl's plans warn that a stream loses messages
    /// there if its publisher uses the same channel for other queues.
    stream_channel: &'a Channel,
    /// Whether a confirm is overdue. lapin attaches a returned message to whichever confirm it
    /// processes next, so from then on an unroutable message can look as if it had been accepted.
    is_behind: Cell<bool>,
}

impl<'a> Client<'a> {
    fn new(channel: &'a Channel, stream_channel: &'a Channel) -> Self {
        Self { channel, stream_channel, is_behind: Cell::new(false) }
    }
}

/// Publishes in the background until it is dropped.
pub(crate) struct Traffic {
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(std::thread::panicking() || matches!(ended, Some(Ok(()))), "the publisher crashed");
    }
}

impl Ledger {
    /// Creates the user, a quorum queue, a stream, the chain of delays, and a classic queue on each
    /// broker.
    pub(crate) fn open(world: &World) -> Self {
        Self::open_on(world, world.brokers())
    }

    /// `pods` may also name a workload, such as `deployment/mq`.
    pub(super) fn open_on(world: &World, pods: Vec<&'static str>) -> Self {
        let first = pods[0];
        let create_user = format!(
            "rabbitmqctl add_user {USER} {PASSWORD} && rabbitmqctl set_permissions {USER} '.*' '.*' '.*'"
        );
        world.namespace.shell(first, &create_user);

        let namespace = world.namespace.0.clone();
        let ledger = Self {
            namespace,
            pods,
            avoided: Vec::new(),
            is_on_3_10: world.has_version(OLD),
            book: Arc::default(),
        };
        let declared = ledger.through(first, async |Client { channel, .. }| {
            declare_exchange(channel, EXCHANGE, false).await?;
            ledger.declare_queue(channel, QUORUM, "quorum", FieldTable::default()).await?;
            ledger.declare_queue(channel, STREAM, "stream", FieldTable::default()).await?;

            let mut after_a_second = dead_lettering_to(DUE);
            after_a_second.insert("x-message-ttl".into(), AMQPValue::LongInt(1000));
            ledger.declare_queue(channel, DUE, "quorum", FieldTable::default()).await?;
            ledger.declare_queue(channel, RETRY, "quorum", after_a_second).await?;
            ledger.declare_queue(channel, DELAY, "quorum", dead_lettering_to(RETRY)).await
        });
        declared.expect("a new release declares queues");

        assert_eq!(ledger.declare_classic_queues(), [""; 0]);
        ledger
    }

    /// The same ledger, for the time while these brokers are missing.
    pub(crate) fn avoiding(&self, pods: &[&'static str]) -> Self {
        Self { avoided: pods.to_vec(), ..self.clone() }
    }

    /// A separate ledger with the same entries, for a copy of the release in this namespace.
    pub(super) fn copied_to(&self, namespace: &str) -> Self {
        let book = Arc::new(Mutex::new(self.book().clone()));
        Self { namespace: namespace.to_owned(), avoided: Vec::new(), book, ..self.clone() }
    }

    /// Seeds each queue with a message from before the fault, then publishes through each broker in
    /// turn.
    pub(crate) fn start_traffic(&self) -> Traffic {
        let confirmed =
            self.through(self.pods[0], async |client| self.publish_round(client, TIMEOUT).await);
        assert_eq!(
            confirmed.expect("the release is healthy").len(),
            self.queues().len(),
            "the release is healthy"
        );
        let last_number = self.book().last_number;
        self.book().last_before_fault = last_number;

        let is_over = Arc::new(AtomicBool::new(false));
        let (ledger, ends) = (self.clone(), Arc::clone(&is_over));
        let thread = std::thread::spawn(move || {
            for pod in ledger.pods.iter().cycle().take_while(|_| !ends.load(Ordering::SeqCst)) {
                if ledger.through(pod, async |client| ledger.visit(client, &ends).await).is_err() {
                    std::thread::sleep(HASTE);
                }
            }
        });
        Traffic { is_over, thread: Some(thread) }
    }

    /// Declares an exchange and publishes messages through this broker. Brokers that are down miss
    /// both.
    pub(super) fn write_through(&self, pod: &str) {
        let number = self.next_number();
        let written = self.through(pod, async |client| {
            declare_exchange(client.channel, &exchange(number), false).await?;
            self.publish_round(client, HASTE).await
        });

        written.expect("the remaining brokers serve clients");
        self.book().exchanges.insert(number);
    }

    /// Has a broker that was given up confirm messages for the same queues. Nobody expects those
    /// back, so they go into a book of their own.
    pub(super) fn write_to_another_cluster(&self, address: &str) {
        let book = Book { last_number: 1_000_000, ..Book::default() };
        let other = Self { book: Arc::new(Mutex::new(book)), ..self.clone() };

        let broker = Broker::at_address(address, PASSWORD).with_user(USER);
        let has_confirmed = || {
            let round = broker.try_channels(1, async |channels| {
                channels[0].confirm_select(ConfirmSelectOptions::default()).await?;
                let client = Client::new(&channels[0], &channels[0]);
                other.publish_round(&client, HASTE).await
            });
            round.is_ok_and(|confirmed| confirmed.contains_key(QUORUM))
        };
        assert!(becomes(REDELIVERY, has_confirmed), "the old brokers confirm nothing");
    }

    /// Publishes and consumes through every broker. Reports clients that weren't served and any
    /// loss beyond `loss`.
    pub(crate) fn audit(&self, loss: &Loss) -> Vec<String> {
        let last_number = self.book().last_number;
        self.book().last_before_audit = last_number;

        let mut broken = self.declare_classic_queues();

        let mut last = BTreeMap::new();
        for pod in &self.pods {
            match self.through(pod, async |client| self.publish_round(client, TIMEOUT).await) {
                Ok(confirmed) => {
                    let silent =
                        self.queues().into_iter().filter(|queue| !confirmed.contains_key(queue));
                    broken.extend(
                        silent.map(|queue| format!("{pod} did not confirm a message to `{queue}`")),
                    );
                    last.extend(confirmed);
                }
                Err(error) => broken.push(format!("cannot publish through {pod}: {error}")),
            }
        }

        for ((queue, last), pod) in last.iter().zip(self.pods.iter().cycle()) {
            if queue == DELAY {
                broken.extend(self.audit_delays(pod, loss).err());
                continue;
            }

            // Each broker serves a stream from its own copy.
            let readers = if queue == STREAM { &self.pods[..] } else { std::slice::from_ref(pod) };
            broken.extend(
                readers.iter().filter_map(|pod| self.audit_queue(pod, queue, *last, loss).err()),
            );
        }

        broken.extend(self.audit_exchanges(loss));
        broken
    }

    /// Consumes a queue up to its last message, and compares the result with the ledger.
    fn audit_queue(&self, pod: &str, queue: &str, last: u64, loss: &Loss) -> Result<(), String> {
        let consumed = self.consume(pod, queue, &BTreeSet::from([last]))?;

        let mut book = self.book();
        let confirmed = book.messages.remove(queue).unwrap_or_default();
        let mut seen = BTreeSet::new();
        let first_copies =
            consumed.iter().filter(|number| confirmed.contains(number) && seen.insert(**number));
        if !book.is_in_order(first_copies.copied()) {
            return Err(format!("`{queue}` reordered messages on {pod}: {consumed:?}"));
        }

        let consumed = BTreeSet::from_iter(consumed);
        if queue == STREAM {
            book.messages.insert(queue.to_owned(), &confirmed & &consumed);
        }

        let mut missing: Vec<&u64> = confirmed.difference(&consumed).collect();
        missing.retain(|number| !book.is_announced(loss, queue, **number));
        if missing.is_empty() {
            Ok(())
        } else {
            Err(format!("`{queue}` lost confirmed messages on {pod}: {missing:?}"))
        }
    }

    /// Waits until each delayed message has reached the end of the chain, in any order.
    fn audit_delays(&self, pod: &str, loss: &Loss) -> Result<(), String> {
        let mut missing = self.book().messages.remove(DELAY).unwrap_or_default();
        missing.retain(|number| !self.book().is_announced(loss, DELAY, *number));

        let begun = Instant::now();
        while !missing.is_empty() {
            if begun.elapsed() > REDELIVERY {
                return Err(format!("delayed messages have not reached `{DUE}`: {missing:?}"));
            }
            for number in self.consume(pod, DUE, &missing)? {
                missing.remove(&number);
            }
        }
        Ok(())
    }

    /// Returns the numbers of all messages up to the awaited ones, and checks their bodies.
    fn consume(&self, pod: &str, queue: &str, awaited: &BTreeSet<u64>) -> Result<Vec<u64>, String> {
        let received = self
            .through(pod, async |client| receive(client.channel, queue, awaited.clone()).await)
            .map_err(|error| format!("cannot consume `{queue}` through {pod}: {error}"))?;

        match received.iter().find(|(number, body)| *body != self.body(queue, *number)) {
            Some((number, _)) => Err(format!("`{queue}` corrupted message {number} on {pod}")),
            None => Ok(received.into_iter().map(|(number, _)| number).collect()),
        }
    }

    /// Repeats the number to fill a size derived from it. A classic queue stores messages over 4
    /// KiB in separate files, and the largest span several frames.
    fn body(&self, queue: &str, number: u64) -> Vec<u8> {
        // The rows that damage the only broker's message store must know what is in it.
        let stays_small = self.pods.len() == 1 && queue == classic_queue(self.pods[0]);
        let size = match number {
            _ if stays_small => 0,
            _ if number.is_multiple_of(31) => 200_000,
            _ if number.is_multiple_of(7) => 5_000,
            _ => 0,
        };

        let word = format!("{number} ");
        word.repeat(1 + size / word.len()).into_bytes()
    }

    fn audit_exchanges(&self, loss: &Loss) -> Vec<String> {
        let declared = std::mem::take(&mut self.book().exchanges);
        let required = declared.into_iter().filter(|_| !loss.newest).map(exchange);

        let find = |name: String| {
            let found = self.through(self.pods[0], async |client| {
                declare_exchange(client.channel, &name, true).await
            });
            found.err().map(|error| format!("the exchange `{name}` is lost: {error}"))
        };
        required.filter_map(find).collect()
    }

    /// Redeclares them for each audit, because Mnesia deletes a forgotten broker's queues. Returns
    /// any errors.
    fn declare_classic_queues(&self) -> Vec<String> {
        let declare = |pod: &&str| {
            let queue = classic_queue(pod);
            let declared = self.through(pod, async |client| {
                self.declare_queue(client.channel, &queue, "classic", FieldTable::default()).await
            });
            declared.err().map(|error| format!("cannot declare a queue on {pod}: {error}"))
        };
        self.pods.iter().filter_map(declare).collect()
    }

    async fn declare_queue(
        &self,
        channel: &Channel,
        queue: &str,
        kind: &str,
        mut arguments: FieldTable,
    ) -> lapin::Result<()> {
        arguments.insert("x-queue-type".into(), AMQPValue::LongString(kind.into()));

        // The stable chart would put a classic queue on any broker. RabbitMQ 3.10 has an older name
        // for the argument that prevents this.
        let local = AMQPValue::LongString("client-local".into());
        if !self.is_on_3_10 {
            arguments.insert("x-queue-leader-locator".into(), local);
        } else if kind == "classic" {
            arguments.insert("x-queue-master-locator".into(), local);
        }
        channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments).await?;

        let options = QueueBindOptions::default();
        channel
            .queue_bind(queue.into(), EXCHANGE.into(), queue.into(), options, FieldTable::default())
            .await
    }

    async fn visit(&self, client: &Client<'_>, is_over: &AtomicBool) -> lapin::Result<()> {
        let begun = Instant::now();
        while begun.elapsed() < VISIT && !is_over.load(Ordering::SeqCst) {
            self.publish_round(client, HASTE).await?;
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Publishes one message to each queue. Returns how many were confirmed in time.
    async fn publish_round(
        &self,
        client: &Client<'_>,
        limit: Duration,
    ) -> lapin::Result<BTreeMap<String, u64>> {
        // A broker confirms unroutable messages too. With this flag, it returns them first.
        let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };

        let mut confirmed = BTreeMap::new();
        for queue in self.queues() {
            let number = self.next_number();
            let (key, body) = (queue.as_str().into(), self.body(&queue, number));
            let mut properties = BasicProperties::default().with_delivery_mode(2);
            if queue == DELAY {
                let milliseconds = 500 * (1 + number % 5);
                properties = properties.with_expiration(milliseconds.to_string().into());
            }

            let channel = if queue == STREAM { client.stream_channel } else { client.channel };
            let confirm =
                channel.basic_publish(EXCHANGE.into(), key, options, &body, properties).await?;

            let Ok(answer) = timeout(limit, confirm).await else {
                client.is_behind.set(true);
                continue;
            };

            // Only a classic queue is unroutable while its broker is down.
            let is_classic = self.pods.iter().any(|pod| queue == classic_queue(pod));
            let may_be_returned = is_classic && client.is_behind.get();
            if matches!(answer?, Confirmation::Ack(None)) && !may_be_returned {
                self.book().confirm(&queue, number);
                confirmed.insert(queue, number);
            }
        }
        Ok(confirmed)
    }

    /// Connects to the broker in this pod.
    fn through<T>(
        &self,
        pod: &str,
        work: impl AsyncFnOnce(&Client<'_>) -> lapin::Result<T>,
    ) -> Result<T, String> {
        let mut candidates = std::iter::once(pod).chain(self.pods.iter().copied());
        let pod = candidates.find(|pod| !self.avoided.contains(pod)).expect("a surviving broker");

        let broker = Broker::forward(&self.namespace, pod, PASSWORD)?.with_user(USER);
        let count = if self.is_on_3_10 { 2 } else { 1 };

        broker.try_channels(count, async |channels| {
            for channel in channels {
                channel.confirm_select(ConfirmSelectOptions::default()).await?;
            }
            work(&Client::new(&channels[0], &channels[count - 1])).await
        })
    }

    /// The queues that the application publishes to.
    fn queues(&self) -> Vec<String> {
        self.pods
            .iter()
            .map(|pod| classic_queue(pod))
            .chain([QUORUM, STREAM, DELAY].map(str::to_owned))
            .collect()
    }

    fn next_number(&self) -> u64 {
        let mut book = self.book();
        book.last_number += 1;
        book.last_number
    }

    fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn classic_queue(home: &str) -> String {
    format!("classic.{home}")
}

fn exchange(number: u64) -> String {
    format!("{EXCHANGE}.{number}")
}

/// Declares a durable exchange. A passive declaration fails if the exchange does not exist.
async fn declare_exchange(channel: &Channel, name: &str, passive: bool) -> lapin::Result<()> {
    let options =
        ExchangeDeclareOptions { durable: true, passive, ..ExchangeDeclareOptions::default() };
    channel
        .exchange_declare(name.into(), ExchangeKind::Direct, options, FieldTable::default())
        .await
}

fn dead_lettering_to(queue: &str) -> FieldTable {
    let mut arguments = FieldTable::default();
    for (key, value) in [
        ("x-dead-letter-exchange", EXCHANGE),
        ("x-dead-letter-routing-key", queue),
        ("x-dead-letter-strategy", "at-least-once"),
        ("x-overflow", "reject-publish"),
    ] {
        arguments.insert(key.into(), AMQPValue::LongString(value.into()));
    }
    arguments
}

/// Collects each message's number and body until the awaited ones arrive or the queue goes quiet.
async fn receive(
    channel: &Channel,
    queue: &str,
    mut awaited: BTreeSet<u64>,
) -> lapin::Result<Vec<(u64, Vec<u8>)>> {
    let mut arguments = FieldTable::default();
    if queue == STREAM {
        arguments.insert("x-stream-offset".into(), AMQPValue::LongString("first".into()));
    }
    channel.basic_qos(1000, BasicQosOptions::default()).await?;
    let mut deliveries = channel
        .basic_consume(queue.into(), "".into(), BasicConsumeOptions::default(), arguments)
        .await?;

    let mut received = Vec::new();
    while !awaited.is_empty()
        && let Ok(Some(delivery)) = timeout(TIMEOUT, deliveries.next()).await
    {
        let delivery = delivery?;
        let body = String::from_utf8_lossy(&delivery.data);
        let first_word = body.split(' ').next().unwrap_or_default();
        let number = first_word.parse().expect("only the ledger publishes here");

        channel.basic_ack(delivery.delivery_tag, BasicAckOptions::default()).await?;
        awaited.remove(&number);
        received.push((number, delivery.data));
    }
    Ok(received)
}
