//! Checks by the brokers' answers whether a release is healthy. Ready pods alone prove nothing: an empty broker is
//! ready too. Pure.

use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::ReleaseChange;
use crate::profile::Release;
use crate::tools::rabbitmq::{BrokerStatus, alarm};
use crate::tools::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// What the brokers of a healthy release report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedHealth {
    pub pods: Vec<String>,
    pub username: String,
    /// The chart does not give the brokers the Erlang cookie of mqctl's Secret, so any cookie is accepted.
    pub any_cookie: bool,
    /// The login is not checked.
    pub any_password: bool,
}

impl ExpectedHealth {
    pub(super) fn of(release: &Release) -> Self {
        Self {
            pods: release.names.pods.clone(),
            username: release.profile.credentials.username.clone(),
            any_cookie: release.profile.is_kept_by_broker(SecretKind::ErlangCookie),
            any_password: false,
        }
    }
}

/// Returns whether the answers that the plan is based on already prove that the release is healthy. A broker that did
/// not answer proves nothing. Alarms are ignored: they come and go without a change of the release, and the plan warns
/// of them.
pub(super) fn is_proven(change: &ReleaseChange<'_>) -> bool {
    let expected = ExpectedHealth::of(change.release);
    expected.pods.iter().all(|pod| {
        let answer = change.answers().find(|(name, _)| name == pod).and_then(|(_, answer)| answer.as_ref().ok());
        let answer = answer.map(|answer| BrokerStatus { alarms: None, ..answer.clone() });
        answer.is_some_and(|answer| expected.problem(pod, &answer, &change.credentials.secrets).is_none())
    })
}

impl ExpectedHealth {
    /// Returns the first reason why this broker is not healthy.
    pub(crate) fn problem(&self, pod: &str, answer: &BrokerStatus, secrets: &SecretStore) -> Option<Failure> {
        let failed = |text: String| Some(Failure::new(ExitCode::Failed, text));
        let (up, size) = (answer.up.as_ref().map_or(0, Vec::len), self.pods.len());
        let cookie = answer.cookie.as_deref().and_then(Fingerprint::from_hex);
        if answer.running != Some(true) {
            return failed(format!("`{pod}` has not booted"));
        }
        if cookie != secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint) && !self.any_cookie {
            let text = format!("`{pod}` uses another Erlang cookie");
            return Some(Failure::new(ExitCode::Mismatch, text).code(ErrorCode::CredMismatch));
        }
        if up != size {
            return failed(format!("`{pod}` sees {up} of {size} members: the brokers are not one cluster"));
        }
        if let Some(alarm) = answer.alarms.as_ref().and_then(|a| a.first()) {
            return failed(format!("`{pod}` has an alarm: {}", alarm::describe(alarm)));
        }
        if answer.login != Some(true) && answer.external_login().is_none() && !self.any_password {
            let user = &self.username;
            let text = format!("`{pod}` refuses the login of `{user}`: its volume was created with another password");
            let failure = Failure::new(ExitCode::Mismatch, text).code(ErrorCode::CredMismatch);
            return Some(failure.hint("write the password that the volumes were created with into the secrets file"));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy() -> BrokerStatus {
        BrokerStatus {
            running: Some(true),
            up: Some(vec!["a".into(), "b".into()]),
            alarms: Some(vec![]),
            login: Some(true),
            ..BrokerStatus::default()
        }
    }

    fn words(change: impl FnOnce(&mut BrokerStatus)) -> Option<String> {
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::ErlangCookie, Secret::new("cookie-of-a-test").unwrap());
        let mut answer = healthy();
        answer.cookie =
            Some(secrets.get(SecretKind::ErlangCookie).unwrap().fingerprint().long().replace("sha256:", ""));
        change(&mut answer);
        let expected = ExpectedHealth {
            pods: vec!["q-0".into(), "q-1".into()],
            username: "user".into(),
            any_cookie: false,
            any_password: false,
        };
        expected.problem("q-0", &answer, &secrets).map(|f| f.message)
    }

    #[test]
    fn reports_each_problem() {
        assert_eq!(words(|_| ()), None);
        assert!(words(|a| a.running = Some(false)).unwrap().contains("has not booted"));
        assert!(words(|a| a.up = Some(vec!["a".into()])).unwrap().contains("sees 1 of 2 members"));
        assert!(words(|a| a.alarms = Some(vec!["memory".into()])).unwrap().contains("alarm: memory"));
        assert!(words(|a| a.login = Some(false)).unwrap().contains("refuses the login"));
        assert!(words(|a| a.cookie = Some("00".repeat(32))).unwrap().contains("another Erlang cookie"));
        let elsewhere = |a: &mut BrokerStatus, backends: &[&str]| {
            a.login = None;
            a.auth_backends = Some(backends.iter().map(|&backend| backend.to_owned()).collect());
        };
        assert_eq!(words(|a| elsewhere(a, &["rabbit_auth_backend_ldap", "rabbit_auth_backend_oauth2"])), None);
        let mixed = ["rabbit_auth_backend_http", "rabbit_auth_backend_internal"];
        assert!(words(|a| elsewhere(a, &mixed)).unwrap().contains("refuses the login"));
        assert!(words(|a| a.cookie = None).unwrap().contains("another Erlang cookie"));
    }
}
