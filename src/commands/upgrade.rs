//! `mqctl upgrade NAME [--to VERSION]`

use anyhow::Result;

use super::install::{self, PreparedPlan};
use super::profile::edit;
use crate::chart::lookup::LookupPolicy;
use crate::cli::upgrade::Upgrade;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::{Operation, OptIns};
use crate::plan::upgrade_path;
use crate::profile::{self, Profile};

pub(crate) fn run(args: &Upgrade, context: &Context) -> Result<ExitCode> {
    let verb = Operation::Upgrade { enable_feature_flags: args.enable_feature_flags };
    let opt_ins = OptIns {
        operator_manifest: None,
        replaces_release: false,
        repair_record: context.allows(args.repair_record),
        recreate: context.allows(args.recreate_statefulset),
        adopt: context.allows(args.adopt_objects),
        feature_flags: context.allows(args.enable_feature_flags || args.to.is_some()),
        scale: false,
        prune: args.prune,
        without_chart: false,
        via: &args.via,
    };
    install::carry_out(context, || match &args.to {
        Some(to) => prepare_version(args.name.as_deref(), to, verb, opt_ins, context),
        None => install::prepare(args.name.as_deref(), Some(verb), opt_ins, context),
    })
}

/// Plans the upgrade as if the profile had this version, and adds the step that writes it there.
fn prepare_version(
    name: Option<&str>,
    to: &str,
    verb: Operation,
    opt_ins: OptIns<'_>,
    context: &Context,
) -> Result<PreparedPlan> {
    let mut release = context.load_with_policy(name, LookupPolicy::Always)?;
    context.require_tools()?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;
    let tag = upgrade_path::target_tag(&release.profile, &state, to)?;
    let text = set_tag(context, &mut release.profile, &tag)?;
    let local = install::read_local_credentials(context, &release.profile)?;
    let mut prepared = install::prepare_for(context, &release, local, Some(verb), opt_ins)?;
    if let Some(text) = text.filter(|_| !prepared.is_prerequisite) {
        upgrade_path::write_profile_first(&mut prepared.plan, &release.profile, text);
    }
    Ok(prepared)
}

/// Sets the image tag in memory, and returns the new text of the profile's file if the tag changes.
fn set_tag(context: &Context, profile: &mut Profile, tag: &str) -> Result<Option<String>> {
    if profile.image.tag == tag {
        return Ok(None);
    }
    let Some((edited, text)) = edit::preview(context, profile, |old| profile::edit::with_tag(old, tag))? else {
        let text = format!("mqctl cannot write the image tag `{tag}` to `{}`", profile.path.display());
        let hint = format!("{}   # in the profile; then the same command again", profile.line_for_tag(tag));
        return Err(Failure::before_changes(ExitCode::InvalidProfile, text).hint(hint).into());
    };
    (profile.image, profile.has_version, profile.warnings) = (edited.image, edited.has_version, edited.warnings);
    Ok(Some(text))
}
