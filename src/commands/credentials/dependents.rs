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
    let copies = match copies::find(&context.tools, release, state, secrets.get(what)) {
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

/// Returns the Helm upgrade, after checking that it changes nothing but the password. After an interruption the
/// release may have either password, and the first run has checked it.
fn upgrade_call(context: &Context, input: &RotationInput<'_>, secrets: &SecretStore) -> Result<CommandSpec> {
    let Release { profile, target, .. } = input.release;
    let source = profile.chart_source(&context.cache()?);
    if profile.uses_embedded_chart() {
        chart::extract(profile.embedded, Path::new(&source.reference))?;
    }
    let values = profile.values_for_stdin(&chart_values(profile, input.state));

    if input.next != NewSecretSource::Resumed {
        let render = helm::dry_run(target, &source, values.clone());
        let (changes, ..) = preview::compare(&context.tools, target, (render, true), Vec::new(), secrets)?;
        if !changes.objects.is_empty() {
            let text =
                "the values of the profile contain the password, and the upgrade for it would apply other changes too";
            let hint = format!("mqctl upgrade {}   # then run the same command again", profile.name);
            return Err(Failure::before_changes(ExitCode::Mismatch, text).hint(hint).into());
        }
    }
    Ok(helm::upgrade_install(target, &source, values, profile.timeouts.install))
}
