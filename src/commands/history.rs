//! `mqctl history NAME`

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::journal::{Entry, Outcome, RecordedChange};
use crate::live::observe::{StateQuery, require_readable_journal};
use crate::live::state::Unfinished;
use crate::live::{Live, discovery};
use crate::profile::Release;
use crate::text::{Style, Text};
use crate::ui::output::{self, format_age};
use crate::ui::page::{Page, Table};

/// Show who changed a release, when, and with what result
///
/// Lists the last 50 commands that changed the release, the newest last. If a command applied a
/// changed profile, the list has the old values, so that you can put them back.
///
/// The history is kept in the cluster, and outlives the release. It contains no secrets. `mqctl ctl`
/// and changes that were made without mqctl don't appear in it.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl history prodmq             show the list
  mqctl history prodmq -o json     the same with exact times")]
pub struct HistoryArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &HistoryArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let Release { profile, target, names } = &release;
    context.require_kubectl()?;

    // Like `status`, this works without the permission to read Secrets.
    let query = StateQuery::new(&release, &[]);
    let reply = context.tools.run(&query.get())?;
    let (state, _refused) = query.read_objects(&reply, &[])?;

    let mut live = Live::new(&release, state);
    require_readable_journal(&live)?;
    if let Some(problem) = live.stored_journal.problem() {
        let mut refusal = problem.refusal(target, &names.journal, &profile.name);
        refusal.unchanged = false;
        return Err(refusal.into());
    }
    live.expire_stale_lease(context.now());

    let history = History {
        entries: &live.journal.history,
        is_locked: live.lease.as_ref().is_some_and(|lease| !lease.is_expired),
        unfinished: live.unfinished(profile),
    };
    if context.json() {
        output::print_json(&history.to_json(&release));
    } else {
        output::print_result(history.page(&release, context.now().as_second()));
    }
    Ok(ExitCode::Success)
}

struct History<'a> {
    entries: &'a [Entry],
    is_locked: bool,
    unfinished: Option<Unfinished>,
}

impl History<'_> {
    /// Each entry with the word for its result.
    fn results(&self) -> impl Iterator<Item = (&Entry, &'static str)> {
        (1..).zip(self.entries).map(|(number, entry)| {
            let result = match entry.outcome {
                Some(Outcome::Succeeded) => "succeeded",
                Some(Outcome::Failed) => "failed",
                Some(Outcome::DataMissing) => "data missing",
                None if self.is_locked && number == self.entries.len() => "running",
                Some(Outcome::Interrupted) | None => "interrupted",
            };
            (entry, result)
        })
    }

    fn page(&self, release: &Release, now: i64) -> Page {
        let mut page = Page::from(release.target.headline());
        page.blank();

        let mut rows = vec![["when", "who", "command", "result", "change"].map(Text::from)];
        for (entry, result) in self.results() {
            let age = u64::try_from(now - entry.time.0).unwrap_or(0);
            let result = match entry.outcome {
                Some(Outcome::Succeeded) => result.into(),
                _ => Style::Warning.text(result),
            };

            let mut changes = entry.changes.iter().flat_map(describe);
            rows.push([
                format!("{} ago", format_age(age)).into(),
                Text::from(&entry.user),
                Text::from(&entry.command),
                result,
                changes.next().unwrap_or_else(|| entry.summary.clone()).into(),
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

    fn to_json(&self, release: &Release) -> Value {
        let entries = self.results().map(|(entry, result)| {
            let Entry { time, user, command, summary, changes, .. } = entry;
            json!({
                "time": time,
                "user": user,
                "command": command,
                "result": result,
                "summary": summary,
                "changes": changes,
            })
        });

        json!({
            "apiVersion": "mqctl/v1",
            "kind": "History",
            "target": release.target,
            "entries": entries.collect::<Value>(),
            "unfinished": self.unfinished.as_ref().map(Unfinished::to_json),
        })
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
