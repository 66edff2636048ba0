//! Rules for name resolution. A broker that finds no address for its peers waits as if they were
//! down.

use super::variables;
use crate::chart::settings::Place;
use crate::diagnosis::boot_failure;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::fix::{self, Change};
use crate::diagnosis::lint::publishing;
use crate::diagnosis::snapshot::{BrokerSnapshot, Snapshot};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::state::{BrokerPod, PodState};
use crate::system::units::is_dns_name;
use crate::text::mqctl;

/// Seconds until a new address must be known. The Service names a pod at once, but DNS servers
/// cache answers for 30 s.
const DNS_DELAY: i64 = 60;

/// Symptom: a broker that starts finds no peer, and waits as if all were down. Brokers that run are
/// not affected.
/// Cause: the headless Service was deleted, or does not select the pods of the release.
/// Source: Kubernetes documentation, `StatefulSet`, "Stable Network ID"; Service, "Headless
/// Services".
pub(super) fn no_headless_service(snapshot: &Snapshot) -> Option<Finding> {
    // A single broker with a short node name needs none.
    let is_alone = snapshot.profile.unmanaged().is_some() && snapshot.brokers.len() == 1;
    if snapshot.set.is_null() || is_alone {
        return None;
    }

    let is_missing = snapshot.headless.is_null();
    let (problem, evidence) = if is_missing {
        ("is missing", None)
    } else {
        ("selects none of its pods", Some(useless_selector(snapshot)?))
    };

    let fix = match snapshot.cluster.release.get() {
        _ if fix::is_scaled_up(snapshot) => fix::reapply(snapshot),
        // A rollback to the current revision creates missing objects and changes nothing else.
        Some(release) if is_missing => {
            let name = snapshot.profile.release.as_str();
            snapshot.target.helm(&["rollback", name, release.revision.as_str()]).into()
        }
        // With server-side apply, Helm keeps fields that others have set. `mqctl upgrade` reclaims
        // them first.
        _ => mqctl!["upgrade", snapshot.profile.name].into(),
    };

    let title = format!("the headless Service {problem}: the brokers cannot find each other");
    let finding = Finding::error(ErrorCode::Dns, title)
        .warning_if(snapshot.all_brokers_run())
        .subjects(snapshot.not_running().map(BrokerSnapshot::name))
        .evidence_lines(evidence)
        .fix(fix);
    Some(finding)
}

/// Returns the selector of the headless Service if it selects no pod. A Service without a selector
/// is ignored, because something else sets its addresses.
fn useless_selector(snapshot: &Snapshot) -> Option<String> {
    let selector = snapshot.headless["spec"]["selector"].as_object()?;
    let pods: Vec<&BrokerPod> =
        snapshot.brokers.iter().map(|broker| &broker.pod).filter(|pod| pod.exists()).collect();
    let selects_a_pod = pods.iter().any(|pod| {
        selector.iter().all(|(key, value)| pod.object.metadata.label(key) == value.as_str())
    });
    if selector.is_empty() || pods.is_empty() || selects_a_pod {
        return None;
    }

    let labels: Vec<String> = selector
        .iter()
        .map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()))
        .collect();
    Some(format!("its selector: {}", labels.join(", ")))
}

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
            let pod = broker.name();
            pods.push(pod);
            evidence.push(format!("{pod} finds no address for {peer}, whose pod has {address}"));
        }
    }
    if pods.is_empty() {
        return None;
    }

    let dns = Target { namespace: "kube-system".to_owned(), ..snapshot.target.clone() };
    let title = format!("{} cannot resolve the host names of other brokers", pods.join(", "));
    let finding = Finding::error(ErrorCode::Dns, title)
        .subjects(pods)
        .evidence_lines(evidence)
        .fix(dns.kubectl(&["get", "pods", "--selector", "k8s-app=kube-dns", "--output", "wide"]))
        .risk("none: the brokers continue by themselves when DNS works again");
    Some(finding)
}

/// Returns a peer that has had an address for a while, but whose name this broker cannot resolve,
/// and its address.
fn unresolved_peer<'a>(
    snapshot: &'a Snapshot,
    broker: &BrokerSnapshot,
) -> Option<(&'a str, &'a str)> {
    if broker.runs() || broker.runs_for(snapshot) <= DNS_DELAY {
        return None;
    }

    snapshot.brokers.iter().filter(|peer| peer.name() != broker.name()).find_map(|peer| {
        let address = peer.pod.object.status.ip.as_deref()?;
        let is_published = peer.pod.state == PodState::Ready || !hides_waiting_pods(snapshot);
        let should_resolve = is_published && peer.runs_for(snapshot) > DNS_DELAY;

        let host = format!("{}.", peer.name());
        let is_unresolved =
            broker.probe.unresolved_peers.iter().any(|name| name.starts_with(&host));
        (should_resolve && is_unresolved).then_some((peer.name(), address))
    })
}

/// Symptom: each start ends at once with `epmd error for host …: nxdomain`.
/// Cause: the names of the brokers contain another DNS domain than the cluster has.
/// Source: Kubernetes documentation, DNS for Services and Pods; seen with RabbitMQ 4.3.6.
pub(super) fn wrong_domain(snapshot: &Snapshot) -> Option<Finding> {
    // A wrong guess would rename brokers that have data, so the domain has to be known.
    let actual = cluster_domain(snapshot)?;
    let (event, assumed) = snapshot.brokers.iter().find_map(|broker| {
        let event = boot_failure::event_of_stopped_broker(broker, Name::UnresolvedHost.pattern())?;
        let host = Name::UnresolvedHost.pattern().captures(&event)?.name("host")?.as_str();
        let assumed = host.split_once(".svc.")?.1.to_owned();
        (assumed != actual).then_some((event, assumed))
    })?;

    let risk = if snapshot.cluster.secret_annotations.booted.is_none() {
        "none if no broker has ever booted; the change renames the brokers".to_owned()
    } else {
        format!("the brokers find only data that they wrote with `{actual}` in their names")
    };
    let title =
        format!("the brokers' names end with {assumed}, but the cluster's domain is {actual}");
    let finding = Finding::error(ErrorCode::Dns, title)
        .subjects(snapshot.not_running().map(BrokerSnapshot::name))
        .evidence(format!("log: {event}"))
        .evidence(format!("search domain of the pods: svc.{actual}"))
        .fix(fix::apply(snapshot, &[Change::field(Place::ClusterDomain, &[], actual)]))
        .risk(risk);
    Some(finding)
}

/// Reads the domain from the search domains of a pod. A container that keeps crashing can seldom be
/// probed, so the start gate leaves them in its termination message.
fn cluster_domain(snapshot: &Snapshot) -> Option<&str> {
    snapshot.brokers.iter().find_map(|broker| {
        let statuses = broker.pod.object.status.init_container_statuses.iter();
        let messages =
            statuses.filter_map(|status| Some(&status.state.terminated.as_ref()?.message));

        let lines = messages.chain([&broker.probe.search_domains]);
        let mut domains = lines.flat_map(|line| line.split_whitespace());
        let domain = domains.find_map(|domain| domain.strip_prefix("svc."))?.trim_end_matches('.');
        domain.split('.').all(is_dns_name).then_some(domain)
    })
}

/// Symptom: the log contains `epmd error for host …: nxdomain`.
/// Cause: the headless Service publishes only ready pods, or the cluster has another DNS domain. If
/// the cause is an outdated answer in a DNS cache, the problem ends within a few restarts.
/// Source: RabbitMQ documentation, Clustering Guide, "Hostname Resolution Requirements".
pub(super) fn unresolved_host(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let is_explained =
        wrong_domain(snapshot).is_some() || variables::unexpanded(snapshot).is_some();
    if broker.is_young(snapshot) || broker.pod.restarts == 1 || is_explained {
        return None;
    }

    let event = boot_failure::event_of_stopped_broker(broker, Name::UnresolvedHost.pattern())?;
    let host = Name::UnresolvedHost.pattern().captures(&event)?.name("host");
    let host = host.map_or("the host name of a peer", |host| host.as_str());

    let risk =
        "none; but change `clusterDomain` only if it is wrong, because that renames the brokers";
    let finding =
        Finding::error(ErrorCode::Dns, format!("{} cannot resolve {host}", broker.name()))
            .evidence(format!("log: {event}"))
            .risk(risk);

    Some(if hides_waiting_pods(snapshot) {
        let service = snapshot.headless["metadata"]["name"].as_str().unwrap_or_default();
        finding
            .evidence("the headless Service publishes only pods that are ready")
            .fix(snapshot.kubectl(&publishing(service)))
    } else {
        finding.fix(snapshot.kubectl(&["get", "services,endpointslices"]))
    })
}

fn hides_waiting_pods(snapshot: &Snapshot) -> bool {
    !snapshot.headless.is_null() && snapshot.headless["spec"]["publishNotReadyAddresses"] != true
}
