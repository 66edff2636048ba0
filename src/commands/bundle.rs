//! `mqctl bundle NAME`: saves the evidence about a release in an archive without secrets

use std::path::{Path, PathBuf};

use anyhow::Result;
use serde_json::json;

use crate::cli::Bundle;
use crate::context::Context;
use crate::credentials;
use crate::doctor::bundle::{self, NewBundle};
use crate::doctor::collect::DoctorInput;
use crate::doctor::unknown::unknown;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::output;
use crate::terminal::shell;
use crate::tools::atomic_file::{self, Readers};
use crate::tools::target::Target;
use crate::tools::verdict;

pub(crate) fn run(args: &Bundle, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let folder = format!("{}-bundle-{}", release.name(), context.now().strftime("%Y-%m-%dT%H-%M-%SZ"));
    let file = args.file.clone().unwrap_or_else(|| PathBuf::from(format!("{folder}.tar.gz")));
    require_replaceable(&file)?;
    atomic_file::require_writable(&file)?;
    context.require_tools()?;
    let found = credentials::to_compare(context, &release)?;
    let bundle = bundle::create(context, &DoctorInput { release: &release, secrets: &found.secrets })
        .map_err(|error| unknown(context, "Bundle", &release.target, error))?;
    if !context.globals.dry_run {
        atomic_file::write_bytes(&file, &bundle.files.pack(&folder, context.now())?, Readers::OwnerOnly)?;
    }
    report(context, &release.target, &bundle, &file.display().to_string());
    Ok(ExitCode::Success)
}

/// Allows a new file, an empty file and an earlier bundle. A mistyped path must not replace the secrets file.
fn require_replaceable(file: &Path) -> Result<(), Failure> {
    let is_other = file.metadata().is_ok_and(|old| !old.is_file() || (old.len() > 0 && !bundle::is_bundle(file)));
    if !is_other && file != Path::new("-") {
        return Ok(());
    }
    let text = format!("`--file`: `{}` is neither a new file nor an earlier bundle", file.display());
    Err(Failure::before_changes(ExitCode::Usage, text).hint("name a new file, such as --file bundle.tar.gz"))
}

fn report(context: &Context, target: &Target, bundle: &NewBundle, file: &str) {
    for line in verdict::lines(&bundle.failed_reads) {
        output::print_status(&line);
    }
    bundle.warnings.iter().for_each(|warning| output::print_status(&format!("warning: {warning}")));
    let (files, verdict, is_written) = (bundle.files.names(), bundle.verdict.word(), !context.globals.dry_run);
    if context.json() {
        return output::print_result(&output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "Bundle", "target": target, "file": file, "written": is_written,
            "files": files, "verdict": verdict, "failedReads": bundle.failed_reads, "warnings": bundle.warnings,
        })));
    }
    let verb = if is_written { "saved" } else { "would save" };
    output::print_result(&format!("{verb} {file}: {} files; the verdict of the doctor is {verdict}", files.len()));
    if is_written {
        output::print_next_command(&format!("mqctl doctor --from-bundle {}", shell::quote(file)));
    }
}
