//! The secret sources that a profile can specify: environment variables, files, commands and
//! Kubernetes Secrets.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use super::commands;
use super::resolved::source_of;
use crate::context::Context;
use crate::error::{self, ErrorKind, Failure};
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Kind, SecretObject};
use crate::live::observe::secret_in_cluster;
use crate::profile::{Profile, SecretSource};
use crate::rabbitmq::StatusQuery;
use crate::system::input_file;
use crate::system::process::{CommandSpec, Program};
use crate::system::secret::{self, Secret, SecretKind, SecretStore};

/// The timeout for a source command: long enough to reach a remote vault, but not to wait on a
/// prompt.
const SOURCE_LIMIT: Duration = Duration::from_secs(30);

/// The result of testing one of the profile's secret sources.
pub(crate) struct SourceCheck {
    pub(crate) name: SecretKind,
    /// The source's display name.
    pub(crate) source: String,
    /// Whether the source has a usable secret, or why it was skipped.
    pub(crate) usable: Result<Result<(), Failure>, &'static str>,
}

/// Tests each source that works without a cluster, and discards the secrets.
pub(crate) fn try_sources(context: &Context, profile: &Profile) -> Vec<SourceCheck> {
    let is_approved = commands::are_approved(context, profile);

    let mut checks = Vec::new();
    for kind in SecretKind::BOTH {
        let Some(source) = source_of(profile, kind) else { continue };
        let usable = match source {
            SecretSource::Secret { .. } => Err("not checked (stored in the cluster)"),
            SecretSource::Command(_) if !is_approved => {
                Err("not run (use --allow-commands to run it)")
            }
            _ => Ok(resolve_with(context, profile, kind, source, &|_| false).map(drop)),
        };
        checks.push(SourceCheck { name: kind, source: source.to_string(), usable });
    }
    checks
}

/// The profile's variables and files that this machine doesn't have, typically because they belong
/// to a pipeline. A source with an invalid value isn't absent.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: checks for a secret's file")]
pub(super) fn absent_sources<'a>(
    context: &Context,
    profile: &'a Profile,
) -> Vec<(SecretKind, &'a SecretSource)> {
    let is_absent = |source: &SecretSource| match source {
        SecretSource::Env(name) => context.variable(name).is_none(),
        SecretSource::File(path) => !path.exists(),
        SecretSource::Command(_) | SecretSource::Secret { .. } => false,
    };

    SecretKind::BOTH
        .into_iter()
        .filter_map(|kind| Some((kind, source_of(profile, kind)?)))
        .filter(|(_, source)| is_absent(source))
        .collect()
}

/// Reads a secret from one of the profile's sources.
///
/// # Errors
/// The source has no usable secret. This is reported as an invalid profile unless the error is more
/// specific, such as an unreachable cluster.
pub(super) fn resolve(
    context: &Context,
    profile: &Profile,
    kind: SecretKind,
    source: &SecretSource,
) -> Result<Secret, Failure> {
    if let (SecretSource::File(path), SecretKind::Password) = (source, kind)
        && let Some(marked) = secret::marked_in_file(path)
        && let Some(marked) = if_current_password(context, profile, marked)
    {
        return Ok(marked);
    }

    // If the cluster can't be read, the secret counts as new.
    let is_in_use =
        |secret: &Secret| may_be_in_use(context, profile, kind, secret).unwrap_or(false);
    resolve_with(context, profile, kind, source, &is_in_use)
}

/// Returns the password if mqctl's Secret has it or, without that Secret, if a broker accepts it.
fn if_current_password(context: &Context, profile: &Profile, password: Secret) -> Option<Secret> {
    let (target, names) = (context.target(profile).ok()?, profile.names());
    if let Ok(Some(stored)) = secret_in_cluster(&context.tools, &target, &names.secret) {
        let current = stored.get(SecretKind::Password)?;
        return (current.fingerprint() == password.fingerprint()).then_some(password);
    }

    let mut secrets = SecretStore::default();
    secrets.insert(SecretKind::Password, password);
    let status = StatusQuery::default().call(&profile.credentials.username, &secrets);
    let replies = status.ask_each(&context.tools, &target, &names.pods, &secrets).ok()?;
    replies.iter().find(|(_, reply)| reply.as_ref().is_ok_and(|it| it.login == Some(true)))?;
    secrets.remove(SecretKind::Password)
}

/// Whether a release already uses this secret, which makes it a fact, whatever it looks like.
fn may_be_in_use(
    context: &Context,
    profile: &Profile,
    kind: SecretKind,
    secret: &Secret,
) -> Result<bool> {
    let target = context.target(profile)?;
    if let Some(stored) = secret_in_cluster(&context.tools, &target, &profile.names().secret)? {
        return Ok(stored.get(kind).map(Secret::fingerprint) == Some(secret.fingerprint()));
    }

    // Before a takeover, only the brokers know. The secret is compared with theirs later.
    let set = context.tools.api(&target).get::<StatefulSet>(&target.stateful_set);
    Ok(set.require()?.is_some())
}

fn resolve_with(
    context: &Context,
    profile: &Profile,
    kind: SecretKind,
    source: &SecretSource,
    is_in_use: &dyn Fn(&Secret) -> bool,
) -> Result<Secret, Failure> {
    read_usable(context, profile, kind, source, is_in_use).map_err(|error| {
        let error_kind = match error::kind_of(&error) {
            ErrorKind::Failed => ErrorKind::InvalidProfile,
            other => other,
        };
        let failure = Failure::new(error_kind, format!("`credentials.{}`: {error:#}", kind.key()));
        let hints = error.downcast_ref::<Failure>().map(|it| it.hints.clone()).unwrap_or_default();
        Failure { code: error::error_code_of(&error), hints, ..failure }
    })
}

fn read_usable(
    context: &Context,
    profile: &Profile,
    kind: SecretKind,
    source: &SecretSource,
    is_in_use: &dyn Fn(&Secret) -> bool,
) -> Result<Secret> {
    let secret = match source {
        SecretSource::Env(name) => {
            let secret = context.variable(name).as_deref().and_then(Secret::new);
            secret.with_context(|| format!("`${name}` is not set"))?
        }
        SecretSource::File(path) => secret::from_file(path)?,
        SecretSource::Command(words) => run_command(context, profile, words)?,
        SecretSource::Secret { name, key } => fetch_key(context, profile, kind, name, key)?,
    };

    if let Some(problem) = secret.validation_error(kind) {
        bail!("{source} contains no usable value: {problem}");
    }

    let release = profile.release.as_str();
    if let Some(doubt) = secret.doubt()
        && context.globals.confirm.as_deref() != Some(release)
        && !is_in_use(&secret)
    {
        let failure =
            Failure::new(ErrorKind::Failed, format!("{source} contains no usable value: {doubt}"));
        return Err(failure
            .hint(format!("if that's the real {kind}, pass --confirm {release}"))
            .into());
    }
    Ok(secret)
}

/// Runs a source command, which prints the secret.
///
/// # Errors
/// The command failed or printed nothing. The error never contains its output.
fn run_command(context: &Context, profile: &Profile, words: &[String]) -> Result<Secret> {
    let (program, args) = words.split_first().context("the command is empty")?;
    let call = CommandSpec {
        dir: Some(commands::working_dir(profile)),
        limit: context.timeout_or(SOURCE_LIMIT).min(SOURCE_LIMIT),
        ..CommandSpec::new(Program::Named(program.clone()), args.iter().cloned())
    };

    let reply = context.tools.run(&call)?;
    if reply.timed_out {
        let text = format!("source command `{program}` timed out");
        return Err(Failure::new(ErrorKind::TimedOut, text).into());
    }
    let limit = input_file::Kind::Secrets.limit();
    if reply.stdout.len() as u64 > limit {
        bail!("source command `{program}` printed more than {} MiB", limit >> 20);
    }
    if !reply.success() {
        match reply.code {
            Some(code) => bail!("source command `{program}` failed with exit code {code}"),
            None => bail!("source command `{program}` was killed by a signal"),
        }
    }
    Secret::new(&reply.stdout)
        .with_context(|| format!("source command `{program}` printed nothing"))
}

fn fetch_key(
    context: &Context,
    profile: &Profile,
    kind: SecretKind,
    name: &str,
    key: &str,
) -> Result<Secret> {
    let secret = Kind::Secret.named(name).to_string();
    let restored = profile.restored.get(&secret).map(objects::read).transpose()?;

    let live = context.tools.api(&context.target(profile)?).get::<SecretObject>(name).require()?;
    let object = live.or(restored).ok_or_else(|| missing_secret(kind, name))?;
    object.decode(key).with_context(|| format!("Secret `{name}` has no key `{key}`"))
}

fn missing_secret(kind: SecretKind, name: &str) -> Failure {
    let field = format!("credentials.{}", kind.key());
    Failure::new(ErrorKind::InvalidProfile, format!("Secret `{name}` was not found"))
        .hint("create it outside the release, because mqctl reads it before it runs Helm")
        .hint(format!("or remove `{field}` from the profile, and mqctl will manage the {kind}"))
}
