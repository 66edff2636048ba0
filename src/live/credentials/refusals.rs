//! Words the refusals for secrets that are wrong or missing. A `table` shows their fingerprints.

use std::io::IsTerminal as _;

use anyhow::Result;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubeconfig;
use crate::live::state::ClusterState;
use crate::profile::Profile;
use crate::system::secret::SecretKind;
use crate::text::{Command, Text, mqctl, text};

pub(super) fn not_as_installed(
    wrong: &[SecretKind],
    table: &str,
    profile: &Profile,
    state: &ClusterState,
) -> Failure {
    let are = if wrong.len() == 1 { "is" } else { "are" };
    let message = format!(
        "the {} {are} not what `{}` was installed with\n{table}",
        join(wrong),
        profile.release,
    );
    let mut failure = Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(text!["use the cluster's credentials: ", adopt_command(profile)])
        .code(ErrorCode::CredMismatch);

    // Never suggest rotating what may be another environment's credentials. If one of the two
    // matches, the user has probably changed the other on purpose.
    if let Some(mismatch) = state.profile_mismatch(profile) {
        failure.message += &format!("\n  {mismatch}");
    } else if wrong.len() == 1 {
        let rotate = rotate_command(profile, wrong);
        failure = failure.hint(text!["or change the cluster to match: ", rotate]);
    }

    kubeconfig::suspect_context(&mut failure);
    failure
}

pub(super) fn not_as_in_brokers(wrong: &[SecretKind], table: &str, profile: &Profile) -> Failure {
    let differ = if wrong.len() == 1 { "differs" } else { "differ" };
    let message = format!(
        "the {} for `{}` {differ} from what the brokers use\n{table}",
        join(wrong),
        profile.release,
    );
    Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::CredMismatch)
}

pub(super) fn missing_user(profile: &Profile) -> Failure {
    let message = format!("the configured user `{}` doesn't exist", profile.credentials.username);
    Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(mqctl!["doctor", profile.name].comment("prints the commands that create it"))
        .code(ErrorCode::MissingUser)
}

pub(super) fn not_found(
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

pub(super) fn adopt_command(profile: &Profile) -> Command {
    mqctl!["credentials", "adopt", profile.name]
}

/// If both secrets are wrong, the cookie comes first, because no broker can join the cluster
/// without it.
pub(super) fn rotate_command(profile: &Profile, kinds: &[SecretKind]) -> Command {
    let rotate = mqctl!["credentials", "rotate", profile.name];
    if kinds.contains(&SecretKind::ErlangCookie) { rotate.args(["--cookie"]) } else { rotate }
}

/// Lists the secrets, as in "Erlang cookie and password".
pub(super) fn join(kinds: &[SecretKind]) -> String {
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
