//! The secrets that `init` or a first install is given, in variables or chart values.

use anyhow::Result;

use super::lookup::from_files;
use super::resolved::{CredentialOrigin, ResolvedCredentials, source_of};
use super::source::resolve;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::live::state::ClusterState;
use crate::profile::{Profile, SecretSource};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::system::{process, secrets_file};
use crate::ui::output;

/// The variables that `init` and a first install read existing secrets from.
const VARIABLES: [(SecretKind, &str); 2] =
    [(SecretKind::ErlangCookie, "RABBITMQ_COOKIE"), (SecretKind::Password, "RABBITMQ_PASSWORD")];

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
