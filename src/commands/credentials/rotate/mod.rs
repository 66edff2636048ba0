//! `mqctl credentials rotate NAME [--cookie | --certificate | --user USER]`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::operations::credentials::certificate;
use crate::operations::credentials::rotate::prepare;
use crate::system::secret::SecretKind;

mod user;

/// Change the password or Erlang cookie
///
/// The password is changed without a restart, and existing connections stay open. If the pods'
/// probes log in with it, mqctl refuses and tells you what to do instead. Changing the cookie stops
/// and starts all brokers, which disconnects clients.
///
/// mqctl generates the new secret, unless the profile already has one that differs from the
/// cluster's. If the secret comes from an external source, such as a command, mqctl tells
/// you when to change it there. If interrupted, rerun the command to resume with the same secret.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl credentials rotate prodmq              change the password
  mqctl credentials rotate prodmq --cookie     change the Erlang cookie")]
pub struct RotateArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Change the Erlang cookie instead (stops and starts all brokers)
    #[arg(long)]
    pub cookie: bool,
    /// Renew the generated TLS certificate instead (no restart needed)
    #[arg(long, conflicts_with = "cookie")]
    pub certificate: bool,
    /// Change the generated password for this user from `users` instead
    ///
    /// Also updates the user's `binding` Secret.
    #[arg(long, value_name = "USER", conflicts_with_all = ["cookie", "certificate"])]
    pub user: Option<String>,
}

impl RotateArgs {
    pub(crate) fn secret(&self) -> SecretKind {
        if self.cookie { SecretKind::ErlangCookie } else { SecretKind::Password }
    }
}

pub(crate) fn run(args: &RotateArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    if args.certificate {
        return certificate::renew(context, &release);
    }
    if let Some(name) = &args.user {
        return user::run(context, &release, name);
    }
    let (plan, mut secrets) = prepare(context, &release, args.secret())?;
    context.run_plan(plan.with_secrets(&mut secrets))
}
