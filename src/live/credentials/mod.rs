//! A release's Erlang cookie and password. mqctl tries the profile's sources, the secrets file and
//! the cluster, in that order, and generates whatever is still missing and has no source.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::Once;

use anyhow::Result;

use super::discovery::login;
use super::observe::secret_in_cluster;
use super::state::ClusterState;
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubeconfig;
use crate::profile::{Profile, Release, SecretSource};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::system::{process, secrets_file};
use crate::text::{Command, Text, mqctl, text};
use crate::ui::output;
use advice::AdviceInput;
use broker_check::BrokerAnswer;
use outdated::Outdated;
use source::{absent_sources, resolve};

pub use rotation::UnfinishedRotation;
pub(crate) use rotation::{postpone_password_rotation, require_no_rotation};
pub(crate) use source::{SourceCheck, source_of, try_sources};

mod advice;
pub(crate) mod approval;
pub(crate) mod binding_secret;
pub(crate) mod broker_check;
pub(crate) mod chart_secrets;
mod commands;
pub mod compare;
pub(crate) mod for_clients;
pub(crate) mod generated_passwords;
pub(crate) mod old_passwords;
pub(crate) mod outdated;
pub mod pod_secrets;
pub(crate) mod retired;
mod rotation;
pub(crate) mod secret_readers;
mod source;
pub mod tls_secret;
pub mod users;

/// The variables that `init` and a first install read existing secrets from.
const VARIABLES: [(SecretKind, &str); 2] =
    [(SecretKind::ErlangCookie, "RABBITMQ_COOKIE"), (SecretKind::Password, "RABBITMQ_PASSWORD")];

/// Where a secret was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CredentialOrigin {
    /// A source in the profile, even if mqctl's Secret stands in for it.
    Profile(String),
    /// The secrets file next to the profile.
    File,
    /// mqctl's own Secret in the cluster.
    Cluster,
    /// The backup that is being restored.
    Backup,
    /// A variable that was passed to `init`.
    Variable(&'static str),
    /// A chart value that was passed to `init`.
    Values,
    /// The secret was not found. mqctl generates it when it executes the plan.
    Generated,
}

/// The secrets that were found, and where each one comes from.
#[derive(Debug)]
pub struct ResolvedCredentials {
    pub secrets: SecretStore,
    pub origins: Vec<(SecretKind, CredentialOrigin)>,
    /// The secrets file to write to.
    pub file: PathBuf,
    /// The file's display name in plans and messages.
    pub file_title: String,
    pub inherited: Option<Inherited>,
    /// Whether mqctl's Secret already holds these values for both secrets.
    pub in_cluster: bool,
}

/// The credentials that a copy in another namespace takes from the profile's main secrets file.
#[derive(Debug)]
pub struct Inherited {
    pub(crate) kinds: Vec<SecretKind>,
    pub(crate) file: PathBuf,
    title: String,
}

impl ResolvedCredentials {
    fn none() -> Self {
        Self {
            secrets: SecretStore::default(),
            origins: Vec::new(),
            file: PathBuf::new(),
            file_title: String::new(),
            inherited: None,
            in_cluster: false,
        }
    }

    /// The display name of the file that has this secret, or that would get it.
    pub(crate) fn title_of_file_with(&self, kind: SecretKind) -> &str {
        let inherited = self.inherited.as_ref().filter(|it| it.kinds.contains(&kind));
        inherited.map_or(&self.file_title, |it| &it.title)
    }

    pub fn origin(&self, kind: SecretKind) -> &CredentialOrigin {
        match self.origins.iter().find(|(known, _)| *known == kind) {
            Some((_, origin)) => origin,
            None => &CredentialOrigin::Generated,
        }
    }

    pub(crate) fn insert(&mut self, kind: SecretKind, secret: Secret, origin: CredentialOrigin) {
        self.secrets.insert(kind, secret);
        self.origins.push((kind, origin));
    }

    fn forget(&mut self, kind: SecretKind) {
        self.secrets.remove(kind);
        self.origins.retain(|(known, _)| *known != kind);
    }

    fn add_missing(&mut self, mut secrets: SecretStore, origin: &CredentialOrigin) {
        for kind in SecretKind::BOTH {
            if self.secrets.get(kind).is_none()
                && let Some(secret) = secrets.remove(kind)
            {
                self.insert(kind, secret, origin.clone());
            }
        }
    }

    /// The secrets that are short enough to guess.
    pub fn short(&self) -> Vec<SecretKind> {
        SecretKind::BOTH
            .into_iter()
            .filter(|&kind| self.secrets.get(kind).is_some_and(Secret::is_short))
            .collect()
    }

    /// The secrets that weren't found anywhere.
    pub fn to_generate(&self) -> Vec<SecretKind> {
        SecretKind::BOTH
            .into_iter()
            .filter(|&kind| *self.origin(kind) == CredentialOrigin::Generated)
            .collect()
    }

    /// Describes where these secrets come from, for the plan.
    pub fn describe_sources(&self, kinds: &[SecretKind]) -> String {
        if let [cookie, password] = kinds
            && self.source_title(*cookie) == self.source_title(*password)
        {
            return format!("cookie and password from {}", self.source_title(*cookie));
        }

        let mut parts = Vec::new();
        for &kind in kinds {
            let noun = if kind == SecretKind::ErlangCookie { "cookie" } else { "password" };
            parts.push(format!("{noun} from {}", self.source_title(kind)));
        }
        parts.join(", ")
    }

    fn source_title(&self, kind: SecretKind) -> &str {
        match self.origin(kind) {
            CredentialOrigin::Profile(source) => source,
            CredentialOrigin::Backup => "the backup",
            // An earlier step in the plan saves these to the file.
            CredentialOrigin::File
            | CredentialOrigin::Cluster
            | CredentialOrigin::Variable(_)
            | CredentialOrigin::Values
            | CredentialOrigin::Generated => self.title_of_file_with(kind),
        }
    }
}

/// Resolves the secrets from the profile's sources and the secrets file. mqctl's Secret stands in
/// for a source that this machine doesn't have.
///
/// # Errors
/// A source fails, the secrets file is invalid, or the user doesn't approve a command.
pub(crate) fn local(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    let mut credentials = on_this_machine(context, profile)?;
    fall_back_to_cluster(context, profile, &mut credentials)?;
    Ok(credentials)
}

/// Like `local`, for a command that needs to know what each source really contains.
pub(crate) fn without_fallback(
    context: &Context,
    profile: &Profile,
) -> Result<ResolvedCredentials> {
    for (kind, source) in absent_sources(context, profile) {
        resolve(context, profile, kind, source)?;
    }
    local(context, profile)
}

/// Combines the secrets file, the secrets `from_values` and those in [`VARIABLES`]. The profile's
/// sources aren't read, because that may need a cluster.
///
/// # Errors
/// Two of them disagree.
pub(crate) fn for_init(
    context: &Context,
    profile: &Profile,
    mut from_values: SecretStore,
) -> Result<ResolvedCredentials> {
    let mut credentials = from_files(profile, secrets_file::real_path)?;

    for (kind, name) in VARIABLES {
        if let Some(source) = source_of(profile, kind) {
            credentials.forget(kind);
            credentials.origins.push((kind, CredentialOrigin::Profile(source.to_string())));
            continue;
        }

        if let Some(secret) = from_values.remove(kind) {
            add_given(&mut credentials, kind, secret, CredentialOrigin::Values)?;
        }
        if context.variable(name).is_some() {
            let secret = resolve(context, profile, kind, &SecretSource::Env(name.to_owned()))?;
            add_given(&mut credentials, kind, secret, CredentialOrigin::Variable(name))?;
        }
    }

    refuse_empty_variables(context, &credentials)?;
    Ok(credentials)
}

/// Never replaces a secret, since the file may have the only copy of one that some volumes need.
fn add_given(
    credentials: &mut ResolvedCredentials,
    kind: SecretKind,
    given: Secret,
    origin: CredentialOrigin,
) -> Result<(), Failure> {
    let Some(known) = credentials.secrets.get(kind) else {
        credentials.insert(kind, given, origin);
        return Ok(());
    };
    if known.fingerprint() == given.fingerprint() {
        return Ok(());
    }

    let (subject, omit) = describe_given(kind, &origin);
    let (place, hint) = if *credentials.origin(kind) == CredentialOrigin::Values {
        ("the values".to_owned(), omit.to_owned())
    } else {
        (format!("`{}`", credentials.file_title), format!("{omit}, or move the file aside"))
    };
    let message = format!("{subject} differs from the {kind} in {place}");
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint))
}

/// What to call a secret that `init` was given, and how to run the command without it.
fn describe_given(kind: SecretKind, origin: &CredentialOrigin) -> (String, &'static str) {
    match origin {
        CredentialOrigin::Variable(name) => (format!("`${name}`"), "unset the variable"),
        _ => (format!("the {kind} in the values"), "leave it out"),
    }
}

/// Refuses to generate a secret whose variable is empty. That's what a failed `$(…)` or an
/// undefined GitHub secret looks like.
fn refuse_empty_variables(
    context: &Context,
    credentials: &ResolvedCredentials,
) -> Result<(), Failure> {
    for (kind, name) in VARIABLES {
        if *credentials.origin(kind) == CredentialOrigin::Generated
            && context.is_empty_variable(name)
        {
            return Err(Failure::before_changes(ErrorKind::Usage, format!("`${name}` is empty"))
                .hint(format!("set it to the {kind}, or unset it to generate one")));
        }
    }
    Ok(())
}

/// Refuses a password that `init` was given if the chart would mangle it, before it gets saved.
pub(crate) fn require_usable_password(
    credentials: &ResolvedCredentials,
    profile: &Profile,
) -> Result<(), Failure> {
    let origin = credentials.origin(SecretKind::Password);
    if matches!(origin, CredentialOrigin::Variable(_) | CredentialOrigin::Values)
        && let Some(password) = credentials.secrets.get(SecretKind::Password)
        && let Some(problem) = profile.password_problem(password)
    {
        let (subject, omit) = describe_given(SecretKind::Password, origin);
        return Err(Failure::before_changes(ErrorKind::Usage, format!("{subject}: {problem}"))
            .hint(format!("choose another password, or {omit} to generate one")));
    }
    Ok(())
}

/// Keeps child processes from inheriting [`VARIABLES`].
pub(crate) fn withhold_variables() {
    process::remove_from_env(VARIABLES.map(|(_, name)| name.to_owned()).into());
}

/// Takes the secrets that would be generated from [`VARIABLES`], since a pipeline has no secrets
/// file. They never override a stored secret, because applications use the same names.
pub(crate) fn fill_from_variables(
    context: &Context,
    profile: &Profile,
    credentials: &mut ResolvedCredentials,
) -> Result<()> {
    let missing = credentials.to_generate();
    let (set, unset): (Vec<_>, Vec<_>) = VARIABLES
        .into_iter()
        .filter(|(kind, _)| missing.contains(kind))
        .map(|(_, name)| name)
        .partition(|name| context.variable(name).is_some());

    if let ([given], [forgotten]) = (set.as_slice(), unset.as_slice()) {
        let message = format!("`${given}` is set, but `${forgotten}` is not");
        return Err(Failure::before_changes(ErrorKind::Usage, message)
            .hint("set both RABBITMQ_COOKIE and RABBITMQ_PASSWORD, or unset both to generate them")
            .into());
    }
    refuse_empty_variables(context, credentials)?;

    for (kind, name) in VARIABLES {
        if context.variable(name).is_none() {
            continue;
        }

        let source = SecretSource::Env(name.to_owned());
        let given = resolve(context, profile, kind, &source);
        let stored = credentials.secrets.get(kind).map(Secret::fingerprint);
        let secret = match (credentials.origin(kind), given) {
            (CredentialOrigin::Generated, given) => given?,
            (CredentialOrigin::Cluster, Ok(given)) if Some(given.fingerprint()) == stored => given,
            (CredentialOrigin::Cluster, _) => {
                output::print_warning(format!(
                    "ignoring `${name}`, which differs from the release's {kind}"
                ));
                continue;
            }
            _ => continue,
        };

        // Treating it as one of the profile's sources keeps it out of the pipeline's checkout.
        credentials.forget(kind);
        credentials.insert(kind, secret, CredentialOrigin::Profile(source.to_string()));
    }
    Ok(())
}

/// Takes the secrets for existing volumes from [`VARIABLES`] if mqctl's Secret is gone. Both have to
/// be set, because a password alone may be an application's.
pub(crate) fn replace_lost_secret(
    context: &Context,
    profile: &Profile,
    state: &ClusterState,
    credentials: &mut ResolvedCredentials,
) -> Result<()> {
    let is_lost = state.has_existing_data() && !state.secret_annotations.exists;
    if is_lost && VARIABLES.iter().all(|(_, name)| context.variable(name).is_some()) {
        fill_from_variables(context, profile, credentials)?;
    }
    Ok(())
}

/// Like `local`, but leaves out a secret whose source is absent. Never plan a change with the
/// result, because that secret would be generated.
pub(crate) fn on_this_machine(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    if profile.discovered.is_some() {
        return from_pods(context, profile);
    }

    let mut credentials = from_files(profile, secrets_file::real_path)?;
    commands::require_approval(context, profile)?;
    read_sources(context, profile, &mut credentials, &SecretKind::BOTH)?;
    Ok(credentials)
}

/// The secrets to check against the brokers. If neither the profile nor the secrets file has the
/// password, as in a pipeline, falls back to mqctl's Secret in the cluster.
///
/// # Errors
/// See `local`.
pub(crate) fn to_compare(context: &Context, release: &Release) -> Result<ResolvedCredentials> {
    let Release { profile, target, names } = release;
    let mut credentials = local_to_compare(context, profile)?;

    let has_password = credentials.secrets.get(SecretKind::Password).is_some()
        || profile.credentials.password.is_some();
    // Ignore read errors here, because the page reports them.
    if !has_password
        && let Ok(Some(secret)) = secret_in_cluster(&context.tools, target, &names.secret)
    {
        credentials.add_missing(secret, &CredentialOrigin::Cluster);
    }
    Ok(credentials)
}

/// Resolves the secrets for a command that can do without them, skipping unapproved source
/// commands.
///
/// # Errors
/// See `local`.
pub(crate) fn local_to_compare(
    context: &Context,
    profile: &Profile,
) -> Result<ResolvedCredentials> {
    if profile.discovered.is_some() {
        return from_pods(context, profile);
    }

    let mut credentials = from_files(profile, |path| Ok(path.to_owned()))?;
    let is_approved = commands::are_approved(context, profile);

    let mut wanted = Vec::new();
    for kind in SecretKind::BOTH {
        match source_of(profile, kind) {
            Some(source @ SecretSource::Command(_)) if !is_approved => {
                credentials.forget(kind);
                output::print_warning(format!(
                    "skipping the {kind} check: its {source} is not approved on this machine \
                     (use --allow-commands to run it)"
                ));
            }
            _ => wanted.push(kind),
        }
    }

    read_sources(context, profile, &mut credentials, &wanted)?;

    // The Secret may be missing or unreadable, which is for the command to report.
    fall_back_to_cluster(context, profile, &mut credentials).ok();
    Ok(credentials)
}

/// Reads the secrets whose sources are absent from mqctl's Secret. They still count as the
/// profile's, so they're neither generated nor written to the secrets file.
fn fall_back_to_cluster(
    context: &Context,
    profile: &Profile,
    credentials: &mut ResolvedCredentials,
) -> Result<()> {
    // Some commands resolve the secrets more than once.
    static NOTICE: Once = Once::new();

    let absent = absent_sources(context, profile);
    if absent.is_empty() || profile.discovered.is_some() {
        return Ok(());
    }

    let name = profile.names().secret;
    let mut in_cluster =
        secret_in_cluster(&context.tools, &context.target(profile)?, &name)?.unwrap_or_default();
    for &(kind, source) in &absent {
        let secret = match in_cluster.remove(kind) {
            Some(secret) => secret,
            None => resolve(context, profile, kind, source).map_err(|failure| {
                failure.hint(format!(
                    "provide it, since it isn't available from Secret `{name}` either"
                ))
            })?,
        };
        credentials.insert(kind, secret, CredentialOrigin::Profile(source.to_string()));
    }

    let sources: Vec<String> = absent.iter().map(|(_, source)| source.to_string()).collect();
    let notice = format!("No {} here; using the cluster's Secret", sources.join(" or "));
    NOTICE.call_once(|| output::print_status(notice));
    Ok(())
}

/// Without a profile, the secrets are found through the pod template.
fn from_pods(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    let mut credentials = ResolvedCredentials::none();
    credentials.add_missing(login::fetch_secrets(context, profile)?, &CredentialOrigin::Cluster);
    Ok(credentials)
}

/// `locate` finds the file behind a path.
fn from_files(
    profile: &Profile,
    locate: fn(&Path) -> Result<PathBuf>,
) -> Result<ResolvedCredentials> {
    let files = profile.secrets_files();
    let file = locate(&files.own)?;
    let shared = files.shared.as_deref().map(locate).transpose()?;
    let (mut stored, mut kinds) = files.read()?;
    kinds.retain(|kind| source_of(profile, *kind).is_none());

    let title = |file: &Path| secrets_file::title(file, &profile.path);
    let shared = shared.filter(|_| !kinds.is_empty());
    let mut credentials = ResolvedCredentials {
        file_title: title(&file),
        file,
        inherited: shared.map(|file| Inherited { kinds, title: title(&file), file }),
        ..ResolvedCredentials::none()
    };
    credentials.secrets.values = std::mem::take(&mut stored.values);
    credentials.add_missing(stored, &CredentialOrigin::File);
    Ok(credentials)
}

/// A source replaces the file even if it's absent here, since a rotation doesn't update the file.
fn read_sources(
    context: &Context,
    profile: &Profile,
    credentials: &mut ResolvedCredentials,
    wanted: &[SecretKind],
) -> Result<()> {
    let absent = absent_sources(context, profile);
    for &kind in wanted {
        let Some(source) = source_of(profile, kind) else { continue };
        credentials.forget(kind);
        if absent.iter().all(|(other, _)| *other != kind) {
            let secret = resolve(context, profile, kind, source)?;
            credentials.insert(kind, secret, CredentialOrigin::Profile(source.to_string()));
        }
    }
    Ok(())
}

/// Checks that the local secrets match mqctl's Secret in the cluster, then fills in any missing
/// ones from it.
///
/// # Errors
/// A secret differs or was retired, a rotation was interrupted, or the credentials for existing
/// volumes can't be found (exit code 78).
pub(crate) fn check_against_cluster(
    mut credentials: ResolvedCredentials,
    profile: &Profile,
    state: &mut ClusterState,
) -> Result<ResolvedCredentials> {
    outdated::require_current(profile, &credentials.secrets, state)?;

    if let Some(mut secret) = state.secret.take() {
        require_no_rotation(state, profile)?;
        require_same_secrets(&credentials, &secret, profile, state)?;

        // The brokers won't get this password until they have booted.
        if let Some(next) = secret.remove(SecretKind::NextPassword) {
            credentials.secrets.insert(SecretKind::NextPassword, next);
        }
        credentials.in_cluster =
            SecretKind::BOTH.into_iter().all(|kind| secret.get(kind).is_some());
        credentials.add_missing(secret, &CredentialOrigin::Cluster);
    }
    credentials.secrets.values.add_missing(&state.secret_values);

    let missing = credentials.to_generate();
    if !missing.is_empty() {
        profile.secrets_files().require_extension()?;
    }
    if !missing.is_empty() && state.has_existing_data() && profile.unmanaged().is_none() {
        return Err(not_found_error(&missing, profile, state));
    }
    Ok(credentials)
}

fn require_same_secrets(
    credentials: &ResolvedCredentials,
    cluster: &SecretStore,
    profile: &Profile,
    state: &ClusterState,
) -> Result<()> {
    let views = [compare::local(credentials, profile), compare::cluster(cluster)];
    let wrong = compare::mismatches(&views);
    if wrong.is_empty() {
        return Ok(());
    }

    let are = if wrong.len() == 1 { "is" } else { "are" };
    let message = format!(
        "the {} {are} not what `{}` was installed with\n{}",
        join(&wrong),
        profile.release,
        compare::table(&views)
    );
    let mut failure = Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(text!["use the cluster's credentials: ", adopt_command(profile)])
        .code(ErrorCode::CredMismatch);

    // Never suggest rotating what may be another environment's credentials. If one of the two
    // matches, the user has probably changed the other on purpose.
    if let Some(mismatch) = state.profile_mismatch(profile) {
        failure.message += &format!("\n  {mismatch}");
    } else if wrong.len() == 1 {
        let rotate = rotate_command(profile, &wrong);
        failure = failure.hint(text!["or change the cluster to match: ", rotate]);
    }

    kubeconfig::suspect_context(&mut failure);
    Err(failure.into())
}

fn not_found_error(
    missing: &[SecretKind],
    profile: &Profile,
    state: &ClusterState,
) -> anyhow::Error {
    let volumes: Vec<&str> =
        state.claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let message = format!(
        "could not find the {} for the existing volumes of `{}` ({})",
        join(missing),
        profile.release,
        volumes.join(", ")
    );

    let files = profile.secrets_files();
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(hint_for_missing(missing, profile, state))
        .hint(format!(
            "or restore {} (keys erlangCookie, password; chmod 600), or supply the originals \
             through `credentials` in the profile",
            files.nearest().display()
        ))
        .code(ErrorCode::CredUnknown)
        .into()
}

/// Both secrets can be read from a running broker. Otherwise mqctl can generate a new cookie and,
/// on request, a new password.
fn hint_for_missing(missing: &[SecretKind], profile: &Profile, state: &ClusterState) -> Text {
    let mut adopt = adopt_command(profile);
    if state.running().next().is_some() {
        return text!["read them from the brokers: ", adopt];
    }

    if missing.contains(&SecretKind::Password) {
        adopt = adopt.args(["--new-password"]);
    }
    let nouns: Vec<String> = missing.iter().map(ToString::to_string).collect();
    text![
        format!("keep the data and set a new {}: ", nouns.join(" and ")),
        adopt,
        ", then ",
        mqctl!["install", profile.name],
    ]
}

/// Checks that no broker uses a different cookie or rejects the password. Only the secrets in
/// `kinds` are checked.
///
/// # Errors
/// A secret differs (exit code 78). The message includes a table of fingerprints.
pub(crate) fn check_against_brokers(
    credentials: &ResolvedCredentials,
    release: &Release,
    answers: &[BrokerAnswer],
    kinds: &[SecretKind],
) -> Result<()> {
    let Release { profile, target, .. } = release;
    let answers: Vec<_> = answers
        .iter()
        .filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)))
        .collect();

    let mut views = vec![compare::local(credentials, profile)];
    views.extend(answers.iter().flat_map(|(pod, answer)| compare::pod(pod, answer)));
    let mut wrong = compare::mismatches(&views);
    wrong.retain(|kind| kinds.contains(kind));
    if wrong.is_empty() {
        return Ok(());
    }

    if wrong == [SecretKind::Password] && answers.iter().all(|(_, answer)| answer.lacks_user()) {
        let message =
            format!("the configured user `{}` doesn't exist", profile.credentials.username);
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(mqctl!["doctor", profile.name].comment("prints the commands that create it"))
            .code(ErrorCode::MissingUser)
            .into());
    }

    let differ = if wrong.len() == 1 { "differs" } else { "differ" };
    let message = format!(
        "the {} for `{}` {differ} from what the brokers use\n{}",
        join(&wrong),
        profile.release,
        compare::table(&views)
    );
    let failure =
        Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::CredMismatch);
    let mut failure = AdviceInput { credentials, profile, target, answers }.advise(failure, &wrong);

    // If mqctl's Secret agrees with the profile, another cluster can't be the explanation.
    if !credentials.in_cluster {
        kubeconfig::suspect_context(&mut failure);
    }
    Err(failure.into())
}

/// Prints a warning for commands that only compare the secrets.
pub(crate) fn warn_if_outdated(profile: &Profile, local: &SecretStore, state: &ClusterState) {
    if let Some(Outdated { problem, hint }) = Outdated::find(profile, local, state) {
        output::print_warning(problem);
        output::print_hint(hint);
    }
}

fn adopt_command(profile: &Profile) -> Command {
    mqctl!["credentials", "adopt", profile.name]
}

/// If both secrets are wrong, the cookie comes first, because no broker can join the cluster
/// without it.
fn rotate_command(profile: &Profile, kinds: &[SecretKind]) -> Command {
    let rotate = mqctl!["credentials", "rotate", profile.name];
    if kinds.contains(&SecretKind::ErlangCookie) { rotate.args(["--cookie"]) } else { rotate }
}

/// Lists the secrets, as in "Erlang cookie and password".
fn join(kinds: &[SecretKind]) -> String {
    kinds.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

/// Keeps `--reveal` from writing secrets into a log or a file by accident.
pub(crate) fn require_terminal() -> Result<()> {
    if std::io::stdout().is_terminal() {
        return Ok(());
    }
    let message = "refusing to print secrets because stdout is not a terminal";
    Err(Failure::new(ErrorKind::Usage, message).hint("use --force to print them anyway").into())
}
