//! Problems that only show up when comparing responses from several brokers.

use super::Health;
use super::queue_faults::{self, QueueFault};
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::scaled_away::size_with_all_members;
use crate::rabbitmq::queues::{ClusterQueues, QueueType};
use crate::rabbitmq::serving::{RaftRole, Serving};
use crate::rabbitmq::{BrokerStatus, pod_of};
use crate::text::mqctl;
use crate::text::plurals::count;

/// The minimum uptime in seconds. A broker that starts while mqctl is querying the others is
/// missing from their responses.
const SETTLED: u64 = 20;

/// Brokers that are connected to each other, by pod.
type Side<'a> = Vec<(&'a str, &'a BrokerStatus)>;

impl<'a> Health<'a> {
    /// The remaining brokers all see each other, so they would otherwise pass for a whole cluster.
    pub(super) fn scaled_away(&self) -> Option<Finding> {
        let down = self.running().flat_map(|(_, answer)| {
            let is_down = |it: &&String| answer.up.as_ref().is_some_and(|up| !up.contains(it));
            answer.members.iter().flatten().filter(is_down)
        });
        let size = size_with_all_members(self.target, self.names, down)?;

        let set = &self.names.stateful_set;
        let scale = ["scale", "statefulset", set, "--replicas", &size.to_string()];
        let title = format!("`{set}-{}` is a member of the cluster, but was scaled away", size - 1);
        let finding = Finding::error(ErrorCode::FewerNodes, title)
            .evidence("it still counts toward majorities, and its classic queues are unavailable")
            .fix(Fix::in_place(self.target.kubectl(&scale)));
        Some(finding)
    }

    /// Source: RabbitMQ documentation, Clustering and Network Partitions.
    pub(super) fn partition(&self) -> Option<Finding> {
        let by_network = self.sides(|answer| answer.reachable.as_ref());
        if by_network.len() > 1 {
            let wait = mqctl!["doctor", self.expected.profile, "--wait"];
            let caution = "until then, don't restart any broker on the majority side";
            let finding = self
                .partition_finding("a network partition is separating the brokers", &by_network)
                .fix(Fix::manual("restore connectivity between the sides").then(Fix::inspect(wait)))
                .caution(caution);
            return Some(finding);
        }

        // Mnesia doesn't merge its copies when the partition heals, but a paused broker rejoins.
        let by_metadata =
            self.sides(|answer| if answer.is_paused { None } else { answer.up.as_ref() });
        let [_, others @ ..] = &by_metadata[..] else { return None };
        let restarted: Vec<&str> = others.iter().flatten().map(|(pod, _)| *pod).collect();
        if restarted.is_empty() {
            return None;
        }

        let risk = format!(
            "queues and users created only on {} since the partition will be lost, along \
             with their messages",
            restarted.join(", ")
        );
        let finding = self
            .partition_finding(
                "the brokers are still split after a network partition",
                &by_metadata,
            )
            .fix(Fix::delete_pods(self.target, &[], &restarted))
            .risk(risk);
        Some(finding)
    }

    /// Groups cluster members by the peers they list, largest group first. Connections are
    /// bidirectional, so one broker's word is enough.
    fn sides(&self, list: fn(&BrokerStatus) -> Option<&Vec<String>>) -> Vec<Side<'a>> {
        let replicas = self.expected.pods.len();
        let members = self.answers.iter().copied().filter(|(_, answer)| {
            (answer.running == Some(true) || answer.is_paused)
                && answer.uptime > Some(SETTLED)
                && answer.members.as_ref().is_some_and(|members| members.len() == replicas)
                && list(answer).is_some()
        });
        let names = |answer: &BrokerStatus, pod: &str| {
            list(answer).into_iter().flatten().any(|broker| pod_of(broker) == pod)
        };

        let mut sides: Vec<Side<'a>> = Vec::new();
        for (pod, answer) in members {
            let is_connected = |(peer, of_peer): &(&str, &BrokerStatus)| {
                names(answer, peer) || names(of_peer, pod)
            };
            match sides.iter_mut().find(|side| side.iter().all(is_connected)) {
                Some(side) => side.push((pod, answer)),
                None => sides.push(vec![(pod, answer)]),
            }
        }
        sides.sort_by_key(|side| std::cmp::Reverse(side.len()));
        sides
    }

    fn partition_finding(&self, title: &str, sides: &[Side<'_>]) -> Finding {
        let describe = |side: &Side<'_>| {
            let pods: Vec<String> = side.iter().map(|(pod, _)| self.with_node(pod)).collect();
            let state = if 2 * side.len() > self.expected.pods.len() {
                "majority"
            } else if side.iter().all(|(_, answer)| answer.is_paused) {
                "minority, paused"
            } else {
                "minority, so its publishers get no confirms from replicated queues"
            };
            format!("{}: {state}", pods.join(", "))
        };

        Finding::error(ErrorCode::Partition, title)
            .subjects(sides.iter().flatten().map(|(pod, _)| *pod))
            .evidence_lines(sides.iter().map(describe))
    }

    fn with_node(&self, pod: &str) -> String {
        match self.pod(pod).and_then(|pod| pod.node.as_ref()) {
            Some(node) => format!("{pod} (node {node})"),
            None => pod.to_owned(),
        }
    }

    /// Mnesia has no leader, and its members are those that a broker reports as up.
    pub(super) fn metadata_store(&self) -> Option<Finding> {
        if !self.running().all(|(_, answer)| answer.khepri == Some(true)) {
            return self.incomplete_mnesia();
        }

        let (problem, pods) = self.raft_problem(|serving| serving.metadata_store)?;
        let finding = Finding::error(ErrorCode::MetadataStore, format!("Khepri {problem}"))
            .subjects(pods)
            .evidence("clients may be unable to declare queues or log in as a new user")
            .fix(self.recover("starts its members"));
        Some(finding)
    }

    fn incomplete_mnesia(&self) -> Option<Finding> {
        let (pod, serving) = self.serving().find(|(_, serving)| serving.unknown_queues > 0)?;

        let queues = count(serving.unknown_queues, "queue");
        let title = format!("{pod} is missing {queues} that the other brokers serve");
        let finding = Finding::error(ErrorCode::MetadataStore, title)
            .subjects(self.pods_where(|serving| serving.unknown_queues > 0))
            .evidence("its Mnesia copy is incomplete, so it drops messages for these queues")
            .fix(self.recover("restarts that broker"));
        Some(finding)
    }

    /// RabbitMQ only starts the coordinator when the first stream is declared.
    pub(super) fn stream_coordinator(&self) -> Option<Finding> {
        if !self.running().any(|(_, answer)| answer.has_streams) {
            return None;
        }

        let (problem, pods) = self.raft_problem(|serving| serving.stream_coordinator)?;
        let title = format!("the stream coordinator {problem}");
        let finding = Finding::error(ErrorCode::StreamCoordinator, title)
            .subjects(pods)
            .evidence("stream consumers are rejected, and any stream that stops will stay down")
            .fix(self.recover("starts its members"));
        Some(finding)
    }

    /// Describes what's wrong with a Raft cluster that needs a member on every broker, and returns
    /// the pods whose member is down.
    fn raft_problem(
        &self,
        role: fn(&Serving) -> Option<RaftRole>,
    ) -> Option<(String, Vec<&'a str>)> {
        let roles: Vec<(&str, RaftRole)> =
            self.serving().filter_map(|(pod, serving)| Some((pod, role(serving)?))).collect();
        let pods_with = |wanted| {
            let having = roles.iter().filter(|(_, role)| *role == wanted);
            having.map(|(pod, _)| *pod).collect::<Vec<_>>()
        };

        let without_member = pods_with(RaftRole::Down);
        if !without_member.is_empty() {
            return Some((
                format!("is not running on {}", without_member.join(", ")),
                without_member,
            ));
        }
        let have_all_answered = roles.len() == self.expected.pods.len();
        (have_all_answered && pods_with(RaftRole::Leader).is_empty())
            .then(|| ("has no leader".to_owned(), Vec::new()))
    }

    /// A queue with fewer members than it was declared with isn't a problem here as long as they're
    /// all running. `status` and `doctor` warn about it.
    pub(super) fn queues(&self) -> Vec<Finding> {
        let reports = self.running().filter_map(|(_, answer)| answer.impaired_queues());
        let Some(cluster) = ClusterQueues::mildest(reports) else { return Vec::new() };

        let faults = queue_faults::find(cluster, &self.state.expected_pods(self.names));
        let (running, down): (Vec<&QueueFault<'_>>, Vec<_>) =
            faults.iter().filter(|fault| fault.is_missing_member()).partition(|fault| fault.runs());
        let (classic, replicated): (Vec<_>, Vec<_>) =
            down.into_iter().partition(|fault| fault.queue.kind == QueueType::Classic);

        let mut stopped: Vec<String> = queue_faults::describe_vhosts(cluster).collect();
        stopped.extend(queue_faults::describe(classic));
        let problems = [
            (ErrorCode::QqLeaderless, queue_faults::describe(replicated)),
            (ErrorCode::StoppedQ, stopped),
            (ErrorCode::QqMembers, queue_faults::describe(running)),
        ];

        let mut findings = Vec::new();
        for (code, lines) in problems.into_iter().filter(|(_, lines)| !lines.is_empty()) {
            let finding = Finding::error(code, code.title()).evidence_lines(lines);
            findings.push(finding.fix(Fix::operation(mqctl!["recover", self.expected.profile])));
        }
        findings
    }

    /// A broker is hung if its pod is ready but it responds to neither mqctl nor its peers.
    pub(super) fn hung_brokers(&self) -> Option<Finding> {
        let pods: Vec<&str> = self
            .state
            .ready()
            .filter(|pod| self.answer_of(pod).is_none() && self.is_reached(pod) == Some(false))
            .collect();
        if pods.is_empty() {
            return None;
        }

        let finding = frozen(self.target, &pods);
        Some(finding.evidence("the pod is still ready, so the Service keeps sending clients to it"))
    }

    /// Whether any other broker can reach the one in this pod, or `None` if none reported either
    /// way.
    pub(super) fn is_reached(&self, pod: &str) -> Option<bool> {
        self.running()
            .filter_map(|(_, answer)| answer.reachable.as_ref())
            .map(|brokers| brokers.iter().any(|broker| pod_of(broker) == pod))
            .max()
    }
}

/// The finding for hung brokers. The caller adds the evidence.
pub(crate) fn frozen(target: &Target, pods: &[&str]) -> Finding {
    let title = format!("{} not responding to mqctl or other brokers", pods_do(pods, "is", "are"));
    Finding::error(ErrorCode::Frozen, title)
        .subjects(pods.iter().copied())
        .fix(Fix::delete_pods(target, &["--grace-period", "30"], pods))
        .risk("transient and unconfirmed messages will be lost")
}
