//! The objects between an application and the brokers, and the pods that appear to be clients.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;

use super::applications::listed_pod::{ListedContainer, ListedPod};
use super::applications::{Addresses, PodScan, Wanted, Workload};
use super::failed_read::FailedRead;
use crate::context::Context;
use crate::kube::kubectl;
use crate::kube::objects::ingress::Ingress;
use crate::kube::objects::network_policy::NetworkPolicy;
use crate::kube::objects::{Metadata, Service};
use crate::kube::target::Target;
use crate::system::parallel;
use crate::system::pattern::pattern;

pub(crate) use access::{Access, Unreachable};
pub(crate) use rendered::RenderedPath;

mod access;
mod rendered;

/// A hostname with its scheme and port, as in `amqps://app@mq.shop:5671` or `('mq', 5672)`.
static ENDPOINT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r#"((?<scheme>[a-z+-]+)://([^/@ ]*@)?)?(?<host>[0-9A-Za-z_./-]*[0-9A-Za-z])"#,
        r#"((:|["'], *(port *= *)?)(?<port>[0-9]{2,5}))?"#,
    ))
});

/// Whatever the user may not read is left out. Only conclude something from an object that's here.
#[derive(Default)]
pub struct ClientPath {
    /// All Services in the release's namespace.
    pub(crate) services: Vec<Service>,
    pub(crate) ingresses: Vec<Ingress>,
    /// A client's own namespace may restrict its outgoing traffic, so these come from all of them.
    pub(crate) policies: Vec<NetworkPolicy>,
    /// Only read if there are policies.
    pub(crate) namespaces: Vec<Metadata>,
    /// The running pods that name a Service, are selected by one, or have been seen by a broker.
    pub(crate) pods: Vec<RunningPod>,
    pub(crate) failed: Vec<FailedRead>,
}

pub(crate) struct RunningPod {
    pub(crate) metadata: Metadata,
    pub(crate) workload: Workload,
    pub(crate) node: String,
    addresses: Vec<String>,
    pub(crate) is_ready: bool,
    pub(crate) port_names: Vec<String>,
    /// The names of its environment variables.
    pub(crate) variables: Vec<String>,
    /// What its command and environment say about the Services. Most applications keep that in a
    /// file or a Secret instead, so a pod without any may still be a client.
    pub(crate) references: BTreeSet<Reference>,
}

/// A Service in the release's namespace, as a pod refers to it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference {
    pub(crate) service: String,
    pub(crate) port: u16,
    /// The pod only gives the hostname, so its code may use another port.
    pub(crate) is_assumed: bool,
}

#[derive(Deserialize)]
struct Namespace {
    metadata: Metadata,
}

impl ClientPath {
    /// Leaves the pods to [`Self::add_pods`]. None of this goes into a bundle.
    pub(crate) fn fetch(context: &Context, target: &Target) -> (Self, PodScan) {
        let tools = &context.tools;
        let list = |kind| kubectl::list_all(target, kind);
        let read_routes =
            || (tools.read_large(&list("services")), tools.read_large(&list("ingresses")));
        let read_policies = || {
            let (listing, gap) = tools.begin_list_everywhere(target, "networkpolicies");
            match listing.map(|listing| tools.finish_list(listing, |_| true)).transpose() {
                Ok(policies) => (policies.unwrap_or_default(), gap),
                Err(reason) => (Vec::new(), Some(reason)),
            }
        };
        let (((services, ingresses), (policies, policy_gap)), scan) = parallel::both(
            || parallel::both(read_routes, read_policies),
            || PodScan::begin(tools, target),
        );

        let namespaces = if scan.spans_namespaces() && !policies.is_empty() {
            tools.read_large::<Namespace>(&list("namespaces"))
        } else {
            Ok(Vec::new())
        };

        let gaps = [
            ("services", services.as_ref().err()),
            ("ingresses", ingresses.as_ref().err()),
            ("networkpolicies", policy_gap.as_ref()),
            ("namespaces", namespaces.as_ref().err()),
        ];
        let failed = gaps.iter().filter_map(|&(kind, gap)| FailedRead::of_optional(kind, gap?));
        let path = Self {
            failed: failed.collect(),
            services: services.unwrap_or_default(),
            ingresses: ingresses.unwrap_or_default(),
            policies,
            namespaces: namespaces.into_iter().flatten().map(|it| it.metadata).collect(),
            pods: Vec::new(),
        };
        (path, scan)
    }

    /// Also returns who is behind the addresses that the brokers have `seen`.
    pub(crate) fn add_pods(
        &mut self,
        context: &Context,
        scan: PodScan,
        seen: &Wanted,
    ) -> Addresses {
        let is_selected = |pod: &Metadata| {
            self.services.iter().any(|it| it.metadata.namespace == pod.namespace && it.selects(pod))
        };
        let found = scan.find(&context.tools, |pod| {
            seen.matches(pod)
                || is_selected(&pod.metadata)
                || !references(pod, &self.services).is_empty()
        });
        let addresses = Addresses::new(&found);
        self.failed.extend(found.gap.and_then(|gap| FailedRead::of_optional("pods", &gap)));

        let pods = found.pods.into_iter().flatten();
        let running = pods.filter(|it| it.status.phase == "Running" && !it.is_finished());
        self.pods = running.map(|pod| RunningPod::new(pod, &self.services)).collect();
        addresses
    }

    /// Reads only the Services and policies in the release's namespace. A forbidden read counts as
    /// failed.
    pub(crate) fn fetch_nearby(context: &Context, target: &Target) -> Self {
        let (services, policies) = parallel::both(
            || context.tools.read_large(&kubectl::list_all(target, "services")),
            || context.tools.read_large(&kubectl::list_all(target, "networkpolicies")),
        );

        let gaps =
            [("services", services.as_ref().err()), ("networkpolicies", policies.as_ref().err())];
        Self {
            failed: gaps
                .iter()
                .filter_map(|&(it, gap)| Some(FailedRead::of_list(it, gap?)))
                .collect(),
            services: services.unwrap_or_default(),
            policies: policies.unwrap_or_default(),
            ..Self::default()
        }
    }

    fn namespace_of(&self, pod: &Metadata) -> Option<&Metadata> {
        self.namespaces.iter().find(|namespace| namespace.name == pod.namespace)
    }
}

impl RunningPod {
    fn new(pod: ListedPod, services: &[Service]) -> Self {
        let references = references(&pod, services);
        let ListedPod { metadata, spec, status } = pod;
        let ports = spec.containers.iter().flat_map(|container| &container.ports);
        let variables = spec.containers.iter().flat_map(|container| &container.env);

        Self {
            workload: Workload::of_pod(&metadata),
            node: spec.node_name,
            addresses: status.ips.into_iter().map(|address| address.ip).collect(),
            is_ready: status.containers.iter().all(|container| container.ready),
            port_names: ports.map(|port| port.name.clone()).collect(),
            variables: variables.map(|variable| variable.name.clone()).collect(),
            references,
            metadata,
        }
    }

    /// Also finds `::ffff:10.0.0.1` and `[fd00::1]:4000`.
    pub(crate) fn has_address_in(&self, text: &str) -> bool {
        let is_digit = |character: char| character.is_ascii_hexdigit();
        let mut found = self.addresses.iter().flat_map(|address| text.match_indices(address));
        found.any(|(start, address)| {
            !text[..start].ends_with(is_digit)
                && !text[start + address.len()..].starts_with(is_digit)
        })
    }
}

fn references(pod: &ListedPod, services: &[Service]) -> BTreeSet<Reference> {
    let mut references = BTreeSet::new();
    for container in &pod.spec.containers {
        let variables = container.env.iter().map(|it| (it.name.as_str(), it.value.as_str()));
        let words = container.command.iter().chain(&container.args).map(|word| ("", word.as_str()));

        for (variable, text) in variables.chain(words) {
            let mut named =
                services.iter().filter(|it| text.contains(&it.metadata.name)).peekable();
            if named.peek().is_none() {
                continue;
            }

            let port = port_for_host(container, variable);
            for service in named {
                references.extend(references_in(text, port, &pod.metadata, &service.metadata));
            }
        }
    }
    references
}

#[derive(Clone, Copy)]
struct HostPort {
    number: u16,
    is_assumed: bool,
}

/// The port that goes with a variable such as `RABBITMQ_HOST`, or `None` for any other variable.
fn port_for_host(container: &ListedContainer, variable: &str) -> Option<HostPort> {
    const BY_PROTOCOL: [(&str, u16); 4] =
        [("MANAGEMENT", 15672), ("MQTT", 1883), ("STOMP", 61613), ("STREAM", 5552)];

    if !variable.contains("HOST") {
        return None;
    }
    let port_variable = variable.replace("HOST", "PORT");
    if let Some(port) = container.env.iter().find(|it| it.name == port_variable) {
        return Some(HostPort { number: port.value.parse().ok()?, is_assumed: false });
    }

    let protocol =
        BY_PROTOCOL.iter().find(|(name, _)| variable.split('_').any(|word| word == *name));
    Some(HostPort { number: protocol.map_or(5672, |(_, port)| *port), is_assumed: true })
}

/// A bare name could be anything, such as `--broker-type rabbitmq`. It only counts with a port, a
/// scheme that implies one, or the `host_port` of a variable that is known to hold a hostname.
fn references_in(
    text: &str,
    host_port: Option<HostPort>,
    pod: &Metadata,
    service: &Metadata,
) -> Vec<Reference> {
    let mut references = Vec::new();
    for endpoint in ENDPOINT.captures_iter(text) {
        let (host, path) = endpoint["host"].split_once('/').unwrap_or((&endpoint["host"], ""));
        let labels: Vec<&str> = host.split('.').collect();
        let is_service = match labels[..] {
            [name] => name == service.name && pod.namespace == service.namespace,
            [name, namespace] | [name, namespace, "svc", ..] => {
                name == service.name && namespace == service.namespace
            }
            _ => false,
        };

        let written = if path.is_empty() { endpoint.name("port") } else { None };
        let scheme = endpoint.name("scheme").map(|scheme| scheme.as_str());
        let port = match scheme {
            _ if written.is_some() => written.and_then(|port| port.as_str().parse().ok()),
            Some("amqp" | "pyamqp") => Some(5672),
            Some("amqps") => Some(5671),
            Some("mqtt") => Some(1883),
            Some("mqtts") => Some(8883),
            Some("rabbitmq-stream") => Some(5552),
            None if path.is_empty() => host_port.map(|port| port.number),
            _ => None,
        };
        if let (true, Some(port)) = (is_service, port) {
            let is_bare = written.is_none() && scheme.is_none();
            let is_assumed = is_bare && host_port.is_some_and(|port| port.is_assumed);
            references.push(Reference { service: service.name.clone(), port, is_assumed });
        }
    }
    references
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_port_that_a_pod_uses() {
        let object = |name: &str, namespace: &str| Metadata {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            ..Metadata::default()
        };

        for (text, namespace, expected) in [
            ("amqp://app:secret@mq/%2F", "bus", Some(5672)),
            ("amqps://mq.bus.svc.cluster.local", "shop", Some(5671)),
            ("connect(('mq', 1883))", "bus", Some(1883)),
            ("--url=http://mq.bus:15672/api", "shop", Some(15672)),
            ("amqp://mq:5672", "shop", None),
            ("amqp://mq-next:5672", "bus", None),
            ("amqp://mq.example.com:5672", "bus", None),
            ("--broker-type mq", "bus", None),
            ("registry.example/mq:42", "bus", None),
        ] {
            let found = references_in(text, None, &object("app", namespace), &object("mq", "bus"));
            assert_eq!(found.first().map(|reference| reference.port), expected, "{text}");
        }
    }
}
