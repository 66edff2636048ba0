//! The catch-all rule for unready brokers that no other rule explains.

use std::collections::BTreeMap;

use crate::diagnosis::boot_failure;
use crate::diagnosis::catalog::{self, Match, Origin};
use crate::diagnosis::causes::Layer;
use crate::diagnosis::finding::{Finding, pods_do};
use crate::diagnosis::fix::{Fix, Risk};
use crate::diagnosis::remedy::Remedy;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot, TYPICAL_START_TIME, names};
use crate::diagnosis::strategy::{Strategy, evaluate};
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::rabbitmq::BootPhase;
use crate::rabbitmq::log::events;
use crate::text::{Command, mqctl};

/// How long a StatefulSet may take to create its pods, in seconds.
const POD_CREATION: i64 = 60;
/// How long a slow boot takes, in seconds.
const LONG_BOOT: i64 = 300;

/// Returns findings for brokers that have been unready for longer than a boot takes, unless another
/// finding explains why.
pub(super) fn unexplained(snapshot: &Snapshot, findings: &[(Layer, Finding)]) -> Vec<Finding> {
    let is_release_gone = findings
        .iter()
        .any(|(_, finding)| matches!(finding.code, ErrorCode::NotInstalled | ErrorCode::Namespace));
    if is_release_gone {
        return Vec::new();
    }

    let mut by_reason: BTreeMap<String, (Vec<&BrokerSnapshot>, Option<Remedy>)> = BTreeMap::new();
    for broker in snapshot.not_running() {
        // A warning about a broker does not say why it is down.
        let is_explained = findings
            .iter()
            .any(|(_, finding)| finding.is_error() && finding.is_about(broker.name()));
        let has_failed = hit_damaged_data(broker)
            || logged_cause(snapshot, broker).is_some_and(|found| !found.message.transient)
            || (!broker.is_young(snapshot) && has_certainly_failed(snapshot, broker));
        if is_explained || !has_failed {
            continue;
        }

        let remedy = logged_cause(snapshot, broker)
            .or_else(|| catalog::find(&[Origin::Pod, Origin::Start], &kubernetes_messages(broker)))
            .map(|found| Remedy::new(found, snapshot, broker));
        let reason = remedy.as_ref().map_or_else(|| broker.state(), |remedy| remedy.cause.clone());
        let (brokers, _) = by_reason.entry(reason).or_insert((Vec::new(), remedy));
        brokers.push(broker);
    }

    by_reason
        .iter()
        .map(|(reason, (brokers, remedy))| not_ready(snapshot, reason, brokers, remedy.as_ref()))
        .collect()
}

/// Returns the known message that keeps a broker from serving, whether it waits, has crashed or was
/// killed.
pub(super) fn logged_cause(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Match> {
    let has_failed = matches!(broker.pod.state, PodState::Crashed(_))
        || fails_again(broker)
        || hit_damaged_data(broker);

    // The previous container says nothing about one that just started, since the problem may have
    // been fixed. Likewise, a message that a successful boot also logs doesn't prove much.
    let was_killed = broker.probe_failure.as_ref().is_some_and(|kill| kill.ended(&broker.last_end));
    let previous = (has_failed || was_killed).then_some(&broker.previous_log);
    let is_conclusive = |found: &Match| {
        let is_overdue = was_killed || broker.running_for(snapshot) > TYPICAL_START_TIME;
        has_failed || (!found.message.minor && (is_overdue || !found.message.transient))
    };

    let logs = [&broker.log].into_iter().chain(previous);
    logs.filter_map(|log| catalog::explain_start(&[Origin::Start], log)).find(is_conclusive)
}

fn kubernetes_messages(broker: &BrokerSnapshot) -> Vec<String> {
    let state = broker.pod.state.to_string();
    let messages = [broker.failed_init_container(), broker.warning.clone(), Some(state)];
    messages.into_iter().flatten().collect()
}

fn not_ready(
    snapshot: &Snapshot,
    reason: &str,
    brokers: &[&BrokerSnapshot],
    remedy: Option<&Remedy>,
) -> Finding {
    let goal = if remedy.is_some() { "starting" } else { "becoming ready" };
    let logs = Fix::inspect(mqctl!["logs", snapshot.profile.name, "--tail", "100"]);
    let (code, fix, mut risk) = match (remedy, replacement(snapshot, brokers)) {
        (Some(remedy), _) => (remedy.code, remedy.fix.clone(), remedy.risk.clone()),
        (None, Some((replace, risk))) => {
            let replace = Fix::operation(replace).note("only if its data is the cause");
            (ErrorCode::NotReady, logs.or_risking(replace, risk), Risk::of_actions())
        }
        (None, None) => (ErrorCode::NotReady, logs, Risk::of_actions()),
    };
    if code != ErrorCode::DamagedData {
        risk = risk.caution("never delete a volume to get a broker to start");
    }

    let pods = names(brokers);
    let title = format!("{} not {goal}: {reason}", pods_do(&pods, "is", "are"));
    Finding::error(code, title)
        .subjects(pods)
        .evidence_lines(evidence(brokers, remedy))
        .fix(fix)
        .with_risk(risk)
}

/// Returns the command that replaces a broker, and what that loses, if the broker fails on every
/// start while the others run fine from the same template. In that case, its volume is about the
/// only difference.
fn replacement(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<(Command, String)> {
    let [broker] = brokers else { return None };
    let has_same_template = snapshot.running().all(|peer| peer.pod.revision == broker.pod.revision);
    let option = evaluate(Strategy::Replace, &snapshot.evidence, Some(broker.name()));
    if !fails_again(broker) || !has_same_template || option.details.is_err() {
        return None;
    }

    let name = &snapshot.profile.name;
    let replace = mqctl!["recover", name, "--strategy", "replace", "--broker", broker.name()];
    Some((replace, format!("`replace` {}", option.risk)))
}

fn evidence(brokers: &[&BrokerSnapshot], remedy: Option<&Remedy>) -> Vec<String> {
    let mut log = brokers
        .iter()
        .map(|broker| last_messages(broker))
        .find(|lines| !lines.is_empty())
        .unwrap_or_default();
    let mut warning = brokers.iter().find_map(|broker| broker.warning.as_ref());

    // Always show the line that gives the cause.
    if let Some(Remedy { line, .. }) = remedy {
        if brokers.iter().any(|broker| kubernetes_messages(broker).contains(line)) {
            warning = Some(line);
        } else {
            log.retain(|known| !line.contains(known.trim_end_matches('…')));
            log.insert(0, line.clone());
        }
    }

    let mut evidence: Vec<String> = log.iter().map(|line| format!("log: {line}")).collect();
    if let Some(warning) = warning {
        // The log already explains why a probe fails.
        let is_explained =
            warning.contains(" probe failed: ") && (!log.is_empty() || warning.contains("refused"));
        if !is_explained {
            evidence.push(format!("Kubernetes: {warning}"));
        }
    }

    let failing = brokers.iter().filter(|broker| fails_again(broker));
    if let Some(restarts) = failing.map(|broker| broker.pod.restarts).max() {
        evidence.push(format!("restarts: {restarts} (every start fails)"));
    }
    evidence
}

/// Whether the broker definitely has a problem: it failed, or it has taken longer than even a slow
/// boot. A missing pod counts once the StatefulSet has had time to create it.
fn has_certainly_failed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    match broker.pod.state {
        PodState::Missing => {
            let set_age =
                snapshot.cluster.stateful_set.as_ref().and_then(|set| snapshot.age(&set.created));
            broker.pod.ordinal().is_some_and(|ordinal| snapshot.ordinals().contains(&ordinal))
                && snapshot.blocking_broker().is_none()
                && !snapshot.brokers.iter().any(|other| other.is_young(snapshot))
                && set_age.is_some_and(|age| age > POD_CREATION)
        }
        PodState::Crashed(_) => true,
        PodState::Creating(_)
            if broker.warning.is_some() || broker.failed_init_container().is_some() =>
        {
            true
        }
        PodState::Booting(_) if broker.phase() == BootPhase::RecoveringQueues => false,
        _ => {
            broker.pod.restarts > 1
                || fails_again(broker)
                || broker.running_for(snapshot) > LONG_BOOT
        }
    }
}

/// Whether a damaged file aborted the current boot. The container may still be running.
fn hit_damaged_data(broker: &BrokerSnapshot) -> bool {
    broker.evidence.damage.is_some() && !events::reasons(&broker.log).is_empty()
}

/// Whether the last two starts both failed, so waiting won't help.
fn fails_again(broker: &BrokerSnapshot) -> bool {
    broker.pod.restarts > 0
        && !events::reasons(&broker.log).is_empty()
        && !events::reasons(&broker.previous_log).is_empty()
}

/// Returns why the broker failed, falling back to its last error and then to its last log event.
fn last_messages(broker: &BrokerSnapshot) -> Vec<String> {
    let reasons = boot_failure::last_reasons(broker);
    if !reasons.is_empty() {
        return reasons;
    }

    let logs = &broker.untrusted_logs;
    let error = logs.iter().find_map(|log| events::most_informative(log));
    error.or_else(|| logs.iter().find_map(|log| events::last_event(log))).into_iter().collect()
}
