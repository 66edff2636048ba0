//! `mqctl queues move NAME QUEUE --to QUEUE | --to-origin`

use std::iter;

use anyhow::Result;
use clap::{ArgGroup, Args, value_parser};

use super::live_queue::observe_to_change;
use super::live_queue::{Candidates, LiveQueue};
use super::selection::{QueueArgs, require_name};
use crate::context::Context;
use crate::engine::{Danger, Impact, Loss, Plan, PlanRun, Step, Verb};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::rabbitmq::messages::Destination;
use crate::rabbitmq::queues::QueueType;
use crate::text::plurals::count;
use crate::text::printable::one_line;
use crate::text::{Text, text};
use task::MoveMessages;

mod origins;
pub(crate) mod task;

/// Move messages to another queue, or dead letters back to their origin
///
/// Bodies, properties and order are preserved. Each message is removed only after the target queue
/// confirms it, and mqctl stops before a target would exceed its length limit. If the move is
/// interrupted, run it again to move the rest.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("destination").required(true))]
#[command(mut_args = require_name)]
#[command(after_help = "Examples:
  mqctl queues move prodmq orders.dead --to-origin     send dead letters back
  mqctl queues move prodmq a --to b --limit 1          move the first message")]
pub struct MoveArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
    /// Move the messages to this queue in the same virtual host
    #[arg(long, value_name = "QUEUE", group = "destination")]
    pub to: Option<String>,
    /// Move each dead letter back to the queue it last came from
    #[arg(long, group = "destination")]
    pub to_origin: bool,
    /// Move at most this many messages (default: all that are ready now)
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
}

pub(super) fn run(args: &MoveArgs, context: &Context) -> Result<ExitCode> {
    let QueueArgs { name, queue, vhost } = &args.queue;
    if args.to.as_ref() == Some(queue) {
        let message = "`--to` must be different from the source queue";
        return Err(Failure::before_changes(ErrorKind::Usage, message).into());
    }

    let live = observe_to_change(context, name.as_deref())?;

    let names: Vec<&str> = iter::once(queue.as_str()).chain(args.to.as_deref()).collect();
    let prepare = || {
        let candidates = Candidates::fetch(context, &live, &names)?;
        let source = candidates.select(queue, vhost.as_deref())?;
        let target = args.to.as_ref().map(|to| candidates.select(to, Some(&source.name.vhost)));
        let target = target.transpose()?;

        // Fix the count up front, or dead letters that fail again would keep the move going
        // forever.
        let total = source.depth.ready.min(args.limit.unwrap_or(u64::MAX));
        let mut origins = Vec::new();
        if args.to_origin && total > 0 {
            origins = origins::fetch(context, live.release(), &source, total)?;
        }
        plan(&live, &source, target.as_ref(), origins, total)
    };
    context.run_plan(PlanRun::from(&prepare()?).rechecked_by(&prepare))
}

/// Without a `target`, each message goes to its origin, which must be one of `origins`.
fn plan(
    live: &Live,
    source: &LiveQueue,
    target: Option<&LiveQueue>,
    origins: Vec<String>,
    total: u64,
) -> Result<Plan> {
    let mut steps = Vec::new();
    if total > 0 {
        steps.push(step(&live.release().profile.name, source, target, origins, total)?);
    }

    Ok(Plan {
        summary: format!("Move {}", count(total, "message")),
        no_change_message: format!("{} has no ready messages", source.name).into(),
        ..Plan::new("queues move", live.release(), live, steps)
    })
}

fn step(
    profile: &str,
    source: &LiveQueue,
    target: Option<&LiveQueue>,
    origins: Vec<String>,
    total: u64,
) -> Result<Step> {
    let to = target.map_or("their original queues".to_owned(), |target| target.name.to_string());
    let messages = Text::volatile(count(total, "message"));
    let mut effects = vec![text![messages, format!(" will move from {} to {to}", source.name)]];

    effects.extend(
        origins.iter().map(|origin| format!("Messages may go to `{}`", one_line(origin)).into()),
    );
    if source.depth.consumers > 0 {
        effects.push("Consumers will keep the messages they hold, and may receive more".into());
    }

    let mut impact = Impact::Modifying;
    if let Some(target) = target {
        if source.facts.kind == QueueType::Quorum && target.facts.kind == QueueType::Classic {
            effects.push(
                format!(
                    "{to} is a classic queue with no replicas, and will store all of these \
                     messages as persistent"
                )
                .into(),
            );
        }
        require_room(profile, source, target, total)?;
        if target.facts.max_length.or(target.facts.max_bytes).is_some() {
            effects.push(
                format!("{to} has a length limit, which its publishers will reach sooner").into(),
            );
        }
        if let Some(risk) = risk_of_loss(source, target) {
            impact = Impact::Destructive(Danger::MayLoseData);
            effects.push(risk.into());
        }
    }

    let task = MoveMessages {
        profile: profile.to_owned(),
        pod: source.pod.clone(),
        source: source.name.clone(),
        to: match target {
            Some(target) => Destination::Queue(target.name.name.clone()),
            None => Destination::Origins(origins),
        },
        total,
    };
    let detail = if impact.is_destructive() {
        "the target queue may drop them"
    } else {
        "each is removed once its target confirms it"
    };
    Ok(Step::new(impact, Verb::MOVE, "the messages", detail)
        .effects(effects)
        .loses([Loss::MessagesOf(source.name.clone())])
        .action(task))
}

fn risk_of_loss(source: &LiveQueue, target: &LiveQueue) -> Option<String> {
    let LiveQueue { name, facts, .. } = target;
    if let Some(ttl) = facts.message_ttl {
        return Some(format!(
            "Messages in {name} expire after {ttl} ms. Even with a dead-letter exchange, \
             RabbitMQ drops any that are dead-lettered in a cycle"
        ));
    }
    if facts.is_temporary {
        return Some(format!("{name} is temporary, and its messages will be deleted with it"));
    }

    (source.facts.has_dead_letter_exchange && !facts.has_dead_letter_exchange).then(|| {
        format!(
            "{name} has no dead-letter exchange, so messages that reach their `expiration` \
             will be deleted"
        )
    })
}

/// The broker repeats this check for each message, using its exact size.
fn require_room(
    profile: &str,
    source: &LiveQueue,
    target: &LiveQueue,
    total: u64,
) -> Result<(), Failure> {
    let LiveQueue { name, facts, depth, .. } = target;
    let refusal = |room: String, needed: String, setting: &str| {
        let message = format!(
            "{name} has room for {room} under its `{setting}`, but the move needs {needed}"
        );
        Failure::before_changes(ErrorKind::Failed, message)
    };

    if let Some(room) = facts.max_length.map(|max| max.saturating_sub(depth.length))
        && room < total
    {
        let failure = refusal(count(room, "message"), total.to_string(), "max-length");
        if room == 0 {
            return Err(failure.hint(task::MAKE_ROOM));
        }
        let (to, limit) = (format!("--to={}", name.name), format!("--limit={room}"));
        return Err(failure.hint(source.name.command("move", profile, &[&to, &limit])));
    }

    if let Some(room) = facts.max_bytes.map(|max| max.saturating_sub(depth.bytes))
        && total == source.depth.ready
        && room < source.depth.bytes
    {
        let needed = source.depth.bytes.to_string();
        return Err(refusal(count(room, "byte"), needed, "max-length-bytes").hint(task::MAKE_ROOM));
    }
    Ok(())
}
