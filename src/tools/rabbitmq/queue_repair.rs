//! Builds the commands that repair queues without losing a message, and reads which repairs have failed.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::queue_states::with_records;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::target::Target;

/// A repair on one broker. The variants are in the order in which a plan needs them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Repair {
    StartVhosts,
    /// Starts classic queues and members from their data.
    Start,
    /// Restarts the broker in its container, unless that would lose messages.
    RestartBroker,
    Elect,
    /// Deletes members that still do not run, and adds them again.
    Replace,
    /// Deletes the members on a lost broker.
    Delete,
    Add,
}

impl Repair {
    fn atom(self) -> &'static str {
        match self {
            Self::StartVhosts => "start_vhosts",
            Self::Start => "start",
            Self::RestartBroker => "restart",
            Self::Elect => "elect",
            Self::Replace => "replace",
            Self::Delete => "delete",
            Self::Add => "add",
        }
    }

    /// Returns the command that runs in `pod`. `names` contains virtual hosts, or pairs of virtual host and queue. They
    /// travel as base64, because clients choose them.
    pub fn command(self, target: &Target, pod: &str, broker: &str, names: &[Value], limit: Duration) -> CommandSpec {
        let (repair, input) = (self.atom(), STANDARD.encode(json!([broker, names]).to_string()));
        let code = format!(
            "Repair = {repair}, [BrokerName, Names] = rabbit_json:decode(base64:decode(\"{input}\")), \
             Broker = binary_to_atom(BrokerName), {}.",
            with_records(include_str!("queue_repair.erl"))
        );
        let seconds = u32::try_from(limit.as_secs()).unwrap_or(u32::MAX);
        kubectl::eval_erlang_with_timeout(seconds, target, pod, vec![StdinPart::Text(code)])
    }
}

/// A queue, virtual host or broker whose repair has failed.
#[derive(Debug, Deserialize)]
pub struct FailedRepair {
    pub name: String,
    pub reason: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    failed_repairs: Vec<FailedRepair>,
}

/// Returns the repairs that have failed.
///
/// # Errors
/// The reason why the broker did not report them.
pub fn read(reply: &CommandOutput) -> Result<Vec<FailedRepair>, String> {
    super::read_json(reply).map(|answer: Answer| answer.failed_repairs)
}
