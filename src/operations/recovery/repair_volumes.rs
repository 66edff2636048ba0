//! Removes from the volumes what ends each start of a broker: a damaged file, or the lock file of
//! an interrupted schema upgrade.

use super::Recovery;
use super::backup_data::COPY_SECONDS;
use crate::diagnosis::catalog::FileKind;
use crate::diagnosis::evidence::damage::loss_of_repair;
use crate::engine::{Impact, Loss, Step};
use crate::error::{ErrorKind, Failure};
use crate::kube::recovery;
use crate::operations::brokers::roll;

impl Recovery<'_> {
    /// Returns the steps that repair the volumes. They come before the step that waits for these
    /// brokers, as they cannot start until then.
    ///
    /// # Errors
    /// The user does not want helper pods.
    pub(super) fn repair_volumes(&self) -> Result<Vec<Step>, Failure> {
        let mut pods = self.names.pods.clone();
        pods.retain(|pod| self.needs_repair(pod));
        if !pods.is_empty() && !self.input.helper_pods {
            let message = format!("only a helper pod can repair the volume of {}", pods.join(", "));
            return Err(Failure::before_changes(ErrorKind::Usage, message)
                .hint("run the same command without --no-helper-pods"));
        }

        let mut steps = self.repair_files();
        steps.extend(self.remove_upgrade_locks());

        // The new pods start at once. The old ones would wait for the end of their back-off.
        pods.retain(|pod| self.details.first.contains(pod));
        let last = steps.pop().map(|step| roll::delete_stuck_pods(self.state, step, &pods));
        steps.extend(last);
        Ok(steps)
    }

    pub(super) fn needs_repair(&self, pod: &str) -> bool {
        self.is_locked(pod) || self.evidence.repairable_files().any(|(damaged, _)| damaged == pod)
    }

    /// A repair that can lose data copies the whole folder first: the broker deletes the files of
    /// queues that it no longer knows.
    fn repair_files(&self) -> Vec<Step> {
        let base = &self.names.data_dir;

        let mut steps = Vec::new();
        for (pod, file) in self.evidence.repairable_files() {
            let broker = self.evidence.name_of(pod);
            let title = format!("repair the damaged file of {pod}");
            let repair = recovery::repair_file(base, &broker, file.into());

            let loss = loss_of_repair(file, self.evidence.has_intact_majority());
            let (step, script) = match loss {
                Some(loss) => (
                    Step::new(Impact::Destructive, title, "copies the broker's folder first")
                        .effects(vec![format!("the repair loses {loss}")])
                        .loses([Loss::Broker(pod.to_owned())]),
                    recovery::copy_folder(base, &broker) + &repair,
                ),
                None if file == FileKind::FeatureFlags && self.names.pods.len() == 1 => (
                    Step::changes(title, "keeps a copy of the file").effects(vec![
                        "only the required feature flags stay on; `upgrade` enables the others"
                            .to_owned(),
                    ]),
                    repair,
                ),
                None => (Step::changes(title, "keeps a copy of the file"), repair),
            };

            let step = step.done(format!("file of {pod} repaired; copy in {base}/mqctl-copy-of-*"));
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
        let detail = "an interrupted schema upgrade left it, and it prevents each start; \
                      RabbitMQ's backup stays";
        let step = Step::changes(format!("remove the lock file on {list}"), detail)
            .done(format!("lock file removed on {list}"));
        Some(self.run_in_helper_pods(step, &scripts, COPY_SECONDS))
    }

    fn is_locked(&self, pod: &str) -> bool {
        self.evidence.node(pod).is_some_and(|node| !node.runs && node.has_upgrade_lock())
    }
}
