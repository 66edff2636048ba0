//! `mqctl` runs RabbitMQ clusters on Kubernetes through Helm and kubectl.
//!
//! This library contains the code of the program `mqctl`, so that tests can use it. Its API may
//! change at any time. A command runs in this order: parse → load → observe → plan (pure) → show →
//! consent → execute → report.
//!
//! `CONTRIBUTING.md` has a map of the modules. Each imports only from the layers below it.

use crate::context::Context;
use crate::engine::outdated::plan_again_if_outdated;
use crate::error::exit_code::ExitCode;

pub mod app;
pub mod chart;
pub mod commands;
pub mod context;
pub mod definitions;
pub mod diagnosis;
pub mod engine;
pub mod error;
pub mod helm;
pub mod kube;
pub mod live;
pub mod operations;
pub mod profile;
pub mod rabbitmq;
pub mod system;
pub mod text;
pub mod ui;

/// Runs the program and returns its exit code.
#[expect(clippy::disallowed_methods, reason = "door: a panic cannot return its exit code")]
pub fn main() -> std::process::ExitCode {
    if let Some(code) = system::process::tied::become_child() {
        return code;
    }

    // mqctl may be killed at any moment, so a bug can end it at once too.
    std::panic::set_hook(Box::new(|panic| {
        let exit_code = ui::output::print_panic(panic.location());
        std::process::exit(exit_code.code().into());
    }));

    text::command_name::set_invoked_name(&std::env::args_os().next().unwrap_or_default());
    let exit_code = match app::parse() {
        Ok(cli) => run(&cli),
        Err(error) => app::report(&error),
    };
    ui::output::print_missing_result(exit_code);
    std::process::ExitCode::from(exit_code.code())
}

fn run(cli: &app::Cli) -> ExitCode {
    let result = Context::new(&cli.globals, app::operation_of(&cli.command)).and_then(|context| {
        plan_again_if_outdated(|| app::run(&cli.command, &context))
            .map_err(|error| live::discovery::advise(&context, context.advise(error)))
    });
    result.unwrap_or_else(|error| ui::output::print_error(&error))
}
