//! The certificate in `mqctl credentials show` and `mqctl credentials rotate`.

use anyhow::Result;
use serde_json::{Value, json};

use super::adopt::read_to_rotate;
use crate::cluster::ClusterState;
use crate::cluster::permissions::CERTIFICATE_PERMISSIONS;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::plan::{Plan, certificate};
use crate::profile::Release;
use crate::terminal::output;
use crate::tools::certificate::Certificate;

pub(super) fn renew(context: &Context, release: &Release) -> Result<ExitCode> {
    context.require_tools()?;
    let state = read_to_rotate(context, release, &CERTIFICATE_PERMISSIONS)?;
    let timeout = context.timeout_or(release.profile.timeouts.boot);
    let plan = Plan { timeout, ..certificate::renew(release, &state)? };
    context.run_plan(&plan, &mut state.secret.unwrap_or_default())
}

/// The brokers' certificate and its authority.
pub(super) struct Certificates<'a> {
    secret: &'a str,
    own: Option<Certificate>,
    authority: Option<Certificate>,
}

impl<'a> Certificates<'a> {
    /// Returns `None` if the profile has no `tls`.
    pub(super) fn from_state(release: &'a Release, state: &ClusterState) -> Option<Self> {
        let name = release.profile.tls_secret()?;
        let secret = state.tls_secret(name);
        let with_authority = secret.or_else(|| state.tls_secret(&release.profile.authority_secret()));
        Some(Self {
            secret: name,
            own: secret.and_then(|secret| secret.chain.first().cloned()),
            authority: with_authority.and_then(|secret| secret.authorities.first().cloned()),
        })
    }

    pub(super) fn to_text(&self) -> String {
        let mut rows = vec![vec![format!("Secret {}", self.secret), "SHA-256".to_owned(), "valid until".to_owned()]];
        for (title, certificate) in [("certificate", &self.own), ("certificate authority", &self.authority)] {
            rows.push(match certificate {
                Some(one) => vec![title.to_owned(), one.fingerprint[..12].to_owned(), one.not_after.to_string()],
                None => [title, "-", "-"].map(str::to_owned).to_vec(),
            });
        }
        let mut lines = output::table(&rows);
        lines.extend(self.own.as_ref().map(|own| format!("names: {}", own.names.join(", "))));
        lines.join("\n")
    }

    pub(super) fn to_json(&self) -> Value {
        let describe = |one: &Certificate| json!({"fingerprint": format!("sha256:{}", one.fingerprint), "notAfter": one.not_after, "names": one.names});
        let (own, authority) = (self.own.as_ref().map(describe), self.authority.as_ref().map(describe));
        json!({"secret": self.secret, "certificate": own, "authority": authority})
    }
}
