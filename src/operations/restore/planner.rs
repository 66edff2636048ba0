//! Plans a restore, which is an installation that populates its volumes before the brokers boot.
//!
//! The claims are created by the StatefulSet, so that volume placement follows pod scheduling.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::newcomers::Newcomers;
use super::old_release::OldRelease;
use super::{start_gate, trial_pod};
use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::helper_pod;
use crate::engine::helper_pods;
use crate::engine::journal::record;
use crate::engine::{Action, Condition, Plan, Step, Task, Verb};
use crate::error::Failure;
use crate::kube::annotations::BOOTED_TAG;
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::{StatefulSet, StatefulSetSpec};
use crate::kube::objects::{self, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::journal::{self, Journal, Operation, RestoreStage};
use crate::live::observe::StateQuery;
use crate::operations::backup::archive::Unpack;
use crate::operations::backup::counts;
use crate::operations::backup::delays::Holds;
use crate::operations::backup::repository::Backup;
use crate::operations::backup::volumes::{self, Volumes};
use crate::operations::brokers::login::log_in;
use crate::operations::brokers::ordered_start;
use crate::operations::brokers::volumes::KeepAside;
use crate::operations::brokers::{removal, shutdown, start};
use crate::operations::deploy::phases::{DeployPlan, Phases};
use crate::profile::Release;
use crate::rabbitmq::{backup, login};
use crate::system::process::StdinPart;
use crate::system::secret::SecretKind;
use crate::system::secrets_file;
use crate::text::{Text, mqctl, text};

pub(crate) struct RestorePlanner<'a> {
    pub(crate) release: &'a Release,
    pub(crate) backup: &'a Arc<Backup>,
    /// The administrator's password in the backup differs from the profile's.
    pub(crate) sets_password: bool,
}

impl RestorePlanner<'_> {
    /// `install` was planned as if the objects in `old` didn't exist. `new_set` is the StatefulSet
    /// that it creates.
    pub(crate) fn plan(
        &self,
        install: DeployPlan,
        old: &Live,
        old_release: &OldRelease,
        new_set: &Value,
        note: &journal::Restore,
    ) -> Result<Plan> {
        let DeployPlan { mut outline, phases } = install;
        let Phases {
            create_secret,
            trial: _,
            resume: _,
            backup,
            prepare,
            helm,
            boot,
            import,
            log_in,
            configure,
            compare,
        } = phases;
        let helm = helm.context("the installation has no Helm step")?;

        // Creating the Secret also creates the Lease. Nothing else may change before the trial.
        let mut steps = Vec::from_iter(create_secret);
        steps.extend(trial_pod::step(self.release, old, new_set));
        steps.push(self.begin(old_release, note));
        steps.extend(backup);
        steps.extend(prepare);

        steps.extend(self.make_room(old, old_release, note));
        steps.extend(self.hold_back());
        steps.push(helm);

        steps.push(self.create_volumes(&objects::read::<StatefulSet>(new_set)?.spec)?);
        steps.extend(self.fill_volumes(note));
        steps.extend(self.start(old, 0));
        steps.push(counts::compare(self.backup));
        steps.extend(self.newcomers().join(old));
        steps.extend(old_release.leave());
        steps.push(self.finish(note));

        // The rest is an ordinary installation.
        steps.extend(boot);
        steps.extend(import);
        steps.extend(log_in);
        steps.extend(configure);
        steps.extend(compare);

        outline.warnings.extend(self.warnings());
        outline.next_steps.insert(0, self.result().into());
        Ok(Plan {
            command: "backup restore",
            summary: self.summary(),
            steps,
            fails_on_stuck_pods: true,
            ..outline
        })
    }

    /// Plans the rest of a restore whose volumes already hold the data. An installation follows.
    pub(crate) fn resume(
        &self,
        state: &Live,
        old_release: &OldRelease,
        note: &journal::Restore,
    ) -> Plan {
        let running = state.stateful_set.as_ref().map_or(0, |set| set.replicas as usize);
        let mut steps = self.start(state, running);
        steps.push(counts::compare(self.backup));
        steps.extend(self.newcomers().join(state));
        steps.extend(old_release.leave());
        steps.push(self.finish(note));
        let wait = Step::reads(Verb::WAIT_FOR, "all brokers", "").wait(Condition::AllReady);
        steps.push(wait.done("All brokers are ready"));
        steps.push(log_in(self.release));

        Plan {
            summary: self.summary(),
            fails_on_stuck_pods: true,
            ..Plan::new("backup restore", self.release, state, steps)
        }
    }

    fn begin(&self, old_release: &OldRelease, note: &journal::Restore) -> Step {
        let operation = Operation::Restore(note.clone());
        let replaced = old_release.record.clone();

        let mut step =
            Step::changes(Verb::RECORD, "the restore", "so that it can be resumed or abandoned");
        if replaced.is_some() {
            step.warnings.push(text![
                "the old volumes are kept until you delete them. Until the message counts match, \
                 you can bring the old cluster back with ",
                mqctl!["abandon", self.release.profile.name]
            ]);
        }

        let begin = move |journal: &mut Journal| {
            journal.operation = Some(operation.clone());
            journal.replaced.clone_from(&replaced);
        };
        step.record(&self.release.target, begin).internal()
    }

    /// Removes the old release. Any volume that appears after these steps belongs to the restore.
    fn make_room(
        &self,
        old: &Live,
        old_release: &OldRelease,
        note: &journal::Restore,
    ) -> Vec<Step> {
        let Release { target, names, .. } = self.release;

        let mut steps = Vec::new();
        let mut last = Step::changes(Verb::RECORD, "progress", "in the journal").internal();
        if old.release.is_present() || old.has_existing_data() {
            steps = removal::replace(old, &old_release.kept);
        } else {
            // The volumes that this annotation describes may have been deleted by hand.
            last = last.run(kubectl::remove_annotation(target, &names.secret, BOOTED_TAG));
        }

        for volume in &old_release.already_aside {
            last = last.action(KeepAside(volume.clone()));
        }
        steps.push(last.action(self.record(note, RestoreStage::Filling)));
        steps
    }

    fn summary(&self) -> String {
        let Backup { entry, manifest, .. } = &**self.backup;
        format!("Restore {} from `{}`: {}", entry.id, entry.namespace, manifest.summary())
    }

    pub(crate) fn result(&self) -> String {
        format!("Restored {} from backup {}.", self.release.name(), self.backup.entry.id)
    }

    fn warnings(&self) -> Vec<Text> {
        let mut warnings = vec![
            "messages consumed since the backup will be redelivered, and expired ones \
                 will be gone"
                .into(),
        ];
        if let Some(gap) = self.backup.manifest.describe_gap() {
            warnings.push(format!("the backup {gap}; empty brokers will take over").into());
        }
        let origin = &self.backup.entry.namespace;
        let namespace = &self.release.target.namespace;
        if origin != namespace {
            let risk =
                format!("anyone with access to `{namespace}` will be able to read its messages");
            warnings.push(format!("the backup comes from namespace `{origin}`; {risk}").into());
        }
        if self.sets_password {
            let user = &self.backup.manifest.username;
            let profile = &self.release.profile;
            let file = secrets_file::title(&profile.secrets_files().own, &profile.path);
            warnings.push(text![
                format!("`{user}` will get this profile's password instead of the backup's. "),
                format!("To keep the backup's, use the old secrets file as {file}")
            ]);
        }
        if !start_gate::exists(self.release) {
            let why = "this chart briefly starts empty brokers, and messages sent to them are lost";
            warnings
                .push(format!("keep publishers stopped until the restore finishes: {why}").into());
        }
        warnings
    }

    fn record(&self, note: &journal::Restore, stage: RestoreStage) -> Action {
        let restore = Operation::Restore(journal::Restore { stage, ..note.clone() });
        record(&self.release.target, move |journal| journal.operation = Some(restore.clone()))
    }

    fn newcomers(&self) -> Newcomers<'_> {
        Newcomers { release: self.release, manifest: &self.backup.manifest }
    }

    fn hold_back(&self) -> Option<Step> {
        let detail = "so that empty brokers don't accept clients";
        let step = Step::changes(Verb::CLOSE, "the start gate", detail)
            .run(start_gate::close(self.release, &self.release.names.pods))
            .internal();
        start_gate::exists(self.release).then_some(step)
    }

    fn create_volumes(&self, spec: &StatefulSetSpec) -> Result<Step, Failure> {
        let step = Step::changes(Verb::CREATE, "the volumes", "and remove the empty pods")
            .wait(Condition::Started(self.release.names.pods.clone()));

        Ok(shutdown::stop_new_brokers(self.release, spec, step)?
            .run(start_gate::open(self.release)))
    }

    fn fill_volumes(&self, note: &journal::Restore) -> Vec<Step> {
        let Self { release, backup, .. } = *self;

        let mut steps = vec![
            Step::changes(Verb::START, "the helper pods", "one per volume")
                .action(CreateHelperPods(release.clone())),
        ];
        for (index, ordinal) in backup.manifest.ordinals().into_iter().enumerate() {
            let mount = volumes::helper_mount(release, ordinal);
            let is_running = Condition::Running(mount.pod.clone());
            let unpack = Unpack { backup: Arc::clone(backup), index, mount };
            steps.push(unpack.step().wait(is_running).action(unpack));
        }
        steps.extend(self.newcomers().empty_volumes());

        steps.push(
            Step::changes(Verb::DELETE, "the helper pods", "")
                .run(helper_pod::delete(&release.target, &release.names.volume_readers))
                .action(self.record(note, RestoreStage::Filled)),
        );
        steps
    }

    /// Starts the brokers that have a copy.
    ///
    /// `running` is the number of replicas that an interrupted restore already started.
    fn start(&self, live: &Live, running: usize) -> Vec<Step> {
        let target = &self.release.target;
        let manifest = &self.backup.manifest;
        let holds = Holds::new(manifest);

        let mut steps = Vec::new();
        let mut started = 0;
        let copied = manifest.pods();
        for size in manifest.start_sequence().filter(|size| *size >= running.min(copied.len())) {
            let pods = copied[started..size].to_vec();
            let replicas = running.max(manifest.ordinals()[size - 1] + 1);
            let list = pods.join(", ");
            let detail =
                if started == 0 { "with the newest data" } else { "once each queue has a leader" };
            let step = self.newcomers().hold_back(Step::changes(Verb::START, list, detail));
            let mut step = start::start_first(live, step, replicas);
            if manifest.is_cold {
                step.actions.extend(ordered_start::after_cold_backup(live, replicas));
            }

            // An interrupted count leaves the ports closed, so the pods would never become ready.
            if running >= copied.len() {
                step = holds.admit_clients(target).into_iter().fold(step, Step::try_run);
            }

            // Some charts' probes log in, and the next pod may be waiting for them to pass.
            if self.sets_password && started == 0 {
                let change = login::change_password(&manifest.username, SecretKind::Password);
                step = step
                    .wait(Condition::Booted(pods[..1].to_vec()))
                    .repeat(change.op(target, &pods[0]));
            }

            step = step
                .wait(Condition::Booted(pods))
                .repeat(backup::await_leaders(size).op(target, &manifest.newest().pod));
            steps.push(step);
            started = size;
        }
        steps.extend(holds.release_step(target));
        steps
    }

    /// Everything after this step is an ordinary installation.
    fn finish(&self, note: &journal::Restore) -> Step {
        let backup = self.backup.note();
        Step::changes(Verb::FINISH, "the restore", "")
            .record(&self.release.target, move |journal| journal.last_backup = Some(backup.clone()))
            .action(self.record(note, RestoreStage::Counted))
            .internal()
    }
}

/// Helper pods copy fields from the StatefulSet, which the operator doesn't create until the plan
/// is running.
#[derive(Debug)]
struct CreateHelperPods(Release);

impl CreateHelperPods {
    fn apply(&self, manifest: Vec<StdinPart>) -> Op {
        let Release { target, names, .. } = &self.0;
        let pods: Vec<_> = names.volume_readers.iter().map(|pod| Kind::Pod.named(pod)).collect();
        kubectl::apply(target, &pods, manifest)
    }
}

impl Task for CreateHelperPods {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.apply(Vec::new())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Self(release) = self;
        let query = StateQuery { asks_helm: false, ..StateQuery::new(release, &[]) };
        let state = &Live::observe(&run.context.tools, &query)?;
        let set = &state.manifest().context("the StatefulSet is gone")?;

        let volumes = Volumes { release, state, set };
        let pods: Vec<_> = (0..release.names.pods.len())
            .map(|ordinal| volumes.helper_pod(ordinal, true))
            .collect();
        let pods = helper_pods::adapt_all(run, set, &pods);
        let list = json!({"apiVersion": "v1", "kind": "List", "items": pods});
        let apply = self.apply(vec![StdinPart::Text(list.to_string())]);
        run.require(apply.command()).map(drop)
    }
}
