//! `mqctl export chart DIR`: writes the built-in chart to a directory.

use std::path::Path;

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use crate::chart::{self, BUILTIN_VERSION, EmbeddedChart};
use crate::context::Context;
use crate::ui::output;
use crate::ui::page::Page;

/// The result of `export chart`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ChartExport<'a> {
    path: &'a Path,
    /// False in a dry run.
    written: bool,
    version: &'static str,
    digest: String,
    files: Vec<&'static Path>,
}

pub(super) fn run(chart: EmbeddedChart, dir: &Path, context: &Context) -> Result<()> {
    chart::require_empty(dir)?;
    let written = !context.globals.dry_run;
    if written {
        chart::export(chart, dir)?;
    }

    if context.json() {
        output::print_json(ChartExport {
            path: dir,
            written,
            version: BUILTIN_VERSION,
            digest: chart.digest(),
            files: chart.paths(),
        });
    } else {
        output::print_result(page(chart, dir, written));
    }
    Ok(())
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
