//! Migration test helpers: clients that keep working during a migration, and settings that must
//! carry over.

use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::Duration;

use lapin::options::{
    BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel};

use crate::harness::amqp::{Broker, Kind};
use crate::harness::world::World;

const QUEUE: &str = "e2e.load";
/// The interval between messages.
const PACE: Duration = Duration::from_millis(200);
/// The number of messages per connection.
const BATCH: usize = 20;
/// A setting that `assert_configured` expects.
pub(crate) const SETTING: &str = "consumer_timeout = 7654321";

/// A migration to the built-in chart.
pub(crate) struct Move<'a> {
    pub(crate) command: &'a [&'a str],
    pub(crate) old_pod: &'a str,
    pub(crate) new_pod: &'a str,
    /// The type that classic queues must have afterwards.
    pub(crate) kind: Kind,
}

#[derive(Default)]
struct Traffic {
    confirmed: usize,
    consumed: Vec<String>,
}

/// Migrates while a client publishes and consumes. Each confirmed message must be delivered exactly
/// once, and the client must be able to declare its queue in the new release.
pub(crate) fn under_load(world: &World, password: &str, migration: &Move<'_>) {
    let old = Broker::of(&world.namespace, migration.old_pod, password);
    old.session(declare);
    let (working, ended) = mpsc::channel::<()>();
    let traffic = std::thread::scope(|scope| {
        let old = &old;
        let client = scope.spawn(move || work_until(old, &ended));
        old.held_while(|| world.mqctl(migration.command))
            .expect(75)
            .assert_stderr(&["still connected"]);
        drop(working);
        client.join().expect("the client had no error")
    });
    world.namespace.until("the clients are gone", Duration::from_secs(60), |namespace| {
        let users = namespace
            .shell(migration.old_pod, "rabbitmqctl -q list_connections user --no-table-headers");
        users.lines().all(|user| user == "mqctl-migrate")
    });
    world.mqctl(&["migrate", migration.command[1], "--yes"]).expect(0);

    let new = Broker::of(&world.namespace, migration.new_pod, password);
    new.session(declare);
    new.publish(Kind::Classic, 0);
    let types = world.namespace.shell(migration.new_pod, "rabbitmqctl -q list_queues name type");
    for queue in [QUEUE, "e2e.classic"] {
        assert!(types.contains(&format!("{queue}\t{}", migration.kind.word())), "{types}");
    }
    let moved = new.empty(QUEUE);
    assert!(
        !moved.is_empty() && !traffic.consumed.is_empty(),
        "both releases have delivered messages"
    );
    let mut delivered: Vec<usize> =
        moved.iter().chain(&traffic.consumed).map(|n| n.parse().expect("a number")).collect();
    delivered.sort_unstable();
    assert_eq!(delivered, (0..traffic.confirmed).collect::<Vec<_>>());
}

/// Declares the queue as old clients do: without a type, and with an argument that only classic
/// queues take.
async fn declare(channel: &Channel) -> lapin::Result<()> {
    let mut arguments = FieldTable::default();
    arguments.insert("x-max-priority".into(), AMQPValue::LongInt(5));
    channel.queue_declare(QUEUE.into(), QueueDeclareOptions::durable(), arguments).await.map(drop)
}

fn work_until(broker: &Broker, ended: &Receiver<()>) -> Traffic {
    let mut traffic = Traffic::default();
    while ended.try_recv() == Err(TryRecvError::Empty) {
        broker.session(async |channel| work(channel, &mut traffic).await);
    }
    traffic
}

/// Publishes numbered messages, and consumes up to half as many.
async fn work(channel: &Channel, traffic: &mut Traffic) -> lapin::Result<()> {
    channel.confirm_select(ConfirmSelectOptions::default()).await?;
    for n in 0..BATCH {
        let (body, persistent) =
            (traffic.confirmed.to_string(), BasicProperties::default().with_delivery_mode(2));
        let options = BasicPublishOptions::default();
        let sent = channel
            .basic_publish("".into(), QUEUE.into(), options, body.as_bytes(), persistent)
            .await?;
        assert!(sent.await?.is_ack(), "the broker confirms message {body}");
        traffic.confirmed += 1;
        if n % 2 == 0
            && let Some(message) =
                channel.basic_get(QUEUE.into(), BasicGetOptions { no_ack: true }).await?
        {
            traffic.consumed.push(String::from_utf8_lossy(&message.delivery.data).into_owned());
        }
        tokio::time::sleep(PACE).await;
    }
    Ok(())
}

/// Creates the Secret `mq-tls` with a certificate for this release's Service. Clients can use it
/// too.
pub(crate) fn create_certificate(world: &World, release: &str) {
    let script = "set -e; new='openssl req -x509 -newkey rsa:2048 -nodes -days 365'
        $new -keyout ca.key -out ca.crt -subj /CN=authority
        $new -keyout tls.key -out tls.crt -subj /CN=mq -CA ca.crt -CAkey ca.key \
            -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:$1.$0.svc
        kubectl get namespace $0 || kubectl create namespace $0
        kubectl -n $0 create secret generic mq-tls --from-file ca.crt --from-file tls.crt --from-file tls.key";
    World::run(world.admin_command("sh").args(["-c", script, &world.namespace.0, release]))
        .expect(0);
}

/// Returns whether this release's Service completes a TLS handshake with these `openssl s_client`
/// options.
pub(crate) fn accepts_tls(world: &World, release: &str, options: &str) -> bool {
    let service = world.namespace.object("service", release);
    let address = service["spec"]["clusterIP"].as_str().expect("an address");
    // With TLS 1.2, a missing client certificate fails the handshake itself.
    let script = "openssl s_client -tls1_2 -verify_return_error -CAfile ca.crt -connect $0:5671 $1 </dev/null";
    World::run(world.admin_command("sh").args(["-c", script, address, options])).code == Some(0)
}

/// Checks that the broker is running with `SETTING`.
#[track_caller]
pub(crate) fn assert_configured(world: &World, pod: &str) {
    let code = "application:get_env(rabbit, consumer_timeout).";
    assert_eq!(
        world.namespace.shell(pod, &format!("rabbitmqctl eval '{code}'")).trim(),
        "{ok,7654321}"
    );
}
