//! `mqctl upgrade NAME [--to VERSION]`

use anyhow::Result;
use clap::Args;

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::context::globals::profile_as_file;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::live::observe::StateQuery;
use crate::operations::deploy::prepare::{self, PreparedPlan};
use crate::operations::deploy::release_change::{Operation, OptIns};
use crate::operations::deploy::upgrade_path;
use crate::operations::profile_file::edit;
use crate::profile::{self, Profile};
use crate::text::Text;

/// Apply a changed profile to a running release
///
/// Changes values, size or the RabbitMQ version. If pods restart, mqctl first saves the definitions
/// (users, queues and policies, but no messages). Kubernetes then restarts the brokers one by one,
/// and mqctl checks the cluster with a login.
///
/// Before any change, mqctl asks Helm, the API server and all brokers whether the upgrade can
/// succeed. It refuses downgrades. Volumes can grow, shrink or move to another StorageClass; some
/// other fields of the StatefulSet need --recreate-statefulset. If RabbitMQ needs intermediate
/// versions or feature flags, one plan contains them all. If pods must restart, all brokers have to
/// run. An alarm prevents only a change of the minor version. Exit code 78 means that the upgrade
/// was refused.
///
/// The same command resumes an interrupted upgrade. Unlike `mqctl install`, it never creates a
/// release. `mqctl install` also applies changes, but saves no definitions and cannot change the
/// minor version of RabbitMQ.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Args)]
#[command(mut_args = profile_as_file)]
#[command(after_help = "\
Examples:
  mqctl upgrade prodmq               show the plan and ask
  mqctl upgrade prodmq --dry-run     show the plan only
  mqctl upgrade prodmq --to 4.3      take all version steps to RabbitMQ 4.3")]
pub struct UpgradeArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Upgrade to this version of RabbitMQ, and write it to the profile
    ///
    /// VERSION is a series (4.3), a version (4.3.6) or an image tag. The plan contains the
    /// intermediate versions and enables the feature flags that they need. This cannot be undone.
    #[arg(long, value_name = "VERSION")]
    pub to: Option<String>,
    /// Enable all stable feature flags; cannot be undone
    ///
    /// mqctl enables them before each version step and at the end. At a terminal, the plan enables
    /// those that a version step needs without this flag, unless you pass --yes.
    #[arg(long)]
    pub enable_feature_flags: bool,
    /// Image tag of an intermediate version; can be repeated
    #[arg(long, value_name = "TAG")]
    pub via: Vec<String>,
    /// Recreate the StatefulSet to change immutable fields; pods keep running
    ///
    /// This can change the pod management policy. At a terminal, the plan contains this step
    /// without the flag, unless you pass --yes.
    #[arg(long)]
    pub recreate_statefulset: bool,
    /// Adopt existing objects that Helm does not manage yet
    ///
    /// The chart replaces their content. At a terminal, the plan contains this step without the
    /// flag, unless you pass --yes.
    #[arg(long)]
    pub adopt_objects: bool,
    /// Delete definitions that the profile's `definitions` file lacks
    ///
    /// See `mqctl definitions sync --help` for what is never deleted.
    #[arg(long)]
    pub prune: bool,
}

pub(crate) fn run(args: &UpgradeArgs, context: &Context) -> Result<ExitCode> {
    let operation = Operation::Upgrade { enable_feature_flags: args.enable_feature_flags };
    prepare::run_with_prerequisites(context, || prepare(args, Some(operation), context))
}

/// `mqctl plan` passes no `operation`.
pub(super) fn prepare(
    args: &UpgradeArgs,
    operation: Option<Operation>,
    context: &Context,
) -> Result<PreparedPlan> {
    let name = args.name.as_deref();
    let opt_ins = OptIns {
        recreate: context.allows(args.recreate_statefulset),
        adopt: context.allows(args.adopt_objects),
        feature_flags: context.allows(args.enable_feature_flags || args.to.is_some()),
        all_feature_flags: args.enable_feature_flags,
        prune: args.prune,
        intermediate_tags: &args.via,
        ..OptIns::default()
    };

    match &args.to {
        Some(version) => prepare_version(name, version, operation, opt_ins, context),
        None => prepare::prepare(name, operation, opt_ins, context),
    }
}

/// Plans the upgrade as if the profile had this version, and adds the step that writes it there.
fn prepare_version(
    name: Option<&str>,
    version: &str,
    operation: Option<Operation>,
    opt_ins: OptIns<'_>,
    context: &Context,
) -> Result<PreparedPlan> {
    let mut release = context.load_with_policy(name, LookupPolicy::Always)?;
    context.require_tools()?;

    let state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;
    let tag = upgrade_path::target_tag(&release.profile, &state, version)?;
    let profile_text = set_tag(context, &mut release.profile, &tag)?;

    let local = prepare::read_local_credentials(context, &release.profile)?;
    let mut prepared = prepare::prepare_for(context, &release, local, operation, opt_ins)?;
    if !prepared.is_prerequisite
        && let Some(text) = profile_text
    {
        upgrade_path::write_profile_first(&mut prepared.plan, &release.profile, text);
    }
    Ok(prepared)
}

/// Sets the image tag in memory, and returns the new text of the profile's file if the tag changes.
fn set_tag(context: &Context, profile: &mut Profile, tag: &str) -> Result<Option<String>> {
    if profile.image.tag == tag {
        return Ok(None);
    }

    let merged = &profile.text.0;
    let preview = edit::preview(context, profile, |old| profile::edit::with_tag(old, merged, tag))?;
    let Some((edited, text)) = preview else {
        let path = profile.path.display();
        let message = format!("mqctl cannot write the image tag `{tag}` to `{path}`");
        let hint = Text::setting(profile.line_for_tag(tag))
            .comment("in the profile; then the same command again");
        return Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(hint).into());
    };

    profile.text = edited.text;
    profile.image = edited.image;
    profile.has_version = edited.has_version;
    profile.warnings = edited.warnings;
    Ok(Some(text))
}
