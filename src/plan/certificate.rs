//! Checks, generates and renews the brokers' certificate, and proves the login over TLS. Pure.

use std::path::PathBuf;

use super::preconditions::refusal;
use super::{Action, Plan, Step};
use crate::cluster::{ClusterState, Existence};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::profile::{Profile, Release, tls};
use crate::tools::secrets_file::secrets_file_path;
use crate::tools::timestamp::Timestamp;

/// A certificate to generate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateRequest {
    pub(crate) secret: String,
    pub(crate) authority: Authority,
    pub(crate) names: Vec<String>,
}

/// Where a generated certificate authority is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authority {
    pub(crate) secret: String,
    /// The file with a copy of the Secret. `None` if the profile keeps its other secrets out of files too.
    pub(crate) copy: Option<PathBuf>,
}

impl Authority {
    fn of(profile: &Profile) -> Self {
        let has_secrets_file = profile.credentials.password.is_none() || profile.credentials.erlang_cookie.is_none();
        let copy = secrets_file_path(&profile.path, &format!("{}.ca", profile.name));
        Self { secret: profile.authority_secret(), copy: has_secrets_file.then_some(copy) }
    }
}

/// Brokers that must show the certificate in a Secret and accept a login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsCheck {
    pub(crate) secret: String,
    pub(crate) pods: Vec<String>,
    pub(crate) username: String,
}

/// Checks the Secret in `tls.secret`. Otherwise, an upgrade would replace a running broker with one that cannot start.
pub(crate) fn require_usable(release: &Release, state: &ClusterState, now: Timestamp) -> Result<(), Failure> {
    let Release { profile, target, .. } = release;
    let Some(name) = profile.tls_secret().filter(|_| !profile.certificate.is_generated) else { return Ok(()) };
    let refuse = |defect: &str| {
        let text = format!("`tls.secret`: Secret `{name}` in namespace `{}` {defect}", target.namespace);
        refusal(ErrorCode::Certificate, &text)
    };
    let Some(secret) = state.tls_secret(name) else {
        let mut failure = refuse("does not exist");
        if state.namespace == Existence::Missing {
            failure = failure.hint(target.kubectl(&["create", "namespace", &target.namespace]));
        }
        return Err(
            failure.hint(target.kubectl(&["create", "secret", "tls", name, "--cert", "tls.crt", "--key", "tls.key"]))
        );
    };
    match secret.defect(profile, now) {
        Some(defect) => Err(refuse(&defect).hint("correct the Secret, or write `generate: true` instead of `secret`")),
        None => Ok(()),
    }
}

/// Adds the step or the warnings for the certificate to the plan of an installation or an upgrade.
pub(crate) fn add_to(plan: &mut Plan, release: &Release, state: &ClusterState, now: Timestamp) -> Result<(), Failure> {
    let profile = &release.profile;
    let Some(name) = profile.tls_secret() else { return Ok(()) };
    if profile.certificate.is_generated && !is_up_to_date(profile, state, name, now) {
        // The step that creates mqctl's Secret also creates the namespace.
        let creates_secret = |step: &Step| matches!(step.actions.first(), Some(Action::CreateSecret { .. }));
        let position = plan.steps.iter().position(creates_secret).map_or(0, |index| index + 1);
        plan.steps.insert(position, generate(release, state)?);
    } else if let Some(secret) = state.tls_secret(name) {
        for problem in secret.problems(profile, now) {
            plan.warnings.push(format!("{} ({})", problem.message, problem.evidence));
        }
        let authority = profile.authority_secret();
        if profile.certificate.is_generated && state.tls_secret(&authority).is_none() {
            plan.warnings.push(format!(
                "Secret `{authority}` does not exist; restore it, or mqctl cannot renew the certificate"
            ));
        }
    }
    Ok(())
}

/// Plans `mqctl credentials rotate --certificate`. It needs no running broker: an expired certificate may stop them all.
pub(crate) fn renew(release: &Release, state: &ClusterState) -> Result<Plan, Failure> {
    let profile = &release.profile;
    let Some(name) = profile.tls_secret().filter(|_| profile.certificate.is_generated) else {
        let failure = refusal(ErrorCode::Certificate, "mqctl renews only the certificate of `tls: {generate: true}`");
        return Err(failure.hint("update the Secret with your own certificate; the brokers need no restart"));
    };
    if state.tls_secrets.is_empty() {
        let text = format!("`{}` has no generated certificate yet", profile.release);
        return Err(refusal(ErrorCode::Certificate, &text).hint(format!("mqctl install {}", profile.name)));
    }
    let mut steps = vec![generate(release, state)?];
    let pods: Vec<String> = state.ready().map(str::to_owned).collect();
    if !pods.is_empty() && state.secret.is_some() && state.pod_spec().is_some_and(|pod| pod.uses_secret(name)) {
        steps.push(log_in(profile, name, pods));
    }
    Ok(Plan {
        summary: "new certificate; no restart".to_owned(),
        next_steps: vec![format!("the certificate is renewed.   mqctl credentials show {}", profile.name)],
        ..Plan::new("credentials rotate", release, state, steps)
    })
}

fn is_up_to_date(profile: &Profile, state: &ClusterState, name: &str, now: Timestamp) -> bool {
    let Some(secret) = state.tls_secret(name).filter(|secret| secret.defect(profile, now).is_none()) else {
        return false;
    };
    let names = profile.generated_names();
    secret.chain.first().is_some_and(|own| !own.needs_renewal(now) && names.iter().all(|name| own.is_for(name)))
}

/// Returns the step that writes a new certificate. It never replaces the authority that clients trust.
fn generate(release: &Release, state: &ClusterState) -> Result<Step, Failure> {
    let Release { profile, target, .. } = release;
    let (secret, authority) = (tls::generated_secret(&target.release), profile.authority_secret());
    let stored = Authority::of(profile);
    let title = format!("Secret {secret}");
    let mut step = Step::changes(&title, format!("new certificate for 2 years, signed by Secret {authority}"));
    if state.tls_secret(&authority).is_none() {
        if state.tls_secret(&secret).is_some() {
            let text = format!("Secret `{authority}` with the certificate authority that clients trust does not exist");
            let replace = target.kubectl(&["delete", "secret", &secret])
                + "   # or start over; clients may need a new ca.crt then";
            let restore = match &stored.copy {
                Some(copy) => {
                    target.kubectl(&["create", "--filename", &copy.to_string_lossy()]) + "   # or another backup"
                }
                None => "restore the Secret from a backup".to_owned(),
            };
            return Err(refusal(ErrorCode::Certificate, &text).hint(restore).hint(replace));
        }
        let note = format!("creates Secret {authority}: a certificate authority for 20 years, outside the release");
        let scope = "its key can sign for any host: trust ca.crt only in the clients of these brokers".to_owned();
        let copy = stored
            .copy
            .iter()
            .map(|copy| format!("takes it from {}, or saves it there unless CI is set", copy.display()));
        step =
            step.notes([note, scope].into_iter().chain(copy).collect()).action(Action::CreateAuthority(stored.clone()));
    }
    let request = CertificateRequest { secret, authority: stored, names: profile.generated_names() };
    Ok(step.action(Action::IssueCertificate(request)).done(format!("{title} written")))
}

pub(crate) fn log_in(profile: &Profile, secret: &str, pods: Vec<String>) -> Step {
    let username = profile.credentials.username.clone();
    Step::reads("login over TLS", format!("each broker must show the certificate in Secret {secret}"))
        .done(format!("logged in as {username} over TLS"))
        .action(Action::VerifyTls(TlsCheck { secret: secret.to_owned(), pods, username }))
}
