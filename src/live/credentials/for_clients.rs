//! Looks up what a client needs: an application's password and the CA certificate.

use anyhow::Result;

use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::SecretObject;
use crate::live::credentials::tls_secret::TlsSecret;
use crate::live::state::{BrokerPod, ClusterState};
use crate::profile::{Release, parse, record};
use crate::rabbitmq::users::{self, ApplicationUser, PasswordSource};
use crate::system::secret::Secret;
use crate::text::mqctl;

/// Finds a `users` entry. Without a local profile, uses the copy stored in the cluster.
pub(crate) fn find_user(
    release: &Release,
    state: &ClusterState,
    name: &str,
) -> Result<ApplicationUser> {
    let listed = if release.profile.discovered.is_some() {
        let recorded = state.secret_annotations.profile.as_deref().and_then(record::decode);
        parse::read_users(&recorded.unwrap_or_default())
    } else {
        release.profile.users.clone()
    };
    Ok(users::find(&listed, name)?.clone())
}

pub(crate) fn fetch_password(
    context: &Context,
    release: &Release,
    user: &ApplicationUser,
) -> Result<Secret> {
    let (name, key) = match &user.password {
        PasswordSource::Secret { name, key } => (name, key),
        PasswordSource::Generated => (&release.names.user_passwords, &user.name),
    };
    let secret = context.tools.api(&release.target).get::<SecretObject>(name).require()?;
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

/// Returns `ca.crt` from the readable Secrets that have both a certificate and its CA. Unless the
/// profile names one, those are the Secrets that the pod uses.
pub(crate) fn fetch_authority(
    context: &Context,
    release: &Release,
    pod: Option<&BrokerPod>,
) -> Result<Option<String>> {
    let mut names = pod.map(|pod| pod.object.spec.secret_names()).unwrap_or_default();
    if let Some(name) = release.profile.tls_secret() {
        names = [name].into();
    }

    let secrets = context.tools.api(&release.target).get_all::<SecretObject>(names).permitted()?;
    let pem: String = secrets
        .iter()
        .map(TlsSecret::from_secret)
        .filter(|secret| !secret.chain.is_empty())
        .filter_map(|secret| secret.authorities_pem)
        .collect();
    Ok((!pem.is_empty()).then_some(pem))
}
