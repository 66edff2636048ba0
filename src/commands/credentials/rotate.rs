//! `mqctl credentials rotate NAME [--cookie | --certificate]`

use anyhow::Result;

use super::adopt::read_to_rotate;
use super::{certificate, dependents};
use crate::cli::credentials::Rotate;
use crate::cluster::ClusterState;
use crate::cluster::observe::require_permissions_for;
use crate::cluster::permissions::{INSTALL_PERMISSIONS, RESTART_PERMISSIONS};
use crate::cluster::probe_login::{self, PasswordDelivery};
use crate::context::Context;
use crate::credentials::rotation::{self, NewSecretSource};
use crate::credentials::{self, CredentialOrigin, ResolvedCredentials, outdated};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::preconditions;
use crate::plan::rotate::{RotationInput, probe_login, rotate};
use crate::profile::{Profile, Release};
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::{rabbitmq, secrets_file};

pub(crate) fn run(args: &Rotate, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    if args.certificate {
        return certificate::renew(context, &release);
    }
    let Release { profile, target, .. } = &release;
    let what = if args.cookie { SecretKind::ErlangCookie } else { SecretKind::Password };
    if args.cookie {
        require_cookie_from_secret(profile)?;
    }
    context.require_tools()?;
    let mut found = credentials::local(context, profile)?;
    let permissions = [&INSTALL_PERMISSIONS[..], &RESTART_PERMISSIONS].concat();
    let mut state = read_to_rotate(context, &release, &permissions)?;
    if what == SecretKind::Password {
        require_password_from_secret(&release, &state)?;
    }
    require_secret(profile)?;
    // A resumed rotation takes no secret from the profile, which may still have the old one.
    let resumes = state.secret.as_ref().is_some_and(|secret| secret.get(what.next()).is_some());
    if !resumes {
        outdated::require_current(profile, &found.secrets, &state)?;
    }
    let cluster = state.secret.take().unwrap_or_default();
    let next = rotation::prepare(&mut found, cluster, what, profile, runs(&release, &state))?;
    require_accepted_by_chart(profile, &found)?;
    if next != NewSecretSource::NotYetApplied {
        require_running(&release, &state, what)?;
        if what == SecretKind::Password {
            require_restartable(&release, &state, next)?;
            if next != NewSecretSource::Resumed {
                require_booted_broker(context, &release, &state)?;
            }
        }
    }
    let file = (!matches!(found.origin(what), CredentialOrigin::Profile(_))).then(|| found.file.clone());
    let backup = file.as_deref().filter(|_| next == NewSecretSource::NotYetApplied).and_then(secrets_file::backup_path);
    let timeout = context.timeout_or(profile.timeouts.boot);
    let old = found.secrets.get(what).filter(|_| !resumes);
    let retires = &Vec::from_iter(old.map(|secret| (what, secret.fingerprint())));
    let input = RotationInput { release: &release, state: &state, what, retires, next, file, backup, timeout };
    let mut plan = rotate(&input);
    dependents::add(context, &input, &mut plan, &mut found.secrets)?;
    require_permissions_for(plan.calls(), &state, target)?;
    context.run_plan(&plan, &mut found.secrets)
}

/// Refuses a new Erlang cookie if the chart never passes it to the brokers.
fn require_cookie_from_secret(profile: &Profile) -> Result<()> {
    if profile.is_kept_by_broker(SecretKind::ErlangCookie) {
        let text = "`chart.custom.keys` has no `cookieSecret`, so the brokers would not get a new Erlang cookie";
        return Err(Failure::before_changes(ExitCode::Usage, text).into());
    }
    let Some(family) = profile.family_that_keeps_first_cookie() else { return Ok(()) };
    let text =
        format!("charts of `{family}` write the Erlang cookie to a volume only once, so no broker would get a new one");
    let hint = format!("mqctl credentials rotate {}   # changes the password instead", profile.name);
    Err(Failure::before_changes(ExitCode::Usage, text).hint(hint).into())
}

/// Refuses a new password if the pods set the old one again at each start. Such a chart takes the password from its own
/// objects, unless the pods use mqctl's Secret.
fn require_password_from_secret(release: &Release, state: &ClusterState) -> Result<()> {
    let secret = &release.names.secret;
    let Some(set) = &state.stateful_set else { return Ok(()) };
    if !probe_login::sets_password(set.pod_spec()) || set.pod_spec().uses_secret(secret) {
        return Ok(());
    }
    let text = format!(
        "the pods of `{}` set the password at each start, but not from Secret `{secret}`: the next start would restore the \
         old password",
        release.name()
    );
    let hint = "change the password in the values of the chart, or give the chart a value for an existing Secret: \
                `chart.custom.keys.passwordSecret`";
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into())
}

/// Refuses a chart that takes secrets as values: it stores them in its own objects, which a rotation does not change.
fn require_secret(profile: &Profile) -> Result<()> {
    if profile.chart.plain_secrets().is_empty() {
        return Ok(());
    }
    let text = "the chart takes its secrets as values and stores them in its own objects, which mqctl cannot change";
    let hint = "name the values of an existing Secret under `chart.custom.keys`: passwordSecret, cookieSecret";
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into())
}

/// Returns whether a broker runs. If the probes log in with the password, running pods may not be ready during a
/// rotation, and a pod may be missing for a moment.
fn runs(release: &Release, state: &ClusterState) -> bool {
    let has_replicas = state.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
    state.ready().next().is_some() || (has_replicas && probe_login(release, state).is_some())
}

/// Refuses a new password that the chart would change at the next start of a pod.
fn require_accepted_by_chart(profile: &Profile, found: &ResolvedCredentials) -> Result<()> {
    let next = found.secrets.get(SecretKind::NextPassword);
    let Some(problem) = next.and_then(|password| profile.password_problem(password)) else { return Ok(()) };
    Err(Failure::before_changes(ExitCode::InvalidProfile, format!("`credentials.password`: {problem}")).into())
}

/// Checks that the brokers can take the new secret. A new password needs a running broker, a new cookie only a
/// StatefulSet.
fn require_running(release: &Release, state: &ClusterState, what: SecretKind) -> Result<()> {
    let profile = &release.profile;
    // A rotation of the cookie stops all brokers itself, and may have been interrupted in that state.
    match what {
        SecretKind::ErlangCookie => preconditions::require_started(profile, state)?,
        _ => preconditions::require_brokers(profile, state)?,
    }
    if state.stateful_set.is_some() && (runs(release, state) || what == SecretKind::ErlangCookie) {
        return Ok(());
    }
    let text = format!("no broker of `{}` is ready to change the {what}", profile.release);
    let command = if state.stateful_set.is_some() { "doctor" } else { "install" };
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(format!("mqctl {command} {}", profile.name)).into())
}

/// Refuses to begin a rotation during an outage, because it could not finish. A pod that is not ready proves no outage
/// if its probes log in, so mqctl asks the brokers.
fn require_booted_broker(context: &Context, release: &Release, state: &ClusterState) -> Result<()> {
    if state.ready().next().is_some() {
        return Ok(());
    }
    let Release { profile, target, .. } = release;
    let no_secrets = SecretStore::default();
    let calls =
        rabbitmq::StatusQuery::default().commands(target, state.running(), &profile.credentials.username, &no_secrets);
    for reply in context.tools.run_all(&calls, &no_secrets) {
        if rabbitmq::read(&reply?).is_ok_and(|status| status.running == Some(true)) {
            return Ok(());
        }
    }
    let text = format!("no broker of `{}` is ready to change the password", profile.release);
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(format!("mqctl doctor {}", profile.name)).into())
}

/// Checks that the pods can restart one after the other, if their probes log in with the password. They must get the
/// new password from mqctl's Secret.
fn require_restartable(release: &Release, state: &ClusterState, next: NewSecretSource) -> Result<()> {
    let Release { profile, names, .. } = release;
    let Some(login) = probe_login(release, state) else { return Ok(()) };
    if login.secret != names.secret {
        let text = format!(
            "the probes of `{}` log in with a password that is not from Secret `{}`",
            profile.release, names.secret
        );
        let name = &profile.name;
        let hint = format!("mqctl upgrade {name}   # lets the pods use this Secret; then run the same command again");
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
    }
    if login.delivery != PasswordDelivery::Variable
        || !matches!(next, NewSecretSource::Generated | NewSecretSource::Profile)
    {
        return Ok(());
    }
    if sets_password_at_start(state, &names.container) {
        let text = "the containers set the password of the broker when they start: after the first restart, the probes of \
                    all other pods would fail";
        let name = &profile.name;
        let hint =
            format!("values: {{auth: {{updatePassword: false}}}}   # in the profile; then: mqctl upgrade {name}");
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
    }
    let is_ready = |pod: &String| state.ready().any(|ready| ready == pod);
    match names.pods.iter().find(|pod| !is_ready(pod)) {
        Some(pod) if state.ready().next().is_some() => {
            let text = format!(
                "`{pod}` is not ready: a new password restarts one broker after the other and needs all others"
            );
            Err(Failure::before_changes(ExitCode::Mismatch, text)
                .hint(format!("mqctl status {}", profile.name))
                .code(ErrorCode::NotWhole)
                .into())
        }
        _ => Ok(()),
    }
}

/// Returns whether the container sets the broker's password when it starts. The first pod that restarts would then
/// change it before the probes of the other pods have the new one.
/// Source: bitnami/rabbitmq 15.1.0, `auth.updatePassword`.
fn sets_password_at_start(state: &ClusterState, container: &str) -> bool {
    state.pod_spec().and_then(|pod| pod.container(container)?.variable("RABBITMQ_UPDATE_PASSWORD")) == Some("yes")
}
