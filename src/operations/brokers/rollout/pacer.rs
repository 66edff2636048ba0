//! The loop of a rollout. It works from what it finds in the cluster, so the same code starts a
//! rollout, resumes one and reverses one.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Error, Result};
use strum::VariantArray;

use super::{Direction, Rollout};
use crate::engine::execution::Execution;
use crate::engine::regression::{Intended, Judge, Regression, Verdict};
use crate::engine::roll_call::{self, check_applications};
use crate::engine::{Condition, Task as _, backlog, scheduling, wait};
use crate::error::{ErrorKind, Failure, kind_of};
use crate::live::journal::{Operation, RolloutInProgress};
use crate::live::state::{BrokerPod, BrokerSet, PodState};
use crate::operations::brokers::kubectl::{self, Grace, Pace};
use crate::operations::brokers::majorities::{self, Patience};
use crate::rabbitmq::service_level::{Restriction, ServiceLevel};
use crate::system::clock;

/// How long the last broker gets to take on its load, before a tighter limit counts as enough.
const SETTLING_TIME: Duration = Duration::from_secs(10);

pub(super) fn run(rollout: &Rollout, run: &mut Execution<'_>) -> Result<()> {
    let journal = run.journal();
    let (set, pods) = wait::observe(run, &rollout.release.names.pods)?;
    run.report.is_paused = set.as_ref().is_some_and(|set| set.is_paused);

    let mut pacer = Pacer {
        rollout,
        record: journal.rollout.unwrap_or_default(),
        reconfigured: journal.outdated_pods,
        set,
        pods,
        replaced: Vec::new(),
        verdicts: BTreeMap::new(),
        lacks_broker: false,
    };

    run.report.had_alarm |= pacer.record.before.values().any(ServiceLevel::has_alarm);

    if let Some(Operation::Restart { old_pods }) = journal.operation {
        pacer.reconfigured.extend(old_pods);

        // mqctl hasn't seen the edits that a restart picks up, so any restriction may be intended.
        // This isn't stored, or it would carry over to an upgrade.
        pacer.record.intended.merge(&Intended {
            planned: Restriction::VARIANTS.iter().copied().collect(),
            has_release_name: pacer.has_release_name(run),
            ..Intended::default()
        });
    }

    // Kubernetes would wait forever for a held pod, and never get to the ones below it.
    let has_held_pods = rollout.release.target.has_given_up();
    if rollout.is_paced || rollout.direction == Direction::InPlace || has_held_pods {
        pacer.recreate_broken_pods(run)?;
    } else {
        pacer.wait_for_kubernetes(run)?;
    }
    pacer.check_earlier_restarts(run)?;
    while let Some(pod) = pacer.next() {
        pacer.restart(run, &pod)?;
    }

    // Each broker's result has ended the spinner, and the step's own result needs one too.
    run.progress.start_step("Finishing the rollout");

    // This is the last moment at which there's a way back.
    if !pacer.with_tighter_limit().is_empty() {
        clock::interruptible_sleep(SETTLING_TIME.min(run.plan.timeout), &|| {
            run.context.interrupted()
        });
        run.context.stop_if_interrupted()?;
    }
    pacer.recheck_tighter_limits(run)
}

struct Pacer<'a> {
    rollout: &'a Rollout,
    record: RolloutInProgress,
    /// The UIDs of the pods that need a restart even if their template is the newest.
    reconfigured: Vec<String>,
    set: Option<BrokerSet>,
    /// Sorted by ordinal.
    pods: Vec<BrokerPod>,
    replaced: Vec<String>,
    /// By pod, for those that this run has judged.
    verdicts: BTreeMap<String, Verdict>,
    lacks_broker: bool,
}

impl Pacer<'_> {
    fn wait_for_kubernetes(&mut self, run: &mut Execution<'_>) -> Result<()> {
        // It won't replace any ordered pod while one is unready, as most are during an alarm.
        while !self.is_parallel()
            && let Some(pod) = self.next()
            && matches!(pod.state, PodState::Booting(_))
            && self.record.before.contains_key(&pod.name)
        {
            self.restart(run, &pod)?;
        }

        wait::wait_for(run, &Condition::AllReady)?;
        self.refresh(run)
    }

    /// These pods serve nobody, and may need each other to boot, so they go first and together.
    fn recreate_broken_pods(&mut self, run: &mut Execution<'_>) -> Result<()> {
        let broken: Vec<String> =
            self.pending().filter(|pod| self.is_broken(pod)).map(|pod| pod.name.clone()).collect();
        if broken.is_empty() {
            return Ok(());
        }

        self.admit(run, &broken)?;
        self.refresh(run)?;

        // Without its kubelet, a pod would never finish terminating.
        let can_be_deleted = |pod: &BrokerPod| pod.exists() && pod.state != PodState::NodeLost;
        for pod in self.pending().filter(|pod| broken.contains(&pod.name) && can_be_deleted(pod)) {
            // A broker that is already stopping keeps its whole grace period.
            let grace = if pod.state == PodState::Terminating { Grace::Full } else { Grace::Short };
            run.require(kubectl::delete_pods(&run.plan.target, &[&pod.name], grace).command())?;
        }

        self.replaced.extend(broken);
        self.refresh(run)
    }

    /// Waits for the brokers that were just recreated, or that an interrupted run never judged.
    fn check_earlier_restarts(&mut self, run: &mut Execution<'_>) -> Result<()> {
        for pod in self.pods.clone() {
            let is_waiting_for_its_turn = !pod.exists() && self.is_behind_pending_pod(&pod);
            let is_unaffected =
                self.record.is_untouched(&pod) && !self.replaced.contains(&pod.name);
            if self.is_pending(&pod) || is_unaffected || is_waiting_for_its_turn {
                continue;
            }

            // A broker that was down before the change must not block the repair of the others.
            let is_optional = self.record.down.contains(&pod.name) && self.next().is_some();
            if is_optional && let Some(error) = failure_to_boot(run, &pod)? {
                self.go_on_without(run, &pod.name, error)?;
                continue;
            }
            self.check(run, &pod.name)?;
        }
        Ok(())
    }

    /// Returns `error` if the others are serving clients, and would stop doing so during a restart.
    fn go_on_without(&mut self, run: &mut Execution<'_>, pod: &str, error: Error) -> Result<()> {
        let name = &self.rollout.release.target.release;
        let ready = self.pods.iter().filter(|it| it.state == PodState::Ready).count();
        let costs_quorum = ready == self.pods.len() / 2 + 1 && !run.report.had_alarm;

        if costs_quorum && !self.has_release_name(run) {
            let hint = format!(
                "to restart the others anyway and interrupt all queues, add --confirm {name}"
            );
            run.report.way_to_insist = Some(hint.into());
            return Err(error);
        }

        run.progress
            .message(&format!("{pod} is still down, so the others will restart without it"));
        self.lacks_broker = true;
        Ok(())
    }

    /// An unready broker goes first, because it gets no clients, and may hold up ordered pods.
    fn next(&self) -> Option<BrokerPod> {
        let unready = self.pending().find(|pod| pod.state != PodState::Ready);
        let in_turn = match self.rollout.direction {
            Direction::Forward | Direction::InPlace => self.pending().last(),
            Direction::Back => self.pending().min_by_key(|pod| !self.has_old_template(pod)),
        };
        unready.or(in_turn).cloned()
    }

    fn restart(&mut self, run: &mut Execution<'_>, pod: &BrokerPod) -> Result<()> {
        let name = &pod.name;
        let began = run.context.now();
        run.progress.start_step(&format!("Restarting {name}"));
        self.wait_until_safe_to_stop(run, pod)?;

        // Kubernetes deletes the pod itself, but only while the others are ready.
        let pace = self.admit(run, std::slice::from_ref(name))?;
        let is_automatic = matches!(pace, Pace::From(_))
            && self.has_old_template(pod)
            && self.pods.iter().all(BrokerPod::gets_traffic);
        if is_automatic {
            wait::wait_for(run, &Condition::Replaced(name.clone(), pod.uid.clone()))?;
        } else {
            self.refresh(run)?;
            if self.pending().any(|pending| pending.name == *name) {
                run.require(
                    kubectl::delete_pods(&run.plan.target, &[name], Grace::Full).command(),
                )?;
            }
        }
        self.replaced.push(name.clone());
        roll_call::note_restart(run);
        backlog::note_stop(run, name);

        self.check(run, name)?;
        if self.pods.len() > 1 {
            let seconds = run.context.now().duration_since(began).as_secs_f64();
            run.progress.finish_step(&format!("Restarted {name}"), seconds);
        }
        Ok(())
    }

    fn wait_until_safe_to_stop(&mut self, run: &mut Execution<'_>, pod: &BrokerPod) -> Result<()> {
        // Kubernetes wouldn't recreate an ordered pod while a lower one is down.
        let lower = self.pods.iter().take_while(|other| other.name != pod.name);
        let unready: Vec<String> =
            lower.filter(|it| it.state != PodState::Ready).map(|it| it.name.clone()).collect();
        if !self.is_parallel() && !unready.is_empty() {
            wait::wait_for(run, &Condition::Ready(unready))?;
        }

        // This may prompt the user, so it comes before the checks whose results must be fresh.
        if self.rollout.direction != Direction::Back {
            check_applications(run)?;
            self.recheck_tighter_limits(run)?;
        }

        // The broker that a bad change reached may never become a proper member.
        let has_failed_change = match self.rollout.direction {
            Direction::Forward => {
                pod.revision.as_ref() != self.older_revision() && !self.record.is_untouched(pod)
            }
            Direction::InPlace => !self.record.is_untouched(pod),
            Direction::Back => true,
        };
        let is_impaired = self.rollout.was_degraded
            || self.lacks_broker
            || pod.state != PodState::Ready
            || (has_failed_change && self.replaced.is_empty());
        let patience = if is_impaired { Patience::Brief } else { Patience::Full };
        let size = self.rollout.release.members();
        majorities::wait(run, &pod.name, size, patience)?;

        if pod.state != PodState::Ready {
            return Ok(());
        }
        if self.rollout.direction == Direction::Back {
            return backlog::count_before_stop(run, &pod.name);
        }
        if backlog::wait_until_drained(run, &pod.name)? {
            majorities::wait(run, &pod.name, size, patience)?;
        }
        scheduling::require_node(run, &pod.name)
    }

    /// Lets these pods come back from the newest template, and returns how.
    fn admit(&self, run: &mut Execution<'_>, pods: &[String]) -> Result<Pace> {
        run.context.stop_if_interrupted()?;
        run.context.tools.require_leases()?;
        if !self.rollout.is_paced {
            return Ok(Pace::Unpaused);
        }

        // A partition is safer, because a pod that is evicted before its turn comes back unchanged.
        // But it only works from the top down, stops at a held pod, and knows one older template.
        let lowest = self.pods.iter().take_while(|pod| !pods.contains(&pod.name)).count();
        let (below, above) = self.pods.split_at(lowest);
        let fits_partition = self.rollout.direction == Direction::Forward
            && !self.rollout.release.target.has_given_up()
            && below.iter().all(|pod| pod.revision.as_ref() == self.older_revision())
            && above.iter().all(|pod| pods.contains(&pod.name) || !self.has_old_template(pod));

        let pace = if fits_partition { Pace::From(lowest) } else { Pace::OnDelete };
        pace.run(run)?;
        Ok(pace)
    }

    /// Waits for a restarted broker, and fails if it serves worse than it did.
    fn check(&mut self, run: &mut Execution<'_>, pod: &str) -> Result<()> {
        // Many probes fail during an alarm, so the verdict can't wait for the pod to be ready.
        if self.rollout.direction != Direction::Back {
            wait::wait_for(run, &Condition::Booted(vec![pod.to_owned()]))?;
            self.require_no_regression(run, pod)?;
        }

        wait::wait_for(run, &Condition::Ready(vec![pod.to_owned()]))?;
        self.refresh(run)
    }

    /// An alarm may only begin once a broker has caught up, and its clients are back.
    fn recheck_tighter_limits(&mut self, run: &mut Execution<'_>) -> Result<()> {
        self.with_tighter_limit().iter().try_for_each(|pod| self.require_no_regression(run, pod))
    }

    fn with_tighter_limit(&self) -> Vec<String> {
        let is_tighter =
            |verdict: &Verdict| matches!(verdict, Verdict::Good { has_tighter_limit: true });
        self.verdicts.iter().filter(|(_, it)| is_tighter(it)).map(|(pod, _)| pod.clone()).collect()
    }

    fn require_no_regression(&mut self, run: &mut Execution<'_>, pod: &str) -> Result<()> {
        let RolloutInProgress { before, intended, .. } = &self.record;
        let judge = Judge { release: &self.rollout.release, before, intended };

        // If a broker that was fine until now has the same problem, the change isn't the cause.
        let witness = self.pods.iter().find(|it| {
            let was_fine = self.is_as_measured(it)
                || matches!(self.verdicts.get(&it.name), Some(Verdict::Good { .. }));
            it.name != pod && it.is_running() && was_fine
        });

        let verdict = judge.verdict(run, pod, witness.map(|it| it.name.as_str()))?;
        if let Verdict::Worse(regression) = verdict {
            return Err(self.stop_at(run, pod, regression)?.into());
        }
        self.verdicts.insert(pod.to_owned(), verdict);
        Ok(())
    }

    /// Returns the failure that ends the rollout, with the way forward.
    fn stop_at(
        &self,
        run: &mut Execution<'_>,
        pod: &str,
        regression: Regression,
    ) -> Result<Failure> {
        let mut failure = regression.failure;
        run.report.way_to_insist = failure.hints.first().cloned();

        if regression.is_explained_by_load {
            failure.kind = ErrorKind::TimedOut;
            failure.message +=
                "\nThe old limit would raise this alarm too, so a rollback won't help";
            failure.hints = vec!["once the alarm has cleared, run the same command again".into()];
        } else if self.rollout.direction == Direction::InPlace {
            failure.message += "\nmqctl stopped here, because a restart has no revision to go back \
                to. The broker may have picked up an edit to a ConfigMap or Secret";
            failure.hints.insert(0, "undo that edit, then run the same command again".into());

            // This broker needs another restart to pick up the correction.
            let (_, pods) = wait::observe(run, &[pod.to_owned()])?;
            run.record(self.rollout.release.name(), &|journal| {
                journal.outdated_pods.extend(pods.iter().map(|pod| pod.uid.clone()));
            })?;
        }
        Ok(failure)
    }

    fn has_release_name(&self, run: &Execution<'_>) -> bool {
        run.context.globals.confirm.as_ref() == Some(&self.rollout.release.target.release)
    }

    fn refresh(&mut self, run: &Execution<'_>) -> Result<()> {
        (self.set, self.pods) = wait::observe(run, &self.rollout.release.names.pods)?;
        Ok(())
    }

    fn pending(&self) -> impl Iterator<Item = &BrokerPod> {
        self.pods.iter().filter(|pod| self.is_pending(pod))
    }

    /// A missing pod counts, because the pause would bring it back from the old template.
    fn is_pending(&self, pod: &BrokerPod) -> bool {
        let is_outdated =
            !pod.exists() || self.has_old_template(pod) || self.reconfigured.contains(&pod.uid);
        is_outdated && !self.replaced.contains(&pod.name)
    }

    fn has_old_template(&self, pod: &BrokerPod) -> bool {
        self.set.as_ref().is_some_and(|set| set.is_newer_than(pod))
    }

    /// Whether this very pod responded before the change.
    fn is_as_measured(&self, pod: &BrokerPod) -> bool {
        self.record.is_untouched(pod) && self.record.before.contains_key(&pod.name)
    }

    fn is_broken(&self, pod: &BrokerPod) -> bool {
        let has_responded = self.is_as_measured(pod);
        let waits_for_peers = self.is_parallel() && self.record.down.contains(&pod.name);

        match pod.state {
            PodState::Ready => false,
            PodState::Booting(_) => !has_responded && (pod.fails_to_start() || waits_for_peers),
            _ => true,
        }
    }

    /// Whether Kubernetes won't create this pod until a lower one has been replaced.
    fn is_behind_pending_pod(&self, pod: &BrokerPod) -> bool {
        let blocks = |it: &BrokerPod| it.state != PodState::Ready && it.ordinal() < pod.ordinal();
        !self.is_parallel() && self.pending().any(blocks)
    }

    fn older_revision(&self) -> Option<&String> {
        self.set.as_ref()?.current_revision.as_ref()
    }

    fn is_parallel(&self) -> bool {
        self.set.as_ref().is_some_and(|set| set.parallel)
    }
}

/// Waits for the broker, and returns why it won't start, if it won't.
fn failure_to_boot(run: &Execution<'_>, pod: &BrokerPod) -> Result<Option<Error>> {
    if pod.state == PodState::NodeLost {
        let message = format!("`{}` is on an unreachable node", pod.name);
        return Ok(Some(Failure::new(ErrorKind::BrokerFailed, message).into()));
    }

    match wait::wait_for(run, &Condition::Booted(vec![pod.name.clone()])) {
        Err(error) if kind_of(&error) == ErrorKind::BrokerFailed => Ok(Some(error)),
        result => result.map(|()| None),
    }
}
