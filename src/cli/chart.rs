//! The arguments of `mqctl chart`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// Export the built-in chart
#[derive(Debug, Args)]
pub struct ChartArgs {
    #[command(subcommand)]
    pub command: ChartCommand,
}

#[derive(Debug, Subcommand)]
pub enum ChartCommand {
    Export(Export),
}

/// Write the built-in chart to a directory
///
/// The files are identical to those that `mqctl install` passes to Helm. The directory must be new or empty: mqctl does
/// not overwrite files.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl chart export charts/rabbitmq     then inspect it: helm lint charts/rabbitmq")]
pub struct Export {
    /// Directory for the chart; must be new or empty
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// Write the variant that creates a RabbitmqCluster
    #[arg(long)]
    pub operator: bool,
}
