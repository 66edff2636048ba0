//! Tests an AMQP login over TLS. Runs in the broker, because this machine may have no route to the
//! pods.

use serde::Deserialize;
use serde_json::json;

use super::broker::{Call, Function};
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TlsLogin {
    /// The broker presented the certificate with this fingerprint.
    Accepted(String),
    /// This rabbitmq.conf setting rules out the test.
    Untested(String),
    Failed(String),
}

pub(crate) fn log_in(username: &str) -> Call<TlsLogin> {
    let call = Function::LogInOverTls.with(json!({"username": username}));
    call.hiding("password", StdinPart::JsonSecret(SecretKind::Password))
}
