//! Rules for brokers that are short on memory.
//!
//! Source: RabbitMQ documentation, Memory Threshold; Kubernetes documentation, Resource Management.

use crate::diagnosis::doctor::fixes::memory::{Budget, Mistake, resize};
use crate::diagnosis::doctor::fixes::{self};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::forecast::lint::MIN_MEMORY;
use crate::diagnosis::outage::evidence::probe_script::Process;
use crate::error::code::ErrorCode;
use crate::live::failed_read::Read;
use crate::system::timestamp::Timestamp;
use crate::ui::output::{format_age, format_bytes};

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
        Finding::error(ErrorCode::Mem, title).fix(resize(snapshot))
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
        return finding.fix(resize(snapshot));
    }
    finding
        .possible_causes([
            "its limit is too low for its queues and connections",
            "other processes in the container, such as probes, used up the rest",
            "the node itself ran out of memory",
        ])
        .fix(resize(snapshot).note("won't help if it was the node that ran out of memory"))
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
    let limit_ports = fixes::set_variable(snapshot, MAX_PORTS, USUAL_PORTS);

    match broker.container.variable(MAX_PORTS).and_then(|ports| ports.parse::<u64>().ok()) {
        Some(ports) if ports >= HUGE_PORTS => finding
            .evidence(format!("{MAX_PORTS} makes Erlang reserve memory for {ports} ports"))
            .fix(limit_ports),
        _ if broker.memory_limit().is_some_and(|limit| limit < MIN_MEMORY) => {
            finding.fix(resize(snapshot))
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
        && is_silent(&broker.logs.current)
        && is_silent(&broker.logs.previous)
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
    let finding = Finding::forecast(ErrorCode::Mem, mistake.describe(&pods))
        .subjects(pods)
        .evidence(mistake.evidence())
        .fix(resize(snapshot));
    Some(finding)
}
