//! Maps a client's address to its pod and workload.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::Workload;
use super::listed_pod::{ListedPod, Startup};
use crate::context::Context;
use crate::kube::target::Target;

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

/// Pod and node addresses.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    sources: BTreeMap<IpAddr, Source>,
    /// Whether pods were listed in all namespaces.
    pub is_complete: bool,
    /// The pods that should be running, including failed ones, keyed by `NAMESPACE/POD`.
    unfinished: BTreeMap<String, Workload>,
    /// Keyed by `NAMESPACE/POD`.
    startups: BTreeMap<String, Startup>,
}

impl Addresses {
    /// Lists pods in all namespaces, falling back to the release's namespace.
    pub(crate) fn fetch(context: &Context, target: &Target) -> Self {
        let (pods, gap) = context.tools.list_everywhere(target, "pods");
        Self::new(&pods, gap.is_none())
    }

    pub(in crate::live) fn new(pods: &[ListedPod], is_complete: bool) -> Self {
        Self {
            sources: sources(pods),
            is_complete,
            unfinished: unfinished(pods),
            startups: pods
                .iter()
                .filter_map(|pod| Some((pod.full_name(), pod.startup()?)))
                .collect(),
        }
    }

    /// Adds a pod that an earlier run saw at this address.
    pub(crate) fn remember(&mut self, address: &str, name: String, workload: Workload) {
        self.unfinished.insert(name.clone(), workload.clone());
        self.sources
            .extend(parse(address).map(|address| (address, Source::Pod { name, workload })));
    }

    /// The workload's pods that should be running.
    pub(crate) fn pods_of(&self, workload: &Workload) -> impl Iterator<Item = &str> {
        self.unfinished.iter().filter(move |(_, of)| *of == workload).map(|(pod, _)| pod.as_str())
    }

    pub(crate) fn startup(&self, pod: &str) -> Option<Startup> {
        self.startups.get(pod).copied()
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

    /// How many pods a workload has gained since an earlier snapshot. Jobs don't count, because a
    /// new run doesn't replace the previous one.
    pub(crate) fn new_pods(&self, workload: &Workload, earlier: &Self) -> usize {
        let pods = self.unfinished.iter().filter(|(_, of)| *of == workload && !of.is_job());
        pods.filter(|(pod, _)| !earlier.expects(pod)).count()
    }

    /// Whether a read that worked for the earlier snapshot failed this time.
    pub(crate) fn sees_less_than(&self, earlier: &Self) -> bool {
        (earlier.is_complete && !self.is_complete)
            || (self.sources.is_empty() && !earlier.sources.is_empty())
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

fn unfinished(pods: &[ListedPod]) -> BTreeMap<String, Workload> {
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
    others.map(|pod| (pod.full_name(), Workload::of_pod(&pod.metadata))).collect()
}
