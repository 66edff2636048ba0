//! `mqctl chart export DIR`: writes the built-in chart to a folder.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::chart::{self, BUILTIN_VERSION, EmbeddedChart};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::ui::output;
use crate::ui::page::Page;

/// Export the built-in chart, or show its values
#[derive(Debug, Args)]
pub struct ChartArgs {
    #[command(subcommand)]
    pub command: ChartCommand,
}

#[derive(Debug, Subcommand)]
pub enum ChartCommand {
    Export(ChartExportArgs),
    /// Show version, digest and default values of the built-in chart
    #[command(after_help = "\
Example:
  mqctl chart values     show what `values:` of a profile can contain")]
    Values,
}

/// Write the built-in chart to a directory
///
/// The files are identical to those that `mqctl install` passes to Helm. The directory must be new
/// or empty: mqctl does not overwrite files.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  mqctl chart export charts/rabbitmq     write the chart into this folder")]
pub struct ChartExportArgs {
    /// Directory for the chart; must be new or empty
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// Write the variant that creates a RabbitmqCluster
    #[arg(long)]
    pub operator: bool,
}

pub(crate) fn run(args: &ChartArgs, context: &Context) -> Result<ExitCode> {
    let ChartCommand::Export(args) = &args.command else {
        show_values(context);
        return Ok(ExitCode::Success);
    };
    let chart = if args.operator { EmbeddedChart::Operator } else { EmbeddedChart::Builtin };

    chart::require_empty(&args.folder)?;
    let written = !context.globals.dry_run;
    if written {
        chart::export(chart, &args.folder)?;
    }

    if context.json() {
        output::print_json(&json!({
            "apiVersion": "mqctl/v1",
            "kind": "ChartExport",
            "path": args.folder,
            "written": written,
            "version": BUILTIN_VERSION,
            "digest": chart.digest(),
            "files": chart.paths(),
        }));
    } else {
        output::print_result(page(chart, &args.folder, written));
    }
    Ok(ExitCode::Success)
}

fn page(chart: EmbeddedChart, folder: &Path, written: bool) -> Page {
    let outcome = if written { "written" } else { "would be written" };

    let mut page = Page::new();
    page.line(format!(
        "chart {BUILTIN_VERSION} {outcome} to {}: {} files; README.md lists the requirements",
        folder.display(),
        chart.paths().len()
    ));
    page.line("to use it, set `chart.ref` to this folder, relative to the profile");
    page
}

fn show_values(context: &Context) {
    let values = chart::builtin_values();
    if context.json() {
        output::print_json(&json!({
            "apiVersion": "mqctl/v1",
            "kind": "ChartValues",
            "chart": chart::in_json(&chart::ChartRef::Builtin, EmbeddedChart::Builtin),
            "valuesYaml": values,
        }));
        return;
    }

    let version = BUILTIN_VERSION;
    let digest = EmbeddedChart::Builtin.digest();
    output::print_verbatim(&format!("# builtin {version}, digest {digest}\n{}", values.trim_end()));
}
