//! `mqctl completions SHELL`

use crate::cli::{self, Completions};
use crate::error::exit_code::ExitCode;
use crate::terminal::output;

pub(crate) fn run(args: &Completions) -> ExitCode {
    let parser = cli::parser();
    let name = parser.get_name().to_owned();
    let mut command = cli::complete(parser.bin_name(&name));
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, name, &mut script);
    output::print_verbatim(String::from_utf8_lossy(&script).trim_end());
    ExitCode::Success
}
