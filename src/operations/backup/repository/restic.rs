//! Backups in a restic repository. Each file is one snapshot, with its key in a tag.

use std::io::{Read, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use serde::Deserialize;

use super::PASSWORD_VARIABLES;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::system::process::{CommandOutput, CommandRunner, CommandSpec, Program};
use crate::system::units::MAX_TIMEOUT;
use crate::text::printable::one_line;

const TAG: &str = "mqctl/";
/// Left to itself, restic retries an unresponsive server for 15 minutes.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Releases may share a repository, which restic locks while pruning. Keep the wait short, because
/// a broker may be down the whole time.
const AWAIT_LOCK: &str = "--retry-lock=2m";
/// Source: restic documentation, Scripting, "Exit codes". Before 0.17 all were 1.
const NO_REPOSITORY: i32 = 10;
const LOCKED: i32 = 11;
const WRONG_PASSWORD: i32 = 12;

/// Variables that are meant for the user's own backups, and that would break ours. restic gets all
/// others, because its backends, rclone, ssh and a password command can log in with any of them.
/// `--repo` overrides `RESTIC_REPOSITORY`.
///
/// Source: restic documentation, Scripting, "Environment Variables", and `restic init --help`.
const HIDDEN_VARIABLES: [&str; 11] = [
    // Hides the snapshots of all other hosts.
    "RESTIC_HOST",
    // Conflicts with `--repo`.
    "RESTIC_REPOSITORY_FILE",
    // Adds progress reports to the output.
    "RESTIC_PROGRESS_FPS",
    // These describe a second repository, which `init` refuses.
    "RESTIC_FROM_REPOSITORY",
    "RESTIC_FROM_REPOSITORY_FILE",
    "RESTIC_FROM_PASSWORD",
    "RESTIC_FROM_PASSWORD_FILE",
    "RESTIC_FROM_PASSWORD_COMMAND",
    "RESTIC_FROM_KEY_HINT",
    "RESTIC_REPOSITORY2",
    "RESTIC_REPOSITORY_FILE2",
];

/// The repository's directory, unless it's on a server.
pub(super) fn local_dir(repository: &str) -> Option<&Path> {
    Some(Path::new(repository.strip_prefix("local:").unwrap_or(repository)))
        .filter(|it| it.is_dir())
}

pub(super) fn require_usable(context: &Context) -> Result<()> {
    context.tools.require_installed(&Program::Restic)?;

    if PASSWORD_VARIABLES.iter().any(|name| context.variable(name).is_some()) {
        return Ok(());
    }
    Err(Failure::new(ErrorKind::Usage, "no password is set for the restic repository")
        .hint(
            "set RESTIC_PASSWORD or RESTIC_PASSWORD_FILE. Keep the password safe, because \
             you can't restore without it",
        )
        .into())
}

/// The second field is the repository.
pub(super) struct Restic<'a>(pub(super) &'a CommandRunner, pub(super) &'a str);

#[derive(Deserialize)]
struct Snapshot {
    id: String,
    #[serde(default)]
    tags: Vec<String>,
}

impl Restic<'_> {
    /// Lists files as (key, snapshot ID) pairs. Returns `None` if the repository doesn't exist.
    pub(super) fn list(&self) -> Result<Option<Vec<(String, String)>>> {
        let reply = self.0.run(&self.command(&["snapshots", "--json", "--no-lock"]))?;
        if reply.code == Some(NO_REPOSITORY) {
            return Ok(None);
        }

        let snapshots: Vec<Snapshot> = serde_json::from_str(&self.require(reply)?.stdout)?;
        let files = snapshots.into_iter().filter_map(|Snapshot { id, tags }| {
            Some((tags.iter().find_map(|tag| tag.strip_prefix(TAG))?.to_owned(), id))
        });
        Ok(Some(files.collect()))
    }

    /// Also removes stale locks.
    pub(super) fn prepare(&self) -> Result<()> {
        let mut reply = self.0.run(&self.command(&["unlock"]))?;
        if reply.code == Some(NO_REPOSITORY) {
            reply = self.0.run(&self.command(&["init"]))?;
        }
        self.require(reply).map(drop)
    }

    pub(super) fn put<T>(
        &self,
        key: &str,
        name: &str,
        write: &mut dyn FnMut(&mut dyn Write) -> Result<T>,
    ) -> Result<T> {
        let tag = format!("--tag={TAG}{key}");
        let name = format!("--stdin-filename={name}");
        let args = ["backup", "--quiet", AWAIT_LOCK, "--host=mqctl", &tag, "--stdin", &name];

        // A stream's error has restic's message, but not its exit code.
        self.0.write_input(&self.command(&args), write).map_err(|error| {
            let is_locked = error.to_string().contains("repository is already locked");
            if is_locked { locked(self.1).into() } else { error }
        })
    }

    pub(super) fn get<T>(
        &self,
        snapshot: &str,
        name: &str,
        read: &mut dyn FnMut(&mut dyn Read) -> Result<T>,
    ) -> Result<T> {
        let dump = self.command(&["dump", "--quiet", "--no-lock", snapshot, &format!("/{name}")]);
        self.0.read_output(&dump, read)
    }

    pub(super) fn delete(&self, snapshots: &[&str]) -> Result<()> {
        let forget =
            self.command(&[&["forget", "--quiet", AWAIT_LOCK, "--prune"], snapshots].concat());
        self.require(self.0.run(&forget.with_timeout(MAX_TIMEOUT))?).map(drop)
    }

    fn command(&self, args: &[&str]) -> CommandSpec {
        let command = CommandSpec::new(Program::Restic, [&["--repo", self.1], args].concat());
        CommandSpec {
            subcommand: Some(args[0].to_owned()),
            hidden_variables: HIDDEN_VARIABLES.map(str::to_owned).into(),
            ..command.with_timeout(TIMEOUT)
        }
    }

    fn require(&self, reply: CommandOutput) -> Result<CommandOutput> {
        let repository = self.1;
        let failure = match reply.code {
            Some(0) => return Ok(reply),
            Some(LOCKED) => locked(repository),
            Some(WRONG_PASSWORD) => Failure::new(
                ErrorKind::PermissionDenied,
                format!("wrong password for `{repository}`"),
            )
            .hint("set RESTIC_PASSWORD to the password the repository was created with"),
            None => {
                Failure::new(ErrorKind::Unreachable, format!("`{repository}` is not responding"))
                    .hint(
                        "check the address, and the access keys in restic's environment variables",
                    )
            }
            Some(_) => {
                let reason = one_line(reply.stderr.trim());
                Failure::new(
                    ErrorKind::Failed,
                    format!("restic cannot use `{repository}`: {reason:.400}"),
                )
                .hint(
                    "check the access keys in restic's environment variables, and that you \
                     have restic 0.17 or later",
                )
            }
        };
        Err(failure.into())
    }
}

/// mqctl removes stale locks before each backup, so the lock's holder is probably still running.
fn locked(repository: &str) -> Failure {
    Failure::new(ErrorKind::Failed, format!("`{repository}` is locked by another restic process"))
        .hint("wait for it to finish, then run the same command again")
        .hint("if it was killed, its lock expires after 30 minutes, and `restic unlock` then removes it")
}
