//! `mqctl backup list NAME`

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::RepositoryArgs;
use crate::context::Context;
use crate::diagnosis::finding::duration;
use crate::error::exit_code::ExitCode;
use crate::live::state::backup::BackupId;
use crate::operations::backup::repository::{Backup, Entry};
use crate::operations::backup::retention::Protection;
use crate::system::timestamp::Timestamp;
use crate::text::mqctl;
use crate::text::numbers::format_number;
use crate::text::plurals::count;
use crate::ui::output::{self, format_bytes};
use crate::ui::page::{Page, Table};

/// List a release's backups
///
/// Only reads the repository, so it works even if the release is gone. Exits with 1 if a backup is
/// unreadable.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  mqctl backup list prodmq --repository backups     list backups in a directory")]
pub struct BackupListArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
}

/// The result of `backup list`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BackupList {
    repository: String,
    backups: Vec<Summary>,
}

#[derive(Serialize, JsonSchema)]
struct Summary {
    id: BackupId,
    namespace: String,
    time: Timestamp,
    version: String,
    /// How many brokers have a copy in the backup.
    brokers: usize,
    /// The brokers that the backup lacks, because they had been given up.
    #[serde(rename = "givenUp")]
    given_up: Vec<String>,
    bytes: u64,
    messages: u64,
    cold: bool,
    verified: Option<Timestamp>,
    /// Why this backup is exempt from pruning.
    kept: Option<String>,
}

/// `backups` must be sorted newest first.
fn summarize(backups: &[Backup]) -> Vec<Summary> {
    let entries: Vec<Entry> = backups.iter().map(|backup| backup.entry.clone()).collect();

    // Only the newest backup of each installation knows which losses still count.
    let mut losses = Vec::new();
    for (position, Backup { entry, manifest, .. }) in backups.iter().enumerate() {
        if !entries[..position].iter().any(|newer| newer.has_same_origin(entry)) {
            losses.extend_from_slice(&manifest.lineage.losses);
        }
    }

    let protection = |Backup { entry, .. }: &Backup| {
        let newest = backups.iter().find(|other| other.entry.has_same_origin(entry))?;
        Protection::find(entry, backups, &losses, newest.manifest.is_whole())
    };
    backups.iter().map(|backup| Summary::new(backup, protection(backup))).collect()
}

impl Summary {
    fn new(Backup { entry, manifest, .. }: &Backup, protection: Option<Protection>) -> Self {
        Self {
            time: manifest.began,
            version: manifest.newest().version.clone(),
            brokers: manifest.copies.len(),
            given_up: manifest.given_up.clone(),
            bytes: manifest.bytes(),
            messages: manifest.messages(),
            cold: manifest.is_cold,
            verified: entry.verified(),
            id: entry.id.clone(),
            namespace: entry.namespace.clone(),
            kept: protection.map(|protection| protection.to_string()),
        }
    }
}

pub(super) fn run(args: &BackupListArgs, context: &Context) -> Result<ExitCode> {
    let release = args.place.load(context)?;
    let repository = args.place.open(context, &release)?;

    let mut backups = Vec::new();
    let mut unreadable = 0;
    for entry in repository.entries(release.name())?.iter().filter(|entry| entry.is_complete()) {
        context.stop_if_interrupted()?;
        match repository.read(entry) {
            Ok(backup) => backups.push(backup),
            Err(error) => {
                output::print_error(&error);
                unreadable += 1;
            }
        }
    }

    let exit_code = if unreadable == 0 { ExitCode::Success } else { ExitCode::Failed };
    let gap = |it: &Backup| Some(format!("{} {}.", it.entry.id, it.manifest.describe_gap()?));
    let mut notes: Vec<String> = backups.iter().filter_map(gap).collect();
    let backups = summarize(&backups);
    if context.json() {
        output::print_json(BackupList { repository: repository.to_string(), backups });
        return Ok(exit_code);
    }

    let mut page = Page::new();
    let mut title =
        format!("{} of {} in {repository}", count(backups.len(), "backup"), release.name());
    if unreadable > 0 {
        title += &format!(", and {unreadable} that this mqctl can't read");
    }
    page.line(title);
    if backups.len() + unreadable == 0 {
        page.hint(mqctl!["backup", "create", release.profile.name].args(args.place.flag()));
    } else if !backups.is_empty() {
        page.blank();
        page.table(table(&backups, &release.target.namespace, context.now().as_second()));
    }

    let kept = backups.iter().filter_map(|backup| Some((&backup.id, backup.kept.as_ref()?)));
    notes.extend(kept.map(|(id, reason)| format!("Keeping {id}, {reason}.")));
    if !notes.is_empty() {
        page.blank();
        page.lines(notes);
    }
    output::print_result(page);
    Ok(exit_code)
}

fn table(backups: &[Summary], namespace: &str, now: i64) -> Table {
    let has_others = backups.iter().any(|backup| backup.namespace != namespace);
    let columns = if has_others { 7 } else { 6 };

    let headings = ["backup", "age", "size", "messages", "stopped", "verified", "namespace"];
    let mut rows = vec![headings.map(str::to_owned)];
    for backup in backups {
        rows.push([
            backup.id.to_string(),
            duration(now - backup.time.0),
            format_bytes(backup.bytes),
            format_number(backup.messages),
            if backup.cold { "all together" } else { "one at a time" }.to_owned(),
            backup
                .verified
                .map_or("no".to_owned(), |time| format!("{} ago", duration(now - time.0))),
            backup.namespace.clone(),
        ]);
    }
    Table::new(rows.iter().map(|row| &row[..columns])).align_right(2..4).indent(2).gap(2)
}
