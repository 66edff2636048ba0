//! `mqctl explain [CODE]`

use serde_json::{Value, json};

use crate::cli::Explain;
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::terminal::screen::Stream;
use crate::terminal::{command_name, output};

pub(crate) fn run(args: &Explain, context: &Context) -> ExitCode {
    output::print_result(&match (args.code, context.json()) {
        (Some(code), false) => output::reflow(&command_name::localize(code.page()), Stream::Stdout),
        (Some(code), true) => output::to_json_text(&code.to_json()),
        (None, false) => list(),
        (None, true) => output::to_json_text(&list_as_json()),
    });
    ExitCode::Success
}

fn list() -> String {
    let row = |code: &ErrorCode| vec![code.to_string(), code.title().to_owned()];
    output::table(&ErrorCode::all().iter().map(row).collect::<Vec<_>>()).join("\n")
}

fn list_as_json() -> Value {
    let codes: Value = ErrorCode::all().iter().map(|code| json!({"code": code, "title": code.title()})).collect();
    json!({"apiVersion": "mqctl/v1", "kind": "Codes", "codes": codes})
}
