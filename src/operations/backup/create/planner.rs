//! Plans a backup, and how to start the brokers again if it fails.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use super::health;
use super::tasks::{self, CopyVolume};
use super::watchdog::ArmWatchdogs;
use crate::context::operation::OperationKind;
use crate::engine::report::ready_line;
use crate::engine::{Action, Plan, Step, Verb};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::Live;
use crate::live::refusals::refusal;
use crate::operations::backup::attachments::collect::Collected;
use crate::operations::backup::delays::{self, Holds};
use crate::operations::backup::expiring;
use crate::operations::backup::manifest::Manifest;
use crate::operations::backup::mount::{ASSUMED_RATE, Mount};
use crate::operations::backup::repository::{Backup, origin_file};
use crate::operations::backup::retention::Retention;
use crate::operations::backup::volumes::{self, POD_RESTART_SECONDS, Volumes};
use crate::operations::brokers::offline::{self, Offline};
use crate::rabbitmq::backup::{BrokerCopy, write_data_id};
use crate::rabbitmq::delays::DelayFlow;
use crate::rabbitmq::queues::{ClusterQueues, QueueType};
use crate::text::plurals::{count, named};
use crate::text::{Text, mqctl};
use crate::ui::output::{format_age, format_bytes};

/// Estimated time to stop and start a broker, in seconds.
pub(crate) const RESTART: u64 = 15;

pub(crate) struct CreateInput<'a> {
    pub(super) offline: Offline<'a>,
    pub(super) volumes: Volumes<'a>,
    /// The planned backup. Sizes and counts are estimates until it runs.
    pub(super) backup: Backup,
    pub(super) attachments: Collected,
    pub(super) cluster: &'a ClusterQueues,
    pub(super) retention: Retention,
}

/// Why these brokers can't be copied one at a time.
///
/// With more than three brokers on Khepri, three copies must start together. A quorum queue with
/// members on those three could elect one of the two older copies, contradicting what the newest
/// has already applied.
pub(super) fn reason_for_cold(volumes: &Volumes<'_>, manifest: &Manifest) -> Option<String> {
    let reason = match manifest.copies.as_slice() {
        // A restore starts rolling copies in the order of their pods, which mustn't have gaps.
        _ if !manifest.is_whole() => "only the survivors are left",
        [_] => "the release has only one broker",
        [_, _] => "two brokers lose quorum when either one stops",
        [first, _, _, _, ..] if first.khepri => {
            "Khepri can't safely restore more than three brokers copied at different times"
        }
        // A rolling backup with a warning is better than none.
        _ if !can_start_together(volumes, manifest) => return None,
        _ => return moving_messages(manifest),
    };
    Some(reason.to_owned())
}

fn moving_messages(manifest: &Manifest) -> Option<String> {
    let DelayFlow { source, target } = *delays::between_copies(manifest).first()?;
    Some(format!(
        "messages expire from {} into {}, and a rolling backup copies those queues at \
         different times",
        source.id, target.id
    ))
}

/// Khepri needs a majority to boot, which never forms if the pods start one at a time.
fn can_start_together(volumes: &Volumes<'_>, manifest: &Manifest) -> bool {
    let needs_peers = manifest.newest().khepri && manifest.copies.len() > 1;
    let is_parallel = volumes.state.stateful_set.as_ref().is_some_and(|set| set.parallel);
    !needs_peers || !volumes.needs_helper_pods() || is_parallel
}

/// # Errors
/// Fails if the brokers wouldn't be able to start again after a full shutdown.
pub(super) fn create(input: CreateInput<'_>) -> Result<Plan, Failure> {
    let CreateInput { mut offline, volumes, backup, attachments, cluster, retention } = input;
    let Volumes { release, state, .. } = volumes;
    let backup = Arc::new(backup);
    let manifest = &backup.manifest;
    require_restartable(&volumes, manifest)?;
    if !volumes.needs_helper_pods() {
        offline.require_watchdog(backup.entry.id.as_str());
    }

    let began = manifest.began;
    let prepare = Step::changes(Verb::OPEN, "the repository", backup.repository.to_string())
        .record(&release.target, move |journal| journal.failed_backup = Some(began))
        .action(tasks::prepare_repository(Arc::clone(&backup), origin_file(state)));
    let mut steps = vec![attachments.add_to(prepare, &backup)];
    steps.extend(mark_data(&volumes, &backup));

    // Write the manifest before the last start. If that start fails, the backup matters even more.
    let copier = Copier { offline: &offline, volumes: &volumes, backup: &backup };
    let complete = write_manifest(&backup, &retention);
    let mut copying =
        if manifest.is_cold { copier.all_together(complete) } else { copier.in_turn(complete) };
    copying[0].effects = effects(&volumes, manifest, cluster).iter().map(Text::from).collect();
    steps.extend(copying);

    steps.push(health::check_afterwards(release));
    steps.extend(delete_earlier(&backup, retention));

    let mut warnings = Vec::new();
    if !manifest.is_cold {
        warnings.extend(cluster.stream_warning());
        if let Some(moving) = moving_messages(manifest) {
            warnings.push(format!("{moving}, so some messages may be missed or duplicated").into());
        }
    }
    warnings.extend(delays::warning(manifest).map(Text::from));
    warnings.extend(expiring::until_restore(manifest).map(Text::from));

    let order = if manifest.is_cold { "stopping all brokers" } else { "one broker at a time" };
    let mut plan = Plan {
        summary: format!("Back up {}, {order}", manifest.summary()),
        warnings,
        ..Plan::new("backup create", release, state, steps)
    };

    let largest = manifest.copies.iter().map(|copy| copy.bytes).max().unwrap_or_default();
    plan.stop_terms.copy_time = Duration::from_secs(largest / ASSUMED_RATE);
    if manifest.is_cold {
        plan.stop_terms.held_vhosts = Holds::new(manifest).vhosts();
    }
    Ok(plan)
}

fn require_restartable(volumes: &Volumes<'_>, manifest: &Manifest) -> Result<(), Failure> {
    let profile = &volumes.release.profile;
    if manifest.is_cold && !can_start_together(volumes, manifest) {
        let message =
            "the pods start one at a time, so Khepri could not reach quorum after a full shutdown";
        let failure = refusal(ErrorCode::KhepriLeader, message);
        if profile.unmanaged().is_some() {
            let change = "set `podManagementPolicy: Parallel` in the tool that deploys the release";
            return Err(failure.hint(change).hint("or leave out --cold"));
        }

        let upgrade = mqctl!["upgrade", profile.name, "--recreate-statefulset"];
        return Err(failure
            .hint(Text::setting(profile.parallel_setting()).comment("in the profile"))
            .hint(upgrade.comment("to apply it")));
    }
    Ok(())
}

struct Copier<'a> {
    offline: &'a Offline<'a>,
    volumes: &'a Volumes<'a>,
    backup: &'a Arc<Backup>,
}

impl Copier<'_> {
    /// `complete` is the step that follows the last copy.
    fn in_turn(&self, complete: Step) -> Vec<Step> {
        let mut steps = Vec::new();
        for (index, pod) in self.backup.manifest.pods().iter().enumerate().rev() {
            let stop = Step::changes(Verb::STOP, pod, "once it's safe for the queues");
            let mut last_actions = Vec::from_iter(self.arm_watchdogs(slice::from_ref(pod)));
            last_actions.push(tasks::count_messages(pod.clone()));

            steps.push(self.offline.take_one(stop, pod, last_actions));
            steps.push(self.copy(index));
            steps.push(self.start(pod, slice::from_ref(pod)));
        }
        steps.insert(steps.len() - 1, complete);
        steps
    }

    fn all_together(&self, complete: Step) -> Vec<Step> {
        let pods = self.backup.manifest.pods();
        let brokers = count(pods.len(), "broker");
        let target = &self.volumes.release.target;
        let holds = Holds::new(&self.backup.manifest);

        let mut stop = Step::changes(Verb::STOP, &brokers, "after disconnecting all clients");
        stop.actions.extend(self.arm_watchdogs(&pods));
        let mut last_actions = vec![tasks::count_messages(pods[0].clone())];
        last_actions.extend(holds.hold(target).map(Action::Do));
        let stop = self.offline.take_all(stop, last_actions);

        let mut steps = vec![stop];
        steps.extend((0..pods.len()).rev().map(|index| self.copy(index)));
        steps.push(complete);
        steps.push(self.start(&brokers, &pods));
        steps.extend(holds.release(target).map(|release| delays::start_step().repeat(release)));
        steps
    }

    /// A watchdog runs in the broker's Erlang VM, so it can't bring back a deleted pod.
    fn arm_watchdogs(&self, pods: &[String]) -> Option<Action> {
        let arm = ArmWatchdogs { backup: Arc::clone(self.backup), pods: pods.to_vec() };
        (!self.volumes.needs_helper_pods()).then(|| arm.into())
    }

    fn copy(&self, index: usize) -> Step {
        let BrokerCopy { pod, bytes, .. } = &self.backup.manifest.copies[index];
        let mut step =
            Step::reads(Verb::COPY, format!("{pod}'s data"), format_bytes(*bytes)).listed();

        let mount = if self.volumes.needs_helper_pods() {
            let ordinal = self.backup.manifest.ordinals()[index];
            let helper = self.volumes.helper_pod(ordinal, false);
            step = self.volumes.start_helper_pod(
                Step::changes(step.verb, step.object, step.detail),
                ordinal,
                &helper,
            );
            volumes::helper_mount(self.volumes.release, ordinal)
        } else {
            Mount { pod: pod.clone(), container: self.volumes.release.names.container.clone() }
        };
        step.action(CopyVolume { backup: Arc::clone(self.backup), index, mount })
    }

    fn start(&self, subject: &str, pods: &[String]) -> Step {
        let step = Step::changes(Verb::START, subject, "");
        self.offline.bring_back(step, pods)
    }
}

/// What will be unavailable, and for how long.
fn effects(volumes: &Volumes<'_>, manifest: &Manifest, cluster: &ClusterQueues) -> Vec<String> {
    let restart = if volumes.needs_helper_pods() { POD_RESTART_SECONDS } else { RESTART };
    let mut effects = Vec::new();

    if manifest.is_cold {
        let seconds = restart * manifest.copies.len() as u64 + manifest.bytes() / ASSUMED_RATE;
        let reason = reason_for_cold(volumes, manifest).map(|reason| format!(", because {reason}"));
        effects.push(format!(
            "All queues will be unavailable for about {}{}",
            format_age(seconds),
            reason.unwrap_or_default()
        ));
    } else {
        let largest = manifest.copies.iter().map(|copy| copy.bytes).max().unwrap_or_default();
        let time = format_age(restart + largest / ASSUMED_RATE);
        effects.push(format!("Each broker will be down for about {time}"));

        let away =
            cluster.queues.iter().filter(|it| it.kind == QueueType::Classic || it.voters() < 3);
        let away: Vec<String> = away.map(|queue| format!("`{queue}`")).collect();
        if !away.is_empty() {
            effects.push(format!(
                "{} will be unavailable while a broker is down: {}",
                count(away.len(), "queue"),
                named(&away)
            ));
        }
        effects.push("Messages published during the backup may not be included".to_owned());
    }

    if volumes.needs_helper_pods() {
        let why = "the liveness probe would restart a stopped broker";
        effects.push(format!("The pods and the StatefulSet will be recreated, because {why}"));
        effects.push(
            "If mqctl is killed, stopped brokers stay down until you run it again".to_owned(),
        );
    }
    effects
}

/// Writes an ID to each volume that doesn't have one yet.
fn mark_data(volumes: &Volumes<'_>, backup: &Backup) -> Option<Step> {
    let id = &backup.entry.id;
    let write = write_data_id(&id.to_string());

    let mut step =
        Step::changes(Verb::MARK, "the volumes", "so that later backups can detect data loss");
    for broker in backup.manifest.lineage.brokers.iter().filter(|broker| broker.data_id == *id) {
        step = step.run(write.op(&volumes.release.target, &broker.pod));
    }
    (!step.actions.is_empty()).then(|| step.internal())
}

fn write_manifest(backup: &Arc<Backup>, retention: &Retention) -> Step {
    let kept =
        retention.protected.iter().map(|(id, reason)| format!("Will also keep {id}, {reason}"));

    Step::changes(Verb::WRITE, "the manifest", "records the checksums and completes the backup")
        .effects(kept)
        .action(tasks::complete_backup(Arc::clone(backup)))
        .done(format!("Wrote backup {}", backup.entry.id))
}

fn delete_earlier(backup: &Arc<Backup>, retention: Retention) -> Option<Step> {
    let entries = retention.deleted;
    if entries.is_empty() {
        return None;
    }

    let ids: Vec<String> = entries.iter().map(|entry| entry.id.to_string()).collect();
    let backups = count(ids.len(), "old or incomplete backup");
    let step = Step::changes(Verb::DELETE, "earlier backups", "")
        .effects(vec![format!("{backups} will be deleted: {}", named(&ids))])
        .action(tasks::delete_backups(backup.repository.clone(), entries))
        .done(format!("Deleted {backups}"));
    Some(step)
}

/// The plan is empty unless a backup failed or was interrupted.
pub(crate) fn start_again(state: &Live) -> Plan {
    let release = state.release();

    let mut steps = Vec::new();
    if state.journal.operation_kind() == Some(OperationKind::Backup)
        && let Some(set) = &state.manifest()
    {
        let volumes = Volumes { release, state, set };
        let step = Step::changes(Verb::START, "the brokers", "left stopped by the backup");
        let step = offline::bring_all_back(state, step, volumes.pod_handling())
            .repeat(delays::release_any(&release.target, &release.names.pods[0]));
        let brokers = if release.target.has_given_up() { "survivors" } else { "brokers" };
        steps.push(step.done(format!("All {brokers} are running")));
    }

    Plan {
        summary: "Clean up after the interrupted backup".to_owned(),
        no_change_message: "nothing to abandon: no backup was interrupted".into(),
        next_steps: vec![ready_line(&release.target)],
        operation: Some(OperationKind::Backup),
        ..Plan::new("backup create", release, state, steps).abandoning().without_permission_check()
    }
}
