//! `mqctl self-test`: a check of a finished binary, for its tests only, so it is in no help page.
//!
//! A pattern with unsupported syntax does not fail the build. It fails when mqctl first uses it.

use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};

use crate::chart;
use crate::doctor::remedy;
use crate::error::code::ErrorCode;
use crate::terminal::output;
use crate::tools::pattern::pattern;

/// The argument that starts the check.
pub(crate) const ARGUMENT: &str = "self-test";

/// Runs the check and prints what it counted.
pub(crate) fn main() -> ExitCode {
    match check() {
        Ok(counted) => {
            output::print_result(&counted);
            ExitCode::SUCCESS
        }
        Err(error) => ExitCode::from(output::print_error(&error).code()),
    }
}

/// Compiles the patterns on standard input, a JSON list, and reads all files that are built into the binary.
fn check() -> Result<String> {
    let patterns: Vec<String> = serde_json::from_reader(std::io::stdin()).context("standard input is no JSON list")?;
    patterns.iter().map(String::as_str).map(pattern).for_each(drop);
    for code in ErrorCode::all() {
        ensure!(!code.title().is_empty(), "the page of `{code}` is empty");
    }
    let values: serde_json::Value = serde_yaml::from_str(chart::builtin_values())?;
    ensure!(values.is_object(), "the built-in chart has no values");
    let (pages, files) = (ErrorCode::all().len(), chart::EmbeddedChart::Builtin.paths().len());
    let causes = remedy::compile_all();
    Ok(format!("{} patterns, {causes} known causes, {pages} pages, {files} chart files", patterns.len()))
}
