//! Counts the messages in each queue for a backup, and checks a restored cluster against those
//! counts.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use schemars::JsonSchema;
use serde::Serialize;

use super::balance::{self, Balance};
use super::delays::{self, Holds};
use super::expiring;
use super::manifest::Manifest;
use super::older_formats::NO_TIME;
use super::repository::Backup;
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Step, Task, Verb, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::message_counts::{self, MessageCounts};
use crate::text::Text;
use crate::text::numbers::format_number;
use crate::text::plurals::{count, named};
use crate::ui::page::{Page, Table};

/// How long queues get to respond and apply their logs after startup.
const SETTLING: Duration = Duration::from_secs(30);
/// The table is limited to this many queues. JSON output includes all of them.
const MAX_ROWS: usize = 20;

/// Counts the messages, retrying until every queue responds.
pub(super) fn fetch(run: &Execution<'_>, pod: &str) -> Result<MessageCounts> {
    let answer = wait::until_clear(run, run.plan.short_timeout(SETTLING), || {
        message_counts::count_messages().ask(&run.context.tools, &run.plan.target, pod)
    })?;
    answer.map_err(|reason| anyhow!("could not count the messages on `{pod}`: {reason}"))
}

/// Message counts for each queue in the backup. Queues with losses come first.
#[derive(Default, Serialize, JsonSchema)]
#[serde(rename = "RestoredQueues")]
pub(crate) struct CountComparison(Vec<Balance>);

impl CountComparison {
    fn new(manifest: &Manifest, now: &MessageCounts) -> Self {
        let mut balances = balance::reconcile(&completed(manifest, now), now);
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
        for balance in self.0.iter().take(MAX_ROWS) {
            let Balance { transient, expired, consumed, dead_lettered, missing, .. } = balance;
            let mut row = vec![balance.id.to_string(), format_number(balance.counted)];
            row.push(balance.restored.map_or("no queue".to_owned(), format_number));
            row.extend([transient, expired, consumed, dead_lettered, missing].map(format_number));
            rows.push(row);
        }

        let mut page = Page::from(Table::new(rows).align_right(1..8).indent(2).gap(2));
        if self.0.len() > MAX_ROWS {
            page.line(format!(
                "  and {} more (use -o json to see them all)",
                self.0.len() - MAX_ROWS
            ));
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
            "messages counted in the backup are missing from {}: {}",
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
    let risks = [delays::warning(&backup.manifest), expiring::until_restore(&backup.manifest)];
    let warnings = risks.into_iter().flatten().map(Text::from).collect();
    let step = Step::reads(Verb::COUNT, "the messages", "and compare each queue with the backup");
    Step { warnings, ..step }.action(CompareCounts(Arc::clone(backup))).listed()
}

impl Task for CompareCounts {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        Holds::new(&self.0.manifest).admit_clients(target)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let manifest = &self.0.manifest;
        let mut comparison = CountComparison::default();
        let counted = wait::until_clear(run, SETTLING.min(run.plan.timeout), || {
            comparison = CountComparison::new(manifest, &fetch(run, &manifest.newest().pod)?);
            if comparison.has_losses() {
                return Ok(Err("some queues have fewer messages than the backup".to_owned()));
            }
            Ok(Ok(()))
        });

        for op in Holds::new(manifest).admit_clients(&run.plan.target) {
            run.require(op.command())?;
        }
        counted?.ok();
        run.report.set(comparison);
        Ok(())
    }
}

/// The earliest manifests don't say which messages can expire, or where they go. The restored
/// queues do, and without that, expired messages would be reported as missing.
fn completed(manifest: &Manifest, now: &MessageCounts) -> Manifest {
    let began = u64::try_from(manifest.began.0).unwrap_or(0).saturating_mul(1000);
    let restored = now.by_name();

    let mut manifest = manifest.clone();
    for saved in manifest.queues.iter_mut().filter(|queue| queue.counted_at == NO_TIME) {
        saved.counted_at = began;
        // This was estimated from the whole cluster's delivery rate.
        if saved.consumers == 0 {
            saved.in_flight = saved.unacked;
        }

        let Some(queue) = restored.get(&saved.id) else { continue };
        saved.message_ttl = queue.message_ttl;
        saved.first_expiry =
            (queue.message_ttl.is_some() || queue.route.is_some()).then_some(began);
        saved.route.clone_from(&queue.route);
        if let Some((id, route)) = queue.route.as_ref().and_then(|id| now.routes.get_key_value(id))
        {
            manifest.routes.insert(id.clone(), route.clone());
        }
    }
    manifest
}
