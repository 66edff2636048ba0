//! `mqctl rebuild`

use std::path::PathBuf;

use clap::Args;

/// Replace a cluster with a new one that has the same definitions
///
/// This is the last resort if `mqctl recover` cannot help: all messages are lost. mqctl counts the messages, saves the
/// definitions, deletes the release and its volumes, installs the profile, imports the definitions and compares the
/// brokers with them. The Erlang cookie, the password and the Service of `mqctl expose` stay the same.
///
/// If no broker answers, mqctl imports the last backup. The plan shows its age. A rebuild needs the release name, typed
/// or as --confirm RELEASE. The same command finishes an interrupted rebuild, with the same backup.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl rebuild prodmq --dry-run              show the plan and the messages that would be lost\n  mqctl rebuild prodmq                        show the plan and ask for the release name\n  mqctl rebuild prodmq --file backup.json     import this backup"
)]
pub struct Rebuild {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Import this file (default: a new export, or the last backup)
    #[arg(long, value_name = "PATH", group = "source")]
    pub file: Option<PathBuf>,
    /// Import no backup; only what the profile declares comes back
    #[arg(long, group = "source")]
    pub no_import: bool,
    /// Cancel an interrupted rebuild, and leave the cluster as it is
    #[arg(long, group = "source")]
    pub abandon: bool,
}
