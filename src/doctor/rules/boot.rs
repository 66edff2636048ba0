//! Rules for brokers that start but do not serve clients, because they wait for each other or the cluster rejects them.

use std::sync::LazyLock;

use super::cluster::is_empty_broker;
use crate::doctor::failure;
use crate::doctor::finding::{Finding, pods_do};
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, duration, names};
use crate::error::code::ErrorCode;
use crate::recovery::evidence::Verdict;
use crate::recovery::last_run;
use crate::recovery::node_reading::MetadataStore;
use crate::recovery::strategy::{evaluate_all, recommended};
use crate::tools::pattern::{LogPattern, log_pattern};
use crate::tools::rabbitmq::{self, BootPhase, pod_of};

/// Seconds after which the first message of a wait is a finding. A healthy start also logs this message, several times
/// within milliseconds, and then continues.
const FIRST_MESSAGE: i64 = 45;
/// Seconds without a log line after which a broker counts as waiting for a leader. Khepri logs nothing during that
/// wait, and an election takes only seconds if a majority runs. The start of the Erlang VM is not included: it takes a
/// minute on a busy node.
const ELECTION: i64 = 60;

static INCONSISTENT: LazyLock<LogPattern> = LazyLock::new(|| {
    log_pattern(
        r"[Nn]ode '?(?<thinks>[^' ]+)'? thinks it's clustered with node '?(?<with>[^' ,]+)'?, but '?[^' ]+'? disagrees",
    )
});
static GAVE_UP_TABLES: LazyLock<LogPattern> =
    LazyLock::new(|| log_pattern("(timeout|failed)_waiting_for_(for_)?tables"));
static GAVE_UP_LEADER: LazyLock<LogPattern> = LazyLock::new(|| {
    log_pattern("timeout_waiting_for_leader|timeout_waiting_for_khepri_projections|Khepri cluster could be in minority")
});

/// Symptom: a broker stops with `inconsistent_cluster`.
/// Cause: one of two brokers was reset, replaced or restored, and the other still counts it as a member.
/// Source: RabbitMQ documentation, Clustering Guide, "Forgetting a Node".
pub(super) fn inconsistent(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let event = failure::event_of_stopped_broker(broker, &INCONSISTENT)?;
    let found = INCONSISTENT.captures(&event)?;
    let (peer, replaced) = (pod_of(&found["thinks"]), pod_of(&found["with"]));
    let title = format!("{replaced} was reset or replaced, but {peer} still counts it as a member");
    let finding = Finding::error(ErrorCode::Inconsistent, title).evidence(format!("log: {event}"));
    let strategies = evaluate_all(&snapshot.evidence, None);
    // This strategy lets the broker join the cluster again, because its volume is lost.
    let forgets = recommended(&strategies)
        .filter(|option| option.details.as_ref().is_ok_and(|details| details.lost.contains(&replaced)));
    if let Some(option) = forgets {
        let fix = format!("mqctl recover {}", snapshot.profile.name);
        return Some(finding.fix(fix).risk(risk_of_recovery(&option.risk)));
    }
    Some(
        finding
            .fix(snapshot.target.exec(&peer, &["rabbitmqctl", "forget_cluster_node", &found["with"]]))
            .risk("queues whose only copy was on this broker are already lost; see `mqctl recover` first"),
    )
}

/// Symptom: the log repeats `Waiting for Mnesia tables` with fewer retries each time, then the pod restarts, and this
/// never ends.
/// Cause: a broker waits for the brokers that stopped after it.
/// Source: RabbitMQ documentation, Clustering Guide, "Restarting Cluster Nodes".
pub(super) fn mnesia(snapshot: &Snapshot) -> Option<Finding> {
    endless_wait(snapshot, ErrorCode::BootMnesia, waits_for_tables)
}

/// Symptom: the broker logs nothing for a while, and then `timeout_waiting_for_leader`.
/// Cause: at no time does a majority of the members run.
/// Source: RabbitMQ documentation, Metadata Store.
pub(super) fn khepri_leader(snapshot: &Snapshot) -> Option<Finding> {
    let finding = endless_wait(snapshot, ErrorCode::KhepriLeader, waits_for_leader)?;
    let Verdict::Khepri(quorum) = &snapshot.evidence.verdict else { return Some(finding) };
    let (copies, members) = (quorum.with_data.len(), quorum.members.len());
    let majority = members / 2 + 1;
    Some(
        finding
            .evidence(format!("volumes with a copy of the metadata: {copies} of {members}, a majority is {majority}")),
    )
}

fn waits_for_tables(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let waits = match broker.phase() {
        BootPhase::WaitingForTables { retries_left } => {
            retries_left <= 8 || silent_for(snapshot, broker).is_some_and(|silent| silent > FIRST_MESSAGE)
        }
        _ => false,
    };
    waits || gave_up(broker, &GAVE_UP_TABLES)
}

fn waits_for_leader(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    // With Mnesia a start does not stay in this phase: the log is enough where the volume cannot be read.
    let has_khepri = broker.evidence.reading.as_ref().is_none_or(|reading| {
        reading.store == MetadataStore::Khepri || reading.vm.as_ref().is_some_and(|vm| vm.khepri == Some(true))
    });
    let silent = silent_for(snapshot, broker).unwrap_or(i64::MAX).min(broker.runs_for(snapshot));
    let waits = has_khepri && broker.phase() == BootPhase::MetadataStore && silent > ELECTION;
    (broker.pod.is_running() && waits) || gave_up(broker, &GAVE_UP_LEADER)
}

/// Returns whether the log of this start or of the one before it says that the wait ended without success.
fn gave_up(broker: &BrokerSnapshot, timeout: &LogPattern) -> bool {
    timeout.is_match(&broker.log) || timeout.is_match(&broker.previous_log)
}

/// Returns the last line of the broker's log that shows how far it has booted.
fn last_step(broker: &BrokerSnapshot) -> Option<&str> {
    broker.log.lines().rev().find(|line| rabbitmq::phase_at(line, broker.name()).is_some())
}

/// Returns the seconds since that line; `None` if it contains no time.
fn silent_for(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<i64> {
    Some(snapshot.now.0 - last_run::time(last_step(broker)?)?.0)
}

/// Returns a finding if brokers wait for their peers, and the wait cannot end by itself.
fn endless_wait(
    snapshot: &Snapshot,
    code: ErrorCode,
    waits: fn(&Snapshot, &BrokerSnapshot) -> bool,
) -> Option<Finding> {
    let (waiting, others): (Vec<&BrokerSnapshot>, Vec<&BrokerSnapshot>) =
        snapshot.brokers.iter().partition(|broker| !broker.runs() && waits(snapshot, broker));
    // A peer that started recently may still become available, unless Kubernetes creates the others only afterwards.
    let may_end = others.iter().any(|broker| !broker.runs() && broker.is_young(snapshot));
    if waiting.is_empty() || (may_end && uncreated(snapshot).is_empty()) {
        return None;
    }
    let (reason, evidence) = reason_of_wait(snapshot, &waiting, &others);
    let pods = names(&waiting);
    let restarts: u64 = waiting.iter().map(|broker| broker.pod.restarts).sum();
    let restarts = (restarts > 0).then(|| format!("restarts: {restarts}, each start waits again"));
    Some(
        Finding::error(code, format!("{} {reason}", pods_do(&pods, "waits", "wait")))
            .subjects(pods)
            .evidence(evidence)
            .evidence_lines(waiting.iter().find_map(|broker| log_of_wait(broker)))
            .evidence_lines(restarts)
            .fix(format!("mqctl recover {}", snapshot.profile.name))
            .risk(risk_of_wait(snapshot)),
    )
}

/// Returns the pods that Kubernetes creates only after the waiting broker is ready. That never happens, because the
/// broker waits for them.
fn uncreated(snapshot: &Snapshot) -> Vec<&BrokerSnapshot> {
    if snapshot.is_parallel() { Vec::new() } else { snapshot.missing().collect() }
}

/// Returns the brokers whose volume is lost or was never written to, if other brokers have data.
fn without_data(snapshot: &Snapshot) -> Vec<&BrokerSnapshot> {
    let has_data = |broker: &BrokerSnapshot| {
        matches!(broker.evidence.store(), Some(MetadataStore::Mnesia | MetadataStore::Khepri))
    };
    if !snapshot.brokers.iter().any(has_data) {
        return Vec::new();
    }
    snapshot.brokers.iter().filter(|broker| !broker.runs() && broker.evidence.is_blank()).collect()
}

/// Returns what the brokers wait for, as the end of the title, and the evidence.
fn reason_of_wait(snapshot: &Snapshot, waiting: &[&BrokerSnapshot], others: &[&BrokerSnapshot]) -> (String, String) {
    let longest = waiting.iter().map(|broker| broker.runs_for(snapshot)).max().unwrap_or_default();
    let waited = format!("waiting for {}", duration(longest));
    let list = |brokers: &[&BrokerSnapshot]| names(brokers).join(", ");
    let (uncreated, without_data) = (uncreated(snapshot), without_data(snapshot));
    let (running, stopped): (Vec<&BrokerSnapshot>, Vec<&BrokerSnapshot>) =
        others.iter().partition(|broker| broker.runs());
    let (reason, evidence) = if !uncreated.is_empty() {
        let policy = "Kubernetes creates them only when the previous pod is ready (podManagementPolicy OrderedReady)";
        ("for brokers that Kubernetes does not start", format!("; missing: {}; {policy}", list(&uncreated)))
    } else if !without_data.is_empty() {
        ("for a broker whose volume is lost", format!("; empty volume: {}", list(&without_data)))
    } else if !running.is_empty() && running.iter().all(|broker| is_empty_broker(snapshot, broker)) {
        ("for brokers that started as an empty cluster", format!("; empty: {}", list(&running)))
    } else if !running.is_empty() {
        return (format!("although {}", pods_do(&names(&running), "runs", "run")), waited);
    } else if stopped.is_empty() {
        ("for each other", "; all pods exist".to_owned())
    } else {
        ("for brokers that do not run", format!("; not running: {}", list(&stopped)))
    };
    (reason.to_owned(), waited + &evidence)
}

/// Returns what the broker's log says about the wait: why the last one ended, or else how far the current one is.
fn log_of_wait(broker: &BrokerSnapshot) -> Option<String> {
    let reason = failure::last_reasons(broker).into_iter().next().or_else(|| {
        let is_waiting = matches!(broker.phase(), BootPhase::WaitingForTables { .. });
        last_step(broker).filter(|_| is_waiting).map(failure::text)
    });
    Some(format!("log of {}: {}", broker.name(), reason?))
}

/// Returns the risk that `mqctl recover` will name before it changes anything.
fn risk_of_wait(snapshot: &Snapshot) -> String {
    match recommended(&evaluate_all(&snapshot.evidence, None)) {
        Some(option) if option.strategy.destroys() => risk_of_recovery(&option.risk),
        _ => "none; but deleting a volume or forcing a boot loses queues, users and messages".to_owned(),
    }
}

fn risk_of_recovery(risk: &str) -> String {
    format!("{risk}; `mqctl recover` asks first")
}
