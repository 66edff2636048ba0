//! Maps a client's address to its pod and workload.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::Workload;
use super::listed_pod::{ListedPod, Startup};
use super::pod_scan::{FoundPods, PodScan};
use crate::kube::tools::Tools;
use crate::rabbitmq::traffic::Traffic;
use crate::system::timestamp::Timestamp;

/// What an address belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// `name` is `NAMESPACE/POD`.
    Pod {
        name: String,
        workload: Workload,
    },
    Node(String),
    Loopback,
    /// A plugin in a broker, such as a shovel.
    Plugin,
    /// Not a pod in this cluster.
    Outside,
    /// mqctl could not read all pods.
    Unknown,
}

impl Source {
    /// Explains an address that several applications may share.
    pub fn remark(&self) -> Option<&'static str> {
        match self {
            Self::Pod { .. } | Self::Plugin => None,
            Self::Node(_) => Some("a NodePort, a load balancer, or a pod on the host network"),
            Self::Loopback => Some("a service mesh sidecar or a port-forward"),
            Self::Outside => Some("not a running pod; possibly a NAT or a load balancer"),
            Self::Unknown => Some("mqctl cannot list pods in all namespaces"),
        }
    }
}

/// The addresses to look up.
#[derive(Default)]
pub(crate) struct Wanted(BTreeSet<IpAddr>);

impl Wanted {
    pub(crate) fn clients(traffic: &Traffic) -> Self {
        Self(traffic.clients.keys().filter_map(|id| parse(&id.address)).collect())
    }

    /// Adds anything that looks like an address, with or without a port.
    pub(crate) fn add_mentioned(&mut self, text: &str) {
        let words = text.split(|c: char| !c.is_ascii_hexdigit() && c != '.' && c != ':');
        for word in words.filter(|word| word.len() > 2).map(|word| word.trim_end_matches('.')) {
            let without_port = word.rsplit_once(':').map(|(host, _)| host);
            self.0.extend(word.split(':').chain([word]).chain(without_port).filter_map(parse));
        }
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        self.0.is_superset(&other.0)
    }

    /// Whether the pod or its node has one of the addresses.
    pub(crate) fn matches(&self, pod: &ListedPod) -> bool {
        let addresses = pod.status.ips.iter().map(|it| &it.ip).chain([&pod.status.host_ip]);
        addresses.filter_map(|address| parse(address)).any(|address| self.0.contains(&address))
    }
}

/// Pod and node addresses. It only knows about the pods that were looked for.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    sources: BTreeMap<IpAddr, Source>,
    /// Whether all namespaces were searched.
    pub is_complete: bool,
    /// Whether at least the release's namespace was searched.
    is_read: bool,
    /// The pods that should be running, including failed ones, keyed by `NAMESPACE/POD`.
    unfinished: BTreeMap<String, UnfinishedPod>,
}

#[derive(Clone, Debug)]
struct UnfinishedPod {
    workload: Workload,
    created: Option<Timestamp>,
    startup: Option<Startup>,
}

impl Addresses {
    /// Finds out who is behind each client's address.
    pub(crate) fn of_clients(tools: &Tools, scan: PodScan, traffic: &Traffic) -> Self {
        let wanted = Wanted::clients(traffic);
        Self::new(&scan.find(tools, |pod| wanted.matches(pod)))
    }

    pub(crate) fn new(found: &FoundPods) -> Self {
        let pods = found.pods.as_deref().unwrap_or_default();
        Self {
            sources: sources(pods),
            is_complete: found.gap.is_none(),
            is_read: found.pods.is_some(),
            unfinished: unfinished(pods),
        }
    }

    /// Adds a pod that an earlier run saw at this address.
    pub(crate) fn remember(&mut self, address: &str, name: String, workload: Workload) {
        let pod = UnfinishedPod { workload: workload.clone(), created: None, startup: None };
        self.unfinished.insert(name.clone(), pod);
        self.sources
            .extend(parse(address).map(|address| (address, Source::Pod { name, workload })));
    }

    /// The workload's pods that should be running.
    pub(crate) fn pods_of(&self, workload: &Workload) -> impl Iterator<Item = &str> {
        let pods = self.unfinished.iter().filter(move |(_, pod)| pod.workload == *workload);
        pods.map(|(name, _)| name.as_str())
    }

    pub(crate) fn startup(&self, pod: &str) -> Option<Startup> {
        self.unfinished.get(pod)?.startup
    }

    pub fn source(&self, address: &str) -> &Source {
        let parsed = parse(address);
        match parsed.and_then(|address| self.sources.get(&address)) {
            Some(source) => source,
            None if address.is_empty() => &Source::Plugin,
            // Istio connects from 127.0.0.6 or ::6.
            None if parsed.is_some_and(|ip| ip.is_loopback()) || address == "::6" => {
                &Source::Loopback
            }
            None if self.is_complete => &Source::Outside,
            None => &Source::Unknown,
        }
    }

    /// The workload, or the best available description. Clients are grouped by this string.
    pub fn application(&self, address: &str) -> String {
        match self.source(address) {
            Source::Pod { workload, .. } => workload.to_string(),
            Source::Node(node) => format!("through node {node}"),
            Source::Plugin => "a plugin in the broker".to_owned(),
            Source::Outside => format!("outside: {address}"),
            Source::Loopback | Source::Unknown => format!("address {address}"),
        }
    }

    /// `NAMESPACE/POD`
    pub fn pod(&self, address: &str) -> Option<&str> {
        match self.source(address) {
            Source::Pod { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Whether the pod `NAMESPACE/POD` exists, isn't being deleted, and hasn't finished its work.
    pub(crate) fn expects(&self, pod: &str) -> bool {
        self.unfinished.contains_key(pod)
    }

    /// How many pods a workload has gained since an earlier snapshot, which was taken at `time`. Jobs
    /// don't count, because a new run doesn't replace the previous one.
    pub(crate) fn new_pods(&self, workload: &Workload, earlier: &Self, time: Timestamp) -> usize {
        // The snapshot lacks the pods that weren't connected.
        let is_older =
            |pod: &str| self.unfinished[pod].created.is_some_and(|created| created < time);
        let pods = self.pods_of(workload).filter(|_| !workload.is_job());
        pods.filter(|pod| !earlier.expects(pod) && !is_older(pod)).count()
    }

    /// Whether a read that worked for the earlier snapshot failed this time.
    pub(crate) fn sees_less_than(&self, earlier: &Self) -> bool {
        (earlier.is_complete && !self.is_complete) || (earlier.is_read && !self.is_read)
    }
}

/// An IPv6 listener reports an IPv4 client as `::ffff:10.0.0.1`.
fn parse(address: &str) -> Option<IpAddr> {
    address.parse::<IpAddr>().ok().map(|address| address.to_canonical())
}

fn sources(pods: &[ListedPod]) -> BTreeMap<IpAddr, Source> {
    let mut sources = BTreeMap::new();
    for pod @ ListedPod { metadata, spec, status } in pods {
        if let Some(address) = parse(&status.host_ip) {
            sources.insert(address, Source::Node(spec.node_name.clone()));
        }

        // A terminated pod still reports its address, which may have been reassigned.
        if spec.host_network || matches!(status.phase.as_str(), "Succeeded" | "Failed") {
            continue;
        }
        for address in status.ips.iter().filter_map(|address| parse(&address.ip)) {
            let workload = Workload::of_pod(metadata);
            sources.insert(address, Source::Pod { name: pod.full_name(), workload });
        }
    }
    sources
}

fn unfinished(pods: &[ListedPod]) -> BTreeMap<String, UnfinishedPod> {
    fn job_of(pod: &ListedPod) -> Option<(&str, &str)> {
        let job = pod.metadata.owner_references.iter().find(|owner| owner.kind == "Job")?;
        Some((&pod.metadata.namespace, &job.name))
    }

    // A job keeps the pod of a failed attempt after another attempt has succeeded.
    let (finished, others): (Vec<_>, Vec<_>) = pods.iter().partition(|pod| pod.is_finished());
    let finished_jobs: BTreeSet<_> = finished.into_iter().filter_map(job_of).collect();
    let was_retried = |pod: &ListedPod| {
        pod.status.phase == "Failed" && job_of(pod).is_some_and(|job| finished_jobs.contains(&job))
    };

    let others = others.into_iter().filter(|pod| !was_retried(pod));
    let describe = |pod: &ListedPod| UnfinishedPod {
        workload: Workload::of_pod(&pod.metadata),
        created: Timestamp::read(&pod.metadata.creation_timestamp),
        startup: pod.startup(),
    };
    others.map(|pod| (pod.full_name(), describe(pod))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_addresses_in_a_log() {
        let mut wanted = Wanted::default();
        wanted.add_mentioned(
            "08:00:01.2 <0.1.0> (10.0.0.1:4000 -> [fd00::2]:5672) from ::ffff:10.0.0.3:80, peer:10.0.0.4.",
        );
        let expected = ["10.0.0.1", "fd00::2", "10.0.0.3", "10.0.0.4"];
        assert_eq!(wanted.0, expected.into_iter().filter_map(parse).collect());
    }
}
