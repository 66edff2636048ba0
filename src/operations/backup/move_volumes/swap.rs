//! Points a broker's claim name at the new volume and sets the old volume aside. The claims
//! themselves show how far an interrupted swap got.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::kube::objects::Kind;
use crate::kube::objects::pod::Pod;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::VolumeClaim;
use crate::operations::brokers::volumes::{self, FINAL_METADATA, fetch_claim, fetch_volume};
use crate::profile::Release;

/// Tells a provisioner which node a new volume is for.
/// Source: Kubernetes documentation, Well-Known Labels, Annotations and Taints.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

pub(super) fn new_name(claim: &str) -> String {
    format!("{claim}-mqctl-new")
}

pub(super) fn new_class<'a>(release: &'a Release, old: &'a VolumeClaim) -> &'a str {
    release.profile.storage.class.as_ref().unwrap_or(&old.spec.storage_class_name)
}

pub(super) fn new_claim(release: &Release, old: &VolumeClaim, node: Option<&str>) -> Value {
    let storage = &release.profile.storage;
    let mut metadata = json!({
        "name": new_name(&old.metadata.name),
        "labels": release.target.own_labels(),
        "annotations": {FINAL_METADATA: volumes::final_metadata(old)},
    });
    if let Some(node) = node {
        metadata["annotations"][SELECTED_NODE] = node.into();
    }

    let spec = json!({
        "accessModes": old.spec.access_modes,
        "storageClassName": new_class(release, old),
        "resources": {"requests": {"storage": storage.size.as_str()}},
    });
    volumes::claim(&metadata, &spec)
}

#[derive(Debug)]
pub(super) struct SwapVolumes {
    pub(super) claim: String,
    /// If false, the task finishes a swap that's already underway, or otherwise deletes the new
    /// volume.
    pub(super) is_copied: bool,
}

impl Task for SwapVolumes {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let new = new_name(&self.claim);
        let mut ops = volumes::rename_ops(target, "VOLUME", &self.claim);
        let owned = [Kind::PersistentVolumeClaim.named(&new)];
        ops.push(volumes::delete(target, &new).affecting(target, &owned));
        ops
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let Some(new) = fetch_claim(run, &new_name(&self.claim))? else {
            ensure!(!self.is_copied, "the new volume for `{}` is gone", self.claim);
            return Ok(());
        };
        new.require_final_metadata()?;

        let present = fetch_claim(run, &self.claim)?;
        if let Some(old) = present.filter(|present| present.volume() != new.volume()) {
            let volume = fetch_volume(run, old.volume())?.context("the old volume is gone")?;
            let has_begun = volume.spec.claim_ref.name != self.claim;
            if !has_begun && !self.is_copied {
                return run.require(volumes::delete(target, new.name()).command()).map(drop);
            }

            self.require_unused(run)?;
            volumes::set_aside(run, &old)?;
        }
        volumes::put_in_place(run, &new, &self.claim)
    }
}

impl SwapVolumes {
    /// Another tool may have recreated the StatefulSet, in which case the copy would be missing
    /// messages.
    fn require_unused(&self, run: &Execution<'_>) -> Result<()> {
        let names = &run.plan.names;
        for (pod, _) in
            names.pods.iter().zip(&names.claims).filter(|(_, claim)| **claim == self.claim)
        {
            let found = run.context.tools.api(&run.plan.target).get::<Pod>(pod).require()?;
            ensure!(found.is_none(), "`{pod}` started while it was being copied");
        }
        Ok(())
    }
}
