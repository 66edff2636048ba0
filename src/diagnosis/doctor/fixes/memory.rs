//! The one fix for brokers that are short on memory. Separate ones would conflict: the container
//! limit and the amount that the broker thinks it has must change together.

use std::sync::LazyLock;

use regex::Regex;

use super::change::Change;
use super::dispatch;
use crate::chart::settings::Place;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Fix, pods_do};
use crate::diagnosis::forecast::lint::MIN_MEMORY;
use crate::system::pattern::pattern;
use crate::system::units::parse_bytes;
use crate::ui::output::format_bytes;

const MI: u64 = 1 << 20;

const OVERRIDE: &str = "total_memory_available_override_value";

/// A broker logs this during boot, so it's available even if the broker no longer responds.
static WATERMARK: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"Memory high watermark set to .*?\((?<alarm>\d+) bytes\) of .*?\((?<total>\d+) bytes\)",
    )
});

pub(crate) fn resize(snapshot: &Snapshot) -> Fix {
    let mut budgets = snapshot.brokers.iter().map(|broker| Budget::of(snapshot, broker));
    let mistake = budgets.find_map(|budget| budget.mistake(snapshot));
    let limit = template_limit(snapshot);

    // More memory only helps a broker that respects its limit. Otherwise it would fill that too.
    let new_limit = match limit {
        Some(limit) if limit < MIN_MEMORY => Some(1024 * MI),
        Some(_) if mistake.is_some() => None,
        Some(limit) => Some(2 * limit),
        None => Some(first_limit(snapshot)),
    };

    let mut changes = Vec::new();
    if let Some(limit) = new_limit {
        let limit = format!("{}Mi", limit / MI);
        changes.push(Change::field(Place::Resources, &["limits", "memory"], limit));
    }

    // The CLI tools and the page cache need the rest of the container's memory.
    let usable = new_limit.or(limit).unwrap_or_default() / 10 * 8;
    let ignores_limit = matches!(mistake, Some(Mistake::AssumesMore { .. }));
    if ignores_limit || dispatch::is_configured(snapshot, OVERRIDE) {
        changes.push(Change::configure(OVERRIDE, &usable));
    }
    if matches!(mistake, Some(Mistake::LateAlarm { .. })) {
        changes.push(Change::configure("vm_memory_high_watermark.absolute", &(usable / 10 * 6)));
    }
    dispatch::apply(snapshot, &changes)
}

/// A limit for brokers that have none: twice what they use, and no less than they request.
fn first_limit(snapshot: &Snapshot) -> u64 {
    let needs = snapshot.brokers.iter().flat_map(|broker| {
        let used = broker.status().and_then(|answer| answer.memory);
        let requested = broker.container.resources.request("memory").and_then(parse_bytes);
        [used.map(|used| used.saturating_mul(2)), requested]
    });
    needs.flatten().fold(1024 * MI, u64::max).next_multiple_of(256 * MI)
}

fn template_limit(snapshot: &Snapshot) -> Option<u64> {
    snapshot.brokers.iter().find_map(BrokerSnapshot::memory_limit)
}

/// One broker's memory budget, in bytes.
pub(crate) struct Budget {
    limit: Option<u64>,
    /// How much the broker thinks it has.
    assumed: Option<u64>,
    /// The level at which it blocks publishers.
    alarm: Option<u64>,
}

/// A mismatch between the broker's settings and its container.
#[derive(Clone, Copy)]
pub(crate) enum Mistake {
    AssumesMore { assumed: u64, limit: u64 },
    AssumesLess { assumed: u64, limit: u64 },
    LateAlarm { alarm: u64, limit: u64 },
}

impl Budget {
    pub(crate) fn of(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Self {
        let logged = |name: &str| {
            let mut logs = broker.logs.iter();
            logs.find_map(|log| WATERMARK.captures(log)?[name].parse().ok())
        };
        let answer = broker.status();

        Self {
            limit: broker.memory_limit().or_else(|| template_limit(snapshot)),
            assumed: answer.and_then(|answer| answer.memory_limit).or_else(|| logged("total")),
            alarm: answer.and_then(|answer| answer.watermark).or_else(|| logged("alarm")),
        }
    }

    pub(crate) fn mistake(&self, snapshot: &Snapshot) -> Option<Mistake> {
        let (limit, assumed) = self.limit.zip(self.assumed)?;
        let is_alarm_late = self.alarm.is_none_or(|alarm| alarm > limit / 10 * 9);

        // The broker's assumption doesn't matter if an absolute watermark triggers in time.
        if assumed > limit / 20 * 21 {
            return is_alarm_late.then_some(Mistake::AssumesMore { assumed, limit });
        }
        if assumed < limit / 2 && dispatch::is_configured(snapshot, OVERRIDE) {
            return Some(Mistake::AssumesLess { assumed, limit });
        }
        if is_alarm_late {
            return Some(Mistake::LateAlarm { alarm: self.alarm?, limit });
        }
        None
    }
}

impl Mistake {
    pub(crate) fn describe(self, pods: &[&str]) -> String {
        match self {
            Self::AssumesMore { .. } => {
                format!(
                    "{} more memory than the container's limit",
                    pods_do(pods, "assumes", "assume")
                )
            }
            Self::AssumesLess { .. } => {
                format!("{} less than half of the container's memory", pods_do(pods, "uses", "use"))
            }
            Self::LateAlarm { .. } => format!(
                "{} publishers too late to stay below the container's limit",
                pods_do(pods, "blocks", "block")
            ),
        }
    }

    pub(crate) fn evidence(self) -> String {
        let (what, bytes, limit) = match self {
            Self::AssumesMore { assumed, limit } => ("assumed", assumed, limit),
            Self::AssumesLess { assumed, limit } => (OVERRIDE, assumed, limit),
            Self::LateAlarm { alarm, limit } => ("watermark", alarm, limit),
        };
        format!("{what}: {}; limit: {}", format_bytes(bytes), format_bytes(limit))
    }
}
