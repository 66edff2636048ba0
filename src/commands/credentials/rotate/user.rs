//! `mqctl credentials rotate NAME --user USER`
//!
//! The new password is stored first. The remaining steps are the same ones an upgrade would plan,
//! so either an upgrade or another rotation can finish an interrupted run.

use std::slice;
use std::sync::Arc;

use anyhow::Result;

use crate::context::Context;
use crate::definitions::harm::OnPermissionChange;
use crate::engine::{Plan, Step};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::generated_passwords::{GeneratedPasswords, PasswordOrigin};
use crate::live::credentials::secret_readers::{SecretKey, WITH_PASSWORD};
use crate::live::journal::history;
use crate::live::observe::permissions::RENEWAL_PERMISSIONS;
use crate::live::refusals::require_ready_pod;
use crate::operations::credentials::bindings::Bindings;
use crate::operations::credentials::bindings::content::Content;
use crate::operations::credentials::retire_secrets::retire;
use crate::operations::credentials::{applications, read_to_rotate, user_passwords};
use crate::operations::deploy::steps::users as user_steps;
use crate::profile::Release;
use crate::rabbitmq::users::{self, ApplicationUser, PasswordSource, Passwords};
use crate::system::secret::{Secret, SecretKind};
use crate::text::mqctl;

pub(super) fn run(context: &Context, release: &Release, name: &str) -> Result<ExitCode> {
    let Release { profile, target, .. } = release;
    let user = users::find(&profile.users, name)?;
    require_generated(release, user)?;

    context.require_tools()?;
    let state = read_to_rotate(context, release, &RENEWAL_PERMISSIONS)?;
    let release = &state.release().clone();
    // Look the user up again, because a rehearsal drops its binding.
    let user = users::find(&release.profile.users, name)?;
    let pod = require_ready_pod(profile, &state)?;

    // Choose the new password.
    let mut generated = GeneratedPasswords::resolve(profile, &state)?;
    if !generated.unstored.is_empty() {
        return Err(not_applied(release).into());
    }
    let old = generated.get(name).ok_or_else(|| not_applied(release))?;
    let new = Secret::generate()?;
    generated.set(name, &new, PasswordOrigin::Generated);

    // Plan the binding and broker updates, making sure that only the password changes.
    let bindings = Bindings { tools: &context.tools, release, state: &state };
    let write_binding = write_binding(&bindings, user, &new)?;

    let by_user = [(name.to_owned(), new)].into();
    let passwords = Arc::new(Passwords { target: target.clone(), by_user });
    let report = users::query(slice::from_ref(user), &passwords)
        .ask(&context.tools, target, &pod.name)?
        .map_err(|reason| Failure::before_changes(ErrorKind::Failed, reason))?;
    if !user_steps::has_desired_access(user, &report, target) {
        return Err(not_applied(release).into());
    }

    let retired = [(SecretKind::Password, old.fingerprint())];
    let mut steps = Vec::from_iter(retire(release, &state, &retired));
    steps.extend(user_passwords::store(release, &state, &generated));
    let (users, administrator) = (slice::from_ref(user), &release.profile.credentials.username);

    // The permissions already match, so the broker's version doesn't matter.
    let broker = OnPermissionChange::Unknown;
    let write = user_steps::write_changed(users, &passwords, administrator, Some(&report), broker)?;
    steps.extend(write);
    steps.extend(write_binding);

    let mut plan = Plan {
        summary: format!("Change {}; connections stay open", history::password_for(name)),
        next_steps: vec![
            format!("`{name}` has a new password. Its applications will need it to reconnect.")
                .into(),
        ],
        ..Plan::new("credentials rotate", release, &state, steps)
    };

    applications::announce(context, &state, name, &SecretKey::of_user(release, user), &mut plan)?;
    context.run_plan(&plan)
}

fn write_binding(
    bindings: &Bindings<'_>,
    user: &ApplicationUser,
    password: &Secret,
) -> Result<Option<Step>> {
    let Some(binding) = &user.binding else { return Ok(None) };
    let secret = bindings.fetch(binding)?;
    let content = Content::new(bindings.release, user, password);

    let keys = bindings.changed_keys(&secret, &content);
    if keys != WITH_PASSWORD.into() {
        return Err(not_applied(bindings.release).into());
    }
    bindings.write(&secret, content, &keys).map(Some)
}

fn require_generated(release: &Release, user: &ApplicationUser) -> Result<(), Failure> {
    let PasswordSource::Secret { name, .. } = &user.password else { return Ok(()) };

    let message = format!("the password for `{}` comes from your Secret `{name}`", user.name);
    let hint = mqctl!["upgrade", release.profile.name].comment("after you update that Secret");
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint))
}

fn not_applied(release: &Release) -> Failure {
    let message = "`users` has changes that haven't been applied to the cluster";
    let hint = mqctl!["upgrade", release.profile.name].comment("then rotate again");
    Failure::before_changes(ErrorKind::Mismatch, message).hint(hint)
}
