//! The ways in which clients reach the brokers, and who takes them.

use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{ClientEffect, Finding};
use crate::kube::objects::network_policy::Direction;
use crate::kube::objects::{self, Service, ServicePort};
use crate::live::client_path::{Access, RunningPod};
use crate::rabbitmq::setup::Listeners;
use crate::rabbitmq::traffic::ClientId;
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;

/// A Service port that leads to one of a broker's listeners.
pub(crate) struct Route<'a> {
    pub(crate) service: &'a Service,
    pub(crate) port: &'a ServicePort,
    pub(crate) access: Access<'a>,
    pub(crate) listeners: &'a Listeners,
    /// The listener's port.
    pub(crate) target: u16,
    /// RabbitMQ's name for the listener's protocol, such as `amqp/ssl`.
    pub(crate) protocol: &'a str,
}

/// The Services that select a broker, except for the one that's only there for its DNS records.
pub(crate) fn services(snapshot: &Snapshot) -> Vec<Service> {
    // The user may be allowed to read the release's Services, but not to list the others.
    let mut services: Vec<Service> =
        snapshot.services.iter().filter_map(|it| objects::read(it).ok()).collect();
    for other in &snapshot.client_path.services {
        if services.iter().all(|known| known.metadata.name != other.metadata.name) {
            services.push(other.clone());
        }
    }

    services.retain(|service| {
        let name = &service.metadata.name;
        let mut references = clients(snapshot).flat_map(|pod| &pod.references);
        let is_for_clients = !service.is_headless()
            || name == snapshot.names.client_service()
            || references.any(|reference| reference.service == *name);
        is_for_clients && snapshot.running().any(|it| service.selects(&it.pod.object.metadata))
    });
    services
}

/// All brokers have the same listeners, so each route is followed to the first one.
pub(crate) fn all<'a>(snapshot: &'a Snapshot, services: &'a [Service]) -> Vec<Route<'a>> {
    let follow = |service: &'a Service, port: &'a ServicePort| {
        let (broker, status) =
            snapshot.in_service().find(|(it, _)| service.selects(&it.pod.object.metadata))?;
        let listeners = status.listeners.as_ref()?;
        let access = access(snapshot, broker);
        let target = access.target_of(port)?;
        let protocol = listeners.open.iter().find(|it| it.port == target)?.protocol.as_deref()?;
        (protocol != "clustering").then_some(Route {
            service,
            port,
            access,
            listeners,
            target,
            protocol,
        })
    };

    let mut routes = Vec::new();
    for service in services {
        routes.extend(service.spec.ports.iter().filter_map(|port| follow(service, port)));
    }
    routes
}

pub(crate) fn access<'a>(snapshot: &'a Snapshot, broker: &'a BrokerSnapshot) -> Access<'a> {
    let pod = &broker.pod.object.metadata;
    Access { path: &snapshot.client_path, pod, container: &broker.container }
}

impl Route<'_> {
    pub(crate) fn is_amqp(&self) -> bool {
        self.protocol.starts_with("amqp")
    }

    /// Whether a NetworkPolicy on either side forbids the connection.
    pub(crate) fn keeps_out(&self, pod: &RunningPod) -> bool {
        let mut directions = [Direction::Ingress, Direction::Egress].into_iter();
        directions.any(|it| self.access.forbidding(self.target, &pod.metadata, it).is_some())
    }

    pub(crate) fn users<'a>(&self, snapshot: &'a Snapshot) -> Vec<&'a RunningPod> {
        users(snapshot, self.service, self.port.port)
    }
}

/// Every running pod apart from the brokers.
pub(crate) fn clients(snapshot: &Snapshot) -> impl Iterator<Item = &RunningPod> {
    snapshot.client_path.pods.iter().filter(|pod| {
        let is_broker = pod.workload.name == snapshot.names.stateful_set
            || snapshot.names.is_broker_pod(&pod.metadata.name);
        !is_broker || pod.metadata.namespace != snapshot.target.namespace
    })
}

/// The pods that are configured to use this port of the Service.
pub(crate) fn users<'a>(
    snapshot: &'a Snapshot,
    service: &Service,
    port: u16,
) -> Vec<&'a RunningPod> {
    let uses_port = |pod: &&RunningPod| {
        pod.references.iter().any(|it| it.service == service.metadata.name && it.port == port)
    };
    clients(snapshot).filter(uses_port).collect()
}

/// Whether the pod has a connection, or a broker has logged one. It gets the benefit of the doubt if
/// a broker didn't report its connections.
pub(crate) fn has_connected(snapshot: &Snapshot, pod: &RunningPod) -> bool {
    is_connected(snapshot, pod) || is_logged_since(snapshot, pod, None) || lacks_traffic(snapshot)
}

pub(crate) fn is_connected(snapshot: &Snapshot, pod: &RunningPod) -> bool {
    snapshot.applications.traffic.clients.keys().any(|id| pod.has_address_in(&id.address))
}

pub(crate) fn is_logged_since(
    snapshot: &Snapshot,
    pod: &RunningPod,
    since: Option<Timestamp>,
) -> bool {
    let mut accepted = snapshot.running().flat_map(|broker| &broker.accepted);
    accepted.any(|(address, time)| pod.has_address_in(address) && *time >= since)
}

/// The clients that have logged in, apart from plugins and probes. Anyone can get refused.
pub(crate) fn remote_clients(snapshot: &Snapshot) -> impl Iterator<Item = &ClientId> {
    let clients = snapshot.applications.traffic.clients.iter();
    clients
        .filter(|(id, client)| id.is_remote() && client.connections + client.short_connections > 0)
        .map(|(id, _)| id)
}

/// Whether every broker says that it has no such client.
pub(crate) fn is_idle(snapshot: &Snapshot) -> bool {
    remote_clients(snapshot).next().is_none() && !lacks_traffic(snapshot)
}

fn lacks_traffic(snapshot: &Snapshot) -> bool {
    snapshot
        .running()
        .any(|it| it.probe.answer.is_none() || matches!(it.probe.traffic, Some(Err(_))))
}

/// Names the pods that can't get past the obstacle in `finding`.
pub(crate) fn cutting_off(mut finding: Finding, pods: &[&RunningPod]) -> Finding {
    let Some(first) = pods.first() else { return finding };

    let applications = pods.iter().map(|pod| one_line(&pod.workload.to_string()));
    finding.mark_failing(ClientEffect::Unreachable, applications);

    let name = one_line(&format!("{}/{}", first.metadata.namespace, first.metadata.name));
    finding.evidence(format!("pod {name} names the Service in its command or environment"))
}
