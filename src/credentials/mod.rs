//! The Erlang cookie and the password of a release. mqctl takes them from the profile's sources, the secrets file or
//! the cluster, in this order, and generates them if none has them.

use std::path::PathBuf;

use anyhow::Result;

use crate::cluster::observe::secret_in_cluster;
use crate::cluster::{ClusterState, SecretAnnotations};
use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::{Profile, Release, SecretSource};
use crate::terminal::{command_name, output};
use crate::tools::secret::{Secret, SecretKind, SecretStore};
use crate::tools::secrets_file;
use broker_check::BrokerAnswer;
use source::{resolve, source_of};

pub(crate) use source::{SourceCheck, try_sources};

pub mod adoption;
mod advice;
pub(crate) mod broker_check;
pub(crate) mod commands;
pub mod compare;
pub mod copies;
pub(crate) mod outdated;
pub(crate) mod rotation;
mod source;

/// Where a secret was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CredentialOrigin {
    /// A source in the profile.
    Profile(String),
    /// The secrets file beside the profile.
    File,
    /// mqctl's own Secret in the cluster.
    Cluster,
    /// The secret was not found. mqctl generates it when it carries out the plan.
    Generated,
}

/// The secrets that were found, and where each one comes from.
#[derive(Debug)]
pub struct ResolvedCredentials {
    pub secrets: SecretStore,
    pub origins: Vec<(SecretKind, CredentialOrigin)>,
    pub file: PathBuf,
    /// How plans and messages call the file.
    pub file_title: String,
    /// Whether mqctl's Secret contains both secrets already, with the same values.
    pub in_cluster: bool,
}

impl ResolvedCredentials {
    pub fn origin(&self, name: SecretKind) -> &CredentialOrigin {
        let found = self.origins.iter().find(|(n, _)| *n == name);
        found.map_or(&CredentialOrigin::Generated, |(_, origin)| origin)
    }

    fn with_origin(&self, origin: &CredentialOrigin) -> Vec<SecretKind> {
        SecretKind::BOTH.into_iter().filter(|&name| self.origin(name) == origin).collect()
    }

    pub(crate) fn insert(&mut self, name: SecretKind, secret: Secret, origin: CredentialOrigin) {
        self.secrets.insert(name, secret);
        self.origins.push((name, origin));
    }

    /// Adds the secrets that are still missing.
    fn add_missing(&mut self, mut secrets: SecretStore, origin: &CredentialOrigin) {
        for name in SecretKind::BOTH {
            if self.secrets.get(name).is_none()
                && let Some(secret) = secrets.remove(name)
            {
                self.insert(name, secret, origin.clone());
            }
        }
    }

    /// Returns the secrets that are so short that they can be guessed.
    pub fn short(&self) -> Vec<SecretKind> {
        SecretKind::BOTH.into_iter().filter(|&name| self.secrets.get(name).is_some_and(Secret::is_short)).collect()
    }

    /// Returns the secrets that were not found, so that mqctl has to generate them.
    pub fn to_generate(&self) -> Vec<SecretKind> {
        self.with_origin(&CredentialOrigin::Generated)
    }

    /// Returns the secrets that only the cluster has, because the secrets file was lost.
    pub fn missing_in_file(&self) -> Vec<SecretKind> {
        self.with_origin(&CredentialOrigin::Cluster)
    }

    pub fn file_name(&self) -> String {
        self.file_title.clone()
    }

    /// Returns where these secrets come from, as text for the plan.
    pub fn describe_sources(&self, names: &[SecretKind]) -> String {
        let source = |name: SecretKind| match self.origin(name) {
            CredentialOrigin::Profile(source) => source.clone(),
            // An earlier step of the plan writes the secrets from other places to this file.
            CredentialOrigin::File | CredentialOrigin::Cluster | CredentialOrigin::Generated => self.file_name(),
        };
        if let [cookie, password] = names
            && source(*cookie) == source(*password)
        {
            return format!("cookie and password from {}", source(*cookie));
        }
        let word = |name| if name == SecretKind::ErlangCookie { "cookie" } else { "password" };
        let texts: Vec<String> = names.iter().map(|&name| format!("{} from {}", word(name), source(name))).collect();
        texts.join(", ")
    }
}

/// Returns the secrets from the profile's sources and the secrets file. mqctl's Secret in the cluster is not read.
///
/// # Errors
/// A source that fails, a secrets file with mistakes, a command that the user did not approve.
pub(crate) fn local(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    let beside_profile = secrets_file::secrets_file_path(&profile.path, &profile.name);
    let file = secrets_file::real_path(&beside_profile)?;
    let from_file = secrets_file::read_file(&beside_profile)?;
    commands::require_approval(context, profile)?;
    resolve_all(context, profile, file, from_file, &SecretKind::BOTH)
}

/// Returns the secrets to compare with those of the brokers. If neither the profile nor the secrets file has the
/// password, as in a pipeline, the missing secrets come from mqctl's Secret in the cluster.
///
/// # Errors
/// As `local`.
pub(crate) fn to_compare(context: &Context, release: &Release) -> Result<ResolvedCredentials> {
    let mut found = local_to_compare(context, &release.profile)?;
    if found.secrets.get(SecretKind::Password).is_none() && release.profile.credentials.password.is_none() {
        // An unreadable cluster is no error here, because the page reports it.
        let secret = secret_in_cluster(&context.tools, &release.target, &release.names.secret).ok().flatten();
        found.add_missing(secret.unwrap_or_default(), &CredentialOrigin::Cluster);
    }
    Ok(found)
}

/// Returns the secrets for a command that also works without them. It runs no source command without approval.
///
/// # Errors
/// As `local`.
pub(crate) fn local_to_compare(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    let file = secrets_file::secrets_file_path(&profile.path, &profile.name);
    let mut from_file = secrets_file::read_file(&file)?;
    let approved = commands::are_approved(context, profile);
    let mut wanted = Vec::new();
    for name in SecretKind::BOTH {
        match source_of(profile, name) {
            Some(source @ SecretSource::Command(_)) if !approved => {
                from_file.remove(name);
                output::print_status(&format!(
                    "warning: the {name} is not compared: its {source} is not approved on this computer (--allow-commands runs it)"
                ));
            }
            _ => wanted.push(name),
        }
    }
    resolve_all(context, profile, file, from_file, &wanted)
}

fn resolve_all(
    context: &Context,
    profile: &Profile,
    file: PathBuf,
    mut from_file: SecretStore,
    wanted: &[SecretKind],
) -> Result<ResolvedCredentials> {
    let file_title = secrets_file::title(&file, &profile.path);
    let mut found = ResolvedCredentials {
        secrets: SecretStore::default(),
        origins: Vec::new(),
        file,
        file_title,
        in_cluster: false,
    };
    for &name in wanted {
        if let Some(source) = source_of(profile, name) {
            let secret = resolve(context, profile, name, source)?;
            found.insert(name, secret, CredentialOrigin::Profile(source.to_string()));
        }
    }
    found.secrets.values = std::mem::take(&mut from_file.values);
    found.add_missing(from_file, &CredentialOrigin::File);
    Ok(found)
}

/// Adds the missing secrets from mqctl's Secret in the cluster, after checking that the two sides do not differ.
///
/// # Errors
/// Secrets that differ or are retired, an interrupted rotation, or volumes whose credentials were not found: exit 78,
/// nothing changed.
pub(crate) fn check_against_cluster(
    mut found: ResolvedCredentials,
    profile: &Profile,
    state: &mut ClusterState,
) -> Result<ResolvedCredentials> {
    outdated::require_current(profile, &found.secrets, state)?;
    if let Some(mut secret) = state.secret.take() {
        if let Some(name) = interrupted_rotation(&secret, &state.secret_annotations) {
            return Err(unfinished(name, profile));
        }
        require_same_secrets(&found, &secret, profile)?;
        // The brokers do not have this password yet. They get it after they have booted.
        if let Some(next) = secret.remove(SecretKind::NextPassword) {
            found.secrets.insert(SecretKind::NextPassword, next);
        }
        found.in_cluster = SecretKind::BOTH.into_iter().all(|name| secret.get(name).is_some());
        found.add_missing(secret, &CredentialOrigin::Cluster);
    }
    found.secrets.values.add_missing(&state.secret_values);
    let missing = found.to_generate();
    if !missing.is_empty() && state.has_existing_data() {
        return Err(not_found_error(&missing, profile, state));
    }
    Ok(found)
}

/// How far an unfinished rotation of the password has come. The brokers may have the old or the new password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum UnfinishedRotation {
    PodsHaveOldPassword,
    PodsHaveNewPassword,
}

impl UnfinishedRotation {
    /// Reads it from the content of mqctl's Secret.
    pub(crate) fn of(secret: &SecretStore) -> Option<Self> {
        let next = secret.get(SecretKind::NextPassword)?.fingerprint();
        let is_active = secret.get(SecretKind::Password).map(Secret::fingerprint) == Some(next);
        Some(if is_active { Self::PodsHaveNewPassword } else { Self::PodsHaveOldPassword })
    }
}

/// Lets a recovery run during an unfinished rotation of the password, because that rotation needs a running broker.
/// The password in mqctl's Secret counts meanwhile. Changes only the arguments.
pub(crate) fn postpone_password_rotation(local: &mut ResolvedCredentials, state: &mut ClusterState) {
    let Some(secret) = &mut state.secret else { return };
    let rotation = UnfinishedRotation::of(secret);
    let Some(next) = secret.remove(SecretKind::NextPassword) else { return };
    if rotation == Some(UnfinishedRotation::PodsHaveNewPassword) {
        local.secrets.insert(SecretKind::NextPassword, next);
    }
    state.secret_annotations.rotating = None;
    local.secrets.remove(SecretKind::Password);
    local.origins.retain(|(kind, _)| *kind != SecretKind::Password);
}

/// Returns the secret whose rotation was interrupted. Profile, Secret and brokers may each have the old or the new one.
///
/// If the new password is already the current one in mqctl's Secret, the rotation does not count as interrupted,
/// because only the brokers still have to get it. It does count if pods still have the old password (`rotating`).
pub(crate) fn interrupted_rotation(cluster: &SecretStore, annotations: &SecretAnnotations) -> Option<SecretKind> {
    if annotations.rotating.is_some() {
        return Some(SecretKind::Password);
    }
    let fingerprint = |name| cluster.get(name).map(Secret::fingerprint);
    SecretKind::BOTH
        .into_iter()
        .find(|name| fingerprint(name.next()).is_some_and(|next| fingerprint(*name) != Some(next)))
}

pub(crate) fn unfinished(name: SecretKind, profile: &Profile) -> anyhow::Error {
    let flag = flag(&[name]);
    let text = format!("the rotation of the {name} of `{}` was interrupted", profile.release);
    let hint = format!("finish it: mqctl credentials rotate {}{flag}", profile.name);
    Failure::before_changes(ExitCode::Mismatch, text).hint(hint).code(ErrorCode::Rotation).into()
}

fn require_same_secrets(found: &ResolvedCredentials, cluster: &SecretStore, profile: &Profile) -> Result<()> {
    let views = [compare::local(found, profile), compare::cluster(cluster)];
    let wrong = compare::mismatches(&views);
    if wrong.is_empty() {
        return Ok(());
    }
    let (what, verb) = (join(&wrong), if wrong.len() == 1 { "is" } else { "are" });
    let (name, release, table) = (&profile.name, &profile.release, compare::table(&views));
    let text = format!("the {what} {verb} not what `{release}` was installed with\n{table}");
    Err(Failure::before_changes(ExitCode::Mismatch, text)
        .hint(format!("use the credentials of the cluster: mqctl credentials adopt {name}"))
        .hint(format!("change the cluster instead: mqctl credentials rotate {name}{}", flag(&wrong)))
        .code(ErrorCode::CredMismatch)
        .into())
}

/// Checks that no broker runs with another cookie or refuses the password. Only the secrets in `names` count.
///
/// # Errors
/// Exit 78, with a table of fingerprints; nothing changed.
pub(crate) fn check_against_brokers(
    found: &ResolvedCredentials,
    release: &Release,
    answers: &[BrokerAnswer],
    names: &[SecretKind],
) -> Result<()> {
    let Release { profile, target, .. } = release;
    let answers: Vec<_> =
        answers.iter().filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?))).collect();
    let mut views = vec![compare::local(found, profile)];
    views.extend(answers.iter().flat_map(|(pod, answer)| compare::pod(pod, answer)));
    let mut wrong = compare::mismatches(&views);
    wrong.retain(|name| names.contains(name));
    if wrong.is_empty() {
        return Ok(());
    }
    let (what, verb) = (join(&wrong), if wrong.len() == 1 { "differs" } else { "differ" });
    let text = format!("the {what} of `{}` {verb} from the brokers'\n{}", profile.release, compare::table(&views));
    let failure = Failure::before_changes(ExitCode::Mismatch, text).code(ErrorCode::CredMismatch);
    Err(advice::AdviceInput { found, profile, target, answers }.advise(failure, &wrong).into())
}

/// Prints a warning for commands that only compare the secrets.
pub(crate) fn warn_if_outdated(profile: &Profile, local: &SecretStore, state: &ClusterState) {
    if let Some(outdated::Outdated { problem, hint }) = outdated::Outdated::find(profile, local, state) {
        output::print_status(&format!("warning: {problem}\nhint: {}", command_name::localize(&hint)));
    }
}

/// Returns the flag of `credentials rotate`. The cookie comes first: with a wrong one no broker can join the cluster.
fn flag(wrong: &[SecretKind]) -> &'static str {
    if wrong.contains(&SecretKind::ErlangCookie) { " --cookie" } else { "" }
}

fn join(names: &[SecretKind]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and the ")
}

fn not_found_error(missing: &[SecretKind], profile: &Profile, state: &ClusterState) -> anyhow::Error {
    let (what, verb) = (join(missing), if missing.len() == 1 { "was" } else { "were" });
    let volumes = state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect::<Vec<_>>().join(", ");
    let text = format!("the {what} for the existing volumes of `{}` ({volumes}) {verb} not found", profile.release);
    let file = secrets_file::secrets_file_path(&profile.path, &profile.name);
    Failure::before_changes(ExitCode::Mismatch, text)
        .hint(hint_for_missing(missing, &profile.name, state))
        .hint(format!("or restore {} (keys erlangCookie, password; chmod 600)", file.display()))
        .code(ErrorCode::CredUnknown)
        .into()
}

/// Returns the hint for missing secrets. Running brokers have both of them. Without a running broker, mqctl can
/// generate a new cookie, and also a new password if the user asks for it.
fn hint_for_missing(missing: &[SecretKind], name: &str, state: &ClusterState) -> String {
    if state.running().next().is_some() {
        return format!("read them from the brokers: mqctl credentials adopt {name}");
    }
    let flag = if missing.contains(&SecretKind::Password) { " --new-password" } else { "" };
    let what = missing.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
    format!("set a new {what}, and keep the data: mqctl credentials adopt {name}{flag}, then mqctl install {name}")
}
