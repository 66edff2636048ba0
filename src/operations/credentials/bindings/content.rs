//! The keys in a binding, following the Service Binding Specification for Kubernetes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::live::credentials::binding_secret::Data;
use crate::live::credentials::tls_secret::TlsSecret;
use crate::profile::Release;
use crate::rabbitmq::uri::percent_encode;
use crate::rabbitmq::users::ApplicationUser;
use crate::system::secret::Secret;

pub(super) const AUTHORITY: &str = "ca.crt";

#[derive(Debug)]
pub(crate) struct Content {
    /// Shown in the plan, so it leaves out the password.
    pub(super) description: String,
    entries: Vec<(&'static str, Option<Secret>)>,
    /// The Secret that holds the brokers' certificate. An earlier step may have yet to write it.
    pub(super) tls_secret: Option<String>,
}

impl Content {
    pub(crate) fn new(release: &Release, user: &ApplicationUser, password: &Secret) -> Self {
        let (protocol, host, port) = release.client_address();
        let scheme = protocol.scheme();
        let name = user.name.as_str();
        let address = format!("{host}:{port}/{}", *percent_encode(user.vhost()));
        let uri = format!("{scheme}://{name}:{}@{address}", *percent_encode(password.reveal()));

        let port = port.to_string();
        let entries = [
            ("type", "rabbitmq"),
            ("provider", "mqctl"),
            ("host", &host),
            ("port", &port),
            ("vhost", user.vhost()),
            ("username", name),
            ("password", password.reveal()),
            ("uri", &uri),
        ];
        Self {
            description: format!("{scheme}://{name}@{address}"),
            entries: entries.map(|(key, value)| (key, Secret::new(value))).into(),
            ..Self::only_authority(release)
        }
    }

    pub(super) fn only_authority(release: &Release) -> Self {
        Self {
            description: "the new certificate's CA".to_owned(),
            entries: Vec::new(),
            tls_secret: release.profile.tls_secret().map(str::to_owned),
        }
    }

    pub(super) fn data(&self, certificate: Option<&TlsSecret>) -> Data {
        let authority = certificate.and_then(|secret| secret.authorities_pem.as_ref());

        let mut data = Data::from([(AUTHORITY, authority.map(|pem| STANDARD.encode(pem)))]);
        for (key, value) in &self.entries {
            data.insert(key, value.as_ref().map(|value| value.to_base64().to_string()));
        }
        data
    }
}
