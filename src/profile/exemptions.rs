//! Queues and exchanges that the profile exempts from a check, by pattern.

use schemars::JsonSchema;
use wildmatch::WildMatch;

use crate::rabbitmq::queues::QueueName;

// The field comments are user-facing: they end up in the JSON Schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, JsonSchema)]
#[schemars(inline, rename_all = "camelCase", deny_unknown_fields)]
pub struct Exemptions {
    /// Queues to exempt from warnings about messages or consumers, as NAME or VHOST/NAME. `*` is a
    /// wildcard.
    #[schemars(with = "Option<Vec<String>>", extend("examples" = [["archive", "retry.*"]]))]
    pub ignore_queues: Vec<String>,

    /// Exchanges that are allowed to drop unroutable messages, as NAME or VHOST/NAME. `*` is a
    /// wildcard. Use `amq.default` for the default exchange.
    #[schemars(with = "Option<Vec<String>>", extend("examples" = [["events"]]))]
    pub ignore_exchanges: Vec<String>,
}

impl Exemptions {
    pub fn ignores_queue(&self, queue: &QueueName) -> bool {
        matches(&self.ignore_queues, &queue.vhost, &queue.name)
    }

    pub fn ignores_exchange(&self, exchange: &QueueName) -> bool {
        let name = if exchange.name.is_empty() { "amq.default" } else { &exchange.name };
        matches(&self.ignore_exchanges, &exchange.vhost, name)
    }
}

/// The queues whose transient and delayed messages a restart may lose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpendableQueues(pub Vec<String>);

impl ExpendableQueues {
    pub(crate) fn contains(&self, queue: &QueueName) -> bool {
        matches(&self.0, &queue.vhost, &queue.name)
    }

    /// Any client can name a queue `*`, which must not turn into a pattern for all of them.
    pub(crate) fn pattern_for(QueueName { vhost, name }: &QueueName) -> String {
        let literal = if vhost == "/" { name.clone() } else { format!("{vhost}/{name}") };
        literal.replace('*', "?")
    }

    pub(crate) fn contains_all(&self) -> bool {
        self.0.iter().any(|pattern| pattern == "*")
    }
}

fn matches(patterns: &[String], vhost: &str, name: &str) -> bool {
    patterns.iter().any(|text| {
        // Otherwise `metrics.*` would match everything in the virtual host `metrics.eu`.
        let pattern = WildMatch::new(text);
        pattern.matches(name) || (text.contains('/') && pattern.matches(&format!("{vhost}/{name}")))
    })
}
