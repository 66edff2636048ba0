//! Messages that move on their own, using RabbitMQ's default at-most-once dead-lettering: a delay
//! queue, a retry loop and a chain. Their delays expire between the backup and the restore.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use lapin::options::{
    BasicGetOptions, BasicPublishOptions, BasicRejectOptions, ConfirmSelectOptions,
    QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel};
use serde_json::{Value, json};

use super::{CREATE, RESTORE, VERIFY, mqctl};
use crate::drill::ledger::Loss;
use crate::drill::release::Release;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::kills::STEP;
use crate::harness::outage::eval;
use crate::harness::running::becomes;
use crate::harness::world::World;

/// The number of messages on each of the three routes.
const MESSAGES: usize = 200;
const ENDS: [&str; 3] = ["late.due", "late.work", "late.last"];

/// The queues, with the broker's ordinal for each classic queue.
struct Layout {
    delay: Option<u32>,
    retry: Option<u32>,
    chain: [Option<u32>; 3],
    /// When the delay queue's first and last messages expire.
    due: [Duration; 2],
}

/// Messages keep expiring while the broker is stopped, copied and started.
pub(super) fn one_broker(release: &mut Release) {
    let due = while_stopped(&release.world);
    let layout = Layout { delay: Some(0), retry: None, chain: [Some(0), None, None], due };
    round_trip(release, &layout, "the release has only one broker");
    reports_lost_delays(&release.world);
}

pub(super) fn across_brokers(release: &mut Release) {
    let due = while_stopped(&release.world);
    let layout = Layout { delay: Some(1), retry: Some(2), chain: [Some(0), None, Some(2)], due };
    round_trip(release, &layout, "a rolling backup copies those queues at different times");
}

/// The first broker has the newest copy of every queue. Nothing expires during the backup, whose
/// restarts would drop such messages from the live cluster.
pub(super) fn rolling(release: &mut Release) {
    // The plan's estimate of the downtime is more cautious than that.
    release.world.set_field("/expendableQueues", json!(["late.*"]));
    let due = [Duration::from_secs(120) + 16 * pace(&release.world); 2];
    let layout = Layout { delay: Some(0), retry: None, chain: [Some(0), None, None], due };
    round_trip(release, &layout, "one broker at a time");
}

/// mqctl freezes, like a laptop that goes to sleep, while all brokers are stopped and their virtual
/// host is held. It wakes up after they have started by themselves.
pub(super) fn mqctl_disappears(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    ledger.write_through("mq-0");
    let due = [Duration::from_secs(150); 2];
    Layout { delay: Some(1), retry: Some(2), chain: [Some(0), None, Some(2)], due }.fill(world);

    let mut run = world.start(&CREATE);
    run.wait_for_stderr("Stopped 3 brokers", STEP);
    run.signal("STOP");

    std::thread::sleep(Duration::from_secs(180));
    let is_done = || eval(world, "mq-0", "whereis(mqctl_watchdog).").contains("undefined");
    assert!(becomes(STEP, is_done));
    assert_eq!(take_arrivals(world), [MESSAGES; 3]);

    run.signal("CONT");
    let ran = run.wait(STEP);
    assert_ne!(ran.code, Some(0), "{}", ran.summary());
    assert_eq!(super::failures::ids(world), [""; 0]);
    world.assert_healthy();
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

/// From before the backup counts the messages until well after.
fn while_stopped(world: &World) -> [Duration; 2] {
    [Duration::from_secs(5), Duration::from_secs(45) + 5 * pace(world)]
}

/// How long it takes to plan a backup. The delays scale with this, so that a busy machine tests the
/// same thing as an idle one.
fn pace(world: &World) -> Duration {
    let begun = Instant::now();
    mqctl(world, &CREATE, &["--dry-run"]).expect(0);
    begun.elapsed()
}

fn round_trip(release: &Release, layout: &Layout, plan_says: &str) {
    let Release { world, ledger, .. } = release;
    ledger.write_through(world.pod(0));
    layout.fill(world);
    let all_due = Instant::now() + layout.due[1];

    let output = mqctl(world, &CREATE, &["-v"]).expect(0).everything();
    assert!(output.contains(plan_says), "{output}");
    std::thread::sleep(all_due.saturating_duration_since(Instant::now()));
    assert_eq!(take_arrivals(world), [MESSAGES; 3], "in the cluster that was backed up");

    world.mqctl(&VERIFY).expect(0);
    let report = mqctl(world, &RESTORE, &["-o", "json"]).expect(0).json();
    assert!(total(&report, "deadLettered") > 0, "all had arrived before the backup: {report:#}");
    assert_eq!(take_arrivals(world), [MESSAGES; 3], "after the restore");

    world.assert_healthy();
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

/// The restore omits the classic queues' files. Their messages were due to expire, but still count
/// as lost because they never reach their targets.
fn reports_lost_delays(world: &World) {
    let dir = world.work().join("backups").join(&world.namespace.0).join("mq");
    let file = dir.read_dir().unwrap().next().unwrap().unwrap().path().join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    let copy = &mut manifest["copies"][0];
    copy["staleDirs"] = json!([format!("{}/msg_stores", copy["dir"].as_str().unwrap())]);
    std::fs::write(file, manifest.to_string()).unwrap();

    world.mqctl(&VERIFY).expect(3).assert_stderr(&["are missing from", "late.first"]);
    let report = mqctl(world, &RESTORE, &["-o", "json"]).expect(3).json();
    let lost = 3 * MESSAGES - take_arrivals(world).iter().sum::<usize>();

    // The backup doesn't count a message that's in flight at that moment.
    let missing = total(&report, "missing");
    assert!(missing == lost || missing + 1 == lost, "{lost} are lost: {report:#}");
}

/// Sums a column of the balance, excluding the ledger's queues.
fn total(report: &Value, column: &str) -> usize {
    let queues = report["queues"].as_array().expect("the balance").iter();
    let late = queues.filter(|queue| queue["name"].as_str().unwrap().starts_with("late."));
    usize::try_from(late.filter_map(|queue| queue[column].as_u64()).sum::<u64>()).unwrap()
}

/// Drains the last queue of each route, and returns how many distinct messages it held.
fn take_arrivals(world: &World) -> [usize; 3] {
    let client = client(world, 0);
    ENDS.map(|queue| {
        let mut arrived = BTreeSet::new();
        becomes(Duration::from_secs(20), || {
            arrived.extend(client.empty(queue));
            arrived.len() == MESSAGES
        });
        arrived.len()
    })
}

fn client(world: &World, ordinal: u32) -> Broker {
    Broker::of(&world.namespace, world.pod(ordinal), world.credentials().password())
}

impl Layout {
    fn fill(&self, world: &World) {
        let [first_due, all_due] = self.due;
        let [first, second, last] = self.chain;
        for (name, home, target, ttl) in [
            ("late.due", None, None, None),
            ("late.delay", self.delay, Some("late.due"), None),
            ("late.work", None, Some("late.retry"), None),
            ("late.retry", self.retry, Some("late.work"), Some(all_due)),
            ("late.last", last, None, None),
            ("late.second", second, Some("late.last"), Some(Duration::from_secs(1))),
            ("late.first", first, Some("late.second"), Some(all_due)),
        ] {
            let mut arguments = arguments(home, target, ttl);
            if world.brokers().len() > 1 {
                arguments.insert("x-queue-leader-locator".into(), text("client-local"));
            }
            client(world, home.unwrap_or(0)).session(async |channel| {
                channel.queue_declare(name.into(), QueueDeclareOptions::durable(), arguments).await
            });
        }

        client(world, 0).session(async |channel| {
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            publish(channel, "late.first", |_| None).await?;
            publish(channel, "late.work", |_| None).await?;
            while let Some(got) =
                channel.basic_get("late.work".into(), BasicGetOptions::default()).await?
            {
                channel
                    .basic_reject(got.delivery.delivery_tag, BasicRejectOptions::default())
                    .await?;
            }

            let gap = all_due.saturating_sub(first_due) / u32::try_from(MESSAGES).unwrap();
            publish(channel, "late.delay", |number| Some(first_due + gap * number)).await
        });
    }
}

fn text(text: &str) -> AMQPValue {
    AMQPValue::LongString(text.into())
}

fn arguments(home: Option<u32>, target: Option<&str>, ttl: Option<Duration>) -> FieldTable {
    let kind = if home.is_some() { Kind::Classic } else { Kind::Quorum };

    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), text(kind.word()));
    if let Some(target) = target {
        arguments.insert("x-dead-letter-exchange".into(), text(""));
        arguments.insert("x-dead-letter-routing-key".into(), text(target));
    }
    if let Some(ttl) = ttl {
        let milliseconds = i32::try_from(ttl.as_millis()).unwrap();
        arguments.insert("x-message-ttl".into(), AMQPValue::LongInt(milliseconds));
    }
    arguments
}

async fn publish(
    channel: &Channel,
    queue: &str,
    expiration: impl Fn(u32) -> Option<Duration>,
) -> lapin::Result<()> {
    let mut confirms = Vec::new();
    for number in (0..).take(MESSAGES) {
        let mut properties = BasicProperties::default().with_delivery_mode(2);
        if let Some(expiration) = expiration(number) {
            properties = properties.with_expiration(expiration.as_millis().to_string().into());
        }

        let (options, body) = (BasicPublishOptions::default(), number.to_string());
        let sent =
            channel.basic_publish("".into(), queue.into(), options, body.as_bytes(), properties);
        confirms.push(sent.await?);
    }

    for confirm in confirms {
        assert!(confirm.await?.is_ack(), "`{queue}` rejected a message");
    }
    Ok(())
}
