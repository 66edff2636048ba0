//! What must be carried out before a change can be planned: the installation of the operator, the repair of Helm's release
//! record, and the adoption of existing objects.

use anyhow::Result;
use serde_json::Value;

use super::change_preview::{self, ChangePreview};
use crate::cluster::{ClusterState, Existence, helm_records, ownership};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::{OptIns, ReleaseChange};
use crate::plan::{self, Plan, adopt_objects, repair_record};
use crate::profile::Release;
use crate::tools::helm::manifest_diff::{ChangeKind, object_name};
use crate::tools::secret::SecretStore;
use crate::tools::{helm, kubectl};

/// Returns the plan to install the operator, if the release needs it and the user may consent. `manifest` is the value of
/// `--install-operator`. Without a plan, the next read of the release reports a missing operator.
pub(crate) fn operator(
    context: &Context,
    release: &Release,
    verb: &'static str,
    manifest: Option<&str>,
) -> Result<Option<Plan>> {
    let target = &release.target;
    if !target.has_operator || !context.allows(manifest.is_some()) {
        return Ok(None);
    }
    let calls =
        [kubectl::get(target, &[kubectl::operator::object(target)]), kubectl::operator::list_deployments(target)];
    let replies = context.tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
    // An interrupted installation may lack the Deployment. Other installers may label it differently, so only the flag
    // makes that a reason to install.
    let lacks_deployment = kubectl::is_whole_list(&replies[1]) && kubectl::items(&replies[1]).is_empty();
    let is_missing = kubectl::operator::is_missing(&replies[0].stderr) || (lacks_deployment && manifest.is_some());
    let (manifest, timeout) =
        (manifest.unwrap_or(kubectl::operator::MANIFEST), context.timeout_or(release.profile.timeouts.install));
    if !is_missing {
        return Ok(None);
    }
    let objects = fetch_manifest(context, release, manifest)?;
    Ok(Some(plan::operator::install(release, verb, manifest, &objects, timeout)))
}

/// Returns the objects in the operator's manifest, which is a file or a URL.
fn fetch_manifest(context: &Context, release: &Release, manifest: &str) -> Result<Vec<Value>> {
    let hint = "download and check the manifest, then pass --install-operator=FILE";
    // kubectl takes a list with commas.
    if manifest.to_lowercase().contains("http://") {
        let text = format!("`{manifest}` is not encrypted, so the network could change what mqctl installs");
        return Err(Failure::before_changes(ExitCode::Usage, text).hint(hint).into());
    }

    let read = kubectl::operator::read_manifest(&release.target, manifest);
    let reply = context.tools.run(&read, &SecretStore::default())?;
    context.stop_if_interrupted()?;
    if !kubectl::is_whole_list(&reply) {
        let text = format!("cannot read the operator's manifest `{manifest}`: {}", kubectl::last_error_line(&reply));
        return Err(Failure::before_changes(ExitCode::Unreachable, text).hint(hint).into());
    }
    Ok(kubectl::items(&reply))
}

/// Returns the plan to repair a release record that Helm cannot use. Refuses the change if the repair is not allowed.
pub(crate) fn repair(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    opt_ins: OptIns<'_>,
) -> Result<Option<Plan>> {
    if state.release.is_none() {
        return Ok(None);
    }
    let records = helm_records::fetch(&context.tools, release)?;
    match repair_record::refusal(&release.target, &records, &format!("mqctl upgrade {}", release.profile.name)) {
        None => Ok(None),
        Some(_) if opt_ins.repair_record => Ok(Some(repair_record::plan(release, state, &records))),
        Some(refusal) => Err(refusal.into()),
    }
}

/// Returns the plan to adopt existing objects that Helm would refuse to import. Before the first installation it checks
/// all objects of the chart, later only the new ones. Refuses the change if the adoption is not allowed.
pub(super) fn adoption(
    context: &Context,
    change: &ReleaseChange<'_>,
    preview: &Result<ChangePreview>,
) -> Result<Option<Plan>> {
    let new = match preview {
        Ok(preview) => new_objects(change, preview),
        Err(error) if helm::is_about_ownership(error) => change_preview::render_offline(context, change)?,
        Err(_) => return Ok(None),
    };
    let existing = ownership::fetch_conflicts(&context.tools, &change.release.target, &new)?;
    let verb = change.verb.word();
    match adopt_objects::refusal(&change.release.profile, verb, &existing) {
        None => Ok(None),
        Some(_) if change.opt_ins.adopt && adopt_objects::can_adopt(&existing) => {
            Ok(Some(adopt_objects::plan(change.release, change.state, verb, &existing)))
        }
        Some(refusal) => Err(refusal.into()),
    }
}

/// Returns the objects that the change creates. Without a release these are all objects. If the namespace does not
/// exist, the list is empty, because no object can exist in it.
fn new_objects(change: &ReleaseChange<'_>, preview: &ChangePreview) -> Vec<Value> {
    let new = |object: &&Value| match preview.next.as_ref().and_then(|next| next.preview.as_ref()) {
        None => change.state.release.is_none() && change.state.namespace != Existence::Missing,
        Some(preview) => preview
            .changes
            .objects
            .iter()
            .any(|change| change.what == ChangeKind::Created && change.object == object_name(object)),
    };
    preview.objects.iter().filter(new).cloned().collect()
}
