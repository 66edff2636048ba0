//! Stores, adopts and rotates a release's Erlang cookie, passwords and certificate.

use anyhow::Result;

use crate::context::Context;
use crate::engine::lease;
use crate::kube::objects::Permission;
use crate::live::Live;
use crate::live::observe::{StateQuery, require_can_rotate};
use crate::profile::Release;

pub mod adopt;
pub(crate) mod applications;
pub(crate) mod bindings;
pub mod certificate;
pub mod copies;
pub(crate) mod credentials_secret;
pub(crate) mod retire_secrets;
pub mod rotate;
pub(crate) mod store;
pub(crate) mod user_passwords;

/// Reads the release before its credentials change, and checks that this is possible.
pub(crate) fn read_to_rotate(
    context: &Context,
    release: &Release,
    permissions: &[Permission],
) -> Result<Live> {
    let query = StateQuery::new(release, permissions).counting_members();
    let state = lease::observe_when_free(context, &query)?;
    require_can_rotate(&state, &release.target)?;
    Ok(state)
}
