//! Compares the secrets of the profile, mqctl's Secret and the brokers by their fingerprints. Pure.

use std::fmt;

use serde_json::{Value, json};

use super::copies::PasswordCopy;
use super::{CredentialOrigin, ResolvedCredentials};
use crate::profile::Profile;
use crate::tools::rabbitmq::BrokerStatus;
use crate::tools::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// What one place reports about the secrets: the profile, mqctl's Secret or a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialView {
    pub who: String,
    pub cookie: Option<Fingerprint>,
    pub password: PasswordView,
}

/// What is known about the password. A broker stores only a hash, so that it can only accept or refuse a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PasswordView {
    Unknown,
    Is(Fingerprint),
    Accepted,
    Refused,
}

impl fmt::Display for PasswordView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Unknown => "-",
            Self::Is(fingerprint) => return f.pad(&fingerprint.short()),
            Self::Accepted => "accepted",
            Self::Refused => "refused",
        })
    }
}

impl CredentialView {
    fn new(who: String, secrets: &SecretStore) -> Self {
        let fingerprint = |name| secrets.get(name).map(Secret::fingerprint);
        let password = fingerprint(SecretKind::Password).map_or(PasswordView::Unknown, PasswordView::Is);
        Self { who, cookie: fingerprint(SecretKind::ErlangCookie), password }
    }

    fn differs(&self, other: &Self, name: SecretKind) -> bool {
        if name == SecretKind::ErlangCookie {
            return matches!((&self.cookie, &other.cookie), (Some(a), Some(b)) if a != b);
        }
        match (&self.password, &other.password) {
            (PasswordView::Is(a), PasswordView::Is(b)) => a != b,
            (_, PasswordView::Refused) => true,
            _ => false,
        }
    }
}

/// Returns the secrets from the profile's sources or the secrets file.
pub fn local(found: &ResolvedCredentials, profile: &Profile) -> CredentialView {
    let from_file = found.origins.iter().any(|(_, origin)| *origin == CredentialOrigin::File);
    let who = if from_file { found.file_name() } else { format!("{}.yaml", profile.name) };
    let mut view = CredentialView::new(who, &found.secrets);
    // If the chart leaves the cookie to the brokers, theirs does not have to match.
    if profile.is_kept_by_broker(SecretKind::ErlangCookie) {
        view.cookie = None;
    }
    view
}

/// Returns the secrets in mqctl's own Secret.
pub fn cluster(secret: &SecretStore) -> CredentialView {
    CredentialView::new("Secret in the cluster".to_owned(), secret)
}

/// Returns the entry for another Secret that has kept an old password.
pub fn outdated_copy(copy: &PasswordCopy) -> CredentialView {
    CredentialView { who: format!("Secret {}", copy.id()), cookie: None, password: PasswordView::Refused }
}

/// Returns what one pod reports: its running broker, and its cookie file if that contains another cookie. The broker
/// reads this file at its next start.
pub fn pod(pod: &str, answer: &BrokerStatus) -> Vec<CredentialView> {
    let fingerprint = |hash: &Option<String>| hash.as_deref().and_then(Fingerprint::from_hex);
    let Some(cookie) = fingerprint(&answer.cookie) else { return Vec::new() };
    let in_file = fingerprint(&answer.cookie_file).filter(|in_file| *in_file != cookie);
    let password = match answer.login {
        Some(true) => PasswordView::Accepted,
        // A broker that still boots cannot check the password.
        Some(false) if answer.running == Some(true) => PasswordView::Refused,
        _ => PasswordView::Unknown,
    };
    let mut views = vec![CredentialView { who: format!("broker {pod}"), cookie: Some(cookie), password }];
    if in_file.is_some() {
        let who = format!("cookie file of {pod}");
        views.push(CredentialView { who, cookie: in_file, password: PasswordView::Unknown });
    }
    views
}

/// Returns an entry without secrets for a pod that did not answer, so that the table shows the pod.
pub fn unreachable(pod: &str) -> CredentialView {
    CredentialView { who: format!("broker {pod}"), cookie: None, password: PasswordView::Unknown }
}

/// Returns the secrets that differ. All entries are compared with the first one.
pub fn mismatches(views: &[CredentialView]) -> Vec<SecretKind> {
    let differs = |name: &SecretKind| views.iter().any(|view| views[0].differs(view, *name));
    SecretKind::BOTH.into_iter().filter(differs).collect()
}

/// Returns a table with one row for each entry. Rows that differ from the first one are marked.
pub fn table(views: &[CredentialView]) -> String {
    let mut lines = vec![format!("  {:<28}  {:<10}  password", "", "cookie")];
    for view in views {
        let cookie = view.cookie.as_ref().map_or_else(|| "-".to_owned(), Fingerprint::short);
        let differs = SecretKind::BOTH.into_iter().any(|name| views[0].differs(view, name));
        let mark = if differs { "<- differs" } else { "" };
        let line = format!("  {:<28}  {cookie:<10}  {:<10}  {mark}", view.who, view.password);
        lines.push(line.trim_end().to_owned());
    }
    lines.join("\n")
}

pub fn to_json(views: &[CredentialView]) -> Value {
    let one = |view: &CredentialView| {
        let password = match &view.password {
            PasswordView::Unknown => Value::Null,
            PasswordView::Is(fingerprint) => json!({"fingerprint": fingerprint.long()}),
            PasswordView::Accepted => json!({"accepted": true}),
            PasswordView::Refused => json!({"accepted": false}),
        };
        let cookie = view.cookie.as_ref().map(|cookie| json!({"fingerprint": cookie.long()}));
        json!({"who": view.who, "erlangCookie": cookie, "password": password})
    };
    views.iter().map(one).collect()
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
        let answer = BrokerStatus { running: Some(false), login: Some(false), cookie, ..BrokerStatus::default() };
        assert_eq!(pod("q-0", &answer)[0].password, PasswordView::Unknown);
        assert_eq!(pod("q-0", &BrokerStatus { running: Some(true), ..answer })[0].password, PasswordView::Refused);
        assert_eq!(pod("q-0", &BrokerStatus::default()), []);
    }
}
