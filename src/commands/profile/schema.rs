//! `mqctl profile schema`

use clap::Args;

use crate::error::exit_code::ExitCode;
use crate::profile;
use crate::ui::output;

/// Print the JSON Schema for profiles
///
/// The schema gives your editor completion, documentation and validation. To use it with the YAML
/// language server (VS Code, Neovim, Helix), make this the first line of your profile:
///
/// `# yaml-language-server: $schema=mqctl.schema.json`
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  mqctl profile schema > profiles/mqctl.schema.json     save it for the editor")]
pub struct SchemaArgs {}

pub(crate) fn run() -> ExitCode {
    output::print_schema(&profile::schema());
    ExitCode::Success
}
