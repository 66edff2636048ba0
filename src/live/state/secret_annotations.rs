//! The annotations on mqctl's own Secret, which outlive the release.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::backup;
use crate::kube::annotations::{BINDINGS, BOOTED_TAG, PROFILE, PROTECTED, REHEARSAL_OF};
use crate::kube::objects::SecretObject;
use crate::system::dns_names::{is_dns_label, is_name_char};
use crate::system::secret::SecretKind;

/// Records the image tag that the volumes were created for.
pub const IMAGE_TAG: &str = "mqctl/image-tag";

/// Records which other Secrets held the password when it was rotated, each as `SECRET/KEY`.
pub const COPIES_ANNOTATION: &str = "mqctl/password-copies";

/// The metadata of mqctl's own Secret: everything except the secrets themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretAnnotations {
    /// Whether the Secret exists.
    pub exists: bool,
    /// Stable from the first install until a purge.
    pub uid: Option<String>,
    pub created: Option<jiff::Timestamp>,
    /// The brokers' default user.
    pub username: Option<String>,
    /// The image tag that the volumes were created for.
    pub tag: Option<String>,
    /// The image tag that the brokers booted with.
    pub booted: Option<String>,
    /// The keys of its data.
    pub keys: Vec<String>,
    /// The secret being rotated. The profile, the Secret and the brokers may each have the old or
    /// the new value.
    pub rotation: Option<SecretKind>,
    /// The keys in other Secrets that held the password when it was rotated.
    pub password_copies: Vec<String>,
    /// The Secrets that mqctl may have written for applications.
    pub bindings: Vec<String>,
    /// The last applied profile, encoded.
    pub profile: Option<String>,
    /// Whether a profile with `protected: true` has been applied.
    pub is_protected: bool,
    /// Set if mqctl may have created a `CronJob` for backups.
    pub backup_schedule: Option<String>,
    /// The production namespace, if the release is a rehearsal.
    pub rehearsal_of: Option<String>,
}

impl SecretAnnotations {
    pub(super) fn from_secret(secret: &SecretObject) -> Self {
        let username = secret.data.get("username").and_then(|data| STANDARD.decode(data).ok());
        let annotation = |key: &str| secret.metadata.annotations.get(key).cloned();
        let list =
            |key: &str| annotation(key).map(|list| list.split(',').map(str::to_owned).collect());

        Self {
            exists: true,
            uid: Some(secret.metadata.uid.clone()),
            created: secret.metadata.creation_timestamp.parse().ok(),
            username: username.and_then(|bytes| String::from_utf8(bytes).ok()),
            tag: annotation(IMAGE_TAG).filter(|tag| is_tag(tag)),
            booted: annotation(BOOTED_TAG).filter(|tag| is_tag(tag)),
            keys: secret.data.keys().cloned().collect(),
            rotation: rotated_secret(secret),
            password_copies: list(COPIES_ANNOTATION).unwrap_or_default(),
            bindings: list(BINDINGS).unwrap_or_default(),
            profile: annotation(PROFILE),
            is_protected: annotation(PROTECTED).is_some(),
            backup_schedule: annotation(backup::SCHEDULE),
            rehearsal_of: annotation(REHEARSAL_OF).filter(|namespace| is_dns_label(namespace)),
        }
    }
}

/// A recovery appends the tag to the image repository, so a `/` could select a different image.
pub(crate) fn is_tag(text: &str) -> bool {
    text.chars().all(|c| is_name_char(c) || matches!(c, '@' | ':'))
}

/// Once the new password is the current one, the rotation is over, because the brokers pick it up
/// on their next boot. The journal tracks whether any pods still have the old one.
fn rotated_secret(secret: &SecretObject) -> Option<SecretKind> {
    SecretKind::BOTH.into_iter().find(|kind| {
        let next = secret.data.get(kind.next().secret_key());
        next.is_some() && next != secret.data.get(kind.secret_key())
    })
}
