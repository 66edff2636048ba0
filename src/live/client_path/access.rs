//! Whether clients can reach a listener. `doctor` and `expose` ask this about a running broker, and a
//! plan about a rendered one.

use std::collections::BTreeSet;

use super::{ClientPath, Reference};
use crate::kube::objects::container::Container;
use crate::kube::objects::network_policy::{Direction, NetworkPolicy, Peer, Rule};
use crate::kube::objects::{Metadata, ServicePort};
use crate::rabbitmq::protocols::{CORE, Protocol};
use crate::text::printable::one_line;

/// The way to one broker.
#[derive(Clone, Copy)]
pub(crate) struct Access<'a> {
    pub(crate) path: &'a ClientPath,
    pub(crate) pod: &'a Metadata,
    pub(crate) container: &'a Container,
}

/// A listener that no client can reach, and what's in the way.
pub(crate) struct Unreachable<'a> {
    pub(crate) protocol: Protocol,
    pub(crate) port: u16,
    /// The port is meant for clients outside the cluster.
    pub(crate) is_exposed: bool,
    pub(crate) lacks_service: bool,
    /// Policies are additive, so any one of these could open the port.
    pub(crate) policies: Vec<&'a NetworkPolicy>,
    /// Who may use AMQP, unless that's everyone.
    pub(crate) amqp_clients: Option<Vec<&'a Peer>>,
    /// Probably nobody asked for this listener, or needs a way to it.
    pub(crate) is_incidental: bool,
}

impl<'a> Access<'a> {
    /// `exposed` lists the ports of mqctl's external Service, which may not exist yet.
    pub(crate) fn unreachable(
        self,
        listeners: &[(Protocol, u16)],
        exposed: &[u16],
    ) -> Vec<Unreachable<'a>> {
        let lacks_service = |port| !exposed.contains(&port) && self.lacks_service(port);
        let is_closed = |port| match self.admitted(port) {
            // No label matches a client outside the cluster.
            Some(peers) if exposed.contains(&port) => peers.iter().all(|it| it.ip_block.is_none()),
            Some(peers) => peers.is_empty(),
            None => false,
        };
        let (blocked, open): (Vec<_>, Vec<_>) = listeners
            .iter()
            .copied()
            .partition(|&(_, port)| lacks_service(port) || is_closed(port));
        let amqp = open.iter().find(|(protocol, _)| protocol.plugin == CORE);

        let describe = |(protocol, port): (Protocol, u16)| {
            let is_exposed = exposed.contains(&port);
            let policies = self.restrictions(port, self.pod, Direction::Ingress).0;

            // A plugin opens its plain port even if clients only use TLS or WebSockets.
            let has_alternative = port == protocol.usual_port
                && open.iter().any(|(other, _)| other.can_replace(protocol));
            let is_for_operators = protocol.is_for_operators() && !protocol.uses_tls();

            Unreachable {
                protocol,
                port,
                is_exposed,
                lacks_service: lacks_service(port),
                policies: if is_closed(port) { policies } else { Vec::new() },
                amqp_clients: amqp.and_then(|(_, port)| self.admitted(*port)),
                is_incidental: !is_exposed && (has_alternative || is_for_operators),
            }
        };
        blocked.into_iter().map(describe).collect()
    }

    /// If there's no Service with an address at all, clients must be connecting straight to a pod.
    fn lacks_service(self, port: u16) -> bool {
        let services = self.path.services.iter();
        let services = services.filter(|it| it.selects(self.pod) && !it.is_headless());
        let ports: Vec<_> = services.flat_map(|service| &service.spec.ports).collect();
        !ports.is_empty() && ports.into_iter().all(|it| self.target_of(it) != Some(port))
    }

    /// Whether a pod's reference to a Service leads to the broker's `port`.
    pub(crate) fn is_behind(self, port: u16, reference: &Reference) -> bool {
        let services = self.path.services.iter().filter(|it| it.selects(self.pod));
        let named = services.filter(|service| service.metadata.name == reference.service);
        let mut ports = named.flat_map(|service| &service.spec.ports);
        ports.any(|it| it.port == reference.port && self.target_of(it) == Some(port))
    }

    pub(crate) fn target_of(self, port: &ServicePort) -> Option<u16> {
        self.container.resolve_port(&port.target()).parse().ok()
    }

    /// Who may connect to the port, apart from other brokers. `None` if everyone may.
    pub(crate) fn admitted(self, port: u16) -> Option<Vec<&'a Peer>> {
        let (policies, rules) = self.restrictions(port, self.pod, Direction::Ingress);
        if policies.is_empty() || rules.iter().any(|rule| rule.peers.is_empty()) {
            return None;
        }

        let peers = rules.into_iter().flat_map(|rule| &rule.peers);
        Some(peers.filter(|peer| !peer.is_same_application(self.pod)).collect())
    }

    /// A line of evidence about who may connect to a restricted port.
    pub(crate) fn describe_admitted(self, port: u16) -> String {
        let peers = self.admitted(port).into_iter().flatten();
        let peers: BTreeSet<String> = peers.map(ToString::to_string).collect();
        if peers.is_empty() {
            return "no rule lets clients use that port".to_owned();
        }
        one_line(&format!("it only lets in {}", Vec::from_iter(peers).join("; ")))
    }

    /// A policy that keeps at least some clients from the port.
    pub(crate) fn restricting(self, port: u16) -> Option<&'a NetworkPolicy> {
        self.admitted(port)?;
        self.restrictions(port, self.pod, Direction::Ingress).0.into_iter().next()
    }

    /// A policy that restricts this client's connections, unless another one allows them.
    pub(crate) fn forbidding(
        self,
        port: u16,
        client: &Metadata,
        direction: Direction,
    ) -> Option<&'a NetworkPolicy> {
        let (own, other) = match direction {
            Direction::Ingress => (self.pod, client),
            Direction::Egress => (client, self.pod),
        };

        let (policies, rules) = self.restrictions(port, own, direction);
        let namespace = self.path.namespace_of(other);
        let allows = |rule: &&Rule| {
            rule.peers.is_empty()
                || rule.peers.iter().any(|it| it.may_match(&own.namespace, other, namespace))
        };
        policies.into_iter().next().filter(|_| !rules.iter().any(allows))
    }

    /// The policies that apply to a pod, and those of their rules that cover the broker's port.
    fn restrictions(
        self,
        port: u16,
        pod: &Metadata,
        direction: Direction,
    ) -> (Vec<&'a NetworkPolicy>, Vec<&'a Rule>) {
        let (mut policies, mut rules) = (Vec::new(), Vec::new());
        for policy in &self.path.policies {
            if let Some(all) = policy.rules_for(pod, direction) {
                policies.push(policy);
                rules.extend(all.iter().filter(|rule| rule.covers(self.container, port)));
            }
        }
        (policies, rules)
    }
}
