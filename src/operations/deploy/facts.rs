//! Everything that the planner knows about the cluster, beyond the first observation.

use anyhow::Error;

use super::change_preview::ChangePreview;
use super::next_revision::NextRevision;
use super::release_change::{ReleaseChange, Transition};
use super::request::ChangeRequest;
use super::revisions::Fallout;
use super::steps::definitions::PendingDefinitions;
use super::steps::scale::ScaleInput;
use super::steps::{distribution, recreate_statefulset};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::compatibility::Compatibility;
use crate::diagnosis::forecast::drift::Difference;
use crate::engine::{Caveat, Step};
use crate::operations::credentials::bindings::changes::BindingChanges;
use crate::text::Text;

/// `DeployFacts::read` gathers them. The default is a cluster with nothing to report.
#[derive(Default)]
pub struct DeployFacts<'a> {
    pub(super) preview: ChangePreview,
    /// `None` unless the number of brokers changes.
    pub(super) scaling: Option<ScaleInput<'a>>,
    pub(super) definitions: PendingDefinitions,
    pub(super) fallout: Fallout,
    pub(super) compatibility: Option<Compatibility>,
    pub(super) forecast: Vec<Finding>,
    pub(super) drift: Vec<Difference>,
    /// Whether a broker is currently rejecting TLS logins.
    pub(super) fails_tls_login: bool,
    /// Creates the Secret that the chart leaves out, if it's missing.
    pub(super) chart_secret: Option<Step>,
    /// What has to change in the applications' Secrets.
    pub(super) bindings: BindingChanges,
    /// Why those Secrets can't be updated. Only an outage makes that acceptable.
    pub(super) binding_problem: Option<String>,
    /// Why the external Service has to stay as it is, whatever the profile says.
    pub(super) postponed_exposure: Option<Text>,
    /// Missing permissions that the first observation didn't ask about.
    pub(super) denied: Vec<String>,
    pub(super) caveats: Vec<Caveat>,
    pub(super) warnings: Vec<Text>,
    /// Why the change must not run. The planner's own refusals take precedence.
    pub(super) refusal: Option<Error>,
}

impl DeployFacts<'_> {
    /// For a cluster that has nothing to report besides the next revision.
    pub fn of(next: NextRevision) -> Self {
        Self { preview: ChangePreview { next, ..ChangePreview::default() }, ..Self::default() }
    }

    pub(super) fn change<'a>(&'a self, request: &'a ChangeRequest<'a>) -> ReleaseChange<'a> {
        let next = &self.preview.next;
        ReleaseChange {
            request,
            next,
            transition: Transition {
                is_full_stop: distribution::needs_shutdown(request),
                recreates_set: recreate_statefulset::recreates(request, next),
                follows_settings: false,
            },
            compatibility: self.compatibility.as_ref(),
            intended: &self.fallout.intended,
            import: self.definitions.import.as_ref(),
            forecast: &self.forecast,
            drift: &self.drift,
        }
    }
}
