//! Works out what a fix could lose from its actions. A rule only knows the risks of its own
//! problem, so this runs on every finding, using the same checks that guard mqctl's operations.

use super::dispatch;
use super::{hostname, rollback};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::diagnosis::finding::Risk;
use crate::diagnosis::finding::fix::{Action, Alternative, Impact};
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::forecast::data_in_pods::DataInPods;
use crate::rabbitmq::queues::QueueType;
use crate::text::plurals::{count, named};
use crate::text::{Command, Subcommand, mqctl};

pub(crate) fn assess(snapshot: &Snapshot, finding: &mut Finding) {
    add_risks(snapshot, &mut finding.fix, &mut finding.risk);
    for Alternative { fix, risk } in &mut finding.fix.alternatives {
        add_risks(snapshot, fix, risk);
    }
}

fn add_risks(snapshot: &Snapshot, fix: &mut Fix, risk: &mut Risk) {
    keep_node_name(snapshot, fix);

    let mut losses = Vec::new();
    let replaced =
        snapshot.brokers_where(|broker| broker.pod.exists() && fix.replaces(broker.name()));
    if !replaced.is_empty() {
        // Someone in a hurry pastes the command before reading the risk below it.
        let lost_data = lost_data(snapshot, &replaced);
        if lost_data.is_some() {
            let warning = "save any messages that you need, because replacing a pod erases them";
            *fix = Fix::manual(warning).then(std::mem::take(fix));
        }

        let worst = lost_data
            .or_else(|| messages_left_behind(snapshot))
            .or_else(|| restart(snapshot, &replaced, fix));
        losses.extend(worst);
        losses.extend(lost_majority(snapshot, &replaced, fix));
    }
    losses.extend(fix.commands().filter_map(|(_, impact)| beyond_pods(impact)));
    losses.extend(fix.side_effects.iter().map(|&effect| effect.to_owned()));
    risk.losses.splice(..0, losses);

    // A rule that names no loss hasn't shown that its commands are harmless.
    let changes = fix.commands().filter(|(_, it)| matches!(it, Impact::Planned | Impact::InPlace));
    let commands: Vec<&Command> = changes.map(|(command, _)| command).collect();
    if risk.losses.is_empty() {
        let known = commands.iter().filter_map(|command| operation_risk(snapshot, command));
        risk.losses.extend(known.map(str::to_owned));
        risk.losses.dedup();
    }

    let is_manual = fix.actions.iter().any(|action| matches!(action, Action::Manual(_)));
    risk.general = match commands.iter().find_map(|it| general_risk(snapshot, it, risk)) {
        None if is_manual && risk.is_empty() => Some("depends on the change that you make"),
        general => general,
    };
}

/// What an mqctl command may lose, whichever problem it's meant to fix.
fn operation_risk(snapshot: &Snapshot, command: &Command) -> Option<&'static str> {
    match command.subcommand()? {
        Subcommand::Install | Subcommand::Upgrade if snapshot.running().next().is_some() => {
            Some("applies the whole profile, which may restart the brokers")
        }
        Subcommand::Abandon => Some("the operation can't be resumed afterward"),
        Subcommand::Credentials => {
            Some("brokers may restart, and clients may need new credentials")
        }
        Subcommand::Migrate => {
            Some("clients have to reconnect, and transient messages may be lost")
        }
        Subcommand::Rebuild => Some("all messages will be lost"),
        _ => None,
    }
}

/// Why a command with no known loss still can't be called harmless.
fn general_risk(snapshot: &Snapshot, command: &Command, stated: &Risk) -> Option<&'static str> {
    let is_down = snapshot.running().next().is_none();
    match command.subcommand() {
        Some(Subcommand::Init | Subcommand::Start | Subcommand::Install | Subcommand::Upgrade) => {
            None
        }
        // There's no client to interrupt, and the rule has already weighed the recovery.
        Some(Subcommand::Recover) if is_down && !stated.is_empty() => None,
        Some(Subcommand::Ctl) => Some("changes the running broker directly"),
        _ if command.is_mqctl() => {
            Some("depends on the plan, which lists any restart or data loss before you confirm")
        }
        _ => Some("takes effect immediately, with no plan to review"),
    }
}

/// The risk of an action apart from the pods that it replaces.
fn beyond_pods(impact: &Impact) -> Option<String> {
    let Impact::RollsBack { revision, .. } = impact else { return None };
    Some(format!("Helm resets all of the release's objects to revision {revision}"))
}

/// Keeps a fix from replacing a Deployment's pod before its hostname is pinned. Setting the
/// hostname also replaces the pod, so it can stand in for a deletion.
fn keep_node_name(snapshot: &Snapshot, fix: &mut Fix) {
    let Some(broker) = hostname::needed(snapshot).and(snapshot.brokers.first()) else {
        return;
    };
    if !fix.replaces(broker.name()) || fix.pins_hostname {
        return;
    }

    let remedy = dispatch::apply(snapshot, &Vec::from_iter(hostname::change(snapshot)));
    let again = Fix::inspect(mqctl!["doctor", snapshot.profile.name]);
    *fix = if hostname::left_behind(snapshot).is_some() {
        Fix::manual("a new pod would start empty, so fix NODE-NAME first").then(again)
    } else if fix.commands().all(|(_, impact)| impact.deletes(broker.name())) {
        fix.actions.retain(|action| !matches!(action, Action::Run(..)));
        fix.clone().then(remedy)
    } else {
        remedy.then(again).note("pins the broker's name first, then shows the actual fix")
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
    let started =
        replaced.iter().filter(|broker| broker.pod.has_started()).map(|broker| broker.name());
    let with_data: Vec<&str> = outgoing_pod(snapshot).into_iter().chain(started).collect();
    if with_data.is_empty() {
        return None;
    }
    let DataInPods { reason, .. } = problem?;

    let mut risk = format!(
        "ALL messages, queues and users on {} will be lost, because `{}` {reason}",
        with_data.join(", "),
        snapshot.target.release
    );
    // A migration needs a healthy release.
    if snapshot.problems.is_empty() {
        let migrate = snapshot.profile.side_by_side();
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
    let status = broker.status()?;

    let held = match status.messages() {
        0 => String::new(),
        messages => format!(", including {}", count(messages, "message")),
    };
    Some(format!(
        "the broker restarts and leaves behind everything stored under its current \
         name{held}; to keep that data instead, set the hostname to {}",
        broker.name()
    ))
}

fn restart(snapshot: &Snapshot, replaced: &[&BrokerSnapshot], fix: &Fix) -> Option<String> {
    let running = replaced.iter().filter(|broker| broker.runs()).map(|broker| broker.name());
    let running: Vec<&str> = outgoing_pod(snapshot).into_iter().chain(running).collect();

    let who = match running[..] {
        [] => return None,
        [_] if snapshot.brokers.len() == 1 => "the broker restarts".to_owned(),
        [pod] => format!("{pod} restarts"),
        _ => "the brokers restart one at a time".to_owned(),
    };
    let mut risk = format!("{who}, so clients have to reconnect and transient messages are lost");
    if let Some(missing) = snapshot.missing_references.first()
        && rollback::revisions(fix).next().is_none()
    {
        risk += &format!("; a new pod can't start yet: {missing}");
    }
    Some(risk)
}

/// mqctl waits until a broker is safe to stop, but Helm and kubectl don't.
fn lost_majority(snapshot: &Snapshot, replaced: &[&BrokerSnapshot], fix: &Fix) -> Option<String> {
    let impaired = &snapshot.impaired_queues()?.queues;
    let is_unguarded = |pod: &str| {
        fix.commands().any(|(command, impact)| !command.is_mqctl() && impact.replaces(pod))
    };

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
