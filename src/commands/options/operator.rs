//! The `--install-operator` flag.

use clap::Args;

use crate::kube::operator::MANIFEST;

#[derive(Debug, Args)]
pub struct OperatorArgs {
    /// Install the RabbitMQ Cluster Operator if it's missing
    ///
    /// Only for `chart: operator`. Applies the official 2.20.0 manifest, or the file or URL you
    /// give. The plan shows a checksum that you can append to MANIFEST to pin its contents. In a
    /// terminal, mqctl offers this automatically unless you pass --yes.
    #[arg(
        long,
        value_name = "MANIFEST",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = MANIFEST
    )]
    pub install_operator: Option<String>,
}
