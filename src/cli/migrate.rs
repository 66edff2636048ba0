//! `mqctl migrate`

use clap::Args;

/// Move a release and its messages to another chart
///
/// If the new chart can use the existing volumes, mqctl changes nothing. It prints the steps for a change in place,
/// during which no clients are served.
///
/// Otherwise, or with --as, mqctl installs a new release beside the old one, with the same size, credentials and
/// RabbitMQ version. It copies the definitions, and shovels move the messages of all durable queues. Both releases
/// serve clients meanwhile. Streams and queues that are not durable are not moved.
///
/// mqctl translates the values of the old chart. The plan names each setting that is left behind.
///
/// The same command resumes an interrupted migration; --to-chart is optional then. Exit code 75 means that messages are
/// left or that clients still use the old release. Exit code 3 means that queues or messages are missing in the new
/// release.
///
/// --retire then stops and uninstalls the old release. Its volumes, Secret and profile are kept.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl migrate prodmq --to-chart builtin --dry-run       show the plan only\n  mqctl migrate prodmq --to-chart builtin                 move to prodmq-next\n  mqctl migrate prodmq --to-chart builtin --as shopmq     move to shopmq\n  mqctl migrate prodmq --to-chart operator                move to a RabbitmqCluster\n  mqctl migrate prodmq --retire                           uninstall prodmq"
)]
pub struct Migrate {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Move to this chart; not needed to resume a migration
    #[arg(long, value_name = "CHART", value_parser = ["builtin", "operator"])]
    pub to_chart: Option<String>,
    /// Name the new profile and release (default: NAME-next)
    #[arg(long = "as", value_name = "NEW")]
    pub new: Option<String>,
    /// Run this image tag in the new release (default: the old version)
    #[arg(long, value_name = "TAG", requires = "to_chart")]
    pub image_tag: Option<String>,
    /// Turn classic and mirrored queues into this type (default: keep)
    ///
    /// The plan names the arguments and policy keys that quorum queues do not take. Clients can declare their queues as
    /// before. The new release needs RabbitMQ 3.12 or newer.
    #[arg(long, value_name = "TYPE", value_parser = ["quorum"], conflicts_with = "retire")]
    pub queues: Option<String>,
    /// Uninstall the old release if no message and no client is left
    #[arg(long)]
    pub retire: bool,
    #[command(flatten)]
    pub operator: super::operator::OperatorArgs,
}
