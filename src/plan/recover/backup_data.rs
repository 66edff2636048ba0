//! Copies the brokers' data folders before one of the brokers loads metadata that may not be the newest. Brokers that
//! join it remove the folders of queues that it does not know. Pure.

use std::time::Duration;

use super::Recovery;
use crate::plan::{Condition, Step};
use crate::recovery::evidence::Verdict;
use crate::recovery::node_reading::MetadataStore;
use crate::recovery::shutdown_order::Confidence;
use crate::recovery::strategy::Strategy;
use crate::terminal::shell;
use crate::tools::kubectl::helper_pod::HelperPod;
use crate::tools::kubectl::{self, recovery};
use crate::tools::process::StdinPart;

/// The time limit for a copy, in seconds. Copying a large volume takes minutes.
const TO_COPY: u32 = 3600;
/// Additional seconds to schedule a helper pod and to pull its image.
const TO_START: u32 = 60;

impl Recovery<'_> {
    /// Returns the step that copies the folders. It comes before the note of the recovery: a run that finishes an
    /// interrupted recovery has the copies already, and would copy data that has changed since.
    pub(super) fn copies(&self) -> Option<Step> {
        let scripts: Vec<(String, String)> = self.copied().map(|node| (node.clone(), self.copy_of(node))).collect();
        (self.input.noted.is_none() && self.wants_copies()).then(|| {
            let title = format!("copy the folders of {}", self.copied().cloned().collect::<Vec<_>>().join(", "));
            let step = Step::changes(title, "to their own volumes, because it is not certain which broker is newest");
            self.run_in_helper_pods(step, &scripts, TO_COPY).done("folders copied")
        })
    }

    pub(super) fn wants_copies(&self) -> bool {
        self.should_copy() && self.unreachable_volume().is_none()
    }

    /// Returns whether copies are needed. A force boot of the broker that certainly has the newest metadata loses
    /// nothing.
    fn should_copy(&self) -> bool {
        let Verdict::Mnesia(order) = &self.input.evidence.verdict else { return false };
        let certain = order.confidence == Confidence::Certain && order.newest.first() == self.input.way.first.first();
        self.input.strategy == Strategy::ForceBoot && !certain && self.input.helper_pods
    }

    /// Returns why a helper pod cannot use one of the volumes: some can only be mounted by the broker's own pod.
    fn unreachable_volume(&self) -> Option<String> {
        let claim = |pod| Some(&self.names.claims[self.ordinal(pod)?]);
        self.copied().find_map(|pod| self.input.state.node_for_helper_pod(pod, claim(pod)?).err())
    }

    pub(super) fn no_backup_warning(&self) -> Option<String> {
        let why = self.unreachable_volume().filter(|_| self.should_copy() && self.input.noted.is_none())?;
        Some(format!("it is not certain which broker is newest, and mqctl cannot copy the folders first: {why}"))
    }

    fn copied(&self) -> impl Iterator<Item = &String> {
        let nodes = self.input.evidence.nodes.iter().filter(|node| node.store() == Some(MetadataStore::Mnesia));
        nodes.map(|node| &node.pod)
    }

    fn copy_of(&self, pod: &str) -> String {
        recovery::copy_folder(&self.names.data_dir, &self.input.evidence.name_of(pod))
    }

    /// Adds actions that run each script in a helper pod with access to the broker's volume. The helper pods run at the
    /// same time and are deleted afterwards.
    pub(super) fn run_in_helper_pods(&self, step: Step, scripts: &[(String, String)], seconds: u32) -> Step {
        let helpers: Vec<(&str, StdinPart)> =
            scripts.iter().filter_map(|(pod, script)| self.helper(pod, script, seconds)).collect();
        let names: Vec<String> = helpers.iter().map(|(name, _)| format!("pod/{name}")).collect();
        let remove = kubectl::delete(self.target, &names);
        // A helper pod that an earlier run has left would not run again.
        let mut step = step.run(remove.clone());
        let timeout = Duration::from_secs((seconds + TO_START).into());
        let completed: Vec<Condition> =
            helpers.iter().map(|(name, _)| Condition::Completed((*name).to_owned(), timeout)).collect();
        for (_, manifest) in helpers {
            step = step.run(kubectl::apply(self.target, vec![manifest]));
        }
        completed.into_iter().fold(step, Step::wait).run(remove)
    }

    fn helper(&self, pod: &str, script: &str, seconds: u32) -> Option<(&str, StdinPart)> {
        let n = self.ordinal(pod)?;
        let claim = &self.names.claims[n];
        let helper = HelperPod {
            name: &self.names.volume_readers[n],
            release: &self.target.release,
            claim,
            // The broker's own pod may be gone by then, while its volume is still attached to the node.
            machine: self.input.state.node_for_helper_pod(pod, claim).ok().flatten(),
            volume: &self.names.volume,
            broker: &self.names.container,
            set: &self.desired,
            image: &self.image(),
            user: (!self.input.state.assigns_users).then_some(self.names.user),
            script: script.to_owned(),
            writes: true,
            seconds,
        };
        Some((&self.names.volume_readers[n], StdinPart::Text(helper.manifest().to_string())))
    }

    /// Returns a note on where the copies are and how to remove them. Only the user can decide that they are not needed
    /// any more.
    pub(super) fn backup_notice(&self) -> Option<String> {
        let noted = self.input.noted.is_some_and(|noted| noted.copies);
        (noted || self.wants_copies()).then(|| {
            let remove = format!("rm -r {}/mqctl-copy-of-*", shell::quote(&self.names.data_dir));
            format!(
                "copies of the old folders are on the volumes; if no data is missing, delete them in each pod:\n    {}",
                self.target.exec(&self.names.pods[0], &["sh", "-c", &remove])
            )
        })
    }
}
