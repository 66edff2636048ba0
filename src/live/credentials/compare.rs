//! Compares secret fingerprints across the profile, mqctl's Secret and the brokers.

use super::resolved::{CredentialOrigin, ResolvedCredentials};
use crate::profile::Profile;
use crate::rabbitmq::BrokerStatus;
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// The secrets as seen in one location: the profile, mqctl's Secret or a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialView {
    /// The location, such as `broker prodmq-0`.
    pub who: String,
    pub cookie: Option<Fingerprint>,
    pub password: PasswordView,
}

/// What is known about the password. A broker stores just a hash, so all it can do is accept or
/// reject a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PasswordView {
    Unknown,
    Is(Fingerprint),
    Accepted,
    Refused,
}

impl PasswordView {
    /// Whether the passwords are equal, if both are known.
    pub(crate) fn same_as(&self, other: &Self) -> Option<bool> {
        match (self, other) {
            (Self::Is(own), Self::Is(other)) => Some(own == other),
            _ => None,
        }
    }

    /// Never shows the fingerprint, which would let anyone guess a weak password offline.
    fn word(&self, first: Option<&Self>) -> &'static str {
        match self {
            Self::Unknown => "-",
            Self::Is(_) => match first.and_then(|first| self.same_as(first)) {
                Some(true) => "same",
                Some(false) => "another",
                None => "set",
            },
            Self::Accepted => "accepted",
            Self::Refused => "refused",
        }
    }
}

impl CredentialView {
    fn new(who: String, secrets: &SecretStore) -> Self {
        let cookie = secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint);
        let password = match secrets.get(SecretKind::Password) {
            Some(password) => PasswordView::Is(password.fingerprint()),
            None => PasswordView::Unknown,
        };
        Self { who, cookie, password }
    }

    /// A secret that is unknown on either side doesn't count as a mismatch.
    fn differs(&self, other: &Self, kind: SecretKind) -> bool {
        if kind == SecretKind::ErlangCookie {
            return self.cookie.is_some() && other.cookie.is_some() && self.cookie != other.cookie;
        }

        match (&self.password, &other.password) {
            (PasswordView::Is(own), PasswordView::Is(other)) => own != other,
            (_, PasswordView::Refused) => true,
            _ => false,
        }
    }
}

/// The secrets from the profile's sources or the secrets file.
pub fn local(credentials: &ResolvedCredentials, profile: &Profile) -> CredentialView {
    let in_file = |kind: &SecretKind| *credentials.origin(*kind) == CredentialOrigin::File;
    let who = match SecretKind::BOTH.into_iter().rfind(in_file) {
        Some(kind) => credentials.title_of_file_with(kind).to_owned(),
        None => format!("{}.yaml", profile.name),
    };
    let mut view = CredentialView::new(who, &credentials.secrets);

    // Brokers that mqctl didn't install may keep their cookie on the volume.
    if profile.unmanaged().is_some() {
        view.cookie = None;
    }
    view
}

/// The secrets in mqctl's own Secret.
pub fn cluster(secret: &SecretStore) -> CredentialView {
    CredentialView::new("Secret in the cluster".to_owned(), secret)
}

/// The entry for another Secret that still holds an old password. `copy` is `SECRET/KEY`.
pub fn outdated_copy(copy: &str) -> CredentialView {
    CredentialView { who: format!("Secret {copy}"), cookie: None, password: PasswordView::Refused }
}

/// The entries for one pod: its running broker, plus its cookie file if that differs. The broker
/// reads that file the next time it starts.
pub fn pod(pod: &str, answer: &BrokerStatus) -> Vec<CredentialView> {
    let Some(cookie) = answer.cookie.as_deref().and_then(Fingerprint::from_hex) else {
        return Vec::new();
    };
    let in_file = answer.cookie_file.as_deref().and_then(Fingerprint::from_hex);
    let other_in_file = in_file.filter(|in_file| *in_file != cookie);

    let password = match answer.login {
        Some(true) => PasswordView::Accepted,
        // A broker that is still booting can't check the password.
        Some(false) if answer.running == Some(true) => PasswordView::Refused,
        _ => PasswordView::Unknown,
    };

    let mut views =
        vec![CredentialView { who: format!("broker {pod}"), cookie: Some(cookie), password }];
    if other_in_file.is_some() {
        let who = format!("cookie file on {pod}");
        views.push(CredentialView { who, cookie: other_in_file, password: PasswordView::Unknown });
    }
    views
}

/// An empty entry, so that an unresponsive pod still appears in the table.
pub fn unreachable(pod: &str) -> CredentialView {
    CredentialView { who: format!("broker {pod}"), cookie: None, password: PasswordView::Unknown }
}

/// The secrets for which any entry differs from the first.
pub fn mismatches(views: &[CredentialView]) -> Vec<SecretKind> {
    SecretKind::BOTH
        .into_iter()
        .filter(|&kind| views.iter().any(|view| views[0].differs(view, kind)))
        .collect()
}

/// Formats one row per entry and marks those that differ from the first. It's a fixed-width string
/// so that it can be embedded in error messages.
pub fn table(views: &[CredentialView]) -> String {
    let mut lines = vec![format!("  {:<28}  {:<10}  password", "", "cookie")];
    for (index, view) in views.iter().enumerate() {
        let password = view.password.word((index > 0).then_some(&views[0].password));
        let cookie = view.cookie.as_ref().map_or_else(|| "-".to_owned(), Fingerprint::short);
        let mark = if views[0].differs(view, SecretKind::Password) {
            "<- differs"
        } else if views[0].differs(view, SecretKind::ErlangCookie) {
            "<- the cookie differs"
        } else {
            ""
        };
        let line = format!("  {:<28}  {cookie:<10}  {password:<10}  {mark}", view.who);
        lines.push(line.trim_end().to_owned());
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(cookie: Option<&str>, password: PasswordView) -> CredentialView {
        let cookie = cookie.map(|text| Secret::new(text).unwrap().fingerprint());
        CredentialView { who: "w".to_owned(), cookie, password }
    }

    fn is(text: &str) -> PasswordView {
        PasswordView::Is(Secret::new(text).unwrap().fingerprint())
    }

    #[test]
    fn finds_what_differs_from_the_first_entry() {
        let differing = |other: CredentialView| mismatches(&[view(Some("c"), is("p")), other]);
        assert_eq!(differing(view(Some("c"), is("p"))), []);
        assert_eq!(differing(view(None, PasswordView::Unknown)), []);
        assert_eq!(differing(view(Some("d"), PasswordView::Accepted)), [SecretKind::ErlangCookie]);
        assert_eq!(differing(view(Some("c"), PasswordView::Refused)), [SecretKind::Password]);
        assert_eq!(differing(view(Some("d"), is("q"))), SecretKind::BOTH);
    }

    #[test]
    fn a_booting_broker_cannot_refuse_a_password() {
        let cookie = Some("ab".repeat(32));
        let answer = BrokerStatus {
            running: Some(false),
            login: Some(false),
            cookie,
            ..BrokerStatus::default()
        };
        assert_eq!(pod("q-0", &answer)[0].password, PasswordView::Unknown);
        assert_eq!(
            pod("q-0", &BrokerStatus { running: Some(true), ..answer })[0].password,
            PasswordView::Refused
        );
        assert_eq!(pod("q-0", &BrokerStatus::default()), []);
    }
}
