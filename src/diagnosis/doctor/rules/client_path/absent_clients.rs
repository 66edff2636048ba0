//! The rule for applications that never arrive, although nothing is in their way.

use super::routes::{self, has_connected, is_idle};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::text::printable::one_line;

/// Symptom: an application can't connect, and the brokers log nothing.
/// Cause: it fails before it gets that far. It may also just not need the brokers yet.
/// Source: Kubernetes documentation, Service, "Environment variables".
pub(crate) fn never_connected(snapshot: &Snapshot) -> Option<Finding> {
    if !is_idle(snapshot) || !snapshot.problems.is_empty() {
        return None;
    }

    let services = routes::services(snapshot);
    let routes = routes::all(snapshot, &services);
    let (route, pod) = routes.iter().filter(|route| route.is_amqp()).find_map(|route| {
        let mut users = route.users(snapshot).into_iter().filter(|pod| !route.keeps_out(pod));
        Some((route, users.find(|pod| !has_connected(snapshot, pod))?))
    })?;

    let service = &route.service.metadata;
    let prefix = service.name.to_uppercase().replace('-', "_");
    let [host, port] = ["HOST", "PORT"].map(|suffix| format!("{prefix}_{suffix}"));
    let may_get_service_link = pod.metadata.namespace == service.namespace
        && pod.variables.contains(&host)
        && !pod.variables.contains(&port);
    let service_link = format!(
        "it reads {port}, which Kubernetes sets to a `tcp://` URL because of the Service's name; \
         if so, set that variable to {}",
        route.port.port
    );

    let target = Target { namespace: pod.metadata.namespace.clone(), ..snapshot.target.clone() };
    let logs = target.kubectl(&["logs", &pod.metadata.name, "--tail", "20"]);
    let application = one_line(&pod.workload.to_string());
    let title = format!("{application} has the brokers' address, but they haven't seen it connect");
    let finding = Finding::info(ErrorCode::NoConnection, title)
        .possible_causes(may_get_service_link.then_some(service_link))
        .possible_causes(["it fails before it connects", "it only connects when it has work to do"])
        .fix(Fix::inspect(logs));
    Some(finding)
}
