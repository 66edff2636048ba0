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
use crate::live::failed_read::Read;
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
/// A broker logs its first line within this many seconds.
const FIRST_LINE_SECONDS: i64 = 60;
/// The size of Erlang's port table. Without this variable, it's as large as the open file limit.
const MAX_PORTS: &str = "ERL_MAX_PORTS";
const USUAL_PORTS: u64 = 65_536;
/// A port table of this size takes up hundreds of megabytes.
const HUGE_PORTS: u64 = 1 << 24;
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
    // A start script may run `rabbitmqctl wait` for as long as the boot takes.
    let was_killed = was_killed(snapshot, broker);
    if !broker.runs() && !was_killed {
        return None;
    }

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

    let finding = if let Some(cause) = cause {
        let title = format!("{pod} was killed because {}", cause.describe(&["it"]));
        Finding::error(ErrorCode::Mem, title).fix(remedy(snapshot))
    } else if was_killed_before_logging(snapshot, broker) {
        killed_at_launch(snapshot, broker)
    } else {
        killed_under_load(snapshot, broker)
    };

    let finding = finding
        .warning_if(broker.runs())
        .subjects([pod])
        .evidence(format!("OOMKilled at {time}; limit {limit}"))
        .evidence_lines(cause.map(Mistake::evidence))
        .risk("unconfirmed messages are lost each time the broker is killed");
    Some(finding)
}

fn killed_under_load(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Finding {
    let title = format!("{} ran out of memory and was killed", broker.name());
    let finding = Finding::error(ErrorCode::Mem, title);

    // With a tiny limit, or none to protect it from the node's other pods, the fix is clear.
    if broker.memory_limit().is_none_or(|limit| limit < MIN_MEMORY) {
        return finding.fix(remedy(snapshot));
    }
    finding
        .possible_causes([
            "its limit is too low for its queues and connections",
            "other processes in the container, such as probes, used up the rest",
            "the node itself ran out of memory",
        ])
        .fix(remedy(snapshot).note("won't help if it was the node that ran out of memory"))
}

/// RabbitMQ hasn't loaded any data at this point, so a reasonable limit isn't the problem.
///
/// Source: docker-library/rabbitmq issue 545; rabbitmq/cluster-operator issue 959.
fn killed_at_launch(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Finding {
    const PORT_TABLE: &str = "the node's open file limit is huge, and Erlang reserves memory for \
         every possible file (mostly with older images)";
    const OTHER_CAUSES: [&str; 3] = [
        "an Erlang flag, such as `+P` or `+Q`, reserves too much memory",
        "a startup script or hook uses too much memory",
        "the node itself ran out of memory",
    ];

    let title = format!("{} ran out of memory before RabbitMQ logged anything", broker.name());
    let finding = Finding::error(ErrorCode::Mem, title);
    let limit_ports = fix::set_variable(snapshot, MAX_PORTS, USUAL_PORTS);

    match broker.container.variable(MAX_PORTS).and_then(|ports| ports.parse::<u64>().ok()) {
        Some(ports) if ports >= HUGE_PORTS => finding
            .evidence(format!("{MAX_PORTS} makes Erlang reserve memory for {ports} ports"))
            .fix(limit_ports),
        _ if broker.memory_limit().is_some_and(|limit| limit < MIN_MEMORY) => {
            finding.fix(remedy(snapshot))
        }
        Some(_) => {
            let describe = Fix::inspect(snapshot.kubectl(&["describe", "pod", broker.name()]));
            finding.possible_causes(OTHER_CAUSES).fix(describe.note("shows its command and flags"))
        }
        None => finding
            .possible_causes([PORT_TABLE])
            .possible_causes(OTHER_CAUSES)
            .fix(limit_ports.note("only helps if the open file limit is the cause")),
    }
}

fn was_killed_before_logging(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let was_brief = broker.last_end.seconds().is_some_and(|it| it < FIRST_LINE_SECONDS);

    // Each log line has an Erlang process ID. A broker that logs to a file still prints its banner.
    let is_silent = |log: &str| !log.contains("] <0.") && !log.contains("Starting broker");
    let has_logs = snapshot.failed_reads.iter().all(|failed| failed.read != Read::Logs);
    was_brief
        && has_logs
        && !broker.runs()
        && is_silent(&broker.log)
        && is_silent(&broker.previous_log)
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
