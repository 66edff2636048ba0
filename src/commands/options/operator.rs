//! The flag of the commands that can install the RabbitMQ Cluster Operator.

use clap::Args;

use crate::kube::operator::MANIFEST;

#[derive(Debug, Args)]
pub struct OperatorArgs {
    /// Install the RabbitMQ Cluster Operator if the cluster lacks it
    ///
    /// Only for `chart: operator`. mqctl applies the manifest of version 2.20.0 from the operator's
    /// release page, or this file or URL. At a terminal, mqctl offers this without the flag, unless
    /// you pass --yes. The plan shows a checksum; append it to MANIFEST to refuse other content.
    #[arg(
        long,
        value_name = "MANIFEST",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = MANIFEST
    )]
    pub install_operator: Option<String>,
}
