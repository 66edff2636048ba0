//! Reads and changes the credentials in a broker.

use serde::Deserialize;
use serde_json::json;
use zeroize::Zeroizing;

use super::BrokerStatus;
use super::broker::{Call, Function};
use crate::system::process::StdinPart;
use crate::system::secret::{Secret, SecretKind, SecretStore};

const INTERNAL: &str = "rabbit_auth_backend_internal";

impl BrokerStatus {
    /// Whether the broker accepted the password, and a login takes nothing else.
    pub(crate) fn proves_login(&self) -> bool {
        self.login == Some(true)
            && self.restricts_login != Some(true)
            && self.external_login().is_none()
    }

    /// Whether the broker said that the user doesn't exist, so no password would do.
    pub(crate) fn lacks_user(&self) -> bool {
        self.accounts.as_ref().is_some_and(|accounts| !accounts.declared.exists)
    }

    /// Returns the authentication backends if they don't include the internal one, in which case
    /// logins can't be tested.
    pub fn external_login(&self) -> Option<String> {
        let backends = self.auth_backends.as_ref()?;
        if backends.is_empty() || backends.iter().any(|backend| backend == INTERNAL) {
            return None;
        }
        Some(backends.join(", "))
    }
}

/// Explains why the login wasn't tested.
pub fn not_tested(backends: &str) -> String {
    format!("the login was not tested: the brokers use external authentication ({backends})")
}

/// The secrets that a broker is using, in base64.
#[derive(Deserialize)]
pub(crate) struct DisclosedSecrets {
    cookie: Option<String>,
    password: Option<String>,
}

impl DisclosedSecrets {
    pub(crate) fn decode(self) -> SecretStore {
        let mut secrets = SecretStore::default();
        for (kind, text) in
            [(SecretKind::ErlangCookie, self.cookie), (SecretKind::Password, self.password)]
        {
            if let Some(secret) = text.and_then(|text| Secret::from_base64(&Zeroizing::new(text))) {
                secrets.insert(kind, secret);
            }
        }
        secrets
    }
}

/// Reads the Erlang cookie and password from one broker. Never print this call's error, because a
/// parse error can quote them.
pub(crate) fn disclose_secrets() -> Call<DisclosedSecrets> {
    Function::DiscloseCredentials.without_input()
}

/// Sets the user's password to the given secret.
pub(crate) fn change_password(username: &str, password: SecretKind) -> Call {
    let call = Function::ChangePassword.with(json!({"username": username}));
    call.hiding("password", StdinPart::JsonSecret(password))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn decodes_the_secrets_that_a_broker_discloses() {
        let output = reply(0, r#"mqctl {"cookie":"Y29va2ll","password":null}"#, "");
        let secrets = disclose_secrets().read(&output).unwrap().decode();
        assert_eq!(secrets.get(SecretKind::ErlangCookie).unwrap().reveal(), "cookie");
        assert!(secrets.get(SecretKind::Password).is_none());
    }
}
