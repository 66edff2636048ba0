//! `mqctl delete`

use clap::Args;

/// Uninstall a release and keep its data
///
/// Stops the brokers one by one and uninstalls the Helm release. The volumes, the Secret with the credentials, the
/// Service for external clients and the profile are kept. `mqctl install` brings the cluster back with its data.
///
/// --purge also deletes the volumes, the Secret and the Service. This cannot be undone, and needs the release name,
/// typed or as --confirm RELEASE. mqctl saves the definitions first. The profile and its secrets file are kept.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl delete prodmq                              keep the data\n  mqctl delete prodmq --purge                      delete the data; asks for the release name\n  mqctl delete prodmq --purge --confirm prodmq     delete the data without a prompt"
)]
pub struct Delete {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Delete the volumes and the Secret too; all messages are lost
    #[arg(long)]
    pub purge: bool,
    /// Repair the Helm release record if it uses a removed Kubernetes API
    ///
    /// mqctl keeps a copy of the record. At a terminal, the plan contains this step without the flag, unless you pass
    /// --yes.
    #[arg(long)]
    pub repair_record: bool,
}
