//! Tells misread text that a release already has from text that would be new.

use serde_json::Value;

use super::rendered::files_among;
use super::state::ClusterState;
use crate::error::Failure;
use crate::profile::{Profile, record};
use crate::system::yaml;

/// `deployed` holds the objects of the current Helm revision, if they're known.
///
/// # Errors
/// The profile has such text, and it isn't in those objects or in the last applied profile.
pub(crate) fn refuse_new(
    profile: &Profile,
    state: &ClusterState,
    deployed: &[Value],
) -> Result<(), Failure> {
    if profile.misread.is_empty() {
        return Ok(());
    }

    let applied = state.secret_annotations.profile.as_deref().and_then(record::decode);
    let applied = applied.and_then(|text| yaml::parse_lenient(&text).ok()).unwrap_or_default();
    // Some charts keep rabbitmq.conf in a Secret.
    let files = files_among(deployed, ".conf");

    profile.require_clear_text(|text| {
        deployed.iter().chain([&applied]).any(|value| text.is_in_value(value))
            || files.iter().any(|file| text.is_in(file.reveal()))
    })
}
