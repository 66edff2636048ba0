//! Counts the messages of each queue for a backup, and compares a restored cluster with that.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use schemars::JsonSchema;
use serde::Serialize;

use super::balance::{self, Balance};
use super::delays::{self, Holds};
use super::manifest::Manifest;
use super::repository::Backup;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Step, Task, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::message_counts::{self, Census};
use crate::system::units::{count, format_number, named};
use crate::text::Text;
use crate::ui::page::{Page, Table};

/// The time that queues get to answer after a start, and to apply their logs.
const SETTLING: Duration = Duration::from_secs(30);
/// The page lists this many queues. JSON has all.
const MOST_ROWS: usize = 20;

/// The longest usual time from a count until the broker has stopped.
pub(super) const STOPPING_SECONDS: u64 = 30;

/// Counts the messages, and asks again until all queues answer.
pub(super) fn fetch(run: &Execution<'_>, pod: &str) -> Result<Census> {
    let mut answer = Err(String::new());
    wait::poll(run, SETTLING.min(run.plan.timeout), || {
        answer = message_counts::count_messages().ask(&run.context.tools, &run.plan.target, pod)?;
        Ok(Some(answer.is_ok()))
    })?;
    answer.map_err(|reason| anyhow!("`{pod}` cannot count the messages: {reason}"))
}

/// The balance of each queue of a backup, the losses first.
#[derive(Default, Serialize, JsonSchema)]
#[serde(rename = "RestoredQueues")]
pub(crate) struct CountComparison(Vec<Balance>);

impl CountComparison {
    fn new(manifest: &Manifest, now: &Census) -> Self {
        let mut balances = balance::draw_up(manifest, now);
        balances.sort_by_key(|balance| Reverse((balance.is_lost, balance.counted)));
        Self(balances)
    }

    fn page(&self) -> Page {
        let headings = [
            "queue",
            "at backup",
            "restored",
            "transient",
            "expired",
            "consumed",
            "dead-lettered",
            "missing",
        ];
        let mut rows = vec![headings.map(str::to_owned).to_vec()];
        for balance in self.0.iter().take(MOST_ROWS) {
            let Balance { transient, expired, consumed, dead_lettered, missing, .. } = balance;
            let mut row = vec![balance.id.to_string(), format_number(balance.counted)];
            row.push(balance.restored.map_or("no queue".to_owned(), format_number));
            row.extend([transient, expired, consumed, dead_lettered, missing].map(format_number));
            rows.push(row);
        }

        let mut page = Page::from(Table::new(rows).align_right(1..8).indent(2).gap(2));
        if self.0.len() > MOST_ROWS {
            page.line(format!("  {} more; -o json has all", self.0.len() - MOST_ROWS));
        }
        page
    }
}

impl ReportSection for CountComparison {
    const KEY: &'static str = "queues";
}

impl TaskOutput for CountComparison {
    fn section(&self) -> Option<Section> {
        Some(Section::new(self))
    }

    fn result(&self) -> Option<Page> {
        (!self.0.is_empty()).then(|| self.page())
    }

    fn warnings(&self) -> Vec<String> {
        let lost = self.0.iter().filter(|balance| balance.is_lost);
        let names: Vec<String> = lost.map(|balance| balance.id.to_string()).collect();
        if names.is_empty() {
            return Vec::new();
        }
        vec![format!(
            "messages that the backup counted are missing from {}: {}",
            count(names.len(), "queue"),
            named(&names)
        )]
    }

    fn has_losses(&self) -> bool {
        self.0.iter().any(|balance| balance.is_lost)
    }
}

#[derive(Debug)]
struct CompareCounts(Arc<Backup>);

pub(crate) fn compare(backup: &Arc<Backup>) -> Step {
    let warnings = delays::warnings(&backup.manifest).into_iter().map(Text::from).collect();
    let step = Step::reads("count the messages", "of each queue, and compare them with the backup");
    Step { warnings, ..step }.action(CompareCounts(Arc::clone(backup))).done("messages counted")
}

impl Task for CompareCounts {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        Holds::new(&self.0.manifest).admit_clients(target)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let manifest = &self.0.manifest;
        let mut comparison = CountComparison::default();
        let counted = wait::poll(run, SETTLING.min(run.plan.timeout), || {
            comparison = CountComparison::new(manifest, &fetch(run, &manifest.newest().pod)?);
            Ok(Some(!comparison.has_losses()))
        });

        for op in Holds::new(manifest).admit_clients(&run.plan.target) {
            run.require(op.command())?;
        }
        counted?;
        run.report.set(comparison);
        Ok(())
    }
}
