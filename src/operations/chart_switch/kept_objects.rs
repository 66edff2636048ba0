//! Keeps the old chart's objects that the new one doesn't replace, such as an Ingress or a
//! `ServiceMonitor`. They go on working, because the labels, Services and ports stay the same.

use anyhow::Result;
use serde_json::Value;

use super::Switch;
use crate::engine::{Step, Verb, kept_secrets};
use crate::helm::manifest_diff::{RESOURCE_POLICY, is_kept, object_name};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::live::Live;
use crate::live::journal::Operation;
use crate::live::rendered::RenderedRelease;
use crate::operations::deploy::omission::Omission;
use crate::system::dns_names::is_dns_name;
use crate::text::plurals::count;

#[derive(Default)]
pub(super) struct KeptObjects {
    existing: Vec<OldObject>,
    /// Helm can't delete these, but it can't roll them back either.
    unreadable: Vec<String>,
    /// All of the above, and the ones that only exist in Helm's record. Each as `Kind/name`.
    pub(super) titles: Vec<String>,
}

impl KeptObjects {
    pub(super) fn fetch(tools: &Tools, switch: &Switch<'_>) -> Result<Self> {
        let mut dropped = candidates(switch.deployed, switch.live.target());
        dropped.retain(|object| switch.next.find(&object.title).is_none());

        let titles = dropped.iter().map(|object| object.title.clone()).collect();
        let mut kept = Self { titles, ..Self::default() };
        for object in dropped {
            let subjects = [format!("{}/{}", object.resource, object.name)];
            let found = tools.read(&kubectl::get(&object.place, &subjects));

            if found.is_forbidden(&subjects[0]) {
                kept.unreadable.push(object.title);
            } else if let Some(live) = found.permitted()?.first() {
                kept.existing.push(OldObject { is_marked: is_kept(live), ..object });
            }
        }
        Ok(kept)
    }

    pub(super) fn risk(&self) -> Option<Omission> {
        let object = self.unreadable.first()?;
        Some(Omission::risky(format!("going back needs a user who can read `{object}`")))
    }

    pub(super) fn steps(&self, target: &Target) -> Vec<Step> {
        let (secrets, others): (Vec<_>, Vec<_>) =
            self.existing.iter().partition(|object| object.is_secret_in(target));

        let secrets: Vec<String> = secrets.iter().map(|secret| secret.name.clone()).collect();
        let mut steps = Vec::from_iter(kept_secrets::keep(&secrets, target));
        if others.is_empty() {
            return steps;
        }

        let object = count(others.len(), "other object");
        let mut step = Step::changes(Verb::KEEP, object, "unchanged, but outside Helm and backups")
            .effects(others.iter().map(|object| &object.title));
        for object in others.iter().filter(|object| !object.is_marked) {
            let title = object.title.clone();
            step = step.record(target, move |journal| {
                if let Some(Operation::SwitchChart(switch)) = &mut journal.operation {
                    switch.kept.insert(title.clone());
                }
            });
            step = step.run(object.annotate(&format!("{RESOURCE_POLICY}=keep")));
        }
        steps.push(step);
        steps
    }
}

/// Lets Helm delete the objects again, once the old chart is back. Secrets are always kept.
pub(super) fn hand_back(mut step: Step, deployed: &RenderedRelease, live: &Live) -> Step {
    for object in candidates(deployed, live.target()) {
        if live.journal.chart_switch().is_some_and(|switch| switch.kept.contains(&object.title)) {
            step.effects.push(format!("Helm will manage {} again", object.title).into());
            step = step.try_run(object.annotate(&format!("{RESOURCE_POLICY}-")));
        }
    }
    step
}

fn candidates(deployed: &RenderedRelease, target: &Target) -> Vec<OldObject> {
    let others = deployed.objects().iter().filter(|object| !is_plumbing(object, target));
    others.filter_map(|object| OldObject::read(object, target)).collect()
}

/// Whether only the old image uses the object.
pub(super) fn is_plumbing(object: &Value, target: &Target) -> bool {
    let suffix = objects::name(object).strip_prefix(&target.stateful_set).unwrap_or_default();
    match (objects::kind(object), suffix) {
        // Bitnami's chart has a Secret of this name instead, so the ConfigMap may be the user's.
        ("ConfigMap", "-config") => object["data"]["rabbitmq.conf"].is_string(),
        ("ConfigMap", "-healthchecks")
        | ("Role" | "RoleBinding", "-endpoint-reader")
        | ("Secret", "-config") => true,
        _ => false,
    }
}

struct OldObject {
    title: String,
    /// As kubectl takes it, such as `ingress.networking.k8s.io`.
    resource: String,
    name: String,
    /// Monitors often live in another namespace.
    place: Target,
    /// Whether the live object already tells Helm to keep it.
    is_marked: bool,
}

impl OldObject {
    /// `None` if no real object could have this kind or name.
    fn read(object: &Value, target: &Target) -> Option<Self> {
        let mut resource = objects::kind(object).to_lowercase();
        if let Some((group, _)) = objects::kind::api_version_of(object)?.split_once('/') {
            resource = format!("{resource}.{group}");
        }

        let name = objects::name(object);
        let namespace = object["metadata"]["namespace"].as_str().filter(|it| !it.is_empty());
        let namespace = namespace.unwrap_or(&target.namespace);

        // The names of roles may contain colons.
        [&resource, &name.replace(':', "-"), namespace].into_iter().all(is_dns_name).then(|| Self {
            is_marked: false,
            title: object_name(object),
            resource: resource.clone(),
            name: name.to_owned(),
            place: Target { namespace: namespace.to_owned(), ..target.clone() },
        })
    }

    fn is_secret_in(&self, target: &Target) -> bool {
        self.resource == "secret" && self.place == *target
    }

    fn annotate(&self, edit: &str) -> Op {
        kubectl::annotate_any(&self.place, &self.resource, &self.name, edit)
    }
}
