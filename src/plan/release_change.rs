//! The input that the planners of installations and upgrades share. Pure.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use crate::cluster::ClusterState;
use crate::cluster::preview::UpgradePreview;
use crate::cluster::queue_type::INITIAL_QUEUE_TYPE;
use crate::credentials::ResolvedCredentials;
use crate::plan::drift::{Difference, exposure};
use crate::plan::lint::LintWarning;
use crate::profile::definitions::Import;
use crate::profile::{Profile, Release};
use crate::tools::helm::ChartSource;
use crate::tools::rabbitmq::BrokerStatus;
use crate::tools::secret::SecretKind;

/// The input of the planners.
pub struct ReleaseChange<'a> {
    pub release: &'a Release,
    /// The following version steps, if `release` has an intermediate version of RabbitMQ.
    pub later: &'a [Release],
    pub state: &'a ClusterState,
    pub credentials: &'a ResolvedCredentials,
    /// The chart, as it is passed to Helm.
    pub chart: ChartSource,
    /// The time limit for the boot.
    pub timeout: Duration,
    /// The time limit for the external address.
    pub address_timeout: Duration,
    /// The next revision and the brokers' answers. `None` if the release does not exist yet, or before they have been
    /// read.
    pub next: Option<&'a NextRevision>,
    /// Definitions to import: all of them before the first boot is noted, and later only what the brokers lack.
    pub import: Option<&'a Import>,
    /// Lint warnings for the objects that Helm has rendered.
    pub forecast: &'a [LintWarning],
    /// Differences between the release and the profile.
    pub drift: &'a [Difference],
    pub verb: Operation,
    pub opt_ins: OptIns<'a>,
}

/// The command that the plan is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Install,
    Upgrade {
        /// Whether to enable all stable feature flags after the upgrade.
        enable_feature_flags: bool,
    },
}

impl Operation {
    /// Returns the name of the command.
    pub(crate) fn word(self) -> &'static str {
        if self == Self::Install { "install" } else { "upgrade" }
    }

    pub(crate) fn enables_flags(self) -> bool {
        self == Self::Upgrade { enable_feature_flags: true }
    }
}

/// The next revision, and what the brokers report before it.
#[derive(Debug, Default)]
pub struct NextRevision {
    /// `None` if nothing would change, or if Helm cannot compare the revisions, as after an interrupted upgrade.
    pub preview: Option<UpgradePreview>,
    /// The answer of each running broker by pod name, or why it did not answer.
    pub answers: Vec<(String, Result<BrokerStatus, String>)>,
    /// The API server's reason why the volumes cannot grow.
    pub cannot_grow: Option<String>,
    /// The chart's own Secrets that applications read, each with one such object, such as `Deployment/shop`.
    pub read_by_others: Vec<(String, String)>,
    /// The file that the definitions are saved to.
    pub backup: PathBuf,
}

impl ReleaseChange<'_> {
    /// Returns the profile with the version that runs after the last step.
    pub(crate) fn final_profile(&self) -> &Profile {
        &self.later.last().unwrap_or(self.release).profile
    }

    /// Returns whether mqctl's Secret has all credentials under all keys, and notes the image tag of the profile.
    pub(crate) fn has_complete_secret(&self) -> bool {
        let (noted, keys) = (&self.state.secret_annotations, self.release.profile.secret_keys());
        let whole = noted.tag.as_deref() == Some(self.release.profile.image.tag.as_str()) && noted.has_keys(keys);
        self.credentials.in_cluster && whole
    }

    /// Returns whether another tool deploys the chart, and has not done so yet.
    pub(crate) fn awaits_chart(&self) -> bool {
        self.opt_ins.without_chart && self.state.stateful_set.is_none()
    }

    /// Returns whether there is a new password that no broker has yet, because it was stored while none ran.
    pub(crate) fn has_pending_password(&self) -> bool {
        self.credentials.secrets.get(SecretKind::NextPassword).is_some()
    }

    pub(crate) fn preview(&self) -> Option<&UpgradePreview> {
        self.next.and_then(|next| next.preview.as_ref())
    }

    /// Returns the answers of the brokers that were asked, by pod name.
    pub(crate) fn answers(&self) -> impl Iterator<Item = &(String, Result<BrokerStatus, String>)> {
        self.next.into_iter().flat_map(|next| &next.answers)
    }

    /// Returns whether the change replaces every pod.
    pub(crate) fn restarts(&self) -> bool {
        match self.preview() {
            Some(preview) => preview.changes.restarts_pods,
            None => self.state.is_other_series(&self.release.profile.image.tag),
        }
    }

    /// Returns whether mqctl's Secret notes that this image has booted on the volumes.
    pub(crate) fn boot_is_noted(&self) -> bool {
        self.state.secret_annotations.booted.as_deref() == Some(self.release.profile.image.tag.as_str())
    }

    /// Returns the input for the external Service, if the profile wants one.
    pub(crate) fn exposing(&self) -> Option<exposure::ExposeInput<'_>> {
        let exposure = self.release.profile.expose.as_ref()?;
        let Self { release, state, .. } = self;
        Some(exposure::ExposeInput { release, state, exposure, timeout: self.address_timeout })
    }

    /// Returns the values for the chart. They depend on the existing StatefulSet.
    pub(crate) fn values(&self) -> Value {
        self.values_of(&self.release.profile)
    }

    /// Returns the values for the profile of one step of the change.
    pub(crate) fn values_of(&self, profile: &Profile) -> Value {
        chart_values(profile, self.state)
    }

    /// Returns whether the existing StatefulSet creates its pods in parallel. `None` if there is none.
    pub(crate) fn parallel(&self) -> Option<bool> {
        self.state.stateful_set.as_ref().map(|set| set.parallel)
    }

    /// Returns whether the StatefulSet has another number of replicas than the profile, for example after an
    /// interrupted deletion or a manual scaling.
    pub(crate) fn scaled(&self) -> bool {
        self.state.stateful_set.as_ref().is_some_and(|s| s.replicas != self.release.profile.replicas)
    }

    pub(crate) fn removes_brokers(&self) -> bool {
        self.state.stateful_set.as_ref().is_some_and(|set| set.replicas > self.release.profile.replicas)
    }
}

/// Returns the values for the chart, with the immutable settings of the existing release.
pub(crate) fn chart_values(profile: &Profile, state: &ClusterState) -> Value {
    let mut values = profile.chart_values_for(state.stateful_set.as_ref().map(|set| set.parallel));
    // The chart cannot look up the volumes in a dry run.
    if let Some(kind) = state.initial_queue_type()
        && values[INITIAL_QUEUE_TYPE].as_str().is_none_or(str::is_empty)
        && profile.builtin_default(INITIAL_QUEUE_TYPE).is_some()
    {
        values[INITIAL_QUEUE_TYPE] = kind.into();
    }
    values
}

/// Actions that mqctl refuses unless the user allows them by a flag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
pub struct OptIns<'a> {
    /// Repair a Helm release record that names a removed Kubernetes API.
    pub repair_record: bool,
    /// Recreate the StatefulSet to change immutable fields. Its pods keep running.
    pub recreate: bool,
    /// Adopt existing objects that Helm does not manage yet.
    pub adopt: bool,
    /// Leave the chart to another tool, and do only the other steps.
    pub without_chart: bool,
    /// Enable the feature flags that a version step needs. This also allows intermediate versions.
    pub feature_flags: bool,
    /// Give each quorum queue and stream a member on each broker, even if the number of brokers stays.
    pub scale: bool,
    /// The release still exists, although the state lacks it: a rebuild deletes it before the installation.
    pub replaces_release: bool,
    /// Delete the definitions that the file of the profile lacks.
    pub prune: bool,
    /// The manifest from which to install a missing operator.
    pub operator_manifest: Option<&'a str>,
    /// The image tags of intermediate versions.
    pub via: &'a [String],
}
