//! Reads imported definitions back, because RabbitMQ may report a successful import although definitions are missing.

use anyhow::Result;
use serde_json::Value;

use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::backup;
use crate::execute::execution::Execution;
use crate::profile::definitions::{DefinitionsDiff, DefinitionsFile};
use crate::tools::units::named;

/// Checks that the broker exports all definitions that were to be imported.
///
/// # Errors
/// Definitions are missing. The error names them.
pub(super) fn read_back(run: &Execution<'_>, definitions: &DefinitionsFile, pod: &str) -> Result<()> {
    let definitions = definitions.read()?;
    let exported = Value::from(backup::fetch(run.context, &run.plan.target, pod)?);
    let missing = definitions.missing(&exported);
    if missing.is_empty() {
        return Ok(());
    }
    let text = format!("not all definitions were imported; missing: {}", named(&missing));
    Err(Failure::new(ExitCode::Failed, text).hint("run the same command again to repeat the import").into())
}

/// Checks that the broker has all definitions of the file, with the same values.
///
/// # Errors
/// Definitions are missing or different. The error names them.
pub(super) fn compare(run: &Execution<'_>, definitions: &DefinitionsFile, pod: &str) -> Result<()> {
    let exported = Value::from(backup::fetch(run.context, &run.plan.target, pod)?);
    let names = Vec::from_iter(DefinitionsDiff::for_restore(&definitions.read()?, &exported).names());
    if names.is_empty() {
        return Ok(());
    }
    let text = format!("missing or different after the import: {}", named(&names));
    Err(Failure::new(ExitCode::Failed, text).hint("run the same command again to repeat the import").into())
}
