//! `mqctl credentials rotate NAME [--cookie | --certificate | --user USER]`

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::operations::credentials::certificate;
use crate::operations::credentials::rotate::prepare;
use crate::system::secret::SecretKind;

mod user;

/// Change the password or the Erlang cookie
///
/// Changes the password while the brokers run. Open connections stay open. If their probes log
/// in with the password, mqctl refuses and shows what to do instead. With --cookie, all brokers
/// stop and start again, and clients are disconnected.
///
/// mqctl generates the new secret, or uses the one in the profile if it differs from the cluster.
/// If the secret comes from a source that the profile names, such as a command, change it there
/// first. The same command resumes an interrupted change with the same secret.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl credentials rotate prodmq              change the password
  mqctl credentials rotate prodmq --cookie     change the Erlang cookie")]
pub struct RotateArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Change the Erlang cookie instead; stops and starts all brokers
    #[arg(long)]
    pub cookie: bool,
    /// Renew the generated TLS certificate instead; needs no restart
    #[arg(long, conflicts_with = "cookie")]
    pub certificate: bool,
    /// Change the generated password of this entry of `users` instead
    ///
    /// mqctl also updates the Secret of its `binding`.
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
    context.run_plan_with_secrets(&plan, &mut secrets)
}
