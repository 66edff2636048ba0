//! Reads the old chart's revision, and prepares Helm's records for a step in either direction.

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::engine::execution::Execution;
use crate::helm::manifest_diff::object_name;
use crate::helm::record::ReleaseRecord;
use crate::helm::{self, record_secrets};
use crate::kube::kubectl;
use crate::kube::objects::{SecretObject, manifest};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::credentials::chart_secrets;
use crate::live::rendered::RenderedRelease;
use crate::system::dns_names::is_dns_name;
use crate::system::process::StdinPart;

pub(crate) fn fetch(tools: &Tools, target: &Target, revision: u64) -> Result<RenderedRelease> {
    let reply = tools.run(&helm::manifest_of(target, revision))?;
    Ok(RenderedRelease::parse(&helm::read_manifest(&reply)?)?)
}

/// Clears the status that a killed Helm left behind. The usual rollback wouldn't do, because it
/// starts brokers.
///
/// The plan lists no calls for this, because Helm needs the same permissions.
pub(super) fn clear_pending(run: &Execution<'_>) -> Result<()> {
    let target = &run.plan.target;
    let Some(latest) = fetch_latest(run)? else { return Ok(()) };

    // Either way, the newest record then lists the new chart's objects, so that a rollback
    // removes them.
    match latest.status() {
        "pending-upgrade" => {
            patch(run, latest.revision(), latest.status_patch("failed", Some("Interrupted")))
        }
        "pending-rollback" => {
            let record = helm::record_name(target, &latest.revision().to_string());
            run.require(kubectl::delete(target, &[record]).command()).map(drop)
        }
        _ => Ok(()),
    }
}

/// Adds this revision's objects to the newest one. Helm 3 fails if a rollback brings back an object
/// that still exists, and applications may be reading the ones that were kept.
pub(super) fn list_objects_of(run: &Execution<'_>, revision: u64) -> Result<()> {
    let Some(latest) = fetch_latest(run)? else { return Ok(()) };
    let old = fetch(&run.context.tools, &run.plan.target, revision)?;
    let listed = match RenderedRelease::parse(latest.manifest()) {
        Ok(listed) => listed,
        // The rollback may still work, and Helm says so if it doesn't.
        Err(unreadable) => {
            run.progress.message(&format!("Leaving Helm's record as it is: {unreadable}"));
            return Ok(());
        }
    };

    let missing: Vec<&Value> =
        old.objects().iter().filter(|it| listed.find(&object_name(it)).is_none()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    patch(run, latest.revision(), latest.add_objects_patch(&missing))
}

/// Writes the Secrets' current data into this revision, so that a rollback can't bring back a
/// password or a certificate that has been replaced since.
pub(super) fn update_secrets_of(run: &Execution<'_>, revision: u64) -> Result<()> {
    let (tools, target) = (&run.context.tools, &run.plan.target);
    let old = fetch(tools, target, revision)?;
    let recorded = manifest::all_among::<SecretObject>(old.objects())?;

    let mut names = chart_secrets::names(&recorded);
    names.retain(|name| is_dns_name(name));
    let mut changed = chart_secrets::fetch(tools, target, &names)?;
    changed.retain(|live| {
        !recorded.iter().any(|it| it.metadata.name == live.metadata.name && it.data == live.data)
    });
    if changed.is_empty() {
        return Ok(());
    }

    let name = helm::record_name(target, &revision.to_string()).to_string();
    let found = run.read(&kubectl::get(target, &[name])).require()?;
    let record = found.first().and_then(ReleaseRecord::read);
    let record = record.with_context(|| format!("Helm has no record of revision {revision}"))?;
    patch(run, record.revision(), record.secret_data_patch(&changed))
}

fn fetch_latest(run: &Execution<'_>) -> Result<Option<ReleaseRecord>> {
    let records = run.read(&record_secrets::current(&run.plan.target)).require()?;
    Ok(records.iter().filter_map(ReleaseRecord::read).max_by_key(ReleaseRecord::revision))
}

fn patch(run: &Execution<'_>, revision: u32, patch: StdinPart) -> Result<()> {
    let target = &run.plan.target;
    let record = helm::record_name(target, &revision.to_string());
    run.require(kubectl::patch_secret(target, &record.name, patch).command()).map(drop)
}
