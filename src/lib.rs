//! `mqctl` runs RabbitMQ clusters on Kubernetes through Helm and kubectl.
//!
//! This library contains the code of the program `mqctl`, so that tests can use it. Its API may change at any time. A
//! command runs in this order: parse → load → observe → plan (pure) → show → consent → execute → report.

use crate::commands::self_test;
use crate::error::exit_code::ExitCode;
use crate::execute::outdated::plan_again_if_outdated;
use crate::terminal::{command_name, output};
use crate::tools::process;

pub mod chart;
pub mod cli;
pub mod cluster;
pub mod commands;
mod context;
pub mod credentials;
pub mod doctor;
pub mod error;
pub mod execute;
pub mod plan;
pub mod profile;
pub mod recovery;
pub mod terminal;
pub mod tools;

/// Runs the program and returns its exit code.
#[expect(clippy::disallowed_methods, reason = "door: a panic cannot return its exit code")]
pub fn main() -> std::process::ExitCode {
    if let Some(code) = process::tied::become_child() {
        return code;
    }
    // mqctl may be killed at any moment, so a bug can end it at once too.
    std::panic::set_hook(Box::new(|panic| {
        output::print_panic(panic);
        std::process::exit(ExitCode::InternalError.code().into());
    }));
    command_name::set_invoked_name(&std::env::args_os().next().unwrap_or_default());
    if std::env::args_os().skip(1).eq([self_test::ARGUMENT]) {
        return self_test::main();
    }
    let outcome = match cli::parse() {
        Ok(cli) => run(&cli),
        Err(error) => output::print_usage_error(&error),
    };
    std::process::ExitCode::from(outcome.code())
}

fn run(cli: &cli::Cli) -> ExitCode {
    let result = context::Context::new(&cli.globals).and_then(|context| {
        plan_again_if_outdated(|| commands::run(&cli.command, &context)).map_err(|error| context.advise(error))
    });
    result.unwrap_or_else(|error| output::print_error(&error))
}
