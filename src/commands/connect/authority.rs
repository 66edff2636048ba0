//! Gives local clients the CA certificate they need to verify the brokers.

use std::path::PathBuf;

use anyhow::Result;

use crate::context::Context;
use crate::live::credentials::for_clients;
use crate::live::state::BrokerPod;
use crate::profile::Release;
use crate::system::atomic_file::{self, Readers};
use crate::system::digest;

/// Saves `ca.crt` in mqctl's cache and returns its path, or `None` if the pod has no readable
/// Secret containing both a certificate and its CA.
pub(super) fn save(
    context: &Context,
    release: &Release,
    pod: &BrokerPod,
) -> Result<Option<PathBuf>> {
    let Some(pem) = for_clients::fetch_authority(context, release, Some(pod))? else {
        return Ok(None);
    };

    let name = digest::sha256_prefix([pem.as_bytes()], 12);
    let file = context.cache()?.join(format!("authorities/{name}.crt"));
    if !context.globals.dry_run {
        atomic_file::write(&file, &pem, Readers::OwnerOnly)?;
    }
    Ok(Some(file))
}
