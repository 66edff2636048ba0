//! Works out the correct cookie and password, and where they need to be written.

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
    /// The secret wasn't found, but a new one will do. That's true of the cookie if no broker is
    /// running, and of the password if the user asked for a new one.
    New,
}

/// What an adoption has to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adoption {
    pub cookie: ChosenSecret,
    pub password: ChosenSecret,
    /// Secrets that are missing or wrong in the secrets file.
    pub write_to_file: Vec<SecretKind>,
    /// Whether a wrong secret in the secrets file gets overwritten. If so, mqctl backs the file up.
    pub replaces_in_file: bool,
    /// Secrets that are missing or wrong in mqctl's Secret.
    pub write_to_secret: Vec<SecretKind>,
    /// The fingerprints of the secrets that are replaced in mqctl's Secret.
    pub superseded: Vec<(SecretKind, Fingerprint)>,
    /// Sources in the profile that don't hold the correct secret and that mqctl can't write to.
    pub external_sources: Vec<(SecretKind, String)>,
    pub new_password_source: NewSecretSource,
    /// Whether a booted broker checked the passwords. Such a broker can also set a new one.
    pub booted: bool,
    /// Whether the brokers are using a retired cookie. It's adopted anyway, because only a rotation
    /// can change it.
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

/// What [`decide`] needs besides the brokers' responses.
pub(crate) struct DecisionInput<'a> {
    pub(crate) profile: &'a Profile,
    /// The origins of the local secrets. The secrets themselves are among the candidates.
    pub(crate) local: &'a ResolvedCredentials,
    pub(crate) retired: &'a RetiredSecrets,
    pub(crate) new_password: bool,
    /// A pod that already has a cookie but can't be queried because it isn't running.
    pub(crate) stopped_pod: Option<&'a str>,
    /// Whether the profile exists on disk, so that hints can suggest commands that read it.
    pub(crate) has_profile_file: bool,
    /// How to replace the password if the probes log in with it.
    pub(crate) with_downtime: Option<Text>,
}

/// Picks the cookie and password to adopt. If no broker can check them, the first candidate that
/// has the secret wins.
///
/// # Errors
/// A secret wasn't found and can't safely be replaced, or mqctl can't write to its source (exit
/// code 78).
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
        && let Some((kind, source)) = adoption.external_sources.first()
    {
        return Err(input.wrong_source(*kind, source));
    }
    Ok((adoption, take_secrets(&mut checked, cookie, password)))
}

/// Returns the index of the candidate with the correct cookie, or `None` if there is none and a new
/// one will do because no broker is running.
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

/// Returns the index of the candidate with the correct password, or `None` if the brokers will get
/// a new one.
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
            "the brokers rejected the password from {source}, and mqctl cannot write a new \
             one there"
        );
        let then = match input.with_downtime.as_ref().filter(|_| checked.booted) {
            Some(commands) => text!["run: ", commands],
            None => "run the same command again".into(),
        };
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(text!["remove `credentials.password` from the profile, then ", then])
            .code(ErrorCode::CredMismatch));
    }
    Ok(None)
}

/// Works out where the correct secrets are missing. `cookie` and `password` are the indexes of the
/// candidates that hold them.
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
            (Some(_), CredentialOrigin::Profile(source)) => {
                adoption.external_sources.push((kind, source.clone()));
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

/// Returns the index of the first candidate with a secret of this kind that isn't retired.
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

impl DecisionInput<'_> {
    fn lost_cookie(&self, stopped_pod: &str) -> Failure {
        let message =
            format!("could not find the Erlang cookie: `{stopped_pod}` has it but is not running");
        let failure =
            Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::CredUnknown);
        if !self.has_profile_file {
            return failure.hint(self.write_to_file_hint(SecretKind::ErlangCookie));
        }

        let name = &self.profile.name;
        failure
            .hint(text!["stop all brokers and keep the volumes: ", mqctl!["delete", name]])
            .hint(text!["then run the same command again, followed by ", mqctl!["install", name]])
    }

    fn retired_password(&self) -> Failure {
        let Profile { name, release, .. } = self.profile;
        let message = format!(
            "the brokers of `{release}` are using a retired password, which mqctl will not adopt"
        );
        let adopt = mqctl!["credentials", "adopt", name, "--new-password"];
        Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(text!["replace it and keep the data: ", adopt])
            .code(ErrorCode::CredMismatch)
    }

    fn no_ready_broker(&self) -> Failure {
        let message = "could not find the password, and no broker is ready to check or change it";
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
            format!("the brokers of `{release}` rejected every known password for `{user}`")
        } else {
            format!("could not find the password for `{user}` on `{release}`")
        };
        let failure =
            Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::CredUnknown);
        if !self.has_profile_file {
            return failure.hint(self.write_to_file_hint(SecretKind::Password));
        }

        let mut replace = Text::from(mqctl!["credentials", "adopt", name, "--new-password"]);
        if !has_booted {
            replace.push(text![", then ", mqctl!["install", name]]);
        } else if let Some(commands) = &self.with_downtime {
            replace = commands.clone();
        }

        if let CredentialOrigin::Profile(source) = self.local.origin(SecretKind::Password) {
            return failure
                .hint(format!(
                    "write the correct password to {source}, then run the same command again"
                ))
                .hint(text![
                    "or remove `credentials.password` from the profile, then run: ",
                    replace
                ]);
        }
        let file = &self.local.file_title;
        failure
            .hint(text!["set a new password and keep the data: ", replace])
            .hint(format!("or write the old password to {file} (key `password`, mode 0600)"))
    }

    fn wrong_source(&self, kind: SecretKind, source: &str) -> Failure {
        let message =
            format!("the {kind} from {source} is wrong, and mqctl cannot change it there");
        let show = mqctl!["credentials", "show", self.profile.name, "--reveal"];
        Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(show.comment("prints the correct one from the Secret"))
            .code(ErrorCode::CredMismatch)
    }

    /// This hint also works without a profile.
    fn write_to_file_hint(&self, kind: SecretKind) -> Text {
        Text::from(format!(
            "write the correct {kind} to {} (key `{}`, mode 0600), then run the same command \
             again",
            self.local.file.display(),
            kind.key()
        ))
    }
}
