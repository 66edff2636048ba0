//! Plans repairs for queues that are down even though all brokers are up. A step only loses
//! messages if a damaged file has no replica, or if the user asks to empty whatever won't start.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::brokers;
use super::check::wait_for_queue_leaders;
use super::repair::{LIMIT, RepairQueues, unknown_state};
use crate::diagnosis::health::fetch::HealthReport;
use crate::diagnosis::health::queue_faults::{self, FaultCause, QueueFault};
use crate::engine::health::VerifyHealth;
use crate::engine::{Action, Condition, Danger, ExpectedHealth, Loss, Plan, Step, Verb, wait};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queue_repair::{Repair, RepairSubject};
use crate::rabbitmq::queues::{self, ClusterQueues, QueueName, QueueState, QueueType};
use crate::text::plurals::named;
use crate::text::{Text, mqctl, text};

/// Checks whether a release's queues are running, and decides what to do if they aren't.
#[derive(Clone, Debug, PartialEq)]
pub struct QueueCheck {
    /// The profile name, for hints.
    pub profile: String,
    /// The pods that the release has or should have.
    pub pods: Vec<String>,
    /// Whether queues may start without their messages.
    pub may_empty: bool,
}

/// The subjects of each repair on each broker.
type Repairs<'a> = BTreeMap<(Repair, &'a str), Subjects>;

/// Queues or virtual hosts.
#[derive(Default)]
pub(super) struct Subjects {
    /// Display names, in backticks.
    names: Vec<String>,
    /// How the broker identifies them.
    keys: Vec<RepairSubject>,
    /// What will be lost by repairing their damaged files.
    pub(super) losses: BTreeSet<String>,
}

impl Subjects {
    fn announced_losses(&self, pod: &str) -> Vec<Loss> {
        let loss = |key: &RepairSubject| match key.clone() {
            RepairSubject::Vhost(vhost) => Loss::VhostOnBroker { vhost, pod: pod.to_owned() },
            RepairSubject::Queue(vhost, name) => Loss::Queue(QueueName { vhost, name }),
        };
        self.keys.iter().map(loss).collect()
    }

    pub(super) fn task(
        &self,
        repair: Repair,
        broker: &str,
        target: &Target,
        limit: Duration,
    ) -> RepairQueues {
        // A lost broker has no pod to run the command in.
        let pod = if repair == Repair::Delete { target.first_pod() } else { pod_of(broker) };
        let result = describe_repair(repair, &pod_of(broker)).result();
        let call = repair.call(broker, &self.keys).within(limit);
        RepairQueues { repair, call, pod, result }
    }
}

/// Plans the repairs. Returns `None` if every queue is running with all its members.
///
/// # Errors
/// Some queues are down and can't be repaired.
pub(crate) fn repair_queues(
    release: &Release,
    state: &ClusterState,
    cluster: &ClusterQueues,
    health: &HealthReport,
    may_empty: bool,
) -> Result<Option<Plan>, Failure> {
    let check = QueueCheck { may_empty, ..QueueCheck::new(release, state) };
    let repairs = check.repairs(cluster, health);
    if repairs.is_empty() {
        let headline = "cannot repair these queues without losing data";
        return match check.failure(cluster, ErrorKind::Mismatch, headline) {
            Some(failure) => Err(Failure { unchanged: true, ..failure }),
            None => Ok(None),
        };
    }

    let faults = queue_faults::find(cluster, &check.pods);
    let beyond_repair = queue_faults::describe(faults.iter().filter(|fault| !fault.can_run()));
    let mut warnings: Vec<Text> =
        beyond_repair.iter().map(|line| text!["this plan cannot repair ", line]).collect();
    warnings.extend(cluster.stream_warning());

    let first_pod = &release.names.pods[0];
    let mut steps = Vec::new();
    for ((repair, broker), subjects) in repairs {
        let pod = pod_of(broker);
        let task = subjects.task(repair, broker, &release.target, release.profile.timeouts.boot);
        let mut step = describe_repair(repair, &pod).action(task);
        if repair.empties() || !subjects.losses.is_empty() {
            step = step.loses(subjects.announced_losses(&pod));
        }
        if repair.empties() {
            step.add_danger(Danger::DeletesData);
            step = step.effects(vec![loss_of_emptying(repair, broker, &subjects, &faults)]);
        } else if !subjects.losses.is_empty() {
            step.add_danger(Danger::DeletesData);
            step = step.effects(Vec::from_iter(subjects.losses));
        } else if !subjects.names.is_empty() {
            step = step.notes([named(&subjects.names)]);
        }
        if repair == Repair::RestartBroker {
            step = step.wait(Condition::Ready(vec![pod]));
        }
        steps.push(step);
    }
    steps.push(
        Step::reads(Verb::CHECK, "all queues", "queries every broker for leaders and members")
            .action(verify_repairs(check))
            .action(VerifyHealth::new(ExpectedHealth::of(release)))
            .action(wait_for_queue_leaders(first_pod.clone())),
    );

    let name = &release.profile.name;
    Ok(Some(Plan {
        summary: "Recovery: repair the queues".to_owned(),
        warnings,
        next_steps: vec![format!("All queues on {name} are running.").into()],
        ..Plan::new("recover", release, state, steps)
    }))
}

/// Polls a broker until there's nothing left to repair. Fails if queues or members are still down,
/// or if their state is unknown.
fn verify_repairs(check: QueueCheck) -> Action {
    Action::call(move |run| {
        let pods = &run.plan.names.pods;
        let list_queues = queues::list(&run.plan.target, &pods[0]);

        let mut answer = Err(String::new());
        let limit = run.plan.short_timeout(LIMIT);
        let mut obstacles = wait::Obstacles::new(limit);
        wait::poll(run, limit, || {
            let reply = run.run(&list_queues)?;
            answer = queues::read(&reply).and_then(|cluster| cluster.require_responses_from(pods));
            match &answer {
                Ok(cluster) if !check.has_repairs(cluster) => return Ok(Some(true)),
                Ok(_) => obstacles.show(run, "some queues haven't recovered yet"),
                Err(reason) => obstacles.show(run, reason),
            }
            Ok(Some(false))
        })?;
        let cluster = answer.map_err(unknown_state)?;

        let headline = "some problems remain after the repairs";
        match check.failure(&cluster, ErrorKind::PartialFailure, headline) {
            Some(failure) => Err(failure.into()),
            None => Ok(()),
        }
    })
}

impl QueueCheck {
    pub fn new(release: &Release, state: &ClusterState) -> Self {
        let pods = state.expected_pods(&release.names);
        Self { profile: release.profile.name.clone(), pods, may_empty: false }
    }

    /// Returns whether a repair can still change something.
    pub fn has_repairs(&self, cluster: &ClusterQueues) -> bool {
        !self.repairs(cluster, &HealthReport::default()).is_empty()
    }

    pub(super) fn repairs<'a>(
        &self,
        cluster: &'a ClusterQueues,
        health: &'a HealthReport,
    ) -> Repairs<'a> {
        let mut repairs = Repairs::new();
        for repair in brokers::repairs(health) {
            repairs.insert(repair, Subjects::default());
        }

        for answer in &health.answers {
            for file in answer.serving.iter().flat_map(|serving| &serving.damaged_files) {
                let (repair, key) = match &file.stream {
                    Some(stream) => (
                        Repair::RepairStreams,
                        RepairSubject::Queue(file.vhost.clone(), stream.clone()),
                    ),
                    None => (Repair::RepairStores, RepairSubject::Vhost(file.vhost.clone())),
                };
                let subjects = repairs.entry((repair, answer.node.as_str())).or_default();
                if !subjects.keys.contains(&key) {
                    subjects.names.push(file.owner());
                    subjects.keys.push(key);
                }
                subjects.losses.extend(file.loss());
            }
        }

        for stopped in &cluster.stopped_vhosts {
            for repair in [Repair::StartVhosts, Repair::EmptyVhosts] {
                let subjects = repairs.entry((repair, stopped.broker.as_str())).or_default();
                subjects.names.push(format!("`{}`", stopped.vhost));
                subjects.keys.push(RepairSubject::Vhost(stopped.vhost.clone()));
            }
        }

        for fault in queue_faults::find(cluster, &self.pods).iter().filter(|fault| fault.can_run())
        {
            for repair in repairs_of(fault) {
                let subjects = repairs.entry(repair).or_default();
                subjects.names.push(format!("`{}`", fault.queue));
                subjects.keys.push(RepairSubject::Queue(
                    fault.queue.vhost.clone(),
                    fault.queue.name.clone(),
                ));
            }
        }

        repairs.retain(|(repair, _), _| self.may_empty || !repair.empties());
        repairs
    }

    /// Returns an error that lists the remaining problems, or `None` if everything is running. It
    /// only suggests a rebuild if a queue is unusable.
    pub fn failure(
        &self,
        cluster: &ClusterQueues,
        kind: ErrorKind,
        headline: &str,
    ) -> Option<Failure> {
        let faults = queue_faults::find(cluster, &self.pods);
        let lines: Vec<String> =
            queue_faults::describe_vhosts(cluster).chain(queue_faults::describe(&faults)).collect();
        if lines.is_empty() {
            return None;
        }

        let unusable = faults.iter().find(|fault| !fault.runs());
        let code = match unusable {
            Some(fault) if fault.queue.kind != QueueType::Classic => ErrorCode::QqLeaderless,
            None if cluster.stopped_vhosts.is_empty() => ErrorCode::QqMembers,
            _ => ErrorCode::StoppedQ,
        };

        let needs_lost_broker =
            faults.iter().any(|fault| !fault.can_run() && fault.has(FaultCause::BrokerLost));
        let hint = if needs_lost_broker {
            text![
                "if a lost broker's volume still exists, raise `replicas` in the profile, \
                 then run: ",
                mqctl!["upgrade", self.profile]
            ]
        } else {
            mqctl!["logs", self.profile].comment("shows the brokers' errors")
        };

        let message = format!("{headline}\n  {}", lines.join("\n  "));
        let failure = Failure::new(kind, message).code(code);
        let no_problems = HealthReport::default();
        let with_loss = Self { may_empty: true, ..self.clone() }.repairs(cluster, &no_problems);
        if !self.may_empty && with_loss.keys().any(|(repair, _)| repair.empties()) {
            let cost = "starts them empty and keeps a copy of their files";
            let empty = mqctl!["recover", self.profile, "--empty-damaged"].comment(cost);
            return Some(failure.hint(empty).hint(hint));
        }

        let mut failure = failure.hint(hint);
        if unusable.is_some() {
            let cost = "last resort: keeps the definitions but loses all messages";
            failure = failure.hint(mqctl!["rebuild", self.profile].comment(cost));
        }
        Some(failure)
    }
}

fn repairs_of<'a>(fault: &QueueFault<'a>) -> Vec<(Repair, &'a str)> {
    let queue = fault.queue;
    let mut repairs = Vec::new();

    for &(broker, cause) in &fault.absent {
        let needed: &[Repair] = match cause {
            FaultCause::ProcessStopped | FaultCause::VhostStopped
                if queue.kind == QueueType::Classic =>
            {
                &[Repair::Start]
            }
            FaultCause::ProcessStopped | FaultCause::VhostStopped => {
                &[Repair::Start, Repair::Replace]
            }
            FaultCause::RaftStopped => &[Repair::RestartBroker],
            FaultCause::BrokerLost => &[Repair::Delete],
            FaultCause::BrokerDown => &[],
        };
        repairs.extend(needed.iter().map(|repair| (*repair, broker)));
    }

    if let [(broker, FaultCause::ProcessStopped)] = fault.absent[..]
        && queue.members.len() == 1
    {
        repairs.push((Repair::Empty, broker));
    }
    if queue.state() == QueueState::Leaderless {
        repairs.extend(queue.online.first().map(|broker| (Repair::Elect, broker.as_str())));
    }
    repairs.extend(fault.vacant.iter().map(|broker| (Repair::Add, *broker)));
    repairs
}

fn loss_of_emptying(
    repair: Repair,
    broker: &str,
    subjects: &Subjects,
    faults: &[QueueFault<'_>],
) -> String {
    let queues = if repair == Repair::EmptyVhosts {
        let stopped = (broker, FaultCause::VhostStopped);
        let in_vhosts = faults.iter().filter(|fault| fault.absent.contains(&stopped));
        &in_vhosts.map(|fault| format!("`{}`", fault.queue)).collect()
    } else {
        &subjects.names
    };

    if queues.is_empty() {
        return format!("No classic queues on {} are affected", pod_of(broker));
    }
    format!(
        "Queues that will lose all messages unless they start ({}): {}",
        queues.len(),
        named(queues)
    )
}

/// The step for a repair, without its action.
fn describe_repair(repair: Repair, pod: &str) -> Step {
    const KEEPS_FILES: &str = "if they didn't start; files are kept in mqctl-copy-of-damaged-files";

    let (verb, object, detail) = match repair {
        Repair::EndMaintenance => (Verb::END, "maintenance mode on", "reopens its listeners"),
        Repair::OpenListeners => {
            (Verb::OPEN, "the listeners on", "restarts the broker if a listener was stopped")
        }
        Repair::StartKhepri => {
            (Verb::START, "Khepri on", "restarts the broker, disconnecting its clients")
        }
        Repair::ReloadMnesia => {
            (Verb::RELOAD, "Mnesia on", "restarts the broker, disconnecting its clients")
        }
        Repair::StartCoordinator => {
            (Verb::START, "the stream coordinator on", "from its data, or as a new member")
        }
        Repair::RepairStores => (
            Verb::REPAIR,
            "message stores on",
            "keeps a copy; disconnects the virtual host's clients",
        ),
        Repair::RepairStreams => {
            (Verb::REPAIR, "streams on", "keeps a copy; replaces the member if it has peers")
        }
        Repair::StartVhosts => (Verb::START, "virtual hosts on", "including their classic queues"),
        Repair::Start => (Verb::START, "queues on", "from the data on its volume"),
        Repair::EmptyVhosts => (Verb::EMPTY, "virtual hosts on", KEEPS_FILES),
        Repair::Empty => (Verb::EMPTY, "queues on", KEEPS_FILES),
        Repair::RestartBroker => {
            (Verb::RESTART, "the broker in", "moves its leaders first; disconnects its clients")
        }
        Repair::Elect => {
            (Verb::START, "an election on", "only a member with all confirmed messages can win")
        }
        Repair::Replace => {
            (Verb::REPLACE, "dead members on", "if they didn't start and their queue has a leader")
        }
        Repair::Delete => {
            (Verb::DELETE, "members on", "the broker is lost, but the leaders have all messages")
        }
        Repair::Add => (Verb::ADD, "members on", "they'll sync messages from their leaders"),
    };
    Step::changes(verb, format!("{object} {pod}"), detail)
}
