//! `mqctl definitions …`

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// Back up, restore, compare and sync users, queues and policies
///
/// Definitions are virtual hosts, users, permissions, parameters, policies, exchanges, queues and bindings. They
/// contain no messages.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl definitions export prodmq --file backup.json     save a backup\n  mqctl definitions import prodmq --file backup.json     restore it\n  mqctl definitions diff prodmq --file backup.json       show what has changed"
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
    Diff(DiffDefinitions),
    Sync(SyncDefinitions),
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
/// the file. Nothing is deleted. The user of the profile keeps its password and its permissions, and `guest` is left out
/// if its password is well known. While the brokers are starting, mqctl tries again until --timeout.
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

/// Compare two files, or a file and the brokers
///
/// Prints `+` for an entry that only the file (or the second file) has, `-` for one that it lacks, and `~` for one with
/// other values. Passwords and URIs are never printed. Two files need neither a profile nor a cluster.
///
/// Exit code 0 means no difference, and 2 means that differences were found.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl definitions diff prodmq                        brokers and profile\n  mqctl definitions diff prodmq --file backup.json     brokers and a backup\n  mqctl definitions diff old.json new.json             two files"
)]
pub struct DiffDefinitions {
    /// Profile name (reads profiles/NAME.yaml), or the first of two files
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// The second of two files
    #[arg(value_name = "FILE", conflicts_with = "file")]
    pub second: Option<PathBuf>,
    /// Compare with this file (default: `definitions` of the profile)
    #[arg(long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}

/// Apply the `definitions` file of the profile to the brokers
///
/// Adds and changes definitions as `mqctl upgrade` does, but leaves the Helm release as it is. Deletes nothing without
/// --prune.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl definitions sync prodmq                       add and change\n  mqctl definitions sync prodmq --prune --dry-run     show what would be deleted"
)]
pub struct SyncDefinitions {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Delete definitions that the file lacks
    ///
    /// The plan names each of them. To delete a queue with messages or consumers, you must confirm with the name of the
    /// release. mqctl keeps the user of the profile, the entries of `users`, the virtual host `/`, and the temporary
    /// queues and exchanges of clients.
    #[arg(long)]
    pub prune: bool,
}
