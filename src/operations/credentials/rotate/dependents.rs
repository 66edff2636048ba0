//! Finds out what a rotation must change besides the brokers and mqctl's own copies of the secret.

use std::path::Path;

use anyhow::Result;

use super::dependent_steps::Dependents;
use super::obstacle::Obstacle;
use super::planner::RotationInput;
use super::rotation::NewSecretSource;
use crate::context::Context;
use crate::engine::deploy::gate::UNCHECKED;
use crate::engine::{Deploy, Plan};
use crate::error::code::ErrorCode;
use crate::error::{self, ErrorKind, Failure};
use crate::helm::manifest_diff::{ChangeKind, ObjectChange};
use crate::kube::objects::manifest::Unreadable;
use crate::live::credentials::secret_readers::SecretKey;
use crate::live::preview::render::chart_values;
use crate::live::{Live, preview};
use crate::operations::credentials::{applications, copies};
use crate::profile::{Profile, Release, record};
use crate::system::secret::references::reference;
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{mqctl, text};
use crate::{chart, helm};

/// Adds the steps and warnings for other Secrets and for the chart values.
///
/// # Errors
/// The values refer to the secret, and the rotation can't update them (exit code 78).
pub(crate) fn add(
    context: &Context,
    input: &RotationInput<'_>,
    plan: &mut Plan,
    secrets: &mut SecretStore,
) -> Result<()> {
    let RotationInput { release, state, kind, source, .. } = *input;
    secrets.values.add_missing(&state.secret_values);

    if let Some(obstacle) = cookie_in_values(input, secrets) {
        return Err(obstacle.refusal(input).into());
    }
    if kind != SecretKind::Password {
        return Ok(());
    }

    // Without a running broker, the next installation renders the new password.
    let is_in_values =
        source != NewSecretSource::NotYetApplied && refers_to(&release.profile, secrets, kind);
    if !is_in_values {
        return add_copies(context, release, state, None, plan, secrets);
    }

    let (upgrade, unreadable) = checked_upgrade(context, input, secrets)?;
    add_copies(context, release, state, Some(upgrade), plan, secrets)?;
    if let Some(reason) = unreadable
        && let Some(step) = plan.steps.iter_mut().find(|step| step.deploys())
    {
        let warning = format!("mqctl didn't check that only the password changes: {reason}");
        step.warnings.push(warning.into());
        step.needs_release_name = Some(UNCHECKED);
    }
    Ok(())
}

/// The pods would restart before Helm could render the new cookie.
pub(super) fn cookie_in_values(
    input: &RotationInput<'_>,
    secrets: &SecretStore,
) -> Option<Obstacle> {
    let kind = input.kind;
    if kind != SecretKind::ErlangCookie || !refers_to(&input.release.profile, secrets, kind) {
        return None;
    }

    let message = format!(
        "the profile's values contain the {kind}, so restarting the brokers during the rotation \
         could restore the old one"
    );
    let step = format!("remove `{}` from the values, and apply them", reference(kind.key()));
    Some(Obstacle::until_upgrade(input, &message, &step))
}

/// Like [`add`], for a lost password. mqctl can't render the current release without that password,
/// so it leaves the Helm upgrade to the user.
pub(crate) fn add_for_lost_password(
    context: &Context,
    release: &Release,
    state: &Live,
    plan: &mut Plan,
    secrets: &mut SecretStore,
) -> Result<()> {
    secrets.values.add_missing(&state.secret_values);
    if refers_to(&release.profile, secrets, SecretKind::Password) {
        plan.warnings.push(text![
            "the chart's objects will still contain the old password, and a broker may \
             restore it on startup; afterward, run: ",
            mqctl!["upgrade", release.profile.name]
        ]);
    }
    add_copies(context, release, state, None, plan, secrets)
}

fn add_copies(
    context: &Context,
    release: &Release,
    state: &Live,
    upgrade: Option<Deploy>,
    plan: &mut Plan,
    secrets: &mut SecretStore,
) -> Result<()> {
    let password = secrets.get(SecretKind::Password);
    let copies = match copies::find(&context.tools, release, state, password) {
        Ok(copies) => copies,
        Err(error) if error::error_code_of(&error) == Some(ErrorCode::Rights) => {
            let warning = "you aren't allowed to list Secrets, so other Secrets may still contain the \
                 old password";
            plan.warnings.push(warning.into());
            Vec::new()
        }
        Err(error) => return Err(error),
    };

    let namespace = &release.target.namespace;
    let in_copies = copies.iter().map(|copy| SecretKey::new(namespace, &copy.secret, &copy.key));
    let places: Vec<SecretKey> = SecretKey::of_administrator(release).chain(in_copies).collect();

    Dependents { copies, upgrade }.add_to(plan, state, secrets);
    applications::announce(context, state, &release.profile.credentials.username, &places, plan)
}

/// Returns whether the chart gets this secret in a value, directly or inside a secret value.
fn refers_to(profile: &Profile, secrets: &SecretStore, kind: SecretKind) -> bool {
    let reference = reference(kind.key());
    profile.referred_secrets().iter().any(|name| {
        name == kind.key()
            || secrets.values.reveal(name).is_some_and(|value| value.contains(&reference))
    })
}

/// Returns the Helm upgrade, after checking that it changes nothing but the password, or
/// with the reason why that check couldn't run.
fn checked_upgrade(
    context: &Context,
    input: &RotationInput<'_>,
    secrets: &SecretStore,
) -> Result<(Deploy, Option<Unreadable>)> {
    let Release { profile, target, .. } = input.release;
    let source = profile.chart_source(&context.cache()?);
    if profile.uses_embedded_chart() {
        chart::extract(profile.embedded, Path::new(&source.reference))?;
    }
    let values = chart_values(profile, input.state);

    let render = helm::dry_run(target, &source, Profile::values_for_stdin(&values));
    let upgrade = Deploy::of_profile(input.release, input.state, &source, &values);
    let compared =
        preview::compare(&context.tools, target, input.state, (render, true), Vec::new(), secrets);
    let changes = match compared {
        Ok((changes, _)) => changes,
        Err(error) => {
            let reason: Unreadable = error.downcast()?;
            if is_applied(profile, input.state) {
                return Ok((upgrade, Some(reason)));
            }

            // A profile edit, such as fewer brokers, must not get past the guards of `upgrade`.
            let message = format!("the profile may have changes that aren't applied; {reason}");
            let apply = mqctl!["upgrade", profile.name].comment("apply them first");
            return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(apply).into());
        }
    };

    // After an interruption, the release could have either password, so allow differences wherever
    // it might be stored.
    let is_resumed = input.source == NewSecretSource::Resumed;
    if changes.objects.iter().any(|object| !is_resumed || !may_be_the_password(object)) {
        let message = "the profile's values contain the password, and the Helm upgrade that updates it \
             would apply other changes too";
        if !is_resumed {
            return Err(Obstacle::until_upgrade(input, message, "apply those")
                .refusal(input)
                .into());
        }
        let hint = "revert the profile changes made since the rotation began, then run the same \
                    command again";
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    }

    Ok((upgrade, None))
}

/// Whether the profile is the one that was last deployed. An upgrade records it before Helm runs,
/// so the record alone doesn't prove that.
fn is_applied(profile: &Profile, live: &Live) -> bool {
    let recorded = live.secret_annotations.profile.as_deref().and_then(record::decode);
    recorded == Some(record::text(profile))
        && live.release.get().is_some_and(|release| release.status == "deployed")
        && live.size() == profile.replicas
        && live.pods.iter().all(|pod| pod.has_tag(&profile.image.tag))
}

/// Whether only data, environment variables or their checksums differ.
fn may_be_the_password(change: &ObjectChange) -> bool {
    let holds_data = matches!(change.kind.as_str(), "Secret" | "ConfigMap");
    let only_follows_data = change
        .fields
        .iter()
        .all(|field| field.path.contains("annotations") || field.path.contains(".env"));
    change.what == ChangeKind::Changed && (holds_data || only_follows_data)
}
