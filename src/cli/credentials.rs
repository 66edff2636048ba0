//! `mqctl credentials …`

use clap::{Args, Subcommand};

/// Show, check and change the Erlang cookie and the password
///
/// The brokers authenticate each other with the Erlang cookie. The password belongs to the first RabbitMQ user. The
/// volumes store a hash of the password, so a new installation on the same volumes needs the same password.
#[derive(Debug, Args)]
pub struct Credentials {
    #[command(subcommand)]
    pub command: CredentialsCommand,
}

#[derive(Debug, Subcommand)]
pub enum CredentialsCommand {
    Show(Show),
    Verify(Verify),
    Adopt(Adopt),
    Rotate(Rotate),
}

/// Show fingerprints of the Erlang cookie and the password
///
/// Shows the credentials of the profile and those of the Secret in the cluster. Equal fingerprints mean equal secrets.
/// With `tls` in the profile, also shows the certificate and its authority.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl credentials show prodmq              compare the fingerprints\n  mqctl credentials show prodmq --reveal     print the secrets"
)]
pub struct Show {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Print the secrets instead of fingerprints, if stdout is a terminal
    #[arg(long)]
    pub reveal: bool,
    /// Print the secrets even if stdout is not a terminal
    #[arg(long, requires = "reveal")]
    pub force: bool,
}

/// Check that profile, Secret and brokers use the same credentials
///
/// Compares the profile, the Secret in the cluster and every running broker. mqctl checks the Erlang cookie of a broker
/// by its hash, and the password by a login.
///
/// Exit code 0 means that all credentials match, 78 that some differ, and 69 that a broker did not answer.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl credentials verify prodmq     show which credentials differ")]
pub struct Verify {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

/// Save the credentials that the cluster uses
///
/// Use this command if the secrets file or the Secret in the cluster is lost, or if they differ. mqctl searches both,
/// the chart's own Secret and the running pods. The brokers confirm what it finds: the Erlang cookie by its hash, the
/// password by a login. If no broker runs, mqctl uses the first credentials that it finds, and shows a warning.
///
/// mqctl writes the credentials to NAME.secrets.yaml and to its own Secret. It keeps a copy of a secrets file that it
/// changes. It does not write to other sources, such as an environment variable or a command. For those, it prints the
/// fingerprint of the secret that belongs there.
///
/// The volumes store only a hash of the password. If the password is lost, --new-password sets a new one in the broker.
/// Messages, queues and other users stay as they are. If no broker runs, `mqctl install` sets the new password later.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl credentials adopt prodmq --dry-run          show the plan only\n  mqctl credentials adopt prodmq                    save the credentials\n  mqctl credentials adopt prodmq --new-password     if the password is lost"
)]
pub struct Adopt {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Generate a new password if the current one is not found
    #[arg(long)]
    pub new_password: bool,
}

/// Change the password or the Erlang cookie
///
/// Changes the password while the brokers run. Open connections stay open. If the probes of the chart log in with the
/// password, the brokers may restart one by one. With --cookie, all brokers stop and start again, and clients are
/// disconnected.
///
/// mqctl generates the new secret, or uses the one in the profile if it differs from the cluster. If the secret comes
/// from a source that the profile names, such as a command, change it there first. The same command resumes an
/// interrupted change with the same secret.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl credentials rotate prodmq              change the password\n  mqctl credentials rotate prodmq --cookie     change the Erlang cookie, with a full shutdown"
)]
pub struct Rotate {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Change the Erlang cookie instead; stops and starts all brokers
    #[arg(long)]
    pub cookie: bool,
    /// Renew the generated TLS certificate instead; needs no restart
    #[arg(long, conflicts_with = "cookie")]
    pub certificate: bool,
}
