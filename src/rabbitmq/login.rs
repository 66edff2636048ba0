//! Reads and changes the credentials in a broker.

use serde::Deserialize;
use serde_json::json;
use zeroize::Zeroizing;

use super::BrokerStatus;
use super::broker::{self, Call, Function};
use crate::kube::target::Target;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::{Secret, SecretKind, SecretStore};

const INTERNAL: &str = "rabbit_auth_backend_internal";

impl BrokerStatus {
    /// Returns the authentication backends if the internal one is not among them, so that no login
    /// can be tested.
    pub fn external_login(&self) -> Option<String> {
        let backends = self.auth_backends.as_ref()?;
        if backends.is_empty() || backends.iter().any(|backend| backend == INTERNAL) {
            return None;
        }
        Some(backends.join(", "))
    }
}

/// Explains to people why no login was tested.
pub fn not_tested(backends: &str) -> String {
    format!("no login was tested: the brokers use other authentication backends ({backends})")
}

/// Reads the Erlang cookie and the password from one broker. The output may only be passed to
/// `from_broker_output`.
pub fn read_secrets(target: &Target, pod: &str) -> CommandSpec {
    Function::DiscloseCredentials.without_input().on(target, pod)
}

/// Gives the user the next password of a rotation.
pub fn change_password(username: &str) -> Call {
    let call = Function::ChangePassword.with(json!({"username": username}));
    call.hiding("password", StdinPart::JsonSecret(SecretKind::NextPassword))
}

/// Returns the secrets in the output of [`read_secrets`]. The output is never quoted.
pub(crate) fn from_broker_output(reply: &CommandOutput) -> Option<SecretStore> {
    #[derive(Deserialize)]
    struct Base64 {
        cookie: Option<String>,
        password: Option<String>,
    }

    let Base64 { cookie, password } = broker::read(reply).ok()?;
    let mut secrets = SecretStore::default();
    for (kind, text) in [(SecretKind::ErlangCookie, cookie), (SecretKind::Password, password)] {
        if let Some(secret) = text.and_then(|text| Secret::from_base64(&Zeroizing::new(text))) {
            secrets.insert(kind, secret);
        }
    }
    Some(secrets)
}
