//! Rules for name resolution. A broker that finds no address for its peers waits as if they were down.

use std::sync::LazyLock;

use crate::cluster::Pod;
use crate::cluster::PodState;
use crate::doctor::failure;
use crate::doctor::finding::Finding;
use crate::doctor::snapshot::{BrokerSnapshot, Snapshot, names};
use crate::error::code::ErrorCode;
use crate::plan::lint::publishing;
use crate::tools::pattern::{LogPattern, log_pattern};
use crate::tools::target::Target;

static NO_NAME: LazyLock<LogPattern> =
    LazyLock::new(|| log_pattern(r"epmd error for host (?<host>[^:]+): (?<why>nxdomain|timeout|address)|no_epmd_port"));

/// Symptom: a broker that starts finds no peer, and waits as if all were down. Brokers that run are not affected.
/// Cause: the headless Service was deleted, or does not select the pods of the release.
/// Source: Kubernetes documentation, `StatefulSet`, "Stable Network ID"; Service, "Headless Services".
pub(super) fn no_headless_service(snapshot: &Snapshot) -> Option<Finding> {
    if snapshot.set.is_null() {
        return None;
    }
    // With server-side apply, Helm keeps fields that others have set. `mqctl upgrade` reclaims them first.
    let upgrade = format!("mqctl upgrade {}", snapshot.profile.name);
    let (problem, evidence, fix) = if snapshot.headless.is_null() {
        // A rollback to the current revision creates missing objects and changes nothing else.
        let rollback = |revision| snapshot.target.helm(&["rollback", snapshot.profile.release.as_str(), revision]);
        let revision = snapshot.cluster.release.as_ref().map(|release| release.revision.as_str());
        ("is missing", None, revision.map_or(upgrade, rollback))
    } else {
        ("selects none of its pods", Some(useless_selector(snapshot)?), upgrade)
    };
    let down: Vec<&BrokerSnapshot> = snapshot.brokers.iter().filter(|broker| !broker.runs()).collect();
    Some(
        Finding::error(ErrorCode::Dns, format!("the headless Service {problem}: the brokers cannot find each other"))
            .warning_if(down.is_empty())
            .subjects(names(&down))
            .evidence_lines(evidence)
            .fix(fix),
    )
}

/// Returns the selector of the headless Service if it selects no pod. A Service without a selector is ignored, because
/// something else sets its addresses.
fn useless_selector(snapshot: &Snapshot) -> Option<String> {
    let selector = snapshot.headless["spec"]["selector"].as_object().filter(|selector| !selector.is_empty())?;
    let pods: Vec<&Pod> = snapshot.brokers.iter().map(|broker| &broker.pod).filter(|pod| pod.exists()).collect();
    let is_selected = |pod: &&Pod| selector.iter().all(|(key, value)| pod.object.metadata.label(key) == value.as_str());
    if pods.is_empty() || pods.iter().any(is_selected) {
        return None;
    }
    let labels: Vec<String> =
        selector.iter().map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect();
    Some(format!("its selector: {}", labels.join(", ")))
}

/// Seconds until a new address must be known. The Service names a pod at once, but DNS servers cache answers for 30 s.
const DNS_DELAY: i64 = 60;

/// Symptom: a broker waits for peers that run, as if they were down.
/// Cause: its DNS server does not answer, or does not know the peers.
/// Source: RabbitMQ documentation, Clustering Guide, "Hostname Resolution Requirements".
pub(super) fn unresolved_peers(snapshot: &Snapshot) -> Option<Finding> {
    if snapshot.headless.is_null() || useless_selector(snapshot).is_some() {
        return None;
    }
    let mut pods = Vec::new();
    let mut evidence = Vec::new();
    for broker in &snapshot.brokers {
        if let Some((peer, address)) = unresolved_peer(snapshot, broker) {
            pods.push(broker.name());
            evidence.push(format!("{} finds no address for {peer}, whose pod has {address}", broker.name()));
        }
    }
    if pods.is_empty() {
        return None;
    }
    let dns = Target { namespace: "kube-system".to_owned(), ..snapshot.target.clone() };
    Some(
        Finding::error(ErrorCode::Dns, format!("{} cannot resolve the host names of other brokers", pods.join(", ")))
            .subjects(pods)
            .evidence_lines(evidence)
            .fix(dns.kubectl(&["get", "pods", "--selector", "k8s-app=kube-dns", "--output", "wide"]))
            .risk("none: the brokers continue by themselves when DNS works again"),
    )
}

/// Returns a peer that has had an address for a while, but whose name this broker cannot resolve, and its address.
fn unresolved_peer<'a>(snapshot: &'a Snapshot, broker: &BrokerSnapshot) -> Option<(&'a str, &'a str)> {
    if broker.runs() || broker.runs_for(snapshot) <= DNS_DELAY {
        return None;
    }
    snapshot.brokers.iter().filter(|peer| peer.name() != broker.name()).find_map(|peer| {
        let address = peer.pod.object.status.ip.as_deref()?;
        let is_published = peer.pod.state == PodState::Ready || hides_waiting_pods(snapshot).is_none();
        let host = format!("{}.", peer.name());
        let is_unresolved = broker.probe.unresolved_peers.iter().any(|name| name.starts_with(&host));
        let should_resolve = is_published && peer.runs_for(snapshot) > DNS_DELAY;
        (is_unresolved && should_resolve).then_some((peer.name(), address))
    })
}

/// Symptom: the log contains `epmd error for host …: nxdomain`.
/// Cause: the headless Service publishes only ready pods, or the cluster has another DNS domain. If the cause is an
/// outdated answer in a DNS cache, the problem ends within a few restarts.
/// Source: RabbitMQ documentation, Clustering Guide, "Hostname Resolution Requirements".
pub(super) fn unresolved_host(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    if broker.is_young(snapshot) || broker.pod.restarts == 1 {
        return None;
    }
    let event = failure::event_of_stopped_broker(broker, &NO_NAME)?;
    let host = NO_NAME.captures(&event)?.name("host").map_or("the host name of a peer", |host| host.as_str());
    let hides = hides_waiting_pods(snapshot);
    let fix = match hides {
        Some(_) => snapshot.kubectl(&publishing(snapshot.headless["metadata"]["name"].as_str().unwrap_or_default())),
        None => snapshot.kubectl(&["get", "services,endpointslices"]),
    };
    Some(
        Finding::error(ErrorCode::Dns, format!("{} cannot resolve {host}", broker.name()))
            .evidence(format!("log: {event}"))
            .evidence_lines(hides)
            .fix(fix)
            .risk("none; but do not change `clusterDomain` for existing volumes, because that renames the brokers"),
    )
}

fn hides_waiting_pods(snapshot: &Snapshot) -> Option<&'static str> {
    let hides = !snapshot.headless.is_null() && snapshot.headless["spec"]["publishNotReadyAddresses"] != true;
    hides.then_some("the headless Service publishes only pods that are ready")
}
