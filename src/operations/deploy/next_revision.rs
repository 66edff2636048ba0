//! What Helm and the brokers say about a change to an existing release.

use std::path::PathBuf;

use crate::kube::api::ApiError;
use crate::kube::objects::manifest::Unreadable;
use crate::live::preview::UpgradePreview;
use crate::live::state::ClusterState;
use crate::rabbitmq::BrokerStatus;

/// The next revision, and what the brokers currently report. Empty for a new release.
#[derive(Debug, Default)]
pub struct NextRevision {
    /// `None` if Helm cannot compare the revisions, as after an interrupted upgrade.
    pub preview: Option<UpgradePreview>,
    /// Why there is no preview, or no objects for a new release, although Helm rendered the chart.
    pub unreadable: Option<Unreadable>,
    /// Each running broker's pod name, with its response or the reason it didn't respond.
    pub answers: Vec<(String, Result<BrokerStatus, String>)>,
    /// Why the API server won't let the volumes grow.
    pub cannot_grow: Option<ApiError>,
    /// The chart's Secrets that Helm might otherwise delete.
    pub secrets_to_keep: Vec<String>,
    /// The file that the definitions are saved to.
    pub backup: Option<PathBuf>,
}

impl NextRevision {
    /// The status of each broker that responded.
    pub(super) fn statuses(&self) -> impl Iterator<Item = &BrokerStatus> {
        self.answers.iter().filter_map(|(_, answer)| answer.as_ref().ok())
    }

    /// Whether the existing data is in Khepri, if that's known.
    pub(super) fn uses_khepri(&self, state: &ClusterState) -> Option<bool> {
        self.statuses().find_map(|status| status.khepri).or(state.uses_khepri())
    }
}
