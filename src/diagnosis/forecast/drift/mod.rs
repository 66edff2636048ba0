//! Detects drift between a profile and its release's revision, objects and brokers. Each difference
//! is reported once, with a remedy.

use schemars::JsonSchema;
use serde::Serialize;

use crate::definitions::Definitions;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::rabbitmq::{BrokerStatus, Detail, StatusQuery};
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

pub use difference::{Difference, DriftKind, Remedy};
pub(crate) use objects::{
    claims_to_move, edited_config_map, replicas, requests_size, storage, storage_class,
    template_size, username,
};
pub(crate) use settings::{awaiting_restart, is_missing_settings};

mod broker;
pub mod difference;
pub mod exposure;
mod objects;
mod settings;

/// A profile and the cluster state to compare it with.
pub(crate) struct DriftInput<'a> {
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
    /// The response from each reachable broker, by pod name.
    pub(crate) answers: Vec<(&'a str, &'a BrokerStatus)>,
    /// The contents of the profile's definitions file, if it has a readable one.
    pub(crate) definitions: Option<Definitions>,
}

impl DriftInput<'_> {
    /// The differences to report. Empty if the release isn't installed or has no profile.
    pub(crate) fn differences(&self) -> Vec<Difference> {
        if self.state.stateful_set.is_none() || self.profile().discovered.is_some() {
            return Vec::new();
        }
        let mut differences = self.all();

        // A different image in the StatefulSet already explains a different version.
        if differences.iter().any(|difference| difference.kind == DriftKind::Image) {
            differences.retain(|difference| {
                difference.kind != DriftKind::Versions || !difference.needs_profile_change()
            });
        }
        differences
    }

    /// The differences that mean the install or upgrade that just ran has failed.
    pub(crate) fn unmet(&self) -> Vec<Difference> {
        self.all()
            .into_iter()
            .filter(Difference::fails_upgrade)
            .map(|difference| difference.despite_upgrade(self.profile()))
            .collect()
    }

    fn all(&self) -> Vec<Difference> {
        [objects::differences(self), broker::differences(self), settings::differences(self)]
            .concat()
    }

    fn profile(&self) -> &Profile {
        &self.release.profile
    }

    /// The subject of a difference in the StatefulSet or in all its brokers.
    fn stateful_set_subject(&self) -> String {
        format!("StatefulSet/{}", self.release.target.stateful_set)
    }
}

/// The query for everything needed to compare a broker with the profile and its definitions.
pub(crate) fn status_query(profile: &Profile, definitions: Option<&Definitions>) -> StatusQuery {
    let defined = definitions.map(|_| Detail::Defined);
    StatusQuery::default().comparing(profile.broker_settings()).with(defined)
}

/// The drift section of a page. It is empty if there are no differences.
pub(crate) fn page(differences: &[Difference]) -> Page {
    let mut page = Page::new();
    if differences.is_empty() {
        return page;
    }

    page.line("drift from the profile");
    for difference in differences {
        let side = format!("  {:<7}  ", difference.kind.side());
        let fix = text![" ".repeat(side.len()), Style::Label.text("fix:"), " "];
        page.fact(side, &difference.message);
        page.fact(fix, difference.remedy.text());
    }
    page
}

/// A difference between the profile and the cluster.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DriftEntry<'a> {
    kind: DriftKind,
    /// What the profile was compared with.
    compared_with: &'static str,
    subject: &'a str,
    desired: Option<&'a str>,
    actual: Option<&'a str>,
    message: &'a str,
    fix: Text,
}

impl<'a> From<&'a Difference> for DriftEntry<'a> {
    fn from(difference: &'a Difference) -> Self {
        Self {
            kind: difference.kind,
            compared_with: difference.kind.side(),
            subject: &difference.subject,
            desired: difference.desired.as_deref(),
            actual: difference.actual.as_deref(),
            message: &difference.message,
            fix: difference.remedy.to_paste(),
        }
    }
}
