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
use crate::profile::Profile;
use crate::profile::definitions::{Definitions, DefinitionsDiff, DefinitionsFile};
use crate::terminal::output;
use crate::tools::secret::SecretStore;

pub(crate) fn export(args: &ExportDefinitions, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let target = &release.target;
    let file = match &args.file {
        Some(file) => file.clone(),
        None => backup::file(context, target)?,
    };
    require_replaceable(&file, &release.profile)?;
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

/// Allows a new file, an empty file and an earlier export. A mistyped path must not replace the secrets file.
fn require_replaceable(file: &Path, profile: &Profile) -> Result<(), Failure> {
    let problem = if file == Path::new("-") || file.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        "is not a regular file"
    } else if file.metadata().is_ok_and(|metadata| metadata.len() > 0)
        && DefinitionsFile::new(file.to_owned(), profile).read().is_err()
    {
        "exists and is not a readable export of definitions"
    } else {
        return Ok(());
    };
    let text = format!("`--file`: `{}` {problem}", file.display());
    Err(Failure::before_changes(ExitCode::Usage, text).hint("name a new file, such as --file backup.json"))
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
    let exported = backup::fetch(context, &release.target, pod)?.into();
    let diff = DefinitionsDiff::for_restore(&checked.content, &exported);
    if state.initial_queue_type() == Some("quorum") && checked.content.has_untyped_queues() {
        output::print_status(
            "warning: new queues without `x-queue-type` may become quorum queues, which is the default of this release\n\
             hint: \"metadata\": {\"default_queue_type\": \"classic\"}   # in each virtual host of the file, for classic queues",
        );
    }
    let is_partial = !diff.conflicts.is_empty() && !context.globals.dry_run;
    let input = RestoreInput { release: &release, state: &state, pod, backup: backup::file(context, &release.target)? };
    let code = context.run_plan(&import_definitions::restore(&input, checked, diff)?, &mut SecretStore::default())?;
    Ok(if is_partial && code == ExitCode::Success { ExitCode::PartialFailure } else { code })
}
