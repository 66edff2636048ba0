//! Gives the name of a broker's claim to the new volume, and another name to the old one.
//!
//! Kubernetes cannot rename a claim. mqctl reserves the volume for a claim with the new name,
//! creates that claim, and then deletes the old one. The volume never enters the phase `Released`,
//! so Kubernetes does not apply its reclaim policy. The claims show the progress of the swap.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::execution::{Execution, timed_out};
use crate::engine::{Task, wait};
use crate::kube::annotations::DATA_SINCE;
use crate::kube::kubectl;
use crate::kube::objects::{self, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::profile::Release;
use crate::release::state::VolumeClaim;
use crate::system::process::StdinPart;

/// The label of the old claims. They have none of the release, so no command of mqctl deletes them.
pub(super) const OLD_VOLUME_OF: &str = "mqctl/old-volume-of";
/// The annotation of the new claim with the metadata that it gets at the end, as JSON.
const FINAL_METADATA: &str = "mqctl/final-metadata";

pub(super) fn new_name(claim: &str) -> String {
    format!("{claim}-mqctl-new")
}

pub(super) fn new_claim(release: &Release, old: &VolumeClaim) -> Value {
    let storage = &release.profile.storage;

    // Kubernetes' own annotations describe the binding to the old volume.
    let mut annotations = old.metadata.annotations.clone();
    annotations.retain(|key, _| !key.contains("kubernetes.io/"));
    annotations.insert(DATA_SINCE.to_owned(), old.data_since().to_owned());
    let metadata = json!({"name": old.metadata.name, "labels": old.metadata.labels, "annotations": annotations});

    let spec = json!({
        "accessModes": old.spec.access_modes,
        "storageClassName": storage.class.as_ref().unwrap_or(&old.spec.storage_class_name),
        "resources": {"requests": {"storage": storage.size.as_str()}},
    });
    let name = new_name(&old.metadata.name);
    claim(&json!({"name": name, "annotations": {FINAL_METADATA: metadata.to_string()}}), &spec)
}

fn claim(metadata: &Value, spec: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
}

#[derive(Debug)]
pub(super) struct SwapVolumes {
    pub(super) claim: String,
    /// If not, the task only finishes a swap that has begun, and else deletes the new volume.
    pub(super) is_copied: bool,
}

impl Task for SwapVolumes {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let new = Kind::PersistentVolumeClaim.named(&new_name(&self.claim));
        vec![
            reserve(target, "VOLUME", &self.claim),
            kubectl::create(target, Kind::PersistentVolumeClaim, Vec::new()),
            delete(target, &self.claim),
            delete(target, &new_name(&self.claim)).affecting(target, &[new]),
        ]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let Some(new) = fetch(run, "persistentvolumeclaim", &new_name(&self.claim))? else {
            ensure!(!self.is_copied, "the new volume of `{}` is gone", self.claim);
            return Ok(());
        };
        let metadata = objects::annotation(&new, FINAL_METADATA)
            .with_context(|| format!("claim `{}` is not mqctl's", objects::name(&new)))?;

        let present = fetch(run, "persistentvolumeclaim", &self.claim)?;
        if let Some(old) = present.filter(|present| volume_of(present) != volume_of(&new)) {
            let volume = fetch(run, "persistentvolume", volume_of(&old))?
                .context("the old volume is gone")?;
            let has_begun = volume["spec"]["claimRef"]["name"] != self.claim.as_str();
            if !has_begun && !self.is_copied {
                return run.require(delete(target, objects::name(&new)).command()).map(drop);
            }
            self.require_unused(run)?;

            let uid = old["metadata"]["uid"].as_str().unwrap_or_default();
            let name = format!("{}-old-{uid:.5}", self.claim);
            rename(run, &old, &json!({"name": name, "labels": {OLD_VOLUME_OF: target.release}}))?;
        }

        // Anyone who may create a claim may have written that annotation.
        let saved: Value = serde_json::from_str(metadata)?;
        let metadata = json!({"name": self.claim, "labels": saved["labels"], "annotations": saved["annotations"]});
        rename(run, &new, &metadata)
    }
}

impl SwapVolumes {
    /// Another program may have recreated the StatefulSet. The copy would then lack messages.
    fn require_unused(&self, run: &Execution<'_>) -> Result<()> {
        let names = &run.plan.names;
        for (pod, _) in
            names.pods.iter().zip(&names.claims).filter(|(_, claim)| **claim == self.claim)
        {
            ensure!(fetch(run, "pod", pod)?.is_none(), "`{pod}` has started during its copy");
        }
        Ok(())
    }
}

fn rename(run: &Execution<'_>, former: &Value, metadata: &Value) -> Result<()> {
    let target = &run.plan.target;
    let name = metadata["name"].as_str().unwrap_or_default();

    if fetch(run, "persistentvolumeclaim", name)?.is_none() {
        // A claim can name any volume in the cluster, even one that it can't bind to.
        let volume = fetch(run, "persistentvolume", volume_of(former))?.unwrap_or_default();
        let holder = &volume["spec"]["claimRef"];
        ensure!(
            holder["namespace"] == target.namespace.as_str()
                && (holder["name"] == objects::name(former) || holder["name"] == name),
            "claim `{}` names a volume that belongs to another claim",
            objects::name(former)
        );

        let manifest = vec![StdinPart::Text(claim(metadata, &former["spec"]).to_string())];
        run.require(reserve(target, volume_of(former), name).command())?;
        run.require(kubectl::create(target, Kind::PersistentVolumeClaim, manifest).command())?;
    }

    let is_bound = wait::poll(run, run.plan.timeout, || {
        let renamed = fetch(run, "persistentvolumeclaim", name)?.unwrap_or_default();
        Ok(Some(renamed["status"]["phase"] == "Bound" && volume_of(&renamed) == volume_of(former)))
    })?;
    if !is_bound {
        return Err(timed_out(format!(
            "claim `{name}` does not get volume `{}`",
            volume_of(former)
        ))
        .into());
    }
    run.require(delete(target, objects::name(former)).command()).map(drop)
}

/// Source: Kubernetes documentation, Persistent Volumes, "Reserving a `PersistentVolume`".
fn reserve(target: &Target, volume: &str, claim: &str) -> Op {
    let patch =
        json!({"spec": {"claimRef": {"name": claim, "uid": null, "resourceVersion": null}}});
    let args = ["patch", "persistentvolume", volume, "--type=merge", "--patch", &patch.to_string()];
    Op::unchecked(kubectl::call(target, &args))
}

fn delete(target: &Target, claim: &str) -> Op {
    kubectl::delete(target, &[Kind::PersistentVolumeClaim.named(claim)])
}

fn fetch(run: &Execution<'_>, kind: &str, name: &str) -> Result<Option<Value>> {
    let reply = run.require(&kubectl::get(&run.plan.target, &[format!("{kind}/{name}")]))?;
    ensure!(kubectl::is_whole(&reply), "`kubectl get`: the answer is incomplete or damaged");
    Ok(kubectl::items(&reply).pop())
}

fn volume_of(claim: &Value) -> &str {
    claim["spec"]["volumeName"].as_str().unwrap_or_default()
}
