//! `mqctl restart` and `mqctl scale`

use clap::{Args, value_parser};

/// Restart the brokers one at a time
///
/// Deletes one pod after the other, the highest number first, and waits until its successor is ready. Before each
/// restart, mqctl checks that all brokers run and that every quorum queue and stream keeps its majority.
///
/// mqctl refuses the restart with exit code 78 if a queue would lose its majority, and with 69 if it cannot read the
/// queues. Classic queues are unavailable while their broker restarts. The same command resumes an interrupted restart.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl restart prodmq           show the plan and ask\n  mqctl restart prodmq --yes     for scheduled jobs"
)]
pub struct Restart {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

/// Change the number of brokers
///
/// Writes `replicas` into the profile and runs `mqctl upgrade`, which does the same if you edit the profile yourself.
/// Afterwards every quorum queue and stream has one member on each broker.
///
/// Before a broker leaves, mqctl moves its queue members to the brokers that stay. The cluster then forgets the broker,
/// and its volume is kept. Classic queues cannot move: the plan names those that would be lost, and needs the release
/// name as confirmation. The same command resumes an interrupted change.
#[derive(Debug, Args)]
#[command(
    allow_missing_positional = true,
    after_help = "Examples:\n  mqctl scale prodmq 5               add brokers\n  mqctl scale prodmq 3 --dry-run     show what removing brokers would change"
)]
pub struct Scale {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Number of brokers, 1 to 9; use an odd number
    #[arg(value_name = "BROKERS", value_parser = value_parser!(u32).range(1..=9))]
    pub brokers: u32,
}
