//! The notes that mqctl keeps on its own Secret. They remain after the release is deleted.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::backup;
use crate::kube::annotations::{BINDINGS, BOOTED_TAG, PROFILE, PROTECTED, REHEARSAL_OF};
use crate::kube::objects::SecretObject;
use crate::system::secret::SecretKind;
use crate::system::units::{is_dns_label, is_name_char};

/// The annotation of mqctl's Secret with the image tag that the volumes were created for. It
/// remains after the release is deleted.
pub const IMAGE_TAG: &str = "mqctl/image-tag";

/// The annotation of mqctl's Secret with the other Secrets that had the password at a rotation,
/// each as `SECRET/KEY`.
pub const COPIES_ANNOTATION: &str = "mqctl/password-copies";

/// The metadata of mqctl's own Secret: everything except the secrets themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretAnnotations {
    /// Whether the Secret exists.
    pub exists: bool,
    /// It stays the same from the first installation until a purge.
    pub uid: Option<String>,
    /// The first user of the brokers.
    pub username: Option<String>,
    /// The image tag that the volumes were created for.
    pub tag: Option<String>,
    /// The image tag with which the brokers have booted.
    pub booted: Option<String>,
    /// The keys of its data.
    pub keys: Vec<String>,
    /// The secret whose rotation is in progress. Profile, Secret and brokers may each have the old
    /// or the new one.
    pub rotation: Option<SecretKind>,
    /// The keys of other Secrets that had the password at a rotation.
    pub password_copies: Vec<String>,
    /// The Secrets that mqctl may have written for applications.
    pub bindings: Vec<String>,
    /// The encoded profile of the last change.
    pub profile: Option<String>,
    /// Whether a profile with `protected: true` has been applied.
    pub is_protected: bool,
    /// Is set if mqctl may have created a `CronJob` for backups.
    pub backup_schedule: Option<String>,
    /// The namespace of production, if the release is a rehearsal.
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

/// A recovery appends the tag to the image repository, where a `/` would lead to another image.
pub(crate) fn is_tag(text: &str) -> bool {
    text.chars().all(|c| is_name_char(c) || matches!(c, '@' | ':'))
}

/// If the new password is already the current one, the rotation is over, because the brokers get it
/// at their next boot. The journal tells if pods still have the old password.
fn rotated_secret(secret: &SecretObject) -> Option<SecretKind> {
    SecretKind::BOTH.into_iter().find(|kind| {
        let next = secret.data.get(kind.next().secret_key());
        next.is_some() && next != secret.data.get(kind.secret_key())
    })
}
