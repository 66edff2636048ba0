//! `mqctl definitions diff NAME [--file PATH]` and `mqctl definitions diff FILE FILE`

use std::path::Path;

use anyhow::Result;
use serde_json::json;

use crate::cli::DiffDefinitions;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::backup;
use crate::plan::preconditions::require_ready_pod;
use crate::profile::definitions::changes::{self, Change, ChangeKind};
use crate::profile::definitions::content::read_document;
use crate::profile::definitions::{Definitions, DefinitionsDiff, DefinitionsFile};
use crate::terminal::output;
use crate::terminal::shell;

/// The differences, and the names of the two sides.
struct Comparison {
    old: String,
    new: String,
    changes: Vec<Change>,
}

pub(crate) fn run(args: &DiffDefinitions, context: &Context) -> Result<ExitCode> {
    let comparison = match (&args.name, &args.second) {
        (Some(old), Some(new)) => compare_files(Path::new(old), new)?,
        _ => compare_brokers(args, context)?,
    };
    output::print_result(&if context.json() { comparison.to_json_text() } else { comparison.to_text() });
    Ok(if comparison.changes.is_empty() { ExitCode::Success } else { ExitCode::ChangesFound })
}

fn compare_files(old: &Path, new: &Path) -> Result<Comparison> {
    let read = |file| read_document(file).map(Definitions::sorted);
    if old.extension().is_none() && old.metadata().is_err() {
        let (old, new) = (shell::path(old), shell::path(new));
        return Err(Failure::new(
            ExitCode::Usage,
            format!("two arguments must be two files, and `{old}` is not a file"),
        )
        .hint(format!("mqctl definitions diff {old} --file {new}   # compares a release with the file"))
        .into());
    }
    let changes = changes::between_files(&read(old)?, &read(new)?);
    Ok(Comparison { old: old.display().to_string(), new: new.display().to_string(), changes })
}

fn compare_brokers(args: &DiffDefinitions, context: &Context) -> Result<Comparison> {
    let release = context.load(args.name.as_deref())?;
    let file = args.file.clone().map_or_else(|| super::profile_file(&release.profile), Ok)?;
    let desired = DefinitionsFile::new(file.clone(), &release.profile).read()?;
    context.require_tools()?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;
    let exported = backup::fetch(context, &release.target, &require_ready_pod(&release.profile, &state)?.name)?;
    let mut changes = DefinitionsDiff::for_restore(&desired, &exported).into_changes();
    changes.extend(desired.surplus(&exported, &release.profile).iter().map(Change::removal));
    for line in desired.left_out.lines() {
        output::print_status(&line);
    }
    Ok(Comparison { old: release.target.path(), new: file.display().to_string(), changes })
}

impl Comparison {
    fn to_json_text(&self) -> String {
        output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "DefinitionsDiff",
            "old": self.old, "new": self.new, "differences": self.changes,
        }))
    }

    fn to_text(&self) -> String {
        let Self { old, new, changes } = self;
        if changes.is_empty() {
            return format!("{old} and {new} have the same definitions");
        }
        let [added, changed, removed] = [ChangeKind::Added, ChangeKind::Changed, ChangeKind::Removed]
            .map(|kind| changes.iter().filter(|change| change.kind == kind).count());
        let summary = format!("{added} only in {new} (+), {changed} different (~), {removed} only in {old} (-)");
        changes.iter().map(Change::to_string).chain([summary]).collect::<Vec<_>>().join("\n")
    }
}
