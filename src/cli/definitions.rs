//! `mqctl definitions …`

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// Back up and restore users, queues and policies
///
/// Definitions are virtual hosts, users, permissions, parameters, policies, exchanges, queues and bindings. They
/// contain no messages.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl definitions export prodmq --file backup.json     save a backup\n  mqctl definitions import prodmq --file backup.json     restore it"
)]
pub struct DefinitionsArgs {
    #[command(subcommand)]
    pub command: DefinitionsCommand,
}

#[derive(Debug, Subcommand)]
pub enum DefinitionsCommand {
    #[command(alias = "backup")]
    Export(ExportDefinitions),
    #[command(alias = "restore")]
    Import(ImportDefinitions),
}

/// Save the definitions of the brokers to a file
///
/// The file is sorted, so that you can compare two exports line by line. Only you can read it, because it contains
/// password hashes. If the export fails, an existing file stays as it is.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl definitions export prodmq --file backup.json     save a backup")]
pub struct ExportDefinitions {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Write this file (default: a new one in the folder of --backup-dir)
    #[arg(long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}

/// Restore definitions from a file
///
/// Checks the file, saves the current definitions, imports what is missing or different, and compares the brokers with
/// the file. Nothing is deleted. The user of the profile keeps its password, and `guest` is left out if its password is
/// well known.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl definitions import prodmq --file backup.json     show the plan and ask")]
pub struct ImportDefinitions {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Read this file, an export of mqctl or RabbitMQ
    #[arg(long, value_name = "PATH")]
    pub file: PathBuf,
}
