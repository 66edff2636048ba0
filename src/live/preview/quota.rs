//! Checks that the namespace's quotas leave room for the volumes and pods that a plan replaces. A
//! dry run can't tell, because it checks each object in isolation and still counts the ones that the
//! plan will delete.

use anyhow::Result;
use serde_json::Value;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects;
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::{Pod, PodSpec};
use crate::kube::objects::resource_quota::ResourceQuota;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::state::VolumeClaim;
use crate::profile::Release;
use crate::system::units::parse_thousandths;
use crate::ui::output::format_bytes;

/// A claim's quota usage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestedVolume {
    class: String,
    bytes: u64,
}

impl RequestedVolume {
    pub(crate) fn of(claim: &VolumeClaim) -> Self {
        Self {
            class: claim.spec.storage_class_name.clone(),
            bytes: claim.requested_bytes().unwrap_or_default(),
        }
    }

    /// The volume that the profile asks for in place of this claim.
    pub(crate) fn instead_of(claim: &VolumeClaim, release: &Release) -> Self {
        let storage = &release.profile.storage;
        Self {
            class: storage.class.clone().unwrap_or_else(|| claim.spec.storage_class_name.clone()),
            bytes: storage.size.bytes(),
        }
    }

    /// Source: Kubernetes documentation, Resource Quotas, "Quota for storage".
    fn usage(&self, resource: &str) -> u64 {
        let own_class = format!("{}.storageclass.storage.k8s.io/", self.class);
        match resource.strip_prefix(&own_class).unwrap_or(resource) {
            "requests.storage" => self.bytes,
            "persistentvolumeclaims" | "count/persistentvolumeclaims" => 1,
            _ => 0,
        }
    }
}

pub(crate) struct Quotas<'a> {
    target: &'a Target,
    objects: Vec<ResourceQuota>,
}

impl<'a> Quotas<'a> {
    /// Empty if the user isn't allowed to list quotas. The API server will still enforce them
    /// later.
    pub(crate) fn fetch(tools: &Tools, target: &'a Target) -> Result<Self> {
        Ok(Self { target, objects: tools.api(target).list().permitted()? })
    }

    /// # Errors
    /// A quota does not allow the `added` volumes, even after the `removed` ones are gone.
    pub(crate) fn require_room(
        &self,
        added: &[RequestedVolume],
        removed: &[RequestedVolume],
    ) -> Result<(), Failure> {
        let total = |volumes: &[RequestedVolume], resource: &str| {
            volumes.iter().map(|it| u128::from(it.usage(resource)) * 1000).sum()
        };
        let usage = |resource: &str| (total(added, resource), total(removed, resource));
        let Some((quota, problem)) = self.shortfall(usage) else { return Ok(()) };

        let show = self.target.kubectl(&["describe", "resourcequota", quota]);
        Err(Failure::before_changes(ErrorKind::Mismatch, format!("{problem} to fit the volumes"))
            .code(ErrorCode::Admission)
            .hint(show.comment("shows the limit that an administrator must raise")))
    }

    /// Says which quota is too low once the pods of the StatefulSet `set` have replaced the brokers'.
    pub(super) fn shortfall_for_pods(&self, tools: &Tools, set: &Value) -> Result<Option<String>> {
        if self.objects.is_empty() {
            return Ok(None);
        }

        let old = tools.api(self.target).select::<Pod>(&self.target.broker_selector).require()?;
        let set = objects::read::<StatefulSet>(set)?.spec;
        let replaced = u128::from(set.replicas.unwrap_or(1)).min(old.len() as u128);

        let shortfall = self.shortfall(|resource| {
            let added = replaced * pod_usage(&set.template.spec, resource);
            (added, old.iter().map(|pod| pod_usage(&pod.spec, resource)).sum())
        });
        Ok(shortfall.map(|(_, problem)| problem))
    }

    /// Returns the name of a quota that is too low, and a clause that says so. `usage` returns how
    /// many thousandths of a resource are added and removed.
    fn shortfall(&self, usage: impl Fn(&str) -> (u128, u128)) -> Option<(&str, String)> {
        // A quota with a scope may not apply.
        for quota in self.objects.iter().filter(|quota| !quota.has_scope()) {
            for (resource, limit) in quota.limits() {
                let (added, removed) = usage(resource);
                let needed = (quota.used(resource) + added).saturating_sub(removed);

                if added > 0 && limit < needed {
                    let (name, amount) = (&quota.metadata.name, format_amount(resource, needed));
                    let problem = format!(
                        "quota `{name}` is too low: `{resource}` must be at least {amount}"
                    );
                    return Some((name, problem));
                }
            }
        }
        None
    }
}

fn format_amount(resource: &str, thousandths: u128) -> String {
    let whole = u64::try_from(thousandths / 1000).unwrap_or(u64::MAX);
    if resource.ends_with("storage") || resource.ends_with("memory") {
        format_bytes(whole)
    } else if thousandths.is_multiple_of(1000) {
        whole.to_string()
    } else {
        format!("{thousandths}m")
    }
}

/// A pod's quota usage in thousandths. It may be too low for a template, which has no defaults or
/// injected sidecars yet.
fn pod_usage(spec: &PodSpec, resource: &str) -> u128 {
    if matches!(resource, "pods" | "count/pods") {
        return 1000;
    }

    let (bound, name) = resource.split_once('.').unwrap_or(("requests", resource));
    let amount = |Container { resources, .. }: &Container| {
        let request = resources.request(name).filter(|_| bound == "requests");
        request.or(resources.limit(name)).and_then(parse_thousandths).unwrap_or(0)
    };

    let running = spec.long_running_containers().map(amount).sum();
    spec.init_containers.iter().map(amount).fold(running, u128::max)
}

/// Checks the quotas for a plan that creates the profile's claims after deleting some old ones and
/// setting others aside.
pub(crate) fn require_room_to_replace(
    tools: &Tools,
    release: &Release,
    deleted: &[VolumeClaim],
    set_aside: &[VolumeClaim],
) -> Result<()> {
    let Some(first) = deleted.iter().chain(set_aside).next() else { return Ok(()) };
    let mut added = vec![RequestedVolume::instead_of(first, release); release.names.claims.len()];
    let removed: Vec<RequestedVolume> = deleted.iter().map(RequestedVolume::of).collect();

    // A volume has two claims while it's being renamed, so allow for the largest one twice.
    if !set_aside.is_empty() {
        let all = set_aside.iter().map(RequestedVolume::of).chain(added.clone());
        added.extend(all.max_by_key(|volume| volume.bytes));
    }

    if added != removed {
        Quotas::fetch(tools, &release.target)?.require_room(&added, &removed)?;
    }
    Ok(())
}
