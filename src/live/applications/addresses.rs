//! Finds the pod and the workload behind the address of a client.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::kube::kubectl;
use crate::kube::objects::Metadata;
use crate::kube::objects::pod::PodAddress;
use crate::kube::target::Target;

/// What has an address.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Source {
    /// `name` is `NAMESPACE/POD`, and `workload` such as `Deployment shop/checkout`.
    Pod {
        name: String,
        workload: String,
    },
    Node(String),
    Loopback,
    /// A plugin in a broker, such as a shovel.
    Plugin,
    /// No pod of the cluster.
    Outside,
    /// mqctl could not read all pods.
    Unknown,
}

impl Source {
    /// What is known of an address that may hide several applications.
    pub fn remark(&self) -> Option<&'static str> {
        match self {
            Self::Pod { .. } | Self::Plugin => None,
            Self::Node(_) => Some("a NodePort, a load balancer, or a pod on the host network"),
            Self::Loopback => Some("the sidecar of a mesh, or a port-forward"),
            Self::Outside => Some("no running pod; it may be a NAT or a load balancer"),
            Self::Unknown => Some("mqctl cannot list the pods of all namespaces"),
        }
    }
}

/// The addresses of pods and their nodes. The default knows none.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Addresses {
    sources: BTreeMap<IpAddr, Source>,
    /// The pods of all namespaces were read.
    pub is_complete: bool,
}

/// A cluster may have thousands of pods, so these types skip all that `kube::objects::pod` has more.
#[derive(Deserialize)]
struct PodList {
    items: Vec<ListedPod>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedPod {
    metadata: Metadata,
    spec: ListedSpec,
    status: ListedStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ListedSpec {
    host_network: bool,
    node_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedStatus {
    phase: String,
    #[serde(rename = "hostIP")]
    host_ip: String,
    #[serde(rename = "podIPs")]
    ips: Vec<PodAddress>,
}

impl Addresses {
    /// Reads the pods of all namespaces, or else those of the release's namespace.
    pub(crate) fn fetch(context: &Context, target: &Target) -> Self {
        let is_raw = context.kubeconfig().allows_raw_paths(target.context_name());

        for namespace in [None, Some(target.namespace.as_str())] {
            let call = kubectl::list_many(target, namespace, ("/api/v1", "pods"), is_raw)
                .with_timeout(Duration::from_secs(15));
            if let Ok(reply) = context.tools.run(&call)
                && let Ok(list) = serde_json::from_str::<PodList>(&reply.stdout)
            {
                return Self { sources: sources(&list.items), is_complete: namespace.is_none() };
            }
        }
        Self::default()
    }

    /// Forgets all other addresses.
    #[must_use]
    pub(crate) fn only(mut self, addresses: &[String]) -> Self {
        let kept: BTreeSet<IpAddr> = addresses.iter().filter_map(|text| parse(text)).collect();
        self.sources.retain(|address, _| kept.contains(address));
        self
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

    /// The workload, or what is known instead. Clients with the same text belong together.
    pub fn application(&self, address: &str) -> String {
        match self.source(address) {
            Source::Pod { workload, .. } => workload.clone(),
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
}

/// A listener for IPv6 reports an IPv4 client as `::ffff:10.0.0.1`.
fn parse(address: &str) -> Option<IpAddr> {
    address.parse::<IpAddr>().ok().map(|address| address.to_canonical())
}

fn sources(pods: &[ListedPod]) -> BTreeMap<IpAddr, Source> {
    let mut sources = BTreeMap::new();
    for ListedPod { metadata, spec, status } in pods {
        if let Some(address) = parse(&status.host_ip) {
            sources.insert(address, Source::Node(spec.node_name.clone()));
        }

        // A pod that has ended still shows its address, which another pod may have by now.
        if spec.host_network || matches!(status.phase.as_str(), "Succeeded" | "Failed") {
            continue;
        }
        for address in status.ips.iter().filter_map(|address| parse(&address.ip)) {
            let name = format!("{}/{}", metadata.namespace, metadata.name);
            sources.insert(address, Source::Pod { name, workload: workload(metadata) });
        }
    }
    sources
}

/// Needs no further read: a Deployment adds the hash of its template to the name of its `ReplicaSet`,
/// and a `CronJob` adds the minutes since 1970 to the name of its Job.
fn workload(pod: &Metadata) -> String {
    let Some(owner) = pod.owner_references.first() else {
        return format!("Pod {}/{}", pod.namespace, pod.name);
    };

    let (kind, name) = match (owner.kind.as_str(), owner.name.rsplit_once('-')) {
        ("ReplicaSet", Some((name, hash))) if pod.label("pod-template-hash") == Some(hash) => {
            ("Deployment", name)
        }
        ("Job", Some((name, minutes))) if minutes.parse().is_ok_and(is_recent_minute) => {
            ("CronJob", name)
        }
        (kind, _) => (kind, owner.name.as_str()),
    };
    format!("{kind} {}/{name}", pod.namespace)
}

/// From 2023 to 2065. A date such as 20261229 is lower.
fn is_recent_minute(minutes: u32) -> bool {
    (28_000_000..50_000_000).contains(&minutes)
}
