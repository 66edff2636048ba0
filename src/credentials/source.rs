//! The sources of secrets that a profile names: variables, files, commands and Secrets in the cluster.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};

use super::commands;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::profile::{Profile, SecretSource};
use crate::tools::kubectl;
use crate::tools::kubectl::objects::{self, SecretObject};
use crate::tools::process::{CommandOutput, CommandSpec, Program};
use crate::tools::secret::{self, Secret, SecretKind, SecretStore, placeholder};

pub(super) fn source_of(profile: &Profile, name: SecretKind) -> Option<&SecretSource> {
    match name {
        SecretKind::ErlangCookie | SecretKind::NextErlangCookie => profile.credentials.erlang_cookie.as_ref(),
        SecretKind::Password | SecretKind::NextPassword => profile.credentials.password.as_ref(),
    }
}

/// The result of testing one of the profile's secret sources.
pub(crate) struct SourceCheck {
    pub(crate) name: SecretKind,
    /// The source, as text for messages.
    pub(crate) source: String,
    /// Whether the source has a usable secret, or why mqctl did not ask it.
    pub(crate) usable: Result<Result<(), Failure>, &'static str>,
}

/// Tests each secret source that needs no cluster, and discards the secrets.
pub(crate) fn try_sources(context: &Context, profile: &Profile) -> Vec<SourceCheck> {
    let approved = commands::are_approved(context, profile);
    let check = |name| {
        let source = source_of(profile, name)?;
        let usable = match source {
            SecretSource::Secret { .. } => Err("not checked, because it is in the cluster"),
            SecretSource::Command(_) if !approved => Err("not run (--allow-commands runs it)"),
            _ => Ok(resolve(context, profile, name, source).map(drop)),
        };
        Some(SourceCheck { name, source: source.to_string(), usable })
    };
    SecretKind::BOTH.into_iter().filter_map(check).collect()
}

/// The time limit of a source command: enough for a request to a remote vault, but not for a question to the user.
const SOURCE_LIMIT: Duration = Duration::from_secs(30);

/// Returns the secret from a source of the profile.
///
/// # Errors
/// The source has no usable secret. That is a mistake in the profile, unless the error is more specific, such as an
/// unreachable cluster.
pub(super) fn resolve(
    context: &Context,
    profile: &Profile,
    name: SecretKind,
    source: &SecretSource,
) -> Result<Secret, Failure> {
    read_source(context, profile, source).and_then(|secret| require_usable(secret, name, source)).map_err(|error| {
        let exit_code = match error::outcome_of(&error) {
            ExitCode::Failed => ExitCode::InvalidProfile,
            other => other,
        };
        let failure = Failure::new(exit_code, format!("`credentials.{}`: {error:#}", name.key()));
        Failure { code: error::error_code_of(&error), ..failure }
    })
}

fn require_usable(secret: Secret, name: SecretKind, source: &SecretSource) -> Result<Secret> {
    let mut problem = secret.validation_error(name);
    if problem.is_none() && placeholder::source_instead(secret.reveal()).is_some() {
        problem = Some("it is a reference or a variable that was not replaced");
    }
    match problem {
        Some(problem) => Err(anyhow!("{source} contains no usable value: {problem}")),
        None => Ok(secret),
    }
}

fn read_source(context: &Context, profile: &Profile, source: &SecretSource) -> Result<Secret> {
    match source {
        SecretSource::Env(name) => {
            context.variable(name).as_deref().and_then(Secret::new).with_context(|| format!("`${name}` is not set"))
        }
        SecretSource::File(path) => secret::from_file(path),
        SecretSource::Command(words) => {
            let (program, args) = words.split_first().context("the command is empty")?;
            let call = CommandSpec::new(Program::Named(program.clone()), args.iter().cloned());
            let limit = context.timeout_or(SOURCE_LIMIT).min(SOURCE_LIMIT);
            let call = CommandSpec { folder: Some(commands::working_folder(profile)), limit, ..call };
            from_command_output(program, &context.tools.run(&call, &SecretStore::default())?)
        }
        SecretSource::Secret { name, key } => {
            let target = context.target(profile)?;
            let reply =
                context.tools.run(&kubectl::get(&target, &[format!("secret/{name}")]), &SecretStore::default())?;
            if !reply.success() {
                return Err(kubectl::from_output("kubectl get secret", &reply).into());
            }
            let object: SecretObject =
                objects::read_all(&reply)?.pop().with_context(|| format!("Secret `{name}` was not found"))?;
            object.decode(key).with_context(|| format!("Secret `{name}` has no key `{key}`"))
        }
    }
}

/// Reads the secret from the output of a source command.
///
/// # Errors
/// The command failed or printed nothing. The error never contains its output.
fn from_command_output(program: &str, reply: &CommandOutput) -> Result<Secret> {
    if reply.timed_out {
        let text = format!("source command `{program}` did not end in time");
        return Err(Failure::new(ExitCode::TimedOut, text).into());
    }
    if !reply.success() {
        let how = reply.code.map_or_else(|| "by a signal".to_owned(), |code| format!("exit {code}"));
        return Err(anyhow!("source command `{program}` failed ({how})"));
    }
    Secret::new(&reply.stdout).ok_or_else(|| anyhow!("source command `{program}` printed nothing"))
}
