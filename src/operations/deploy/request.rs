//! What a deploy is asked to do.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::next_revision::NextRevision;
use crate::diagnosis::forecast::drift::DriftInput;
use crate::diagnosis::forecast::drift::exposure::ExposeInput;
use crate::helm::ChartSource;
use crate::kube::objects::VolumeClaim;
use crate::live::Live;
use crate::live::credentials::ResolvedCredentials;
use crate::live::credentials::users::UserState;
use crate::live::preview::render::chart_values;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::rabbitmq::versions::Series;
use crate::system::secret::SecretKind;

/// How long an installation without a recorded boot counts as new. The brokers may have come up
/// after mqctl stopped waiting, and served clients ever since.
const NEW_FOR: SignedDuration = SignedDuration::from_hours(24);

/// Everything that's known about a change before Helm renders it and the brokers are queried.
#[derive(Clone)]
pub struct ChangeRequest<'a> {
    /// The desired state.
    pub release: &'a Release,
    /// The remaining version steps, if `release` is an intermediate RabbitMQ version.
    pub later: &'a [Release],
    /// Whether this only finishes an interrupted version step, and leaves the rest to the next plan.
    pub finishes_step_first: bool,
    /// The current state.
    pub state: &'a Live,
    /// The state of the profile's `users`. `None` if it has none.
    pub users: Option<&'a UserState>,
    pub now: Timestamp,
    pub credentials: &'a ResolvedCredentials,
    /// The chart, as it is passed to Helm.
    pub chart: ChartSource,
    /// How long to wait for the external address.
    pub address_timeout: Duration,
    pub operation: DeployCommand,
    pub opt_ins: OptIns<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// `mqctl plan`, which shows an upgrade or an installation, whichever applies.
    Preview,
    Apply(DeployCommand),
}

/// The command that the plan is for. Both plan the same steps, but only `install` creates a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum DeployCommand {
    Install,
    Upgrade,
}

/// Actions that mqctl refuses unless the user opts in with a flag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
pub struct OptIns<'a> {
    /// Recreate the StatefulSet to change immutable fields. Its pods keep running.
    pub recreate: bool,
    /// Adopt existing objects that Helm does not manage yet.
    pub adopt: bool,
    /// Leave the chart to another tool, and do only the other steps.
    pub without_chart: bool,
    /// Enable the feature flags that a version step needs. This also allows intermediate versions.
    pub feature_flags: bool,
    /// Also enable the other stable feature flags at the end.
    pub all_feature_flags: bool,
    /// The release still exists even though the state omits it, because a rebuild will delete it
    /// before installing.
    pub replaces_release: bool,
    /// A restore or a rebuild brings back what the release had, so none of it is a new decision.
    pub brings_back: bool,
    /// Delete definitions that aren't in the profile's definitions file.
    pub prune: bool,
    /// The image tags that the user chose for intermediate versions.
    pub intermediate_tags: &'a [String],
}

impl Mode {
    pub(super) fn command(self, state: &ClusterState) -> DeployCommand {
        match self {
            Self::Apply(command) => command,
            Self::Preview if state.release.is_present() => DeployCommand::Upgrade,
            Self::Preview => DeployCommand::Install,
        }
    }
}

impl DeployCommand {
    pub(super) fn command_name(self) -> &'static str {
        self.into()
    }
}

impl ChangeRequest<'_> {
    /// The profile with the version that will be running after the last step.
    pub(crate) fn final_profile(&self) -> &Profile {
        &self.later.last().unwrap_or(self.release).profile
    }

    /// The values for the chart. They depend on the existing StatefulSet.
    pub(super) fn values(&self) -> Value {
        chart_values(&self.release.profile, self.state)
    }

    /// The input for the external Service, if the profile wants one and no other release has it.
    pub(super) fn expose_input(&self) -> Option<ExposeInput<'_>> {
        let exposure = self.release.profile.expose.as_ref();
        let exposure = exposure.filter(|_| self.state.external_owner.is_none())?;
        let input = ExposeInput::new(self.release, self.state, exposure);
        Some(ExposeInput { timeout: self.address_timeout, ..input })
    }

    /// Whether nothing is left of an earlier installation in this namespace.
    pub(super) fn is_first_install(&self) -> bool {
        let state = self.state;
        !self.opt_ins.brings_back && !state.has_existing_data() && !state.secret_annotations.exists
    }

    /// Whether mqctl's Secret contains every credential under every required key, and records the
    /// profile's image tag.
    pub(super) fn has_complete_secret(&self) -> bool {
        let profile = &self.release.profile;
        let annotations = &self.state.secret_annotations;

        self.credentials.in_cluster
            && annotations.tag.as_ref() == Some(&profile.image.tag)
            && profile
                .extra_secret_keys()
                .iter()
                .all(|(key, _)| annotations.keys.iter().any(|it| it == key))
    }

    /// Whether mqctl's Secret records that this image has booted on the volumes.
    pub(super) fn is_boot_recorded(&self) -> bool {
        self.state.secret_annotations.booted.as_ref() == Some(&self.release.profile.image.tag)
    }

    /// Whether a new password was stored while the brokers were down, so that none of them has it
    /// yet.
    pub(super) fn has_pending_password(&self) -> bool {
        self.credentials.secrets.get(SecretKind::NextPassword).is_some()
    }

    /// Whether another tool deploys the chart, and has not done so yet.
    pub(super) fn awaits_chart(&self) -> bool {
        self.opt_ins.without_chart && self.state.stateful_set.is_none()
    }

    /// Whether the volumes are new, and nothing suggests that a client has ever used them.
    pub(super) fn is_failed_first_install(&self, next: &NextRevision) -> bool {
        let state = self.state;
        let secret = &state.secret_annotations;
        if secret.booted.is_some() || state.ready().next().is_some() {
            return false;
        }

        // Restored volumes have no recorded boot either, nor do those that mqctl took over during
        // an outage. But they do have data.
        let oldest_claim = state.claims.iter().map(VolumeClaim::data_since).min();
        let claimed: Option<Timestamp> = oldest_claim.and_then(|time| time.parse().ok());
        let has_new_volumes = state.journal.restore().is_none()
            && state.journal.last_backup.is_none()
            && secret.created.zip(claimed).is_some_and(|(created, claimed)| created <= claimed)
            && claimed.is_some_and(|claimed| self.now.duration_since(claimed) < NEW_FOR);
        let has_messages = next.statuses().any(|it| it.messages() > 0);

        has_new_volumes && !has_messages
    }

    pub(super) fn changes_series(&self) -> bool {
        self.state.is_other_series(&self.final_profile().image.tag)
    }

    pub(super) fn continues_version_step(&self) -> bool {
        continues_version_step(self.release, self.state)
    }

    /// Whether the StatefulSet's replica count differs from the profile's, for example after an
    /// interrupted deletion or manual scaling.
    pub(super) fn changes_replicas(&self) -> bool {
        let desired = self.release.profile.replicas;
        self.state.stateful_set.as_ref().is_some_and(|set| set.replicas != desired)
    }

    pub(super) fn removes_brokers(&self) -> bool {
        let desired = self.release.profile.replicas;
        self.state.stateful_set.as_ref().is_some_and(|set| set.replicas > desired)
    }

    /// The input for drift checks that don't need to query a broker.
    pub(super) fn drift_input(&self) -> DriftInput<'_> {
        let Self { release, state, .. } = *self;
        DriftInput { release, state, answers: Vec::new(), definitions: None }
    }
}

/// Whether a paused rollout has already begun the step to this release's series.
pub(super) fn continues_version_step(release: &Release, state: &Live) -> bool {
    let begun = state.paused_version_step(&release.target).and_then(Series::parse);

    // Plain Helm can change the template during a pause too. Only mqctl records the tag, and
    // only after checking the upgrade path.
    let checked = state.secret_annotations.tag.as_deref().and_then(Series::parse);
    begun.is_some() && begun == checked && begun == Series::parse(&release.profile.image.tag)
}
