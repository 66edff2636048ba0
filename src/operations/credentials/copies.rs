//! Other Secrets in the namespace that contain the release's password. Applications may read it
//! from the Secret that the release used before mqctl took it over, or from a copy.
//!
//! A rotation finds them by searching for the old password, and records them on mqctl's Secret.
//! `credentials verify` relies on that record, because the old password is gone by then.

use anyhow::Result;

use crate::kube::kubectl;
use crate::kube::objects::SecretObject;
use crate::kube::read::Query;
use crate::kube::tools::Tools;
use crate::live::credentials::chart_secrets;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::secret::references::reference;
use crate::system::secret::{KEYS, Secret, SecretKind};
use crate::text::{Text, text};

/// A Secret key that contains the password, or used to.
pub struct PasswordCopy {
    pub secret: String,
    pub key: String,
    pub content: Secret,
    pub(crate) maintainer: Maintainer,
}

/// Who has to put a new password into a Secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Maintainer {
    /// The chart or operator created it for the default user, or mqctl kept it for applications.
    Mqctl,
    /// It's one of the release's other Secrets.
    Helm,
    /// A controller, such as External Secrets, would undo an edit.
    Controller,
    /// It's immutable, so it would have to be recreated.
    Nobody,
    User,
}

impl Maintainer {
    fn of(secret: &SecretObject, release: &Release, is_kept: bool) -> Self {
        let Release { target, names, .. } = release;
        let name = &secret.metadata.name;
        let is_from_chart = chart_secrets::is_from_chart(&secret.metadata, target);
        let is_for_default_user = (is_from_chart && *name == names.stateful_set)
            || (target.has_operator && *name == format!("{}-default-user", target.release));

        if chart_secrets::has_other_controller(&secret.metadata) {
            Self::Controller
        } else if secret.immutable {
            Self::Nobody
        } else if is_kept || is_for_default_user {
            Self::Mqctl
        } else if is_from_chart {
            Self::Helm
        } else {
            Self::User
        }
    }
}

impl PasswordCopy {
    pub(crate) fn id(&self) -> String {
        format!("{}/{}", self.secret, self.key)
    }

    pub(crate) fn has(&self, password: &Secret) -> bool {
        let content = self.content.reveal();
        content == password.reveal()
            || (!password.is_short() && content.contains(password.reveal()))
    }

    /// Whether the value is a bare password, rather than a URL or file that contains one.
    fn is_plain(&self) -> bool {
        self.has_password_key() || !self.content.reveal().contains([':', '=', '\n'])
    }

    fn has_password_key(&self) -> bool {
        KEYS.contains(&(self.key.as_str(), SecretKind::Password))
    }

    /// Whether [`Self::update_command`] would work, and its result would last.
    pub(crate) fn can_be_patched(&self) -> bool {
        self.is_plain() && !matches!(self.maintainer, Maintainer::Controller | Maintainer::Nobody)
    }

    /// Returns the content with a reference in place of the password. `None` if the password cannot
    /// be located.
    pub(crate) fn with_reference(&self, old: Option<&Secret>) -> Option<String> {
        let password = reference(SecretKind::Password.key());
        match old.filter(|old| self.has(old)) {
            Some(old) => Some(self.content.reveal().replace(old.reveal(), &password)),
            None => self.is_plain().then_some(password),
        }
    }

    /// Returns a command that copies the current password to this key without exposing it in an
    /// argument list.
    pub(crate) fn update_command(&self, release: &Release) -> Text {
        let template =
            format!(r#"go-template={{"data":{{"{}":"{{{{.data.password}}}}"}}}}"#, self.key);
        let read = ["get", "secret", &release.names.secret, "--output", &template];
        let write = kubectl::patch_secret_args(&self.secret);
        text![release.target.kubectl(&read), " | ", release.target.kubectl(&write)]
    }
}

/// Fetches the keys that contain this password, plus those recorded by an earlier rotation.
///
/// # Errors
/// The cluster is unreachable, or the user isn't allowed to list Secrets.
pub(crate) fn find(
    tools: &Tools,
    release: &Release,
    state: &ClusterState,
    password: Option<&Secret>,
) -> Result<Vec<PasswordCopy>> {
    let user = &release.profile.credentials.username;
    // The password could be a common word, so a substring match also requires the username.
    let has_password = |copy: &PasswordCopy| {
        let content = copy.content.reveal();
        password.is_some_and(|password| {
            content == password.reveal() || (copy.has(password) && content.contains(user))
        })
    };

    // The chart's own Secret has to be updated even if the old password is lost.
    let is_chart_password = |copy: &PasswordCopy| {
        copy.maintainer == Maintainer::Mqctl
            && copy.secret == release.names.stateful_set
            && copy.has_password_key()
    };

    let mut copies = fetch_keys(tools, release, state, &kubectl::list_secrets(&release.target))?;
    copies.retain(|copy| {
        has_password(copy)
            || is_chart_password(copy)
            || state.secret_annotations.password_copies.contains(&copy.id())
    });
    Ok(copies)
}

/// Fetches the recorded copies that don't contain this password.
///
/// # Errors
/// The cluster is unreachable, or the user isn't allowed to read these Secrets.
pub(crate) fn outdated(
    tools: &Tools,
    release: &Release,
    state: &ClusterState,
    password: &Secret,
) -> Result<Vec<PasswordCopy>> {
    let ids = &state.secret_annotations.password_copies;
    let mut names: Vec<String> =
        ids.iter().filter_map(|id| Some(format!("secret/{}", id.split_once('/')?.0))).collect();
    names.dedup();
    if names.is_empty() {
        return Ok(Vec::new());
    }

    let mut copies = fetch_keys(tools, release, state, &kubectl::get(&release.target, &names))?;
    copies.retain(|copy| ids.contains(&copy.id()) && !copy.has(password));
    Ok(copies)
}

/// Fetches all keys of these Secrets, except for the Secrets that mqctl maintains.
fn fetch_keys(
    tools: &Tools,
    release: &Release,
    state: &ClusterState,
    query: &Query,
) -> Result<Vec<PasswordCopy>> {
    let mut keys = Vec::new();
    for object in tools.read(query).parse::<SecretObject>()? {
        let metadata = &object.metadata;
        let is_mqctl = metadata
            .labels
            .get("app.kubernetes.io/managed-by")
            .is_some_and(|manager| manager == "mqctl");
        let is_kept = chart_secrets::is_kept(metadata, &release.target, &state.journal);
        if (is_mqctl && !is_kept) || metadata.name == release.names.secret {
            continue;
        }

        let maintainer = Maintainer::of(&object, release, is_kept);
        for key in object.data.keys() {
            let Some(content) = object.decode(key) else { continue };
            let secret = metadata.name.clone();
            keys.push(PasswordCopy { secret, key: key.clone(), content, maintainer });
        }
    }
    Ok(keys)
}
