//! The manifest of mqctl's own Secret, with placeholders for the secrets. The Secret is not part of the release, so
//! `helm uninstall` does not delete it. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::Step;
use crate::chart::SecretField;
use crate::cluster::{ClusterState, IMAGE_TAG, ROTATING_ANNOTATION};
use crate::profile::Release;
use crate::tools::kubectl;
use crate::tools::process::StdinPart;
use crate::tools::secret::{KEYS, SecretKind};

/// The input for the manifest.
pub(super) struct CredentialsSecret<'a> {
    pub(super) release: &'a Release,
    /// The tag of the image that the volumes belong to.
    pub(super) tag: &'a str,
    /// The new secret of an unfinished rotation, which is stored beside the current one.
    pub(super) next: Option<SecretKind>,
    /// If set, pods that start from now on get the new secret. The list contains the UIDs of the pods that still use
    /// the old one; it is kept on the Secret until the rotation is finished.
    pub(super) ahead: Option<&'a [String]>,
}

impl<'a> CredentialsSecret<'a> {
    /// Returns the Secret without a rotation. It keeps the image tag that the cluster has.
    pub(super) fn new(release: &'a Release, state: &'a ClusterState) -> Self {
        let tag = state.image_tag().unwrap_or(&release.profile.image.tag);
        Self { release, tag, next: None, ahead: None }
    }

    /// Returns the step that writes the Secret.
    pub(super) fn write(&self, detail: impl Into<String>) -> Step {
        let title = format!("Secret {}", self.release.names.secret);
        Step::changes(&title, detail)
            .run(kubectl::apply(&self.release.target, self.manifest()))
            .done(format!("{title} written"))
    }

    pub(super) fn manifest(&self) -> Vec<StdinPart> {
        let mut metadata = json!({"name": self.release.names.secret, "namespace": self.release.target.namespace, "labels": self.release.target.own_labels(), "annotations": {IMAGE_TAG: self.tag}});
        if let Some(pods) = self.ahead {
            metadata["annotations"][ROTATING_ANNOTATION] = pods.join(",").into();
        }
        let user = STANDARD.encode(&self.release.profile.credentials.username);
        let secret = format!(
            r#"{{"apiVersion":"v1","kind":"Secret","type":"Opaque","metadata":{metadata},"data":{{"username":"{user}""#
        );
        let mut parts = vec![StdinPart::Text(secret)];
        let next = self.next.map(|name| (name.secret_key(), name));
        let own = self.release.profile.secret_keys();
        for (key, field) in own {
            let data = match field {
                SecretField::Username => user.clone(),
                SecretField::Text(text) => STANDARD.encode(text),
                SecretField::Secret(_) => continue,
            };
            parts.push(StdinPart::Text(format!(r#","{key}":"{data}""#)));
        }
        let own = own.iter().filter_map(|(key, held)| Some((key.as_str(), held.secret()?)));
        let ahead = self.next.filter(|_| self.ahead.is_some());
        for (key, name) in KEYS.into_iter().chain(next).chain(own) {
            let name = ahead.filter(|next| *next == name.next()).unwrap_or(name);
            parts.extend([
                StdinPart::Text(format!(r#","{key}":""#)),
                StdinPart::Secret(name),
                StdinPart::Text("\"".to_owned()),
            ]);
        }
        parts.push(StdinPart::Text("}}".to_owned()));
        parts
    }
}
