//! The section `doctor`: queues and exchanges whose state is intended.

use schemars::JsonSchema;
use wildmatch::WildMatch;

use crate::rabbitmq::queues::QueueName;

// The JSON Schema shows the comments of the fields to users.
#[derive(Clone, Debug, Default, PartialEq, Eq, JsonSchema)]
#[schemars(inline, rename_all = "camelCase", deny_unknown_fields)]
pub struct Exemptions {
    /// Queues that get no warning about their messages or consumers, as NAME or VHOST/NAME. `*`
    /// stands for any text.
    #[schemars(with = "Option<Vec<String>>", extend("examples" = [["archive", "retry.*"]]))]
    pub ignore_queues: Vec<String>,

    /// Exchanges that may drop unroutable messages, in the same form. The default exchange is
    /// `amq.default`.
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

fn matches(patterns: &[String], vhost: &str, name: &str) -> bool {
    let mut patterns = patterns.iter().map(|pattern| WildMatch::new(pattern));
    patterns.any(|pattern| pattern.matches(name) || pattern.matches(&format!("{vhost}/{name}")))
}
