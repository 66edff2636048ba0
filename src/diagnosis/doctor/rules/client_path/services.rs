//! Rules for Services that don't bring clients to a broker.
//!
//! Source: Kubernetes documentation, Debug Services; Service Internal Traffic Policy.

use std::collections::BTreeSet;

use serde_json::json;

use super::routes::{self, cutting_off, has_connected, is_idle};
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{ClientEffect, Finding, Fix};
use crate::diagnosis::forecast::ports;
use crate::diagnosis::lookup::{Lookup, NameKind};
use crate::error::code::ErrorCode;
use crate::kube::objects::selector::Selector;
use crate::kube::objects::{Service, ServicePort};
use crate::live::client_path::RunningPod;
use crate::live::ownership;
use crate::rabbitmq::protocols::CORE;
use crate::text::plurals::named;
use crate::text::printable::one_line;

/// How many seconds a cloud may take to set up a load balancer.
const LOAD_BALANCER_SETUP: i64 = 300;

/// Symptom: the pods are ready, but some or all connections to a Service fail.
/// Cause: it also selects other pods, lacks a port or an address, or only routes within a node.
pub(crate) fn obstacles(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    for service in &routes::services(snapshot) {
        let found = [
            other_pods(snapshot, service),
            only_local(snapshot, service),
            no_address(snapshot, service),
        ];
        let found = found.into_iter().flatten().chain(missing_ports(snapshot, service));
        findings.extend(found.map(|finding| finding.about(&service.metadata.name)));
    }
    findings
}

/// Symptom: a plugin is running, but its clients can't connect.
/// Cause: most charts don't add a plugin's port to their Service.
pub(crate) fn unserved_plugins(snapshot: &Snapshot) -> Option<Finding> {
    let (broker, status) = snapshot.in_service().next().filter(|_| !snapshot.is_changing())?;
    let listeners = status.listeners.as_ref()?.for_clients();
    let loopback_ports = &status.serving.as_ref()?.loopback_ports;

    // Other rules cover AMQP, and the ports that a pod is known to use.
    let references = || routes::clients(snapshot).flat_map(|pod| &pod.references);
    let mut unreachable = routes::access(snapshot, broker).unreachable(&listeners, &[]);
    unreachable.retain(|it| {
        let is_for_clients =
            !it.is_incidental && it.protocol.plugin != CORE && !loopback_ports.contains(&it.port);
        it.lacks_service && is_for_clients && references().all(|used| used.port != it.port)
    });

    let mut lines = unreachable.iter().map(|it| {
        format!("clients can't reach port {} ({}): {}", it.port, it.protocol.name, ports::cause(it))
    });
    let remedy = format!("if they need to, {}", ports::remedy(&snapshot.profile, &unreachable));
    let finding = Finding::info(ErrorCode::PortMismatch, lines.next()?).evidence_lines(lines);
    let fix = match snapshot.profile.discovered {
        Some(_) => Fix::manual(remedy),
        None => fixes::by_hand(snapshot, &remedy, None),
    };
    Some(finding.fix(fix))
}

/// Symptom: connections to a second Service are refused.
/// Cause: its selector matches no pod. The health verdict covers the release's main Service.
pub(crate) fn without_pods(snapshot: &Snapshot) -> Vec<Finding> {
    let is_reported = |name: &str| snapshot.problems.iter().any(|problem| problem.is_about(name));
    let Some(broker) = snapshot.running().next() else { return Vec::new() };
    let pod = &broker.pod.object.metadata;

    let mut findings = Vec::new();
    for service in &snapshot.client_path.services {
        let name = &service.metadata.name;
        let selector = &service.spec.selector;

        // Another release may be stopped, and its Service is none of our business.
        let is_ours = selector.iter().any(|(key, value)| {
            pod.label(key) == Some(value) || *value == snapshot.names.stateful_set
        }) && service
            .metadata
            .annotation(ownership::RELEASE)
            .is_none_or(|it| it == snapshot.target.release);
        let mut pods = snapshot.client_path.pods.iter().map(|it| &it.metadata).chain([pod]);
        let has_pods = pods.any(|it| it.namespace == pod.namespace && service.selects(it));
        if !carries_amqp(service) || !is_ours || has_pods || is_reported(name) {
            continue;
        }

        let finding =
            Finding::info(ErrorCode::NoEndpoints, format!("Service {name} selects no pod"))
                .subjects([name])
                .evidence(format!("selector: {}", one_line(&Selector::of(selector).to_string())))
                .fix(
                    select_brokers(snapshot, service).note("only if it's meant for these brokers"),
                );
        findings.push(cutting_off(finding, &unconnected_users(snapshot, service)));
    }
    findings
}

fn carries_amqp(service: &Service) -> bool {
    service.spec.ports.iter().any(|it| matches!(it.port, 5671 | 5672))
}

fn unconnected_users<'a>(snapshot: &'a Snapshot, service: &Service) -> Vec<&'a RunningPod> {
    let ports = service.spec.ports.iter();
    let users = ports.flat_map(|port| routes::users(snapshot, service, port.port));
    users.filter(|pod| !has_connected(snapshot, pod)).collect()
}

fn other_pods(snapshot: &Snapshot, service: &Service) -> Option<Finding> {
    // During a migration, one Service may lead to both releases on purpose.
    if snapshot.cluster.migration().is_some() || !carries_amqp(service) {
        return None;
    }

    // A named target port only leads to pods that have a port with that name.
    let is_endpoint = |pod: &&RunningPod| {
        let mut targets = service.spec.ports.iter().map(ServicePort::target);
        pod.is_ready
            && pod.metadata.namespace == snapshot.target.namespace
            && service.selects(&pod.metadata)
            && targets.any(|it| it.parse::<u16>().is_ok() || pod.port_names.contains(&it))
    };
    let others: Vec<&RunningPod> = routes::clients(snapshot).filter(is_endpoint).collect();
    let first = others.first()?;

    let own_labels = Selector::of(&snapshot.cluster.stateful_set_spec()?.selector.match_labels);
    let other = one_line(&first.workload.to_string());
    let are_brokers =
        others.iter().any(|pod| pod.port_names.iter().any(|it| it.starts_with("amqp")));
    let fix = if are_brokers {
        Fix::manual(format!(
            "unless that's intended, drain the queues of {other} and then take it out of the Service"
        ))
    } else if others.iter().any(|pod| own_labels.matches(&pod.metadata)) {
        Fix::manual(format!("give the pods of {other} labels that the Service doesn't select"))
    } else {
        select_brokers(snapshot, service)
    };

    let name = &service.metadata.name;
    let pods: Vec<String> = others.iter().map(|pod| one_line(&pod.metadata.name)).collect();
    let title = format!("Service {name} sends some connections to pods that aren't these brokers");
    let mut finding = Finding::warning(ErrorCode::NoEndpoints, title)
        .evidence(format!("its selector also matches {}", named(&pods)))
        .fix(fix);

    let mut ports = service.spec.ports.iter();
    let has_users = ports.any(|port| !routes::users(snapshot, service, port.port).is_empty());
    if !are_brokers && (has_users || routes::remote_clients(snapshot).next().is_some()) {
        finding.mark_failing(ClientEffect::Unreachable, []);
    }
    Some(finding)
}

fn select_brokers(snapshot: &Snapshot, service: &Service) -> Fix {
    let labels = snapshot.cluster.stateful_set_spec().map(|spec| &spec.selector.match_labels);
    let patch = json!([{"op": "add", "path": "/spec/selector", "value": labels}]);
    fixes::patch_service(snapshot, service, "json", &patch)
}

fn only_local(snapshot: &Snapshot, service: &Service) -> Option<Finding> {
    if service.spec.internal_traffic_policy.as_deref() != Some("Local") {
        return None;
    }

    let mut users = unconnected_users(snapshot, service);
    users
        .retain(|pod| snapshot.running().all(|broker| broker.pod.node.as_ref() != Some(&pod.node)));

    let name = &service.metadata.name;
    let patch = json!({"spec": {"internalTrafficPolicy": "Cluster"}});
    let title = format!("Service {name} only works for clients on the same node as a broker");
    let finding = Finding::info(ErrorCode::NoConnection, title)
        .evidence("it has `internalTrafficPolicy: Local`")
        .fix(fixes::patch_service(snapshot, service, "strategic", &patch));
    Some(cutting_off(finding, &users))
}

fn no_address(snapshot: &Snapshot, service: &Service) -> Option<Finding> {
    let is_pending = service.service_type() == "LoadBalancer"
        && service.load_balancer_addresses().is_empty()
        && snapshot.age(&service.metadata.creation_timestamp) > Some(LOAD_BALANCER_SETUP);
    if !is_pending {
        return None;
    }

    let name = &service.metadata.name;
    let describe = Fix::inspect(snapshot.kubectl(&["describe", "service", name]));
    let title = format!("Service {name} has no external address, so only pods can use it");
    let finding = Finding::info(ErrorCode::NoConnection, title)
        .possible_causes([
            "the cluster has no load balancer controller",
            "the controller rejects the Service",
        ])
        .fix(describe.note("its events show the reason"));
    Some(finding.warning_if(is_idle(snapshot)))
}

fn missing_ports(snapshot: &Snapshot, service: &Service) -> Vec<Finding> {
    // Clients of a headless Service connect straight to a pod.
    if service.is_headless() {
        return Vec::new();
    }

    let name = &service.metadata.name;
    let references = routes::clients(snapshot).flat_map(|pod| &pod.references);

    // Behind a service mesh, any connection could be the one that disproves an assumed port.
    let is_idle = is_idle(snapshot);
    let references = references.filter(|it| it.service == *name && (is_idle || !it.is_assumed));
    let mut ports: BTreeSet<u16> = references.map(|it| it.port).collect();
    ports.retain(|port| service.spec.ports.iter().all(|declared| declared.port != *port));

    let offered: Vec<String> = service.spec.ports.iter().map(|it| it.port.to_string()).collect();

    let mut findings = Vec::new();
    for port in ports {
        let mut users = routes::users(snapshot, service, port);
        users.retain(|pod| !has_connected(snapshot, pod));
        if users.is_empty() {
            continue;
        }

        // Any pod can name any port, so that's no reason to expose one that's meant to be private.
        let mut brokers = snapshot.in_service();
        let lookup = brokers.find_map(|(it, _)| it.look_up(NameKind::Port, &port.to_string()));
        let is_for_clients = lookup.as_ref().is_some_and(Lookup::exists);
        let fix = if is_for_clients && service.service_type() == "ClusterIP" {
            let patch = json!({"spec": {"ports": [{"name": format!("tcp-{port}"), "port": port}]}});
            fixes::patch_service(snapshot, service, "strategic", &patch)
        } else {
            Fix::manual(
                "correct the application's port, or add that listener to the Service if it's safe to expose",
            )
        };
        let finding =
            Finding::warning(ErrorCode::PortMismatch, format!("Service {name} has no port {port}"))
                .evidence(format!("its ports are {}", offered.join(", ")))
                .evidence_lines(lookup.map(|it| it.to_string()))
                .fix(fix);
        findings.push(cutting_off(finding, &users));
    }
    findings
}

/// Symptom: clients outside the cluster work, but pods are disconnected during the handshake.
/// Cause: the brokers expect the PROXY protocol, which only a load balancer sends.
/// Source: RabbitMQ documentation, Networking, "Proxy Protocol".
pub(crate) fn bypassed_proxy(snapshot: &Snapshot) -> Option<Finding> {
    let services = routes::services(snapshot);
    let mut routes = routes::all(snapshot, &services);
    routes.retain(|route| route.is_amqp() && route.listeners.requires_proxy_protocol);

    // The proxy itself may be a pod. Its connections carry the addresses of its clients.
    let mut users: Vec<&RunningPod> =
        routes.iter().flat_map(|route| route.users(snapshot)).collect();
    users.retain(|pod| !has_connected(snapshot, pod) && !pod.workload.name.contains("proxy"));
    if routes.is_empty() || (users.is_empty() && !is_idle(snapshot)) {
        return None;
    }

    let turn_off = fixes::apply(snapshot, &[Change::configure("proxy_protocol", &false)]);
    let fix = Fix::manual("connect the clients through the load balancer")
        .or_risking(turn_off, "clients are refused if their load balancer still sends the header");
    let title = "the brokers require the PROXY protocol, so pods can't use the Service directly";
    Some(cutting_off(Finding::info(ErrorCode::NoConnection, title).fix(fix), &users))
}
