//! A publisher and consumers that keep reconnecting, and a record of what the broker told them.
//!
//! The publisher doesn't set `mandatory`. So a message that is confirmed while its queue or binding
//! is missing counts as confirmed, and then as lost.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use futures_lite::StreamExt as _;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions,
    ConfirmSelectOptions,
};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Channel};
use tokio::time::{sleep, timeout};

use super::queues::{assert_in_order, client, take_numbers};
use crate::harness::amqp::Broker;
use crate::harness::outage::BOOT;
use crate::harness::running::becomes;
use crate::harness::world::World;

/// The consumers are slower than the publisher, so the queues always have messages to move.
const PUBLISHER_PAUSE: Duration = Duration::from_millis(50);
const CONSUMER_PAUSE: Duration = Duration::from_millis(150);
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);
const CONFIRM_LIMIT: Duration = Duration::from_secs(20);

/// The traffic of one queue, which must be bound to `amq.direct` with its name as the key.
pub(super) struct Ledger {
    book: Arc<Book>,
    clients: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Book {
    queue: &'static str,
    /// Whether every other message is transient.
    has_transient: bool,
    is_closed: AtomicBool,
    confirmed: Mutex<Vec<usize>>,
    delivered: Mutex<Vec<usize>>,
}

impl Ledger {
    pub(super) fn open(
        world: &World,
        password: &str,
        queue: &'static str,
        has_transient: bool,
    ) -> Self {
        let book = Arc::new(Book { queue, has_transient, ..Book::default() });
        let start = |is_publisher: bool| {
            let (book, namespace) = (Arc::clone(&book), world.namespace.0.clone());
            let password = password.to_owned();
            std::thread::spawn(move || book.keep_connecting(&namespace, &password, is_publisher))
        };
        let clients = vec![start(true), start(false)];
        Self { book, clients }
    }

    /// Waits until both clients have got further.
    #[track_caller]
    pub(super) fn await_traffic(&self) {
        let counts =
            || [&self.book.confirmed, &self.book.delivered].map(|it| it.lock().unwrap().len());
        let before = counts();
        let flows =
            becomes(BOOT, || counts().iter().zip(before).all(|(now, then)| *now >= then + 20));
        assert!(flows, "`{}` went from {before:?} to {:?} messages", self.book.queue, counts());
    }

    /// Stops the clients, and checks that every confirmed message arrives in order.
    #[track_caller]
    pub(super) fn audit(mut self, world: &World, password: &str) {
        self.book.is_closed.store(true, Ordering::SeqCst);
        self.clients.drain(..).for_each(|client| client.join().expect("the client ends"));

        let Book { queue, confirmed, delivered, .. } = &*self.book;
        let mut delivered = delivered.lock().unwrap().clone();
        delivered.extend(take_numbers(&client(world, password), queue));
        assert_in_order(queue, &delivered, &confirmed.lock().unwrap());
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.book.is_closed.store(true, Ordering::SeqCst);
    }
}

impl Book {
    fn is_open(&self) -> bool {
        !self.is_closed.load(Ordering::SeqCst)
    }

    fn keep_connecting(&self, namespace: &str, password: &str, is_publisher: bool) {
        let mut next = 0;
        while self.is_open() {
            if let Ok(broker) = Broker::forward(namespace, "mq-0", password) {
                let session = async |channel: &Channel| {
                    if is_publisher {
                        self.publish(channel, &mut next).await
                    } else {
                        self.consume(channel).await
                    }
                };
                broker.try_session(session).ok();
            }
            std::thread::sleep(RECONNECT_PAUSE);
        }
    }

    /// Never repeats a number, so a message without a confirm may or may not arrive.
    async fn publish(&self, channel: &Channel, next: &mut usize) -> lapin::Result<()> {
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        while self.is_open() {
            let number = *next;
            *next += 1;

            let mode = if self.has_transient && number % 2 == 1 { 1 } else { 2 };
            let properties = BasicProperties::default().with_delivery_mode(mode);
            let (options, body) = (BasicPublishOptions::default(), number.to_string());
            let confirm = channel
                .basic_publish(
                    "amq.direct".into(),
                    self.queue.into(),
                    options,
                    body.as_bytes(),
                    properties,
                )
                .await?;

            let Ok(confirmation) = timeout(CONFIRM_LIMIT, confirm).await else { break };
            if confirmation?.is_ack() {
                self.confirmed.lock().unwrap().push(number);
            }
            sleep(PUBLISHER_PAUSE).await;
        }
        Ok(())
    }

    async fn consume(&self, channel: &Channel) -> lapin::Result<()> {
        channel.basic_qos(5, BasicQosOptions::default()).await?;
        let options = BasicConsumeOptions::default();
        let mut consumer = channel
            .basic_consume(self.queue.into(), "".into(), options, FieldTable::default())
            .await?;

        while self.is_open() && channel.status().connected() {
            let Ok(next) = timeout(RECONNECT_PAUSE, consumer.next()).await else { continue };
            let Some(delivery) = next.transpose()? else { break };

            let number = String::from_utf8_lossy(&delivery.data).parse().expect("a number");
            self.delivered.lock().unwrap().push(number);
            channel.basic_ack(delivery.delivery_tag, BasicAckOptions::default()).await?;
            sleep(CONSUMER_PAUSE).await;
        }
        Ok(())
    }
}
