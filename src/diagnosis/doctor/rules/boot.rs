//! Rules for brokers that start but never serve clients, because they're waiting for each other or
//! the cluster rejects them.

use super::cluster::is_empty_broker;
use super::downgrade;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, boot_failure, names};
use crate::diagnosis::finding::{Finding, Fix, Risk, duration, pods_do};
use crate::diagnosis::forecast::lint::needs_booted_broker;
use crate::diagnosis::outage::evidence::Conclusion;
use crate::diagnosis::outage::evidence::broker_reading::MetadataStore;
use crate::diagnosis::outage::strategy::{Discard, Strategy, evaluate, recommended};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::events;
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::{self, BootPhase, pod_of};
use crate::text::mqctl;

/// How many seconds a broker can sit at its first "waiting" message before it's reported. A healthy
/// boot logs that message too, several times within milliseconds, and then moves on.
const FIRST_MESSAGE: i64 = 45;
/// After this many seconds without a log line, a broker is assumed to be waiting for a leader.
/// Khepri logs nothing while it waits, and an election takes only seconds if a majority is running.
/// This excludes Erlang VM startup, which can take a minute on a busy node.
const ELECTION: i64 = 60;

/// Symptom: a broker exits with `inconsistent_cluster`.
/// Cause: one of two brokers was reset, replaced or restored, and the other still counts it as a
/// member.
/// Source: RabbitMQ documentation, Clustering Guide, "Forgetting a Node".
pub(super) fn inconsistent(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let event = boot_failure::stopped_broker_event(broker, Name::Inconsistent)?;
    let groups = Name::Inconsistent.pattern().captures(&event)?;
    let peer = pod_of(&groups["thinks"]);
    let replaced = pod_of(&groups["with"]);

    let title = format!("{replaced} was reset or replaced, but {peer} still counts it as a member");
    let finding = Finding::error(ErrorCode::Inconsistent, title).evidence(format!("log: {event}"));

    // The broker's volume is lost, and this strategy has it rejoin the cluster.
    let strategies = snapshot.strategies();
    if let Some(option) = recommended(&strategies)
        && option.details.as_ref().is_ok_and(|details| details.lost.contains(&replaced))
    {
        let recover = mqctl!["recover", snapshot.profile.name];
        return Some(finding.fix(Fix::operation(recover)).risk(recovery_risk(&option.risk)));
    }

    // The cluster is running, but has forgotten a broker that still considers itself a member.
    if let Ok(details) =
        evaluate(Strategy::Replace, &snapshot.evidence, Discard(&peer).into()).details
        && details.first.contains(&replaced)
    {
        let title =
            format!("the cluster has forgotten {peer}, which cannot start with its existing data");
        let name = &snapshot.profile.name;
        let finding = Finding { title, ..finding }
            .fix(Fix::operation(mqctl!["recover", name, "--strategy", "replace", "--broker", peer]))
            .risk(format!("classic queues on {peer} will be lost, along with their messages"));
        return Some(finding);
    }

    let forget =
        snapshot.target.exec(&peer, &["rabbitmqctl", "forget_cluster_node", &groups["with"]]);
    let risk = format!(
        "queues whose only copy was on this broker are already lost; see `{}` first",
        mqctl!["recover"]
    );
    Some(finding.fix(Fix::in_place(forget)).risk(risk))
}

/// Symptom: the log repeats `Waiting for Mnesia tables` as the retries count down, then the pod
/// restarts and the cycle begins again.
/// Cause: a broker is waiting for the brokers that stopped after it.
/// Source: RabbitMQ documentation, Clustering Guide, "Restarting Cluster Nodes".
pub(super) fn mnesia(snapshot: &Snapshot) -> Option<Finding> {
    endless_wait(snapshot, ErrorCode::BootMnesia, waits_for_tables)
}

/// Symptom: the broker logs nothing for a while, and then `timeout_waiting_for_leader`.
/// Cause: a majority of the members is never running at the same time.
/// Source: RabbitMQ documentation, Metadata Store.
pub(super) fn khepri_leader(snapshot: &Snapshot) -> Option<Finding> {
    let finding = endless_wait(snapshot, ErrorCode::KhepriLeader, waits_for_leader)?;
    let Conclusion::Khepri(quorum) = &snapshot.evidence.conclusion else { return Some(finding) };

    let copies = quorum.with_data.len();
    let members = quorum.members.len();
    let majority = members / 2 + 1;
    Some(finding.evidence(format!(
        "volumes with a copy of the metadata: {copies} of {members} (a majority is {majority})"
    )))
}

fn waits_for_tables(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    if broker.has_logged(Name::NoTables) {
        return true;
    }

    if broker.evidence.is_at_gate() {
        return broker.running_for(snapshot) > FIRST_MESSAGE;
    }

    let BootPhase::WaitingForTables { retries_left } = broker.phase() else { return false };
    retries_left <= 8
        || silent_for(snapshot, broker).is_some_and(|silent| silent > FIRST_MESSAGE)
        || is_deadlocked(snapshot, broker)
}

fn waits_for_leader(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    // Mnesia never lingers in this phase, so the log is enough when the volume can't be read.
    let has_khepri = broker.evidence.reading.as_ref().is_none_or(|reading| {
        reading.store == MetadataStore::Khepri
            || reading.vm.as_ref().is_some_and(|vm| vm.khepri == Some(true))
    });

    let silent = silent_for(snapshot, broker).unwrap_or(i64::MAX).min(broker.running_for(snapshot));
    let is_stuck = silent > ELECTION || is_deadlocked(snapshot, broker);
    let waits = has_khepri && broker.phase() == BootPhase::MetadataStore && is_stuck;
    (broker.pod.is_running() && waits) || broker.has_logged(Name::NoLeader)
}

/// Whether the broker needs peers that Kubernetes won't create until it has booted. There's no need
/// to wait before reporting that.
fn is_deadlocked(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let container = &broker.container;
    let probe = container.readiness_probe.as_ref();
    let is_ready_late = probe.is_some_and(|probe| needs_booted_broker(container, probe));
    if !is_ready_late {
        return false;
    }
    let Some(reading) = &broker.evidence.reading else { return false };

    let uncreated = names(&uncreated(snapshot));
    let is_uncreated = |pod: &&String| uncreated.contains(&pod.as_str());
    if reading.store == MetadataStore::Khepri {
        let members = reading.khepri_members();
        let unavailable = members.iter().filter(is_uncreated).count();
        return unavailable > 0 && 2 * unavailable >= members.len();
    }

    // Mnesia waits for each member that it has not seen stop, unless it can copy from a running
    // one.
    let Some(stopped) = reading.vm.as_ref().and_then(|vm| vm.downs.as_ref()) else { return false };
    let mut awaited = reading.members.iter().filter(|pod| !stopped.contains(pod));
    snapshot.running().next().is_none() && awaited.any(|pod| is_uncreated(&pod))
}

/// Returns the last line of the broker's log that shows how far it has booted.
fn last_step(broker: &BrokerSnapshot) -> Option<&str> {
    broker.logs.current.lines().rev().find(|line| rabbitmq::phase_at(line, broker.name()).is_some())
}

/// Seconds since the last boot step, or `None` if its log line has no timestamp.
fn silent_for(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<i64> {
    Some(snapshot.now.0 - stamp::time(last_step(broker)?)?.0)
}

/// Returns a finding if brokers are waiting for their peers and won't recover on their own.
fn endless_wait(
    snapshot: &Snapshot,
    code: ErrorCode,
    waits: fn(&Snapshot, &BrokerSnapshot) -> bool,
) -> Option<Finding> {
    let (waiting, others): (Vec<&BrokerSnapshot>, Vec<&BrokerSnapshot>) =
        snapshot.brokers.iter().partition(|broker| {
            !broker.runs() && may_wait_for_peers(snapshot, broker) && waits(snapshot, broker)
        });
    // A peer that just started may still come up, but that won't help if Kubernetes is holding back
    // other pods.
    let may_end = others.iter().any(|broker| !broker.runs() && broker.is_young(snapshot));
    if waiting.is_empty() || (may_end && uncreated(snapshot).is_empty()) {
        return None;
    }

    let pods = names(&waiting);
    let (reason, detail) = wait_reason(snapshot, &others);
    let longest =
        waiting.iter().map(|broker| broker.running_for(snapshot)).max().unwrap_or_default();
    let mut waited = format!("waiting for {}", duration(longest));
    if let Some(detail) = detail {
        waited += &format!("; {detail}");
    }
    let restarts: u64 = waiting.iter().map(|broker| broker.pod.restarts).sum();

    // The gate's message explains the most.
    let at_gate = waiting.iter().filter(|broker| broker.evidence.is_at_gate());
    let mut finding =
        Finding::error(code, format!("{} {reason}", pods_do(&pods, "is waiting", "are waiting")))
            .subjects(pods)
            .evidence(waited)
            .evidence_lines(at_gate.chain(&waiting).copied().find_map(wait_log))
            .fix(Fix::operation(mqctl!["recover", snapshot.profile.name]))
            .with_risk(wait_risk(snapshot));
    if restarts > 0 {
        finding =
            finding.evidence(format!("restarts: {restarts} (the wait starts over each time)"));
    }
    Some(finding)
}

/// A broker that has no peers, or can't read its own data, is stuck for another reason.
fn may_wait_for_peers(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let remembers_peers = broker
        .evidence
        .reading
        .as_ref()
        .is_some_and(|reading| reading.members.len() > 1 || reading.khepri_members().len() > 1);
    (snapshot.brokers.len() > 1 || remembers_peers) && !downgrade::affects(snapshot, broker)
}

/// The pods that Kubernetes won't create until the waiting broker is ready. That never happens,
/// because the broker is waiting for them.
fn uncreated(snapshot: &Snapshot) -> Vec<&BrokerSnapshot> {
    if snapshot.is_parallel() { Vec::new() } else { snapshot.missing().collect() }
}

/// Returns the brokers whose volume is lost or was never written to, if other brokers have data.
fn without_data(snapshot: &Snapshot) -> Vec<&BrokerSnapshot> {
    let any_has_data = snapshot.brokers.iter().any(|broker| {
        matches!(broker.evidence.store(), Some(MetadataStore::Mnesia | MetadataStore::Khepri))
    });
    if !any_has_data {
        return Vec::new();
    }
    snapshot.not_running().filter(|broker| broker.evidence.is_blank()).collect()
}

/// Returns what the brokers are waiting for, as the end of the title, and the evidence for it.
/// `others` are the brokers that aren't waiting.
fn wait_reason(snapshot: &Snapshot, others: &[&BrokerSnapshot]) -> (String, Option<String>) {
    let uncreated = uncreated(snapshot);
    let without_data = without_data(snapshot);
    let (running, stopped): (Vec<&BrokerSnapshot>, Vec<&BrokerSnapshot>) =
        others.iter().partition(|broker| broker.runs());

    let (reason, evidence) = if !uncreated.is_empty() {
        let evidence = format!(
            "missing: {}; Kubernetes only creates a pod once the previous one is ready \
             (podManagementPolicy OrderedReady)",
            names(&uncreated).join(", ")
        );
        ("for brokers that Kubernetes won't start", evidence)
    } else if !without_data.is_empty() {
        let evidence = format!("empty volume: {}", names(&without_data).join(", "));
        ("for a broker that lost its volume", evidence)
    } else if running.iter().any(|broker| !is_empty_broker(snapshot, broker)) {
        return (
            format!("even though {}", pods_do(&names(&running), "is running", "are running")),
            None,
        );
    } else if !running.is_empty() {
        let evidence = format!("empty: {}", names(&running).join(", "));
        ("for brokers that started as an empty cluster", evidence)
    } else if !stopped.is_empty() {
        ("for brokers that aren't running", format!("not running: {}", names(&stopped).join(", ")))
    } else if snapshot.brokers.len() == 1 {
        ("for brokers that were removed", "its volume lists other cluster members".to_owned())
    } else {
        ("for each other", "all pods exist".to_owned())
    };
    (reason.to_owned(), Some(evidence))
}

/// Quotes the broker's log on why the last wait failed or, failing that, how far along the current
/// one is.
fn wait_log(broker: &BrokerSnapshot) -> Option<String> {
    let message = match events::latest_reasons(&broker.logs).into_iter().next() {
        Some(reason) => reason,
        None if broker.phase().waits_for_tables() => events::without_stamp(last_step(broker)?),
        None => return None,
    };
    Some(format!("{} log: {message}", broker.name()))
}

/// The risk that `mqctl recover` will show before it changes anything.
fn wait_risk(snapshot: &Snapshot) -> Risk {
    match recommended(&snapshot.strategies()) {
        Some(option) if option.strategy.destroys() => Risk::loss(recovery_risk(&option.risk)),
        _ => Risk::of_actions()
            .caution("but deleting a volume or forcing a boot loses queues, users and messages"),
    }
}

fn recovery_risk(risk: &str) -> String {
    format!("{risk}; `{}` asks first", mqctl!["recover"])
}
