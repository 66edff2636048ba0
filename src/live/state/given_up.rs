//! Brokers that the cluster went on without. Together they could revive the old cluster, so nothing
//! may start them until their volumes have been replaced.

use super::ClusterState;
use crate::chart::ChartRef;
use crate::context::operation::OperationKind;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::pod::PodSpec;
use crate::profile::Profile;
use crate::text::mqctl;

impl ClusterState {
    /// Whether the recovery that gave up on brokers has finished, and they're still held back.
    pub(crate) fn awaits_replacements(&self) -> bool {
        self.journal.recovery.as_ref().is_some_and(|recovery| recovery.is_serving)
            && self.is_hold_intact()
    }

    fn is_hold_intact(&self) -> bool {
        self.pods_held_back
            && self.pod_spec().is_some_and(PodSpec::has_start_gate)
            && !self.running().any(|pod| self.journal.given_up.iter().any(|it| it == pod))
    }

    /// The next plan that runs writes the new list to the journal.
    pub(crate) fn change_given_up(&mut self, pods: Vec<String>) {
        self.journal.given_up = pods;
        if let Some(recovery) = &mut self.journal.recovery {
            recovery.is_serving = false;
        }
        if self.stored_journal.content().is_some() {
            self.stored_journal = self.stored_journal.with_content(self.journal.clone());
        }
    }

    pub(crate) fn describe_given_up(&self) -> String {
        match &self.journal.given_up[..] {
            [pod] => format!("{pod} was given up, and must not start from its old data"),
            pods => {
                format!("{} were given up, and must not start from their old data", pods.join(", "))
            }
        }
    }

    /// # Errors
    /// The operation could release those brokers, or would wait for them forever (exit code 78).
    pub(crate) fn require_hold_kept(
        &self,
        profile: &Profile,
        next: Option<&OperationKind>,
    ) -> Result<(), Failure> {
        use OperationKind::{Install, Purge, Rebuild, Recover, Restore, Upgrade};

        // The survivors may need a profile change in order to start. This chart keeps its gate.
        let survivors = self.pods.iter().filter(|pod| !self.journal.given_up.contains(&pod.name));
        let is_repair = profile.chart == ChartRef::Builtin
            && self.is_hold_intact()
            && self.ready().count() < survivors.count();

        match next {
            _ if self.journal.given_up.is_empty() => Ok(()),
            None | Some(Recover | Restore | Rebuild | Purge) => Ok(()),
            Some(Install | Upgrade) if is_repair => Ok(()),
            Some(_) => Err(self.given_up_refusal(profile)),
        }
    }

    pub(crate) fn given_up_refusal(&self, profile: &Profile) -> Failure {
        let effect = if self.awaits_replacements() {
            "starts over with empty volumes for those brokers, and asks first"
        } else {
            "finishes the recovery"
        };
        Failure::before_changes(ErrorKind::Mismatch, self.describe_given_up())
            .hint(mqctl!["recover", profile.name].comment(effect))
            .code(ErrorCode::GivenUp)
    }
}
