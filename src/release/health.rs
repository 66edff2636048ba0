//! Checks by the brokers' answers whether a release is healthy. Ready pods alone prove nothing: an
//! empty broker is ready too.

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::profile::Release;
use crate::rabbitmq::{BrokerStatus, alarm};
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// What the brokers of a healthy release report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedHealth {
    pub pods: Vec<String>,
    pub username: String,
    /// The chart does not give the brokers the Erlang cookie of mqctl's Secret, so any cookie is
    /// accepted.
    pub any_cookie: bool,
    /// The login is not checked.
    pub any_password: bool,
}

impl ExpectedHealth {
    pub(crate) fn of(release: &Release) -> Self {
        Self {
            pods: release.names.pods.clone(),
            username: release.profile.credentials.username.clone(),
            any_cookie: release.profile.is_kept_by_broker(SecretKind::ErlangCookie),
            any_password: false,
        }
    }

    /// The first reason why this broker is not healthy.
    pub(crate) fn problem(
        &self,
        pod: &str,
        answer: &BrokerStatus,
        secrets: &SecretStore,
    ) -> Option<Failure> {
        if answer.running != Some(true) {
            return Some(Failure::new(ErrorKind::Failed, format!("`{pod}` has not booted")));
        }

        let cookie = answer.cookie.as_deref().and_then(Fingerprint::from_hex);
        let expected_cookie = secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint);
        if cookie != expected_cookie && !self.any_cookie {
            let text = format!("`{pod}` uses another Erlang cookie");
            return Some(Failure::new(ErrorKind::Mismatch, text).code(ErrorCode::CredMismatch));
        }

        let up = answer.up.as_ref().map_or(0, Vec::len);
        let size = self.pods.len();
        if up != size {
            let text =
                format!("`{pod}` sees {up} of {size} members: the brokers are not one cluster");
            return Some(Failure::new(ErrorKind::Failed, text));
        }

        if let Some(alarm) = answer.alarms.iter().flatten().next() {
            let text = format!("`{pod}` has an alarm: {}", alarm::describe(alarm));
            return Some(Failure::new(ErrorKind::Failed, text));
        }

        if answer.login != Some(true) && answer.external_login().is_none() && !self.any_password {
            let text = format!(
                "`{pod}` refuses the login of `{}`: its volume was created with another password",
                self.username
            );
            let hint =
                "write the password that the volumes were created with into the secrets file";
            return Some(
                Failure::new(ErrorKind::Mismatch, text).hint(hint).code(ErrorCode::CredMismatch),
            );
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

    fn problem(change: impl FnOnce(&mut BrokerStatus)) -> Option<String> {
        let cookie = Secret::new("cookie-of-a-test").unwrap();
        let mut answer = healthy();
        answer.cookie = Some(cookie.fingerprint().long().replace("sha256:", ""));
        change(&mut answer);

        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::ErlangCookie, cookie);
        let expected = ExpectedHealth {
            pods: vec!["q-0".into(), "q-1".into()],
            username: "user".into(),
            any_cookie: false,
            any_password: false,
        };
        expected.problem("q-0", &answer, &secrets).map(|failure| failure.message)
    }

    fn assert_reports(words: &str, change: impl FnOnce(&mut BrokerStatus)) {
        let problem = problem(change).unwrap();
        assert!(problem.contains(words), "{problem}");
    }

    fn use_backends(answer: &mut BrokerStatus, backends: &[&str]) {
        answer.login = None;
        answer.auth_backends = Some(backends.iter().map(|&backend| backend.to_owned()).collect());
    }

    #[test]
    fn reports_each_problem() {
        assert_eq!(problem(|_| ()), None);
        assert_reports("has not booted", |answer| answer.running = Some(false));
        assert_reports("sees 1 of 2 members", |answer| answer.up = Some(vec!["a".into()]));
        assert_reports("alarm: memory", |answer| answer.alarms = Some(vec!["memory".into()]));
        assert_reports("refuses the login", |answer| answer.login = Some(false));
        assert_reports("another Erlang cookie", |answer| answer.cookie = Some("00".repeat(32)));
        assert_reports("another Erlang cookie", |answer| answer.cookie = None);

        let external = ["rabbit_auth_backend_ldap", "rabbit_auth_backend_oauth2"];
        assert_eq!(problem(|answer| use_backends(answer, &external)), None);
        let mixed = ["rabbit_auth_backend_http", "rabbit_auth_backend_internal"];
        assert_reports("refuses the login", |answer| use_backends(answer, &mixed));
    }
}
