//! An AMQP client for queues with arguments, and for numbered messages.

use std::ops::Range;

use futures_lite::StreamExt as _;
use lapin::BasicProperties;
use lapin::message::Delivery;
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicGetOptions, BasicPublishOptions, BasicQosOptions,
    BasicRejectOptions, ConfirmSelectOptions, QueueBindOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldArray, FieldTable};
use serde_json::Value;

use crate::harness::amqp::{Broker, Kind};
use crate::harness::world::World;

pub(super) const EXCHANGE: &str = "amq.direct";

/// Each message lists this queue in its `CC` header, so the default exchange would send it a copy.
pub(super) const BYSTANDER: &str = "bystander";

pub(super) struct Client(pub(super) Broker);

impl Client {
    pub(super) fn of(world: &World, ordinal: u32) -> Self {
        Self(Broker::of(&world.namespace, world.pod(ordinal), world.credentials().password()))
    }

    /// Declares the queue `KIND.ROLE`, binds it with its `routing_key`, and returns its name.
    pub(super) fn declare(&self, kind: Kind, role: &str, arguments: &Value) -> String {
        let mut table = FieldTable::default();
        table.insert("x-queue-type".into(), AMQPValue::LongString(kind.word().into()));
        for (key, value) in arguments.as_object().unwrap() {
            let value = match value.as_str() {
                Some(text) => AMQPValue::LongString(text.into()),
                None => AMQPValue::LongLongInt(value.as_i64().unwrap()),
            };
            table.insert(key.as_str().into(), value);
        }

        let name = format!("{}.{role}", kind.word());
        self.0.session(async |channel| {
            let (queue, key) = (name.as_str(), routing_key(&name).into());
            channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), table).await?;
            let options = QueueBindOptions::default();
            channel
                .queue_bind(queue.into(), EXCHANGE.into(), key, options, FieldTable::default())
                .await
        });
        name
    }

    pub(super) fn publish(&self, queue: &str, numbers: Range<u32>) {
        self.0.session(async |channel| {
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            for batch in numbers.collect::<Vec<_>>().chunks(1000) {
                let mut confirms = Vec::new();
                for number in batch {
                    let (key, body) = (routing_key(queue).into(), number.to_be_bytes());
                    let options = BasicPublishOptions::default();
                    let sent =
                        channel.basic_publish(EXCHANGE.into(), key, options, &body, properties());
                    confirms.push(sent.await?);
                }
                for confirm in confirms {
                    assert!(confirm.await?.is_ack());
                }
            }
            Ok(())
        });
    }

    /// Waits for each confirm, so that large messages don't pile up in the broker.
    pub(super) fn publish_copies(
        &self,
        queue: &str,
        count: u32,
        body: &[u8],
        properties: &BasicProperties,
    ) {
        self.0.session(async |channel| {
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            for _ in 0..count {
                let (key, options) = (routing_key(queue).into(), BasicPublishOptions::default());
                let sent =
                    channel.basic_publish(EXCHANGE.into(), key, options, body, properties.clone());
                assert!(sent.await?.await?.is_ack());
            }
            Ok(())
        });
    }

    /// Rejects the first message, this many times.
    pub(super) fn reject(&self, queue: &str, times: u32, requeue: bool) {
        self.0.session(async |channel| {
            for _ in 0..times {
                let message = channel.basic_get(queue.into(), BasicGetOptions::default()).await?;
                let tag = message.expect("a message").delivery.delivery_tag;
                channel.basic_reject(tag, BasicRejectOptions { requeue }).await?;
            }
            Ok(())
        });
    }

    pub(super) fn ready(&self, queue: &str) -> u32 {
        self.0.session(async |channel| {
            let options = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
            let queue = channel.queue_declare(queue.into(), options, FieldTable::default()).await?;
            Ok(queue.message_count())
        })
    }

    /// Consumes all ready messages.
    fn drain(&self, queue: &str) -> Vec<Delivery> {
        let ready = self.ready(queue);
        self.0.session(async |channel| {
            channel.basic_qos(2000, BasicQosOptions::default()).await?;
            let options = BasicConsumeOptions::default();
            let mut consumer = channel
                .basic_consume(queue.into(), "".into(), options, FieldTable::default())
                .await?;

            let mut deliveries = Vec::new();
            for left in (0..ready).rev() {
                let delivery = consumer.next().await.expect("a message")?;
                if left % 500 == 0 {
                    let all = BasicAckOptions { multiple: true };
                    channel.basic_ack(delivery.delivery_tag, all).await?;
                }
                deliveries.push(delivery);
            }
            Ok(deliveries)
        })
    }

    /// Consumes the queue, which must have exactly these messages in this order.
    #[track_caller]
    pub(super) fn assert_has(&self, queue: &str, numbers: Range<u32>) -> Vec<Delivery> {
        let deliveries = self.drain(queue);
        let found: Vec<u32> = deliveries.iter().map(number).collect();
        let first = &found[..found.len().min(20)];
        assert!(found.iter().copied().eq(numbers), "{queue} has {}, first {first:?}", found.len());
        deliveries
    }
}

pub(super) fn routing_key(queue: &str) -> String {
    format!("key.{queue}")
}

fn number(delivery: &Delivery) -> u32 {
    u32::from_be_bytes(delivery.data.as_slice().try_into().expect("four bytes"))
}

pub(super) fn properties() -> BasicProperties {
    let mut headers = FieldTable::default();
    let copies = FieldArray::from(vec![AMQPValue::LongString(BYSTANDER.into())]);
    headers.insert("CC".into(), AMQPValue::FieldArray(copies));
    headers.insert("tenant".into(), AMQPValue::LongString("é".into()));

    BasicProperties::default()
        .with_delivery_mode(2)
        .with_user_id("user".into())
        .with_correlation_id("4711".into())
        .with_timestamp(1_700_000_000)
        .with_headers(headers)
}
