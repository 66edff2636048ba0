//! `mqctl history NAME`

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;
use strum::Display;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::live::journal::{Entry, Outcome, RecordedChange};
use crate::live::observe::{StateQuery, require_readable_journal};
use crate::live::state::Unfinished;
use crate::live::{Live, discovery};
use crate::profile::Release;
use crate::system::timestamp::Timestamp;
use crate::text::{Style, Text};
use crate::ui::document::Document;
use crate::ui::output::{self, format_age};
use crate::ui::page::{Page, Table};

/// Show who changed what, and when
///
/// Lists the last 50 commands that changed the release, oldest first, with their results. Profile
/// changes include the old values, so you can revert them.
///
/// The history is stored in the cluster, outlives the release and contains no secrets. It doesn't
/// cover `mqctl ctl` or changes made outside mqctl.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl history prodmq             list recent changes
  mqctl history prodmq -o json     include exact timestamps")]
pub struct HistoryArgs {
    /// Profile or release name
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &HistoryArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let Release { profile, target, names } = &release;
    context.require_kubectl()?;

    // Like `status`, this works without permission to read Secrets.
    let query = StateQuery { asks_helm: false, ..StateQuery::new(&release, &[]) };
    let state = query.parse(context, &query.read(context))?.state;

    let live = Live::new(&release, state);
    require_readable_journal(&live)?;
    if let Some(problem) = live.stored_journal.problem() {
        let mut refusal = problem.refusal(target, &names.journal, &profile.name);
        refusal.unchanged = false;
        return Err(refusal.into());
    }

    let is_locked = live.lease.as_ref().is_some_and(|lease| !lease.is_expired);
    let if_last = match (is_locked, live.is_lease_hidden) {
        (true, _) => CommandResult::Running,
        (false, true) => CommandResult::Unfinished,
        (false, false) => CommandResult::Interrupted,
    };
    let entries = &live.journal.history;
    let entries = (1..).zip(entries).map(|(number, entry)| {
        let if_open = if number == entries.len() { if_last } else { CommandResult::Interrupted };
        PastCommand::new(entry, if_open)
    });

    let history =
        History { target, entries: entries.collect(), unfinished: live.unfinished(profile) };
    if context.json() {
        output::print_json(history);
    } else {
        output::print_result(history.page(context.now().as_second()));
    }
    Ok(ExitCode::Success)
}

/// The result of `history`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct History<'a> {
    target: &'a Target,
    /// Oldest first.
    entries: Vec<PastCommand<'a>>,
    unfinished: Option<Unfinished>,
}

impl Document for History<'_> {}

#[derive(Serialize, JsonSchema)]
struct PastCommand<'a> {
    time: Timestamp,
    user: &'a str,
    command: &'a str,
    result: CommandResult,
    summary: &'a str,
    changes: &'a [RecordedChange],
}

#[derive(Clone, Copy, Display, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
enum CommandResult {
    Succeeded,
    Failed,
    #[serde(rename = "dataMissing")]
    #[strum(serialize = "data missing")]
    DataMissing,
    Interrupted,
    Running,
    /// Running or interrupted. It takes permission to read the Lease to tell which.
    Unfinished,
}

impl<'a> PastCommand<'a> {
    fn new(entry: &'a Entry, if_open: CommandResult) -> Self {
        let result = match entry.outcome {
            Some(Outcome::Succeeded) => CommandResult::Succeeded,
            Some(Outcome::Failed) => CommandResult::Failed,
            Some(Outcome::DataMissing) => CommandResult::DataMissing,
            None => if_open,
            Some(Outcome::Interrupted) => CommandResult::Interrupted,
        };
        let Entry { time, user, command, summary, changes, .. } = entry;
        Self { time: *time, user, command, result, summary, changes }
    }
}

impl History<'_> {
    fn page(&self, now: i64) -> Page {
        let mut page = Page::from(self.target.headline());
        page.blank();

        let mut rows = vec![["when", "who", "command", "result", "change"].map(Text::from)];
        for entry in &self.entries {
            let age = u64::try_from(now - entry.time.0).unwrap_or(0);
            let result = match entry.result {
                CommandResult::Succeeded => entry.result.to_string().into(),
                _ => Style::Warning.text(entry.result.to_string()),
            };

            let mut changes = entry.changes.iter().flat_map(describe);
            rows.push([
                format!("{} ago", format_age(age)).into(),
                Text::from(entry.user),
                Text::from(entry.command),
                result,
                changes.next().unwrap_or_else(|| entry.summary.to_owned()).into(),
            ]);
            rows.extend(changes.map(|change| ["", "", "", "", &change].map(Text::from)));
        }

        if self.entries.is_empty() {
            page.line("mqctl hasn't changed this release yet.");
        } else {
            page.table(Table::new(rows).indent(2));
        }
        if let Some(unfinished) = &self.unfinished {
            page.blank();
            page.warning(unfinished.text());
        }
        page
    }
}

fn describe(RecordedChange { field, old, new }: &RecordedChange) -> Vec<String> {
    match (old.as_slice(), new.as_slice()) {
        ([], []) => vec![format!("{field}: reordered")],
        ([old], [new]) => vec![format!("{field}: {old} -> {new}")],
        _ => {
            let removed = old.iter().map(|value| format!("{field}: removed {value}"));
            removed.chain(new.iter().map(|value| format!("{field}: added {value}"))).collect()
        }
    }
}
