//! Who manages the release, and would undo a change made anywhere else.

use crate::chart::ChartFamily;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::live::gitops::SyncObject;
use crate::live::state::chart_source::ChartSource;

/// Where changes to the release have to be made.
#[derive(Clone, Copy)]
pub(super) enum Owner<'a> {
    Profile,
    /// mqctl manages the release, but its profile is on another machine.
    MissingProfile,
    /// A Helm release of a known chart, which Helm can upgrade without changing its secrets.
    Helm(&'a ChartSource, ChartFamily),
    /// The RabbitmqCluster, the StatefulSet or the Deployment itself.
    Objects,
}

impl<'a> Owner<'a> {
    pub(super) fn of(snapshot: &'a Snapshot) -> Self {
        let Some(discovered) = snapshot.profile.discovered.as_deref() else { return Self::Profile };
        if discovered.is_managed {
            return Self::MissingProfile;
        }

        if discovered.has_operator || is_scaled_up(snapshot) || may_have_outgrown_record(snapshot) {
            return Self::Objects;
        }

        let source = snapshot
            .records
            .chart
            .as_ref()
            .filter(|source| !source.regenerates_secrets && source.reuse_concern.is_none());
        match source.and_then(|source| Some((source, source.family?))) {
            Some((source, family)) => Self::Helm(source, family),
            None => Self::Objects,
        }
    }
}

/// Whether someone added brokers with kubectl. Any upgrade or rollback would remove them.
pub(crate) fn is_scaled_up(snapshot: &Snapshot) -> bool {
    let rendered = match snapshot.profile.discovered {
        Some(_) => snapshot.records.chart.as_ref().and_then(|it| it.workload.replicas),
        None => Some(snapshot.profile.replicas),
    };
    let live = snapshot.cluster.stateful_set.as_ref();
    live.zip(rendered).is_some_and(|(live, rendered)| live.replicas > rendered)
}

/// Whether applying Helm's record could downgrade the brokers or separate them from their data.
/// Without a recorded workload to compare, any change counts.
pub(super) fn may_have_outgrown_record(snapshot: &Snapshot) -> bool {
    let was_changed = snapshot.cluster.stateful_set.as_ref().is_some_and(|set| set.generation > 1);
    if !was_changed || !snapshot.cluster.release.is_present() {
        return false;
    }

    let source = snapshot.records.chart.as_ref();
    source.is_none_or(|it| !snapshot.can_return_to(&it.workload))
}

/// The Argo CD or Flux object that would revert any change made directly in the cluster.
pub(super) fn git(snapshot: &Snapshot) -> Option<SyncObject> {
    snapshot.cluster.sync_objects().pop()
}
