//! Plans the repair of queues that do not run although all brokers do. No step can lose a message. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::ClusterState;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::{Action, Condition, Plan, Step};
use crate::profile::Release;
use crate::recovery::queue_faults::{self, Cause, QueueFault};
use crate::tools::rabbitmq::pod_of;
use crate::tools::rabbitmq::queue_repair::Repair;
use crate::tools::rabbitmq::queues::{ClusterQueues, QueueState, QueueType};
use crate::tools::units::named;

/// What is needed to tell whether the queues of a release run, and what to do if they do not.
#[derive(Clone, Debug, PartialEq)]
pub struct QueueCheck {
    /// The profile's name, for hints.
    pub profile: String,
    /// The pods that the release has or should have.
    pub pods: Vec<String>,
}

/// The queues or virtual hosts of each repair on each broker: their names for people and for the broker.
type Repairs<'a> = BTreeMap<(Repair, &'a str), (Vec<String>, Vec<Value>)>;

impl QueueCheck {
    pub fn new(release: &Release, state: &ClusterState) -> Self {
        Self { profile: release.profile.name.clone(), pods: state.expected_pods(&release.names) }
    }

    /// Returns whether a repair can still change something.
    pub fn has_repairs(&self, cluster: &ClusterQueues) -> bool {
        !self.repairs(cluster).is_empty()
    }

    fn repairs<'a>(&self, cluster: &'a ClusterQueues) -> Repairs<'a> {
        let mut all = Repairs::new();
        let mut add = |repair, name: String, key: Value| {
            let (names, keys) = all.entry(repair).or_default();
            names.push(format!("`{name}`"));
            keys.push(key);
        };
        for stopped in &cluster.stopped_vhosts {
            add((Repair::StartVhosts, stopped.broker.as_str()), stopped.vhost.clone(), json!(stopped.vhost));
        }
        for fault in queue_faults::find(cluster, &self.pods).iter().filter(|fault| fault.can_run()) {
            for repair in repairs_of(fault) {
                add(repair, fault.queue.to_string(), json!([fault.queue.vhost, fault.queue.name]));
            }
        }
        all
    }

    /// Returns the error that names what is still wrong, or `None` if everything runs. Only a queue that clients cannot
    /// use justifies a rebuild.
    pub fn failure(&self, cluster: &ClusterQueues, exit_code: ExitCode, headline: &str) -> Option<Failure> {
        let faults = queue_faults::find(cluster, &self.pods);
        let lines: Vec<String> =
            queue_faults::describe_vhosts(cluster).chain(queue_faults::describe(&faults)).collect();
        if lines.is_empty() {
            return None;
        }
        let (name, down) = (&self.profile, faults.iter().find(|fault| !fault.runs()));
        let code = match down {
            Some(fault) if fault.queue.kind != QueueType::Classic => ErrorCode::QqLeaderless,
            None if cluster.stopped_vhosts.is_empty() => ErrorCode::QqMembers,
            _ => ErrorCode::StoppedQ,
        };
        let first = if faults.iter().any(|fault| !fault.can_run() && fault.has(Cause::BrokerLost)) {
            format!(
                "if the volume of a lost broker exists, raise `replicas` in the profile, then: mqctl upgrade {name}"
            )
        } else {
            format!("mqctl logs {name}   # shows the errors of the brokers")
        };
        let rebuild = format!("mqctl rebuild {name}   # the last resort: keeps the definitions, loses all messages");
        let failure = Failure::new(exit_code, format!("{headline}\n  {}", lines.join("\n  "))).code(code).hint(first);
        Some(if down.is_some() { failure.hint(rebuild) } else { failure })
    }
}

fn repairs_of<'a>(fault: &QueueFault<'a>) -> Vec<(Repair, &'a str)> {
    let queue = fault.queue;
    let mut repairs = Vec::new();
    for &(broker, cause) in &fault.absent {
        let needed: &[Repair] = match cause {
            Cause::ProcessStopped | Cause::VhostStopped if queue.kind == QueueType::Classic => &[Repair::Start],
            Cause::ProcessStopped | Cause::VhostStopped => &[Repair::Start, Repair::Replace],
            Cause::RaftStopped => &[Repair::RestartBroker],
            Cause::BrokerLost => &[Repair::Delete],
            Cause::BrokerDown => &[],
        };
        repairs.extend(needed.iter().map(|repair| (*repair, broker)));
    }
    if queue.state() == QueueState::Leaderless {
        repairs.extend(queue.online.first().map(|broker| (Repair::Elect, broker.as_str())));
    }
    repairs.extend(fault.vacant.iter().map(|broker| (Repair::Add, *broker)));
    repairs
}

/// Plans the repairs. Returns `None` if every queue runs with all its members.
///
/// # Errors
/// Queues do not run, and no repair can help them.
pub fn repair_queues(
    release: &Release,
    state: &ClusterState,
    cluster: &ClusterQueues,
    timeout: Duration,
) -> Result<Option<Plan>, Failure> {
    let check = QueueCheck::new(release, state);
    let repairs = check.repairs(cluster);
    if repairs.is_empty() {
        let failure = check.failure(cluster, ExitCode::Mismatch, "mqctl cannot repair these queues without a loss");
        return failure.map_or(Ok(None), |failure| Err(Failure { unchanged: true, ..failure }));
    }
    let first = &release.names.pods[0];
    let mut steps = Vec::new();
    for ((repair, broker), (names, keys)) in repairs {
        let pod = pod_of(broker);
        let call = repair.command(
            &release.target,
            if repair == Repair::Delete { first } else { &pod },
            broker,
            &keys,
            timeout,
        );
        let step = step(repair, &pod).notes(vec![named(&names)]).action(Action::RepairQueues(call));
        steps.push(if repair == Repair::RestartBroker { step.wait(Condition::Ready(vec![pod])) } else { step });
    }
    let faults = queue_faults::find(cluster, &check.pods);
    let beyond_repair = queue_faults::describe(faults.iter().filter(|fault| !fault.can_run()));
    let verify = Step::reads("every queue runs", "asks all brokers for leaders and members").done("all queues checked");
    steps.push(verify.action(Action::VerifyQueues(check)).action(Action::WaitForQueueLeaders(first.clone())));
    let name = &release.profile.name;
    Ok(Some(Plan {
        summary: "recover (queues)".to_owned(),
        warnings: beyond_repair.iter().map(|line| format!("this plan cannot repair {line}")).collect(),
        next_steps: vec![format!("all queues of {name} run.   mqctl status {name}")],
        timeout,
        ..Plan::new("recover", release, state, steps)
    }))
}

fn step(repair: Repair, pod: &str) -> Step {
    let (title, detail) = match repair {
        Repair::StartVhosts => ("start virtual hosts on", "with their classic queues"),
        Repair::Start => ("start queues on", "from their data on its volume"),
        Repair::RestartBroker => ("restart the broker in", "moves its leaders first; disconnects its clients"),
        Repair::Elect => ("start an election on", "only a member with all confirmed messages can win"),
        Repair::Replace => ("replace dead members on", "if they did not start, and their queue has a leader"),
        Repair::Delete => ("delete members on", "its broker is lost; the leaders have all messages"),
        Repair::Add => ("add members on", "they copy the messages of their leaders"),
    };
    Step::changes(format!("{title} {pod}"), detail)
}
