//! What a change of leaders costs the publishers of streams.

use super::versions::Series;
use crate::text::Text;

/// Returns the warning for a plan that stops a broker, or changes the members of streams, while
/// other brokers of this version serve clients.
///
/// When a stream gets a new leader, RabbitMQ 3 sends the unconfirmed messages again under the
/// numbers of their channel instead of those of the stream. If the channel has also published to
/// other queues, the stream takes the next messages for duplicates: it confirms and drops them.
/// mqctl cannot prevent that, because each way to stop a leader ends in an election.
///
/// Source: rabbitmq-server, commit c68c9a48c3, first released in 4.0.0; seen with 3.10.8.
pub(crate) fn new_leader_warning(version: &str) -> Option<Text> {
    let has_fault = Series::parse(version)? < Series(4, 0);
    let warning = format!(
        "RabbitMQ {version} can drop confirmed messages when a stream gets a new leader; pause \
         AMQP publishers that use one channel for a stream and for other queues"
    );
    has_fault.then(|| warning.into())
}
