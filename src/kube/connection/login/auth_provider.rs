//! Gets the token of a kubeconfig user with an `auth-provider`, which is usually OIDC.
//!
//! A refresh token often works only once, so a single kubectl process does the refreshing. It saves
//! the new tokens in the user's own kubeconfig, as it would without mqctl.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Map;

use super::credential::Credential;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubeconfig::{Kubeconfig, Login};
use crate::kube::kubectl::{command, stderr};
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandRunner};

/// How many seconds before its expiry a token is renewed. kubectl won't do it until the last ten.
const RENEWAL_MARGIN: i64 = 8;

pub(in crate::kube::connection) struct AuthProvider {
    target: Target,
    /// The API server that this run uses.
    server: String,
}

impl AuthProvider {
    pub(super) fn of(kubeconfig: &Kubeconfig, target: &Target) -> Option<Self> {
        let context = target.context_name();
        kubeconfig.user_with_auth_provider(context)?;
        Some(Self { target: target.clone(), server: kubeconfig.server(context).to_owned() })
    }

    pub(super) fn log_in(&self, runner: &CommandRunner) -> Result<Credential, Failure> {
        // Another program may have refreshed the token since this run began.
        let old = match self.saved(runner)? {
            Some(valid) if valid.expiry.is_some() => return Ok(valid),
            other => other.map(|credential| credential.json),
        };

        // Any request makes kubectl refresh the token first, even one that then fails.
        let request = command::call_without_namespace(&self.target, &["get", "--raw", "/version"]);
        let reply = runner.off_the_record().run(&request).map_err(Failure::from_error)?;

        match self.saved(runner)? {
            Some(new) if reply.success() || Some(&new.json) != old.as_ref() => Ok(new),
            _ if runner.is_interrupted() => {
                Err(Failure::new(ErrorKind::Interrupted, "interrupted"))
            }
            _ => Err(Credential::unavailable(&reason(&reply))),
        }
    }

    /// The credential that is in the user's kubeconfig right now.
    fn saved(&self, runner: &CommandRunner) -> Result<Option<Credential>, Failure> {
        let context = self.target.context_name();
        let kubeconfig = Kubeconfig::read_context(runner, &self.target)?;
        if kubeconfig.server(context) != self.server {
            return Err(Credential::unavailable("the kube context now points to another cluster"));
        }
        Ok(kubeconfig.user_with_auth_provider(context).as_ref().and_then(credential_of))
    }
}

/// If a provider has been removed from kubectl, the last line is only a link.
fn reason(reply: &CommandOutput) -> String {
    let headline = reply.stderr.lines().find_map(|line| line.strip_prefix("error: "));
    headline.map_or_else(|| stderr::last_error_line(reply), str::to_owned)
}

fn credential_of(user: &Login) -> Option<Credential> {
    let token = user.provider_token()?;
    let mut status = Map::from_iter([("token".to_owned(), token.into())]);

    // A gateway may want a client certificate too. Leaving it in the children's kubeconfig would
    // stop them from asking mqctl for the token.
    for (data, key) in [
        (&user.client_certificate_data, "clientCertificateData"),
        (&user.client_key_data, "clientKeyData"),
    ] {
        if let Some(data) = data {
            let pem = STANDARD.decode(data).ok()?;
            status.insert(key.to_owned(), String::from_utf8_lossy(&pem).into());
        }
    }
    Some(Credential::new(status, renewal_time(token)))
}

/// Returns `None` unless the token is a JWT with an expiry.
fn renewal_time(token: &str) -> Option<Timestamp> {
    #[derive(Deserialize)]
    struct Claims {
        exp: i64,
    }

    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let expiry = serde_json::from_slice::<Claims>(&claims).ok()?.exp;
    Timestamp::from_second(expiry.saturating_sub(RENEWAL_MARGIN)).ok()
}
