//! Checks, generates and renews the brokers' certificate, and proves the login over TLS.

use super::tasks::{Authority, CreateAuthority, IssueCertificate, VerifyTlsLogin};
use crate::engine::{Plan, Step};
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
            .hint("correct the Secret, or write `generate: true` instead of `secret`")),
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

/// The problems of a certificate that a deploy keeps.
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
            "Secret `{authority}` does not exist; restore it, or mqctl cannot renew the certificate"
        );
        warnings.push(warning.into());
    }
    warnings
}

/// Plans `mqctl credentials rotate --certificate`. It needs no running broker: an expired
/// certificate may stop them all.
pub(crate) fn renew(release: &Release, state: &ClusterState) -> Result<Plan, Failure> {
    let profile = &release.profile;
    let Some(name) = profile.tls_secret().filter(|_| profile.certificate.is_generated) else {
        let message = "mqctl renews only the certificate of `tls: {generate: true}`";
        return Err(refusal(ErrorCode::Certificate, message)
            .hint("update the Secret with your own certificate; the brokers need no restart"));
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
        summary: "new certificate; no restart".to_owned(),
        next_steps: vec![text!["the certificate is renewed.   ", show]],
        ..Plan::new("credentials rotate", release, state, steps)
    })
}

pub(crate) fn log_in(profile: &Profile, secret: &str, pods: Vec<String>) -> Step {
    let username = profile.credentials.username.clone();
    let detail = format!("each broker must show the certificate in Secret {secret}");
    Step::reads("login over TLS", detail)
        .done(format!("logged in as {username} over TLS"))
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

    let detail = format!("new certificate for 2 years, signed by Secret {}", authority.secret);
    let mut step =
        Step::changes(format!("Secret {secret}"), detail).done(format!("Secret {secret} written"));

    if state.tls_secret(&authority.secret).is_none() {
        if state.tls_secret(&secret).is_some() {
            return Err(lost_authority(target, &authority, &secret));
        }
        step = step.notes(describe_creation(&authority)).action(CreateAuthority(authority.clone()));
    }
    Ok(step.action(IssueCertificate { secret, authority, names: profile.generated_names() }))
}

fn describe_creation(authority: &Authority) -> Vec<String> {
    let mut notes = vec![
        format!(
            "creates Secret {}: a certificate authority for 20 years, outside the release",
            authority.secret
        ),
        "its key can sign for any host: trust ca.crt only in the clients of these brokers"
            .to_owned(),
    ];
    if let Some(copy) = &authority.copy {
        notes.push(format!("takes it from {}, or saves it there unless CI is set", copy.display()));
    }
    notes
}

/// The error if the certificate in `secret` exists without its authority.
fn lost_authority(target: &Target, authority: &Authority, secret: &str) -> Failure {
    let message = format!(
        "Secret `{}` with the certificate authority that clients trust does not exist",
        authority.secret
    );
    let restore = match &authority.copy {
        Some(copy) => target
            .kubectl(&["create", "--filename", &copy.to_string_lossy()])
            .comment("or another backup"),
        None => Text::from("restore the Secret from a backup"),
    };
    let start_over = target
        .kubectl(&["delete", "secret", secret])
        .comment("or start over; clients may need a new ca.crt then");
    refusal(ErrorCode::Certificate, &message).hint(restore).hint(start_over)
}
