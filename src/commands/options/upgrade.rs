//! The arguments of `upgrade`, which `plan` takes too.

use anyhow::Result;
use clap::Args;

use crate::context::Context;
use crate::context::globals::profile_as_file;
use crate::operations::deploy::prepare::{self, PreparedPlan};
use crate::operations::deploy::release_change::{DeployCommand, OptIns};
use crate::operations::deploy::to_version;

// A doc comment would replace the help of the commands that flatten these arguments.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Args)]
#[command(mut_args = profile_as_file)]
pub struct UpgradeOptions {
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

impl UpgradeOptions {
    /// `mqctl plan` passes no `operation`.
    pub(crate) fn prepare(
        &self,
        operation: Option<DeployCommand>,
        context: &Context,
    ) -> Result<PreparedPlan> {
        let name = self.name.as_deref();
        let opt_ins = OptIns {
            recreate: context.allows(self.recreate_statefulset),
            adopt: context.allows(self.adopt_objects),
            feature_flags: context.allows(self.enable_feature_flags || self.to.is_some()),
            all_feature_flags: self.enable_feature_flags,
            prune: self.prune,
            intermediate_tags: &self.via,
            ..OptIns::default()
        };

        match &self.to {
            Some(version) => to_version::prepare(name, version, operation, opt_ins, context),
            None => prepare::prepare(name, operation, opt_ins, context),
        }
    }
}
