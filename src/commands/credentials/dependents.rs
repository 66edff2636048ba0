//! Finds out what a rotation must change besides the brokers and mqctl's own copies of the secret.

use std::path::Path;

use anyhow::Result;

use crate::chart;
use crate::cluster::probe_login::PasswordDelivery;
use crate::cluster::{ClusterState, preview};
use crate::context::Context;
use crate::credentials::copies;
use crate::credentials::rotation::NewSecretSource;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::plan::Plan;
use crate::plan::release_change::chart_values;
use crate::plan::rotate::dependents::Dependents;
use crate::plan::rotate::{RotationInput, probe_login};
use crate::profile::{Profile, Release};
use crate::tools::helm;
use crate::tools::helm::manifest_diff::{ChangeKind, FieldChange, ObjectChange};
use crate::tools::process::CommandSpec;
use crate::tools::secret::references::reference;
use crate::tools::secret::{SecretKind, SecretStore};

/// Adds the steps and warnings for other Secrets and for the values of the chart.
///
/// # Errors
/// The values refer to the secret, and the rotation cannot give them the new one: exit 78, nothing changed.
pub(super) fn add(
    context: &Context,
    input: &RotationInput<'_>,
    plan: &mut Plan,
    secrets: &mut SecretStore,
) -> Result<()> {
    let RotationInput { release, state, what, next, .. } = *input;
    secrets.values.add_missing(&state.secret_values);

    // Without a running broker, the next installation renders the new password.
    let is_in_values = next != NewSecretSource::NotYetApplied && refers_to(&release.profile, secrets, what);
    if is_in_values {
        require_no_early_restart(release, state, what)?;
    }
    if what != SecretKind::Password {
        return Ok(());
    }

    let upgrade = is_in_values.then(|| upgrade_call(context, input, secrets)).transpose()?;
    add_copies(context, release, state, upgrade, plan, secrets)
}

/// Adds what depends on a password that is lost. mqctl cannot render the release as it is without that password, so it
/// leaves the Helm upgrade to the user.
pub(super) fn add_for_lost_password(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    plan: &mut Plan,
    secrets: &mut SecretStore,
) -> Result<()> {
    secrets.values.add_missing(&state.secret_values);
    if refers_to(&release.profile, secrets, SecretKind::Password) {
        plan.warnings.push(format!(
            "the chart's objects keep the old password, and a broker that starts may restore it; \
             afterwards run: mqctl upgrade {}",
            release.profile.name
        ));
    }
    add_copies(context, release, state, None, plan, secrets)
}

fn add_copies(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    upgrade: Option<CommandSpec>,
    plan: &mut Plan,
    secrets: &mut SecretStore,
) -> Result<()> {
    let copies = match copies::find(&context.tools, release, state, secrets.get(SecretKind::Password)) {
        Err(error) if error::error_code_of(&error) == Some(ErrorCode::Rights) => {
            plan.warnings.push("you may not list Secrets, so other Secrets may keep the old password".to_owned());
            Vec::new()
        }
        copies => copies?,
    };
    Dependents { copies, upgrade }.add_to(plan, release, secrets);
    Ok(())
}

/// Returns whether the chart gets this secret in a value, directly or inside a secret value.
fn refers_to(profile: &Profile, secrets: &SecretStore, kind: SecretKind) -> bool {
    let contains_it =
        |name: &str| secrets.values.reveal(name).is_some_and(|text| text.contains(&reference(kind.key())));
    profile.referred_secrets().iter().any(|name| name == kind.key() || contains_it(name))
}

/// Refuses a rotation that restarts pods before Helm has rendered the new secret. They would restore the old one.
fn require_no_early_restart(release: &Release, state: &ClusterState, what: SecretKind) -> Result<(), Failure> {
    let restarts = probe_login(release, state).is_some_and(|login| login.delivery == PasswordDelivery::Variable);
    if what == SecretKind::Password && !restarts {
        return Ok(());
    }
    let text = format!(
        "the values of the profile contain the {what}, so the restarts of a rotation could restore the old one"
    );
    let hint =
        format!("remove `{}` from the values and upgrade; then run the same command again", reference(what.key()));
    Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint))
}

/// Returns the Helm upgrade, after checking that it changes nothing but the password.
fn upgrade_call(context: &Context, input: &RotationInput<'_>, secrets: &SecretStore) -> Result<CommandSpec> {
    let Release { profile, target, .. } = input.release;
    let source = profile.chart_source(&context.cache()?);
    if profile.uses_embedded_chart() {
        chart::extract(profile.embedded, Path::new(&source.reference))?;
    }
    let values = profile.values_for_stdin(&chart_values(profile, input.state));

    let render = helm::dry_run(target, &source, values.clone());
    let (changes, ..) = preview::compare(&context.tools, target, (render, true), Vec::new(), secrets)?;

    // After an interruption the release may have either password, so the places that can hold it may differ.
    let is_resumed = input.next == NewSecretSource::Resumed;
    if changes.objects.iter().any(|object| !is_resumed || !may_be_the_password(object)) {
        let text =
            "the values of the profile contain the password, and the upgrade for it would apply other changes too";
        let hint = if is_resumed {
            "undo the changes of the profile since the rotation began, then run the same command again".to_owned()
        } else {
            format!("mqctl upgrade {}   # then run the same command again", profile.name)
        };
        return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
    }
    Ok(helm::upgrade_install(target, &source, values, profile.timeouts.install))
}

/// Returns whether only data, environment variables or the checksums of them differ.
fn may_be_the_password(change: &ObjectChange) -> bool {
    let holds_data = ["Secret/", "ConfigMap/"].iter().any(|kind| change.object.starts_with(kind));
    let can_follow = |field: &FieldChange| field.path.contains("annotations") || field.path.contains(".env");
    change.what == ChangeKind::Changed && (holds_data || change.fields.iter().all(can_follow))
}
