//! Hints for when the profile's secrets don't match the brokers'. They depend on the current state:
//! for example, `adopt` alone won't help if the brokers reject every stored password.

use super::refusals::{adopt_command, rotate_command};
use super::resolved::{CredentialOrigin, ResolvedCredentials};
use crate::error::Failure;
use crate::kube::target::Target;
use crate::profile::Profile;
use crate::rabbitmq::BrokerStatus;
use crate::system::secret::{Fingerprint, Secret, SecretKind};
use crate::text::text;

/// The profile's secrets and what the brokers reported about them.
pub(super) struct AdviceInput<'a> {
    pub(super) credentials: &'a ResolvedCredentials,
    pub(super) profile: &'a Profile,
    pub(super) target: &'a Target,
    pub(super) answers: Vec<(&'a str, &'a BrokerStatus)>,
}

impl AdviceInput<'_> {
    /// Adds the commands that bring the profile and the brokers back in sync. `wrong` lists the
    /// secrets that differ.
    pub(super) fn advise(&self, failure: Failure, wrong: &[SecretKind]) -> Failure {
        match wrong {
            [SecretKind::Password] => self.password_hints(failure),
            [_] => self.cookie_hints(failure),
            _ => self.hints_for_both(failure),
        }
    }

    fn password_hints(&self, mut failure: Failure) -> Failure {
        let source = self.source_of_password();

        let rotate = rotate_command(self.profile, &[SecretKind::Password]);
        failure = failure.hint(match source {
            Some(source) => text!["write a new password to ", source, ", then: ", rotate],
            None => text!["set a new password: ", rotate],
        });

        let place = match source {
            Some(source) => source.to_owned(),
            None => format!("{} (key password)", self.credentials.file_title),
        };
        let adopt = adopt_command(self.profile);
        failure.hint(text!["or write the brokers' password to ", place, ", then: ", adopt])
    }

    fn cookie_hints(&self, mut failure: Failure) -> Failure {
        let own = self.credentials.secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint);

        let mut has_agreeing_broker = false;
        let mut differing_pod = None;
        for (pod, answer) in &self.answers {
            let cookie = answer.cookie.as_deref().and_then(Fingerprint::from_hex);
            if cookie == own {
                has_agreeing_broker = true;
            } else if cookie.is_some() {
                differing_pod.get_or_insert(*pod);
            }
        }

        // If every broker matches, the mismatch is in a pod's cookie file, which `adopt` doesn't
        // read.
        if let Some(pod) = differing_pod {
            failure = failure.hint(if has_agreeing_broker {
                let restart = self.target.kubectl(&["delete", "pod", pod]);
                text!["restart the mismatched broker: ", restart]
            } else {
                text!["use the brokers' cookie: ", adopt_command(self.profile)]
            });
        }

        let rotate = rotate_command(self.profile, &[SecretKind::ErlangCookie]);
        failure.hint(text!["change the cookie on all brokers: ", rotate])
    }

    fn hints_for_both(&self, failure: Failure) -> Failure {
        let command = adopt_command(self.profile).args(["--new-password"]);
        let adopt = text!["adopt the cookie and set a new password: ", command];

        if self.source_of_password().is_none() {
            return failure.hint(adopt);
        }
        failure.hint("remove `credentials.password` from the profile").hint(text!["then ", adopt])
    }

    fn source_of_password(&self) -> Option<&str> {
        match self.credentials.origin(SecretKind::Password) {
            CredentialOrigin::Profile(source) => Some(source),
            _ => None,
        }
    }
}
