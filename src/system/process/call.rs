//! A call of a program, as plain data.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use duct::Expression;

use super::child::Child;
use super::remote::{Remote, Retry};
use super::stdin::{Stdin, StdinPart};
use super::{MAX_POD_OUTPUT, MAX_USER_OUTPUT};
use crate::error::{ErrorKind, Failure};
use crate::text::{Command, Text, flags, printable};

/// A program that mqctl starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    Helm,
    Kubectl,
    /// Reports whether a secrets file is tracked. mqctl works without Git.
    Git,
    /// Stores backups, unless they go to a directory.
    Restic,
    /// A command from the profile that prints a secret.
    Named(String),
}

impl Program {
    pub fn name(&self) -> &str {
        match self {
            Self::Helm => "helm",
            Self::Kubectl => "kubectl",
            Self::Git => "git",
            Self::Restic => "restic",
            Self::Named(name) => name,
        }
    }

    pub(super) fn reads_kubeconfig(&self) -> bool {
        matches!(self, Self::Helm | Self::Kubectl)
    }
}

/// A single program invocation. `Display` prints it as a command line that can be pasted.
#[derive(Clone, Debug, PartialEq)]
pub struct CommandSpec {
    pub program: Program,
    /// The Helm or kubectl subcommand, such as `upgrade`. Also included in `args`.
    pub subcommand: Option<String>,
    pub args: Vec<String>,
    pub stdin: Stdin,
    /// How long the child may run before it's killed.
    pub limit: Duration,
    /// The child's working directory, if different from mqctl's.
    pub dir: Option<PathBuf>,
    /// If set, this is returned as the output and the program isn't run.
    pub known_output: Option<&'static str>,
    /// `None` if the call doesn't contact a cluster.
    pub remote: Option<Remote>,
    /// Variables of mqctl's environment that the child doesn't inherit.
    pub hidden_variables: Vec<String>,
}

impl CommandSpec {
    pub fn new<S: Into<String>>(program: Program, args: impl IntoIterator<Item = S>) -> Self {
        Self {
            program,
            subcommand: None,
            args: args.into_iter().map(Into::into).collect(),
            stdin: Stdin::default(),
            limit: Duration::from_secs(30),
            dir: None,
            known_output: None,
            remote: None,
            hidden_variables: Vec::new(),
        }
    }

    /// A short name for error messages, such as `helm upgrade`.
    pub(crate) fn name(&self) -> String {
        match &self.subcommand {
            Some(subcommand) => format!("{} {subcommand}", self.program.name()),
            None => self.program.name().to_owned(),
        }
    }

    #[must_use]
    pub fn with_stdin(mut self, parts: Vec<StdinPart>) -> Self {
        self.stdin = Stdin(parts);
        self
    }

    #[must_use]
    pub fn with_timeout(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    #[must_use]
    pub(crate) fn with_retry(mut self, retry: Retry) -> Self {
        if let Some(remote) = &mut self.remote {
            remote.retry = retry;
        }
        self
    }

    /// # Errors
    /// The program would mistake a name in the arguments for a flag.
    pub(super) fn require_known_flags(&self) -> Result<(), Failure> {
        // A command that prints a secret is the user's own, even if it runs kubectl.
        if matches!(self.program, Program::Named(_)) {
            return Ok(());
        }
        let args: Vec<&str> = self.args.iter().map(String::as_str).collect();
        let Some(position) = flags::first_unknown(self.program.name(), &args) else {
            return Ok(());
        };

        let message = format!(
            "`{:.100}` is not a valid name: `{}` would read it as a flag",
            printable::one_line(args[position]),
            self.name()
        );
        Err(Failure::new(ErrorKind::Mismatch, message))
    }

    /// Starts an expression from `CommandRunner::without_input`.
    #[expect(clippy::needless_pass_by_value, reason = "closes our copies of the child's pipes")]
    pub(super) fn start(&self, expression: Expression) -> Result<Child, Failure> {
        let child = match self.program {
            Program::Named(_) => Child::of_user(&expression),
            _ => Child::of_tool(&expression),
        };
        child.map_err(|error| not_started(&self.program, &error.to_string()))
    }

    pub(super) fn hide_variables(&self, expression: Expression) -> Expression {
        self.hidden_variables.iter().fold(expression, |it, name| it.env_remove(name))
    }

    pub(super) fn output_limit(&self) -> u64 {
        match self.program {
            _ if self.subcommand.as_deref() == Some("exec") => MAX_POD_OUTPUT,
            Program::Named(_) => MAX_USER_OUTPUT,
            _ => u64::MAX,
        }
    }

    /// The command line. For commands that run code in a pod, the line alone says little, so the
    /// input follows with placeholders for secrets. Manifests and values are omitted, because they
    /// may contain chart secrets.
    pub(crate) fn with_code(&self) -> String {
        let function_input = self.stdin.0.iter().find_map(|part| match part {
            StdinPart::Compressed(input) => Some(input),
            _ => None,
        });
        let runs_code = self.subcommand.as_deref() == Some("exec") && !self.stdin.0.is_empty();

        match function_input {
            Some(input) => format!("{self}\n< {input}"),
            None if runs_code => {
                format!("{self}\n< {}", self.stdin.to_string().trim_end().replace('\n', "\n< "))
            }
            None => self.to_string(),
        }
    }
}

impl fmt::Display for CommandSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program.name())?;
        for arg in &self.args {
            write!(f, " {}", shell_words::quote(arg))?;
        }
        Ok(())
    }
}

impl From<&CommandSpec> for Text {
    fn from(spec: &CommandSpec) -> Self {
        Command::new([spec.program.name()]).args(&spec.args).into()
    }
}

pub(super) fn not_started(program: &Program, reason: &str) -> Failure {
    let name = program.name();
    // The first is `ENOENT`, and the second is how a shell puts it.
    let is_missing = reason.ends_with("(os error 2)") || reason == "not found";
    let message = if is_missing {
        format!("`{name}` is not on PATH")
    } else {
        format!("cannot start `{name}`: {reason}")
    };
    Failure::new(ErrorKind::Unreachable, message)
}
