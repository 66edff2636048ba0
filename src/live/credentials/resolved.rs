//! The secrets that mqctl has found for a release, and where each one comes from.

use std::path::PathBuf;

use crate::profile::{Profile, SecretSource};
use crate::system::secret::{Secret, SecretKind, SecretStore};

/// Where a secret was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CredentialOrigin {
    /// A source in the profile, even if mqctl's Secret stands in for it.
    Profile(String),
    /// The secrets file next to the profile.
    File,
    /// mqctl's own Secret in the cluster.
    Cluster,
    /// The backup that is being restored.
    Backup,
    /// A variable that was passed to `init`.
    Variable(&'static str),
    /// A chart value that was passed to `init`.
    Values,
    /// The secret was not found. mqctl generates it when it executes the plan.
    Generated,
}

/// The secrets that were found, and where each one comes from.
#[derive(Debug)]
pub struct ResolvedCredentials {
    pub secrets: SecretStore,
    pub origins: Vec<(SecretKind, CredentialOrigin)>,
    /// The secrets file to write to.
    pub file: PathBuf,
    /// The file's display name in plans and messages.
    pub file_title: String,
    pub inherited: Option<Inherited>,
    /// Whether mqctl's Secret already holds these values for both secrets.
    pub in_cluster: bool,
}

/// The credentials that a copy in another namespace takes from the profile's main secrets file.
#[derive(Debug)]
pub struct Inherited {
    pub(crate) kinds: Vec<SecretKind>,
    pub(crate) file: PathBuf,
    pub(super) title: String,
}

impl ResolvedCredentials {
    pub(super) fn none() -> Self {
        Self {
            secrets: SecretStore::default(),
            origins: Vec::new(),
            file: PathBuf::new(),
            file_title: String::new(),
            inherited: None,
            in_cluster: false,
        }
    }

    /// The display name of the file that has this secret, or that would get it.
    pub(crate) fn title_of_file_with(&self, kind: SecretKind) -> &str {
        let inherited = self.inherited.as_ref().filter(|it| it.kinds.contains(&kind));
        inherited.map_or(&self.file_title, |it| &it.title)
    }

    pub fn origin(&self, kind: SecretKind) -> &CredentialOrigin {
        match self.origins.iter().find(|(known, _)| *known == kind) {
            Some((_, origin)) => origin,
            None => &CredentialOrigin::Generated,
        }
    }

    pub(crate) fn insert(&mut self, kind: SecretKind, secret: Secret, origin: CredentialOrigin) {
        self.secrets.insert(kind, secret);
        self.origins.push((kind, origin));
    }

    pub(super) fn forget(&mut self, kind: SecretKind) {
        self.secrets.remove(kind);
        self.origins.retain(|(known, _)| *known != kind);
    }

    pub(super) fn add_missing(&mut self, mut secrets: SecretStore, origin: &CredentialOrigin) {
        for kind in SecretKind::BOTH {
            if self.secrets.get(kind).is_none()
                && let Some(secret) = secrets.remove(kind)
            {
                self.insert(kind, secret, origin.clone());
            }
        }
    }

    /// The secrets that are short enough to guess.
    pub fn short(&self) -> Vec<SecretKind> {
        SecretKind::BOTH
            .into_iter()
            .filter(|&kind| self.secrets.get(kind).is_some_and(Secret::is_short))
            .collect()
    }

    /// The secrets that weren't found anywhere.
    pub fn to_generate(&self) -> Vec<SecretKind> {
        SecretKind::BOTH
            .into_iter()
            .filter(|&kind| *self.origin(kind) == CredentialOrigin::Generated)
            .collect()
    }

    /// Describes where these secrets come from, for the plan.
    pub fn describe_sources(&self, kinds: &[SecretKind]) -> String {
        if let [cookie, password] = kinds
            && self.source_title(*cookie) == self.source_title(*password)
        {
            return format!("cookie and password from {}", self.source_title(*cookie));
        }

        let mut parts = Vec::new();
        for &kind in kinds {
            let noun = if kind == SecretKind::ErlangCookie { "cookie" } else { "password" };
            parts.push(format!("{noun} from {}", self.source_title(kind)));
        }
        parts.join(", ")
    }

    fn source_title(&self, kind: SecretKind) -> &str {
        match self.origin(kind) {
            CredentialOrigin::Profile(source) => source,
            CredentialOrigin::Backup => "the backup",
            // An earlier step in the plan saves these to the file.
            CredentialOrigin::File
            | CredentialOrigin::Cluster
            | CredentialOrigin::Variable(_)
            | CredentialOrigin::Values
            | CredentialOrigin::Generated => self.title_of_file_with(kind),
        }
    }
}

pub(crate) fn source_of(profile: &Profile, kind: SecretKind) -> Option<&SecretSource> {
    match kind {
        SecretKind::ErlangCookie | SecretKind::NextErlangCookie => {
            profile.credentials.erlang_cookie.as_ref()
        }
        SecretKind::Password | SecretKind::NextPassword => profile.credentials.password.as_ref(),
    }
}
