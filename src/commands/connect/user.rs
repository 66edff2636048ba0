//! Looks up the credentials for `--user`.

use anyhow::Result;

use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::SecretObject;
use crate::live::observe::fetch_object;
use crate::live::state::ClusterState;
use crate::profile::{Release, parse, record};
use crate::rabbitmq::users::{self, ApplicationUser, PasswordSource};
use crate::system::secret::Secret;
use crate::text::mqctl;

/// Finds a `users` entry. Without a local profile, uses the copy stored in the cluster.
pub(super) fn find(release: &Release, state: &ClusterState, name: &str) -> Result<ApplicationUser> {
    let listed = if release.profile.discovered.is_some() {
        let recorded = state.secret_annotations.profile.as_deref().and_then(record::decode);
        parse::read_users(&recorded.unwrap_or_default())
    } else {
        release.profile.users.clone()
    };
    Ok(users::find(&listed, name)?.clone())
}

pub(super) fn fetch_password(
    context: &Context,
    release: &Release,
    user: &ApplicationUser,
) -> Result<Secret> {
    let (name, key) = match &user.password {
        PasswordSource::Secret { name, key } => (name, key),
        PasswordSource::Generated => (&release.names.user_passwords, &user.name),
    };
    let secret: Option<SecretObject> =
        fetch_object(&context.tools, &release.target, format!("secret/{name}"))?;
    if let Some(password) = secret.and_then(|secret| secret.decode(key)) {
        return Ok(password);
    }

    let message = format!("could not find the password for `{}` in Secret `{name}`", user.name);
    let mut failure = Failure::new(ErrorKind::Mismatch, message);
    if user.is_generated() && release.profile.discovered.is_none() {
        failure = failure.hint(mqctl!["upgrade", release.profile.name]);
    }
    Err(failure.into())
}
