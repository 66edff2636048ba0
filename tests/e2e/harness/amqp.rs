//! An AMQP client that connects through `kubectl port-forward`. It publishes with confirms and
//! consumes all messages.

use std::process::Command;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::time::Duration;

use futures_lite::StreamExt as _;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicGetOptions, BasicPublishOptions, BasicQosOptions,
    ConfirmSelectOptions, ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable, LongString};
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties, ExchangeKind};

use crate::harness::namespace::Namespace;
use crate::harness::outage::BOOT;
use crate::harness::running::{Running, becomes};
use crate::harness::world::World;

/// The timeout for a whole session, so that an unresponsive broker fails the test.
const LIMIT: Duration = Duration::from_secs(120);

/// A kind of durable queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Quorum,
    Classic,
}

impl Kind {
    pub(crate) const BOTH: [Self; 2] = [Self::Quorum, Self::Classic];

    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Quorum => "quorum",
            Self::Classic => "classic",
        }
    }
}

/// A local port that's forwarded to one broker until this value is dropped.
pub(crate) struct Broker {
    url: String,
    _forward: Option<Running>,
}

impl Broker {
    /// Selects a pod, so that the test decides which broker it uses.
    pub(crate) fn of(namespace: &Namespace, pod: &str, password: &str) -> Self {
        Self::forward(&namespace.0, pod, password).expect("kubectl forwards a port")
    }

    /// Returns kubectl's error if the pod isn't running.
    pub(crate) fn forward(namespace: &str, pod: &str, password: &str) -> Result<Self, String> {
        let mut command = Command::new("kubectl");
        command.args([
            "--namespace",
            namespace,
            "port-forward",
            "--address",
            "127.0.0.1",
            pod,
            ":5672",
        ]);
        let mut forward = Running::start(&mut command);

        becomes(Duration::from_secs(30), || {
            port_in(&forward.stdout()).is_some() || forward.status().is_some()
        });
        let port = port_in(&forward.stdout()).ok_or_else(|| forward.stderr())?;
        Ok(Self {
            url: format!("amqp://user:{password}@127.0.0.1:{port}"),
            _forward: Some(forward),
        })
    }

    /// Connects straight to a pod's address, which only works on the test cluster.
    pub(crate) fn at_address(address: &str, password: &str) -> Self {
        Self { url: format!("amqp://user:{password}@{address}:5672"), _forward: None }
    }

    /// Uses the URL that `mqctl connect` prints with these arguments.
    pub(crate) fn connected(world: &World, args: &[&str]) -> Self {
        let forward =
            world.start(&[&["connect", "--reveal", "--force", "-o", "json"], args].concat());
        let printed = || serde_json::from_str::<serde_json::Value>(&forward.stdout());
        assert!(
            becomes(BOOT, || printed().is_ok()),
            "connect printed no URL: {}",
            forward.stderr()
        );

        let url = printed().expect("JSON")["endpoints"]["amqp"]["url"]
            .as_str()
            .expect("a URL")
            .to_owned();
        Self { url, _forward: Some(forward) }
    }

    /// Logs in as a user other than the administrator.
    pub(crate) fn with_user(self, name: &str) -> Self {
        Self { url: self.url.replacen("//user:", &format!("//{name}:"), 1), ..self }
    }

    /// Selects a different virtual host on the same broker.
    pub(crate) fn at(self, vhost: &'static str) -> Self {
        Self { url: format!("{}/{vhost}", self.url), ..self }
    }

    /// Declares this kind's queue and publishes persistent messages with confirms.
    pub(crate) fn publish(&self, kind: Kind, count: usize) {
        self.fill(&queue(kind), kind, count, None);
    }

    /// Like `publish`, but with a custom queue name and leader location.
    pub(crate) fn fill(
        &self,
        queue: &str,
        kind: Kind,
        count: usize,
        locator: Option<&'static str>,
    ) {
        self.session(async |channel| fill(channel, queue, kind, count, locator).await);
    }

    /// Declares a stream, and publishes the same messages as to a quorum queue.
    pub(crate) fn fill_stream(&self, stream: &str, count: usize) {
        self.session(async |channel| {
            let mut arguments = FieldTable::default();
            arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
            channel.queue_declare(stream.into(), QueueDeclareOptions::durable(), arguments).await?;
            send(channel, stream, Kind::Quorum, count).await
        });
    }

    /// Reads a stream's first `count` messages. The session times out if there are fewer.
    pub(crate) fn read_stream(&self, stream: &str, count: usize) -> Vec<String> {
        self.session(async |channel| {
            let mut arguments = FieldTable::default();
            arguments.insert("x-stream-offset".into(), AMQPValue::LongString("first".into()));
            channel.basic_qos(u16::MAX, BasicQosOptions::default()).await?;
            let mut consumer = channel
                .basic_consume(stream.into(), "".into(), BasicConsumeOptions::default(), arguments)
                .await?;

            let mut read = Vec::new();
            while read.len() < count
                && let Some(delivery) = consumer.next().await
            {
                read.push(String::from_utf8_lossy(&delivery?.data).into_owned());
            }
            Ok(read)
        })
    }

    /// Like `publish`, for an existing queue.
    pub(crate) fn send(&self, queue: &str, kind: Kind, count: usize) {
        self.session(async |channel| send(channel, queue, kind, count).await);
    }

    /// Declares a durable topic exchange and binds this kind's queue to it.
    pub(crate) fn bind(&self, exchange: &str, kind: Kind, key: &str) {
        self.session(async |channel| bind(channel, exchange, &queue(kind), key).await);
    }

    /// Consumes and acknowledges all messages in order.
    pub(crate) fn drain(&self, kind: Kind) -> Vec<String> {
        self.empty(&queue(kind))
    }

    /// Like `drain`, for any queue.
    pub(crate) fn empty(&self, queue: &str) -> Vec<String> {
        self.session(async |channel| take(channel, queue, usize::MAX).await)
    }

    /// Consumes thousands of messages in several sessions, because one session has a time limit.
    pub(crate) fn drain_many(&self, kind: Kind) -> Vec<String> {
        const PART: usize = 500;
        let mut all = Vec::new();
        loop {
            let part = self.session(async |channel| take(channel, &queue(kind), PART).await);
            let last = part.len() < PART;
            all.extend(part);
            if last {
                return all;
            }
        }
    }

    /// Keeps a client connected while `work` runs. The client sends heartbeats.
    pub(crate) fn held_while<T>(&self, work: impl FnOnce() -> T) -> T {
        let (working, ended) = mpsc::channel::<()>();
        let (connected, is_connected) = mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(move || self.hold(&connected, &ended));
            // Dropping this signals the end of the work, even on a panic.
            let _working = working;
            is_connected.recv_timeout(LIMIT).expect("the client is connected");
            work()
        })
    }

    fn hold(&self, connected: &Sender<()>, ended: &Receiver<()>) {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let session = async {
            let connection =
                Connection::connect(&self.url, ConnectionProperties::default()).await?;
            connected.send(()).expect("somebody waits for it");
            while ended.try_recv() == Err(TryRecvError::Empty) {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            connection.close(200, "done".into()).await
        };
        runtime.block_on(session).expect("the client stays connected");
    }

    pub(crate) fn session<T>(&self, work: impl AsyncFnOnce(&Channel) -> lapin::Result<T>) -> T {
        self.try_session(work).expect("the AMQP session succeeds")
    }

    /// Returns an error if the broker refuses the login or the work, or doesn't respond.
    pub(crate) fn try_session<T>(
        &self,
        work: impl AsyncFnOnce(&Channel) -> lapin::Result<T>,
    ) -> Result<T, String> {
        self.try_channels(1, async |channels| work(&channels[0]).await)
    }

    /// Like `try_session`, with several channels on one connection.
    pub(crate) fn try_channels<T>(
        &self,
        count: usize,
        work: impl AsyncFnOnce(&[Channel]) -> lapin::Result<T>,
    ) -> Result<T, String> {
        let address = self.url.clone();
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let session = async {
            let connection = Connection::connect(&address, ConnectionProperties::default()).await?;
            let mut channels = Vec::new();
            for _ in 0..count {
                channels.push(connection.create_channel().await?);
            }
            let answer = work(&channels).await?;
            connection.close(200, "done".into()).await?;
            Ok::<T, lapin::Error>(answer)
        };
        let ended = runtime.block_on(async { tokio::time::timeout(LIMIT, session).await });
        ended.map_err(|_| "no answer".to_owned())?.map_err(|error| error.to_string())
    }
}

/// Parses `Forwarding from 127.0.0.1:40123 -> 5672`.
fn port_in(said: &str) -> Option<u16> {
    let (_, rest) = said.split_once("Forwarding from 127.0.0.1:")?;
    rest.split(' ').next()?.parse().ok()
}

/// Returns the queue name for this kind.
pub(crate) fn queue(kind: Kind) -> String {
    format!("e2e.{}", kind.word())
}

/// Returns the messages that `publish` sends.
pub(crate) fn messages(kind: Kind, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{}-{n}", kind.word())).collect()
}

async fn fill(
    channel: &Channel,
    queue: &str,
    kind: Kind,
    count: usize,
    locator: Option<&'static str>,
) -> lapin::Result<()> {
    let text = |word: &'static str| AMQPValue::LongString(LongString::from(word));
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), text(kind.word()));
    if let Some(locator) = locator {
        arguments.insert("x-queue-leader-locator".into(), text(locator));
    }
    channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments).await?;
    send(channel, queue, kind, count).await
}

async fn send(channel: &Channel, queue: &str, kind: Kind, count: usize) -> lapin::Result<()> {
    channel.confirm_select(ConfirmSelectOptions::default()).await?;
    let persistent = BasicProperties::default().with_delivery_mode(2);
    let mut confirms = Vec::with_capacity(count);
    for message in messages(kind, count) {
        let (options, properties) = (BasicPublishOptions::default(), persistent.clone());
        let sent =
            channel.basic_publish("".into(), queue.into(), options, message.as_bytes(), properties);
        confirms.push(sent.await?);
    }
    for confirm in confirms {
        let confirmation = confirm.await?;
        assert!(confirmation.is_ack(), "the broker did not confirm: {confirmation:?}");
    }
    Ok(())
}

async fn bind(channel: &Channel, exchange: &str, queue: &str, key: &str) -> lapin::Result<()> {
    let durable = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
    channel
        .exchange_declare(exchange.into(), ExchangeKind::Topic, durable, FieldTable::default())
        .await?;
    let options = QueueBindOptions::default();
    channel
        .queue_bind(queue.into(), exchange.into(), key.into(), options, FieldTable::default())
        .await
}

/// Consumes messages. A quorum queue only responds to a `get` after applying all earlier log
/// entries, so the final, empty `get` proves that every acknowledgment arrived.
async fn take(channel: &Channel, queue: &str, most: usize) -> lapin::Result<Vec<String>> {
    let mut taken = Vec::new();
    while taken.len() < most
        && let Some(message) = channel.basic_get(queue.into(), BasicGetOptions::default()).await?
    {
        taken.push(String::from_utf8_lossy(&message.delivery.data).into_owned());
        channel.basic_ack(message.delivery.delivery_tag, BasicAckOptions::default()).await?;
    }
    Ok(taken)
}
