//! The Secrets, ConfigMaps and files that the profile refers to. A backup stores them along with
//! the brokers' data, so that it's all you need to restore into a new cluster.
//!
//! They're sensitive, so they go in a separate file. The manifest only records its checksum.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::profile_outline::ProfileOutline;
use super::repository::{Backup, read_json};
use crate::kube::objects::{Kind, ObjectName};
use crate::operations::raw_objects::{overwrite, typed_pod_spec};
use crate::profile::Release;
use crate::system::digest;
use crate::system::dns_names::is_dns_name;
use crate::system::secret::{Secret, SecretKind};
use files::AttachedFiles;

pub(crate) mod collect;
pub(crate) mod files;

const FILE: &str = "attachments.json";

/// Kubernetes and Helm act on Secrets of these types, so a forged backup must not create them.
const RESERVED_TYPES: [&str; 3] =
    ["bootstrap.kubernetes.io/token", "helm.sh/release.v1", "kubernetes.io/service-account-token"];

#[derive(Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub(crate) struct Attachments {
    /// Keyed by kind and name, such as `secret/ldap`.
    objects: BTreeMap<String, Content>,
    /// The archive from [`files::pack`], in base64.
    files: Option<String>,
}

/// A Secret or ConfigMap without its metadata, which could make a controller act on it.
#[derive(Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
struct Content {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    secret_type: Option<String>,
    data: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    binary_data: BTreeMap<String, String>,
}

impl Attachments {
    pub(crate) fn read(backup: &Backup) -> Result<Self> {
        let Some(expected) = &backup.manifest.attachments_sha256 else {
            return Ok(Self::default());
        };
        backup.repository.get(&backup.entry, FILE, &mut |file| {
            let text = read_json(file)?;
            ensure!(checksum(&text) == *expected, "the checksum doesn't match");
            // The parser's error could quote a secret.
            serde_json::from_str(&text).ok().context("the file is damaged")
        })
    }

    /// The manifest that creates this object.
    pub(crate) fn object(&self, name: &ObjectName) -> Option<Value> {
        let content = self.objects.get(&name.to_string())?;
        if content.secret_type.as_deref().is_some_and(|it| RESERVED_TYPES.contains(&it)) {
            return None;
        }

        let kind = if name.kind == Kind::Secret { "Secret" } else { "ConfigMap" };
        let header = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name.name}});
        let mut object = json!(content);
        overwrite(&mut object, &header);
        Some(object)
    }

    /// The first user's password or the Erlang cookie.
    pub(crate) fn credential(&self, release: &Release, kind: SecretKind) -> Option<Secret> {
        let content = self.objects.get(&Kind::Secret.named(&release.names.secret).to_string())?;
        let secret = Secret::from_base64(content.data.get(kind.secret_key())?)?;
        secret.validation_error(kind).is_none().then_some(secret)
    }

    pub(crate) fn files(&self) -> Result<AttachedFiles> {
        match &self.files {
            Some(archive) => AttachedFiles::unpack(&STANDARD.decode(archive)?),
            None => Ok(AttachedFiles::default()),
        }
    }
}

/// Hides the contents of Secrets.
impl fmt::Debug for Attachments {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.objects.keys()).finish()
    }
}

fn checksum(text: &str) -> String {
    digest::sha256_prefix([text.as_bytes()], 64)
}

/// mqctl's own Secrets that can't be regenerated without locking out clients. A release only has
/// the ones its profile needs.
pub(super) fn own_secrets(release: &Release) -> [ObjectName; 4] {
    let Release { profile, names, .. } = release;
    [&names.secret, &names.secret_values, &names.user_passwords, &profile.authority_secret()]
        .map(|name| Kind::Secret.named(name))
}

/// The Secrets and ConfigMaps that the release refers to, except for mqctl's own and the schedule's.
/// `set` is the StatefulSet.
pub(crate) fn referenced(
    release: &Release,
    profile: &ProfileOutline,
    set: &Value,
) -> Vec<ObjectName> {
    let mut objects = profile.source_secrets();
    objects.extend(profile.ingress_secrets());

    let pod = typed_pod_spec(set);
    objects.extend(pod.image_pull_secrets.iter().map(|secret| Kind::Secret.named(secret.name())));
    objects.extend(pod.secret_names().into_iter().map(|name| Kind::Secret.named(name)));
    objects.extend(pod.config_map_uses().iter().map(|used| Kind::ConfigMap.named(used.secret)));

    objects.retain(|object| is_dns_name(&object.name) && !is_generated(release, &object.name));
    objects.sort_by_key(ToString::to_string);
    objects.dedup();
    objects
}

/// Whether mqctl or the operator creates the object.
fn is_generated(release: &Release, name: &str) -> bool {
    const BY_OPERATOR: [&str; 4] =
        ["-default-user", "-erlang-cookie", "-plugins-conf", "-server-conf"];

    let suffix = name.strip_prefix(release.name()).unwrap_or_default();
    name == release.names.start_gate
        || suffix.starts_with("-mqctl-")
        || (release.target.has_operator && BY_OPERATOR.contains(&suffix))
}
