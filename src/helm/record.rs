//! Helm's record of a revision: a Secret that holds gzipped, base64-encoded JSON. It includes the
//! chart's values and every object, so mqctl never prints its contents.
//!
//! Source: helm, pkg/storage/driver/util.go (`encodeRelease`) and secrets.go (the Secret's labels).
//! Both are the same in Helm 3 and Helm 4.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};
use zeroize::{Zeroize as _, Zeroizing};

use super::documents;
use super::manifest_diff::RESOURCE_POLICY;
use super::release::{HelmRelease, record_name};
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::objects::{self, Metadata, SecretObject};
use crate::kube::target::Target;
use crate::system::process::StdinPart;
use crate::system::yaml;

/// The record of one revision.
#[derive(Clone, PartialEq)]
pub struct ReleaseRecord {
    /// That of the Secret that contains the record.
    metadata: Metadata,
    /// The revision, as Helm writes it.
    release: Value,
    summary: Summary,
}

/// The part of a revision that `helm list` and `helm history` show.
#[derive(Clone, Deserialize, PartialEq)]
struct Summary {
    name: Option<String>,
    info: Info,
    chart: Option<Chart>,
}

#[derive(Clone, Deserialize, PartialEq)]
struct Info {
    status: String,
    /// It may quote a Secret.
    description: Option<String>,
    last_deployed: Option<String>,
}

#[derive(Clone, Deserialize, PartialEq)]
struct Chart {
    metadata: Option<ChartMetadata>,
}

#[derive(Clone, Deserialize, PartialEq)]
struct ChartMetadata {
    name: Option<String>,
    version: Option<String>,
}

impl ReleaseRecord {
    /// Returns `None` if the Secret is not a Helm release record.
    pub fn read(object: &Value) -> Option<Self> {
        let SecretObject { metadata, data, .. } = objects::parse(object).ok()?;
        let release = unpack(data.get("release")?)?;

        // serde would also accept a list in place of an object, which couldn't be patched.
        if metadata.label("owner") != Some("helm") || !release["info"].is_object() {
            return None;
        }
        let summary = Summary::deserialize(&release).ok()?;
        Some(Self { metadata, release, summary })
    }

    pub fn revision(&self) -> u32 {
        self.metadata.label("version").and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Returns the status that `helm list` shows, such as `deployed` or `uninstalling`.
    pub fn status(&self) -> &str {
        &self.summary.info.status
    }

    fn description(&self) -> &str {
        self.summary.info.description.as_deref().unwrap_or_default()
    }

    /// Returns all objects as YAML. Some of them may be Secrets.
    pub fn manifest(&self) -> &str {
        self.release["manifest"].as_str().unwrap_or_default()
    }

    /// Returns the user's values, which may include secrets.
    pub(crate) fn values(&self) -> Value {
        self.release["config"].as_object().cloned().unwrap_or_default().into()
    }

    pub(crate) fn is_rollback(&self) -> bool {
        self.description().starts_with("Rollback")
    }

    /// Returns the release as `helm list` would print it.
    pub fn listed(&self) -> HelmRelease {
        let Summary { name, info, chart } = &self.summary;

        let chart = chart.as_ref().and_then(|chart| chart.metadata.clone()).map(|chart| {
            format!("{}-{}", chart.name.unwrap_or_default(), chart.version.unwrap_or_default())
        });

        // The record uses RFC 3339, but `helm list` prints Go's default format.
        let updated = match info.last_deployed.as_deref().unwrap_or_default().parse::<Timestamp>() {
            Ok(time) => time.strftime("%Y-%m-%d %H:%M:%S%.f +0000 UTC").to_string(),
            Err(_) => String::new(),
        };

        // The API server goes on to quote the value, which may be an entire Secret.
        let reason = self.description().split(": Invalid value").next().map(str::to_owned);

        HelmRelease {
            reason: reason.filter(|_| self.status() == "failed"),
            name: name.clone().unwrap_or_default(),
            revision: self.revision().to_string(),
            status: self.status().to_owned(),
            chart: chart.unwrap_or_default(),
            updated,
        }
    }

    /// The merge patch that gives this revision another status, and optionally the reason for it.
    pub(crate) fn status_patch(mut self, status: &str, description: Option<&str>) -> StdinPart {
        self.release["info"]["status"] = status.into();
        if let Some(description) = description {
            self.release["info"]["description"] = description.into();
        }

        let patch = json!({
            "metadata": {"labels": {"status": status}},
            "data": {"release": pack(&self.release)},
        });
        StdinPart::hidden("Helm release record", patch.to_string())
    }

    /// The merge patch that makes `helm uninstall` leave these objects in place.
    pub(crate) fn keep_patch(self, kind: &str, names: &[String]) -> StdinPart {
        self.edit_patch(|object| {
            if objects::kind(object) != kind || !names.iter().any(|it| it == objects::name(object))
            {
                return;
            }

            let annotations = &mut object["metadata"]["annotations"];
            if !annotations.is_object() {
                *annotations = json!({});
            }
            annotations[RESOURCE_POLICY] = "keep".into();
        })
    }

    /// The merge patch that gives the revision's Secrets the data of these ones.
    pub(crate) fn secret_data_patch(self, secrets: &[SecretObject]) -> StdinPart {
        self.edit_patch(|object| {
            let secret = secrets.iter().find(|it| it.metadata.name == objects::name(object));
            if let Some(secret) = secret
                && objects::kind(object) == "Secret"
                && let Some(fields) = object.as_object_mut()
            {
                fields.remove("stringData");
                fields.insert("data".to_owned(), json!(secret.data));
            }
        })
    }

    fn edit_patch(self, edit: impl Fn(&mut Value)) -> StdinPart {
        let documents = self.manifest().split("\n---\n");
        let documents: Vec<String> = documents.map(|it| edit_document(it, &edit)).collect();
        self.manifest_patch(&documents.join("\n---\n"))
    }

    /// The merge patch that adds these objects to the revision.
    pub(crate) fn add_objects_patch(self, objects: &[&Value]) -> StdinPart {
        let mut documents = vec![self.manifest().to_owned()];
        documents.extend(objects.iter().map(|object| format!("# Kept by mqctl\n{object}\n")));
        self.manifest_patch(&documents.join("\n---\n"))
    }

    /// The merge patch that replaces the revision's objects.
    pub(crate) fn manifest_patch(mut self, manifest: &str) -> StdinPart {
        self.release["manifest"] = manifest.into();

        let patch = json!({"data": {"release": pack(&self.release)}});
        StdinPart::hidden("Helm release record", patch.to_string())
    }

    /// Returns the revision as Helm writes it, with all its secrets.
    pub(crate) fn reveal(&self) -> &Value {
        &self.release
    }
}

/// The Secret for a first revision with these objects, as if Helm had installed them.
pub(crate) fn first_revision(
    target: &Target,
    (chart, version): (&str, &str),
    objects: &[Value],
    now: Timestamp,
) -> StdinPart {
    let manifest: Vec<String> = objects.iter().map(|object| format!("---\n{object}\n")).collect();
    let release = json!({
        "name": target.release,
        "namespace": target.namespace,
        "version": 1,
        "chart": {"metadata": {"apiVersion": "v2", "name": chart, "version": version}},
        "manifest": manifest.concat(),
        "info": {
            "status": "deployed",
            "description": "Adopted by mqctl",
            "first_deployed": now.to_string(),
            "last_deployed": now.to_string(),
        },
    });

    let labels =
        json!({"owner": "helm", "name": target.release, "status": "deployed", "version": "1"});
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "helm.sh/release.v1",
        "metadata": {"name": record_name(target, "1").name, "labels": labels},
        "data": {"release": pack(&release)},
    });
    StdinPart::hidden("Helm release record", secret.to_string())
}

/// Prints only the name, because the record contains secrets.
impl fmt::Debug for ReleaseRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReleaseRecord({})", self.metadata.name)
    }
}

/// Overwrites the decoded record, as it contains secrets.
impl Drop for ReleaseRecord {
    fn drop(&mut self) {
        wipe(&mut self.release);
        self.summary.info.description.zeroize();
    }
}

/// A document that `edit` leaves alone keeps its text.
fn edit_document(document: &str, edit: impl Fn(&mut Value)) -> String {
    let parsed = yaml::stream::parse(document);
    let Ok([original]) = parsed.as_deref() else { return document.to_owned() };

    let mut object = original.clone();
    edit(&mut object);
    if object == *original {
        return document.to_owned();
    }

    // JSON means the same in every version of YAML. The header names the template.
    let header: Vec<&str> =
        document.lines().take_while(|line| line.starts_with(['#', '-'])).collect();
    format!("{}\n{object}\n", header.join("\n"))
}

fn wipe(value: &mut Value) {
    match value {
        Value::String(text) => text.zeroize(),
        Value::Array(items) => items.iter_mut().for_each(wipe),
        Value::Object(fields) => fields.values_mut().for_each(wipe),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Decodes a record. It's base64-encoded twice: once by Helm, and once by Kubernetes like any
/// Secret. Like Helm, this also accepts uncompressed records.
fn unpack(data: &str) -> Option<Value> {
    let bytes = Zeroizing::new(STANDARD.decode(STANDARD.decode(data).ok()?).ok()?);
    if !bytes.starts_with(&[0x1f, 0x8b, 0x08]) {
        return serde_json::from_slice(&bytes).ok();
    }

    let mut text = Zeroizing::new(Vec::new());
    GzDecoder::new(bytes.as_slice()).read_to_end(&mut text).ok()?;
    serde_json::from_slice(&text).ok()
}

/// Encodes a revision for the `data` of its Secret.
fn pack(release: &Value) -> String {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
    let text = Zeroizing::new(release.to_string());

    // Writing to memory cannot fail.
    let bytes = gzip.write_all(text.as_bytes()).and_then(|()| gzip.finish()).unwrap_or_default();
    STANDARD.encode(STANDARD.encode(bytes))
}

/// A manifest's objects of one kind, by name. Those in a List aren't included, because Helm can't be
/// told to keep them.
///
/// # Errors
/// A document that mentions the kind is unreadable.
pub(crate) fn objects_of_kind(
    manifest: &str,
    kind: &str,
) -> Result<BTreeMap<String, Value>, Unreadable> {
    mentioning(manifest, kind).try_for_each(|text| Manifest::parse(text).map(drop))?;
    Ok(readable_of_kind(manifest, kind))
}

/// What can still be protected after [`objects_of_kind`] has failed.
pub(crate) fn readable_of_kind(manifest: &str, kind: &str) -> BTreeMap<String, Value> {
    mentioning(manifest, kind)
        .flat_map(documents::readable)
        .filter(|object| objects::kind(object) == kind)
        .map(|object| (objects::name(&object).to_owned(), object))
        .collect()
}

/// Manifests can be large, so only these documents are parsed.
fn mentioning<'a>(manifest: &'a str, kind: &'a str) -> impl Iterator<Item = &'a str> {
    manifest.split("\n---").filter(move |text| text.contains(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(release: &Value) -> Value {
        let labels =
            json!({"name": "q", "owner": "helm", "status": "uninstalling", "version": "4"});
        let metadata = json!({"name": "sh.helm.release.v1.q.v4", "labels": labels});
        json!({"kind": "Secret", "metadata": metadata, "data": {"release": pack(release)}})
    }

    /// Helm's own `list` reads the same record.
    #[test]
    fn record_matches_helm_list() {
        let info = json!({
            "last_deployed": "2026-11-22T09:57:17.15775346+01:00",
            "status": "pending-upgrade",
        });
        let chart = json!({"metadata": {"name": "rabbitmq", "version": "6.18.2"}});
        let listed =
            ReleaseRecord::read(&secret(&json!({"name": "q", "info": info, "chart": chart})))
                .unwrap()
                .listed();

        let words =
            [&listed.name, &listed.revision, &listed.status, &listed.chart].map(String::as_str);
        assert_eq!(words, ["q", "4", "pending-upgrade", "rabbitmq-6.18.2"]);
        assert_eq!(listed.started_at(), Some("2026-11-22T08:57:17.15775346Z".parse().unwrap()));
    }

    #[test]
    fn reads_only_records() {
        for release in [json!({}), json!([]), json!({"info": {}})] {
            assert_eq!(ReleaseRecord::read(&secret(&release)), None, "{release}");
        }
        assert_eq!(ReleaseRecord::read(&json!({"data": {"release": "!"}})), None);

        let mut plain = secret(&Value::Null);
        plain["data"]["release"] =
            STANDARD.encode(STANDARD.encode(r#"{"info":{"status":"deployed"}}"#)).into();
        assert_eq!(ReleaseRecord::read(&plain).unwrap().status(), "deployed");
    }

    #[test]
    fn an_unreadable_document_makes_its_kind_unknown() {
        let manifest = "kind: Secret\nmetadata: {name: a}\n---\nkind: Secret\nb: c: d\n";
        assert!(objects_of_kind(manifest, "Secret").is_err());
        assert!(readable_of_kind(manifest, "Secret").contains_key("a"));
        assert!(objects_of_kind(manifest, "Service").unwrap().is_empty());
    }

    #[test]
    fn prints_no_contents() {
        let record = ReleaseRecord::read(&secret(&json!({"info": {"status": "canary"}}))).unwrap();
        let shown = format!("{record:?}");
        assert!(!shown.contains("canary") && !shown.contains("H4sI"), "{shown}");
    }
}
