//! Rules for brokers that are short on memory. They share one fix, because separate ones would
//! conflict: the container limit and the amount that the broker thinks it has must change together.
//!
//! Source: RabbitMQ documentation, Memory Threshold; Kubernetes documentation, Resource Management.

use std::sync::LazyLock;

use regex::Regex;

use crate::chart::settings::Place;
use crate::diagnosis::evidence::probe_script::Process;
use crate::diagnosis::finding::{Finding, pods_do};
use crate::diagnosis::fix::{self, Change, Fix};
use crate::diagnosis::lint::MIN_MEMORY;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::error::code::ErrorCode;
use crate::system::pattern::pattern;
use crate::system::timestamp::Timestamp;
use crate::system::units::parse_bytes;
use crate::ui::output::{format_age, format_bytes};

const MI: u64 = 1 << 20;
/// How long an OOM kill is reported, in seconds.
const RECENT: i64 = 3600;
/// A CLI command counts as hung after this many seconds. No command should take this long, and
/// mqctl's own time out sooner.
const HANG_SECONDS: u64 = 120;
const OVERRIDE: &str = "total_memory_available_override_value";

/// A broker logs this during boot, so it's available even if the broker no longer responds.
static WATERMARK: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"Memory high watermark set to .*?\((?<alarm>\d+) bytes\) of .*?\((?<total>\d+) bytes\)",
    )
});

/// Symptom: the container is `OOMKilled`, or will be under load.
/// Cause: the broker hits its limit before its alarm triggers, hung commands in the container are
/// using its memory (CLI-HUNG), or the limit is simply too low for the load.
pub(super) fn shortage(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut others = Vec::new();
    for broker in &snapshot.brokers {
        match hanging_commands(snapshot, broker).or_else(|| killed(snapshot, broker)) {
            Some(finding) => findings.push(finding),
            None => others.push(broker),
        }
    }

    findings.extend(mismatch(snapshot, &others));
    findings
}

/// The fix that all memory findings share.
pub(in crate::diagnosis) fn remedy(snapshot: &Snapshot) -> Fix {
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
    if ignores_limit || fix::is_configured(snapshot, OVERRIDE) {
        changes.push(Change::configure(OVERRIDE, &usable));
    }
    if matches!(mistake, Some(Mistake::LateAlarm { .. })) {
        changes.push(Change::configure("vm_memory_high_watermark.absolute", &(usable / 10 * 6)));
    }
    fix::apply(snapshot, &changes)
}

/// A limit for brokers that have none: twice what they use, and no less than they request.
fn first_limit(snapshot: &Snapshot) -> u64 {
    let needs = snapshot.brokers.iter().flat_map(|broker| {
        let used = broker.probe.answer.as_ref().and_then(|answer| answer.memory);
        let requested = broker.container.resources.request("memory").and_then(parse_bytes);
        [used.map(|used| used.saturating_mul(2)), requested]
    });
    needs.flatten().fold(1024 * MI, u64::max).next_multiple_of(256 * MI)
}

fn template_limit(snapshot: &Snapshot) -> Option<u64> {
    snapshot.brokers.iter().find_map(BrokerSnapshot::memory_limit)
}

/// One broker's memory budget, in bytes.
struct Budget {
    limit: Option<u64>,
    /// How much the broker thinks it has.
    assumed: Option<u64>,
    /// The level at which it blocks publishers.
    alarm: Option<u64>,
}

/// A mismatch between the broker's settings and its container.
#[derive(Clone, Copy)]
enum Mistake {
    AssumesMore { assumed: u64, limit: u64 },
    AssumesLess { assumed: u64, limit: u64 },
    LateAlarm { alarm: u64, limit: u64 },
}

impl Budget {
    fn of(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Self {
        let logged = |name: &str| {
            let mut logs = [&broker.log, &broker.previous_log].into_iter();
            logs.find_map(|log| WATERMARK.captures(log)?[name].parse().ok())
        };
        let answer = broker.probe.answer.as_ref();

        Self {
            limit: broker.memory_limit().or_else(|| template_limit(snapshot)),
            assumed: answer.and_then(|answer| answer.memory_limit).or_else(|| logged("total")),
            alarm: answer.and_then(|answer| answer.watermark).or_else(|| logged("alarm")),
        }
    }

    fn mistake(&self, snapshot: &Snapshot) -> Option<Mistake> {
        let (limit, assumed) = self.limit.zip(self.assumed)?;
        let is_alarm_late = self.alarm.is_none_or(|alarm| alarm > limit / 10 * 9);

        // The broker's assumption doesn't matter if an absolute watermark triggers in time.
        if assumed > limit / 20 * 21 {
            return is_alarm_late.then_some(Mistake::AssumesMore { assumed, limit });
        }
        if assumed < limit / 2 && fix::is_configured(snapshot, OVERRIDE) {
            return Some(Mistake::AssumesLess { assumed, limit });
        }
        self.alarm.filter(|_| is_alarm_late).map(|alarm| Mistake::LateAlarm { alarm, limit })
    }
}

impl Mistake {
    fn describe(self, pods: &[&str]) -> String {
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

    fn evidence(self) -> String {
        let (what, bytes, limit) = match self {
            Self::AssumesMore { assumed, limit } => ("assumed", assumed, limit),
            Self::AssumesLess { assumed, limit } => (OVERRIDE, assumed, limit),
            Self::LateAlarm { alarm, limit } => ("watermark", alarm, limit),
        };
        format!("{what}: {}; limit: {}", format_bytes(bytes), format_bytes(limit))
    }
}

fn hanging_commands(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    // The first VM is the broker's own.
    let hanging: Vec<&Process> =
        broker.probe.vms.iter().skip(1).filter(|vm| vm.age > HANG_SECONDS).collect();
    let (commands, are) = match hanging.len() {
        0 => return None,
        1 => ("1 hung command".to_owned(), "is"),
        count => (format!("{count} hung commands"), "are"),
    };

    let pod = broker.name();
    let ages: Vec<String> = hanging.iter().map(|vm| format_age(vm.age)).collect();
    let pids = hanging.iter().map(|vm| vm.pid.to_string());
    let was_killed = was_killed(snapshot, broker);

    let title = format!("{commands} {are} using memory in {pod}");
    let finding = Finding::error(ErrorCode::CliHung, title)
        .warning_if(!was_killed)
        .subjects([pod])
        .evidence(format!("extra Erlang VMs, running for: {}", ages.join(", ")))
        .evidence_lines(was_killed.then_some("the container was OOMKilled"))
        .fix(Fix::in_place(snapshot.target.exec(pod, &["kill"]).args(pids)))
        .caution("about seven hung commands use enough memory to get the broker killed");
    Some(finding)
}

fn killed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if !was_killed(snapshot, broker) {
        return None;
    }

    let pod = broker.name();
    let time = broker.last_end.finished_at.as_deref().unwrap_or("an unknown time");
    let limit = broker.memory_limit().map_or_else(|| "none".to_owned(), format_bytes);
    let mistake = Budget::of(snapshot, broker).mistake(snapshot);
    let cause = mistake.filter(|mistake| !matches!(mistake, Mistake::AssumesLess { .. }));

    let title = match cause {
        Some(cause) => format!("{pod} was killed because {}", cause.describe(&["it"])),
        None => format!("{pod} was killed because it used too much memory"),
    };
    let finding = Finding::error(ErrorCode::Mem, title)
        .warning_if(broker.runs())
        .subjects([pod])
        .evidence(format!("OOMKilled at {time}; limit {limit}"))
        .evidence_lines(cause.map(Mistake::evidence))
        .fix(remedy(snapshot))
        .risk("unconfirmed messages are lost each time the broker is killed");
    Some(finding)
}

fn was_killed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let end = &broker.last_end;
    let finished = end.finished_at.as_deref().and_then(Timestamp::read);
    end.reason == "OOMKilled" && finished.is_none_or(|time| snapshot.now.0 - time.0 < RECENT)
}

/// Returns one finding for all brokers, because their pods have the same template.
fn mismatch(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<Finding> {
    let mistake_of = |broker| Budget::of(snapshot, broker).mistake(snapshot);
    let mut brokers = brokers.to_vec();
    brokers.retain(|broker| broker.runs() && mistake_of(broker).is_some());
    let mistake = mistake_of(brokers.first()?)?;

    let pods = names(&brokers);
    let finding = Finding::warning(ErrorCode::Mem, mistake.describe(&pods))
        .subjects(pods)
        .evidence(mistake.evidence())
        .fix(remedy(snapshot));
    Some(finding)
}
