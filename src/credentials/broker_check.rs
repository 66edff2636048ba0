//! Asks the brokers which of the stored secrets are right.

use anyhow::Result;

use crate::cluster::ClusterState;
use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::tools::rabbitmq::{self, BrokerStatus, login};
use crate::tools::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::tools::target::Target;

/// A place that may contain the secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// mqctl's own Secret.
    Cluster,
    /// The profile's sources and the secrets file.
    Local,
    /// The chart's own Secret, or the one that its pods refer to.
    Chart(String),
    /// The values that Helm stores for the release.
    Values,
    /// A pod whose broker container runs.
    Broker(String),
}

/// The secrets from one place, which may be right or wrong.
pub(crate) struct Candidate {
    pub(crate) holder: Holder,
    pub(crate) secrets: SecretStore,
}

/// The candidates, and which of them have the right secrets. `cookie` and `password` are indexes of `candidates`.
pub(crate) struct CheckResult {
    pub(crate) candidates: Vec<Candidate>,
    pub(crate) cookie: Option<usize>,
    pub(crate) password: Option<usize>,
    /// Whether at least one broker answered, so that the cookies were checked.
    pub(crate) answered: bool,
    /// Whether at least one broker has booted, so that the passwords were checked. Brokers that look up users elsewhere
    /// cannot check them.
    pub(crate) booted: bool,
}

/// The name of a pod, and what its broker answered, or why it did not answer.
pub(crate) type BrokerAnswer = (String, Result<BrokerStatus, String>);

/// Asks the brokers in these pods for their status, and whether they accept the password in `secrets`.
pub(crate) fn ask<'a>(
    context: &Context,
    target: &Target,
    user: &str,
    pods: impl Iterator<Item = &'a str>,
    secrets: &SecretStore,
) -> Result<Vec<BrokerAnswer>> {
    let pods: Vec<&str> = pods.collect();
    let calls = rabbitmq::StatusQuery::default().commands(target, pods.iter().copied(), user, secrets);
    let replies = context.tools.run_all(&calls, secrets);
    pods.into_iter().zip(replies).map(|(pod, reply)| Ok((pod.to_owned(), rabbitmq::read(&reply?)))).collect()
}

/// The brokers that answered, and what is needed to ask them again.
struct Brokers<'a> {
    context: &'a Context,
    target: &'a Target,
    user: &'a str,
    answers: Vec<(String, BrokerStatus)>,
}

/// Asks all running brokers which candidates have the right secrets. The secrets that the pods themselves contain are
/// read only if no other candidate has the right ones.
///
/// # Errors
/// Running brokers that do not answer, brokers with different cookies; kubectl cannot be started.
pub(crate) fn check_candidates(
    context: &Context,
    target: &Target,
    user: &str,
    state: &ClusterState,
    candidates: Vec<Candidate>,
) -> Result<CheckResult> {
    let answers = answers(context, target, user, state)?;
    let brokers = Brokers { context, target, user, answers };
    let cookie = brokers.common_cookie()?;
    let booted = brokers.booted().is_some() && !brokers.answers.iter().any(|(_, a)| a.external_login().is_some());
    let answered = !brokers.answers.is_empty();
    let mut checked = CheckResult { candidates, cookie: None, password: None, answered, booted };
    brokers.check(&mut checked, cookie.as_ref(), 0)?;
    if answered && (checked.cookie.is_none() || checked.password.is_none()) {
        let known = checked.candidates.len();
        checked.candidates.extend(brokers.secrets_in_pods()?);
        brokers.check(&mut checked, cookie.as_ref(), known)?;
    }
    Ok(checked)
}

/// Returns the answers of the running brokers. A broker that does not answer is an error only if no other broker
/// answers.
fn answers(
    context: &Context,
    target: &Target,
    user: &str,
    state: &ClusterState,
) -> Result<Vec<(String, BrokerStatus)>> {
    let (mut answers, mut silent) = (Vec::new(), None);
    for (pod, answer) in ask(context, target, user, state.running(), &SecretStore::default())? {
        match answer {
            Ok(answer) => answers.push((pod, answer)),
            Err(error) => silent = silent.or(Some((pod, error))),
        }
    }
    match silent {
        // A running broker has a cookie. Without its answer mqctl could choose a wrong one.
        Some((pod, error)) if answers.is_empty() => {
            let text = format!("`{pod}` runs but did not answer: {error}");
            let hint = target.kubectl(&["logs", &pod, "--container", &target.container, "--tail", "20"]);
            Err(Failure::before_changes(ExitCode::Unreachable, text).hint(hint).into())
        }
        _ => Ok(answers),
    }
}

impl Brokers<'_> {
    /// Returns the fingerprint of the cookie that all brokers have, or nothing if no broker reported one.
    ///
    /// Beside brokers that serve clients, one that cannot boot does not count: it may have started with a wrong cookie
    /// from the Secret, and then a restart helps only after the Secret is corrected.
    fn common_cookie(&self) -> Result<Option<Fingerprint>> {
        let counts = |answer: &BrokerStatus| answer.running == Some(true) || self.booted().is_none();

        let mut common: Option<(&str, Fingerprint)> = None;
        for (pod, answer) in self.answers.iter().filter(|(_, answer)| counts(answer)) {
            let Some(cookie) = answer.cookie.as_deref().and_then(Fingerprint::from_hex) else { continue };
            let Some((first, expected)) = &common else {
                common = Some((pod, cookie));
                continue;
            };
            if cookie != *expected {
                let (expected, cookie) = (expected.short(), cookie.short());
                let text =
                    format!("the brokers use different Erlang cookies: `{first}` has {expected}, `{pod}` has {cookie}");
                let restart = self.target.kubectl(&["delete", "pod", pod]);
                return Err(Failure::before_changes(ExitCode::Mismatch, text)
                    .hint(format!("restart the broker with the wrong one: {restart}"))
                    .code(ErrorCode::CredMismatch)
                    .into());
            }
        }
        Ok(common.map(|(_, cookie)| cookie))
    }

    fn booted(&self) -> Option<&str> {
        self.answers.iter().find(|(_, answer)| answer.running == Some(true)).map(|(pod, _)| pod.as_str())
    }

    /// Records which candidates have the right secrets. Candidates before the index `from` are skipped.
    fn check(&self, checked: &mut CheckResult, cookie: Option<&Fingerprint>, from: usize) -> Result<()> {
        for (n, candidate) in checked.candidates.iter().enumerate().skip(from) {
            let own_cookie = candidate.secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint);
            if checked.cookie.is_none() && cookie.is_some() && own_cookie.as_ref() == cookie {
                checked.cookie = Some(n);
            }
            if checked.password.is_none() && self.accept_password(&candidate.secrets)? {
                checked.password = Some(n);
            }
        }
        Ok(())
    }

    /// Returns whether a broker accepts this password. One broker is enough, because all brokers of a cluster have the
    /// same users.
    fn accept_password(&self, secrets: &SecretStore) -> Result<bool> {
        let (Some(pod), Some(_)) = (self.booted(), secrets.get(SecretKind::Password)) else { return Ok(false) };
        let answers = ask(self.context, self.target, self.user, [pod].into_iter(), secrets)?;
        Ok(answers.into_iter().any(|(_, answer)| answer.is_ok_and(|answer| answer.login == Some(true))))
    }

    /// Reads the secrets that the pods themselves contain. Each pod may have been started with another password.
    fn secrets_in_pods(&self) -> Result<Vec<Candidate>> {
        let calls: Vec<_> = self.answers.iter().map(|(pod, _)| rabbitmq::read_secrets(self.target, pod)).collect();
        let mut candidates = Vec::new();
        for ((pod, _), reply) in self.answers.iter().zip(self.context.tools.run_all(&calls, &SecretStore::default())) {
            if let Some(secrets) = login::from_broker_output(&reply?) {
                candidates.push(Candidate { holder: Holder::Broker(pod.clone()), secrets });
            }
        }
        Ok(candidates)
    }
}
