//! `mqctl definitions export NAME` and `mqctl definitions import NAME`

use std::path::Path;

use anyhow::Result;
use serde_json::json;

use crate::cli::{ExportDefinitions, ImportDefinitions};
use crate::cluster::observe::{StateQuery, fetch_state, require_permissions};
use crate::cluster::permissions::IMPORT_PERMISSIONS;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::{backup, lease};
use crate::plan::import_definitions::{self, RestoreInput};
use crate::plan::preconditions::require_ready_pod;
use crate::profile::definitions::{Definitions, DefinitionsFile};
use crate::terminal::output;
use crate::tools::secret::SecretStore;

pub(crate) fn export(args: &ExportDefinitions, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let target = &release.target;
    let file = match &args.file {
        Some(file) => file.clone(),
        None => backup::file(&context.state_folder()?, &target.release, context.now()),
    };
    require_regular_file(&file)?;
    context.require_tools()?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;
    let pod = require_ready_pod(&release.profile, &state)?;
    let definitions = Definitions::sorted(backup::fetch(context, target, &pod.name)?);
    let is_written = !context.globals.dry_run;
    if is_written {
        backup::save(&file, &definitions.to_json_text()?)?;
    }
    let (file, summary) = (file.display().to_string(), definitions.summary());
    output::print_result(&if context.json() {
        output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "DefinitionsExport", "target": target,
            "file": file, "summary": summary, "written": is_written,
        }))
    } else {
        format!("{} {file}: {summary}", if is_written { "saved" } else { "would save" })
    });
    Ok(ExitCode::Success)
}

/// Refuses `-` and paths such as `/dev/stdout`, which an atomic write would replace.
fn require_regular_file(file: &Path) -> Result<(), Failure> {
    if file == Path::new("-") || file.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        let text = format!("`--file`: `{}` is not a regular file", file.display());
        return Err(Failure::new(ExitCode::Usage, text).hint("name a file, such as --file backup.json"));
    }
    Ok(())
}

pub(crate) fn import(args: &ImportDefinitions, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let checked = DefinitionsFile::new(args.file.clone(), &release.profile).examine(&release.profile)?;
    if let Some(failure) = checked.failure() {
        return Err(failure.into());
    }
    context.require_tools()?;
    let state = lease::fetch_when_free(context, &StateQuery::new(&release, &IMPORT_PERMISSIONS), fetch_state)?;
    require_permissions(&state, &release.target)?;
    let pod = &require_ready_pod(&release.profile, &state)?.name;
    let input = RestoreInput {
        release: &release,
        state: &state,
        pod,
        exported: backup::fetch(context, &release.target, pod)?.into(),
        backup: backup::file(&context.state_folder()?, &release.target.release, context.now()),
    };
    context.run_plan(&import_definitions::restore(&input, checked)?, &mut SecretStore::default())
}
