//! Rules for brokers that a probe kills while they boot, and for brokers that are not ready for no known reason.

use std::collections::BTreeMap;

use crate::cluster::PodState;
use crate::doctor::failure;
use crate::doctor::finding::{Finding, Layer, Severity, pods_do};
use crate::doctor::remedy::{self, Remedy};
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, duration, names};
use crate::error::code::ErrorCode;
use crate::plan::lint;
use crate::tools::rabbitmq::BootPhase;
use crate::tools::timestamp::Timestamp;

/// Symptom: the pod restarts at regular intervals, and the previous log ends in the middle of a boot.
/// Cause: a liveness or startup probe fails before the boot, or the wait for peers, is over. Only the kubelet's event
/// proves this. The exit code does not: it is 0 if the broker stops when asked, and 137 or 143 have many other causes.
/// Source: RabbitMQ documentation, Monitoring, "Health Checks"; Kubernetes documentation, Configure Probes.
pub(super) fn killed_by_probe(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let end = &broker.last_end;
    let kill = broker.probe_failure.as_ref().filter(|kill| kill.ended(end))?;
    let had_booted = broker.previous_log.contains("Server startup complete");
    if broker.runs() || had_booted || broker.pod.restarts == 0 || end.reason == "OOMKilled" {
        return None;
    }
    let (pod, probe) = (broker.name(), &kill.probe);
    let time = |time: &Option<String>| time.as_deref().and_then(Timestamp::read);
    let lived = time(&end.finished_at).zip(time(&end.started_at)).map_or(0, |(end, start)| end.0 - start.0);
    let fix = match lint::probe_fix(snapshot.profile.chart_family(), &broker.container, probe) {
        Some(value) => snapshot.upgrade_with(&value),
        None => {
            format!("give the {probe} more time than the boot takes, then: mqctl upgrade {}", snapshot.profile.name)
        }
    };
    Some(
        Finding::error(ErrorCode::ProbeKill, format!("the {probe} restarts {pod} before it has booted"))
            .evidence(format!("kubelet: {}", kill.message))
            .evidence(format!(
                "exit code {} after {}, {} restarts",
                end.exit_code,
                duration(lived),
                broker.pod.restarts
            ))
            .fix(fix)
            .risk("none; each interrupted boot makes the next one longer"),
    )
}

/// Returns findings for brokers that are not ready for longer than a start takes, if no other finding explains it.
pub(super) fn unexplained(snapshot: &Snapshot, findings: &[(Layer, Finding)]) -> Vec<Finding> {
    if findings.iter().any(|(_, finding)| matches!(finding.code, ErrorCode::NotInstalled | ErrorCode::Namespace)) {
        return Vec::new();
    }
    let mut groups: BTreeMap<String, (Vec<&BrokerSnapshot>, Option<Remedy>)> = BTreeMap::new();
    for broker in snapshot.brokers.iter().filter(|broker| !broker.runs() && !broker.is_young(snapshot)) {
        // A warning about a broker does not say why it is down.
        let explains = |finding: &Finding| finding.severity == Severity::Error && finding.is_about(broker.name());
        if findings.iter().any(|(_, finding)| explains(finding)) || !has_certainly_failed(snapshot, broker) {
            continue;
        }
        let remedy = remedy(snapshot, broker);
        let reason = remedy.as_ref().map_or_else(|| broker.state(), |remedy| remedy.what.clone());
        groups.entry(reason).or_insert((Vec::new(), remedy)).0.push(broker);
    }
    groups.iter().map(|(reason, (brokers, remedy))| not_ready(snapshot, reason, brokers, remedy.as_ref())).collect()
}

/// Returns the remedy for a known message in the log of a failed start, or of Kubernetes about the pod.
fn remedy(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Remedy> {
    let find = |lines: &[String]| remedy::find(&remedy::START, lines, snapshot, broker);
    let has_failed = matches!(broker.pod.state, PodState::Crashed(_)) || fails_again(broker);
    let of_log = || find(&failure::last_reasons(broker)).or_else(|| find(&failure::hints(broker)));
    let of_log = if has_failed { of_log() } else { None };
    of_log.or_else(|| find(&kubernetes_messages(broker)))
}

fn kubernetes_messages(broker: &BrokerSnapshot) -> Vec<String> {
    let state = [broker.pod.state.to_string()];
    broker.failed_init_container().into_iter().chain(broker.warning.clone()).chain(state).collect()
}

fn not_ready(snapshot: &Snapshot, reason: &str, brokers: &[&BrokerSnapshot], remedy: Option<&Remedy>) -> Finding {
    let mut log =
        brokers.iter().map(|broker| last_messages(broker)).find(|lines| !lines.is_empty()).unwrap_or_default();
    let mut warning = brokers.iter().find_map(|broker| broker.warning.clone());
    if let Some(Remedy { line, .. }) = remedy {
        if brokers.iter().any(|broker| kubernetes_messages(broker).contains(line)) {
            warning = Some(line.clone());
        } else {
            log.retain(|known| known != line);
            log.insert(0, line.clone());
        }
    }
    // The log already explains why a probe fails.
    let is_explained =
        |text: &String| text.contains(" probe failed: ") && (!log.is_empty() || text.contains("refused"));
    let warning = warning.filter(|text| !is_explained(text)).map(|text| format!("Kubernetes: {text}"));
    let restarts = brokers.iter().filter(|broker| fails_again(broker)).map(|broker| broker.pod.restarts).max();
    let (what, fix) = match remedy {
        Some(remedy) => ("start", remedy.fix.clone()),
        None => ("become ready", format!("mqctl logs {} --tail 100", snapshot.profile.name)),
    };
    let pods = names(brokers);
    Finding::error(ErrorCode::NotReady, format!("{} not {what}: {reason}", pods_do(&pods, "does", "do")))
        .subjects(pods)
        .evidence_lines(log.iter().map(|line| format!("log: {line}")))
        .evidence_lines(warning)
        .evidence_lines(restarts.map(|count| format!("restarts: {count}, each start fails")))
        .fix(fix)
        .risk("none; never delete a volume to make a broker start")
}

/// Returns whether the broker certainly has a problem: it failed, or it is older than a long boot takes. A missing pod
/// has a problem if the StatefulSet had enough time to create it.
fn has_certainly_failed(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    match broker.pod.state {
        PodState::Missing => {
            let set = snapshot.cluster.stateful_set.as_ref().and_then(|set| snapshot.age(&set.created));
            broker.pod.ordinal().is_some_and(|n| snapshot.ordinals().contains(&n))
                && snapshot.blocking_broker().is_none()
                && !snapshot.brokers.iter().any(|other| other.is_young(snapshot))
                && set.is_some_and(|age| age > 60)
        }
        PodState::Crashed(_) => true,
        PodState::Creating(_) if broker.warning.is_some() || broker.failed_init_container().is_some() => true,
        PodState::Booting(_) if broker.phase() == BootPhase::RecoveringQueues => false,
        _ => broker.pod.restarts > 1 || fails_again(broker) || broker.runs_for(snapshot) > 300,
    }
}

/// Returns whether the last two starts both ended with an error, so that waiting does not help.
fn fails_again(broker: &BrokerSnapshot) -> bool {
    let has_failed = |log: &str| !failure::reasons(log).is_empty();
    broker.pod.restarts > 0 && has_failed(&broker.log) && has_failed(&broker.previous_log)
}

/// Returns why the broker failed, or else its last error, or else the last event in its log.
fn last_messages(broker: &BrokerSnapshot) -> Vec<String> {
    let reasons = failure::last_reasons(broker);
    if !reasons.is_empty() {
        return reasons;
    }
    let logs = &broker.untrusted_logs;
    let error = logs.iter().find_map(|log| failure::errors(log).pop());
    error.or_else(|| logs.iter().find_map(|log| failure::last(log))).into_iter().collect()
}
