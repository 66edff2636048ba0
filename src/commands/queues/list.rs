//! `mqctl queues list NAME`

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use crate::commands::options::sampling::SamplingArgs;
use crate::commands::options::watch::Frame;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::live::applications::Applications;
use crate::live::failed_read::FailedRead;
use crate::profile::Release;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::traffic::{QueueSelection, QueueTraffic, TrafficQuery};
use crate::text::numbers::{format_number, format_rate};
use crate::text::plurals::count;
use crate::ui::output::{format_age, format_bytes};
use crate::ui::page::{Page, Table};

/// The number of readings in a sparkline. With the default `--sample`, they span about a minute.
const SPARKLINE_LENGTH: usize = 12;

/// List queues with their message counts, consumers and rates
///
/// The largest queue comes first. The table hides idle queues (no messages and no consumers) unless
/// you pass --all, but JSON output always includes them. `out/s` is the rate at which consumers
/// acknowledge messages.
///
/// Exits with 69 if the list is incomplete because a broker didn't respond.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl queues list prodmq             show the queues that are in use
  mqctl queues list prodmq --watch     watch queue depths over time")]
pub struct QueuesListArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Include idle queues (implied by -o json)
    #[arg(long)]
    pub all: bool,
    /// Show only this virtual host (default: all)
    #[arg(long, value_name = "VHOST")]
    pub vhost: Option<String>,
    #[command(flatten)]
    pub sampling: SamplingArgs,
}

/// Numbers are `None` if the queue didn't respond or rates weren't measured.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct QueueSummary<'a> {
    #[serde(flatten)]
    id: &'a QueueName,
    #[serde(rename = "type")]
    kind: QueueType,
    pub(super) ready: Option<u64>,
    pub(super) unacked: Option<u64>,
    consumers: Option<usize>,
    pub(super) in_per_second: Option<f64>,
    pub(super) out_per_second: Option<f64>,
    seconds_until_empty: Option<u64>,
    /// Disk usage on the queue's leader. Only the longest queues are measured.
    disk_bytes: Option<u64>,
}

impl<'a> QueueSummary<'a> {
    pub(super) fn new(queue: &'a QueueTraffic, sampling: &SamplingArgs) -> Self {
        Self {
            id: &queue.id,
            kind: queue.kind,
            ready: queue.counts.map(|counts| counts.ready),
            unacked: queue.counts.map(|counts| counts.unacked),
            consumers: queue.counts.map(|counts| counts.consumers),
            in_per_second: queue.counts.and(sampling.measured(queue.incoming())),
            out_per_second: queue.counts.and(sampling.measured(queue.outgoing())),
            seconds_until_empty: queue.time_until_empty(),
            disk_bytes: queue.disk_bytes,
        }
    }

    /// The estimated time to drain. `None` if no messages are waiting, and for streams, which
    /// retain their messages.
    pub(super) fn empty_in(&self) -> Option<DrainTime> {
        match (self.ready, self.seconds_until_empty) {
            (None, _) => Some(DrainTime::Unknown),
            (Some(0), _) => None,
            _ if self.kind == QueueType::Stream || self.in_per_second.is_none() => None,
            (_, Some(seconds)) => Some(DrainTime::After(format_age(seconds))),
            (_, None) => Some(DrainTime::Never),
        }
    }
}

#[derive(strum::Display)]
pub(super) enum DrainTime {
    #[strum(to_string = "{0}")]
    After(String),
    #[strum(to_string = "never")]
    Never,
    #[strum(to_string = "no response")]
    Unknown,
}

/// Each queue's recent message counts.
type History = BTreeMap<QueueName, VecDeque<u64>>;

/// The result of `queues list`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct QueueList<'a> {
    target: &'a Target,
    /// The total number of queues, including any that aren't listed.
    total: usize,
    queues: Vec<QueueSummary<'a>>,
    failed_reads: &'a [FailedRead],
}

pub(super) fn run(args: &QueuesListArgs, context: &Context) -> Result<ExitCode> {
    // A script would assume that a queue missing from the JSON doesn't exist.
    let includes_idle = args.all || context.json();
    let queues = if includes_idle { QueueSelection::All } else { QueueSelection::Active };
    let query = TrafficQuery { window: args.sampling.sample, queues, parts: &[] };
    let history = RefCell::new(History::new());

    args.sampling.show(context, args.name.as_deref(), &|release| {
        let applications = Applications::fetch(context, release, &query)?;
        let mut queues: Vec<&QueueTraffic> = applications.traffic.queues.values().collect();
        queues.retain(|queue| args.vhost.as_ref().is_none_or(|vhost| *vhost == queue.id.vhost));
        queues.sort_by_key(|queue| (queue.counts.is_some(), Reverse(queue.messages())));
        history.replace_with(|earlier| extended(earlier, &queues));

        let summaries: Vec<_> =
            queues.iter().map(|queue| QueueSummary::new(queue, &args.sampling)).collect();
        let frame = if context.json() {
            let list = QueueList {
                target: &release.target,
                total: applications.traffic.queue_count,
                queues: summaries,
                failed_reads: &applications.failed,
            };
            Frame::Json(list.into())
        } else {
            Frame::Page(page(args, release, &applications, &summaries, &history.borrow()))
        };
        Ok((frame, applications.exit_code()))
    })
}

fn extended(earlier: &mut History, queues: &[&QueueTraffic]) -> History {
    let mut history = History::new();
    for queue in queues {
        let mut readings = earlier.remove(&queue.id).unwrap_or_default();
        readings.extend(queue.counts.map(|_| queue.messages()));
        if readings.len() > SPARKLINE_LENGTH {
            readings.pop_front();
        }
        history.insert(queue.id.clone(), readings);
    }
    history
}

fn page(
    args: &QueuesListArgs,
    release: &Release,
    applications: &Applications,
    queues: &[QueueSummary<'_>],
    history: &History,
) -> Page {
    let total = applications.traffic.queue_count;
    let mut page = Page::new();
    page.line(format!("{}     {}", release.target.headline(), count(total, "queue")));

    if !queues.is_empty() {
        page.blank();
        page.table(table(queues, args.sampling.watch.then_some(history)).indent(2).gap(2));
    }

    let idle = total.saturating_sub(applications.traffic.queues.len());
    if idle > 0 && !args.all && applications.failed.is_empty() {
        page.line(format!("  {} hidden; use --all to list every queue", count(idle, "idle queue")));
    }
    page.append(applications.gaps());
    page
}

fn table(queues: &[QueueSummary<'_>], history: Option<&History>) -> Table {
    let has_vhosts = queues.iter().any(|queue| queue.id.vhost != "/");

    let mut headings = vec!["queue"];
    headings.extend(has_vhosts.then_some("vhost"));
    headings.extend(["type", "ready", "unacked", "disk", "consumers", "in/s", "out/s"]);
    headings.extend(history.map(|_| "trend"));
    headings.push("empty in");

    let mut rows = vec![headings.into_iter().map(str::to_owned).collect()];
    for queue in queues {
        let numbers = [
            queue.ready.map(format_number),
            queue.unacked.map(format_number),
            queue.disk_bytes.map(format_bytes),
            queue.consumers.map(format_number),
            queue.in_per_second.map(format_rate),
            queue.out_per_second.map(format_rate),
        ];

        let mut row = vec![queue.id.name.clone()];
        row.extend(has_vhosts.then(|| queue.id.vhost.clone()));
        row.push(queue.kind.to_string());
        row.extend(numbers.map(|number| number.unwrap_or_else(|| "-".to_owned())));
        row.extend(history.map(|history| sparkline(&history[queue.id])));
        row.push(queue.empty_in().map_or_else(String::new, |time| time.to_string()));
        rows.push(row);
    }

    let first_number = 2 + usize::from(has_vhosts);
    Table::new(rows).align_right(first_number..first_number + 6)
}

/// Scales from the lowest reading rather than zero, so growth is visible even in a large queue.
fn sparkline(readings: &VecDeque<u64>) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

    let lowest = readings.iter().min().copied().unwrap_or_default();
    let highest = readings.iter().max().copied().unwrap_or_default();
    let flat = if highest == 0 { 0 } else { 3 };

    let heights =
        readings.iter().map(|reading| ((reading - lowest) * 7).checked_div(highest - lowest));
    heights.map(|height| BARS[usize::try_from(height.unwrap_or(flat)).unwrap_or(0)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_growth_and_rest() {
        assert_eq!(sparkline(&[200_000, 200_300, 200_700].into()), "▁▄█");
        assert_eq!(sparkline(&[5, 5].into()), "▄▄");
        assert_eq!(sparkline(&[0, 0].into()), "▁▁");
    }
}
