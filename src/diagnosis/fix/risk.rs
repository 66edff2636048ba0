//! Works out what a fix could lose by replacing pods. A rule only knows the risks of its own
//! problem, so this runs on every finding, using the same checks that guard mqctl's operations.

use super::hostname;
use crate::diagnosis::data_in_pods::DataInPods;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::rabbitmq::queues::{ClusterQueues, QueueType};
use crate::system::units::{count, named};
use crate::text::{Command, mqctl, text};

pub(crate) fn assess(snapshot: &Snapshot, finding: &mut Finding) {
    keep_node_name(snapshot, finding);

    let commands = finding.fix.commands();
    let replaced = snapshot.brokers_where(|broker| {
        broker.pod.exists() && commands.iter().any(|command| command.replaces(broker.name()))
    });
    if replaced.is_empty() {
        return;
    }

    let mut risks = Vec::new();
    match lost_data(snapshot, &replaced) {
        Some(loss) => risks.push(loss),
        None => {
            risks.extend(messages_left_behind(snapshot).or_else(|| restart(snapshot, &replaced)));
        }
    }
    risks.extend(lost_majority(snapshot, &replaced, &commands));
    if risks.is_empty() {
        return;
    }

    risks.extend(remaining_risk(&finding.risk));
    finding.risk = risks.join("; ");
}

/// Once a fix replaces pods, a rule's "none" no longer holds, but its condition and caveat do.
fn remaining_risk(risk: &str) -> Option<String> {
    let Some(rest) = risk.strip_prefix("none") else {
        return (!risk.is_empty()).then(|| risk.to_owned());
    };
    if let Some(condition) = rest.strip_prefix(' ') {
        return Some(format!("no other risk {condition}"));
    }

    let (_, caveat) = rest.split_once("; ")?;
    Some(caveat.trim_start_matches("but ").to_owned())
}

/// Keeps a fix from replacing a Deployment's pod before its hostname is pinned. Setting the
/// hostname also replaces the pod, so it can stand in for a deletion.
fn keep_node_name(snapshot: &Snapshot, finding: &mut Finding) {
    let Some((hostname, broker)) = hostname::needed(snapshot).zip(snapshot.brokers.first()) else {
        return;
    };
    let commands = finding.fix.commands();
    let replaces_pod = commands.iter().any(|command| command.replaces(broker.name()));
    let printed = finding.fix.to_string().replace(['"', ' '], "");
    if !replaces_pod || printed.contains(&format!("hostname:{hostname}")) {
        return;
    }

    let remedy = super::apply(snapshot, &Vec::from_iter(hostname::change(snapshot)));
    let again = mqctl!["doctor", snapshot.profile.name];
    finding.fix = if hostname::left_behind(snapshot).is_some() {
        text!["a new pod would start empty, so fix NODE-NAME first, then: ", again]
    } else if commands.iter().all(|command| command.deletes(broker.name())) {
        finding.fix.with_commands(&remedy)
    } else {
        text!["first pin the broker's name: ", remedy, "; then, to see the actual fix: ", again]
    };
}

fn lost_data(snapshot: &Snapshot, replaced: &[&BrokerSnapshot]) -> Option<String> {
    let Snapshot { cluster, .. } = snapshot;
    let release = &snapshot.release();
    let problem = if hostname::needed(snapshot).is_some() {
        DataInPods::by_deleted_claim(cluster, release)
    } else {
        DataInPods::find(cluster, release)
    };

    // A container that has never started has nothing to lose.
    let started = replaced.iter().filter(|broker| broker.has_started()).map(|broker| broker.name());
    let with_data: Vec<&str> = outgoing_pod(snapshot).into_iter().chain(started).collect();
    let DataInPods { reason, .. } = problem.filter(|_| !with_data.is_empty())?;

    let mut risk = format!(
        "ALL messages, queues and users on {} will be lost, because `{}` {reason}",
        with_data.join(", "),
        snapshot.target.release
    );
    if snapshot.all_brokers_running() {
        let migrate = mqctl!["migrate", snapshot.profile.name, "--chart", "builtin"];
        risk += &format!("; `{migrate}` moves them to brokers that will keep them");
    }
    Some(risk)
}

fn outgoing_pod(snapshot: &Snapshot) -> Option<&str> {
    snapshot.profile.unmanaged()?.outgoing_pod.as_deref()
}

/// Going back to an earlier node name leaves behind what the broker has received since.
fn messages_left_behind(snapshot: &Snapshot) -> Option<String> {
    hostname::needed(snapshot).and(hostname::left_behind(snapshot))?;
    let broker = snapshot.running().next()?;
    let status = broker.probe.answer.as_ref()?;

    let held = match status.ready.unwrap_or(0) + status.unacked.unwrap_or(0) {
        0 => String::new(),
        messages => format!(", including {}", count(messages, "message")),
    };
    Some(format!(
        "the broker restarts and leaves behind everything stored under its current \
         name{held}; to keep that data instead, set the hostname to {}",
        broker.name()
    ))
}

fn restart(snapshot: &Snapshot, replaced: &[&BrokerSnapshot]) -> Option<String> {
    let running = replaced.iter().filter(|broker| broker.runs()).map(|broker| broker.name());
    let running: Vec<&str> = outgoing_pod(snapshot).into_iter().chain(running).collect();

    let who = match running[..] {
        [] => return None,
        [_] if snapshot.brokers.len() == 1 => "the broker restarts".to_owned(),
        [pod] => format!("{pod} restarts"),
        _ => "the brokers restart one at a time".to_owned(),
    };
    let mut risk = format!("{who}, so clients have to reconnect and transient messages are lost");
    if let Some(missing) = snapshot.missing_references.first() {
        risk += &format!("; a new pod can't start yet: {missing}");
    }
    Some(risk)
}

/// mqctl waits until a broker is safe to stop, but Helm and kubectl don't.
fn lost_majority(
    snapshot: &Snapshot,
    replaced: &[&BrokerSnapshot],
    commands: &[&Command],
) -> Option<String> {
    let answers = snapshot.running().filter_map(|broker| broker.probe.queues.as_ref());
    let impaired = &ClusterQueues::mildest(answers)?.queues;
    let is_unguarded = |pod: &str| commands.iter().any(|it| !it.is_mqctl() && it.replaces(pod));

    let mut pods = names(replaced);
    pods.retain(|pod| is_unguarded(pod));
    let endangered: Vec<String> = impaired
        .iter()
        .filter(|queue| queue.kind != QueueType::Classic && queue.is_majority(queue.online.len()))
        .filter(|queue| pods.iter().any(|pod| !queue.has_majority_without(pod)))
        .map(|queue| format!("`{queue}`"))
        .collect();

    (!endangered.is_empty()).then(|| {
        format!("these queues lose their majority during the restart: {}", named(&endangered))
    })
}

#[cfg(test)]
mod tests {
    use super::remaining_risk;

    #[test]
    fn keeps_the_condition_and_caveat_of_a_risk() {
        for (risk, remaining) in [
            ("none", None),
            ("none: the volumes are reused", None),
            ("none; but keep the volumes", Some("keep the volumes")),
            ("none as long as q-1 is empty", Some("no other risk as long as q-1 is empty")),
            ("none if it's off; otherwise wait", Some("no other risk if it's off; otherwise wait")),
            ("messages are lost", Some("messages are lost")),
        ] {
            assert_eq!(remaining_risk(risk).as_deref(), remaining);
        }
    }
}
