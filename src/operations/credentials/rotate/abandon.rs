//! Abandons a rotation and goes back to the old secret, which stays in mqctl's Secret until a
//! rotation finishes.

use anyhow::Result;

use super::dependents;
use super::planner::{self, RotationInput};
use super::rotation::{self, NewSecretSource};
use crate::context::Context;
use crate::engine::{Plan, Step, Verb};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::live::credentials::{self, CredentialOrigin, ResolvedCredentials};
use crate::live::observe::permissions::INSTALL_PERMISSIONS;
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::start::withdraw_announcement;
use crate::operations::credentials::credentials_secret::CredentialsSecret;
use crate::operations::credentials::read_to_rotate;
use crate::profile::Release;
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::text::{mqctl, text};

pub(crate) fn run(context: &Context, name: Option<&str>, live: &Live) -> Result<ExitCode> {
    let release = &context.load(name)?;
    let kind = live.secret_annotations.rotation.unwrap_or(SecretKind::Password);

    let (mut plan, mut secrets) = prepare(context, release, kind)?;
    plan.command = "abandon";
    context.run_plan(plan.abandoning().with_secrets(&mut secrets))
}

fn prepare(context: &Context, release: &Release, kind: SecretKind) -> Result<(Plan, SecretStore)> {
    let profile = &release.profile;
    let mut local = credentials::without_fallback(context, profile)?;
    let mut state = read_to_rotate(context, release, &INSTALL_PERMISSIONS)?;
    let release = &state.release().clone();

    // Treat the old secret as the new one, so that the usual rotation steps restore it.
    let mut cluster = state.secret.take().unwrap_or_default();
    let is_restored = require_old_secret_in_source(&local, &cluster, kind);
    cluster.use_current_as_next(kind);
    let has_broker = state.ready().next().is_some();
    let source = rotation::prepare(&mut local, cluster, kind, has_broker);

    let has_source = matches!(local.origin(kind), CredentialOrigin::Profile(_));
    let input = RotationInput {
        release,
        state: &state,
        kind,
        retires: &[],
        source,
        file: (!has_source).then(|| local.file.clone()),
        backup: None,
    };

    let mut plan = plan(&input)?;
    dependents::add(context, &input, &mut plan, &mut local.secrets)?;

    // Only ask for that once nothing else is in the way.
    is_restored?;
    Ok((plan, local.secrets))
}

/// Refuses if the profile's source already holds the new secret, because mqctl can't write to it.
fn require_old_secret_in_source(
    local: &ResolvedCredentials,
    cluster: &SecretStore,
    kind: SecretKind,
) -> Result<(), Failure> {
    let CredentialOrigin::Profile(source) = local.origin(kind) else { return Ok(()) };
    let fingerprint = |secrets: &SecretStore| secrets.get(kind).map(Secret::fingerprint);
    if fingerprint(&local.secrets) == fingerprint(cluster) {
        return Ok(());
    }

    let message = format!("the {kind} comes from {source}, which no longer contains the old one");
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint("restore it there, then run the same command again"))
}

fn plan(input: &RotationInput<'_>) -> Result<Plan, Failure> {
    let RotationInput { release, state, kind, .. } = *input;
    let Release { profile, target, .. } = release;

    let restore_file =
        Step { detail: format!("restores the old {kind}"), ..planner::activate(input) };
    // This comes last: until then, both secrets are kept and the rotation counts as half done.
    let remove_new =
        CredentialsSecret::new(release, state).write(format!("removes the new {kind}"));

    let mut steps = Vec::new();
    if input.source == NewSecretSource::NotYetApplied {
        steps.extend(planner::before_boot(input));
    } else if kind == SecretKind::Password {
        let (change, step) = planner::change_password(target, state, &profile.credentials.username);
        let restore = Step { verb: Verb::RESTORE, ..step }.run(change);
        steps.extend([restore, restore_file, remove_new, log_in(release)]);
    } else {
        let start = Step { detail: "with the old cookie".to_owned(), ..planner::start(input)? };
        steps.extend(withdraw_announcement(state));
        steps.extend([restore_file, start, remove_new, log_in(release)]);
    }

    Ok(Plan {
        summary: format!("Abandon the rotation and keep the old {kind}"),
        next_steps: vec![
            "Abandoned the rotation.".into(),
            text!["Next: ", mqctl!["status", profile.name]],
        ],
        ..Plan::new("abandon", release, state, steps)
    })
}
