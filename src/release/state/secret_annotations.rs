//! The notes that mqctl keeps on its own Secret. They remain after the release is deleted.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::backup::{self, BackupNote, RestoreNote};
use crate::chart::SecretField;
use crate::kube::annotations::{BINDINGS, BOOTED_TAG, DELETED_BROKERS, PROFILE, PROTECTED};
use crate::kube::objects::SecretObject;
use crate::kube::rebuild_note::REBUILD;
use crate::system::secret::SecretKind;
use crate::system::timestamp::Timestamp;

/// The annotation of mqctl's Secret with the image tag that the volumes were created for. It
/// remains after the release is deleted.
pub const IMAGE_TAG: &str = "mqctl/image-tag";

/// The annotation of mqctl's Secret with the names of the chart's own Secrets that mqctl deletes
/// when every pod has been replaced.
pub const REPLACED_SECRETS_ANNOTATION: &str = "mqctl/outgoing-secrets";

/// The annotation of mqctl's Secret during a rotation that gives the new password to the pods
/// before the brokers have it. It lists the uids of the pods that still have the old password,
/// because their probes log in with it.
pub const ROTATING_ANNOTATION: &str = "mqctl/rotating";

/// The annotation of mqctl's Secret with the uids of the pods that an upgrade has to restart,
/// because their configuration changes and the chart does not restart them.
pub const OUTDATED_PODS_ANNOTATION: &str = "mqctl/outdated-pods";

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
    /// The chart's own Secrets that mqctl keeps until every pod has been replaced.
    pub outgoing: Vec<String>,
    /// The secret whose rotation is in progress. Profile, Secret and brokers may each have the old
    /// or the new one.
    pub rotation: Option<SecretKind>,
    /// The uids of the pods that existed before an unfinished rotation.
    pub rotating: Option<Vec<String>>,
    /// The uids of the pods that existed before the last change of their configuration.
    pub outdated_pods: Vec<String>,
    /// The keys of other Secrets that had the password at a rotation.
    pub password_copies: Vec<String>,
    /// The Secrets that mqctl may have written for applications.
    pub bindings: Vec<String>,
    /// The encoded profile of the last change.
    pub profile: Option<String>,
    /// The note of the last rebuild.
    pub rebuild: Option<String>,
    /// Whether a profile with `protected: true` has been applied.
    pub is_protected: bool,
    /// The number of brokers that the release had when it was deleted.
    pub deleted_brokers: Option<u32>,
    pub last_backup: Option<BackupNote>,
    /// When a backup has last failed.
    pub failed_backup: Option<Timestamp>,
    /// The restore that is unfinished.
    pub restore: Option<RestoreNote>,
    /// Is set if mqctl may have created a `CronJob` for backups.
    pub backup_schedule: Option<String>,
}

impl SecretAnnotations {
    /// Whether the Secret has these additional keys, which the chart reads.
    pub(crate) fn has_keys(&self, keys: &[(String, SecretField)]) -> bool {
        keys.iter().all(|(key, _)| self.keys.contains(key))
    }

    pub(super) fn from_secret(secret: &SecretObject) -> Self {
        let username = secret.data.get("username").and_then(|data| STANDARD.decode(data).ok());
        let annotation = |key: &str| secret.metadata.annotations.get(key).cloned();
        let list =
            |key: &str| annotation(key).map(|list| list.split(',').map(str::to_owned).collect());

        Self {
            exists: true,
            uid: Some(secret.metadata.uid.clone()),
            username: username.and_then(|bytes| String::from_utf8(bytes).ok()),
            tag: annotation(IMAGE_TAG),
            booted: annotation(BOOTED_TAG),
            keys: secret.data.keys().cloned().collect(),
            outgoing: list(REPLACED_SECRETS_ANNOTATION).unwrap_or_default(),
            rotation: rotated_secret(secret),
            rotating: list(ROTATING_ANNOTATION),
            outdated_pods: list(OUTDATED_PODS_ANNOTATION).unwrap_or_default(),
            password_copies: list(COPIES_ANNOTATION).unwrap_or_default(),
            bindings: list(BINDINGS).unwrap_or_default(),
            profile: annotation(PROFILE),
            rebuild: annotation(REBUILD),
            is_protected: annotation(PROTECTED).is_some(),
            deleted_brokers: annotation(DELETED_BROKERS).and_then(|number| number.parse().ok()),
            last_backup: annotation(backup::LAST_BACKUP)
                .and_then(|note| serde_json::from_str(&note).ok()),
            failed_backup: annotation(backup::FAILED_BACKUP)
                .and_then(|time| Timestamp::read(&time)),
            restore: annotation(backup::RESTORE).and_then(|note| serde_json::from_str(&note).ok()),
            backup_schedule: annotation(backup::SCHEDULE),
        }
    }
}

/// If the new password is already the current one, the rotation is over, because the brokers get it
/// at their next boot. It goes on while pods still have the old password.
fn rotated_secret(secret: &SecretObject) -> Option<SecretKind> {
    if secret.metadata.annotations.contains_key(ROTATING_ANNOTATION) {
        return Some(SecretKind::Password);
    }

    SecretKind::BOTH.into_iter().find(|kind| {
        let next = secret.data.get(kind.next().secret_key());
        next.is_some() && next != secret.data.get(kind.secret_key())
    })
}
