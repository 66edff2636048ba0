//! Refuses to expose a broker to a network if anyone can log in as one of its users.

use anyhow::Result;

use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::open_users;
use crate::rabbitmq::users::GUEST;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl};

/// Asks a ready broker for users that anyone can log in as. Returns a warning if no broker
/// responds.
///
/// # Errors
/// There are such users besides those in `ignored` (exit code 78).
pub(crate) fn refuse(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    ignored: &[&str],
) -> Result<Option<Text>> {
    let Release { profile, target, .. } = release;
    let pod = state.ready().next();
    let users = match pod {
        Some(pod) => open_users::list().ask(&context.tools, target, pod)?.ok(),
        None => None,
    };

    let Some((pod, mut users)) = pod.zip(users) else {
        return Ok(Some(Text::from(
            "no broker responded, so mqctl could not check for default or easily guessed \
             passwords",
        )));
    };
    users.retain(|user| !ignored.contains(&user.as_str()));
    let Some(first) = users.first() else { return Ok(None) };

    let names: Vec<String> = users.iter().map(|user| format!("`{}`", one_line(user))).collect();
    let message = format!(
        "anyone can log in to `{}` as {}: the password is the username or a well-known default",
        target.release,
        names.join(", ")
    );
    let ctl = mqctl!["ctl", profile.name, "--broker", pod, "--"];
    let hint = if *first == profile.credentials.username {
        mqctl!["credentials", "rotate", profile.name].into()
    } else if first == GUEST {
        ctl.args(["delete_user", first]).into()
    } else {
        ctl.args(["change_password", "--", first]).comment("prompts for the new password")
    };
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into())
}
