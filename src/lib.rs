//! `mqctl` runs RabbitMQ clusters on Kubernetes using Helm and kubectl.
//!
//! This library exists so that tests can use the binary's code. Its API may change at any time.
//! Commands go through these phases: parse → load → observe → plan (pure) → show → confirm →
//! execute → report.
//!
//! Each layer imports only from those listed after it. `CONTRIBUTING.md` has a more detailed map.
//!
//! - `app`: the list of commands, help and completions
//! - `commands`: each command's arguments and page
//! - `operations`: what commands do
//! - `engine`: confirms and executes plans
//! - `diagnosis`: what is wrong, and why
//! - `live`: the release as it is
//! - `context`: the environment and the global flags
//! - `definitions`: definitions files
//! - `profile`: the release as the user wants it
//! - `chart`: the built-in chart, and the families of other charts
//! - `rabbitmq`: calls to a broker
//! - `helm`: Helm's commands and release records
//! - `kube`: the connection to Kubernetes, and its objects
//! - `system`: processes, the clock, files and formats
//! - `ui`: output, prompts and progress
//! - `error`: failures and their codes
//! - `text`: styled text, and commands that a user may paste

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
#[expect(clippy::disallowed_methods, reason = "I/O boundary: a panic cannot return an exit code")]
pub fn main() -> std::process::ExitCode {
    // Helm and kubectl run mqctl as their credential plugin.
    let args: Vec<String> =
        std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    if let Some(code) = kube::connection::become_plugin(&args) {
        return code;
    }

    // mqctl is safe to kill at any point, so a panic can exit immediately too.
    std::panic::set_hook(Box::new(|panic| {
        let exit_code = ui::output::print_panic(panic.location());
        std::process::exit(exit_code.code().into());
    }));

    system::machine::raise_file_limit();
    text::command_name::set_invoked_name(&std::env::args_os().next().unwrap_or_default());
    let exit_code = match app::parse() {
        Ok(cli) => run(&cli),
        Err(error) => app::report(&error),
    };
    system::process::guardian::dismiss();
    ui::output::print_missing_result(exit_code);
    std::process::ExitCode::from(exit_code.code())
}

fn run(cli: &app::Cli) -> ExitCode {
    live::credentials::withhold_variables();

    let result = Context::new(&cli.globals, app::operation_of(&cli.command)).and_then(|context| {
        plan_again_if_outdated(|| app::run(&cli.command, &context))
            .map_err(|error| live::discovery::advise(&context, context.advise(error)))
    });
    result.unwrap_or_else(|error| ui::output::print_error(&error))
}
