//! Fetches what [`Health`] needs, for commands that don't already have it.

use anyhow::Result;

use super::{ExpectedHealth, Health, silent_nodes};
use crate::chart::ResourceNames;
use crate::diagnosis::finding::Finding;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::state::ClusterState;
use crate::rabbitmq::{self, BrokerStatus, Detail, StatusQuery, pod_of};
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::secret::{SecretKind, SecretStore};

/// The release to examine.
pub(crate) struct HealthQuery<'a> {
    pub(crate) expected: &'a ExpectedHealth,
    pub(crate) target: &'a Target,
    pub(crate) names: &'a ResourceNames,
    pub(crate) secrets: &'a SecretStore,
}

#[derive(Default)]
pub(crate) struct HealthReport {
    pub(crate) problems: Vec<Finding>,
    pub(crate) failed: Vec<FailedRead>,
    /// The brokers that responded.
    pub(crate) answers: Vec<BrokerStatus>,
}

impl HealthReport {
    /// What an unknown layout kept the brokers from checking.
    pub(crate) fn unchecked(&self) -> impl Iterator<Item = FailedRead> {
        let gaps = |it: &BrokerStatus| FailedRead::of_facts(&pod_of(&it.node), &it.unavailable);
        self.answers.iter().flat_map(gaps).filter(FailedRead::is_unknown_layout)
    }
}

impl HealthQuery<'_> {
    /// Reads the pods and the Service as well as the brokers. It skips operation records, so a
    /// running plan doesn't count as a problem.
    pub(crate) fn fetch(&self, tools: &Tools) -> Result<HealthReport> {
        self.fetch_with(tools, StatusQuery::default())
    }

    /// Like [`Self::fetch`], and asks the brokers for `more` in the same call.
    pub(crate) fn fetch_with(&self, tools: &Tools, more: StatusQuery) -> Result<HealthReport> {
        let mut objects = vec![Kind::Service.named(self.names.client_service()).to_string()];
        objects.extend(self.expected.pods.iter().map(|pod| Kind::Pod.named(pod).to_string()));

        let (found, replies) = parallel::both(
            || tools.read(&kubectl::get(self.target, &objects)),
            || self.run(tools, &self.broker_calls(more)),
        );
        if let Some((_, reason)) = found.unknown().next() {
            let failed = vec![FailedRead::from_reason(Read::Objects, reason)];
            return Ok(HealthReport { failed, ..HealthReport::default() });
        }

        let mut state = ClusterState::from_objects(&found.visible(), self.names)?;
        Ok(self.report(&mut state, &replies?))
    }

    /// Queries only the brokers. Pods on unresponsive nodes are marked in `state`.
    pub(crate) fn ask_brokers(
        &self,
        tools: &Tools,
        state: &mut ClusterState,
    ) -> Result<HealthReport> {
        let replies = self.run(tools, &self.broker_calls(StatusQuery::default()))?;
        Ok(self.report(state, &replies))
    }

    fn broker_calls(&self, more: StatusQuery) -> Vec<CommandSpec> {
        let ExpectedHealth { pods, username, .. } = self.expected;
        let query = more.with([Detail::QueueReport]);
        query.commands(self.target, pods.iter().map(String::as_str), username, self.secrets)
    }

    fn run(&self, tools: &Tools, calls: &[CommandSpec]) -> Result<Vec<CommandOutput>> {
        let mut give_up = |so_far: &[CommandOutput]| {
            silent_nodes::find(tools, self.target, &self.expected.pods, so_far)
        };
        tools
            .run_all_watching(calls, self.secrets, silent_nodes::GRACE_PERIOD, &mut give_up)
            .into_iter()
            .collect()
    }

    fn report(&self, state: &mut ClusterState, replies: &[CommandOutput]) -> HealthReport {
        let Self { expected, target, names, secrets } = *self;
        silent_nodes::mark(&mut state.pods, &expected.pods, replies);

        let mut answers = Vec::new();
        let mut failed = Vec::new();
        for (pod, reply) in expected.pods.iter().zip(replies) {
            let read = Read::Broker(pod.clone());
            match rabbitmq::read(reply) {
                Ok(answer) => {
                    let lacks_queues = answer.queue_report.as_ref().is_some_and(|report| {
                        report.impaired.as_ref().is_none_or(|queues| !queues.silent.is_empty())
                    });
                    let lacks_login = secrets.get(SecretKind::Password).is_some()
                        && answer.login.is_none()
                        && answer.external_login().is_none();
                    if !answer.is_complete() || lacks_queues || lacks_login {
                        failed.push(FailedRead::new(read, "the broker's response is incomplete"));
                    }
                    answers.push((pod.as_str(), answer));
                }
                Err(reason) => failed.push(FailedRead::new(read, reason)),
            }
        }

        let answered = answers.iter().map(|(pod, answer)| (*pod, answer)).collect();
        let health = Health { expected, target, names, state, answers: answered, secrets };
        let problems = health.problems();
        HealthReport {
            problems,
            failed,
            answers: answers.into_iter().map(|(_, answer)| answer).collect(),
        }
    }
}
