//! Compares the hostnames that a broker depends on with what resolves in its pod.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::json;

use crate::diagnosis::doctor::fixes::dns::{hides_waiting_pods, publish_hostname};
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::rules::dns;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Fix, Severity};
use crate::diagnosis::outage::evidence::probe_script::{HostSource, Lookup};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::state::PodState;
use crate::rabbitmq::pod_of;
use crate::system::pattern::pattern;
use crate::text::printable::one_line;

/// How many seconds a new address may take to resolve. The Service lists a pod immediately, but DNS
/// servers cache answers for 30 s.
const DNS_DELAY: i64 = 60;
/// When DNS is down, every name fails in every pod.
const MAX_NAMES: usize = 6;

/// A name that should resolve in a broker's pod, but doesn't.
struct Unresolved<'a> {
    broker: &'a BrokerSnapshot,
    description: String,
    /// `None` if the name only appears in the log.
    source: Option<&'a HostSource>,
    severity: Severity,
}

/// Symptom: a broker waits for running peers, or can't reach a server that it's configured to use.
/// Cause: cluster DNS doesn't work in its pod, or the name is wrong.
/// Source: RabbitMQ documentation, Clustering Guide, "Hostname Resolution Requirements".
pub(crate) fn unresolved(snapshot: &Snapshot) -> Option<Finding> {
    let mut names = Vec::new();
    for broker in &snapshot.brokers {
        names.extend(broker.probe.lookups.iter().filter_map(|it| assess(snapshot, broker, it)));
        names.extend(only_in_log(broker));
    }

    let severity = names.iter().map(|name| name.severity).max()?;
    names.retain(|name| name.severity == severity);
    // The lookups finish in any order.
    names.sort_by_key(|name| (name.source, name.broker.name(), name.description.clone()));
    let first = names.first()?;

    let pods = Vec::from_iter(names.iter().map(|it| it.broker.name()).collect::<BTreeSet<_>>());
    let what = match first.source {
        Some(HostSource::Peer) => "other brokers' hostnames",
        _ => "a configured hostname",
    };
    let lines = names.iter().take(MAX_NAMES).map(|Unresolved { broker, description, .. }| {
        format!("{} cannot resolve {description}", broker.name())
    });

    let title = format!("{} cannot resolve {what}", pods.join(", "));
    let mut finding = Finding::error(ErrorCode::Dns, title).subjects(pods).evidence_lines(lines);
    finding.severity = severity;
    Some(with_cause(snapshot, first, finding))
}

/// Returns `None` if the name resolves, or isn't expected to.
fn assess<'a>(
    snapshot: &Snapshot,
    broker: &'a BrokerSnapshot,
    lookup: &'a Lookup,
) -> Option<Unresolved<'a>> {
    if lookup.is_found || broker.pod.state == PodState::Terminating {
        return None;
    }

    let host = one_line(&lookup.host);
    let (description, is_needed_to_boot) = match &lookup.source {
        HostSource::Cluster => return None,
        HostSource::OwnName | HostSource::Peer => (node_name(snapshot, broker, lookup)?, true),
        // Static peer lists name pods that may not exist yet.
        HostSource::Setting(_) if snapshot.names.pods.contains(&pod_of(&host)) => {
            (node_name(snapshot, broker, lookup)?, false)
        }
        // After a scale-down, it takes the kubelet a minute to update the list.
        HostSource::Setting(_) if snapshot.names.is_broker_pod(&pod_of(&host)) => return None,
        HostSource::Setting(key) => {
            // Bitnami's first boot logs nothing, so we can't wait for peer discovery to complain.
            let finds_peers =
                key.starts_with("cluster_formation.") && has_cluster_dns(broker) == Some(false);
            let has_failed = failed_host(broker).is_some_and(|failed| failed == host);
            (format!("{host}, which is set in `{}`", one_line(key)), finds_peers || has_failed)
        }
    };

    let severity = if is_needed_to_boot && !broker.runs() {
        Severity::Error
    } else if is_in_use(broker, lookup) {
        Severity::Warning
    } else {
        Severity::Info
    };
    Some(Unresolved { broker, description, source: Some(&lookup.source), severity })
}

/// Describes a broker's hostname, if Kubernetes has had time to publish it.
fn node_name(snapshot: &Snapshot, broker: &BrokerSnapshot, lookup: &Lookup) -> Option<String> {
    if dns::explains_node_names(snapshot) || !is_due_in_dns(snapshot, broker) {
        return None;
    }
    if lookup.source == HostSource::OwnName {
        return Some(format!("{}, the host in its own node name", one_line(&lookup.host)));
    }

    let peer = snapshot.brokers.iter().find(|peer| peer.name() == pod_of(&lookup.host))?;
    let address = peer.pod.object.status.ip.as_deref()?;
    let is_published = match peer.pod.state {
        PodState::Ready => true,
        // The record disappears before the pod does.
        PodState::Terminating => false,
        _ => !hides_waiting_pods(snapshot),
    };
    (is_published && is_due_in_dns(snapshot, peer))
        .then(|| format!("{}, whose pod IP is {address}", peer.name()))
}

/// A pod keeps its address when its container restarts, however short each attempt is.
fn is_due_in_dns(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    broker.running_for(snapshot) > DNS_DELAY
        || (broker.pod.restarts > 0 && broker.pod_age(snapshot) > Some(DNS_DELAY))
}

/// Whether a broker that has booted still depends on this name. It's done with peer discovery.
fn is_in_use(broker: &BrokerSnapshot, lookup: &Lookup) -> bool {
    let HostSource::Setting(key) = &lookup.source else {
        return broker.members().is_some_and(|members| members.contains(&pod_of(&lookup.host)));
    };

    let backend = key.strip_prefix("auth_").and_then(|rest| rest.split('.').next());
    let mut enabled = broker.probe.answer.iter().flat_map(|it| it.auth_backends.iter().flatten());
    backend.is_some_and(|backend| enabled.any(|module| module.ends_with(backend)))
}

/// Between two crashes, or if our lookup timed out, the broker's own attempt has to do.
fn only_in_log(broker: &BrokerSnapshot) -> Option<Unresolved<'_>> {
    let host = failed_host(broker)?;
    if broker.probe.lookups.iter().any(|lookup| lookup.host == host) {
        return None;
    }

    let description = format!("{host}, according to its log");
    Some(Unresolved { broker, description, source: None, severity: Severity::Error })
}

/// The host that Erlang's HTTP client couldn't resolve during a boot.
fn failed_host(broker: &BrokerSnapshot) -> Option<&str> {
    static NXDOMAIN: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r#"\{to_address,[ \n]*\{\\?"(?<host>[0-9A-Za-z._-]+)\\?"[^"]{0,200}?\[inet\], *nxdomain\}"#,
        )
    });

    if broker.runs() {
        return None;
    }
    let failed_boots =
        broker.logs.iter().take_while(|log| !log.contains("Server startup complete"));
    let error = failed_boots.flat_map(|log| NXDOMAIN.captures_iter(log)).next()?;
    Some(error.name("host")?.as_str())
}

fn has_cluster_dns(broker: &BrokerSnapshot) -> Option<bool> {
    let lookup = broker.probe.lookups.iter().find(|lookup| lookup.source == HostSource::Cluster)?;
    Some(lookup.is_found)
}

/// Tells a wrong name from a broken resolver, and adds the matching fix.
fn with_cause(snapshot: &Snapshot, name: &Unresolved<'_>, mut finding: Finding) -> Finding {
    match (has_cluster_dns(name.broker), name.source) {
        (Some(true), Some(HostSource::Setting(key))) => {
            return finding
                .evidence("cluster DNS works in the pod, so the name may be wrong")
                .fix(fixes::by_hand(snapshot, "correct the hostname", Some(key)));
        }
        (Some(true), Some(HostSource::OwnName)) => {
            return finding.fix(publish_hostname(snapshot, name.broker));
        }
        (Some(true), _) => {
            return finding
                .evidence("cluster DNS works in the pod, but has no record for this name")
                .fix(Fix::inspect(snapshot.kubectl(&["get", "services,endpointslices"])));
        }
        (Some(false), _) => {
            finding = finding.evidence(
                "kubernetes.default.svc fails too, so cluster DNS isn't working in the pod",
            );
        }
        (None, _) => {}
    }

    let spec = &name.broker.pod.object.spec;
    let needed = if spec.host_network { "ClusterFirstWithHostNet" } else { "ClusterFirst" };
    let policy = spec.dns_policy.as_deref().unwrap_or("ClusterFirst");
    if !policy.starts_with(needed) {
        return finding
            .evidence(format!("the pod's dnsPolicy is {} instead of {needed}", one_line(policy)))
            .fix(fixes::apply(snapshot, &[Change::Pod(json!({"dnsPolicy": needed}))]));
    }

    let may_be_wrong = matches!(
        (has_cluster_dns(name.broker), name.source),
        (None, None | Some(HostSource::Setting(_)))
    );
    let system = Target { namespace: "kube-system".to_owned(), ..snapshot.target.clone() };
    let servers =
        system.kubectl(&["get", "pods", "--selector", "k8s-app=kube-dns", "--output", "wide"]);
    finding
        .possible_causes(may_be_wrong.then_some("the name is wrong"))
        .possible_causes(["the DNS server is down", "a NetworkPolicy blocks port 53"])
        .fix(
            Fix::inspect(snapshot.kubectl(&["get", "networkpolicies"])).then(Fix::inspect(servers)),
        )
        .caution("the brokers will recover on their own once DNS works again")
}
