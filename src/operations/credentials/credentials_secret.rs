//! The manifest of mqctl's own Secret, with placeholders for the secrets. The Secret is not part of
//! the release, so `helm uninstall` does not delete it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::engine::{Step, StepId, Verb};
use crate::kube::annotations::{PROFILE, REHEARSAL_OF};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::state::{ClusterState, IMAGE_TAG};
use crate::profile::{Release, record};
use crate::system::process::StdinPart;
use crate::system::secret::{KEYS, SecretKind};

pub(crate) const WRITE_STEP: StepId = StepId("write the Secret");

pub(crate) struct CredentialsSecret<'a> {
    pub(crate) release: &'a Release,
    /// The tag of the image that the volumes belong to.
    pub(crate) tag: &'a str,
    /// The recorded profile to keep. If `None`, the Secret records the profile in `release`.
    pub(crate) recorded: Option<&'a str>,
    /// The new secret from an unfinished rotation, stored alongside the current one.
    pub(crate) next: Option<SecretKind>,
}

impl<'a> CredentialsSecret<'a> {
    /// Returns the Secret with no rotation in progress, keeping the recorded image tag and profile.
    pub(crate) fn new(release: &'a Release, state: &'a ClusterState) -> Self {
        let tag = state.image_tag().unwrap_or(&release.profile.image.tag);
        // Taking over a release doesn't apply a profile, so this is empty until the first upgrade.
        let recorded = Some(state.secret_annotations.profile.as_deref().unwrap_or_default());
        Self { release, tag, recorded, next: None }
    }

    pub(crate) fn write(&self, detail: impl Into<String>) -> Step {
        let object = format!("Secret {}", self.release.names.secret);
        Step::changes(Verb::WRITE, object, detail).id(WRITE_STEP).run(kubectl::apply(
            &self.release.target,
            &[Kind::Secret.named(&self.release.names.secret)],
            self.manifest(),
        ))
    }

    /// The JSON is put together from parts, because the secrets are filled in only when the command
    /// runs.
    pub(crate) fn manifest(&self) -> Vec<StdinPart> {
        let Release { profile, target, names } = self.release;

        let recorded = self.recorded.map_or_else(|| record::encode(profile), str::to_owned);
        let mut metadata = json!({
            "name": names.secret,
            "namespace": target.namespace,
            "labels": target.own_labels(),
            "annotations": {IMAGE_TAG: self.tag, PROFILE: recorded},
        });
        if let Some(origin) = &profile.rehearsal_of {
            metadata["annotations"][REHEARSAL_OF] = origin.as_str().into();
        }

        // Keys that aren't sensitive.
        let user = STANDARD.encode(&profile.credentials.username);
        let start = manifest_up_to_data(&metadata);
        let mut parts = vec![StdinPart::Text(format!(r#"{start}"username":"{user}""#))];
        for (key, text) in profile.extra_secret_keys() {
            let data = STANDARD.encode(text);
            parts.push(StdinPart::Text(format!(r#","{key}":"{data}""#)));
        }

        // Sensitive keys: mqctl's own, plus the new secret from an unfinished rotation.
        let next = self.next.map(|kind| (kind.secret_key(), kind));
        for (key, kind) in KEYS.into_iter().chain(next) {
            parts.extend([
                StdinPart::Text(format!(r#","{key}":""#)),
                StdinPart::Secret(kind),
                StdinPart::Text("\"".to_owned()),
            ]);
        }

        parts.push(StdinPart::Text("}}".to_owned()));
        parts
    }
}

/// The JSON of a Secret up to the first key of its `data`. Two braces are left open.
pub(crate) fn manifest_up_to_data(metadata: &Value) -> String {
    let kind = r#""apiVersion":"v1","kind":"Secret","type":"Opaque""#;
    format!(r#"{{{kind},"metadata":{metadata},"data":{{"#)
}
