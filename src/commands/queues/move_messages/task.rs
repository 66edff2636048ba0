//! Moves messages in batches of a few seconds each, reporting progress in between.

use anyhow::{Context as _, Result};
use schemars::JsonSchema;
use serde::Serialize;

use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::error::{ErrorKind, Failure};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::messages::{self, Cause, Destination, MoveResult, Obstacle};
use crate::rabbitmq::queues::QueueName;
use crate::text::numbers::format_number;
use crate::text::plurals::count;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl};
use crate::ui::page::Page;

pub(super) const MAKE_ROOM: &str = "raise the limit, or wait for consumers to make room";

#[derive(Debug)]
pub(super) struct MoveMessages {
    pub(super) profile: String,
    pub(super) pod: String,
    pub(super) source: QueueName,
    pub(super) to: Destination,
    pub(super) total: u64,
}

impl Task for MoveMessages {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![messages::move_some(&self.source, &self.to, self.total, None).op(target, &self.pod)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let mut moved = 0;
        let mut memory_baseline = None;
        loop {
            let result = self
                .move_some(run, self.total - moved, memory_baseline)
                .with_context(|| format!("stopped after at least {}", self.share(moved)))?;
            moved += result.moved;
            memory_baseline = result.memory_baseline;
            let left = result.left.map(|depth| depth.ready);
            run.report.set(MoveCount { moved, left });

            if let Some(obstacle) = result.obstacle {
                return Err(self.failure(&obstacle, moved).into());
            }
            if moved >= self.total || left == Some(0) {
                return Ok(());
            }
            run.progress.message(&format!("moved {}", self.share(moved)));
        }
    }
}

impl MoveMessages {
    fn move_some(
        &self,
        run: &Execution<'_>,
        limit: u64,
        memory_baseline: Option<u64>,
    ) -> Result<MoveResult> {
        run.context.stop_if_interrupted()?;
        messages::move_some(&self.source, &self.to, limit, memory_baseline).require(
            &run.context.tools,
            &run.plan.target,
            &self.pod,
            "move",
        )
    }

    fn share(&self, moved: u64) -> String {
        format!("{} of {}", format_number(moved), count(self.total, "message"))
    }

    fn failure(&self, obstacle: &Obstacle, moved: u64) -> Failure {
        let queue = format!("`{}`", one_line(&obstacle.queue));
        let reason = match obstacle.cause {
            Cause::Alarm => "a memory or disk alarm is blocking all publishers".to_owned(),
            Cause::Silent => format!("{queue} is not responding"),
            Cause::Withheld => format!("{queue} is only delivering to its other consumers"),
            Cause::NoOrigin => {
                "the next message is not a dead letter from another queue".to_owned()
            }
            Cause::Forged => format!(
                "the next message claims to come from {queue}, but cannot have been \
                 dead-lettered by any queue in the plan"
            ),
            Cause::Transient => {
                format!("the original queue {queue} is temporary or deletes expired messages")
            }
            Cause::Missing => format!("the next message's target queue {queue} does not exist"),
            Cause::Unsupported => format!("{queue} is neither a classic nor a quorum queue"),
            Cause::Full => format!("{queue} has reached its length limit"),
            Cause::Unconfirmed => format!("{queue} did not confirm all messages"),
        };

        let hint: Text = match obstacle.cause {
            Cause::Alarm | Cause::Silent | Cause::Unconfirmed => {
                mqctl!["doctor", self.profile].into()
            }
            Cause::Withheld => "stop those consumers first".into(),
            Cause::Transient => self
                .source
                .command("move", &self.profile, &[&format!("--to={}", obstacle.queue)])
                .comment("sends all messages there anyway"),
            Cause::Full => MAKE_ROOM.into(),
            Cause::NoOrigin | Cause::Forged | Cause::Missing | Cause::Unsupported => self
                .source
                .command("move", &self.profile, &["--to=QUEUE", "--limit=1"])
                .comment("sets that message aside"),
        };

        let kind = if moved == 0 { ErrorKind::Failed } else { ErrorKind::PartialFailure };
        let share = self.share(moved);
        let message = format!("{reason}; moved {share}, and the rest are still in {}", self.source);
        Failure::new(kind, message).hint(hint)
    }
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct MoveCount {
    moved: u64,
    /// The number of ready messages left in the source queue. `None` if it didn't respond.
    left: Option<u64>,
}

impl ReportSection for MoveCount {
    const KEY: &'static str = "messages";
}

impl TaskOutput for MoveCount {
    fn section(&self) -> Option<Section> {
        Some(Section::new(self))
    }

    fn result(&self) -> Option<Page> {
        let left = self.left.map(|left| format!(" ({left} left)")).unwrap_or_default();
        Some(format!("Moved {}{left}", count(self.moved, "message")).into())
    }
}
