//! Keeps what old pods mount until a rollout ends. Kubernetes recreates an evicted pod from its old
//! template, possibly days after Helm has changed the objects behind it.
//!
//! | the next revision | what mqctl does |
//! |---|---|
//! | changes the built-in chart's configuration | creates the frozen copy that the old template prefers |
//! | drops a ConfigMap or `ServiceAccount` | tells Helm to keep it |
//! | drops a required key | saves it in the same object, and puts it back after Helm has run |
//! | drops a Secret | nothing here, because [`kept_secrets`](crate::engine::kept_secrets) keeps it for good |
//!
//! The objects themselves record all of this, so any later run can clean up.

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Action, Step, Task, Verb};
use crate::helm;
use crate::helm::manifest_diff::FROZEN_CONFIG;
use crate::kube::kubectl;
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::pod::{Pod, PodSpec};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{Kind, ObjectName};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::Live;
use crate::system::dns_names::is_dns_name;
use crate::system::process::{CommandSpec, StdinPart};
use object::{KEPT_FOR, Mountable};

mod object;

/// The files that the built-in chart's checksum covers. The others have to follow scaling.
const FROZEN_FILES: [&str; 4] =
    ["10-defaults.conf", "90-configuration.conf", "advanced.config", "enabled_plugins"];

/// The action to run right before Helm replaces `deployed` with `next`. Both are empty if Helm
/// couldn't preview the change. [`restore_keys`] must follow Helm.
pub(crate) fn keep(live: &Live, deployed: &[Value], next: &[Value]) -> Option<Action> {
    let target = live.target();

    // If a paused rollout is being corrected, some pods are older than the deployed revision.
    let pods = live.pods.iter().map(|pod| &pod.object.spec).chain(live.pod_spec());
    let mut at_risk = Vec::new();
    for mount in pods.flat_map(mounts) {
        let is_of_chart = deployed.is_empty() || Mountable::find(deployed, &mount.object).is_some();
        if is_of_chart
            && let Some(dropped) = mount.dropped_by(next)
            && !at_risk.contains(&dropped)
        {
            at_risk.push(dropped);
        }
    }

    let freeze = freeze(target, deployed, next);
    if freeze.is_none() && at_risk.is_empty() {
        return None;
    }
    Some(Keep { target: target.clone(), freeze, at_risk }.into())
}

/// The action to run right after Helm, and again when a rollout is resumed. Nothing can stop Helm
/// from removing a key, so this puts back the ones that [`keep`] saved.
pub(crate) fn restore_keys(live: &Live) -> Action {
    FollowUp { target: live.target().clone(), moment: Moment::AfterHelm }.into()
}

/// The action to run right before `helm rollback`. Helm 3 fails if an object that it's about to
/// bring back still exists.
pub(super) fn make_way_for(live: &Live, revision: u64) -> Action {
    FollowUp { target: live.target().clone(), moment: Moment::BeforeRollback(revision) }.into()
}

/// The action that undoes [`keep`] once a rollout or rollback has finished. Anything that a pod
/// still needs is left for a later run.
pub(crate) fn release(live: &Live) -> Action {
    FollowUp { target: live.target().clone(), moment: Moment::Finished }.into()
}

/// Plans to delete the objects that `helm uninstall` would leave behind during a rollout.
pub(crate) fn delete(tools: &Tools, target: &Target) -> Result<Option<Step>> {
    let kept = fetch_kept(tools, target)?;
    let names: Vec<_> =
        kept.iter().filter(|it| it.is_temporary(target)).map(|it| it.name.clone()).collect();
    if names.is_empty() {
        return Ok(None);
    }

    let step = Step::changes(Verb::DELETE, "the old configuration", "kept for a paused rollout");
    Ok(Some(step.run(kubectl::delete(target, &names).or_of_chart())))
}

/// A pod's use of an object.
#[derive(Debug, PartialEq)]
struct Mount {
    object: ObjectName,
    /// A key that the pod can't start without.
    key: Option<String>,
}

impl Mount {
    /// What has to be kept if this revision is deployed: the key, or else the whole object.
    fn dropped_by(self, revision: &[Value]) -> Option<Self> {
        match Mountable::find(revision, &self.object) {
            Some(object) if object.has_key(self.key.as_ref()?) => None,
            Some(_) => Some(self),
            None if self.object.kind == Kind::Secret => None,
            None => Some(Self { key: None, ..self }),
        }
    }
}

fn mounts(pod: &PodSpec) -> Vec<Mount> {
    let mut mounts = Vec::new();
    for (kind, uses) in
        [(Kind::ConfigMap, pod.config_map_uses()), (Kind::Secret, pod.secret_uses())]
    {
        for used in uses {
            let key = if used.is_optional { None } else { used.key.map(str::to_owned) };
            mounts.push(Mount { object: kind.named(used.secret), key });
        }
    }
    if let Some(account) = &pod.service_account_name {
        mounts.push(Mount { object: Kind::ServiceAccount.named(account), key: None });
    }

    mounts.retain(|mount| is_dns_name(&mount.object.name));
    mounts
}

/// Where this revision's pods look for a frozen copy. Only the built-in chart has one.
fn frozen_copy_of(target: &Target, revision: &[Value]) -> Option<ObjectName> {
    let set = StatefulSet::find(revision, &target.stateful_set).ok()??;
    let mut objects = mounts(&set.spec.template.spec).into_iter().map(|mount| mount.object);
    objects.find(|object| is_frozen_copy(target, object))
}

fn is_frozen_copy(target: &Target, object: &ObjectName) -> bool {
    let prefix = format!("{}{FROZEN_CONFIG}", target.release);
    object.kind == Kind::ConfigMap && object.name.starts_with(&prefix)
}

fn freeze(target: &Target, deployed: &[Value], next: &[Value]) -> Option<Op> {
    let copy = frozen_copy_of(target, deployed)?;
    if frozen_copy_of(target, next).as_ref() == Some(&copy) {
        return None;
    }

    // Unlike the live ConfigMap, the manifest always matches the checksum in the copy's name.
    let original = Kind::ConfigMap.named(&format!("{}-config", target.release));
    let mut files = Mountable::find(deployed, &original)?.into_data();
    files.retain(|name, _| FROZEN_FILES.contains(&name.as_str()));

    let mut labels = target.own_labels();
    labels[KEPT_FOR] = target.release.as_str().into();
    let manifest = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": copy.name, "labels": labels},
        "data": files,
    });
    let manifest = StdinPart::hidden("the old configuration", manifest.to_string());
    Some(kubectl::apply(target, &[copy], vec![manifest]))
}

#[derive(Debug)]
struct Keep {
    target: Target,
    freeze: Option<Op>,
    at_risk: Vec<Mount>,
}

impl Task for Keep {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        let patches =
            self.at_risk.iter().map(|it| kubectl::merge(&self.target, &it.object, &Value::Null));
        self.freeze.iter().cloned().chain(patches).collect()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &self.target;
        if let Some(freeze) = &self.freeze {
            run.require(freeze.command())?;
        }

        for mount in &self.at_risk {
            // Helm can't change what the user isn't allowed to read.
            let found = run.read(&kubectl::get(target, &[mount.object.to_string()])).permitted()?;
            if let Some(object) = Mountable::find(&found, &mount.object)
                && let Some(patch) = object.keep_patch(target, mount.key.as_deref())
            {
                run.require(kubectl::merge(target, &object.name, &patch).command())?;
            }
        }
        Ok(())
    }
}

/// Acts on whatever this run or an earlier one has kept.
#[derive(Debug)]
struct FollowUp {
    target: Target,
    moment: Moment,
}

#[derive(Debug)]
enum Moment {
    AfterHelm,
    BeforeRollback(u64),
    Finished,
}

impl Task for FollowUp {
    /// The objects are only known at run time, and Helm needs the same permissions for them.
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &self.target;
        let kept = fetch_kept(&run.context.tools, target)?;
        if kept.is_empty() {
            return Ok(());
        }

        let ops = match self.moment {
            Moment::AfterHelm => put_back(target, &kept),
            Moment::BeforeRollback(revision) => delete_returning(run, target, kept, revision)?,
            Moment::Finished => {
                let Some(current) = fetch_revision(run, &helm::manifest(target))? else {
                    return Ok(());
                };
                let pods = run.context.tools.api(target).list::<Pod>().require()?;
                let in_use: Vec<_> = pods.iter().flat_map(|pod| mounts(&pod.spec)).collect();
                kept.iter().filter_map(|it| clean_up(target, it, &current, &in_use)).collect()
            }
        };
        for op in ops {
            run.require(op.command())?;
        }
        Ok(())
    }
}

fn fetch_kept(tools: &Tools, target: &Target) -> Result<Vec<Mountable>> {
    let query = kubectl::list_all(target, "configmaps,secrets,serviceaccounts")
        .with_labels(&format!("{KEPT_FOR}={}", target.release));
    let found = tools.read(&query).permitted()?;
    Ok(found.iter().filter_map(Mountable::read).filter(|it| it.is_kept_for(target)).collect())
}

/// Returns `None` if the manifest is unreadable. Whatever was kept then stays, which does no harm.
fn fetch_revision(run: &Execution<'_>, manifest: &CommandSpec) -> Result<Option<Vec<Value>>> {
    match Manifest::parse(&helm::read_manifest(&run.run(manifest)?)?) {
        Ok(manifest) => Ok(Some(manifest.into_objects())),
        Err(unreadable) => {
            run.progress.message(&format!("Keeping the old pods' configuration: {unreadable}"));
            Ok(None)
        }
    }
}

fn put_back(target: &Target, kept: &[Mountable]) -> Vec<Op> {
    let mut ops = Vec::new();
    for object in kept {
        let patches = object.restore_patches();
        ops.extend(patches.iter().map(|patch| kubectl::merge(target, &object.name, patch)));
    }
    ops
}

/// Deletes the kept objects that a rollback to this revision creates again.
fn delete_returning(
    run: &Execution<'_>,
    target: &Target,
    mut kept: Vec<Mountable>,
    revision: u64,
) -> Result<Vec<Op>> {
    kept.retain(Mountable::is_kept_whole);
    if kept.is_empty() {
        return Ok(Vec::new());
    }

    let current = fetch_revision(run, &helm::manifest(target))?;
    let earlier = fetch_revision(run, &helm::manifest_of(target, revision))?;
    let Some((current, earlier)) = current.zip(earlier) else { return Ok(Vec::new()) };

    let returning = kept.into_iter().map(|object| object.name).filter(|name| {
        Mountable::find(&current, name).is_none() && Mountable::find(&earlier, name).is_some()
    });
    Ok(returning.map(|name| kubectl::delete(target, &[name])).collect())
}

/// Deletes a kept object or makes it ordinary again, unless a pod still depends on it.
fn clean_up(target: &Target, kept: &Mountable, current: &[Value], in_use: &[Mount]) -> Option<Op> {
    let mut uses = in_use.iter().filter(|mount| mount.object == kept.name);
    let rendered = Mountable::find(current, &kept.name);

    if rendered.is_none() && kept.is_temporary(target) {
        // After a rollback, the pods get the same files from the chart's own ConfigMap.
        let is_redundant = frozen_copy_of(target, current).as_ref() == Some(&kept.name);
        let is_unused = is_redundant || uses.next().is_none();
        return is_unused.then(|| kubectl::delete(target, std::slice::from_ref(&kept.name)));
    }

    let mut required_keys = uses.filter_map(|mount| mount.key.as_deref());
    if rendered.as_ref().is_some_and(|it| required_keys.any(|key| !it.has_key(key))) {
        return None;
    }
    Some(kubectl::merge(target, &kept.name, &kept.release_patch(rendered.as_ref())))
}

#[cfg(test)]
mod tests;
