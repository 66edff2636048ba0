//! Opens pipes and starts processes, but never both at once.
//!
//! macOS takes two steps to open a pipe that children don't inherit. A child that started in between
//! would keep the pipe open, and its reader would never see the end.

#![expect(clippy::disallowed_methods, reason = "I/O boundary: spawns child processes")]

use std::ffi::{OsStr, OsString};
use std::io::{self, PipeReader, PipeWriter};
use std::os::unix::process::CommandExt as _;
use std::sync::Mutex;

use duct::{Expression, Handle};

use crate::system::parallel::lock;

static SPAWNING: Mutex<()> = Mutex::new(());

/// Environment variables that hold profile secrets and are withheld from child processes. The list
/// is global, like the environment itself, so it also covers code that creates its own runner.
static WITHHELD: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The beginnings of the variables that kubectl, Helm and their credential plugins log in with.
const FOR_LOGINS: [&str; 8] =
    ["AWS_", "AZURE_", "CLOUDSDK_", "GOOGLE_", "HELM_", "HTTPS_PROXY", "KUBECONFIG", "VAULT_"];

/// Adds environment variables that no child process may inherit, unless a login depends on them.
pub fn remove_from_env(mut variables: Vec<String>) {
    variables.retain(|name| !FOR_LOGINS.iter().any(|start| name.starts_with(start)));
    lock(&WITHHELD).extend(variables);
}

pub(super) fn pipe() -> io::Result<(PipeReader, PipeWriter)> {
    let _exclusive = lock(&SPAWNING);
    io::pipe()
}

pub(super) fn command(
    program: impl AsRef<OsStr>,
    args: impl IntoIterator<Item = impl Into<OsString>>,
) -> Expression {
    duct::cmd(program.as_ref(), args)
}

/// Keeps Ctrl-C from reaching the process.
pub(super) fn in_own_group(expression: &Expression) -> Expression {
    expression.before_spawn(|command| {
        command.process_group(0);
        Ok(())
    })
}

/// Starts a process that may outlive mqctl. It only gets a withheld variable if `expression` itself
/// sets it.
pub(super) fn start(expression: &Expression) -> io::Result<Handle> {
    let mut expression = expression.clone();
    for name in lock(&WITHHELD).iter() {
        expression = expression.env_remove(name);
    }

    let _exclusive = lock(&SPAWNING);
    expression.start()
}
