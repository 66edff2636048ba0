//! Refuses to expose a broker to a network if anyone can log in as one of its users.

use anyhow::Result;

use crate::cluster::ClusterState;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::printable::one_line;
use crate::tools::rabbitmq::open_users;
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;

/// Asks a ready broker for users that anyone can log in as. Returns a warning if no broker answers.
///
/// # Errors
/// Such users exist, apart from `ignored`: exit 78, nothing changed.
pub(super) fn refuse(
    context: &Context,
    target: &Target,
    state: &ClusterState,
    ignored: &[&str],
) -> Result<Option<String>> {
    let pod = state.ready().next();
    let reply =
        pod.map(|pod| context.tools.run(&open_users::question(target, pod), &SecretStore::default())).transpose()?;
    context.stop_if_interrupted()?;
    let Some(mut users) = reply.as_ref().and_then(open_users::read) else {
        let text = "no broker answered whether a user has its own name or a well-known default as its password";
        return Ok(Some(text.to_owned()));
    };
    users.retain(|user| !ignored.contains(&user.as_str()));
    match (users.first(), pod) {
        (Some(first), Some(pod)) => Err(refusal(target, pod, &users, first).into()),
        _ => Ok(None),
    }
}

fn refusal(target: &Target, pod: &str, users: &[String], first: &str) -> Failure {
    let named = users.iter().map(|user| format!("`{}`", one_line(user))).collect::<Vec<_>>().join(", ");
    let text = format!(
        "everyone can log in to `{}` as {named}: the password is the user name or a well-known default",
        target.release
    );
    let (verb, comment) = match first {
        "guest" => ("delete_user", ""),
        _ => ("change_password", "   # asks for the new password"),
    };
    let hint = target.exec_interactive(pod, &["rabbitmqctl", verb, first]) + comment;
    Failure::before_changes(ExitCode::Mismatch, text).hint(hint)
}
