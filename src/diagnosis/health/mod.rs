//! The single definition of health: a release is healthy if it's serving clients. Ready pods alone
//! prove nothing, because an empty broker is ready too.
//!
//! `status`, `doctor`, `recover`, `list` and a plan's final check each read the release
//! differently, but all pass the result to `Health::problems`.

use crate::chart::ResourceNames;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::BrokerStatus;
use crate::system::secret::SecretStore;
use crate::text::mqctl;

pub(crate) use brokers::{closed_vhosts, unused_database};
pub(crate) use cluster::frozen;
pub(crate) use login::missing_user;

mod brokers;
pub(crate) mod checkup;
mod cluster;
pub(crate) mod fetch;
pub(super) mod journal;
mod login;
mod objects;
pub(super) mod overdue_backup;
pub mod queue_faults;
pub(crate) mod queue_summary;
pub(crate) mod recreation;
pub(crate) mod silent_nodes;
pub(crate) mod stop_safety;
pub(super) mod unanswered;
pub(crate) mod unknown;
pub mod verdict;

/// How many seconds a start may take on a slow node. Brokers that started more recently aren't
/// reported. A broker that waits any longer for its peers is stuck, because a release's pods are
/// all created together.
pub const TYPICAL_START_TIME: i64 = 120;

/// What the profile expects of the brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedHealth {
    /// The profile name, for use in fixes.
    pub profile: String,
    pub pods: Vec<String>,
    pub username: String,
    /// Accept any Erlang cookie, because the chart doesn't use the one in mqctl's Secret.
    pub any_cookie: bool,
    /// Skip the login check.
    pub any_password: bool,
}

impl ExpectedHealth {
    pub(crate) fn of(release: &Release) -> Self {
        Self {
            profile: release.profile.name.clone(),
            pods: release.names.pods.clone(),
            username: release.profile.credentials.username.clone(),
            any_cookie: release.profile.unmanaged().is_some(),
            // In a release mqctl didn't install, the first user may be retired while clients use
            // their own.
            any_password: release.profile.unmanaged().is_some(),
        }
    }

    /// The first problem that's evident from this broker's response alone.
    pub(crate) fn problem(
        &self,
        pod: &str,
        answer: &BrokerStatus,
        secrets: &SecretStore,
    ) -> Option<Failure> {
        self.problems_of(pod, answer, secrets).first().map(to_failure)
    }
}

/// The observed state of a release.
pub(crate) struct Health<'a> {
    pub(crate) expected: &'a ExpectedHealth,
    pub(crate) target: &'a Target,
    pub(crate) names: &'a ResourceNames,
    pub(crate) state: &'a ClusterState,
    /// The brokers that responded, by pod.
    pub(crate) answers: Vec<(&'a str, &'a BrokerStatus)>,
    /// The credentials the brokers should have. Missing ones aren't checked.
    pub(crate) secrets: &'a SecretStore,
}

impl<'a> Health<'a> {
    /// Returns every definite problem, causes before consequences. A ready broker that didn't
    /// respond isn't included, since the caller reports it as a failed read.
    pub(crate) fn problems(&self) -> Vec<Finding> {
        let mut problems = Vec::new();
        problems.extend(recreation::find(self));
        problems.extend(self.unfinished_operations());
        problems.extend(self.scaled_away());
        problems.extend(self.lost_nodes());
        problems.extend(self.partition());
        problems.extend(self.hung_brokers());

        problems.extend(self.stopped_by_hand());
        problems.extend(self.in_maintenance());
        problems.extend(self.closed_listeners());
        problems.extend(self.loopback_listeners());
        problems.extend(self.no_open_vhost());
        problems.extend(self.damaged_files());
        problems.extend(self.other_data());
        let mut members = self.expected.clone();
        members.pods.retain(|pod| !self.state.journal.given_up.contains(pod));
        for (pod, answer) in &self.answers {
            problems.extend(members.problems_of(pod, answer, self.secrets));
        }
        problems.extend(self.secret_mismatch());
        problems.extend(self.pods_not_ready());
        problems.extend(self.services());

        problems.extend(self.metadata_store());
        problems.extend(self.stream_coordinator());
        problems.extend(self.queues());

        // Every broker reports the whole cluster's alarms, so drop duplicates.
        let mut distinct = Vec::new();
        for problem in problems {
            if !distinct.contains(&problem) {
                distinct.push(problem);
            }
        }
        distinct
    }

    fn answer_of(&self, pod: &str) -> Option<&'a BrokerStatus> {
        self.answers.iter().find(|(name, _)| *name == pod).map(|(_, answer)| *answer)
    }

    /// The fix for what `mqctl recover` repairs, and what it does about it.
    fn recover(&self, note: &str) -> Fix {
        Fix::operation(mqctl!["recover", self.expected.profile]).note(note)
    }

    /// The brokers that have booted.
    fn running(&self) -> impl Iterator<Item = (&'a str, &'a BrokerStatus)> {
        self.answers.iter().copied().filter(|(_, answer)| answer.running == Some(true))
    }
}

/// The error for a command that this problem blocks. Its kind is `Mismatch` if waiting won't help.
pub(crate) fn to_failure(problem: &Finding) -> Failure {
    let kind = match problem.code {
        ErrorCode::CredMismatch | ErrorCode::MissingUser | ErrorCode::OtherData => {
            ErrorKind::Mismatch
        }
        _ => ErrorKind::Failed,
    };

    let lines: Vec<&str> =
        std::iter::once(&problem.title).chain(&problem.evidence).map(String::as_str).collect();
    Failure::new(kind, lines.join("\n  ")).hint(&problem.fix).code(problem.code)
}
