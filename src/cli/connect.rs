//! `mqctl connect NAME`

use clap::Args;

/// Connect clients on this computer to the brokers
///
/// Opens a port on 127.0.0.1 for each protocol of the release, prints the URLs, and runs until Ctrl-C. The ports stay
/// the same when pods restart. If the usual port of a protocol is in use, mqctl chooses another one.
///
/// With --exec, the command gets the URLs with the password as `AMQP_URL`, `MQTT_URL`, `MANAGEMENT_URL` and so on, and
/// mqctl exits with the exit code of the command.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl connect prodmq --reveal               print URLs with the password\n  mqctl connect prodmq --ui                   open the management page\n  mqctl connect prodmq --exec -- ./client     run a client"
)]
pub struct Connect {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Include the password in the URLs, if stdout is a terminal
    #[arg(long)]
    pub reveal: bool,
    /// Print the password even if stdout is not a terminal
    #[arg(long, requires = "reveal", conflicts_with = "exec")]
    pub force: bool,
    /// Open the management page and copy the password to the clipboard
    #[arg(long)]
    pub ui: bool,
    /// Run COMMAND with the URLs in its environment
    #[arg(long, requires = "command", conflicts_with_all = ["reveal", "ui"])]
    pub exec: bool,
    /// The command for --exec, with its arguments
    #[arg(last = true, value_name = "COMMAND", requires = "exec", conflicts_with_all = ["reveal", "ui"])]
    pub command: Vec<String>,
}
