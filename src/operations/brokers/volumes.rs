//! Sets the volume of a stopped broker aside under another claim name, or puts one in its place.
//!
//! Kubernetes cannot rename a claim. mqctl reserves the volume for a claim with the new name,
//! creates that claim, and then deletes the old one. The volume never enters the phase `Released`,
//! so Kubernetes does not apply its reclaim policy. An interrupted rename can be repeated or
//! reversed at any point.

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::engine::execution::{Execution, timed_out};
use crate::engine::{Task, wait};
use crate::kube::annotations::DATA_SINCE;
use crate::kube::kubectl;
use crate::kube::objects::persistent_volume::PersistentVolume;
use crate::kube::objects::{self, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::VolumeClaim;
use crate::system::digest;
use crate::system::process::StdinPart;

/// Labels the claims that have been set aside. They don't carry the release's labels, so even a
/// purge leaves them alone.
const OLD_VOLUME_OF: &str = "mqctl/old-volume-of";
/// The labels and annotations that a claim gets when it's put in place, as JSON.
pub(crate) const FINAL_METADATA: &str = "mqctl/final-metadata";

/// Selects the claims that have been set aside.
pub(crate) fn old_claims_selector(target: &Target) -> String {
    format!("{OLD_VOLUME_OF}={}", target.release)
}

/// Reads the claims that have been set aside.
pub(crate) fn fetch_old_claims(context: &Context, target: &Target) -> Result<Vec<VolumeClaim>> {
    let selector = old_claims_selector(target);
    Ok(context.tools.api(target).select(&selector).require()?)
}

/// A dry run that fails unless the user is allowed to rename the claims of these
/// `PersistentVolumes`. That permission is cluster-wide, so the usual check doesn't cover it.
pub(crate) fn check_permission(target: &Target, volumes: &[&str]) -> Op {
    let args = [&["patch", "persistentvolume", "--dry-run=server", "--patch={}"], volumes].concat();
    Op::unchecked(kubectl::call(target, &args))
}

/// A broker's volume, which may be in place or set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokerVolume {
    /// The name of the claim that the broker's pod mounts.
    pub(crate) claim: String,
    /// The name of the `PersistentVolume`. Unlike the claim's UID, it survives a rename.
    pub(crate) volume: String,
}

impl BrokerVolume {
    /// `claim` may be the broker's own, or one that has been set aside.
    pub(crate) fn new(claim: &VolumeClaim) -> Self {
        let name = &claim.metadata.name;
        let volume = claim.spec.volume_name.clone();
        Self { claim: name.strip_suffix(&suffix(&volume)).unwrap_or(name).to_owned(), volume }
    }

    /// The claim's name while the volume is set aside.
    pub(crate) fn old_claim(&self) -> String {
        format!("{}{}", self.claim, suffix(&self.volume))
    }
}

fn suffix(volume: &str) -> String {
    format!("-old-{}", digest::sha256_prefix([volume.as_bytes()], 5))
}

#[derive(Debug)]
pub(super) struct SetAside(pub(super) BrokerVolume);

impl Task for SetAside {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        rename_ops(target, &self.0.volume, &self.0.claim)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        set_aside(run, &require_claim(run, &self.0.claim, &self.0.volume)?)
    }
}

#[derive(Debug)]
pub(crate) struct BringBack(pub(crate) BrokerVolume);

impl Task for BringBack {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        rename_ops(target, &self.0.volume, &self.0.old_claim())
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let old = require_claim(run, &self.0.old_claim(), &self.0.volume)?;
        put_in_place(run, &old, &self.0.claim)
    }
}

/// Undoes an unfinished attempt to bring a volume back. Otherwise, Kubernetes would bind it to the
/// next claim with the broker's claim name.
#[derive(Debug)]
pub(crate) struct KeepAside(pub(crate) BrokerVolume);

impl Task for KeepAside {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![reserve(target, &self.0.volume, "CLAIM", None)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let Self(kept) = self;

        let holder = fetch_volume(run, &kept.volume)?.unwrap_or_default().spec.claim_ref;
        if holder.namespace != target.namespace || holder.name != kept.claim {
            return Ok(());
        }

        let name = kept.old_claim();
        let claim = require_claim(run, &name, &kept.volume)?;
        run.require(reserve(target, &kept.volume, &name, claim.uid()).command())?;
        Ok(())
    }
}

fn require_claim(run: &Execution<'_>, name: &str, volume: &str) -> Result<CopyableClaim> {
    let claim = fetch_claim(run, name)?;
    let claim = claim.filter(|claim| claim.volume() == volume);
    claim.with_context(|| format!("PVC `{name}` is no longer bound to volume `{volume}`"))
}

/// The value of [`FINAL_METADATA`] for a claim that will take the place of this one.
pub(crate) fn final_metadata(claim: &VolumeClaim) -> String {
    // Kubernetes' own annotations describe the current binding.
    let mut annotations = claim.metadata.annotations.clone();
    annotations.retain(|key, _| !key.contains("kubernetes.io/"));
    annotations.insert(DATA_SINCE.to_owned(), claim.data_since().to_owned());

    json!({"labels": claim.metadata.labels, "annotations": annotations}).to_string()
}

/// Renames a broker's claim. No pod may be using it, unless the claim has been deleted.
pub(crate) fn set_aside(run: &Execution<'_>, claim: &CopyableClaim) -> Result<()> {
    let mut labels = run.plan.target.own_labels();
    labels[OLD_VOLUME_OF] = run.plan.target.release.as_str().into();

    let annotations = json!({FINAL_METADATA: final_metadata(&claim.fields)});
    let name = BrokerVolume::new(&claim.fields).old_claim();
    rename(run, claim, &name, &NewMetadata { labels, annotations })
}

/// Renames a claim annotated with [`FINAL_METADATA`] so that a broker mounts it.
pub(crate) fn put_in_place(run: &Execution<'_>, claim: &CopyableClaim, name: &str) -> Result<()> {
    rename(run, claim, name, &serde_json::from_str(claim.require_final_metadata()?)?)
}

/// Anyone who can create a claim could have written [`FINAL_METADATA`], so nothing else is taken
/// from it.
#[derive(Default, Deserialize)]
#[serde(default)]
struct NewMetadata {
    labels: Value,
    annotations: Value,
}

fn rename(
    run: &Execution<'_>,
    former: &CopyableClaim,
    name: &str,
    new: &NewMetadata,
) -> Result<()> {
    let target = &run.plan.target;
    let volume = former.volume();

    // A claim can refer to any volume in the cluster, even one it can't bind to.
    let holder = fetch_volume(run, volume)?.unwrap_or_default().spec.claim_ref;
    ensure!(
        holder.namespace == target.namespace
            && (holder.name == former.name() || holder.name == name),
        "PVC `{}` refers to a volume that belongs to another claim",
        former.name()
    );

    if let Some(existing) = fetch_claim(run, name)? {
        // This claim is left over from an interrupted rename. If that rename went the other way,
        // the claim has lost its volume, and Kubernetes will only rebind it by UID.
        ensure!(existing.volume() == volume, "PVC `{name}` is already bound to another volume");
        run.require(reserve(target, volume, name, existing.uid()).command())?;
    } else {
        let metadata = json!({"name": name, "labels": new.labels, "annotations": new.annotations});
        let claim = vec![StdinPart::Text(claim(&metadata, &former.spec).to_string())];
        run.require(reserve(target, volume, name, None).command())?;
        run.require(kubectl::create(target, Kind::PersistentVolumeClaim, claim).command())?;
    }

    let binding = wait::until_clear(run, run.plan.timeout, || {
        let renamed = run.context.tools.api(target).get::<VolumeClaim>(name).require()?;
        if renamed.is_some_and(|it| it.status.phase == "Bound" && it.spec.volume_name == volume) {
            return Ok(Ok(()));
        }
        Ok(Err(format!("PVC `{name}` was not bound to volume `{volume}`")))
    })?;
    binding.map_err(timed_out)?;

    // A claim that was already deleted disappears with its pod.
    if former.fields.metadata.deletion_timestamp.is_none() {
        run.require(delete(target, former.name()).command())?;
    }
    Ok(())
}

/// The operations that rename the claim `former`.
pub(crate) fn rename_ops(target: &Target, volume: &str, former: &str) -> Vec<Op> {
    vec![
        reserve(target, volume, "CLAIM", None),
        kubectl::create(target, Kind::PersistentVolumeClaim, Vec::new()),
        delete(target, former),
    ]
}

/// Source: Kubernetes documentation, Persistent Volumes, "Reserving a `PersistentVolume`".
fn reserve(target: &Target, volume: &str, claim: &str, uid: Option<&str>) -> Op {
    let patch = json!({"spec": {"claimRef": {"name": claim, "uid": uid, "resourceVersion": null}}});
    let args = ["patch", "persistentvolume", volume, "--type=merge", "--patch-file", "/dev/stdin"];
    Op::unchecked(kubectl::call(target, &args).with_stdin(vec![StdinPart::Text(patch.to_string())]))
}

pub(crate) fn claim(metadata: &Value, spec: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
}

pub(crate) fn delete(target: &Target, claim: &str) -> Op {
    kubectl::delete(target, &[Kind::PersistentVolumeClaim.named(claim)])
}

/// A claim with its whole `spec`, which a rename copies.
pub(crate) struct CopyableClaim {
    fields: VolumeClaim,
    spec: Value,
}

impl CopyableClaim {
    pub(crate) fn name(&self) -> &str {
        &self.fields.metadata.name
    }

    pub(crate) fn volume(&self) -> &str {
        &self.fields.spec.volume_name
    }

    fn uid(&self) -> Option<&str> {
        Some(self.fields.metadata.uid.as_str()).filter(|uid| !uid.is_empty())
    }

    pub(crate) fn require_final_metadata(&self) -> Result<&str> {
        let saved = self.fields.metadata.annotation(FINAL_METADATA);
        saved.with_context(|| format!("PVC `{}` was not created by mqctl", self.name()))
    }
}

pub(crate) fn fetch_claim(run: &Execution<'_>, name: &str) -> Result<Option<CopyableClaim>> {
    let subject = Kind::PersistentVolumeClaim.named(name).to_string();
    let found = run.read(&kubectl::get(&run.plan.target, &[subject])).require()?.pop();
    let Some(mut claim) = found else { return Ok(None) };
    Ok(Some(CopyableClaim { fields: objects::read(&claim)?, spec: claim["spec"].take() }))
}

pub(crate) fn fetch_volume(run: &Execution<'_>, name: &str) -> Result<Option<PersistentVolume>> {
    Ok(run.context.tools.api(&run.plan.target).get(name).require()?)
}
