//! Chooses the commands that help if the secrets of the profile and of the brokers differ. Each hint fits the present
//! state: `adopt` alone cannot help if the brokers accept no stored password. Pure.

use super::{CredentialOrigin, ResolvedCredentials};
use crate::error::Failure;
use crate::profile::Profile;
use crate::tools::rabbitmq::BrokerStatus;
use crate::tools::secret::{Fingerprint, Secret, SecretKind};
use crate::tools::target::Target;

/// The secrets of the profile, and what the brokers answered about them.
pub(super) struct AdviceInput<'a> {
    pub(super) found: &'a ResolvedCredentials,
    pub(super) profile: &'a Profile,
    pub(super) target: &'a Target,
    pub(super) answers: Vec<(&'a str, &'a BrokerStatus)>,
}

impl AdviceInput<'_> {
    /// Adds the commands after which the profile and the brokers have the same secrets. `wrong` lists those that
    /// differ.
    pub(super) fn advise(&self, failure: Failure, wrong: &[SecretKind]) -> Failure {
        let name = &self.profile.name;
        let adopt = format!("adopt the cookie and set a new password: mqctl credentials adopt {name} --new-password");
        match wrong {
            [SecretKind::Password] => self.password_hints(failure),
            [_] => self.cookie_hints(failure),
            _ if self.source_of_password().is_some() => {
                failure.hint("remove `credentials.password` from the profile").hint(format!("then {adopt}"))
            }
            _ => failure.hint(adopt),
        }
    }

    fn source_of_password(&self) -> Option<&str> {
        match self.found.origin(SecretKind::Password) {
            CredentialOrigin::Profile(source) => Some(source),
            _ => None,
        }
    }

    fn password_hints(&self, mut failure: Failure) -> Failure {
        let name = &self.profile.name;
        let (place, new) = match self.source_of_password() {
            Some(source) => (source.to_owned(), format!("write a new password to {source}, then: ")),
            None => (format!("{} (key password)", self.found.file_name()), "set a new password: ".to_owned()),
        };
        // A chart that takes the password as a value keeps it in its own objects, which a rotation does not change.
        if self.profile.chart.plain_secrets().is_empty() {
            failure = failure.hint(format!("{new}mqctl credentials rotate {name}"));
        }
        failure.hint(format!("or write the brokers' password to {place}, then: mqctl credentials adopt {name}"))
    }

    fn cookie_hints(&self, failure: Failure) -> Failure {
        let name = &self.profile.name;
        let own = self.found.secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint);
        let (mut has_same, mut other) = (false, None);
        for (pod, answer) in &self.answers {
            let cookie = answer.cookie.as_deref().and_then(Fingerprint::from_hex);
            if cookie == own {
                has_same = true;
            } else if cookie.is_some() {
                other = other.or(Some(pod));
            }
        }
        let failure = match other {
            Some(pod) if has_same => {
                let restart = self.target.kubectl(&["delete", "pod", pod]);
                failure.hint(format!("restart the broker that differs: {restart}"))
            }
            Some(_) => failure.hint(format!("use the cookie of the brokers: mqctl credentials adopt {name}")),
            // Only the cookie file of a pod differs, and `adopt` does not read this file.
            None => failure,
        };
        failure.hint(format!("change the cookie of all brokers: mqctl credentials rotate {name} --cookie"))
    }
}
