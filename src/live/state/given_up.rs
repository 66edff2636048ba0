//! Brokers that the cluster went on without. Together they could revive the old cluster, so nothing
//! may start them until their volumes have been replaced.

use super::{BrokerPod, ClusterState, PodState};
use crate::chart::ResourceNames;
use crate::context::operation::OperationKind;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::pod::PodSpec;
use crate::live::journal::SavedStatefulSet;
use crate::profile::Profile;
use crate::text::{Command, mqctl, text};

/// What takes the place of `mqctl install` during a hold, for a release without a profile.
pub(crate) const DEPLOY_WITHOUT_PODS: &str =
    "deploy the release as before but with 0 replicas, so that no old broker starts";

impl ClusterState {
    /// Whether the recovery that gave up on brokers has finished, and they're still held back.
    pub(crate) fn awaits_replacements(&self) -> bool {
        self.journal.recovery.as_ref().is_some_and(|recovery| recovery.is_serving)
            && self.is_hold_intact()
    }

    /// The given-up brokers that were cut off, and aren't known to have stopped since.
    pub(crate) fn possibly_running_elsewhere(&self) -> impl Iterator<Item = &str> {
        let cut_off = self.journal.recovery.iter().flat_map(|recovery| &recovery.cut_off);
        cut_off.filter(|broker| !broker.is_gone).map(|broker| broker.pod.as_str())
    }

    fn is_hold_intact(&self) -> bool {
        self.pods_held_back && self.journal.given_up.iter().all(|pod| self.is_held(pod))
    }

    /// Whether the start gate stops both the current pod of this name, if any, and the next one.
    pub(crate) fn is_held(&self, name: &str) -> bool {
        let pod = self.pods.iter().find(|pod| pod.name == name);
        self.held_pods.iter().any(|held| held == name)
            && self.has_gate_for_new_pods()
            && pod.is_none_or(BrokerPod::is_before_gate)
    }

    /// While a command has removed the StatefulSet, the next pods come from the copy that it saved.
    fn has_gate_for_new_pods(&self) -> bool {
        let saved =
            || self.journal.saved_stateful_set.as_ref().is_some_and(SavedStatefulSet::has_gate);
        self.pod_spec().map_or_else(saved, PodSpec::has_start_gate)
    }

    /// Whether the survivors can be operated as a cluster of their own. An unfinished recovery goes
    /// first, unless it's stuck on a survivor that may need a change in order to start.
    pub(crate) fn can_operate_survivors(&self) -> bool {
        let mut survivors = self.pods.iter().filter(|it| !self.journal.given_up.contains(&it.name));
        let needs_repair = self.is_hold_intact() && survivors.any(|it| it.state != PodState::Ready);

        !self.journal.given_up.is_empty()
            && !self.is_hold_record_damaged
            && (self.awaits_replacements() || needs_repair)
    }

    /// Drops these pods from the state.
    pub(crate) fn leave_out(&mut self, given_up: &[String]) {
        self.pods.retain(|pod| !given_up.contains(&pod.name));
        if let Some(set) = &mut self.stateful_set {
            set.leave_out(given_up, &self.pods);
        }
    }

    /// Whether a recovery has nothing to start the survivors from until the chart is installed again.
    pub(crate) fn is_uninstalled_during_hold(&self) -> bool {
        let can_be_recreated = self.journal.stateful_set().is_some() && !self.services.is_empty();
        !self.journal.given_up.is_empty() && self.stateful_set.is_none() && !can_be_recreated
    }

    /// No recovery gives up on every broker, so only the pods themselves can confirm such a record.
    pub(super) fn correct_given_up(&mut self, names: &ResourceNames) {
        // The profile may have fewer brokers than the cluster, and so may a StatefulSet that was
        // scaled by hand.
        let live = self.stateful_set.as_ref().and_then(|set| set.spec.replicas);
        let saved = self.journal.stateful_set().and_then(SavedStatefulSet::replicas);
        let deployed = self.deployed_size().or(u32::try_from(self.claims.len()).ok());
        let size = live.max(saved).max(deployed).unwrap_or(0);
        let covers_all = |pods: &[String]| {
            size > 0 && (0..size).all(|it| pods.contains(&format!("{}-{it}", names.stateful_set)))
        };
        if !covers_all(&self.journal.given_up) {
            return;
        }

        let mut held = self.journal.given_up.clone();
        held.retain(|pod| match self.stateful_set {
            Some(_) => self.is_held(pod),
            None => self.held_pods.contains(pod),
        });
        self.change_given_up(if covers_all(&held) { Vec::new() } else { held });
        self.is_hold_record_damaged = true;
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
            _ if self.is_hold_record_damaged => {
                "the record of given-up brokers is damaged, because it lists all of them".to_owned()
            }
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
        use OperationKind::{Backup, Install, Purge, Rebuild, Recover, Restore};

        // New brokers would have the old names, and no fence. Only `recover` can check that the old
        // processes are gone, and it needs the survivors for that.
        let must_check_first =
            self.possibly_running_elsewhere().next().is_some() && self.has_survivor_within_reach();

        match next {
            _ if self.journal.given_up.is_empty() && !self.is_hold_record_damaged => Ok(()),
            Some(Install) if self.is_uninstalled_during_hold() && !self.is_hold_record_damaged => {
                Ok(())
            }
            Some(Restore | Rebuild) if must_check_first => Err(self.given_up_refusal(profile)),
            None | Some(Recover | Restore | Rebuild | Purge) => Ok(()),
            Some(Backup) if self.awaits_replacements() => Ok(()),
            Some(next) if next.works_on_survivors() && self.can_operate_survivors() => Ok(()),
            Some(next) => {
                let mut failure = self.given_up_refusal(profile);
                if let Some(reason) = why_it_needs_all_brokers(next) {
                    failure.message = format!("{}\n  {reason}", failure.message);
                }
                Err(failure)
            }
        }
    }

    /// Whether a survivor is ready, or only lacks an `install` or a `start`. If it fails to come up
    /// then, this turns false, so a restore or a rebuild remains as the last resort.
    fn has_survivor_within_reach(&self) -> bool {
        let journal = &self.journal;
        let is_survivors = |name: &str| !journal.given_up.iter().any(|pod| name.ends_with(pod));
        let mut claims = self.claims.iter().map(|claim| &claim.metadata);
        let has_volume = claims.any(|it| it.deletion_timestamp.is_none() && is_survivors(&it.name));

        // These remove the release themselves, and have to be able to resume.
        let is_being_replaced = journal.restore().is_some() || journal.rebuild().is_some();
        let is_switched_off = self.is_uninstalled_during_hold() || self.can_be_started();

        self.ready().any(is_survivors) || (is_switched_off && has_volume && !is_being_replaced)
    }

    /// A recovery forces the boot, which brokers that were only scaled to zero don't need.
    pub(crate) fn start_survivors_command(&self, name: &str) -> Command {
        mqctl![if self.can_be_started() { "start" } else { "recover" }, name]
    }

    /// Whether the StatefulSet is scaled to zero, and not by a recovery that's still under way.
    pub(crate) fn can_be_started(&self) -> bool {
        self.stateful_set.as_ref().is_some_and(|set| set.replicas == 0)
            && (self.journal.recovery.is_none() || self.awaits_replacements())
    }

    pub(crate) fn given_up_refusal(&self, profile: &Profile) -> Failure {
        let recover = mqctl!["recover", profile.name];
        let hint = if self.is_hold_record_damaged {
            mqctl!["abandon", profile.name].comment("drops the record, and starts no broker")
        } else if self.is_uninstalled_during_hold() && profile.unmanaged().is_some() {
            text![DEPLOY_WITHOUT_PODS, ", then: ", recover]
        } else if self.is_uninstalled_during_hold() {
            mqctl!["install", profile.name].comment("reuses the volumes, and holds them back")
        } else if self.awaits_replacements() && self.ready().next().is_none() {
            self.start_survivors_command(&profile.name).comment("starts the other brokers")
        } else if self.awaits_replacements() {
            recover.comment("starts over with empty volumes for those brokers, and asks first")
        } else {
            recover.comment("finishes the recovery")
        };
        Failure::before_changes(ErrorKind::Mismatch, self.describe_given_up())
            .hint(hint)
            .code(ErrorCode::GivenUp)
    }
}

fn why_it_needs_all_brokers(operation: &OperationKind) -> Option<&'static str> {
    use OperationKind::{Delete, Migrate, RotateCookie, Stop};

    Some(match operation {
        RotateCookie => "they couldn't follow a new cookie, which all brokers have to get together",
        Stop | Delete => "only a running survivor can check that their old processes are gone",
        Migrate => "a migration would leave their volumes, the start gate and the fence behind",
        _ => return None,
    })
}
