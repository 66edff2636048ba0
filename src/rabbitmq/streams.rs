//! How a leader change affects stream publishers.

use super::versions::Series;
use crate::text::Text;

/// Returns the warning for a plan that stops a broker or changes stream membership while other
/// brokers on this version are serving clients.
///
/// When a stream gets a new leader, RabbitMQ 3 resends unconfirmed messages with the channel's
/// sequence numbers instead of the stream's. If the channel has also published to other queues, the
/// stream mistakes the next messages for duplicates, so it confirms and drops them. mqctl can't
/// prevent that, because every way of stopping a leader triggers an election.
///
/// Source: rabbitmq-server, commit c68c9a48c3, first released in 4.0.0; seen with 3.10.8.
pub(crate) fn new_leader_warning(version: &str) -> Option<Text> {
    let is_affected = Series::parse(version)? < Series(4, 0);
    let warning = format!(
        "RabbitMQ {version} can drop confirmed messages when a stream gets a new leader; \
         pause AMQP publishers that share a channel between a stream and other queues"
    );
    is_affected.then(|| warning.into())
}
