//! `mqctl completions SHELL`

use clap::Args;
use clap_complete::Shell;

use crate::app;
use crate::error::exit_code::ExitCode;
use crate::ui::output;

/// Print a completion script for a shell
///
/// Save the script where the shell looks for completions. It completes commands, flags and their
/// values. For zsh, the directory must be in $fpath.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl completions bash > ~/.local/share/bash-completion/completions/mqctl     for bash
  mqctl completions zsh > ~/.zfunc/_mqctl                                       for zsh
  mqctl completions fish > ~/.config/fish/completions/mqctl.fish                for fish")]
pub struct CompletionsArgs {
    /// Shell that runs the script
    #[arg(value_name = "SHELL")]
    pub shell: Shell,
}

pub(crate) fn run(args: &CompletionsArgs) -> ExitCode {
    let parser = app::parser();
    let name = parser.get_name().to_owned();
    let mut command = app::complete(parser.bin_name(&name));

    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, name, &mut script);
    output::print_verbatim(String::from_utf8_lossy(&script).trim_end());
    ExitCode::Success
}
