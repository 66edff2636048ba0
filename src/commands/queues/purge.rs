//! `mqctl queues purge NAME QUEUE`

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::live_queue::observe_to_change;
use super::live_queue::{Candidates, LiveQueue};
use super::selection::{QueueArgs, require_name};
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Danger, Loss, Plan, Step, Task, Verb};
use crate::error::exit_code::ExitCode;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::Live;
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::messages::{self, PurgeResult};
use crate::text::plurals::count;
use crate::ui::page::Page;

/// Delete all ready messages in a queue
///
/// A quorum queue also loses the messages that are waiting for a retry or for their dead-letter
/// target. The queue, its bindings and its unacknowledged messages are kept. Purged messages aren't
/// dead-lettered. You must confirm with the release name.
#[derive(Debug, Args)]
#[command(mut_args = require_name)]
#[command(after_help = "Example:
  mqctl queues purge prodmq orders.dead     show the plan and ask")]
pub struct PurgeArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
}

pub(super) fn run(args: &PurgeArgs, context: &Context) -> Result<ExitCode> {
    let QueueArgs { name, queue, vhost } = &args.queue;
    let live = observe_to_change(context, name.as_deref())?;
    let candidates = Candidates::fetch(context, &live, &[queue])?;
    let queue = candidates.select(queue, vhost.as_deref())?;

    context.run_plan(&plan(&live, &queue))
}

fn plan(live: &Live, queue: &LiveQueue) -> Plan {
    let LiveQueue { name, depth, pod, .. } = queue;
    let ready = count(depth.ready, "ready message");
    let mut effects =
        vec![format!("{ready} in {name} will be deleted, plus any that arrive before the purge")];
    if depth.delayed > 0 {
        let delayed = count(depth.delayed, "message");
        effects.push(format!("So will {delayed} waiting for a retry or for a dead-letter target"));
    }
    if depth.unacked > 0 {
        effects.push(format!("{} will be kept", count(depth.unacked, "unacknowledged message")));
    }

    let step = Step::destroys(Danger::DeletesData, Verb::PURGE, "the queue", "")
        .effects(effects)
        .loses([Loss::MessagesOf(name.clone())])
        .action(Purge { call: messages::purge(name), pod: pod.clone() });
    let steps = if depth.ready + depth.delayed == 0 { Vec::new() } else { vec![step] };

    Plan {
        summary: format!("Purge {name}"),
        no_change_message: format!("{name} has no ready messages").into(),
        ..Plan::new("queues purge", live.release(), live, steps)
    }
}

#[derive(Debug)]
struct Purge {
    call: Call<PurgeResult>,
    pod: String,
}

impl Task for Purge {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.call.op(target, &self.pod)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let result = self.call.require(&run.context.tools, &run.plan.target, &self.pod, "purge")?;
        run.report.set(result);
        Ok(())
    }
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct PurgeCount {
    purged: u64,
    /// The number of ready messages left. `None` if the queue didn't respond.
    left: Option<u64>,
}

impl ReportSection for PurgeCount {
    const KEY: &'static str = "messages";
}

impl TaskOutput for PurgeResult {
    fn section(&self) -> Option<Section> {
        let left = self.left.map(|depth| depth.ready);
        Some(Section::new(&PurgeCount { purged: self.purged, left }))
    }

    fn result(&self) -> Option<Page> {
        let left = match self.left {
            Some(depth) if depth.unacked > 0 => {
                format!(" ({} left, plus {} unacknowledged)", depth.ready, depth.unacked)
            }
            Some(depth) => format!(" ({} left)", depth.ready),
            None => String::new(),
        };
        Some(format!("Deleted {}{left}", count(self.purged, "message")).into())
    }
}
