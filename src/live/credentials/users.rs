//! The passwords for the profile's `users`, and what the brokers report about those users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Result;

use super::generated_passwords::GeneratedPasswords;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::{self, Kind, SecretObject};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::state::{ClusterState, Existence};
use crate::profile::Release;
use crate::rabbitmq::users::{self, ApplicationUser, PasswordSource, Passwords, UserReport};
use crate::rabbitmq::well_known_passwords;
use crate::system::secret::{MIN_SECRET_LENGTH, Secret, SecretKind};
use crate::text::Command;

#[derive(Debug)]
pub struct UserState {
    /// `None` if a Secret is unusable during an outage, in which case the plan leaves the users
    /// alone.
    pub(crate) passwords: Option<Arc<Passwords>>,
    pub(crate) generated: GeneratedPasswords,
    /// A broker's response, or the reason there is none.
    pub(crate) report: Result<UserReport, String>,
}

impl UserState {
    /// A line for each weak or doubtful password that the brokers aren't known to have already.
    pub(crate) fn doubts(&self, desired: &[ApplicationUser]) -> Vec<String> {
        let existing = self.report.as_ref().map_or(&[][..], |report| &report.existing);
        let is_new =
            |user: &&ApplicationUser| !existing.iter().any(|it| it.name == user.name && it.login);

        let line = |user: &ApplicationUser| {
            let doubt = doubt(user, self.passwords.as_ref()?.by_user.get(&user.name)?)?;
            Some(format!("Will set a doubtful password for `{}`: {doubt}", user.name))
        };
        desired.iter().filter(is_new).filter_map(line).collect()
    }
}

/// Reads all the Secrets in one call and queries one broker. Returns `None` immediately if the
/// profile has no users.
///
/// # Errors
/// A Secret cannot be read or has no usable password. This is tolerated during an outage, which the
/// change may be about to fix.
pub(crate) fn fetch(
    tools: &Tools,
    release: &Release,
    state: &ClusterState,
) -> Result<Option<UserState>> {
    let desired = &release.profile.users;
    if desired.is_empty() {
        return Ok(None);
    }

    let generated = GeneratedPasswords::resolve(&release.profile, state)?;
    let passwords = match fetch_passwords(tools, release, state.namespace, &generated) {
        Ok(passwords) => Arc::new(passwords),
        Err(error) if state.is_outage() => {
            let reason = error.downcast::<Failure>()?.message;
            return Ok(Some(UserState { passwords: None, generated, report: Err(reason) }));
        }
        Err(error) => return Err(error),
    };

    let report = match state.ready().next() {
        Some(pod) => users::query(desired, &passwords).ask(tools, &release.target, pod)?,
        None if state.has_existing_data() => Err("no broker is ready".to_owned()),
        // A new release has no users and only the default virtual host.
        None => Ok(UserReport { vhosts: vec!["/".to_owned()], ..UserReport::default() }),
    };
    let users = UserState { passwords: Some(passwords), generated, report };

    // Asking about a password would hold up the repair.
    if state.is_outage() && !users.doubts(desired).is_empty() {
        let report = Err("a password needs confirmation".to_owned());
        return Ok(Some(UserState { passwords: None, report, ..users }));
    }
    Ok(Some(users))
}

pub(crate) fn fetch_passwords(
    tools: &Tools,
    release: &Release,
    namespace: Existence,
    generated: &GeneratedPasswords,
) -> Result<Passwords> {
    let Release { profile, target, .. } = release;
    let secrets = fetch_secrets(tools, release)?;

    let mut by_user = BTreeMap::new();
    for user in &profile.users {
        let PasswordSource::Secret { name, key } = &user.password else {
            by_user.insert(user.name.clone(), generated_password(user, generated)?);
            continue;
        };

        let Some(secret) = secrets.iter().find(|secret| secret.metadata.name == *name) else {
            return Err(missing_secret(user, name, key, target, namespace).into());
        };
        let password = usable_password(secret, key).map_err(|problem| {
            refusal(user, name, &problem).hint(target.kubectl(&["edit", "secret", name]))
        })?;
        by_user.insert(user.name.clone(), password);
    }
    Ok(Passwords { target: target.clone(), by_user })
}

fn fetch_secrets(tools: &Tools, release: &Release) -> Result<Vec<SecretObject>> {
    let names = release.profile.users.iter().filter_map(ApplicationUser::secret);
    let names: BTreeSet<_> = names.collect();
    let mut secrets = tools.api(&release.target).get_all::<SecretObject>(&names).require()?;

    let subjects = names.iter().map(|name| Kind::Secret.named(name).to_string());
    for restored in subjects.filter_map(|subject| release.profile.restored.get(&subject)) {
        secrets.push(objects::read(restored)?);
    }
    Ok(secrets)
}

/// Validates the password like any other, because someone may have edited it.
fn generated_password(
    user: &ApplicationUser,
    generated: &GeneratedPasswords,
) -> Result<Secret, Failure> {
    let password = generated.get(&user.name).ok_or_else(|| "it is empty".to_owned());
    password.and_then(check_password).map_err(|why| {
        let text = format!("`users`: cannot use the stored password for `{}`: {why}", user.name);
        Failure::before_changes(ErrorKind::Mismatch, text)
    })
}

fn refusal(user: &ApplicationUser, secret: &str, problem: &str) -> Failure {
    let text = format!("`users`: Secret `{secret}` for user `{}` {problem}", user.name);
    Failure::before_changes(ErrorKind::Mismatch, text)
}

fn missing_secret(
    user: &ApplicationUser,
    secret: &str,
    key: &str,
    target: &Target,
    namespace: Existence,
) -> Failure {
    let mut failure =
        refusal(user, secret, &format!("does not exist in namespace `{}`", target.namespace));
    if namespace == Existence::Missing {
        failure = failure.hint(target.kubectl(&["create", "namespace", &target.namespace]));
    }

    let from_stdin = format!("--from-file={key}=/dev/stdin");
    let create = target.kubectl(&["create", "secret", "generic", secret, &from_stdin]);
    let generate = Command::new(["openssl", "rand", "-hex", "16"]).unquoted(r"| tr -d '\n' |");
    failure.hint(generate.unquoted(create))
}

/// # Errors
/// The problem, phrased to follow the Secret name.
fn usable_password(secret: &SecretObject, key: &str) -> Result<Secret, String> {
    let data = secret.data.get(key).ok_or_else(|| format!("has no key `{key}`"))?;
    let unusable = |why: &str| Err(format!("has no usable password in `{key}`: {why}"));
    let Some(password) = secret.decode(key) else { return unusable("it is empty or not UTF-8") };

    // Decoding strips a trailing newline, but an application that reads the Secret would send it.
    if *password.to_base64() != *data {
        return unusable("it ends with a newline");
    }
    check_password(password).or_else(|why| unusable(&why))
}

fn check_password(password: Secret) -> Result<Secret, String> {
    match password.validation_error(SecretKind::Password) {
        Some(why) => Err(why.to_owned()),
        None => Ok(password),
    }
}

fn doubt(user: &ApplicationUser, password: &Secret) -> Option<String> {
    let mut guesses = well_known_passwords::DEFAULTS.into_iter().chain([user.name.as_str()]);
    if guesses.any(|guess| guess.eq_ignore_ascii_case(password.reveal())) {
        return Some("it is the username or a well-known default".to_owned());
    }
    if password.is_short() && user.tags.iter().any(|tag| tag == "administrator") {
        return Some(format!(
            "it is an administrator's, and has fewer than {MIN_SECRET_LENGTH} characters"
        ));
    }
    password.doubt().map(str::to_owned)
}
