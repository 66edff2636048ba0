//! The catch-all rule for unready brokers that no other rule explains.

use std::collections::BTreeMap;

use crate::diagnosis::catalog::Name;
use crate::diagnosis::catalog::{self, ComputedFix, Match, Origin};
use crate::diagnosis::doctor::fixes::known_message::KnownCause;
use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::{Finding, Fix, Risk, pods_do};
use crate::diagnosis::health::TYPICAL_START_TIME;
use crate::diagnosis::outage::strategy::{Discard, Strategy, evaluate};
use crate::diagnosis::symptoms;
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::rabbitmq::log::events;
use crate::rabbitmq::log::mask::mask_lines;
use crate::rabbitmq::{self, BootPhase};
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

    let mut by_reason: BTreeMap<String, (Vec<&BrokerSnapshot>, Option<KnownCause>)> =
        BTreeMap::new();
    for broker in snapshot.not_running() {
        // A warning about a broker does not say why it is down.
        let is_explained = findings
            .iter()
            .any(|(_, finding)| finding.is_error() && finding.is_about(broker.name()));
        let is_crashing = is_crashing(snapshot, broker);
        let has_failed = is_crashing
            || hit_damaged_data(broker)
            || logged_cause(snapshot, broker).is_some_and(|found| !found.message.transient)
            || (!broker.is_young(snapshot) && has_certainly_failed(snapshot, broker));
        if is_explained || !has_failed {
            continue;
        }

        let remedy = logged_cause(snapshot, broker)
            .or_else(|| catalog::find(&[Origin::Pod, Origin::Start], &kubernetes_messages(broker)))
            .or_else(|| init_container_cause(broker))
            .map(|found| KnownCause::new(found, snapshot, broker));
        let reason = match &remedy {
            Some(remedy) => format!("not starting: {}", remedy.cause),
            None if is_crashing && guess(snapshot, broker).is_some() => {
                "failing to start".to_owned()
            }
            None if is_crashing => {
                "failing to start, and mqctl doesn't recognize the cause".to_owned()
            }
            None => format!("not becoming ready: {}", broker.state()),
        };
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
        || is_crashing(snapshot, broker)
        || hit_damaged_data(broker);

    // The previous container says nothing about one that just started, since the problem may have
    // been fixed. Likewise, a message that a successful boot also logs doesn't prove much.
    let was_killed = broker.probe_failure.as_ref().is_some_and(|kill| kill.ended(&broker.last_end));
    let previous = (has_failed || was_killed).then_some(&broker.logs.previous);
    let is_conclusive = |found: &Match| {
        let is_overdue = was_killed || broker.running_for(snapshot) > TYPICAL_START_TIME;
        has_failed || (!found.message.minor && (is_overdue || !found.message.transient))
    };

    let logs = [&broker.logs.current].into_iter().chain(previous);
    logs.filter_map(|log| catalog::explain_start(&[Origin::Start], log)).find(is_conclusive)
}

fn kubernetes_messages(broker: &BrokerSnapshot) -> Vec<String> {
    broker.warning.iter().cloned().chain([broker.pod.state.to_string()]).collect()
}

/// An init container can run any program, so its log never leads to a command.
fn init_container_cause(broker: &BrokerSnapshot) -> Option<Match> {
    let logs = broker.details.logs_of(&broker.failed_init_container()?.name)?;
    let found = logs.iter().find_map(|log| catalog::explain_start(&[Origin::Start], log))?;
    (found.message.computed == Some(ComputedFix::Edit)).then_some(found)
}

/// Whether the last start failed, regardless of whether Kubernetes is trying again right now.
pub(super) fn is_crashing(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    match broker.pod.state {
        PodState::Creating(_) => {
            broker.failed_init_container().is_some_and(|it| it.restart_count > 0)
        }
        PodState::Crashed(_) => broker.pod.restarts > 0 || has_failed_to_boot(broker),
        PodState::Booting(_) | PodState::Ready => {
            has_failed_to_boot(broker) || fails_again(broker) || is_retrying(snapshot, broker)
        }
        _ => false,
    }
}

/// Whether the current container gave up while booting, and a restart isn't known to help.
fn has_failed_to_boot(broker: &BrokerSnapshot) -> bool {
    !events::reasons(&broker.logs.current).is_empty()
        && broker.phase() != BootPhase::StartupComplete
        && !is_transient(&broker.logs.current)
}

/// Whether the current or previous start timed out waiting for other brokers.
pub(super) fn gave_up_on_peers(broker: &BrokerSnapshot) -> bool {
    broker.has_logged(Name::NoTables) || broker.has_logged(Name::NoLeader)
}

/// A healthy broker may fail once, for example because its name doesn't resolve yet.
fn is_transient(log: &str) -> bool {
    catalog::explain_start(&[Origin::Start, Origin::Rule], log)
        .is_some_and(|found| found.message.transient)
}

/// Whether the previous container gave up while booting, and this one has yet to outlast it.
fn is_retrying(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    /// Higher exit codes mean that something else ended the container.
    const OWN_EXIT_CODES: std::ops::Range<i64> = 1..128;
    /// How many seconds longer the same failure may take on a busy node.
    const MARGIN: i64 = 45;

    let BrokerSnapshot { logs, last_end, .. } = broker;
    let has_given_up = !events::reasons(&logs.previous).is_empty()
        || (OWN_EXIT_CODES.contains(&last_end.exit_code)
            && last_end.seconds() < Some(LONG_BOOT)
            && rabbitmq::phase(&logs.previous, broker.name()) != BootPhase::StartupComplete);

    let is_hiccup = broker.pod.restarts == 1 && is_transient(&logs.previous);

    has_given_up
        && !is_hiccup
        && broker.phase() != BootPhase::StartupComplete
        && last_end.seconds().is_some_and(|seconds| broker.running_for(snapshot) < seconds + MARGIN)
}

fn not_ready(
    snapshot: &Snapshot,
    reason: &str,
    brokers: &[&BrokerSnapshot],
    remedy: Option<&KnownCause>,
) -> Finding {
    let logs = Fix::inspect(match brokers[0].failed_init_container() {
        Some(init) => snapshot.kubectl(&["logs", brokers[0].name(), "--container", &init.name]),
        None => mqctl!["logs", snapshot.profile.name, "--tail", "100"],
    });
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
    let title = format!("{} {reason}", pods_do(&pods, "is", "are"));
    Finding::error(code, title)
        .subjects(pods)
        .possible_causes(remedy.into_iter().flat_map(|remedy| &remedy.possible_causes))
        .evidence_lines(remedy.map(|remedy| evidence(brokers[0], &remedy.line)))
        .evidence_lines(remedy.is_none().then(|| guess(snapshot, brokers[0])).flatten())
        .fix(fix)
        .with_risk(risk)
}

fn guess(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<String> {
    symptoms::guess(&snapshot.observed(broker).symptoms(&broker.details))
}

/// Returns the command that replaces a broker, and what that loses, if the broker fails on every
/// start while the others run fine from the same template. In that case, its volume is about the
/// only difference.
fn replacement(snapshot: &Snapshot, brokers: &[&BrokerSnapshot]) -> Option<(Command, String)> {
    let [broker] = brokers else { return None };
    let has_same_template = snapshot.running().all(|peer| peer.pod.revision == broker.pod.revision);
    let option = evaluate(Strategy::Replace, &snapshot.evidence, Discard(broker.name()).into());
    let has_failed_twice = broker.pod.restarts > 1 && is_retrying(snapshot, broker);
    if !(fails_again(broker) || has_failed_twice) || !has_same_template || option.details.is_err() {
        return None;
    }

    let replace = option.command(&snapshot.profile.name);
    Some((replace, format!("`replace` {}", option.risk)))
}

/// Quotes the line that gives the cause. The report adds the broker's other symptoms.
fn evidence(broker: &BrokerSnapshot, line: &str) -> String {
    if kubernetes_messages(broker).iter().any(|message| message == line) {
        format!("Kubernetes: {line}")
    } else {
        format!("log: {}", mask_lines(line))
    }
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
    broker.evidence.damage.is_some() && !events::reasons(&broker.logs.current).is_empty()
}

/// Whether the last two starts both failed, so waiting won't help.
fn fails_again(broker: &BrokerSnapshot) -> bool {
    broker.pod.restarts > 0
        && !events::reasons(&broker.logs.current).is_empty()
        && !events::reasons(&broker.logs.previous).is_empty()
}
