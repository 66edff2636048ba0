//! The arguments shared by `install`, `upgrade` and `plan`.

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::context::globals::profile_as_file;
use crate::operations::deploy::prepare::{self, PreparedPlan};
use crate::operations::deploy::request::{Mode, OptIns};
use crate::operations::deploy::to_version;

// A doc comment would replace the help of the commands that flatten these arguments.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Args)]
#[command(mut_args = profile_as_file)]
pub struct UpgradeOptions {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Upgrade to this RabbitMQ version and save it in the profile
    ///
    /// VERSION is a series (4.3), a full version (4.3.8) or an image tag. The plan includes any
    /// intermediate versions and the feature flags they need. This can't be undone.
    #[arg(long, value_name = "VERSION")]
    pub to: Option<String>,
    /// Enable all stable feature flags (can't be undone)
    ///
    /// They're enabled before each version step and again at the end. In a terminal, the plan
    /// enables the required ones automatically unless you pass --yes.
    #[arg(long)]
    pub enable_feature_flags: bool,
    /// Image tag to use for an intermediate version (repeatable)
    #[arg(long, value_name = "TAG")]
    pub via: Vec<String>,
    /// Recreate the StatefulSet to change immutable fields (pods keep running)
    ///
    /// Use this to change the pod management policy, for example. Only needed in scripts or with
    /// --yes; otherwise the plan includes this step automatically.
    #[arg(long)]
    pub recreate_statefulset: bool,
    /// Adopt existing objects that Helm doesn't manage yet
    ///
    /// The chart overwrites their contents. Only needed in scripts or with --yes; otherwise the
    /// plan includes this step automatically.
    #[arg(long)]
    pub adopt_objects: bool,
    /// Delete definitions that aren't in the profile's `definitions` file
    ///
    /// See `mqctl definitions sync --help` for what is never deleted.
    #[arg(long)]
    pub prune: bool,
}

impl UpgradeOptions {
    pub(crate) fn opt_ins(&self, context: &Context) -> OptIns<'_> {
        OptIns {
            recreate: context.allows(self.recreate_statefulset),
            adopt: context.allows(self.adopt_objects),
            feature_flags: context.allows(self.enable_feature_flags || self.to.is_some()),
            all_feature_flags: self.enable_feature_flags,
            prune: self.prune,
            intermediate_tags: &self.via,
            ..OptIns::default()
        }
    }

    pub(crate) fn prepare(
        &self,
        mode: Mode,
        opt_ins: OptIns<'_>,
        context: &Context,
    ) -> Result<PreparedPlan> {
        let name = self.name.as_deref();
        match &self.to {
            Some(version) => to_version::prepare(name, version, mode, opt_ins, context),
            None => prepare::prepare(name, mode, opt_ins, context),
        }
    }
}
