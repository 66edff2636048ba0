//! `mqctl bundle`

use std::path::PathBuf;

use clap::Args;

/// Save all evidence about a release in one archive, without secrets
///
/// The archive contains what `mqctl doctor` reads and finds, the profile, and the logs, events, configuration and
/// definitions. mqctl masks passwords, Erlang cookies, keys and tokens. Names and addresses stay, so look through the
/// files before you publish them. Only you can read the archive. Nothing in the cluster changes.
///
/// The exit code is 0 if the archive was written, even if the release is unhealthy.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl bundle prodmq --file prodmq.tar.gz     save the evidence\n  mqctl doctor --from-bundle prodmq.tar.gz     diagnose it on any computer"
)]
pub struct Bundle {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Write this file (default: RELEASE-bundle-TIME.tar.gz)
    #[arg(long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}
