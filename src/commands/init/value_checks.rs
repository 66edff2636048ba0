//! Checks the chart values that `init` is about to save. Risks are left to the plan.

use anyhow::Result;

use super::{InitArgs, wrapped_values};
use crate::context::Context;
use crate::diagnosis::forecast::dead_values::{self, DeadValue};
use crate::error::{ErrorKind, Failure};
use crate::helm::value_flags::GivenValues;
use crate::live::preview::profile_objects::{ObjectSource, render_objects};
use crate::live::state::ClusterState;
use crate::profile::{Release, unexpanded};
use crate::system::secret::SecretStore;
use crate::system::yaml;
use crate::text::Text;

/// Returns warnings about values that do nothing or that nothing expands.
///
/// # Errors
/// A whole file does nothing.
pub(super) fn check_effect(
    args: &InitArgs,
    context: &Context,
    release: &Release,
    secrets: &SecretStore,
    given: &GivenValues,
) -> Result<Vec<Text>> {
    let profile = &release.profile;
    let mut warnings = unexpanded::in_secret_values(profile, &secrets.values);

    let all_dead = dead_values::find(&context.tools, profile, secrets);
    wrapped_values::require_effect(args, release, given, &all_dead)?;

    // Point to the user's own file if there is one, since they haven't seen the profile yet.
    for dead in all_dead {
        let DeadValue { path, message } = &dead;
        match given.describe(&yaml::dotted(path)) {
            Some(input) => warnings.push(format!("{input} {message}")),
            None => warnings.extend(dead_values::warnings(profile, &[dead])),
        }
    }
    Ok(warnings.into_iter().map(Text::from).collect())
}

/// # Errors
/// The chart rejects the profile.
pub(super) fn require_accepted(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<()> {
    // A chart may choke on a reference that stands in for a secret.
    if release.profile.referred_secrets().is_empty()
        && let ObjectSource::Refused(reason) = render_objects(context, release, state)?
    {
        let message = format!("the chart rejects these settings\n  {reason}");
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).into());
    }
    Ok(())
}
