//! `mqctl chart export DIR`: writes the built-in chart to a directory.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Subcommand};
use schemars::JsonSchema;
use serde::Serialize;

use crate::chart::{self, BUILTIN_VERSION, ChartIdentity, EmbeddedChart};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::ui::document::Document;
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
    /// Show the built-in chart's version, digest and default values
    #[command(after_help = "\
Example:
  mqctl chart values     show what you can set under `values:` in a profile")]
    Values,
}

/// Write the built-in chart to a directory
///
/// These are the same files that `mqctl install` passes to Helm. Nothing is overwritten, so the
/// directory must be new or empty.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  mqctl chart export charts/rabbitmq     write the chart to this directory")]
pub struct ChartExportArgs {
    /// Directory for the chart; must be new or empty
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// Write the variant that creates a RabbitmqCluster
    #[arg(long)]
    pub operator: bool,
}

/// The result of `chart export`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ChartExport<'a> {
    path: &'a Path,
    /// False in a dry run.
    written: bool,
    version: &'static str,
    digest: String,
    files: Vec<&'static Path>,
}

impl Document for ChartExport<'_> {}

/// The result of `chart values`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChartValues {
    chart: ChartIdentity<'static>,
    values_yaml: &'static str,
}

impl Document for ChartValues {}

pub(crate) fn run(args: &ChartArgs, context: &Context) -> Result<ExitCode> {
    let ChartCommand::Export(args) = &args.command else {
        show_values(context);
        return Ok(ExitCode::Success);
    };
    let chart = if args.operator { EmbeddedChart::Operator } else { EmbeddedChart::Builtin };

    chart::require_empty(&args.dir)?;
    let written = !context.globals.dry_run;
    if written {
        chart::export(chart, &args.dir)?;
    }

    if context.json() {
        output::print_json(ChartExport {
            path: &args.dir,
            written,
            version: BUILTIN_VERSION,
            digest: chart.digest(),
            files: chart.paths(),
        });
    } else {
        output::print_result(page(chart, &args.dir, written));
    }
    Ok(ExitCode::Success)
}

fn page(chart: EmbeddedChart, dir: &Path, written: bool) -> Page {
    let outcome = if written { "Wrote" } else { "Would write" };

    let mut page = Page::new();
    page.line(format!(
        "{outcome} chart {BUILTIN_VERSION} to {} ({} files). Its README.md lists the \
         requirements.",
        dir.display(),
        chart.paths().len()
    ));
    page.line("To use it, set `chart.ref` to this directory, relative to the profile.");
    page
}

fn show_values(context: &Context) {
    let values = chart::builtin_values();
    if context.json() {
        output::print_json(ChartValues {
            chart: ChartIdentity::new(&chart::ChartRef::Builtin, EmbeddedChart::Builtin),
            values_yaml: values,
        });
        return;
    }

    let version = BUILTIN_VERSION;
    let digest = EmbeddedChart::Builtin.digest();
    output::print_verbatim(&format!("# builtin {version}, digest {digest}\n{}", values.trim_end()));
}
