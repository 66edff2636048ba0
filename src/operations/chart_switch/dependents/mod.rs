//! Finds what clients, monitoring and network policies rely on, and would lose with the new chart.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Switch;
use crate::context::Context;
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::objects::container::Container;
use crate::kube::objects::disruption_budget::DisruptionBudget;
use crate::kube::objects::network_policy::Port;
use crate::kube::objects::selector::Selector;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Metadata};
use crate::kube::read::Objects;
use crate::operations::deploy::omission::Omission;
use crate::text::printable::one_line;

mod monitors;
mod policies;
mod services;
#[cfg(test)]
mod tests;

/// The lists to read, each with its kind.
const LISTS: [(&str, &str); 5] = [
    ("services", "Service"),
    ("networkpolicies", "NetworkPolicy"),
    ("poddisruptionbudgets", "PodDisruptionBudget"),
    ("podmonitors.monitoring.coreos.com", "PodMonitor"),
    ("servicemonitors.monitoring.coreos.com", "ServiceMonitor"),
];

/// Only covers the release's namespace.
pub(crate) fn find(context: &Context, switch: &Switch<'_>) -> Result<Vec<Omission>> {
    let target = switch.live.target();
    let old = switch.deployed.stateful_set(switch.live.release());
    let new = switch.next.stateful_set(switch.new);
    let (old, new) = old.zip(new).context("cannot find the brokers' StatefulSet in both charts")?;

    let lists = LISTS.map(|(list, _)| list).join(",");
    let listed = context.tools.read(&kubectl::list_all(target, &lists));
    let mut omissions = unchecked(&listed);

    let pods = &switch.live.names().pods;
    let comparison = Comparison {
        namespace: &target.namespace,
        old: Brokers::new(old, pods),
        new: Brokers::new(new, pods),
        live: &listed.visible(),
        deployed: switch.deployed.objects(),
        next: switch.next.objects(),
    };
    omissions.extend(comparison.omissions()?);
    Ok(omissions)
}

fn unchecked(listed: &Objects) -> Vec<Omission> {
    let unread = listed.unknown().filter(|(_, reason)| !matches!(reason, ApiError::NoSuchKind(_)));
    let omissions = unread.filter_map(|(subject, _)| {
        let (list, kind) = LISTS.into_iter().find(|(list, _)| *list == subject)?;
        let text = format!("not checked: whether a {kind} is affected (cannot list `{list}`)");
        Some(match kind {
            "Service" | "NetworkPolicy" => Omission::risky(text),
            _ => Omission::harmless(text),
        })
    });
    omissions.collect()
}

struct Comparison<'a> {
    namespace: &'a str,
    old: Brokers<'a>,
    new: Brokers<'a>,
    live: &'a [Value],
    deployed: &'a [Value],
    next: &'a [Value],
}

impl Comparison<'_> {
    fn omissions(&self) -> Result<Vec<Omission>> {
        let services = services::predict(self)?;

        let mut omissions = services::omissions(self, &services);
        omissions.extend(policies::omissions(self)?);
        omissions.extend(monitors::omissions(self, &services)?);
        omissions.extend(self.disruption_budgets()?);

        let mut seen = BTreeSet::new();
        omissions.retain_mut(|omission| {
            omission.text = one_line(&omission.text);
            seen.insert(omission.text.clone())
        });
        Ok(omissions)
    }

    fn disruption_budgets(&self) -> Result<Vec<Omission>> {
        const KIND: &str = "PodDisruptionBudget";
        let has_budget = |chart: &[Value]| chart.iter().any(|it| objects::kind(it) == KIND);
        let adds_budget = has_budget(self.next) && !has_budget(self.deployed);

        let mut omissions = Vec::new();
        for budget in self.kept::<DisruptionBudget>(KIND)? {
            let subject = format!("`{KIND}/{}`", budget.name());
            if let Some(change) = self.lost_selection(|pod| budget.selects(pod)) {
                omissions.push(Omission::breaking(format!("{subject} {change}")));
            } else if adds_budget && self.new.pods.iter().any(|pod| budget.selects(pod)) {
                omissions.push(Omission::breaking(format!(
                    "{subject} overlaps with the new chart's budget, which blocks node drains"
                )));
            }
        }
        Ok(omissions)
    }

    /// The live objects that the new chart doesn't replace.
    fn kept<T: DeserializeOwned>(&self, kind: &str) -> Result<Vec<T>> {
        let is_kept = |object: &&Value| named(self.next, kind, objects::name(object)).is_none();
        read_kind(self.live.iter().filter(is_kept), kind)
    }

    /// Describes what happens to an object whose selector only matches the old pods.
    fn lost_selection(&self, selects: impl Fn(&Metadata) -> bool) -> Option<String> {
        let mut pods = self.old.pods.iter().zip(&self.new.pods);
        let labels = pods.find_map(|(old, new)| deciding_labels(&selects, old, new))?;
        Some(format!("will no longer match the brokers, because it depends on {labels}"))
    }

    /// Describes what happens to an object whose selector only matches the old or the new pods.
    fn changed_selection(&self, selector: &Selector) -> Option<String> {
        if !self.old.match_any(selector) && self.new.match_any(selector) {
            return Some("will start to match the brokers, because of their new labels".to_owned());
        }
        self.lost_selection(|pod| selector.matches(pod))
    }

    /// Describes what happens to an object that needs the pods to declare this port.
    fn lost_port(&self, port: &Port) -> Option<String> {
        let name = match port {
            Port::Name(name) => name.clone(),
            Port::Number(number) => number.to_string(),
        };
        let is_lost = self.old.declared(port).is_some() && self.new.declared(port).is_none();
        is_lost.then(|| format!("uses the container port `{name}`, which the new pods don't have"))
    }
}

/// Names the labels that make a selector match `old` but not `new`, if it does.
fn deciding_labels(
    selects: impl Fn(&Metadata) -> bool,
    old: &Metadata,
    new: &Metadata,
) -> Option<String> {
    if !selects(old) || selects(new) {
        return None;
    }

    let mut keys: BTreeSet<&String> = old.labels.keys().chain(new.labels.keys()).collect();
    keys.retain(|&key| {
        let mut changed = old.clone();
        changed.labels.remove(key);
        changed.labels.extend(new.labels.get(key).map(|value| (key.clone(), value.clone())));
        !selects(&changed)
    });

    let noun = if keys.len() == 1 { "label" } else { "labels" };
    let keys: Vec<String> = keys.iter().map(|key| format!("`{key}`")).collect();
    Some(format!("the {noun} {}", keys.join(", ")))
}

/// The pods that one of the charts creates.
struct Brokers<'a> {
    set: &'a StatefulSet,
    pods: Vec<Metadata>,
}

impl<'a> Brokers<'a> {
    fn new(set: &'a StatefulSet, names: &[String]) -> Self {
        // A Service for a single broker uses the labels that Kubernetes adds.
        let pods = names.iter().enumerate().map(|(ordinal, name)| {
            let mut pod = set.spec.template.metadata.clone();
            pod.labels.insert("statefulset.kubernetes.io/pod-name".to_owned(), name.clone());
            pod.labels.insert("apps.kubernetes.io/pod-index".to_owned(), ordinal.to_string());
            pod
        });
        Self { set, pods: pods.collect() }
    }

    fn match_any(&self, selector: &Selector) -> bool {
        self.pods.iter().any(|pod| selector.matches(pod))
    }

    fn ports(&self) -> impl Iterator<Item = (&str, u16)> {
        self.set.spec.template.spec.long_running_containers().flat_map(Container::declared_ports)
    }

    fn declared(&self, port: &Port) -> Option<u16> {
        let (_, number) = self.ports().find(|(name, number)| match port {
            Port::Name(wanted) => name == wanted,
            Port::Number(wanted) => number == wanted,
        })?;
        Some(number)
    }

    /// Traffic reaches a port number whether or not it's declared.
    fn resolve(&self, port: &Port) -> Option<u16> {
        match port {
            Port::Name(_) => self.declared(port),
            Port::Number(number) => Some(*number),
        }
    }
}

fn named<'a>(all: &'a [Value], kind: &str, name: &str) -> Option<&'a Value> {
    all.iter().find(|object| objects::kind(object) == kind && objects::name(object) == name)
}

fn read_kind<'a, T: DeserializeOwned>(
    all: impl IntoIterator<Item = &'a Value>,
    kind: &str,
) -> Result<Vec<T>> {
    let of_kind = all.into_iter().filter(|object| objects::kind(object) == kind);
    Ok(of_kind.map(objects::read).collect::<Result<_, _>>()?)
}
