//! Rules for name resolution. A broker that can't resolve its peers waits as if they were down.

use super::variables;
use crate::chart::settings::Place;
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot, boot_failure};
use crate::diagnosis::finding::{Finding, Risk};
use crate::error::code::ErrorCode;
use crate::live::state::BrokerPod;
use crate::system::dns_names::is_dns_name;

/// Symptom: a starting broker finds no peers and waits as if they were all down. Running brokers
/// aren't affected.
/// Cause: the headless Service was deleted, or doesn't select the release's pods.
/// Source: Kubernetes documentation, `StatefulSet`, "Stable Network ID"; Service, "Headless
/// Services".
pub(super) fn no_headless_service(snapshot: &Snapshot) -> Option<Finding> {
    // A single broker with a short node name doesn't need one.
    let is_alone = snapshot.profile.unmanaged().is_some() && snapshot.brokers.len() == 1;
    if snapshot.cluster.stateful_set.is_none() || is_alone {
        return None;
    }

    let is_missing = snapshot.headless.is_none();
    let (problem, evidence) = if is_missing {
        ("is missing", None)
    } else {
        ("selects none of the pods", Some(useless_selector(snapshot)?))
    };

    let title = format!("the headless Service {problem}, so the brokers cannot find each other");
    let finding = Finding::error(ErrorCode::Dns, title)
        .warning_if(snapshot.all_brokers_running())
        .subjects(snapshot.not_running().map(BrokerSnapshot::name))
        .evidence_lines(evidence)
        .fix(fixes::reapply(snapshot));
    Some(finding)
}

/// Returns the headless Service's selector if it matches no pods. A Service without a selector is
/// ignored, because something else manages its endpoints.
fn useless_selector(snapshot: &Snapshot) -> Option<String> {
    let service = snapshot.headless.as_ref()?;
    let selector = &service.spec.selector;
    let pods: Vec<&BrokerPod> =
        snapshot.brokers.iter().map(|broker| &broker.pod).filter(|pod| pod.exists()).collect();
    let selects_a_pod = pods.iter().any(|pod| service.selects(&pod.object.metadata));
    if selector.is_empty() || pods.is_empty() || selects_a_pod {
        return None;
    }

    let labels: Vec<String> =
        selector.iter().map(|(key, value)| format!("{key}={value}")).collect();
    Some(format!("selector: {}", labels.join(", ")))
}

/// Whether another rule knows why the brokers' hostnames don't resolve.
pub(super) fn explains_node_names(snapshot: &Snapshot) -> bool {
    no_headless_service(snapshot).is_some()
        || wrong_domain(snapshot).is_some()
        || variables::unexpanded(snapshot).is_some()
}

/// Symptom: every start fails immediately with `epmd error for host …: nxdomain`, or the start gate
/// finds the broker's data under another name.
/// Cause: the DNS domain in the brokers' names isn't the cluster's.
/// Source: Kubernetes documentation, DNS for Services and Pods; seen with RabbitMQ 4.3.6.
pub(super) fn wrong_domain(snapshot: &Snapshot) -> Option<Finding> {
    // A wrong guess would rename brokers that have data, so the domain has to be known.
    let actual = cluster_domain(snapshot)?;
    let (event, assumed) = snapshot.brokers.iter().find_map(|broker| {
        let (event, name) = rejected_name(broker)?;
        let assumed = name.split_once(".svc.")?.1.to_owned();
        (assumed != actual).then_some((event, assumed))
    })?;

    let risk = if snapshot.cluster.secret_annotations.booted.is_none() {
        Risk::loss("the change renames the brokers, which is safe if none has ever booted")
    } else {
        Risk::loss(format!(
            "the brokers will only find data that they wrote with `{actual}` in their names"
        ))
    };
    let title = format!("the brokers' names end in {assumed}, but the cluster domain is {actual}");
    let finding = Finding::error(ErrorCode::Dns, title)
        .subjects(snapshot.not_running().map(BrokerSnapshot::name))
        .evidence(format!("log: {event}"))
        .evidence(format!("pod search domain: svc.{actual}"))
        .fix(fixes::apply(snapshot, &[Change::field(Place::ClusterDomain, &[], actual)]))
        .with_risk(risk);
    Some(finding)
}

/// Returns the log event that blames a broker's name for a failed start, and that name.
fn rejected_name(broker: &BrokerSnapshot) -> Option<(String, String)> {
    if let Some(event) = boot_failure::stopped_broker_event(broker, Name::UnresolvedHost) {
        let captures = Name::UnresolvedHost.pattern().captures(&event)?;
        let host = captures.name("host")?.as_str().to_owned();
        return Some((event, host));
    }

    // If the volume has data, the gate stops the broker before it can try to resolve its name.
    let event = boot_failure::stopped_broker_event(broker, Name::OtherDatabase)?;
    Some((event, broker.container.variable("RABBITMQ_NODENAME")?.to_owned()))
}

/// Infers the cluster domain from a pod's search domains. A crash-looping container can rarely be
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
