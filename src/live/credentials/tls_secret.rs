//! Reads and checks the public parts of a TLS Secret.

use crate::kube::objects::SecretObject;
use crate::profile::Profile;
use crate::system::certificate::Certificate;
use crate::system::timestamp::Timestamp;
use crate::text::{Command, mqctl};

#[derive(Debug)]
pub struct TlsSecret {
    pub(crate) name: String,
    /// The certificates in `tls.crt`, leaf first. Empty if they can't be parsed.
    pub(crate) chain: Vec<Certificate>,
    /// The certificates in `ca.crt`.
    pub(crate) authorities: Vec<Certificate>,
    /// The contents of `ca.crt`, for clients. `None` if it also contains a private key.
    pub(crate) authorities_pem: Option<String>,
    has_key: bool,
}

/// Why clients reject a certificate, or soon will.
pub(crate) struct CertificateProblem {
    pub(crate) message: String,
    pub(crate) evidence: String,
    pub(crate) fix: Renewal,
    pub(crate) affects_all_clients: bool,
}

/// How to get a working certificate.
pub(crate) enum Renewal {
    Rotate(Command),
    Manual(String),
}

impl TlsSecret {
    pub(crate) fn from_secret(secret: &SecretObject) -> Self {
        let certificates_in = |key| {
            let pem = secret.decode(key)?;
            Certificate::parse_pem(pem.reveal())
        };
        Self {
            name: secret.metadata.name.clone(),
            chain: certificates_in("tls.crt").unwrap_or_default(),
            authorities: certificates_in("ca.crt").unwrap_or_default(),
            authorities_pem: secret
                .decode("ca.crt")
                .filter(|pem| !pem.reveal().contains("PRIVATE KEY"))
                .map(|pem| format!("{}\n", pem.reveal())),
            has_key: secret.data.get("tls.key").is_some_and(|key| !key.is_empty()),
        }
    }

    /// Why brokers can't start or connect to each other with this Secret, phrased to follow its
    /// name.
    pub(crate) fn defect(&self, profile: &Profile, now: Timestamp) -> Option<String> {
        let Some(own) = self.chain.first() else {
            return Some("has no certificate in `tls.crt`".to_owned());
        };
        if !self.has_key {
            return Some("has no `tls.key`".to_owned());
        }
        if !profile.has_tls_between_nodes() {
            return None;
        }

        let reaches_authority =
            self.chain.iter().any(|certificate| has_issuer(certificate, &self.authorities));
        let missing = if !self.authorities.iter().any(Certificate::is_self_signed) {
            "the root certificate in `ca.crt`"
        } else if own.is_self_signed() || !reaches_authority {
            "a chain from the certificate to a separate CA in `ca.crt`"
        } else if !own.names.contains(&profile.service_host()) {
            &format!("the name {} in its certificate", profile.service_host())
        } else if !own.allows_client_auth {
            "the `client auth` usage in its certificate"
        } else if own.not_after < now {
            "an unexpired certificate"
        } else {
            return None;
        };
        Some(format!("is missing {missing}, which `tls.betweenNodes` requires"))
    }

    pub(crate) fn problems(&self, profile: &Profile, now: Timestamp) -> Vec<CertificateProblem> {
        [self.expiry(profile, now), self.wrong_name(profile), self.missing_chain()]
            .into_iter()
            .flatten()
            .collect()
    }

    /// How to get a new certificate.
    pub(crate) fn renewal(&self, profile: &Profile) -> Renewal {
        if profile.certificate.is_generated {
            return Renewal::Rotate(mqctl!["credentials", "rotate", profile.name, "--certificate"]);
        }
        Renewal::Manual(format!(
            "put a new certificate in Secret `{}`; no restart is needed",
            self.name
        ))
    }

    /// Checks the brokers' certificate and its issuers. `ca.crt` may also contain old and unrelated
    /// certificates.
    fn expiry(&self, profile: &Profile, now: Timestamp) -> Option<CertificateProblem> {
        let last = self.chain.last()?;
        let root = self
            .authorities
            .iter()
            .filter(|authority| last.is_issued_by(authority))
            .max_by_key(|authority| authority.not_after);
        let due = self
            .chain
            .iter()
            .chain(root)
            .filter(|certificate| certificate.needs_renewal(now))
            .min_by_key(|certificate| certificate.not_after)?;

        let (subject, fix) = if due.fingerprint == self.chain[0].fingerprint {
            ("the certificate", self.renewal(profile))
        } else {
            (
                "an issuer of the certificate",
                Renewal::Manual("replace the issuer, then the certificate".into()),
            )
        };
        let has_expired = due.not_after < now;
        let expires = if has_expired { "has expired" } else { "expires soon" };

        Some(CertificateProblem {
            message: format!("{subject} in Secret `{}` {expires}", self.name),
            evidence: format!("valid until {}", due.not_after),
            fix,
            affects_all_clients: has_expired,
        })
    }

    /// Checks `tls.names`, or the Service hostname if that list is empty. A public CA can't issue a
    /// certificate for the latter.
    fn wrong_name(&self, profile: &Profile) -> Option<CertificateProblem> {
        let own = self.chain.first()?;
        let service = profile.service_host();
        let is_for_service =
            own.is_for(&service) || own.is_for(&format!("{service}.{}", profile.cluster_domain()));
        let missing = match &profile.certificate.names[..] {
            [] if !is_for_service => &service,
            names => names.iter().find(|name| !own.is_for(name))?,
        };

        let names = if own.names.is_empty() { "none".to_owned() } else { own.names.join(", ") };
        Some(CertificateProblem {
            message: format!(
                "the certificate in Secret `{}` does not match the name {missing}",
                self.name
            ),
            evidence: format!("subject alternative names: {names}"),
            fix: if profile.certificate.is_generated {
                self.renewal(profile)
            } else {
                Renewal::Manual(
                    "add the name to the certificate, or list the names that clients use in \
                     `tls.names`"
                        .into(),
                )
            },
            affects_all_clients: false,
        })
    }

    fn missing_chain(&self) -> Option<CertificateProblem> {
        let own = self.chain.first()?;
        if has_issuer(own, &self.chain) || has_issuer(own, &self.authorities) {
            return None;
        }

        let fix = "append the intermediate certificates to tls.crt; if the root is the issuer, \
                   add it as ca.crt";
        Some(CertificateProblem {
            message: format!("the certificate in Secret `{}` has no chain", self.name),
            evidence: "neither tls.crt nor ca.crt contains its issuer".to_owned(),
            fix: Renewal::Manual(fix.into()),
            affects_all_clients: false,
        })
    }
}

fn has_issuer(certificate: &Certificate, candidates: &[Certificate]) -> bool {
    candidates.iter().any(|candidate| certificate.is_issued_by(candidate))
}
