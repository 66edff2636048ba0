//! Finds the Secrets that the next revision drops, so that they can be kept. Usually that's the
//! chart's own Secret, in the upgrade that switches the pods to mqctl's.

use anyhow::Result;

use crate::helm::HelmRelease;
use crate::helm::manifest_diff::{ChangeKind, ObjectChange};
use crate::kube::kubectl;
use crate::kube::objects::SecretObject;
use crate::kube::tools::Tools;
use crate::live::credentials::chart_secrets;
use crate::live::preview::UpgradePreview;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::operations::deploy::request::ChangeRequest;
use crate::text::Text;

/// The existing Secrets that Helm may delete when it deploys this change.
pub(crate) fn fetch(
    tools: &Tools,
    request: &ChangeRequest<'_>,
    preview: Option<&UpgradePreview>,
) -> Result<Vec<String>> {
    let target = &request.release.target;
    if let Some(preview) = preview {
        let existing = chart_secrets::fetch(tools, target, &removed(&preview.changes.objects))?;
        return Ok(chart_secrets::names(&existing));
    }
    let may_drop = |release: &HelmRelease| release.pending() || !request.opt_ins.without_chart;
    if !request.state.release.get().is_some_and(may_drop) {
        return Ok(Vec::new());
    }

    // Without a preview, Helm might drop any of them.
    let mut secrets: Vec<SecretObject> = tools.read(&kubectl::list_secrets(target)).parse()?;
    secrets.retain(|secret| chart_secrets::is_from_chart(&secret.metadata, target));
    Ok(chart_secrets::names(&secrets))
}

fn removed(changes: &[ObjectChange]) -> Vec<String> {
    changes
        .iter()
        .filter(|change| change.what == ChangeKind::Removed && change.kind == "Secret")
        .map(|change| change.name.clone())
        .collect()
}

/// The Secrets that this revision is known to drop. Those that left earlier don't count.
pub(crate) fn leaving(change: &ReleaseChange<'_>) -> Vec<String> {
    change.preview().map_or_else(Vec::new, |preview| removed(&preview.changes.objects))
}

/// Why the pods restart, if they switch to mqctl's Secret.
pub(crate) fn restart_reason(change: &ReleaseChange<'_>) -> Option<Text> {
    let pod = change.state.pod_spec()?;
    let mut old = leaving(change);
    old.retain(|secret| pod.uses_secret(secret));
    if old.is_empty() {
        return None;
    }

    let reason = format!(
        "The pods will restart to read the cookie and password from Secret {} instead of {}",
        change.release.names.secret,
        old.join(", ")
    );
    Some(reason.into())
}
