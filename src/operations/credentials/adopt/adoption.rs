//! Decides which cookie and which password are right, and where they have to be written.

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::broker_check::{CheckResult, Holder};
use crate::live::credentials::{CredentialOrigin, ResolvedCredentials};
use crate::live::state::RetiredSecrets;
use crate::operations::credentials::rotate::rotation::NewSecretSource;
use crate::profile::Profile;
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::text::{Text, mqctl, text};

/// The secret that an adoption uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChosenSecret {
    Known(Holder),
    /// The secret was not found, and a new one can replace it: a cookie if no broker runs, or a
    /// password if the user asked for a new one.
    New,
}

/// What an adoption has to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adoption {
    pub cookie: ChosenSecret,
    pub password: ChosenSecret,
    /// Secrets that the secrets file lacks or has with another value.
    pub write_to_file: Vec<SecretKind>,
    /// Whether the secrets file contains another secret than the right one. mqctl then keeps a copy
    /// of the file.
    pub replaces_in_file: bool,
    /// Secrets that mqctl's Secret lacks or has with another value.
    pub write_to_secret: Vec<SecretKind>,
    /// The fingerprints of the secrets that are replaced in mqctl's Secret.
    pub superseded: Vec<(SecretKind, Fingerprint)>,
    /// Sources in the profile that lack the right secret and that mqctl cannot write, with the
    /// secret's fingerprint.
    pub external_sources: Vec<(SecretKind, String, Fingerprint)>,
    pub new_password_source: NewSecretSource,
    /// Whether a booted broker checked the passwords. Such a broker can also set a new one.
    pub booted: bool,
    /// Whether the brokers run with a retired cookie. Only a rotation can change that, so it is
    /// adopted.
    pub has_retired_cookie: bool,
}

impl Adoption {
    pub fn chosen(&self, kind: SecretKind) -> &ChosenSecret {
        match kind {
            SecretKind::ErlangCookie | SecretKind::NextErlangCookie => &self.cookie,
            SecretKind::Password | SecretKind::NextPassword => &self.password,
        }
    }

    pub fn changes_nothing(&self) -> bool {
        self.write_to_file.is_empty()
            && self.write_to_secret.is_empty()
            && self.password != ChosenSecret::New
    }
}

/// The input of [`decide`] in addition to the brokers' answers.
pub(crate) struct DecisionInput<'a> {
    pub(crate) profile: &'a Profile,
    /// The origins of the local secrets. The secrets themselves are among the candidates.
    pub(crate) local: &'a ResolvedCredentials,
    pub(crate) retired: &'a RetiredSecrets,
    pub(crate) new_password: bool,
    /// A pod that already has a cookie but does not run, so that mqctl cannot ask it.
    pub(crate) stopped_pod: Option<&'a str>,
    /// Whether the profile's file exists, so that hints can name commands that read it.
    pub(crate) has_profile_file: bool,
}

/// Decides which cookie and which password to adopt, and returns them. If no broker can check them,
/// the first candidate that has the secret is used.
///
/// # Errors
/// A secret that was not found and that must not be replaced by a new one, or a source that mqctl
/// cannot write: exit 78, nothing changed.
pub(crate) fn decide(
    input: &DecisionInput<'_>,
    mut checked: CheckResult,
) -> Result<(Adoption, SecretStore), Failure> {
    let is_resumed = secret_from(&checked, &Holder::Cluster, SecretKind::NextPassword).is_some();
    let source = if is_resumed { NewSecretSource::Resumed } else { NewSecretSource::Generated };

    let cookie = choose_cookie(input, &checked)?;
    let password =
        if is_resumed && checked.booted { None } else { choose_password(input, &checked)? };

    let adoption = compare(input, &checked, cookie, password, source);
    if adoption.changes_nothing()
        && let Some((kind, source, right)) = adoption.external_sources.first()
    {
        return Err(input.wrong_source(*kind, source, right));
    }
    Ok((adoption, take_secrets(&mut checked, cookie, password)))
}

/// Returns the index of the candidate with the right cookie. Returns nothing if no cookie was found
/// and a new one can be used, because no broker runs.
fn choose_cookie(
    input: &DecisionInput<'_>,
    checked: &CheckResult,
) -> Result<Option<usize>, Failure> {
    if checked.answered {
        return Ok(checked.cookie);
    }
    if let Some(known) = first_with(input, checked, SecretKind::ErlangCookie) {
        return Ok(Some(known));
    }

    match input.stopped_pod {
        Some(pod) => Err(input.lost_cookie(pod)),
        None => Ok(None),
    }
}

/// Returns the index of the candidate with the right password, or nothing if the brokers get a new
/// one.
fn choose_password(
    input: &DecisionInput<'_>,
    checked: &CheckResult,
) -> Result<Option<usize>, Failure> {
    let known = if checked.booted {
        checked.password
    } else {
        // The password in a pod may be out of date. It is used only if a broker accepts it.
        first_with(input, checked, SecretKind::Password)
            .filter(|index| !matches!(checked.candidates[*index].holder, Holder::Broker(_)))
    };

    // Brokers accept a retired password again if they start from an old copy of their volumes.
    let accepts_retired = is_retired(input, checked, known, SecretKind::Password);
    if known.is_some() && !accepts_retired {
        return Ok(known);
    }

    // Only a new password can help.
    if accepts_retired && !input.new_password {
        return Err(input.retired_password());
    }
    if checked.answered && !checked.booted {
        return Err(input.no_ready_broker());
    }
    if !input.new_password {
        return Err(input.lost_password(checked.booted));
    }
    if let CredentialOrigin::Profile(source) = input.local.origin(SecretKind::Password) {
        let message = format!(
            "the brokers refuse the password from {source}, and mqctl cannot write a new one there"
        );
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint("remove `credentials.password` from the profile, then run the same command again")
            .code(ErrorCode::CredMismatch));
    }
    Ok(None)
}

/// Finds out which places lack the right secrets. `cookie` and `password` are the indexes of the
/// candidates that have them.
fn compare(
    input: &DecisionInput<'_>,
    checked: &CheckResult,
    cookie: Option<usize>,
    password: Option<usize>,
    new_password_source: NewSecretSource,
) -> Adoption {
    let chosen = |index: Option<usize>| match index {
        Some(index) => ChosenSecret::Known(checked.candidates[index].holder.clone()),
        None => ChosenSecret::New,
    };
    let mut adoption = Adoption {
        cookie: chosen(cookie),
        password: chosen(password),
        write_to_file: Vec::new(),
        replaces_in_file: false,
        write_to_secret: Vec::new(),
        superseded: Vec::new(),
        external_sources: Vec::new(),
        new_password_source,
        booted: checked.booted,
        has_retired_cookie: is_retired(input, checked, cookie, SecretKind::ErlangCookie),
    };

    for (kind, index) in [(SecretKind::ErlangCookie, cookie), (SecretKind::Password, password)] {
        let right = secret_at(checked, index, kind).map(Secret::fingerprint);

        let in_cluster = secret_from(checked, &Holder::Cluster, kind).map(Secret::fingerprint);
        if right.is_none() || in_cluster != right {
            adoption.write_to_secret.push(kind);
            adoption.superseded.extend(in_cluster.map(|fingerprint| (kind, fingerprint)));
        }

        let local = secret_from(checked, &Holder::Local, kind).map(Secret::fingerprint);
        match (right, input.local.origin(kind)) {
            (Some(right), _) if local.as_ref() == Some(&right) => {}
            (Some(right), CredentialOrigin::Profile(source)) => {
                adoption.external_sources.push((kind, source.clone(), right));
            }
            (right, _) => {
                adoption.replaces_in_file |= local.is_some();
                // The steps that set a new password also write it to the secrets file.
                if right.is_some() || kind == SecretKind::ErlangCookie {
                    adoption.write_to_file.push(kind);
                }
            }
        }
    }
    adoption
}

/// Returns the secrets to adopt. If the password will be replaced, these are the old and the new
/// password from mqctl's Secret, if it has them.
fn take_secrets(
    checked: &mut CheckResult,
    cookie: Option<usize>,
    password: Option<usize>,
) -> SecretStore {
    let cluster =
        checked.candidates.iter().position(|candidate| candidate.holder == Holder::Cluster);

    let mut secrets = SecretStore::default();
    for (kind, index) in [
        (SecretKind::ErlangCookie, cookie),
        (SecretKind::Password, password.or(cluster)),
        (SecretKind::NextPassword, cluster),
    ] {
        if let Some(index) = index
            && let Some(secret) = checked.candidates[index].secrets.remove(kind)
        {
            secrets.insert(kind, secret);
        }
    }
    secrets
}

/// Returns the index of the first candidate that has this secret, and not a retired one.
fn first_with(input: &DecisionInput<'_>, checked: &CheckResult, kind: SecretKind) -> Option<usize> {
    checked.candidates.iter().position(|candidate| {
        candidate.secrets.get(kind).is_some_and(|secret| !input.retired.contains(secret))
    })
}

fn is_retired(
    input: &DecisionInput<'_>,
    checked: &CheckResult,
    index: Option<usize>,
    kind: SecretKind,
) -> bool {
    secret_at(checked, index, kind).is_some_and(|secret| input.retired.contains(secret))
}

fn secret_at(checked: &CheckResult, index: Option<usize>, kind: SecretKind) -> Option<&Secret> {
    checked.candidates[index?].secrets.get(kind)
}

fn secret_from<'a>(
    checked: &'a CheckResult,
    holder: &Holder,
    kind: SecretKind,
) -> Option<&'a Secret> {
    checked.candidates.iter().find(|candidate| candidate.holder == *holder)?.secrets.get(kind)
}

/// The errors.
impl DecisionInput<'_> {
    fn lost_cookie(&self, stopped_pod: &str) -> Failure {
        let message = format!(
            "the Erlang cookie was not found: `{stopped_pod}` has it, but does not run and cannot \
             be asked"
        );
        let failure =
            Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::CredUnknown);
        if !self.has_profile_file {
            return failure.hint(self.write_to_file_hint(SecretKind::ErlangCookie));
        }

        let name = &self.profile.name;
        failure
            .hint(text!["stop all brokers and keep the volumes: ", mqctl!["delete", name]])
            .hint(text!["then run the same command again, and ", mqctl!["install", name]])
    }

    fn retired_password(&self) -> Failure {
        let Profile { name, release, .. } = self.profile;
        let message = format!(
            "the brokers of `{release}` accept a retired password, which mqctl does not adopt"
        );
        let adopt = mqctl!["credentials", "adopt", name, "--new-password"];
        Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(text!["replace it and keep the data: ", adopt])
            .code(ErrorCode::CredMismatch)
    }

    fn no_ready_broker(&self) -> Failure {
        let message = "the password was not found, and no broker is ready to check or change it";
        let hint = if self.has_profile_file {
            mqctl!["status", self.profile.name]
                .comment("run the same command again when a broker is ready")
        } else {
            self.write_to_file_hint(SecretKind::Password)
        };
        Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(hint)
            .code(ErrorCode::CredUnknown)
    }

    fn lost_password(&self, has_booted: bool) -> Failure {
        let Profile { name, release, credentials, .. } = self.profile;
        let user = &credentials.username;

        let message = if has_booted {
            format!("the brokers of `{release}` accept none of the known passwords for `{user}`")
        } else {
            format!("the password of `{user}` for `{release}` was not found")
        };
        let failure =
            Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::CredUnknown);
        if !self.has_profile_file {
            return failure.hint(self.write_to_file_hint(SecretKind::Password));
        }

        let mut replace = Text::from(mqctl!["credentials", "adopt", name, "--new-password"]);
        if !has_booted {
            replace.push(text![", then ", mqctl!["install", name]]);
        }

        if let CredentialOrigin::Profile(source) = self.local.origin(SecretKind::Password) {
            return failure
                .hint(format!(
                    "write the password that the brokers accept to {source}, then run the same \
                     command again"
                ))
                .hint(text!["or remove `credentials.password` from the profile, then: ", replace]);
        }
        let file = self.local.file_name();
        failure
            .hint(text!["set a new password and keep the data: ", replace])
            .hint(format!("or write the old password to {file} (key password; chmod 600)"))
    }

    fn wrong_source(&self, kind: SecretKind, source: &str, right: &Fingerprint) -> Failure {
        let message = format!(
            "the {kind} from {source} is wrong, and mqctl cannot change it there: {} is right",
            right.long()
        );
        let show = mqctl!["credentials", "show", self.profile.name, "--reveal"];
        Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(show.comment("prints the right one from the Secret"))
            .code(ErrorCode::CredMismatch)
    }

    /// This hint also works without a profile.
    fn write_to_file_hint(&self, kind: SecretKind) -> Text {
        Text::from(format!(
            "write the right {kind} to {} (key {}; chmod 600), then run the same command again",
            self.local.file.display(),
            kind.key()
        ))
    }
}
