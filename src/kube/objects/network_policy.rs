//! A NetworkPolicy, and which connections it allows.
//!
//! Source: Kubernetes documentation, Network Policies.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Metadata;
use super::container::Container;
use super::selector::Selector;
use super::{Kind, Resource};

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct NetworkPolicy {
    pub(crate) metadata: Metadata,
    pub(crate) spec: Spec,
}

impl Resource for NetworkPolicy {
    const KIND: Kind = Kind::NetworkPolicy;
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    pub(crate) pod_selector: Selector,
    /// A chart may leave this for the API server to fill in.
    policy_types: Vec<String>,
    pub(crate) ingress: Vec<Rule>,
    pub(crate) egress: Vec<Rule>,
}

/// An empty list allows everything.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Rule {
    #[serde(alias = "from", alias = "to")]
    pub(crate) peers: Vec<Peer>,
    pub(crate) ports: Vec<PortRange>,
}

#[derive(Clone, Default, Deserialize, Serialize, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Peer {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pod_selector: Option<Selector>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_selector: Option<Selector>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ip_block: Option<Value>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PortRange {
    pub(crate) port: Option<Port>,
    end_port: Option<u16>,
    protocol: Option<String>,
}

/// A reference to a container port.
#[derive(Clone, Deserialize, PartialEq, Eq)]
#[serde(untagged)]
pub(crate) enum Port {
    Number(u16),
    Name(String),
}

#[derive(Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
pub(crate) enum Direction {
    Ingress,
    Egress,
}

impl NetworkPolicy {
    /// The rules for this pod's traffic, or `None` if the policy doesn't restrict it.
    pub(crate) fn rules_for(&self, pod: &Metadata, direction: Direction) -> Option<&[Rule]> {
        let Spec { pod_selector, policy_types, ingress, egress } = &self.spec;
        let is_implied =
            policy_types.is_empty() && (direction == Direction::Ingress || !egress.is_empty());
        let applies = self.metadata.namespace == pod.namespace
            && pod_selector.matches(pod)
            && (is_implied || policy_types.iter().any(|kind| kind == <&str>::from(direction)));

        applies.then_some(if direction == Direction::Ingress { ingress } else { egress })
    }
}

impl Rule {
    /// Whether the rule covers this TCP port of the container that receives the connection.
    pub(crate) fn covers(&self, receiver: &Container, port: u16) -> bool {
        let is_covered = |range: &PortRange| match &range.port {
            _ if range.protocol.as_ref().is_some_and(|protocol| protocol != "TCP") => false,
            None => true,
            Some(Port::Number(first)) => {
                (*first..=range.end_port.unwrap_or(*first)).contains(&port)
            }
            Some(Port::Name(name)) => receiver.resolve_port(name) == port.to_string(),
        };
        self.ports.is_empty() || self.ports.iter().any(is_covered)
    }
}

impl Peer {
    /// Whether this only stands for the pod and its replicas.
    pub(crate) fn is_same_application(&self, pod: &Metadata) -> bool {
        let (Some(selector), None) = (&self.pod_selector, &self.namespace_selector) else {
            return false;
        };
        let is_name = |key: &String| key == "app" || key == "app.kubernetes.io/name";
        selector.matches(pod) && selector.match_labels.keys().any(is_name)
    }

    /// `home` is the policy's namespace, and `namespace` is the pod's. What can't be determined
    /// counts as a match: an address range, or the labels of a namespace that couldn't be read.
    pub(crate) fn may_match(
        &self,
        home: &str,
        pod: &Metadata,
        namespace: Option<&Metadata>,
    ) -> bool {
        let is_in_namespace = match (&self.namespace_selector, namespace) {
            (None, _) => pod.namespace == home,
            (Some(selector), Some(namespace)) => selector.matches(namespace),
            (Some(selector), None) => {
                let name = selector.match_labels.get("kubernetes.io/metadata.name");
                name.is_none_or(|name| *name == pod.namespace)
            }
        };
        let has_labels = self.pod_selector.as_ref().is_none_or(|selector| selector.matches(pod));

        self.ip_block.is_some() || (is_in_namespace && has_labels)
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(block) = &self.ip_block {
            return f.write_str(block["cidr"].as_str().unwrap_or("an address range"));
        }

        match self.pod_selector.as_ref().map(ToString::to_string) {
            Some(labels) if !labels.is_empty() => write!(f, "pods with {labels}")?,
            _ => f.write_str("all pods")?,
        }
        match self.namespace_selector.as_ref().map(ToString::to_string) {
            None => f.write_str(" in its namespace"),
            Some(labels) if labels.is_empty() => Ok(()),
            Some(labels) => write!(f, " in namespaces with {labels}"),
        }
    }
}
