//! Creates the Secret that a public chart would have created for its password and cookie. The pods
//! read mqctl's instead, but applications and the chart's documentation expect this one.

use anyhow::Result;
use serde_json::json;

use crate::engine::{Step, Verb};
use crate::helm::manifest_diff::RESOURCE_POLICY;
use crate::kube::kubectl;
use crate::kube::objects::{Kind, SecretObject, manifest};
use crate::kube::tools::Tools;
use crate::live::credentials;
use crate::live::credentials::chart_secrets;
use crate::operations::credentials::credentials_secret::manifest_up_to_data;
use crate::operations::deploy::change_preview::ChangePreview;
use crate::operations::deploy::release_change::ReleaseChange;
use crate::profile::{Release, SecretSource};
use crate::system::process::StdinPart;

/// `None` unless this is a first install, and the Secret neither exists nor is among the chart's
/// objects. If the user deletes it later, it stays deleted.
pub(crate) fn create(
    tools: &Tools,
    change: &ReleaseChange<'_>,
    preview: &ChangePreview,
) -> Result<Option<Step>> {
    let Release { profile, target, names } = change.release;
    let name = &names.stateful_set;

    // A chart leaves out what comes from the user's own Secret.
    let mut keys = Vec::new();
    for row in profile.chart.existing_secrets() {
        let is_linked =
            matches!(credentials::source_of(profile, row.kind), Some(SecretSource::Secret { .. }));
        keys.extend(row.default_key.filter(|_| !is_linked).map(|key| (key, row.kind)));
    }

    let is_first_install = change.state.secret_annotations.booted.is_none()
        && change.state.release.is_missing()
        && change.state.restored_annotations.is_none()
        && !change.opt_ins.without_chart;
    let may_be_rendered = preview.next.unreadable.is_some()
        || !matches!(manifest::one_among::<SecretObject>(&preview.objects, name), Ok(None));
    if keys.is_empty() || !is_first_install || may_be_rendered {
        return Ok(None);
    }
    if !chart_secrets::fetch(tools, target, std::slice::from_ref(name))?.is_empty() {
        return Ok(None);
    }

    let annotations = json!({RESOURCE_POLICY: "keep"});
    let metadata = json!({"name": name, "labels": target.own_labels(), "annotations": annotations});
    let mut manifest = vec![StdinPart::Text(manifest_up_to_data(&metadata))];
    for (index, (key, kind)) in keys.into_iter().enumerate() {
        let comma = if index == 0 { "" } else { "," };
        manifest.extend([
            StdinPart::Text(format!(r#"{comma}"{key}":""#)),
            StdinPart::Secret(kind),
            StdinPart::Text("\"".to_owned()),
        ]);
    }
    manifest.push(StdinPart::Text("}}".to_owned()));

    // A rotation and a purge find it through the journal.
    let secret = name.clone();
    let step = Step::changes(Verb::CREATE, format!("Secret {name}"), "for applications to read")
        .record(target, move |journal| {
            journal.replaced_secrets.retain(|other| *other != secret);
            journal.replaced_secrets.push(secret.clone());
        });
    Ok(Some(step.run(kubectl::create(target, Kind::Secret, manifest))))
}
