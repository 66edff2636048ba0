//! A release's traffic and the pods that generate it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;

use super::failed_read::{self, FailedRead, Read};
use super::observe::StateQuery;
use super::{Live, MAX_BROKERS};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::target::Target;
use crate::profile::Release;
use crate::rabbitmq::traffic::{ClientId, Part, Sample, Traffic, TrafficQuery};
use crate::rabbitmq::{broker, pod_of};
use crate::system::parallel;
use crate::text::mqctl;
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;
use crate::ui::page::Page;

pub(crate) use addresses::Wanted;
pub use addresses::{Addresses, Source};
pub(crate) use listed_pod::Startup;
pub(crate) use pod_scan::PodScan;
pub use workload::Workload;

mod addresses;
pub(super) mod listed_pod;
mod pod_scan;
mod workload;

pub const NO_STATISTICS: &str = "per-client statistics are off, so publishers and loops can't be detected; enable the \
     rabbitmq_prometheus plugin or set `collect_statistics = fine`";

#[derive(Debug, Default)]
pub struct Applications {
    pub traffic: Traffic,
    pub addresses: Addresses,
    /// The pods whose brokers responded.
    pub brokers: Vec<String>,
    /// The other brokers, whose queues and clients are missing, and any unavailable facts.
    pub failed: Vec<FailedRead>,
}

impl Applications {
    /// Queries all brokers in parallel. If the query includes connections, also finds their pods.
    ///
    /// # Errors
    /// No broker responds.
    pub(crate) fn fetch(
        context: &Context,
        release: &Release,
        query: &TrafficQuery<'_>,
    ) -> Result<Self> {
        let Release { target, names, .. } = release;
        let has_connections = query.parts.contains(&Part::Connections);
        let (scan, applications) = parallel::both(
            || has_connections.then(|| PodScan::begin(&context.tools, target)),
            || Self::ask_members(context, target, &names.pods, query),
        );

        let mut applications = applications?;
        if applications.brokers.is_empty() {
            return Err(no_answer(context, release, &applications.failed));
        }
        if let Some(scan) = scan {
            applications.addresses =
                Addresses::of_clients(&context.tools, scan, &applications.traffic);
        }
        Ok(applications)
    }

    /// Queries the brokers in these pods, without resolving addresses.
    ///
    /// # Errors
    /// The user isn't allowed to exec into the pods, or presses Ctrl-C.
    pub(crate) fn ask(
        context: &Context,
        target: &Target,
        pods: &[String],
        query: &TrafficQuery<'_>,
    ) -> Result<Self> {
        Ok(Self::new(query.window, &ask_pods(context, target, query, pods)?))
    }

    /// Like [`Self::ask`], but treats `pods` as a first guess and corrects it using the cluster
    /// members that those brokers report.
    pub(crate) fn ask_members(
        context: &Context,
        target: &Target,
        pods: &[String],
        query: &TrafficQuery<'_>,
    ) -> Result<Self> {
        let mut answers = ask_pods(context, target, query, pods)?;
        let nodes = answers.values().flatten().flat_map(|sample| &sample.members);
        let members: BTreeSet<String> = nodes.map(|node| pod_of(node)).collect();
        anyhow::ensure!(
            members.len() <= MAX_BROKERS as usize,
            "the brokers report {} members, but mqctl manages at most {MAX_BROKERS}",
            members.len()
        );

        answers.retain(|pod, answer| answer.is_ok() || members.is_empty() || members.contains(pod));
        let others: Vec<String> =
            members.into_iter().filter(|pod| !answers.contains_key(pod)).collect();
        answers.extend(ask_pods(context, target, query, &others)?);
        Ok(Self::new(query.window, &answers))
    }

    /// Merges the brokers' responses, without resolving addresses.
    pub(crate) fn new(window: Duration, answers: &Answers) -> Self {
        let mut samples = Vec::new();
        let mut failed = Vec::new();
        for (pod, answer) in answers {
            match answer {
                Ok(sample) => {
                    samples.push((pod.as_str(), sample));
                    failed.extend(FailedRead::of_facts(pod, &sample.unavailable));
                }
                Err(reason) => failed.push(FailedRead::new(Read::Broker(pod.to_owned()), reason)),
            }
        }

        let brokers = samples.iter().map(|(pod, _)| (*pod).to_owned()).collect();
        Self {
            traffic: Traffic::new(window, &samples),
            addresses: Addresses::default(),
            brokers,
            failed,
        }
    }

    /// Returns a line for each workload and user, such as "pod shop/mailer-7d9f-x2k of Deployment
    /// shop/mailer, user `mail`".
    pub fn describe<'a>(&self, clients: impl IntoIterator<Item = &'a ClientId>) -> Vec<String> {
        self.group(clients).values().map(|group| self.describe_group(group)).collect()
    }

    /// Groups clients by application and user.
    pub fn group<'a>(
        &self,
        clients: impl IntoIterator<Item = &'a ClientId>,
    ) -> BTreeMap<(String, &'a str), Vec<&'a ClientId>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for client in BTreeSet::from_iter(clients) {
            let application = self.addresses.application(&client.address);
            groups.entry((application, client.user.as_str())).or_default().push(client);
        }
        groups
    }

    /// The distinct pods, as `NAMESPACE/POD`.
    pub fn pods(&self, clients: &[&ClientId]) -> Vec<&str> {
        let pods: BTreeSet<&str> =
            clients.iter().filter_map(|client| self.addresses.pod(&client.address)).collect();
        Vec::from_iter(pods)
    }

    /// Describes one of the groups that [`Self::group`] returns.
    pub fn describe_group(&self, group: &[&ClientId]) -> String {
        let ClientId { address, user } = group[0];
        let application = self.addresses.application(address);
        let pods: Vec<String> = self.pods(group).into_iter().map(str::to_owned).collect();

        let mut line = match (pods.as_slice(), self.addresses.source(address).remark()) {
            ([], Some(remark)) => format!("{application} ({remark})"),
            ([], None) => application,
            ([pod], _) if application == format!("Pod {pod}") => format!("pod {pod}"),
            ([pod], _) => format!("pod {pod} of {application}"),
            _ => format!("{application} ({}: {})", count(pods.len(), "pod"), named(&pods)),
        };
        if !user.is_empty() {
            line += &format!(", user `{user}`");
        }

        let name = self.traffic.clients.get(group[0]).and_then(|client| client.name.as_ref());
        if let Some(name) = name
            && pods.is_empty()
        {
            line += &format!(", connection `{name:.80}`");
        }
        one_line(&line)
    }

    /// The brokers that reported nothing at all.
    pub(crate) fn silent(&self) -> impl Iterator<Item = &FailedRead> {
        self.failed.iter().filter(|failed| matches!(failed.read, Read::Broker(_)))
    }

    /// A page footer that says what data is missing.
    pub(crate) fn gaps(&self) -> Page {
        let mut page = failed_read::page(&self.failed);
        if self.traffic.lacks_statistics {
            page.warning(NO_STATISTICS);
        }
        page
    }

    pub(crate) fn exit_code(&self) -> ExitCode {
        if self.failed.is_empty() { ExitCode::Success } else { ExitCode::Unreachable }
    }
}

/// Each pod's sample, or the reason it has none.
type Answers = BTreeMap<String, Result<Sample, String>>;

fn ask_pods(
    context: &Context,
    target: &Target,
    query: &TrafficQuery<'_>,
    pods: &[String],
) -> Result<Answers> {
    let call = query.call();
    let calls: Vec<_> = pods.iter().map(|pod| call.on(target, pod)).collect();
    let replies = context.tools.run_all(&calls);
    context.stop_if_interrupted()?;

    let mut answers = Answers::new();
    for (pod, reply) in pods.iter().zip(replies) {
        let reply = reply?;
        if kubectl::kind_of(&reply) == ErrorKind::PermissionDenied {
            return Err(kubectl::from_output("kubectl exec", &reply).into());
        }
        answers.insert(pod.clone(), broker::read_partial(&reply));
    }
    Ok(answers)
}

fn no_answer(context: &Context, release: &Release, failed: &[FailedRead]) -> anyhow::Error {
    // This read gives a better error if the whole cluster is unreachable.
    if let Err(error) = Live::observe(&context.tools, &StateQuery::new(release, &[])) {
        return error;
    }

    let mut message = format!("could not query any broker in `{}`", release.target.release);
    if let Some(FailedRead { reason, .. }) = failed.first() {
        message += &format!(": {reason}");
    }
    Failure::new(ErrorKind::Unreachable, message)
        .hint(mqctl!["doctor", release.profile.name])
        .into()
}
