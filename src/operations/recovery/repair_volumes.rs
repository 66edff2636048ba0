//! Fixes files that keep a broker from starting: a damaged file, or the lock file from an
//! interrupted schema upgrade.

use super::Recovery;
use super::backup_data::COPY_SECONDS;
use crate::diagnosis::catalog::FileKind;
use crate::diagnosis::outage::evidence::damage::repair_loss;
use crate::engine::{Danger, Loss, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::live::recovery;
use crate::operations::brokers::stuck_pods;

impl Recovery<'_> {
    /// These steps must run before the wait for the affected brokers, which can't start without
    /// them.
    ///
    /// # Errors
    /// The user disabled helper pods.
    pub(super) fn repair_volumes(&self) -> Result<Vec<Step>, Failure> {
        let mut pods = self.names.pods.clone();
        pods.retain(|pod| self.needs_repair(pod));
        if !pods.is_empty() && !self.input.helper_pods {
            let message =
                format!("cannot repair the data on {} without a helper pod", pods.join(", "));
            return Err(Failure::before_changes(ErrorKind::Usage, message)
                .hint("run the same command without --no-helper-pods"));
        }

        let mut steps = self.repair_files();
        steps.extend(self.remove_upgrade_locks());

        // New pods start immediately, whereas the old ones would sit out their back-off.
        pods.retain(|pod| self.details.first.contains(pod));
        let last = steps.pop().map(|step| stuck_pods::delete(self.state, step, &pods));
        steps.extend(last);
        Ok(steps)
    }

    pub(super) fn needs_repair(&self, pod: &str) -> bool {
        self.is_locked(pod) || self.evidence.repairable_files().any(|(damaged, _)| damaged == pod)
    }

    /// A repair that can lose data copies the whole directory first, because the broker deletes the
    /// files of queues it no longer knows about.
    fn repair_files(&self) -> Vec<Step> {
        let base = &self.names.data_dir;

        let mut steps = Vec::new();
        for (pod, file) in self.evidence.repairable_files() {
            let broker = self.evidence.name_of(pod);
            let object = format!("the damaged file on {pod}");

            let loss = repair_loss(file, self.evidence.has_intact_majority());
            let step = match loss {
                Some(loss) => Step::destroys(
                    Danger::DeletesData,
                    Verb::REPAIR,
                    object,
                    "backs up the data directory first",
                )
                .effects(vec![format!("The repair will lose {loss}")])
                .loses([Loss::Broker(pod.to_owned())]),
                None if file == FileKind::FeatureFlags && self.names.pods.len() == 1 => {
                    Step::changes(Verb::REPAIR, object, "keeps a copy of the file").effects(vec![
                        "Only the required feature flags will stay enabled until the next \
                         `upgrade`"
                            .to_owned(),
                    ])
                }
                None => Step::changes(Verb::REPAIR, object, "keeps a copy of the file"),
            };

            let copy = loss.map(|_| recovery::copy_dir(base, &broker)).unwrap_or_default();
            let script = recovery::repair_file(base, &broker, file.into(), &copy);

            let step =
                step.done(format!("Repaired the file on {pod} (backup in {base}/mqctl-copy-of-*)"));
            steps.push(self.run_in_helper_pods(step, &[(pod.to_owned(), script)], COPY_SECONDS));
        }
        steps
    }

    fn remove_upgrade_locks(&self) -> Option<Step> {
        let mut locked = self.names.pods.clone();
        locked.retain(|pod| self.is_locked(pod));
        if locked.is_empty() {
            return None;
        }

        let mut scripts = Vec::new();
        for pod in &locked {
            let broker = self.evidence.name_of(pod);
            let script = recovery::remove_upgrade_lock(&self.names.data_dir, &broker);
            scripts.push((pod.clone(), script));
        }

        let list = locked.join(", ");
        let detail =
            "left by an interrupted schema upgrade, it blocks startup; RabbitMQ's backup is kept";
        let step = Step::changes(Verb::REMOVE, format!("the lock file on {list}"), detail);
        Some(self.run_in_helper_pods(step, &scripts, COPY_SECONDS))
    }

    fn is_locked(&self, pod: &str) -> bool {
        self.evidence.node(pod).is_some_and(|node| !node.runs && node.has_upgrade_lock())
    }
}
