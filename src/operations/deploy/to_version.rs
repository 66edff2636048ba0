//! Plans `upgrade --to`, which also writes the new version into the profile.

use anyhow::Result;

use super::prepare::{self, PreparedPlan};
use super::request::{Mode, OptIns};
use super::{direct_way, local_credentials, upgrade_path};
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::live::observe::StateQuery;
use crate::operations::profile_file::edit;
use crate::profile::{self, Profile};
use crate::text::{Text, text};

/// Plans the upgrade as if the profile had this version, and adds the step that writes it there.
pub(crate) fn prepare(
    name: Option<&str>,
    version: &str,
    mode: Mode,
    opt_ins: OptIns<'_>,
    context: &Context,
) -> Result<PreparedPlan> {
    let release = context.load_with_policy(name, LookupPolicy::Always)?;
    context.require_tools()?;

    let state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;
    let mut release = state.with_installed_version(&release);
    upgrade_path::requested_series(version)?;
    let tag =
        upgrade_path::target_tag(&release.profile, &state, version).map_err(|mut failure| {
            let running = state.volume_image().unwrap_or_default();
            let offer = direct_way::offer(context, &release, &state, running, Some(version));
            failure.hints.extend(offer.map(|offer| text!["or, ", offer]));
            failure
        })?;
    let edit = set_tag(context, &mut release.profile, &tag)?;

    let local = local_credentials::read(context, &release.profile)?;
    let mut prepared = prepare::prepare_for(context, &release, local, mode, opt_ins)?;

    // Only ask for a manual edit once the upgrade is known to be possible.
    let profile_text = edit.transpose()?;
    if !prepared.is_prerequisite
        && let Some(text) = profile_text
    {
        upgrade_path::write_profile_first(&mut prepared.plan, &release.profile, text);
    }
    Ok(prepared)
}

/// Sets the image tag in memory, and returns the profile's new contents if the tag changed.
fn set_tag(
    context: &Context,
    profile: &mut Profile,
    tag: &str,
) -> Result<Option<Result<String, Failure>>> {
    if profile.image.tag == tag {
        return Ok(None);
    }

    let merged = &profile.text.0;
    let preview = edit::preview(context, profile, |old| profile::edit::with_tag(old, merged, tag))?;
    let Some((edited, text)) = preview else {
        let path = profile.path.display();
        let message = format!("cannot write the image tag `{tag}` to `{path}`");
        let hint =
            Text::setting(profile.line_for_tag(tag)).comment("in the profile; then try again");
        let failure = Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint);
        tag.clone_into(&mut profile.image.tag);
        return Ok(Some(Err(failure)));
    };

    profile.text = edited.text;
    profile.image = edited.image;
    profile.has_version = edited.has_version;
    profile.warnings = edited.warnings;
    Ok(Some(Ok(text)))
}
