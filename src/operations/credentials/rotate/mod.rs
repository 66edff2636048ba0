//! Replaces the password or the Erlang cookie.

use anyhow::Result;

use super::read_to_rotate;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials, outdated};
use crate::live::observe::permissions::{INSTALL_PERMISSIONS, RESTART_PERMISSIONS};
use crate::live::observe::require_permissions_for;
use crate::live::refusals;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::rabbitmq;
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::secrets_file;
use crate::text::{Text, mqctl, text};
use planner::{RotationInput, probe_login, rotate};
use probe_login::PasswordDelivery;
use rotation::NewSecretSource;

pub(crate) mod abandon;
mod dependent_steps;
pub(crate) mod dependents;
pub mod planner;
pub(crate) mod probe_login;
pub(crate) mod rotation;
mod with_probe_login;

/// Plans a rotation, or the rest of an interrupted one, and returns the secrets that it needs.
pub(crate) fn prepare(
    context: &Context,
    release: &Release,
    kind: SecretKind,
) -> Result<(Plan, SecretStore)> {
    let Release { profile, target, .. } = release;

    // Read the secrets and the release, and check that the chart passes a new secret on.
    if kind == SecretKind::ErlangCookie {
        require_cookie_from_secret(profile)?;
    }
    context.require_tools()?;
    let mut local = credentials::local(context, profile)?;
    let permissions = [&INSTALL_PERMISSIONS[..], &RESTART_PERMISSIONS].concat();
    let mut state = read_to_rotate(context, release, &permissions)?;
    let release = state.release().clone();
    if kind == SecretKind::Password {
        require_password_from_secret(&release, &state)?;
    }
    require_no_secrets_as_values(profile)?;
    if kind == SecretKind::ErlangCookie {
        require_no_pending_password(profile, &state)?;
    }

    // Choose the new secret. A resumed rotation takes none from the profile, which may still have
    // the old one.
    let is_resumed = state.secret.as_ref().is_some_and(|secret| secret.get(kind.next()).is_some());
    if !is_resumed {
        outdated::require_current(profile, &local.secrets, &state)?;
    }
    let cluster = state.secret.take().unwrap_or_default();
    let source =
        rotation::prepare(&mut local, cluster, kind, has_running_broker(&release, &state))?;
    require_accepted_by_chart(profile, &local)?;

    // Check that the brokers can take it now.
    let waits_for_boot = source == NewSecretSource::NotYetApplied;
    if !waits_for_boot {
        require_running(&release, &state, kind)?;
        if kind == SecretKind::Password {
            require_restartable(&release, &state, source)?;
            if source != NewSecretSource::Resumed {
                require_booted_broker(context, &release, &state)?;
            }
        }
    }

    let file = match local.origin(kind) {
        CredentialOrigin::Profile(_) => None,
        _ => Some(local.file.clone()),
    };
    let backup = match &file {
        Some(file) if waits_for_boot => secrets_file::backup_path(file),
        _ => None,
    };
    let retires = match local.secrets.get(kind) {
        Some(old) if !is_resumed => vec![(kind, old.fingerprint())],
        _ => Vec::new(),
    };
    let input = RotationInput {
        release: &release,
        state: &state,
        kind,
        retires: &retires,
        source,
        file,
        backup,
        timeout: context.timeout_or(profile.timeouts.boot),
    };

    let mut plan = rotate(&input)?;
    dependents::add(context, &input, &mut plan, &mut local.secrets)?;
    require_permissions_for(plan.ops(), &state, target)?;
    Ok((plan, local.secrets))
}

/// Refuses a new Erlang cookie if the chart never passes it to the brokers.
fn require_cookie_from_secret(profile: &Profile) -> Result<()> {
    if profile.is_kept_by_broker(SecretKind::ErlangCookie) {
        let message = "`chart.custom.keys` has no `cookieSecret`, so the brokers would not get a \
                       new Erlang cookie";
        return Err(Failure::before_changes(ErrorKind::Usage, message).into());
    }

    let Some(family) = profile.family_that_keeps_first_cookie() else { return Ok(()) };
    let message = format!(
        "charts of `{family}` write the Erlang cookie to a volume only once, so no broker would \
         get a new one"
    );
    let hint =
        mqctl!["credentials", "rotate", profile.name].comment("changes the password instead");
    Err(Failure::before_changes(ErrorKind::Usage, message).hint(hint).into())
}

/// Refuses a new Erlang cookie while the Secret has a password that the brokers get at their next
/// boot. The rotation would drop that mark.
fn require_no_pending_password(profile: &Profile, state: &ClusterState) -> Result<(), Failure> {
    if state.secret.as_ref().is_none_or(|secret| secret.get(SecretKind::NextPassword).is_none()) {
        return Ok(());
    }

    let message = format!("the brokers of `{}` do not have the new password yet", profile.release);
    let install = mqctl!["install", profile.name].comment("then the same command again");
    Err(refusals::refusal(ErrorCode::Unfinished, &message).hint(install))
}

/// Refuses a new password if the pods set the old one again at each start. Such a chart takes the
/// password from its own objects, unless the pods use mqctl's Secret.
fn require_password_from_secret(release: &Release, state: &ClusterState) -> Result<()> {
    let secret = &release.names.secret;
    let Some(set) = &state.stateful_set else { return Ok(()) };
    if !probe_login::sets_password(set.pod_spec()) || set.pod_spec().uses_secret(secret) {
        return Ok(());
    }

    let message = format!(
        "the pods of `{}` set the password at each start, but not from Secret `{secret}`: the \
         next start would restore the old password",
        release.name()
    );
    let hint = "change the password in the values of the chart, or give the chart a value for an \
                existing Secret: `chart.custom.keys.passwordSecret`";
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into())
}

/// Refuses a chart that takes secrets as values: it stores them in its own objects, which a
/// rotation does not change.
fn require_no_secrets_as_values(profile: &Profile) -> Result<()> {
    if profile.chart.plain_secrets().is_empty() {
        return Ok(());
    }

    let message = "the chart takes its secrets as values and stores them in its own objects, \
                   which mqctl cannot change";
    let hint = "name the values of an existing Secret under `chart.custom.keys`: passwordSecret, \
                cookieSecret";
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into())
}

/// If the probes log in with the password, running pods may not be ready during a rotation, and a
/// pod may be missing for a moment.
pub(crate) fn has_running_broker(release: &Release, state: &ClusterState) -> bool {
    let has_replicas = state.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    state.ready().next().is_some() || (has_replicas && probe_login(release, state).is_some())
}

/// Refuses a new password that the chart would change at the next start of a pod.
fn require_accepted_by_chart(profile: &Profile, local: &ResolvedCredentials) -> Result<()> {
    if let Some(password) = local.secrets.get(SecretKind::NextPassword)
        && let Some(problem) = profile.password_problem(password)
    {
        let message = format!("`credentials.password`: {problem}");
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).into());
    }
    Ok(())
}

/// Checks that the brokers can take the new secret. A new password needs a running broker, a new
/// cookie only a StatefulSet.
fn require_running(release: &Release, state: &ClusterState, kind: SecretKind) -> Result<()> {
    let profile = &release.profile;

    // A rotation of the cookie stops all brokers itself, and may have been interrupted in that
    // state.
    let is_cookie = kind == SecretKind::ErlangCookie;
    if is_cookie {
        refusals::require_started(profile, state)?;
    } else {
        refusals::require_brokers(profile, state)?;
    }

    if state.stateful_set.is_none() {
        return Err(no_ready_broker(profile, kind).hint(mqctl!["install", profile.name]).into());
    }
    if !is_cookie && !has_running_broker(release, state) {
        return Err(no_ready_broker(profile, kind).hint(mqctl!["doctor", profile.name]).into());
    }
    Ok(())
}

/// Refuses to begin a rotation during an outage, because it could not finish. A pod that is not
/// ready proves no outage if its probes log in, so mqctl asks the brokers.
fn require_booted_broker(context: &Context, release: &Release, state: &ClusterState) -> Result<()> {
    if state.ready().next().is_some() {
        return Ok(());
    }

    let Release { profile, target, .. } = release;
    let no_secrets = SecretStore::default();
    let status = rabbitmq::StatusQuery::default().call(&profile.credentials.username, &no_secrets);
    for (_, answer) in status.ask_each(&context.tools, target, state.running(), &no_secrets)? {
        if answer.is_ok_and(|status| status.running == Some(true)) {
            return Ok(());
        }
    }

    Err(no_ready_broker(profile, SecretKind::Password).hint(mqctl!["doctor", profile.name]).into())
}

fn no_ready_broker(profile: &Profile, kind: SecretKind) -> Failure {
    let message = format!("no broker of `{}` is ready to change the {kind}", profile.release);
    Failure::before_changes(ErrorKind::Mismatch, message)
}

/// Checks that the pods can restart one after the other, if their probes log in with the password.
/// They must get the new password from mqctl's Secret.
fn require_restartable(
    release: &Release,
    state: &ClusterState,
    source: NewSecretSource,
) -> Result<()> {
    let Release { profile, names, .. } = release;
    let Some(login) = probe_login(release, state) else { return Ok(()) };
    let upgrade = mqctl!["upgrade", profile.name];

    if login.secret != names.secret {
        let message = format!(
            "the probes of `{}` log in with a password that is not from Secret `{}`",
            profile.release, names.secret
        );
        let hint =
            upgrade.comment("lets the pods use this Secret; then run the same command again");
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }

    let begins_restarts = login.delivery == PasswordDelivery::Variable
        && matches!(source, NewSecretSource::Generated | NewSecretSource::Profile);
    if !begins_restarts {
        return Ok(());
    }

    if sets_password_at_start(state, &names.container) {
        let message = "the containers set the password of the broker when they start: after the \
                       first restart, the probes of all other pods would fail";
        let setting = Text::setting("values: {auth: {updatePassword: false}}");
        let hint = text![setting.comment("in the profile; then: "), upgrade];
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }

    let ready: Vec<&str> = state.ready().collect();
    if !ready.is_empty()
        && let Some(pod) = names.pods.iter().find(|pod| !ready.contains(&pod.as_str()))
    {
        let message = format!(
            "`{pod}` is not ready: a new password restarts one broker after the other and needs \
             all others"
        );
        return Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .hint(mqctl!["status", profile.name])
            .code(ErrorCode::NotWhole)
            .into());
    }
    Ok(())
}

/// Returns whether the container sets the broker's password when it starts. The first pod that
/// restarts would then change it before the probes of the other pods have the new one.
/// Source: bitnami/rabbitmq 15.1.0, `auth.updatePassword`.
fn sets_password_at_start(state: &ClusterState, container: &str) -> bool {
    state.pod_spec().and_then(|pod| pod.container(container)?.variable("RABBITMQ_UPDATE_PASSWORD"))
        == Some("yes")
}
