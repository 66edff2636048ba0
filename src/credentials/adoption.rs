//! Decides which cookie and which password are right, and where they have to be written. Pure.

use super::broker_check::{CheckResult, Holder};
use super::rotation::NewSecretSource;
use super::{CredentialOrigin, ResolvedCredentials};
use crate::cluster::RetiredSecrets;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::tools::secret::{Fingerprint, Secret, SecretKind, SecretStore};

/// The secret that an adoption uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChosenSecret {
    Known(Holder),
    /// The secret was not found, and a new one can replace it: a cookie if no broker runs, or a password if the user
    /// asked for a new one.
    New,
}

/// What an adoption has to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adoption {
    pub cookie: ChosenSecret,
    pub password: ChosenSecret,
    /// Secrets that the secrets file lacks or has with another value.
    pub write_to_file: Vec<SecretKind>,
    /// Whether the secrets file contains another secret than the right one. mqctl then keeps a copy of the file.
    pub replaces: bool,
    /// Secrets that mqctl's Secret lacks or has with another value.
    pub to_secret: Vec<SecretKind>,
    /// The fingerprints of the secrets that are replaced in mqctl's Secret.
    pub superseded: Vec<(SecretKind, Fingerprint)>,
    /// Sources in the profile that lack the right secret and that mqctl cannot write, with the secret's fingerprint.
    pub external_sources: Vec<(SecretKind, String, Fingerprint)>,
    /// Where a new password comes from.
    pub next: NewSecretSource,
    /// Whether a booted broker checked the passwords. Such a broker can also set a new one.
    pub booted: bool,
    /// Whether the brokers run with a retired cookie. Only a rotation can change that, so it is adopted.
    pub has_retired_cookie: bool,
}

impl Adoption {
    pub fn chosen(&self, name: SecretKind) -> &ChosenSecret {
        match name {
            SecretKind::ErlangCookie | SecretKind::NextErlangCookie => &self.cookie,
            SecretKind::Password | SecretKind::NextPassword => &self.password,
        }
    }

    pub fn changes_nothing(&self) -> bool {
        self.write_to_file.is_empty() && self.to_secret.is_empty() && self.password != ChosenSecret::New
    }
}

/// The input of [`decide`] in addition to the brokers' answers.
pub(crate) struct AdoptionInput<'a> {
    pub(crate) profile: &'a Profile,
    /// The origins of the local secrets. The secrets themselves are among the candidates.
    pub(crate) found: &'a ResolvedCredentials,
    pub(crate) retired: &'a RetiredSecrets,
    pub(crate) new_password: bool,
    /// A pod that already has a cookie but does not run, so that mqctl cannot ask it.
    pub(crate) stopped_pod: Option<&'a str>,
    /// Whether the profile's file exists, so that hints can name commands that read it.
    pub(crate) written: bool,
}

/// Decides which cookie and which password to adopt, and returns them. If no broker can check them, the first candidate
/// that has the secret is used.
///
/// # Errors
/// A secret that was not found and that must not be replaced by a new one, or a source that mqctl cannot write: exit
/// 78, nothing changed.
pub(crate) fn decide(input: &AdoptionInput<'_>, mut checked: CheckResult) -> Result<(Adoption, SecretStore), Failure> {
    let next = match secret_from(&checked, &Holder::Cluster, SecretKind::NextPassword) {
        Some(_) => NewSecretSource::Resumed,
        None => NewSecretSource::Generated,
    };
    let cookie = choose_cookie(input, &checked)?;
    let password =
        if next == NewSecretSource::Resumed && checked.booted { None } else { choose_password(input, &checked)? };
    let adopted = compare(input, &checked, cookie, password, next);
    if let Some((name, source, right)) = adopted.external_sources.first().filter(|_| adopted.changes_nothing()) {
        return Err(input.wrong_source(*name, source, right));
    }
    Ok((adopted, take_secrets(&mut checked, cookie, password)))
}

fn secret_from<'a>(checked: &'a CheckResult, holder: &Holder, name: SecretKind) -> Option<&'a Secret> {
    checked.candidates.iter().find(|candidate| candidate.holder == *holder)?.secrets.get(name)
}

/// Returns the index of the first candidate that has this secret, and not a retired one.
fn first_with(input: &AdoptionInput<'_>, checked: &CheckResult, name: SecretKind) -> Option<usize> {
    let is_current = |secret: &Secret| !input.retired.contains(secret);
    checked.candidates.iter().position(|candidate| candidate.secrets.get(name).is_some_and(is_current))
}

fn is_retired(input: &AdoptionInput<'_>, checked: &CheckResult, index: Option<usize>, name: SecretKind) -> bool {
    index.and_then(|n| checked.candidates[n].secrets.get(name)).is_some_and(|secret| input.retired.contains(secret))
}

/// Returns the index of the candidate with the right cookie. Returns nothing if no cookie was found and a new one can
/// be used, because no broker runs.
fn choose_cookie(input: &AdoptionInput<'_>, checked: &CheckResult) -> Result<Option<usize>, Failure> {
    if checked.answered {
        return Ok(checked.cookie);
    }
    let known = first_with(input, checked, SecretKind::ErlangCookie);
    let Some(pod) = input.stopped_pod.filter(|_| known.is_none()) else { return Ok(known) };
    let name = &input.profile.name;
    let text = format!("the Erlang cookie was not found: `{pod}` has it, but does not run and cannot be asked");
    let failure = Failure::before_changes(ExitCode::Mismatch, text).code(ErrorCode::CredUnknown);
    if !input.written {
        return Err(failure.hint(input.write_to_file(SecretKind::ErlangCookie)));
    }
    Err(failure
        .hint(format!("stop all brokers and keep the volumes: mqctl delete {name}"))
        .hint(format!("then run the same command again, and mqctl install {name}")))
}

/// Returns the index of the candidate with the right password, or nothing if the brokers get a new one.
fn choose_password(input: &AdoptionInput<'_>, checked: &CheckResult) -> Result<Option<usize>, Failure> {
    // The password in a pod may be out of date. It is used only if a broker accepts it.
    let is_stored = |n: &usize| !matches!(checked.candidates[*n].holder, Holder::Broker(_));
    let known = if checked.booted {
        checked.password
    } else {
        first_with(input, checked, SecretKind::Password).filter(is_stored)
    };
    // Brokers accept a retired password again if they start from an old copy of their volumes.
    let accepts_retired = is_retired(input, checked, known, SecretKind::Password);
    if known.is_some() && !accepts_retired {
        return Ok(known);
    }
    if accepts_retired && !input.new_password {
        let Profile { name, release, .. } = input.profile;
        let text = format!("the brokers of `{release}` accept a retired password, which mqctl does not adopt");
        let hint = format!("replace it and keep the data: mqctl credentials adopt {name} --new-password");
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).code(ErrorCode::CredMismatch));
    }
    if checked.answered && !checked.booted {
        let text = "the password was not found, and no broker is ready to check or change it";
        let hint = if input.written {
            format!("mqctl status {}   # run the same command again when a broker is ready", input.profile.name)
        } else {
            input.write_to_file(SecretKind::Password)
        };
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).code(ErrorCode::CredUnknown));
    }
    if !input.new_password {
        return Err(input.lost_password(checked.booted));
    }
    match input.found.origin(SecretKind::Password) {
        CredentialOrigin::Profile(source) => {
            let text = format!("the brokers refuse the password from {source}, and mqctl cannot write a new one there");
            Err(Failure::before_changes(ExitCode::Mismatch, text)
                .hint("remove `credentials.password` from the profile, then run the same command again")
                .code(ErrorCode::CredMismatch))
        }
        _ => Ok(None),
    }
}

impl AdoptionInput<'_> {
    /// Returns the hint to write the secret into the secrets file, which also works without a profile.
    fn write_to_file(&self, name: SecretKind) -> String {
        let (file, key) = (self.found.file.display(), name.key());
        format!("write the right {name} to {file} (key {key}; chmod 600), then run the same command again")
    }

    fn lost_password(&self, booted: bool) -> Failure {
        let Profile { name, release, credentials, .. } = self.profile;
        let user = &credentials.username;
        let (text, then) = if booted {
            (format!("the brokers of `{release}` accept none of the known passwords for `{user}`"), String::new())
        } else {
            (format!("the password of `{user}` for `{release}` was not found"), format!(", then mqctl install {name}"))
        };
        let failure = Failure::before_changes(ExitCode::Mismatch, text).code(ErrorCode::CredUnknown);
        if !self.written {
            return failure.hint(self.write_to_file(SecretKind::Password));
        }
        let adopt = format!("mqctl credentials adopt {name} --new-password{then}");
        match self.found.origin(SecretKind::Password) {
            CredentialOrigin::Profile(source) => failure
                .hint(format!(
                    "write the password that the brokers accept to {source}, then run the same command again"
                ))
                .hint(format!("or remove `credentials.password` from the profile, then: {adopt}")),
            _ => failure
                .hint(format!("set a new password and keep the data: {adopt}"))
                .hint(format!("or write the old password to {} (key password; chmod 600)", self.found.file_name())),
        }
    }

    fn wrong_source(&self, name: SecretKind, source: &str, right: &Fingerprint) -> Failure {
        let (right, profile) = (right.long(), &self.profile.name);
        let text = format!("the {name} from {source} is wrong, and mqctl cannot change it there: {right} is right");
        let hint = format!("mqctl credentials show {profile} --reveal   # prints the right one from the Secret");
        Failure::before_changes(ExitCode::Mismatch, text).hint(hint).code(ErrorCode::CredMismatch)
    }
}

/// Finds out which places lack the right secrets.
fn compare(
    input: &AdoptionInput<'_>,
    checked: &CheckResult,
    cookie: Option<usize>,
    password: Option<usize>,
    next: NewSecretSource,
) -> Adoption {
    let chosen = |index: Option<usize>| {
        index.map_or(ChosenSecret::New, |n| ChosenSecret::Known(checked.candidates[n].holder.clone()))
    };
    let mut adopted = Adoption {
        cookie: chosen(cookie),
        password: chosen(password),
        write_to_file: Vec::new(),
        replaces: false,
        to_secret: Vec::new(),
        superseded: Vec::new(),
        external_sources: Vec::new(),
        next,
        booted: checked.booted,
        has_retired_cookie: is_retired(input, checked, cookie, SecretKind::ErlangCookie),
    };
    for (name, index) in [(SecretKind::ErlangCookie, cookie), (SecretKind::Password, password)] {
        let right = index.and_then(|n| checked.candidates[n].secrets.get(name)).map(Secret::fingerprint);
        let in_cluster = secret_from(checked, &Holder::Cluster, name).map(Secret::fingerprint);
        let local = secret_from(checked, &Holder::Local, name).map(Secret::fingerprint);
        if right.is_none() || in_cluster != right {
            adopted.to_secret.push(name);
            adopted.superseded.extend(in_cluster.map(|fingerprint| (name, fingerprint)));
        }
        match (right, input.found.origin(name)) {
            (Some(right), _) if local.as_ref() == Some(&right) => {}
            (Some(right), CredentialOrigin::Profile(source)) => {
                adopted.external_sources.push((name, source.clone(), right));
            }
            (right, _) => {
                adopted.replaces |= local.is_some();
                // The steps that set a new password also write it to the secrets file.
                if right.is_some() || name == SecretKind::ErlangCookie {
                    adopted.write_to_file.push(name);
                }
            }
        }
    }
    adopted
}

/// Returns the secrets to adopt. If the password will be replaced, these are the old and the new password from mqctl's
/// Secret, if it has them.
fn take_secrets(checked: &mut CheckResult, cookie: Option<usize>, password: Option<usize>) -> SecretStore {
    let mut secrets = SecretStore::default();
    let from_secret = checked.candidates.iter().position(|candidate| candidate.holder == Holder::Cluster);
    for (name, index) in [
        (SecretKind::ErlangCookie, cookie),
        (SecretKind::Password, password.or(from_secret)),
        (SecretKind::NextPassword, from_secret),
    ] {
        if let Some(secret) = index.and_then(|n| checked.candidates[n].secrets.remove(name)) {
            secrets.insert(name, secret);
        }
    }
    secrets
}
