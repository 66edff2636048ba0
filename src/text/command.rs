//! A command that mqctl prints for the user to paste.

use std::fmt;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use super::{Subcommand, Text, command_name, flags, shell};

/// Substituted for a name that the program would mistake for a flag.
const INVALID_NAME: &str = "INVALID-NAME";

/// `Display` shell-quotes every word, so a name from the cluster always stays a single argument.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String", inline, description = "")]
pub struct Command {
    program: Program,
    /// Already quoted.
    words: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Program {
    /// mqctl under the name it was invoked as, followed by this run's cluster selection flags.
    Mqctl,
    MqctlOffline,
    /// The program is the first word.
    Other,
}

impl Command {
    /// An mqctl command that talks to the cluster. Use `mqctl!` for words of mixed types.
    pub fn mqctl(words: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { program: Program::Mqctl, words: Vec::new() }.args(words)
    }

    /// A command for another program, given as the first word. Use `Target` to build kubectl and
    /// helm commands.
    pub fn new(words: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { program: Program::Other, words: Vec::new() }.args(words)
    }

    /// A kubectl command about this run's cluster as a whole, for code that has no `Target`.
    pub(crate) fn kubectl(words: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self::new(["kubectl"]).args(command_name::cluster_flags()).args(words)
    }

    /// Omits the cluster selection flags, for mqctl commands that don't need them, such as
    /// `explain` or `--help`.
    #[must_use]
    pub fn offline(self) -> Self {
        match self.program {
            Program::Mqctl => Self { program: Program::MqctlOffline, ..self },
            Program::MqctlOffline | Program::Other => self,
        }
    }

    #[must_use]
    pub fn args(mut self, words: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.words.extend(words.into_iter().map(|word| shell::quote(word.as_ref()).into_owned()));
        while let Some(position) = self.unknown_flag() {
            INVALID_NAME.clone_into(&mut self.words[position]);
        }
        self
    }

    fn unknown_flag(&self) -> Option<usize> {
        if self.is_mqctl() {
            return None;
        }

        let (program, args) = self.words.split_first()?;
        let args: Vec<&str> = args.iter().map(|word| shell::without_opening_quote(word)).collect();
        Some(flags::first_unknown(program, &args)? + 1)
    }

    /// Adds a path in a form that can't be mistaken for a flag.
    #[must_use]
    pub fn path(self, path: &Path) -> Self {
        self.unquoted(shell::path(path))
    }

    /// Adds raw shell syntax, such as `| jq .verdict` or `…`. Never pass untrusted text.
    #[must_use]
    pub fn unquoted(mut self, syntax: impl fmt::Display) -> Self {
        self.words.push(syntax.to_string());
        self
    }

    /// Pipes the output into another program. Don't add arguments after this.
    #[must_use]
    pub(crate) fn pipe(self, next: Self) -> Self {
        self.unquoted("|").unquoted(next)
    }

    /// Runs another command if this one succeeds. Don't add arguments after this.
    #[must_use]
    pub(crate) fn and(self, next: &Self) -> Self {
        self.unquoted("&&").unquoted(next)
    }

    pub(crate) fn is_mqctl(&self) -> bool {
        self.program != Program::Other
    }

    /// `None` for another program, or a command that no decision depends on.
    pub(crate) fn subcommand(&self) -> Option<Subcommand> {
        if self.is_mqctl() { Subcommand::of(self.words.first()?) } else { None }
    }

    /// Adds a comment, which a page prints below the command.
    pub fn comment(self, comment: impl fmt::Display) -> Text {
        Text::from(self).comment(comment)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.program {
            Program::Mqctl => {
                write!(formatter, "{}{} ", command_name::typed(), command_name::target_flags())?;
            }
            Program::MqctlOffline => write!(formatter, "{} ", command_name::typed())?,
            Program::Other => {}
        }
        formatter.write_str(&self.words.join(" "))
    }
}

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
