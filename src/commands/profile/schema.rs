//! `mqctl profile schema`

use clap::Args;

use crate::error::exit_code::ExitCode;
use crate::profile;
use crate::ui::output;

/// Print the JSON Schema of profiles for editors
///
/// With the schema, an editor completes fields, describes them and marks mistakes. The YAML
/// language server (VS Code, Neovim, Helix) uses it if this is the first line of the profile:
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
