//! Builds the external Service from the profile and compares it with the live one.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Difference, DriftInput, DriftKind, Remedy};
use crate::kube::objects::{self, Service};
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::live::state::external_service::{EXPOSURE_DIGEST, describe_port};
use crate::profile::exposure::{Exposure, ServiceType, SourceRange};
use crate::profile::{Profile, Release};
use crate::system::digest;
use crate::text::mqctl;
use crate::text::printable::one_line;

/// How long to wait for an external address by default. A load balancer usually gets one within
/// seconds, but some clouds take up to a minute.
pub const LIMIT: Duration = Duration::from_secs(120);

pub struct ExposeInput<'a> {
    pub release: &'a Release,
    pub state: &'a ClusterState,
    pub exposure: &'a Exposure,
    /// How long to wait for the external address.
    pub timeout: Duration,
    /// Leaves ports alone that `exposure` can't describe, such as a plugin's that someone added.
    pub keeps_other_ports: bool,
    /// The annotations to remove, whoever set them.
    pub removed_annotations: &'a [String],
}

impl<'a> ExposeInput<'a> {
    pub fn new(release: &'a Release, state: &'a ClusterState, exposure: &'a Exposure) -> Self {
        let timeout = LIMIT;
        Self {
            release,
            state,
            exposure,
            timeout,
            keeps_other_ports: false,
            removed_annotations: &[],
        }
    }

    /// The settings that the Service gets. A load balancer keeps its ranges unless it gets others,
    /// since none would let everyone in.
    pub(crate) fn effective(&self) -> Exposure {
        let live = self.state.external.as_ref().map(Exposure::of_service).unwrap_or_default();
        self.exposure.or_ranges_of(&live)
    }
}

impl Exposure {
    pub(crate) fn or_ranges_of(&self, other: &Self) -> Self {
        let lacks_ranges = self.kind == ServiceType::LoadBalancer && self.source_ranges.is_empty();
        let source = if lacks_ranges { other } else { self };
        Self { source_ranges: source.source_ranges.clone(), ..self.clone() }
    }

    /// The settings that would leave this Service as it is.
    pub(crate) fn of_service(live: &Service) -> Self {
        let ranges = live.spec.load_balancer_source_ranges.iter();
        Self {
            kind: live.service_type().parse().unwrap_or(ServiceType::LoadBalancer),
            ip: live.requested_ip(),
            ports: live.spec.ports.iter().filter_map(|it| describe_port(it).parse().ok()).collect(),
            source_ranges: ranges.filter_map(|range| range.trim().parse().ok()).collect(),
            annotations: applied_annotations(live),
            name: None,
        }
    }
}

/// The annotations that an apply removes by leaving them out. Other programs own the rest.
fn applied_annotations(live: &Service) -> BTreeMap<String, String> {
    let mut annotations = live.metadata.annotations.clone();
    annotations.retain(|key, _| {
        let field = annotation_field(key);
        key != EXPOSURE_DIGEST && live.metadata.managed_fields.may_be_as_deployed(&field)
    });
    annotations
}

fn annotation_field(key: &str) -> String {
    format!("/f:metadata/f:annotations/f:{}", key.replace('/', "~1"))
}

/// Reports an external Service that is missing or differs from the profile.
pub(super) fn external_service(input: &DriftInput<'_>) -> Option<Difference> {
    let name = &input.release.names.external_service;
    let changes = differences_from_profile(input.release, input.state)?;

    let message = if changes.is_empty() {
        format!("Service {name} is missing")
    } else {
        format!("the profile specifies Service {name} with {}", changes.join("; "))
    };
    let remedy = Remedy::Command(mqctl!["expose", input.profile().name].into());
    Some(Difference::new(DriftKind::Exposure, format!("Service/{name}"), message, remedy))
}

/// How mqctl's external Service differs from the profile. The list is empty if the Service is
/// missing. `None` means there's no drift: the Service matches, isn't in the profile, or belongs to
/// someone else.
pub(crate) fn differences_from_profile(
    release: &Release,
    state: &ClusterState,
) -> Option<Vec<String>> {
    let exposure = release.profile.expose.as_ref()?;
    let Some(live) = &state.external else {
        return state.external_owner.is_none().then(Vec::new);
    };
    if !live.is_managed_by_mqctl() {
        return None;
    }

    let input = ExposeInput::new(release, state, exposure);
    let changes = differences(live, &input, &manifest(&input));
    (!changes.is_empty()).then_some(changes)
}

/// Reports each Service, whether mqctl's or the chart's, that didn't get the address it requested.
pub(super) fn addresses(input: &DriftInput<'_>) -> Vec<Difference> {
    let services = input.state.external.iter().chain(&input.state.open_services);
    services.filter_map(|service| missing_address(service, &input.release.target)).collect()
}

/// Kubernetes accepts any `loadBalancerIP`. The load balancer may ignore it, for example if the
/// address is taken.
pub(crate) fn missing_address(service: &Service, target: &Target) -> Option<Difference> {
    let name = &service.metadata.name;
    let requested = service.unassigned_ip()?;
    let addresses = service.load_balancer_addresses();
    let assigned = (!addresses.is_empty()).then(|| addresses.join(" and "));

    let message = match &assigned {
        Some(other) => format!("Service {name} was assigned {other} instead of {requested}"),
        None => format!("Service {name} hasn't been assigned {requested} yet"),
    };
    let describe = target.kubectl(&["describe", "service", name]);

    Some(Difference {
        kind: DriftKind::Address,
        subject: format!("Service/{name}"),
        desired: Some(requested.to_owned()),
        actual: assigned,
        message,
        remedy: Remedy::Command(describe.comment("shows the load balancer's events")),
    })
}

pub(crate) fn ranges(ranges: &[SourceRange]) -> Vec<String> {
    ranges.iter().map(ToString::to_string).collect()
}

pub(crate) fn is_exposed(port: &str, exposure: &Exposure) -> bool {
    exposure.ports.iter().any(|exposed| exposed.name() == port)
}

/// The external Service's manifest. It refers to broker ports by number, so a listener can be
/// exposed even if the chart doesn't name its port.
pub(crate) fn manifest(input: &ExposeInput<'_>) -> Value {
    let Release { profile, target, names } = input.release;
    let exposure = &input.effective();

    let mut ports = Vec::new();
    for port in &exposure.ports {
        ports.push(json!({
            "name": port.name(),
            "port": port.number(),
            "protocol": "TCP",
            "targetPort": port.number(),
        }));
    }

    let mut spec = json!({
        "type": exposure.kind.name(),
        "selector": profile.pod_labels(),
        "ports": ports,
        "publishNotReadyAddresses": false,
    });
    if exposure.kind == ServiceType::LoadBalancer {
        spec["loadBalancerSourceRanges"] = json!(ranges(&exposure.source_ranges));
    }
    if let Some(ip) = exposure.ip {
        spec["loadBalancerIP"] = json!(ip);
    }
    if let Some(policy) = ip_family_policy(profile) {
        spec["ipFamilyPolicy"] = json!(policy);
    }

    let mut annotations = json!(exposure.annotations);
    let applied = [spec.to_string(), annotations.to_string()];
    annotations[EXPOSURE_DIGEST] =
        json!(digest::sha256_prefix(applied.iter().map(String::as_bytes), 16));

    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": names.external_service,
            "namespace": target.namespace,
            "labels": target.own_labels(),
            "annotations": annotations,
        },
        "spec": spec,
    })
}

/// Clients outside the cluster get the same IP families as those inside.
fn ip_family_policy(profile: &Profile) -> Option<&str> {
    profile.values.get("service")?["ipFamilyPolicy"].as_str().filter(|policy| !policy.is_empty())
}

/// Describes how a live Service differs from the requested one. The list is empty if they match.
pub(crate) fn differences(
    live: &Service,
    input: &ExposeInput<'_>,
    manifest: &Value,
) -> Vec<String> {
    let (profile, exposure) = (&input.release.profile, &input.effective());
    let mut changes = Vec::new();

    // If mqctl applied this very manifest, a field that nobody has touched since can only differ
    // because of an admission policy.
    let is_applied =
        live.metadata.annotation(EXPOSURE_DIGEST) == objects::annotation(manifest, EXPOSURE_DIGEST);
    let managed = &live.metadata.managed_fields;
    let may_differ = |path: &str| !is_applied || !managed.is_as_deployed(path);
    let may_drift = |field: &str| may_differ(&format!("/f:spec/f:{field}"));

    if live.service_type() != exposure.kind.name() && may_drift("type") {
        changes.push(format!("type {} instead of {}", exposure.kind.name(), live.service_type()));
    }

    let ports: Vec<String> = exposure.ports.iter().map(|port| port.name().to_owned()).collect();
    let live_ports: Vec<String> = live.spec.ports.iter().map(describe_port).collect();
    let lacks_port = !ports.iter().all(|port| live_ports.contains(port));
    let has_other_port = ports.len() != live_ports.len() && !input.keeps_other_ports;
    if lacks_port || (has_other_port && may_drift("ports")) {
        changes.push(format!("ports {} instead of {}", list(&ports), list(&live_ports)));
    }

    let ranges = ranges(&exposure.source_ranges);
    let live_ranges = &live.spec.load_balancer_source_ranges;
    if *live_ranges != ranges && may_drift("loadBalancerSourceRanges") {
        changes.push(format!("source ranges {} instead of {}", list(&ranges), list(live_ranges)));
    }

    let [ip, live_ip] = [exposure.ip, live.requested_ip()]
        .map(|ip| ip.map_or_else(|| "any".to_owned(), |ip| ip.to_string()));
    let sets_ip = match exposure.ip {
        Some(_) => may_drift("loadBalancerIP"),
        None => !is_applied && managed.may_be_as_deployed("/f:spec/f:loadBalancerIP"),
    };
    if ip != live_ip && sets_ip {
        changes.push(format!("IP {ip} instead of {live_ip}"));
    }

    // Any annotation may be what keeps a load balancer internal.
    for (key, value) in &exposure.annotations {
        let old = live.metadata.annotation(key);
        if old != Some(value) && may_differ(&annotation_field(key)) {
            let instead = old.map(|old| format!(" instead of {old}")).unwrap_or_default();
            changes.push(one_line(&format!("annotation {key}={value}{instead}")));
        }
    }
    let applied = applied_annotations(live);
    for (key, old) in &live.metadata.annotations {
        let is_left_out =
            !is_applied && applied.contains_key(key) && !exposure.annotations.contains_key(key);
        if is_left_out || input.removed_annotations.contains(key) {
            changes.push(one_line(&format!("no annotation {key} instead of {old}")));
        }
    }

    if json!(live.spec.selector) != json!(profile.pod_labels()) && may_drift("selector") {
        changes.push("a selector that matches the brokers".to_owned());
    }
    if live.spec.publish_not_ready_addresses && may_drift("publishNotReadyAddresses") {
        changes.push("endpoints for ready brokers only".to_owned());
    }

    let policy = ip_family_policy(profile);
    let live_policy = live.spec.ip_family_policy.as_deref().unwrap_or("SingleStack");
    if !is_applied && policy.unwrap_or("SingleStack") != live_policy {
        let is_set = policy.is_some() || managed.may_be_as_deployed("/f:spec/f:ipFamilyPolicy");
        let policy = policy.unwrap_or("SingleStack");
        changes.extend(is_set.then(|| format!("IP families {policy} instead of {live_policy}")));
    }
    changes
}

fn list(words: &[String]) -> String {
    if words.is_empty() { "none".to_owned() } else { words.join(" and ") }
}
