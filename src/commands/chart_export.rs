//! `mqctl chart export DIR`

use anyhow::Result;
use serde_json::json;

use crate::chart::{self, BUILTIN_VERSION, EmbeddedChart};
use crate::cli::Export;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::terminal::output;

pub(crate) fn run(args: &Export, context: &Context) -> Result<ExitCode> {
    chart::require_empty(&args.folder)?;
    let written = !context.globals.dry_run;
    if written {
        chart::export(chart(args), &args.folder)?;
    }
    output::print_result(&if context.json() { to_json(args, written) } else { to_text(args, written) });
    Ok(ExitCode::Success)
}

fn chart(args: &Export) -> EmbeddedChart {
    if args.operator { EmbeddedChart::Operator } else { EmbeddedChart::Builtin }
}

fn to_text(args: &Export, written: bool) -> String {
    let verb = if written { "written" } else { "would be written" };
    let folder = args.folder.display();
    let count = chart(args).paths().len();
    format!(
        "chart {BUILTIN_VERSION} {verb} to {folder}: {count} files; README.md lists the requirements\nto use it, set `chart.ref` to this folder, relative to the profile"
    )
}

fn to_json(args: &Export, written: bool) -> String {
    output::to_json_text(&json!({
        "apiVersion": "mqctl/v1", "kind": "ChartExport", "path": args.folder, "written": written,
        "version": BUILTIN_VERSION, "digest": chart(args).digest(), "files": chart(args).paths(),
    }))
}
