//! Turns the survivors into a cluster of their own, after brokers were given up or a majority of
//! the volumes was lost.

use anyhow::Result;

use super::Recovery;
use super::queues::check::{CountCheck, list};
use crate::chart::ResourceNames;
use crate::diagnosis::outage::evidence::BrokerEvidence;
use crate::diagnosis::outage::evidence::broker_reading::RaftSupport;
use crate::diagnosis::outage::strategy::Strategy;
use crate::engine::execution::Execution;
use crate::engine::{Danger, Loss, Step, Task, Verb, wait};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::recovery;
use crate::rabbitmq::membership::{self, Split};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::{ClusterQueues, Queue, QueueName};
use crate::text::plurals::count;

/// What happens to the queues without the `lost` pods, in one sentence per kind of loss.
pub(crate) fn consequences(queues: Option<&ClusterQueues>, lost: &[String]) -> Vec<String> {
    let pods = lost.join(", ");
    let Some(queues) = queues else {
        return vec![
            "mqctl can't list the queues until a survivor has booted".to_owned(),
            format!(
                "Any queue that only {pods} had comes back empty, even a quorum queue or stream"
            ),
            "The others may lack their newest messages".to_owned(),
        ];
    };

    let emptied = without_copies(queues, lost);
    let in_minority = |it: &&Queue| !it.is_majority(surviving(&it.members, lost));
    let behind = queues.queues.iter().filter(in_minority).count() - emptied.len();

    let mut lines = Vec::new();
    if behind > 0 {
        let queues = count(behind, "replicated queue");
        lines.push(format!("{queues} will keep all messages, except perhaps the newest"));
    }
    if !emptied.is_empty() {
        let queues = count(emptied.len(), "queue");
        lines.push(format!("{queues} will come back empty: {}", list(&emptied)));
    }
    if lines.is_empty() {
        lines.push(format!("No known queue depends on {pods}"));
    }
    lines
}

fn without_copies(queues: &ClusterQueues, lost: &[String]) -> Vec<QueueName> {
    let orphans = queues.queues.iter().filter(|queue| surviving(&queue.members, lost) == 0);
    orphans.map(Queue::id).collect()
}

fn surviving(brokers: &[String], lost: &[String]) -> usize {
    brokers.iter().filter(|broker| !lost.contains(&pod_of(broker))).count()
}

impl Recovery<'_> {
    pub(super) fn boot_survivors(&self) -> Step {
        let (first, others) = (self.first_pod(), &self.details.first[1..]);
        let pass_gate = |step: Step, pod: &str| {
            if self.pod_spec().prevents_stale_start() && !self.is_on_khepri() {
                return step.repeat(recovery::pass_start_gate(self.target, pod));
            }
            step
        };

        let (survivors, lost) = (self.details.first.join(", "), self.details.lost.join(", "));
        let detail = "may lose the newest queues and users";
        let mut step = Step::destroys(Danger::MayLoseData, Verb::FORCE_BOOT, &survivors, detail);

        let split = self.split();
        if split.fence.is_some() {
            step = step
                .effects([format!("First fences off {lost}, so that the old data can't come back")])
                .done(format!("Fenced off {lost}, and force-booted {survivors}"));
        }
        let is_dropped = |it: &BrokerEvidence| {
            it.raft_support() != RaftSupport::Tested && self.details.lost.contains(&it.pod)
        };
        for pod in self.evidence.pods_where(is_dropped) {
            let cost = format!(
                "{pod} is given up too, because only one broker can stay on a version of Ra that \
                 mqctl doesn't know"
            );
            step.effects.push(cost.into());
        }

        let step = pass_gate(step, first).repeat(split.boot_survivors().op(self.target, first));
        others.iter().map(String::as_str).fold(step, pass_gate)
    }

    pub(super) fn take_over_queues(&self) -> Step {
        let (queues, lost) = (self.input.queues, &self.details.lost);
        let task = TakeOver {
            pod: self.first_pod().to_owned(),
            lost: lost.clone(),
            split: self.split(),
            announced: queues.map(|queues| without_copies(queues, lost)),
        };

        // Declaring the loss again would make a backup of the survivors look better than later ones.
        let is_repeated = self.input.strategy == Strategy::GiveUp
            && self.input.in_progress.is_some_and(|it| it.is_serving && it.details.lost == *lost);

        let detail = "moves all queues to the survivors";
        Step::destroys(Danger::MayLoseData, Verb::FORGET, lost.join(", "), detail)
            .effects(consequences(queues, lost))
            .loses(lost.iter().cloned().map(Loss::Broker))
            .loses((!is_repeated).then_some(Loss::ReplicatedMessages))
            .action(task)
    }

    pub(super) fn split(&self) -> Split {
        let names = |pods: Vec<&String>| pods.iter().map(|it| self.evidence.name_of(it)).collect();
        let (lost, survivors) =
            self.names.pods.iter().partition(|pod| self.details.lost.contains(pod));
        let fence = (self.input.strategy == Strategy::GiveUp).then(|| self.names.fence_file());
        Split { survivors: names(survivors), lost: names(lost), fence }
    }
}

/// Notes where each queue is before it forgets the lost brokers, so that the final check can
/// account for all of them.
#[derive(Debug)]
struct TakeOver {
    pod: String,
    lost: Vec<String>,
    split: Split,
    /// The queues that the plan said would come back empty. `None` if it couldn't name them.
    announced: Option<Vec<QueueName>>,
}

impl Task for TakeOver {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.split.take_over_queues().op(target, &self.pod)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let operation = "could not list the queues";
        let queues = membership::locate_queues().require(
            &run.context.tools,
            target,
            &self.pod,
            operation,
        )?;

        let orphans = queues.iter().filter(|it| surviving(&it.brokers, &self.lost) == 0);
        let emptied: Vec<QueueName> = orphans.map(|it| it.queue.clone()).collect();
        if !emptied.is_empty() {
            // After an interruption, the next run could no longer tell.
            run.progress.message(&format!("No survivor has a copy of {}", list(&emptied)));
        }

        wait::until_succeeds(run, &self.split.take_over_queues().on(target, &self.pod))?;

        let check = run.report.output::<CountCheck>();
        check.taken_over = queues.into_iter().map(|it| it.queue).collect();
        if let Some(announced) = &self.announced {
            check.unannounced =
                emptied.iter().filter(|it| !announced.contains(it)).cloned().collect();
        }
        check.emptied = emptied;
        Ok(())
    }
}
