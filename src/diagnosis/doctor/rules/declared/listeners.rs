//! Compares each Service port and probe with the listener behind it.
//!
//! Source: RabbitMQ documentation, Networking, "Port Access"; Management Plugin, "Path Prefix".

use std::fmt;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::json;

use crate::chart::ChartRef;
use crate::diagnosis::doctor::fixes;
use crate::diagnosis::doctor::rules::client_path::routes::{self, cutting_off};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::symptoms::probe_failure::ProbeKind;
use crate::error::code::ErrorCode;
use crate::kube::objects::container::Probe;
use crate::kube::objects::{Service, ServicePort};
use crate::live::state::PodState;
use crate::rabbitmq::protocols::{CLUSTERING_PORTS, MANAGEMENT, Protocol};
use crate::rabbitmq::setup::{Listener, Listeners};
use crate::system::pattern::pattern;
use crate::text::printable::one_line;

/// What a Service port or probe expects to find in the pod. `None` accepts anything.
#[derive(Default)]
struct Expected {
    /// A number, or the name of a container port.
    port: String,
    plugin: Option<&'static str>,
    tls: Option<bool>,
    /// The path of an HTTP request.
    path: Option<String>,
    /// The connection comes from a command in the container.
    is_local: bool,
}

impl Expected {
    fn by_probe(probe: &Probe) -> Option<Self> {
        static LOCAL_URL: LazyLock<Regex> = LazyLock::new(|| {
            pattern(
                r"(?<tls>https://([!-~]*@)?)?(localhost|127\.0\.0\.1):(?<port>[0-9]+)(?<path>/[!-~]*)",
            )
        });

        if probe.has_host() {
            return None;
        }
        if let Some(port) = probe.port() {
            let path = probe.path().map(str::to_owned);
            let tls = path.is_some().then(|| probe.uses_tls());
            return Some(Self { port: port.to_owned(), tls, path, ..Self::default() });
        }

        let command = probe.command();
        let url = LOCAL_URL.captures(&command)?;
        Some(Self {
            port: url["port"].to_owned(),
            plugin: None,
            tls: Some(url.name("tls").is_some()),
            path: Some(url["path"].to_owned()),
            is_local: true,
        })
    }
}

/// Displays as a clause about the port.
enum Mismatch {
    UnknownName,
    Closed,
    Loopback,
    Protocol(Protocol),
    Tls { is_required: bool },
    PathPrefix(String),
    NotTcp,
    MeshExpectsHttp,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownName => f.write_str("the container has no port with that name"),
            Self::Closed => f.write_str("the broker doesn't listen there"),
            Self::Loopback => f.write_str("that listener is bound to localhost"),
            Self::Protocol(protocol) => write!(f, "that listener speaks {}", protocol.name),
            Self::Tls { is_required: true } => f.write_str("that listener requires TLS"),
            Self::Tls { is_required: false } => f.write_str("that listener doesn't use TLS"),
            Self::NotTcp => f.write_str("it isn't a TCP port"),
            Self::MeshExpectsHttp => {
                f.write_str("its name or `appProtocol` makes Istio expect HTTP")
            }
            Self::PathPrefix(prefix) => {
                write!(f, "`management.path_prefix` moves the API to {}/api", one_line(prefix))
            }
        }
    }
}

/// What a broker's pod offers.
struct Actual<'a> {
    broker: &'a BrokerSnapshot,
    listeners: &'a Listeners,
    loopback_ports: &'a [u16],
}

impl<'a> Actual<'a> {
    fn all(snapshot: &'a Snapshot) -> impl Iterator<Item = Self> {
        snapshot.in_service().filter_map(|(broker, status)| {
            let loopback_ports = &status.serving.as_ref()?.loopback_ports;
            Some(Self { broker, listeners: status.listeners.as_ref()?, loopback_ports })
        })
    }

    fn compare(&self, expected: &Expected) -> Option<Mismatch> {
        if self.broker.pod.object.spec.has_sidecar_on(&expected.port, &self.broker.container.name) {
            return None;
        }

        let Some(port) = self.number(&expected.port) else { return Some(Mismatch::UnknownName) };
        let Some(listener) = self.listeners.open.iter().find(|open| open.port == port) else {
            // epmd is a separate process, and Istio redirects probes to a port it doesn't declare.
            let is_elsewhere = CLUSTERING_PORTS.contains(&port)
                || expected.path.as_ref().is_some_and(|path| path.starts_with("/app-health/"));
            return (!is_elsewhere).then_some(Mismatch::Closed);
        };
        if !expected.is_local && !self.has_sidecar() && self.loopback_ports.contains(&port) {
            return Some(Mismatch::Loopback);
        }

        let protocol = Protocol::of(listener)?;
        if expected.plugin.is_some_and(|plugin| plugin != protocol.plugin)
            || (expected.path.is_some() && !protocol.is_http())
        {
            return Some(Mismatch::Protocol(protocol));
        }
        if expected.tls.is_some_and(|tls| tls != protocol.uses_tls()) {
            return Some(Mismatch::Tls { is_required: protocol.uses_tls() });
        }

        let path = expected.path.as_ref()?;
        let prefix = format!("/{}", self.listeners.path_prefix.trim_matches('/'));
        let has_moved = path.starts_with("/api/") && !path.starts_with(&prefix);
        (protocol.plugin == MANAGEMENT && has_moved).then_some(Mismatch::PathPrefix(prefix))
    }

    fn number(&self, port: &str) -> Option<u16> {
        self.broker.container.resolve_port(port).parse().ok()
    }

    /// Finds a Service port that can't carry its protocol, although the listener is right.
    ///
    /// Source: Istio documentation, Protocol Selection.
    fn wrong_transport(&self, port: &ServicePort, intended: Protocol) -> Option<Mismatch> {
        if port.protocol.as_ref().is_some_and(|protocol| protocol != "TCP") {
            return Some(Mismatch::NotTcp);
        }

        let mut containers = self.broker.pod.object.spec.long_running_containers();
        let declared = port.app_protocol.as_deref().or(port.name.split('-').next());
        let is_mistaken = matches!(declared, Some("http" | "http2" | "grpc"))
            && !intended.is_http()
            && containers.any(|container| container.name == "istio-proxy");
        is_mistaken.then_some(Mismatch::MeshExpectsHttp)
    }

    /// A sidecar may listen on ports that it doesn't declare.
    fn has_sidecar(&self) -> bool {
        self.broker.pod.object.spec.long_running_containers().count() > 1
    }

    /// Describes each probe that can't pass.
    fn broken_probes(&self) -> Vec<(ProbeKind, String)> {
        let broker = self.broker;
        let has_failed = broker.probe_failure.is_some()
            || (broker.pod.state != PodState::Ready && broker.warning.is_some());

        let describe = |kind: ProbeKind| {
            let expected = Expected::by_probe(kind.of(&broker.container)?)?;
            let mismatch = self.compare(&expected)?;

            // A script may have a fallback, and a sidecar may answer in the broker's place.
            let is_certain = !expected.is_local && !self.has_sidecar();
            let line = format!("the {kind} uses port {}, but {mismatch}", one_line(&expected.port));
            (is_certain || has_failed).then_some((kind, line))
        };

        // A ready pod has passed the other two.
        let kinds: &[ProbeKind] = match broker.pod.state {
            PodState::Ready => &[ProbeKind::Liveness],
            _ => &[ProbeKind::Startup, ProbeKind::Liveness, ProbeKind::Readiness],
        };
        kinds.iter().copied().filter_map(describe).collect()
    }

    fn summary(&self) -> String {
        let describe = |Listener { port, protocol }: &Listener| match protocol {
            Some(protocol) => format!("{port} ({})", one_line(protocol)),
            None => port.to_string(),
        };
        let ports: Vec<String> = self.listeners.open.iter().map(describe).collect();
        format!("{} listens on {}", self.broker.name(), ports.join(", "))
    }
}

/// Symptom: a working broker never becomes ready, or restarts at regular intervals.
/// Cause: a probe expects a listener that the broker doesn't have.
pub(crate) fn behind_probes(snapshot: &Snapshot) -> Option<Finding> {
    let affected: Vec<Actual<'_>> =
        Actual::all(snapshot).filter(|pod| !pod.broken_probes().is_empty()).collect();
    let worst = affected.iter().max_by_key(|pod| pod.broken_probes().len())?;
    // Clients can't reach such a broker either, so the listener has to change, not the probe.
    if snapshot.problems.iter().any(|problem| problem.code == ErrorCode::Loopback) {
        return None;
    }

    let (kinds, mut lines): (Vec<_>, Vec<_>) = worst.broken_probes().into_iter().unzip();
    let finding = Finding::error(ErrorCode::PortMismatch, lines.remove(0))
        .subjects(affected.iter().map(|pod| pod.broker.name()))
        .evidence_lines(lines)
        .evidence(worst.summary())
        .evidence_lines(worst.broker.warning.iter().map(|event| format!("Kubernetes: {event}")))
        .fix(fixes::probes::check_port(snapshot, worst.broker, &kinds));
    Some(finding)
}

/// Whether [`behind_probes`] explains why this probe fails. All pods have the same probes.
pub(crate) fn explains_probe(snapshot: &Snapshot, probe: ProbeKind) -> bool {
    Actual::all(snapshot).flat_map(|pod| pod.broken_probes()).any(|(kind, _)| kind == probe)
}

/// Symptom: the pods are ready, but connections to one Service port fail.
/// Cause: the plugin isn't enabled, or the port leads to the wrong listener.
pub(crate) fn behind_services(snapshot: &Snapshot) -> Vec<Finding> {
    let is_explained = snapshot
        .problems
        .iter()
        .any(|problem| matches!(problem.code, ErrorCode::NoEndpoints | ErrorCode::Loopback));
    if is_explained || snapshot.is_changing() {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for service in routes::services(snapshot) {
        for port in &service.spec.ports {
            let mut pods = Actual::all(snapshot)
                .filter(|pod| service.selects(&pod.broker.pod.object.metadata));
            findings.extend(pods.find_map(|pod| service_port(snapshot, &service, port, &pod)));
        }
    }
    findings.dedup();
    findings
}

fn service_port(
    snapshot: &Snapshot,
    service: &Service,
    port: &ServicePort,
    pod: &Actual<'_>,
) -> Option<Finding> {
    let target = port.target();
    let intended = Protocol::usually_on(&port.port.to_string())
        .or_else(|| Protocol::usually_on(pod.broker.container.resolve_port(&target)));
    let may_terminate_tls = service.service_type() == "LoadBalancer" || pod.has_sidecar();
    let expected = Expected {
        port: target.clone(),
        plugin: intended.map(|protocol| protocol.plugin),
        tls: if may_terminate_tls { None } else { intended.map(Protocol::uses_tls) },
        ..Expected::default()
    };
    let mismatch = pod.compare(&expected).or_else(|| pod.wrong_transport(port, intended?))?;

    // Clients may speak whatever the listener does, even if that's unusual for the port.
    let mut users = routes::users(snapshot, service, port.port);
    if matches!(mismatch, Mismatch::Tls { .. } | Mismatch::Protocol(_)) {
        users.retain(|user| !routes::has_connected(snapshot, user));
    }

    let name = &service.metadata.name;
    let title = format!(
        "port {} of Service {name} leads to port {}, but {mismatch}",
        port.port,
        one_line(&target)
    );
    let finding =
        Finding::info(ErrorCode::PortMismatch, title).subjects([name]).evidence(pod.summary());
    let finding = cutting_off(finding, &users);

    if matches!(mismatch, Mismatch::NotTcp | Mismatch::MeshExpectsHttp) {
        let index = service.spec.ports.iter().position(|it| std::ptr::eq(it, port))?;
        let set = |field, value| json!({"op": "add", "path": format!("/spec/ports/{index}/{field}"), "value": value});
        let patch = json!([set("protocol", "TCP"), set("appProtocol", "tcp")]);
        return Some(
            finding.warning_if(true).fix(fixes::patch_service(snapshot, service, "json", &patch)),
        );
    }

    // If the right listener exists and no port leads to it, this is more than a leftover.
    let unreached = pod.listeners.open.iter().find(|listener| {
        let reaches = |port: &ServicePort| pod.number(&port.target()) == Some(listener.port);
        intended.is_some()
            && Protocol::of(listener) == intended
            && !pod.loopback_ports.contains(&listener.port)
            && !service.spec.ports.iter().any(reaches)
    });

    // A Service may serve TLS on the plain port on purpose.
    let would_drop_tls = matches!(mismatch, Mismatch::Tls { is_required: true });
    if let Some(listener) = unreached
        && !would_drop_tls
    {
        let patch = json!({"spec": {"ports": [{"port": port.port, "targetPort": listener.port}]}});
        let fix = fixes::patch_service(snapshot, service, "strategic", &patch);
        return Some(finding.warning_if(!pod.has_sidecar()).fix(fix));
    }

    // Charts publish some ports whether or not the feature behind them is turned on.
    let is_chart_default = CLUSTERING_PORTS.contains(&port.port)
        || (matches!(snapshot.profile.chart, ChartRef::Builtin)
            && *name != snapshot.names.external_service);
    if is_chart_default && users.is_empty() {
        return None;
    }

    let running = pod.broker.status()?.applications.as_ref()?;
    let mut finding = match intended {
        Some(Protocol { plugin, .. }) if !running.iter().any(|name| name == plugin) => {
            fixes::plugins::provide(snapshot, pod.broker, plugin, finding)
        }
        _ => finding.fix(fixes::by_hand(snapshot, "configure a listener that matches it", None)),
    };

    if users.is_empty() && matches!(mismatch, Mismatch::Closed) {
        let patch = json!({"spec": {"ports": [{"port": port.port, "$patch": "delete"}]}});
        let removal = fixes::patch_service(snapshot, service, "strategic", &patch);
        finding.fix = finding.fix.or(removal.note("removes the port, if no client needs it"));
    }
    Some(finding)
}
