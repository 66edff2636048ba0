//! The arguments of `mqctl list`.

use clap::Args;

/// List all RabbitMQ releases in the Kubernetes cluster
///
/// Shows each StatefulSet that runs RabbitMQ, and whether mqctl can manage it. The version is the image tag. The list
/// shows only whether pods are ready; `mqctl status` asks the brokers. It also shows releases of which only Services or
/// volumes are left.
///
/// mqctl reads all namespaces, unless you pass --namespace. Without the permission for that, it reads the namespaces of
/// your profiles. Exit code 69 means that not everything could be read. Pods do not change the exit code.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl list                     list the releases of all namespaces\n  mqctl list -n shop -o json     print those of one namespace as JSON"
)]
pub struct ListArgs {
    /// Keep the list up to date until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
}
