//! Certificate handling for `mqctl credentials show` and `mqctl credentials rotate`.

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use super::bindings::Bindings;
use super::read_to_rotate;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::observe::permissions::RENEWAL_PERMISSIONS;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::certificate::Certificate;
use crate::ui::page::{Page, Table};

pub(crate) use tasks::throwaway;

pub mod planner;
mod tasks;

pub(crate) fn renew(context: &Context, release: &Release) -> Result<ExitCode> {
    context.require_tools()?;
    let state = read_to_rotate(context, release, &RENEWAL_PERMISSIONS)?;
    let release = &state.release().clone();

    let mut plan = planner::renew(release, &state)?;

    // A binding must not keep an expired certificate from being renewed with the same authority.
    let is_new = changes_authority(release, &state);
    let bindings = Bindings { tools: &context.tools, release, state: &state };
    match bindings.update_authority(is_new) {
        Ok(steps) => plan.steps.extend(steps),
        Err(error) if is_new => return Err(error),
        Err(error) => plan.warnings.push(format!("the bindings won't be updated: {error}").into()),
    }
    context.run_plan(plan.with_secrets(&mut state.into_state().secret.unwrap_or_default()))
}

/// Whether the next certificate may come from a different CA than the current one.
fn changes_authority(release: &Release, state: &ClusterState) -> bool {
    let profile = &release.profile;
    let present = profile.tls_secret().and_then(|name| state.tls_secret(name)?.authorities.first());
    let next =
        state.tls_secret(&profile.authority_secret()).and_then(|secret| secret.chain.first());
    present.zip(next).is_none_or(|(present, next)| present.fingerprint != next.fingerprint)
}

/// The brokers' certificate and the CA that signed it.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Certificates<'a> {
    secret: &'a str,
    #[serde(rename = "certificate")]
    own: Option<Certificate>,
    authority: Option<Certificate>,
}

impl<'a> Certificates<'a> {
    /// Returns `None` if the profile has no `tls`.
    pub(crate) fn from_state(release: &'a Release, state: &ClusterState) -> Option<Self> {
        let name = release.profile.tls_secret()?;
        let secret = state.tls_secret(name);
        let with_authority =
            secret.or_else(|| state.tls_secret(&release.profile.authority_secret()));

        Some(Self {
            secret: name,
            own: secret.and_then(|secret| secret.chain.first().cloned()),
            authority: with_authority.and_then(|secret| secret.authorities.first().cloned()),
        })
    }

    pub(crate) fn page(&self) -> Page {
        let mut page = Page::from(Table::new([
            [format!("Secret {}", self.secret), "SHA-256".to_owned(), "valid until".to_owned()],
            row("certificate", self.own.as_ref()),
            row("certificate authority", self.authority.as_ref()),
        ]));
        if let Some(own) = &self.own {
            page.fact("names: ", own.names.join(", "));
        }
        page
    }
}

fn row(title: &str, certificate: Option<&Certificate>) -> [String; 3] {
    let Some(certificate) = certificate else { return [title, "-", "-"].map(str::to_owned) };
    [title.to_owned(), certificate.fingerprint[..12].to_owned(), certificate.not_after.to_string()]
}
