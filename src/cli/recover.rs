//! `mqctl recover`

use clap::{Args, ValueEnum};

use crate::recovery::strategy::Strategy;

/// Recover a release after a full shutdown, or repair its queues
///
/// Finds out which broker stopped last, and shows each recovery strategy with what it would lose. You choose one, and
/// mqctl runs it. On Mnesia, only the broker that stopped last is sure to have all queues and users. On Khepri, any
/// majority of the brokers has them.
///
/// Run this command before you restart any pod, because each start overwrites part of the evidence. mqctl saves the
/// first evidence in a ConfigMap. It reads the volumes of stopped pods through temporary helper pods. You confirm these
/// first: at the prompt, with --yes or with --confirm RELEASE.
///
/// If all brokers run, mqctl repairs queues, members and virtual hosts that do not. These repairs lose no message.
///
/// The same command resumes an interrupted recovery. It also restores metadata that is missing after a failed upgrade
/// to RabbitMQ 4.3.
///
/// Strategies that can lose data need the release name, typed or as --confirm RELEASE. Exit code 3 means that queues
/// are missing or do not run after the recovery, 69 that the state is unknown, and 78 that the strategy cannot work.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl recover prodmq                                           show the strategies and ask\n  mqctl recover prodmq --strategy auto --yes                     recover without a prompt\n  mqctl recover prodmq --strategy auto --dry-run -v              print the plan with its commands\n  mqctl recover prodmq --evidence-only -o json | jq .verdict     print the verdict only"
)]
pub struct Recover {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Recovery strategy; skips the prompt
    #[arg(long, value_enum, value_name = "STRATEGY")]
    pub strategy: Option<StrategyChoice>,
    /// Start this pod first (default: the one that stopped last)
    #[arg(long, value_name = "POD", requires = "strategy", conflicts_with_all = ["evidence_only", "abandon"])]
    pub node: Option<String>,
    /// Save and show the evidence without starting or stopping brokers
    ///
    /// Exit code 3 means that some brokers could not be read. Without a terminal, helper pods need --yes.
    #[arg(long, conflicts_with = "strategy")]
    pub evidence_only: bool,
    /// Do not create helper pods to read the volumes of stopped pods
    #[arg(long)]
    pub no_helper_pods: bool,
    /// Give up an interrupted recovery that cannot be finished
    ///
    /// Restores the StatefulSet and starts all brokers without waiting for them. The plan shows what this can lose.
    /// Afterwards `upgrade` works again, for example to correct an image or a limit that keeps the brokers from
    /// starting.
    #[arg(long, conflicts_with_all = ["strategy", "evidence_only"])]
    pub abandon: bool,
}

/// A recovery strategy, or the one that the evidence recommends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum StrategyChoice {
    /// Use the least disruptive strategy that can work
    Auto,
    /// Start all brokers at once
    Together,
    /// Start the broker that stopped last, then the others
    NewestFirst,
    /// Remove a member whose volume is lost and let it join again
    Forget,
    /// Force one broker to start from its own data (Mnesia)
    ForceBoot,
    /// Continue with the only volume that is left (Khepri)
    KhepriStandalone,
    /// Start on Khepri after a failed upgrade to RabbitMQ 4.3
    Repair,
}

impl StrategyChoice {
    /// Nothing for `auto`.
    pub fn strategy(self) -> Option<Strategy> {
        match self {
            Self::Auto => None,
            Self::Together => Some(Strategy::Together),
            Self::NewestFirst => Some(Strategy::NewestFirst),
            Self::Forget => Some(Strategy::Forget),
            Self::ForceBoot => Some(Strategy::ForceBoot),
            Self::KhepriStandalone => Some(Strategy::KhepriStandalone),
            Self::Repair => Some(Strategy::Repair),
        }
    }
}
