//! Recognizes mqctl's own commands where they only exist as text: on the command line, in a
//! suggested fix and in the journal's history.

use strum::{EnumString, VariantNames};

/// The commands that some decision depends on. A test checks their names against the CLI.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Subcommand {
    Abandon,
    Backup,
    Credentials,
    Ctl,
    Definitions,
    Delete,
    Doctor,
    ForceBoot,
    Init,
    Inspect,
    Install,
    Migrate,
    Plan,
    Rebuild,
    Recover,
    Start,
    Upgrade,
}

impl Subcommand {
    /// Parses the first word of a command such as `delete --purge` or `credentials show`.
    pub(crate) fn of(command: &str) -> Option<Self> {
        command.split(' ').next()?.parse().ok()
    }
}
