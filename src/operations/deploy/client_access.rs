//! Follows the client path before and after a change, to see who gains or loses access.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde_json::Value;

use super::change_preview::render_offline;
use super::release_change::ReleaseChange;
use crate::chart;
use crate::context::Context;
use crate::diagnosis::forecast::compatibility::removals;
use crate::diagnosis::forecast::ports::{self, ClosedPort};
use crate::engine::pod_template::PodTemplate;
use crate::error::{ErrorKind, Failure};
use crate::helm::manifest_diff::ChangeKind;
use crate::kube::objects::Metadata;
use crate::kube::objects::container::Container;
use crate::kube::objects::manifest::Unreadable;
use crate::kube::objects::network_policy::Direction::Ingress;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::live::applications::{Applications, Wanted};
use crate::live::client_path::{Access, ClientPath, RenderedPath, RunningPod, Unreachable};
use crate::live::rendered::RenderedRelease;
use crate::live::state::Existence;
use crate::profile::exposure::ExposedPort;
use crate::profile::{Profile, Release};
use crate::text::Text;
use crate::text::plurals::named;
use crate::text::printable::one_line;

#[derive(Default)]
pub(super) struct AccessChange {
    pub(super) warnings: Vec<Text>,
    /// The applications that a network policy will cut off.
    pub(super) breakage: Vec<String>,
}

/// # Errors
/// The change would expose a port that nothing listens on, or cancel the user's own network policy.
pub(super) fn check(
    context: &Context,
    change: &ReleaseChange<'_>,
    objects: &[Value],
) -> Result<AccessChange> {
    let (release, profile) = (change.release, &change.release.profile);
    let mut found = AccessChange::default();
    found.warnings.extend(check_default_policy(context, change, objects)?);

    // A profile without `expose` leaves the external Service alone.
    let old_ports = change.state.external.iter().flat_map(|service| &service.spec.ports);
    let old_ports: Vec<u16> = old_ports.map(|port| port.port).collect();
    let new_ports = match profile.expose {
        Some(_) => profile.exposed_ports().map(ExposedPort::number).collect(),
        None => old_ports.clone(),
    };

    // A first install of the default chart isn't rendered in advance.
    let exposes_more = new_ports.iter().any(|port| !old_ports.contains(port));
    let must_render = objects.is_empty() && exposes_more;
    let next = if must_render { render_offline(context, change)? } else { Ok(objects.to_vec()) };
    let revisions = match next.and_then(|next| read_revisions(change, next)) {
        Ok(revisions) => revisions,
        Err(reason) => {
            let warning = format!("mqctl didn't check that clients can connect: {reason}");
            found.warnings.push(warning.into());
            return Ok(found);
        }
    };
    let [deployed, next] = &revisions;

    // A closed port that's already exposed must not block a repair.
    let (old, new): (Vec<_>, Vec<_>) = ClosedPort::predict(release, next)
        .into_iter()
        .partition(|closed| old_ports.contains(&closed.port.number()));
    if let Some(refusal) = ClosedPort::refusal(&new, profile) {
        return Err(refusal.into());
    }
    found.warnings.extend(ClosedPort::refusal(&old, profile).map(|it| it.message.into()));

    let is_same = path_fields(release, deployed) == path_fields(release, next)
        && deployed.listeners() == next.listeners();
    if next.stateful_set(release).is_none() || (is_same && !exposes_more) {
        return Ok(found);
    }

    let live = ClientPath::fetch_nearby(context, &release.target);
    let Some(after) = RenderedPath::new(&live, release, next) else { return Ok(found) };
    let before = RenderedPath::new(&live, release, deployed);

    // `doctor` reports what was unreachable all along.
    let known = before.as_ref().map(|it| it.access().unreachable(&it.listeners, &old_ports));
    let obstacles = |it: &Unreachable<'_>| (it.port, it.lacks_service, it.policies.is_empty());
    let mut unreachable = after.access().unreachable(&after.listeners, &new_ports);
    unreachable.retain(|it| {
        let existed = before.as_ref().is_some_and(|old| old.listens_on(it.port));
        let is_known = known.iter().flatten().any(|old| obstacles(old) == obstacles(it));
        !is_known && (existed || !it.is_incidental)
    });
    found.warnings.extend(ports::warnings(profile, &unreachable, live.failed.is_empty()));

    if let Some(before) = &before {
        found.breakage = find_cut_off(context, release, &revisions, &narrowed(before, &after));
    }
    Ok(found)
}

/// The deployed revision and the next one.
fn read_revisions(
    change: &ReleaseChange<'_>,
    next: Vec<Value>,
) -> Result<[RenderedRelease; 2], Unreadable> {
    let deployed = match change.preview() {
        Some(preview) => preview.deployed.clone(),
        None if change.state.release.is_present() => next.clone(),
        None => Vec::new(),
    };
    Ok([RenderedRelease::new(deployed)?, RenderedRelease::new(next)?])
}

/// Everything in a revision that decides where connections go, apart from the listeners.
fn path_fields(release: &Release, revision: &RenderedRelease) -> Vec<Value> {
    let objects = revision.of_kind("Service").chain(revision.of_kind("NetworkPolicy"));
    let template = PodTemplate::of_set(revision.stateful_set_manifest(release));

    let mut fields = vec![template.metadata.labels.into()];
    fields.extend(objects.map(|object| object["spec"].clone()));
    fields.extend(template.spec.containers.iter().map(|container| container.ports.clone()));
    fields
}

/// The remaining listeners that fewer clients may use.
fn narrowed(before: &RenderedPath, after: &RenderedPath) -> Vec<u16> {
    let is_narrowed = |port: &u16| {
        let Some(new) = after.access().admitted(*port) else { return false };
        before.access().admitted(*port).is_none_or(|old| old.iter().any(|it| !new.contains(it)))
    };
    let ports = after.listeners.iter().map(|(_, port)| *port);
    ports.filter(|port| before.listens_on(*port)).filter(is_narrowed).collect()
}

/// Open connections usually survive a new policy, so the rollout wouldn't notice these clients.
fn find_cut_off(
    context: &Context,
    release: &Release,
    revisions: &[RenderedRelease; 2],
    ports: &[u16],
) -> Vec<String> {
    if ports.is_empty() {
        return Vec::new();
    }
    let (mut live, scan) = ClientPath::fetch(context, &release.target);
    let traffic =
        Applications::fetch(context, release, &removals::QUERY).unwrap_or_default().traffic;
    live.add_pods(context, scan, &Wanted::clients(&traffic));
    let paths = revisions.each_ref().map(|it| RenderedPath::new(&live, release, it));
    let [Some(before), Some(after)] = paths.each_ref().map(|it| Some(it.as_ref()?.access())) else {
        return Vec::new();
    };

    let mut lines = Vec::new();
    for &port in ports {
        let uses = traffic.features.iter().flat_map(|broker| &broker.uses);
        let clients = uses.filter(|it| it.port == Some(port)).flat_map(|it| &it.clients);
        let addresses: Vec<_> = clients.filter(|it| it.is_remote()).map(|it| &it.address).collect();

        let is_cut_off = |pod: &&RunningPod| {
            let is_connected = addresses.iter().any(|address| pod.has_address_in(address));
            (is_connected || pod.references.iter().any(|it| before.is_behind(port, it)))
                && before.forbidding(port, &pod.metadata, Ingress).is_none()
                && after.forbidding(port, &pod.metadata, Ingress).is_some()
        };
        let pods = live.pods.iter().filter(is_cut_off);
        let mut names: BTreeSet<_> = pods.map(|pod| one_line(&pod.workload.to_string())).collect();
        let verb = if names.is_empty() { "may" } else { "will" };

        // The rest come from outside, or from a namespace that the user can't see.
        let is_unknown = |address: &&String| live.pods.iter().all(|it| !it.has_address_in(address));
        if addresses.iter().any(is_unknown) {
            names.insert("clients that mqctl can't identify".to_owned());
        }

        if let Some(policy) = after.restricting(port).filter(|_| !names.is_empty()) {
            lines.push(format!(
                "NetworkPolicy {} {verb} cut off {} from port {port}: {}",
                one_line(&policy.metadata.name),
                named(&Vec::from_iter(names)),
                after.describe_admitted(port)
            ));
        }
    }
    lines
}

/// Network policies are additive, so the built-in chart's default policy lets in the clients that
/// another one keeps out. That's refused, unless the release had those clients before it was
/// deleted or lost.
fn check_default_policy(
    context: &Context,
    change: &ReleaseChange<'_>,
    objects: &[Value],
) -> Result<Option<Text>> {
    let (Release { profile, target, .. }, state) = (change.release, change.state);
    let is_chosen = profile.restricts_clients()
        || chart::find_in(&profile.values, &["networkPolicy", "enabled"]).is_some();
    let is_new = state.release.is_missing() && state.namespace != Existence::Missing;
    let mut changed = change.preview().into_iter().flat_map(|preview| &preview.changes.objects);
    let adds_policy =
        changed.any(|it| it.what == ChangeKind::Created && it.kind == "NetworkPolicy");
    if !profile.uses_embedded_chart() || is_chosen || !(is_new || adds_policy) {
        return Ok(None);
    }

    let path = &ClientPath::fetch_nearby(context, target);
    let labels = match state.stateful_set_spec() {
        Some(spec) => spec.template.metadata.labels.clone(),
        None => future_labels(profile, objects, &change.release.names.stateful_set),
    };
    let pod = &Metadata { namespace: target.namespace.clone(), labels, ..Metadata::default() };
    let access = Access { path, pod, container: &Container::default() };
    let restricting = ExposedPort::ALL.iter().find_map(|it| access.restricting(it.number()));
    let reason = match restricting {
        Some(policy) => format!("`NetworkPolicy/{}`", one_line(&policy.metadata.name)),
        None if path.failed.is_empty() => return Ok(None),
        None => "mqctl cannot check whether a NetworkPolicy".to_owned(),
    };

    let problem = format!(
        "{reason} restricts access to the brokers, but the chart's would allow all clients"
    );
    if is_new && !(change.is_first_install() && restricting.is_some()) {
        return Ok(Some(
            format!("{problem}; to restrict them, set `values.networkPolicy.clients`").into(),
        ));
    }
    let clients = Text::setting("values: {networkPolicy: {clients: [{podSelector: {}}]}}")
        .comment("in the profile; allows the pods in this namespace");
    let turn_off = Text::setting("values: {networkPolicy: {enabled: false}}").comment(
        "if your own policies also let the brokers reach each other; `true` allows all clients",
    );
    Err(Failure::before_changes(ErrorKind::Mismatch, problem).hint(clients).hint(turn_off).into())
}

/// The labels that a new release's pods will have. The default chart isn't rendered in advance.
fn future_labels(profile: &Profile, objects: &[Value], set: &str) -> BTreeMap<String, String> {
    let rendered = rendered_stateful_set(objects, set);
    let labels = rendered.map_or_else(
        || profile.pod_labels(),
        |set| PodTemplate::of_set(&set).metadata.labels.into(),
    );
    serde_json::from_value(labels).unwrap_or_default()
}
