//! `mqctl completions SHELL`

use crate::cli::{self, Completions};
use crate::error::exit_code::ExitCode;
use crate::terminal::output;

pub(crate) fn run(args: &Completions) -> ExitCode {
    let mut command = cli::command();
    let name = command.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, name, &mut script);
    output::print_verbatim(String::from_utf8_lossy(&script).trim_end());
    ExitCode::Success
}
