//! The result of a login, in the form that Helm and kubectl expect from a credential plugin.

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use crate::error::{ErrorKind, Failure};
use crate::system::clock::{self, Stopwatch};

/// Helm 3.13 and kubectl 1.22 both understand this version.
pub(super) const API_VERSION: &str = "client.authentication.k8s.io/v1";

pub(super) struct Credential {
    /// An `ExecCredential`, with a token, a client certificate or both.
    pub(super) json: Zeroizing<String>,
    pub(super) expiry: Option<Timestamp>,
    pub(super) age: Stopwatch,
}

impl Credential {
    pub(super) fn new(mut status: Map<String, Value>, expiry: Option<Timestamp>) -> Self {
        // If this machine's clock is ahead, every credential looks expired, and each call would log
        // in again. In that case, use it until the API server rejects it.
        let expiry = expiry.filter(|expiry| *expiry > clock::now());
        if let Some(expiry) = expiry {
            status.insert("expirationTimestamp".to_owned(), expiry.to_string().into());
        }

        let json = json!({"apiVersion": API_VERSION, "kind": "ExecCredential", "status": status});
        Self { json: json.to_string().into(), expiry, age: Stopwatch::start() }
    }

    pub(super) fn unavailable(reason: &str) -> Failure {
        Failure::new(ErrorKind::PermissionDenied, format!("could not log in: {reason}"))
            .hint("log in to the cluster, then run the same command again")
    }
}
