//! `mqctl definitions diff NAME [--file PATH]` and `mqctl definitions diff FILE FILE`

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::definitions::changes::{self, Change, ChangeKind};
use crate::definitions::content::read_document;
use crate::definitions::{Definitions, DefinitionsDiff, DefinitionsFile};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::observe::StateQuery;
use crate::live::refusals::require_ready_pod;
use crate::live::{Live, discovery};
use crate::operations::definitions::backup;
use crate::text::{mqctl, shell};
use crate::ui::output;
use crate::ui::page::Page;

/// Compare a definitions file with the brokers or with another file
///
/// Entries are marked `+` if they're only in the file (or the second file), `-` if they're missing
/// from it, and `~` if their values differ. Passwords and URIs are never printed. You don't need a
/// profile or a cluster to compare two files.
///
/// Exits with 2 if there are differences.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl definitions diff prodmq                        brokers and profile
  mqctl definitions diff prodmq --file backup.json     brokers and a backup
  mqctl definitions diff old.json new.json             two files")]
pub struct DiffArgs {
    /// Profile or release name, or the first of two files
    pub name: Option<String>,
    /// The second of two files
    #[arg(value_name = "FILE", conflicts_with = "file")]
    pub second: Option<PathBuf>,
    /// Compare with this file (default: the profile's `definitions`)
    #[arg(short, long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}

/// The result of `definitions diff`: the names of the two sides, and their differences.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "DefinitionsDiff")]
pub(crate) struct DiffDocument {
    old: String,
    new: String,
    #[serde(rename = "differences")]
    changes: Vec<Change>,
}

pub(crate) fn run(args: &DiffArgs, context: &Context) -> Result<ExitCode> {
    let comparison = match (&args.name, &args.second) {
        (Some(old), Some(new)) => compare_files(Path::new(old), new)?,
        _ => compare_brokers(args, context)?,
    };

    context.print_result(|| &comparison, || comparison.page());
    Ok(if comparison.changes.is_empty() { ExitCode::Success } else { ExitCode::ChangesFound })
}

fn compare_files(old: &Path, new: &Path) -> Result<DiffDocument> {
    let is_profile_name = old.extension().is_none() && old.metadata().is_err();
    if is_profile_name {
        let name = shell::path(old);
        let message = format!("expected two files, but `{name}` is not a file");
        let hint = mqctl!["definitions", "diff"]
            .unquoted(name)
            .args(["--file"])
            .unquoted(shell::path(new))
            .comment("compares a release with the file");
        return Err(Failure::new(ErrorKind::Usage, message).hint(hint).into());
    }

    let changes = changes::between_files(
        &Definitions::sorted(read_document(old)?),
        &Definitions::sorted(read_document(new)?),
    );
    Ok(DiffDocument { old: old.display().to_string(), new: new.display().to_string(), changes })
}

fn compare_brokers(args: &DiffArgs, context: &Context) -> Result<DiffDocument> {
    let release = discovery::load(context, args.name.as_deref())?;
    let file = match &args.file {
        Some(file) => file.clone(),
        None => crate::operations::definitions::profile_file(&release.profile)?,
    };
    let desired = DefinitionsFile::new(file.clone(), &release.profile).read()?;

    context.require_tools_for(&release.target)?;
    let state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;
    let pod = require_ready_pod(&release.profile, &state)?;
    let exported = backup::fetch(context, &release.target, &pod.name)?;

    let mut changes = DefinitionsDiff::for_restore(&desired, &exported).into_changes();
    changes.extend(desired.surplus(&exported, &release.profile).iter().map(Change::removal));
    for line in desired.left_out.lines() {
        output::print_status(line);
    }
    Ok(DiffDocument { old: release.target.path(), new: file.display().to_string(), changes })
}

impl DiffDocument {
    fn page(&self) -> Page {
        let Self { old, new, changes } = self;
        if changes.is_empty() {
            return format!("{old} and {new} have the same definitions").into();
        }

        let mut page = Page::new();
        for change in changes {
            page.diff(&change.to_string());
        }

        let added = self.count(ChangeKind::Added);
        let changed = self.count(ChangeKind::Changed);
        let removed = self.count(ChangeKind::Removed);
        page.line(format!(
            "{added} only in {new} (+), {changed} different (~), {removed} only in {old} (-)"
        ));
        page
    }

    fn count(&self, kind: ChangeKind) -> usize {
        self.changes.iter().filter(|change| change.kind == kind).count()
    }
}
