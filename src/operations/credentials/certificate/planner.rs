//! Checks, generates and renews the brokers' certificate, and tests the login over TLS.

use super::tasks::{Authority, CreateAuthority, IssueCertificate, VerifyTlsLogin};
use crate::engine::{Plan, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::refusals::refusal;
use crate::live::state::{ClusterState, Existence};
use crate::profile::{Profile, Release, tls};
use crate::system::timestamp::Timestamp;
use crate::text::{Text, mqctl, text};

/// Checks the Secret in `tls.secret`. Otherwise, an upgrade would replace a running broker with one
/// that cannot start.
pub(crate) fn require_usable(
    release: &Release,
    state: &ClusterState,
    now: Timestamp,
) -> Result<(), Failure> {
    let Release { profile, target, .. } = release;
    let Some(name) = profile.tls_secret() else { return Ok(()) };
    if profile.certificate.is_generated {
        return Ok(());
    }
    let subject = format!("`tls.secret`: Secret `{name}` in namespace `{}`", target.namespace);

    let Some(secret) = state.tls_secret(name) else {
        let mut failure = refusal(ErrorCode::Certificate, &format!("{subject} does not exist"));
        if state.namespace == Existence::Missing {
            failure = failure.hint(target.kubectl(&["create", "namespace", &target.namespace]));
        }
        let create = ["create", "secret", "tls", name, "--cert", "tls.crt", "--key", "tls.key"];
        return Err(failure.hint(target.kubectl(&create)));
    };

    match secret.defect(profile, now) {
        Some(defect) => Err(refusal(ErrorCode::Certificate, &format!("{subject} {defect}"))
            .hint("fix the Secret, or use `generate: true` instead of `secret`")),
        None => Ok(()),
    }
}

/// The step that issues the certificate in a deploy, if mqctl generates it and a new one is due.
pub(crate) fn issue_if_due(
    release: &Release,
    state: &ClusterState,
    now: Timestamp,
) -> Result<Option<Step>, Failure> {
    let profile = &release.profile;
    let Some(name) = profile.tls_secret() else { return Ok(None) };
    if !profile.certificate.is_generated || is_up_to_date(profile, state, name, now) {
        return Ok(None);
    }
    generate(release, state).map(Some)
}

/// Problems with a certificate that a deploy leaves in place.
pub(crate) fn warnings(profile: &Profile, state: &ClusterState, now: Timestamp) -> Vec<Text> {
    let Some(secret) = profile.tls_secret().and_then(|name| state.tls_secret(name)) else {
        return Vec::new();
    };

    let mut warnings = Vec::new();
    for problem in secret.problems(profile, now) {
        warnings.push(format!("{} ({})", problem.message, problem.evidence).into());
    }

    let authority = profile.authority_secret();
    if profile.certificate.is_generated && state.tls_secret(&authority).is_none() {
        let warning = format!(
            "Secret `{authority}` does not exist, and mqctl cannot renew the certificate \
             until you restore it"
        );
        warnings.push(warning.into());
    }
    warnings
}

/// Plans `mqctl credentials rotate --certificate`. It doesn't need a running broker, because an
/// expired certificate can take them all down.
pub(crate) fn renew(release: &Release, state: &ClusterState) -> Result<Plan, Failure> {
    let profile = &release.profile;
    let generated = if profile.certificate.is_generated { profile.tls_secret() } else { None };
    let Some(name) = generated else {
        let message =
            "mqctl can only renew certificates that it generated (`tls: {generate: true}`)";
        return Err(refusal(ErrorCode::Certificate, message).hint(
            "update the Secret with your own certificate; the brokers don't need a restart",
        ));
    };
    if state.tls_secrets.is_empty() {
        let message = format!("`{}` has no generated certificate yet", profile.release);
        return Err(refusal(ErrorCode::Certificate, &message).hint(mqctl!["install", profile.name]));
    }

    let mut steps = vec![generate(release, state)?];
    let ready: Vec<String> = state.ready().map(str::to_owned).collect();
    let is_mounted = state.pod_spec().is_some_and(|pod| pod.uses_secret(name));
    if !ready.is_empty() && state.secret.is_some() && is_mounted {
        steps.push(log_in(profile, name, ready));
    }

    let show = mqctl!["credentials", "show", profile.name];
    Ok(Plan {
        summary: "Renew the certificate without a restart".to_owned(),
        next_steps: vec!["Renewed the certificate.".into(), text!["Next: ", show]],
        ..Plan::new("credentials rotate", release, state, steps)
    })
}

pub(crate) fn log_in(profile: &Profile, secret: &str, pods: Vec<String>) -> Step {
    let username = profile.credentials.username.clone();
    let detail = format!("each broker must present the certificate in Secret {secret}");
    Step::reads(Verb::TEST, "the login over TLS", detail)
        .done(format!("Logged in as {username} over TLS"))
        .action(VerifyTlsLogin { secret: secret.to_owned(), pods, username })
}

fn is_up_to_date(profile: &Profile, state: &ClusterState, name: &str, now: Timestamp) -> bool {
    let Some(secret) = state.tls_secret(name) else { return false };
    let Some(certificate) = secret.chain.first() else { return false };

    secret.defect(profile, now).is_none()
        && !certificate.needs_renewal(now)
        && profile.generated_names().iter().all(|name| certificate.is_for(name))
}

/// Returns the step that writes a new certificate. It never replaces the authority that clients
/// trust.
fn generate(release: &Release, state: &ClusterState) -> Result<Step, Failure> {
    let Release { profile, target, .. } = release;
    let secret = tls::generated_secret(&target.release);
    let authority = Authority::of(profile);

    let detail = "a new certificate, valid for 2 years";
    let mut step = Step::changes(Verb::WRITE, format!("Secret {secret}"), detail);

    if state.tls_secret(&authority.secret).is_none() {
        if state.tls_secret(&secret).is_some() {
            return Err(lost_authority(target, &authority, &secret));
        }
        step = describe_creation(step, &authority).action(CreateAuthority(authority.clone()));
    }
    Ok(step.action(IssueCertificate { secret, authority, names: profile.generated_names() }))
}

fn describe_creation(step: Step, authority: &Authority) -> Step {
    let mut notes = vec![format!("+ a CA in Secret {}, outside the release", authority.secret)];
    if let Some(copy) = &authority.copy {
        notes.push(format!("  reused from {}, or saved there (not in CI)", copy.display()));
    }
    let mut step = step.notes(notes);

    let caution = "  its key can sign for any host for 20 years, so only these brokers' clients \
                   should trust it";
    step.detailed_notes = Some([step.notes.clone(), vec![caution.into()]].concat());
    step
}

/// The error for when the certificate in `secret` exists but its CA doesn't.
fn lost_authority(target: &Target, authority: &Authority, secret: &str) -> Failure {
    let message = format!(
        "Secret `{}`, which holds the CA that clients trust, does not exist",
        authority.secret
    );
    let restore = match &authority.copy {
        Some(copy) => target
            .kubectl(&["create", "--filename", &copy.to_string_lossy()])
            .comment("or use another backup"),
        None => Text::from("restore the Secret from a backup"),
    };
    let start_over = target
        .kubectl(&["delete", "secret", secret])
        .comment("or start over; clients may then need a new ca.crt");
    refusal(ErrorCode::Certificate, &message).hint(restore).hint(start_over)
}
