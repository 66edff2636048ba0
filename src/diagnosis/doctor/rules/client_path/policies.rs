//! The rule for network policies that keep clients from the brokers.

use std::collections::BTreeMap;

use super::routes::{self, Route, cutting_off};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{ClientEffect, Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::objects::Metadata;
use crate::kube::objects::network_policy::{Direction, NetworkPolicy};
use crate::kube::target::Target;
use crate::live::applications::Source;
use crate::live::client_path::RunningPod;
use crate::system::timestamp::Timestamp;
use crate::text::printable::one_line;

/// Any pod can name the Service, so that alone doesn't make it a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Stranger,
    /// It runs in the release's namespace.
    Neighbor,
    /// A broker reports that another pod of its workload has logged in.
    Client,
}

impl Standing {
    fn of(snapshot: &Snapshot, pod: &RunningPod) -> Self {
        let addresses = &snapshot.applications.addresses;
        let mut sources = routes::remote_clients(snapshot).map(|id| addresses.source(&id.address));

        if sources.any(|it| matches!(it, Source::Pod { workload, .. } if *workload == pod.workload))
        {
            Self::Client
        } else if pod.metadata.namespace == snapshot.target.namespace {
            Self::Neighbor
        } else {
            Self::Stranger
        }
    }
}

/// Symptom: connections time out, and the brokers log nothing.
/// Cause: a NetworkPolicy applies to the brokers or the client, and no rule allows the connection.
/// Source: Kubernetes documentation, Network Policies.
pub(crate) fn blocking(snapshot: &Snapshot) -> Vec<Finding> {
    let services = routes::services(snapshot);
    let routes = routes::all(snapshot, &services);
    if snapshot.client_path.policies.is_empty() || is_unenforced(snapshot, &routes) {
        return Vec::new();
    }

    // Several Services may lead to the same listener.
    let mut by_listener: BTreeMap<u16, (&Route<'_>, Vec<&RunningPod>)> = BTreeMap::new();
    for route in &routes {
        by_listener
            .entry(route.target)
            .or_insert((route, Vec::new()))
            .1
            .extend(route.users(snapshot));
    }

    let mut findings = Vec::new();
    for (route, users) in by_listener.values() {
        let against_users = [Direction::Ingress, Direction::Egress]
            .map(|direction| against_users(snapshot, route, users, direction));
        let is_stranger = |pod| Standing::of(snapshot, pod) == Standing::Stranger;
        if users.iter().all(|pod| is_stranger(pod) && route.keeps_out(pod)) {
            findings.extend(without_known_users(snapshot, route, &routes));
        }
        findings.extend(against_users.into_iter().flatten());
    }
    findings
}

/// Some network plugins ignore policies, as a connection that they forbid shows. An open one
/// doesn't, because it may be older than the policy.
fn is_unenforced(snapshot: &Snapshot, routes: &[Route<'_>]) -> bool {
    let is_locked_out = |pod: &&RunningPod| routes.iter().all(|route| route.keeps_out(pod));
    routes::clients(snapshot).filter(is_locked_out).any(|pod| has_passed_policies(snapshot, pod))
}

/// Whether a broker has logged the pod's address since the newest policy that could affect it.
fn has_passed_policies(snapshot: &Snapshot, pod: &RunningPod) -> bool {
    let namespaces = [&pod.metadata.namespace, &snapshot.target.namespace];
    let policies = snapshot.client_path.policies.iter().map(|policy| &policy.metadata);
    let nearby = policies.filter(|policy| namespaces.contains(&&policy.namespace));
    let newest = nearby.filter_map(|policy| Timestamp::read(&policy.creation_timestamp)).max();
    routes::is_logged_since(snapshot, pod, newest)
}

fn against_users(
    snapshot: &Snapshot,
    route: &Route<'_>,
    users: &[&RunningPod],
    direction: Direction,
) -> Option<Finding> {
    let Route { access, target: port, .. } = *route;
    let mut blocked = users.to_vec();
    blocked.retain(|pod| access.forbidding(port, &pod.metadata, direction).is_some());
    // A pod that's connected may have another listener's address in a variable that it never uses.
    blocked
        .retain(|pod| !routes::is_connected(snapshot, pod) && !has_passed_policies(snapshot, pod));

    let standing = blocked.iter().map(|pod| Standing::of(snapshot, pod)).max()?;
    blocked.retain(|pod| Standing::of(snapshot, pod) == standing);

    let first = blocked.first()?;
    let policy = access.forbidding(port, &first.metadata, direction)?;
    let name = &policy.metadata.name;
    let application = one_line(&first.workload.to_string());

    let (verb, admitted) = match direction {
        Direction::Ingress => ("connect to", Some(access.describe_admitted(port))),
        Direction::Egress => ("connect out to the brokers'", None),
    };
    let title = format!("NetworkPolicy {name} doesn't let {application} {verb} port {port}");
    let finding =
        Finding::info(ErrorCode::NoConnection, title).subjects([name]).evidence_lines(admitted);

    let finding = if standing == Standing::Client {
        finding.evidence("its other pods have logged in").fix(allow(
            snapshot,
            policy,
            &application,
            port,
        ))
    } else {
        let Metadata { name, namespace, .. } = &first.metadata;
        let target = Target { namespace: namespace.clone(), ..snapshot.target.clone() };
        finding
            .evidence("no broker knows it as a client, so the policy may be meant to keep it out")
            .fix(Fix::inspect(target.kubectl(&["describe", "pod", name])))
    };
    Some(match standing {
        Standing::Stranger => finding,
        Standing::Neighbor | Standing::Client => cutting_off(finding.warning_if(true), &blocked),
    })
}

/// Most policies restrict access on purpose, so this needs a port that nobody at all may use, or
/// brokers that nobody is connected to.
fn without_known_users(
    snapshot: &Snapshot,
    route: &Route<'_>,
    routes: &[Route<'_>],
) -> Option<Finding> {
    let Route { access, target: port, .. } = *route;
    let policy = access.restricting(port)?;
    let name = &policy.metadata.name;

    let is_closed =
        |it: &Route<'_>| it.access.admitted(it.target).is_some_and(|all| all.is_empty());
    let is_idle = route.is_amqp() && routes::is_idle(snapshot);
    let title = if is_closed(route) {
        format!(
            "NetworkPolicy {name} lets nobody connect to port {port} ({})",
            one_line(route.protocol)
        )
    } else if is_idle && !snapshot.profile.restricts_clients() {
        format!("no client is connected, and NetworkPolicy {name} restricts port {port}")
    } else {
        return None;
    };

    let mut finding = Finding::info(ErrorCode::NoConnection, title)
        .subjects([name])
        .evidence_lines((!is_closed(route)).then(|| access.describe_admitted(port)))
        .fix(allow(snapshot, policy, "your clients", port))
        .caution("only let in applications that you recognize");

    // A policy may close the plain port to make clients use TLS.
    if is_idle && routes.iter().filter(|it| it.is_amqp()).all(is_closed) {
        finding.mark_failing(ClientEffect::Unreachable, []);
    }
    Some(finding)
}

fn allow(snapshot: &Snapshot, policy: &NetworkPolicy, whom: &str, port: u16) -> Fix {
    let Metadata { name, namespace, .. } = &policy.metadata;
    let target = Target { namespace: namespace.clone(), ..snapshot.target.clone() };

    Fix::in_place(target.kubectl(&["edit", &format!("networkpolicy/{name}")]))
        .note(format!("in the editor, allow port {port} for {whom}, unless you can give them labels that it already allows"))
        .note("make the same change where the policy is defined")
}
