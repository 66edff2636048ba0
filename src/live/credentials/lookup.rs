//! Resolves the secrets from the profile's sources, the secrets file and the cluster.

use std::path::{Path, PathBuf};
use std::sync::Once;

use anyhow::Result;

use super::commands;
use super::resolved::{CredentialOrigin, Inherited, ResolvedCredentials, source_of};
use super::source::{absent_sources, resolve};
use crate::context::Context;
use crate::live::discovery::login;
use crate::live::observe::secret_in_cluster;
use crate::profile::{Profile, Release, SecretSource};
use crate::system::secret::SecretKind;
use crate::system::secrets_file;
use crate::ui::output;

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
pub(super) fn from_files(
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
