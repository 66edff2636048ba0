//! A release as it is in the cluster, as opposed to what its profile asks for.

use std::ops::{Deref, DerefMut};

use serde_json::Value;

use super::journal::Rebuild;
use super::state::{BrokerPod, ClusterState};
use crate::chart::ResourceNames;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::target::Target;
use crate::profile::{Profile, Release, is_valid_tag, record};
use crate::system::yaml;

/// The size needs a cap because it comes from objects that anyone in the namespace can edit, and it
/// determines how many objects mqctl requests and how many processes it starts.
pub(crate) const MAX_BROKERS: u32 = 64;

/// # Errors
/// The StatefulSet has more replicas than mqctl supports.
pub(super) fn require_plausible_size(target: &Target, replicas: u32) -> Result<(), Failure> {
    if replicas <= MAX_BROKERS {
        return Ok(());
    }

    let message = format!(
        "StatefulSet `{}` has {replicas} replicas, but mqctl manages at most {MAX_BROKERS} brokers",
        target.stateful_set
    );
    let show = target.kubectl(&["describe", "statefulset", &target.stateful_set]);
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(show))
}

/// A release's full state, with its actual broker count.
///
/// A profile may be out of date or already describe the next change, so only a deploy may take the
/// size from a profile's [`Release`]. All operations on brokers require this type instead.
/// `Live::observe` reads it from the cluster.
#[derive(Debug)]
pub struct Live {
    sized: Release,
    state: ClusterState,
}

impl Live {
    /// `desired` only locates the release. Its size is used only if the cluster has no trace of it.
    pub fn new(desired: &Release, state: ClusterState) -> Self {
        let size = state.size(&desired.profile);
        Self { sized: state.adapt(desired).with_size(size), state }
    }

    /// Like `new`, but also counts members that were scaled down by hand.
    pub(super) fn with_all_members(desired: &Release, state: ClusterState) -> Self {
        let size = state.member_count(&desired.profile);
        Self { sized: state.adapt(desired).with_size(size), state }
    }

    /// The release with its actual broker count and names.
    pub fn release(&self) -> &Release {
        &self.sized
    }

    pub(crate) fn target(&self) -> &Target {
        &self.sized.target
    }

    pub(crate) fn names(&self) -> &ResourceNames {
        &self.sized.names
    }

    /// The number of brokers, including stopped ones.
    pub(crate) fn size(&self) -> u32 {
        self.sized.profile.replicas
    }

    /// Narrows the release to its survivors, so that no plan waits for a given-up broker, queries it
    /// or deletes its pod.
    pub(crate) fn leave_out_given_up(&mut self) {
        let given_up = self.journal.given_up.clone();
        self.state.leave_out(&given_up);
        self.sized = self.sized.clone().leaving_out(&given_up);
    }

    /// Whether all brokers are ready, on a finished revision of a chart that isn't mqctl's.
    pub(crate) fn runs_other_chart_intact(&self) -> bool {
        let Some((set, release)) = self.stateful_set.as_ref().zip(self.release.get()) else {
            return false;
        };
        release.deployed()
            && set.values_digest.is_none()
            && set.all_ready()
            && set.replicas == self.size()
    }

    pub(crate) fn into_state(self) -> ClusterState {
        self.state
    }

    /// Splits off the objects that a rebuild deletes, leaving the state that the reinstall will
    /// see.
    pub(crate) fn take_release(&mut self, rebuild: &Rebuild, tag: &str) -> Self {
        Self { sized: self.sized.clone(), state: self.state.take_objects(rebuild, tag) }
    }
}

impl Deref for Live {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.state
    }
}

impl DerefMut for Live {
    fn deref_mut(&mut self) -> &mut ClusterState {
        &mut self.state
    }
}

impl Release {
    pub(crate) fn with_size(&self, replicas: u32) -> Self {
        // A Deployment has no numbered pods, and discovery has already found its only broker.
        if replicas == self.profile.replicas || self.profile.is_deployment() {
            return self.clone();
        }
        Self::new(Profile { replicas, ..self.profile.clone() }, self.target.clone())
    }
}

impl ClusterState {
    /// The StatefulSet's manifest, or the copy that an unfinished operation saved before deleting
    /// it.
    pub(crate) fn manifest(&self) -> Option<Value> {
        if let Some(set) = &self.stateful_set {
            return Some(set.manifest.clone());
        }

        Some(self.journal.stateful_set()?.manifest().clone())
    }

    /// Adapts the release to this namespace. A rehearsal ignores settings that would reach
    /// production, regardless of the user's profile.
    pub(crate) fn adapt(&self, release: &Release) -> Release {
        let release = self.with_installed_version(release);
        match &self.secret_annotations.rehearsal_of {
            Some(origin) => release.as_rehearsal_of(origin),
            None => release,
        }
    }

    /// Fills in the version that is already installed, unless the profile sets one. The default is
    /// only for new releases, or else updating mqctl would upgrade RabbitMQ.
    pub(crate) fn with_installed_version(&self, release: &Release) -> Release {
        let mut release = release.clone();
        if !release.profile.pins_version()
            && let Some(tag) = self.volume_image().filter(|tag| is_valid_tag(tag))
        {
            tag.clone_into(&mut release.profile.image.tag);
        }
        release
    }

    /// Returns the release with its actual broker names, if they differ from `asked`. `status` and
    /// `doctor` need this because they query the brokers while still reading the objects. The
    /// profile is left as is so that the difference shows up as drift, unless the release turns out
    /// to be a rehearsal.
    pub(crate) fn with_real_names(&self, asked: &Release) -> Option<Release> {
        if self.secret_annotations.rehearsal_of.is_some() && asked.profile.rehearsal_of.is_none() {
            return Some(self.adapt(asked));
        }

        let names = asked.with_size(self.member_count(&asked.profile)).names;

        // One correction is enough, even if the release is being scaled right now.
        let is_first_answer = asked.names == asked.profile.names();
        (is_first_answer && names != asked.names).then(|| Release { names, ..asked.clone() })
    }

    /// The number of brokers the release has when it's running.
    fn size(&self, profile: &Profile) -> u32 {
        if let Some(size) = self.size_before_scaling {
            return size;
        }

        // A recovery lowers `replicas` to hold brokers back. A broker that was added since counts.
        let recovery = self.journal.recovery.as_ref();
        if let Some(size) =
            recovery.and_then(|recovery| plausible(recovery.stateful_set.replicas()?))
        {
            let live = self.stateful_set.as_ref().and_then(|set| plausible(set.replicas));
            return size.max(live.unwrap_or(0));
        }

        let before_shutdown = self.journal.size_before_shutdown;
        let last_known = before_shutdown.or(self.deployed_size()).unwrap_or(profile.replicas);

        let Some(set) = &self.stateful_set else {
            let highest_pod = self.pods.iter().filter_map(BrokerPod::ordinal).max();
            let orphans = highest_pod.and_then(|ordinal| plausible(ordinal + 1)).unwrap_or(0);
            let saved = self.manifest().and_then(|set| objects::parse::<StatefulSet>(&set).ok());
            let saved = saved.and_then(|set| plausible(set.spec.replicas?));
            return saved.unwrap_or(last_known.max(orphans));
        };

        if let Some(stop) = &self.journal.stop {
            return stop.replicas;
        }

        // A shutdown lowers `replicas` one at a time, and may have been interrupted.
        let replicas = set.replicas.min(MAX_BROKERS);
        if replicas == 0 || self.pods.iter().any(|pod| pod.full_stop_announced) {
            return replicas.max(last_known);
        }
        replicas
    }

    /// The size, plus any brokers that `kubectl scale` removed but that are still cluster members.
    /// Outage runbooks often do that. The profile alone isn't evidence of such a broker: mqctl must
    /// have deployed it, or its volume must exist.
    pub(super) fn member_count(&self, profile: &Profile) -> u32 {
        let with_volumes = || {
            let claims = profile.names().claims;
            let exists = |name: &String| self.claims.iter().any(|it| it.metadata.name == *name);
            plausible(claims.iter().rposition(exists)? + 1)
        };

        let known = self.deployed_size().or_else(with_volumes).unwrap_or(0);
        self.size(profile).max(known.min(profile.replicas))
    }

    /// The `replicas` in the last deployed profile.
    pub(crate) fn deployed_size(&self) -> Option<u32> {
        let text = record::decode(self.secret_annotations.profile.as_ref()?)?;
        plausible(yaml::parse_lenient(&text).ok()?["replicas"].as_u64()?)
    }
}

fn plausible(size: impl TryInto<u32>) -> Option<u32> {
    size.try_into().ok().filter(|size| (1..=MAX_BROKERS).contains(size))
}
