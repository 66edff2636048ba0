//! What is deployed. Usually that's Helm's latest revision. But a revision that failed or was
//! interrupted may have applied any of its objects, and only the live objects can tell which.

use std::collections::BTreeSet;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::helm::manifest_diff::{ManifestDiff, item_name};
use crate::helm::{self, HelmRelease, Revision};
use crate::kube::objects::manifest::Manifest;
use crate::kube::read::Read;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::kube::{kubectl, objects};
use crate::system::process::{CommandOutput, CommandSpec};
use crate::system::units::parse_thousandths;
use crate::system::yaml;

const SEPARATOR: &str = "\n---";

/// A release's objects as Helm last applied them. They can contain secrets, so never print them.
#[derive(Default)]
pub(crate) struct Deployed {
    /// Empty if there is no release.
    pub(crate) manifest: String,
    /// The newest revision that took full effect. It may still have failed, if `--wait` timed out.
    pub(crate) revision: Option<u64>,
    /// Whether Helm would start the next upgrade from a different manifest. It only removes the
    /// fields and objects that are in that one.
    pub(crate) is_unknown_to_helm: bool,
}

type Run<'a> = &'a dyn Fn(&CommandSpec) -> Result<CommandOutput>;

impl Deployed {
    /// `latest` is the release as `helm list` prints it.
    pub(crate) fn fetch(
        tools: &Tools,
        target: &Target,
        latest: Option<&HelmRelease>,
    ) -> Result<Self> {
        Self::read(tools, target, latest, &|call| tools.run(call))
    }

    /// Like [`Self::fetch`], but reuses Helm's earlier replies. See [`Tools::recall`].
    pub(crate) fn recall(
        tools: &Tools,
        target: &Target,
        latest: Option<&HelmRelease>,
    ) -> Result<Self> {
        Self::read(tools, target, latest, &|call| tools.recall(call))
    }

    fn read(
        tools: &Tools,
        target: &Target,
        latest: Option<&HelmRelease>,
        run: Run<'_>,
    ) -> Result<Self> {
        if !latest.is_some_and(|latest| latest.failed() || latest.is_interrupted_upgrade()) {
            return Ok(Self {
                manifest: helm::read_optional_manifest(&run(&helm::manifest(target))?)?,
                revision: latest.filter(|it| it.deployed()).and_then(|it| it.revision.parse().ok()),
                is_unknown_to_helm: false,
            });
        }

        let history = helm::read_history(&run(&helm::history(target))?)?;
        let success = helm::last_success(&history);
        let in_effect = history.iter().skip_while(|it| success.is_some_and(|good| *it != good));

        let mut manifests = Vec::new();
        for Revision { revision, .. } in in_effect {
            manifests.push(helm::read_manifest(&run(&helm::manifest_of(target, *revision))?)?);
        }

        // Any of its objects may be in effect, so callers have to see that it's unreadable.
        if let Some(manifest) = manifests.iter().rfind(|it| Manifest::parse(it).is_err()).cloned() {
            let revision = success.map(|it| it.revision);
            return Ok(Self { manifest, revision, is_unknown_to_helm: false });
        }

        // Without a revision that's marked as deployed, Helm starts from the latest.
        let has_deployed = success.is_some_and(|it| it.status == "deployed");
        let base = if has_deployed { manifests.first() } else { manifests.last() };
        let base = base.cloned().unwrap_or_default();

        let manifest = merge(tools, target, &base, &manifests)?;
        let is_in_effect = |it: &String| {
            ManifestDiff::between(it, &manifest).is_ok_and(|diff| diff.objects.is_empty())
        };
        let is_fully_applied =
            latest.is_some_and(HelmRelease::failed) && manifests.last().is_some_and(is_in_effect);
        let newest = if is_fully_applied { history.last() } else { success };

        Ok(Self {
            is_unknown_to_helm: manifest != base,
            revision: newest.map(|it| it.revision),
            manifest,
        })
    }
}

/// One object in one revision.
struct Document<'a> {
    /// Such as `service/prodmq`.
    subject: String,
    text: &'a str,
    object: Value,
}

impl<'a> Document<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let [object] = yaml::stream::parse(text).ok()?.try_into().ok()?;
        let kind = objects::kind(&object).to_lowercase();
        Some(Self { subject: format!("{kind}/{}", objects::name(&object)), text, object })
    }
}

/// Returns `base`, with each object taken from the revision that the live object resembles most.
/// `manifests` are all the revisions that may be in effect, oldest first.
fn merge(tools: &Tools, target: &Target, base: &str, manifests: &[String]) -> Result<String> {
    let revisions: Vec<Vec<Document<'_>>> = manifests
        .iter()
        .map(|manifest| manifest.split(SEPARATOR).filter_map(Document::parse).collect())
        .collect();
    let versions_of = |subject: &str| -> Vec<Option<&Document<'_>>> {
        revisions.iter().map(|all| all.iter().find(|it| it.subject == subject)).collect()
    };

    // Most objects are the same in every revision, so there's no need to look at them.
    let mut disputed: BTreeSet<String> =
        revisions.iter().flatten().map(|it| it.subject.clone()).collect();
    disputed.retain(|subject| {
        let versions = versions_of(subject);
        versions.windows(2).any(|it| it[0].map(|it| &it.object) != it[1].map(|it| &it.object))
    });
    let live = tools.read_unrecorded(&kubectl::get(target, &Vec::from_iter(disputed)));
    live.clone().permitted()?;

    let mut merged: Vec<&str> = base.split(SEPARATOR).collect();
    for (subject, read) in &live.0 {
        let versions = versions_of(subject);
        let newest_first = versions.iter().rev().flatten();
        let applied = match read {
            Read::Found(found) => {
                let live = found.first().map(fields).unwrap_or_default();
                newest_first.min_by_key(|it| distance(&fields(&it.object), &live))
            }
            // An object that every revision wants is missing for some other reason.
            Read::Absent if versions.iter().all(Option::is_some) => continue,
            Read::Absent => None,
            Read::Unknown(_) => newest_first.into_iter().next(),
        };

        let is_subject =
            |text: &&str| Document::parse(text).is_some_and(|it| it.subject == *subject);
        match (merged.iter().position(is_subject), applied) {
            (Some(position), Some(document)) => merged[position] = document.text,
            (Some(position), None) => drop(merged.remove(position)),
            (None, document) => merged.extend(document.map(|it| it.text)),
        }
    }
    Ok(merged.join(SEPARATOR))
}

/// Each field that's set, as `path=value`.
type Fields = BTreeSet<String>;

/// How many of the rendered fields the live object lacks, and then how many others it has. The
/// second matters less, because the API server adds defaults.
fn distance(rendered: &Fields, live: &Fields) -> (usize, usize) {
    (rendered.difference(live).count(), live.difference(rendered).count())
}

/// Spells the fields the same way, whether or not the API server has normalized the object.
fn fields(object: &Value) -> Fields {
    let mut fields = Fields::new();
    add_fields(&mut fields, "", object);
    fields
}

fn add_fields(fields: &mut Fields, path: &str, value: &Value) {
    match value {
        Value::Object(map) => {
            for (key, inner) in map {
                add_fields(fields, &format!("{path}.{key}"), inner);
            }
        }
        Value::Array(items) => {
            for item in items {
                let name = item_name(item).unwrap_or_default();
                add_fields(fields, &format!("{path}[{name}]"), item);
            }
        }
        Value::Null | Value::Bool(false) => {}
        Value::String(text) if text.is_empty() => {}
        scalar => {
            let text = scalar.as_str().map_or_else(|| scalar.to_string(), str::to_owned);
            fields.insert(match (path.strip_prefix(".stringData"), parse_thousandths(&text)) {
                (Some(key), _) => format!(".data{key}={}", STANDARD.encode(text)),
                (None, Some(quantity)) => format!("{path}={quantity}"),
                // Helm trims each document, which may cost the last file its line break.
                (None, None) => format!("{path}={}", text.trim_end()),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sees_through_what_the_api_server_changes() {
        let cases = [
            // A quantity is respelled.
            (json!({"size": "1024Mi"}), json!({"size": "2Gi"}), json!({"size": "1Gi"})),
            // A field that the applied revision leaves out gets a default.
            (json!({}), json!({"type": "NodePort"}), json!({"type": "ClusterIP"})),
            (json!({"type": "NodePort"}), json!({}), json!({"type": "NodePort"})),
            (
                json!({"stringData": {"key": "a"}}),
                json!({"stringData": {"key": "b"}}),
                json!({"data": {"key": "YQ=="}}),
            ),
            (json!({"hostNetwork": false}), json!({"hostNetwork": true}), json!({})),
        ];

        for (applied, other, live) in cases {
            let [applied, other, live] = [applied, other, live].each_ref().map(fields);
            assert!(distance(&applied, &live) < distance(&other, &live), "{applied:?}");
        }
    }
}
