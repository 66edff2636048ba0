//! Copies the brokers' data directories before one of them loads metadata that may be stale.
//! Brokers that join it delete the directories of any queues it doesn't know about.

use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use super::Recovery;
use crate::chart::ResourceNames;
use crate::diagnosis::outage::evidence::Conclusion;
use crate::diagnosis::outage::evidence::broker_reading::MetadataStore;
use crate::diagnosis::outage::evidence::shutdown_order::Confidence;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::execution::Execution;
use crate::engine::helper_pod::{self, HelperPod};
use crate::engine::helper_pods::StartHelperPod;
use crate::engine::run::run_action;
use crate::engine::{Condition, Step, Task, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::recovery;
use crate::text::{Command, mqctl};
use crate::text::{Text, shell, text};
use crate::ui::output;
use crate::ui::progress::without_bars;
use crate::ui::prompt;

/// Copying a large volume takes minutes.
pub(super) const COPY_SECONDS: u32 = 3600;
/// Extra time for Kubernetes to report that a script has ended.
const REPORT_SECONDS: u32 = 60;

impl Recovery<'_> {
    /// This step runs before the recovery is recorded in the journal. A resumed run therefore
    /// already has the copies, and doesn't copy data that has changed since.
    pub(super) fn copy_dirs(&self) -> Option<Step> {
        if self.is_resumed() || !self.should_copy() {
            return None;
        }

        let pods = self.pods_to_copy();
        let mut scripts = Vec::new();
        for pod in &pods {
            let script = recovery::copy_dir(&self.names.data_dir, &self.evidence.name_of(pod));
            scripts.push((pod.clone(), script));
        }

        let step = Step::changes(
            Verb::BACK_UP,
            format!("the data on {}", pods.join(", ")),
            "to the same volumes, since it's unclear which broker is newest",
        );
        let copy = match self.unreachable_volume() {
            Some(why) => Err(why),
            None => Ok(self.run_in_helper_pods(step.clone(), &scripts, COPY_SECONDS)),
        };

        let name = &self.profile.name;
        let without = mqctl!["force-boot", name, "--broker", self.first_pod(), "--no-helper-pods"];
        Some(step.action(SafetyCopy { copy, without }))
    }

    pub(super) fn wants_copies(&self) -> bool {
        self.should_copy() && self.unreachable_volume().is_none()
    }

    /// No copies are needed to force-boot a broker that is known to have the newest metadata.
    fn should_copy(&self) -> bool {
        let Conclusion::Mnesia(order) = &self.evidence.conclusion else { return false };
        let is_certain = order.confidence == Confidence::Certain
            && order.newest.first() == self.details.first.first();
        self.input.strategy == Strategy::ForceBoot && !is_certain && self.input.helper_pods
    }

    /// Returns why a helper pod cannot use one of the volumes: some can only be mounted by the
    /// broker's own pod.
    fn unreachable_volume(&self) -> Option<String> {
        self.pods_to_copy().iter().find_map(|pod| {
            let claim = &self.names.claims[self.ordinal(pod)?];
            self.state.node_for_helper_pod(pod, claim).err()
        })
    }

    fn pods_to_copy(&self) -> Vec<String> {
        self.evidence.pods_where(|node| {
            node.store() == Some(MetadataStore::Mnesia) && node.absence.is_none()
        })
    }

    pub(super) fn no_backup_warning(&self) -> Option<Text> {
        if self.is_resumed() || !self.should_copy() {
            return None;
        }

        let why = self.unreachable_volume()?;
        Some(text![
            "it's unclear which broker is newest, and mqctl cannot back up the data \
             directories first: ",
            why
        ])
    }

    /// Explains where the copies are and how to remove them. Only the user can decide that they're
    /// no longer needed.
    pub(super) fn backup_notice(&self) -> Vec<Text> {
        let copied_earlier = self.input.in_progress.is_some_and(|earlier| earlier.copies);
        if !copied_earlier && !self.wants_copies() {
            return Vec::new();
        }

        let notice = "If nothing is missing, delete any copies of the old data in each pod:";
        let remove = format!("rm -r {}/mqctl-copy-of-*", shell::quote(&self.names.data_dir));
        vec![
            notice.into(),
            text!["    ", self.target.exec(self.earliest_pod(), &["sh", "-c", &remove])],
        ]
    }

    /// Runs each script in a helper pod that mounts the broker's volume. `scripts` holds (broker
    /// pod, script) pairs. The helper pods run concurrently and are deleted afterward.
    pub(super) fn run_in_helper_pods(
        &self,
        mut step: Step,
        scripts: &[(String, String)],
        seconds: u32,
    ) -> Step {
        let helpers: Vec<(&str, Value)> = scripts
            .iter()
            .filter_map(|(pod, script)| self.helper_pod(pod, script, seconds))
            .collect();
        let names: Vec<&str> = helpers.iter().map(|(name, _)| *name).collect();
        let delete = helper_pod::delete(self.target, &names);
        let timeout = Duration::from_secs((seconds + REPORT_SECONDS).into());

        // A helper pod left over from an earlier run wouldn't run again.
        step = step.run(delete.clone());
        for (_, pod) in &helpers {
            step = step.action(StartHelperPod { pod: pod.clone(), set: self.desired.clone() });
        }
        for (name, _) in helpers {
            step = step.wait(Condition::Completed(name.to_owned(), timeout));
        }
        step.run(delete)
    }

    /// The name and manifest of the helper pod for this pod's volume.
    fn helper_pod(&self, pod: &str, script: &str, seconds: u32) -> Option<(&str, Value)> {
        let ordinal = self.ordinal(pod)?;
        let claim = &self.names.claims[ordinal];

        let helper = HelperPod {
            name: &self.names.volume_readers[ordinal],
            target: self.target,
            claim,
            // The broker's own pod may be gone by then, while its volume is still attached to the
            // node.
            machine: self.state.node_for_helper_pod(pod, claim).ok().flatten(),
            volume: &self.names.volume,
            broker: &self.names.container,
            set: &self.desired,
            image: &self.image(),
            user: (!self.state.assigns_users).then_some(self.names.user),
            script: script.to_owned(),
            writes: true,
            seconds,
        };
        Some((&self.names.volume_readers[ordinal], helper.manifest()))
    }
}

/// Makes the copies. If that turns out to be impossible, only the user may decide to go on.
#[derive(Debug)]
struct SafetyCopy {
    /// The step that does the work, or why there can't be one.
    copy: Result<Step, String>,
    /// The same recovery without a copy.
    without: Command,
}

impl Task for SafetyCopy {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        self.copy.iter().flat_map(|step| step.ops(target, names)).collect()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let outcome = match &self.copy {
            Ok(step) => step.actions.iter().try_for_each(|action| run_action(run, action)),
            Err(why) => Err(Failure::new(ErrorKind::Mismatch, why).into()),
        };
        let Err(mut error) = outcome else { return Ok(()) };
        run.context.stop_if_interrupted()?;

        if run.context.can_prompt() {
            let goes_on = without_bars(|| {
                output::print_warning(format!("mqctl cannot make a safety copy: {error:#}"));
                prompt::confirm_midway("Force the boot without one? [y/N]")
            });
            if goes_on {
                run.done_message = Some("Skipped the safety copy".to_owned());
                let (target, names) = (&run.plan.target, &run.plan.names);
                return run
                    .require(helper_pod::delete(target, &names.volume_readers).command())
                    .map(drop);
            }
        }

        if let Some(failure) = error.downcast_mut::<Failure>() {
            failure.hints.truncate(1);
            failure.hints.push(self.without.clone().comment("goes on without a safety copy"));
        }
        Err(error)
    }
}
