//! The step that recreates queues, with all that clients will notice of it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;

use super::task::Recreate;
use crate::context::Context;
use crate::engine::{Danger, Loss, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::live::Live;
use crate::rabbitmq::queues::{QueueName, QueueType};
use crate::rabbitmq::recreation::{
    self, Candidate, Goal, Inspection, Origin, Request, TemporaryQueue,
};
use crate::system::units::format_duration;
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};

/// Queues beyond this many are only counted.
const MAX_LISTED: usize = 10;

/// Asks a broker about these queues, and about an unfinished recreation.
///
/// # Errors
/// The broker doesn't respond.
pub(crate) fn inspect(
    context: &Context,
    live: &Live,
    pod: &str,
    requests: &[Request],
) -> Result<Inspection> {
    let answer = recreation::inspect(requests).ask(&context.tools, live.target(), pod)?;
    answer.map_err(|reason| {
        let message = format!("could not check whether queues can be recreated: {reason}");
        let doctor = mqctl!["doctor", live.release().profile.name];
        Failure::before_changes(ErrorKind::Unreachable, message).hint(doctor).into()
    })
}

/// Plans the requests, which have passed this inspection. `describe` says what changes about a
/// queue.
pub(crate) fn recreate(
    live: &Live,
    origin: Origin,
    requests: Vec<Request>,
    inspection: &Inspection,
    describe: impl Fn(&QueueName) -> String,
) -> Step {
    let queues = &inspection.queues;
    let (verb, noun) = match origin {
        Origin::Sync => (Verb::RECREATE, "queue"),
        Origin::ScaleDown => (Verb::MOVE, "classic queue"),
    };

    let row = |it: &Candidate| {
        let messages = Text::volatile(count(it.messages.unwrap_or_default(), "message"));
        text![format!("~ {}: {} (", it.queue, describe(&it.queue)), messages, ")"]
    };
    let mut notes: Vec<Text> = queues.iter().take(MAX_LISTED).map(row).collect();
    if queues.len() > MAX_LISTED {
        notes.push(format!("and {} more", queues.len() - MAX_LISTED).into());
    }

    let doomed = doomed_queues(inspection);
    let with_messages = doomed.iter().filter(|it| it.messages != Some(0));
    let losses: Vec<Loss> = with_messages.map(|it| Loss::Queue(it.queue.clone())).collect();
    let mut effects = vec![closure(inspection)];
    effects.extend(describe_doomed(&doomed));
    effects.extend(differences(queues).into_iter().map(Text::from));

    let (object, detail) =
        (count(queues.len(), noun), "disconnects clients, and keeps the messages and bindings");
    let mut step = Step::destroys(Danger::DisconnectsClients, verb, object, detail)
        .notes(notes)
        .effects(effects)
        .loses(losses)
        .action(Recreate::new(live, origin, requests, Goal::New));
    step.detailed_notes = Some(queues.iter().map(row).collect());
    step.closes_connections = true;
    step
}

/// Such as ``virtual host `shop` ``.
pub(super) fn vhosts_of<'a>(queues: impl IntoIterator<Item = &'a QueueName>) -> String {
    let vhosts: BTreeSet<&String> = queues.into_iter().map(|queue| &queue.vhost).collect();
    let names: Vec<String> = vhosts.iter().map(|vhost| format!("`{vhost}`")).collect();
    let noun = if names.len() == 1 { "virtual host" } else { "virtual hosts" };
    format!("{noun} {}", named(&names))
}

fn closure(inspection: &Inspection) -> Text {
    let vhosts = vhosts_of(inspection.queues.iter().map(|it| &it.queue));
    let length = format_duration(expected_length(&inspection.queues));
    let connections = match inspection.connections {
        0 => "; none are connected".to_owned(),
        open => format!(", which closes {}", count(open, "connection")),
    };
    text![
        format!("Clients are kept out of {vhosts} for about "),
        Text::volatile(length + &connections)
    ]
}

/// The rates are rough measurements with one broker on two cores.
fn expected_length(queues: &[Candidate]) -> Duration {
    let milliseconds = |it: &Candidate| {
        let messages = it.messages.unwrap_or_default();
        let (declaring, per_thousand) = match it.new_type {
            QueueType::Quorum => (50, 250),
            _ => (6, 220),
        };
        let holding = if messages > 0 { 200 } else { 0 };
        declaring + holding + messages * per_thousand / 1000
    };
    let seconds = 1 + queues.iter().map(milliseconds).sum::<u64>().div_ceil(1000);
    Duration::from_secs(if seconds > 90 { seconds.next_multiple_of(60) } else { seconds })
}

/// The temporary queues that may be gone before their clients are back.
fn doomed_queues(inspection: &Inspection) -> Vec<&TemporaryQueue> {
    let absence = 2 * expected_length(&inspection.queues) + Duration::from_secs(60);
    inspection.temporary.iter().filter(|it| Duration::from_millis(it.lifetime) <= absence).collect()
}

/// Clients create these queues as they come and go, so the list doesn't bind the confirmation.
fn describe_doomed(queues: &[&TemporaryQueue]) -> Option<Text> {
    let names: Vec<String> = queues.iter().map(|it| it.queue.to_string()).collect();
    let messages: u64 = queues.iter().filter_map(|it| it.messages).sum();
    let list = format!(
        "{} with {}: {}",
        count(queues.len(), "queue"),
        count(messages, "message"),
        named(&names)
    );
    let start = "Temporary queues will be lost with those connections: ";
    (!queues.is_empty()).then(|| text![start, Text::volatile(list)])
}

/// What applications will find changed.
fn differences(queues: &[Candidate]) -> Vec<String> {
    let about = |applies: fn(&Candidate) -> bool| {
        let names: Vec<String> =
            queues.iter().filter(|it| applies(it)).map(|it| it.queue.to_string()).collect();
        (!names.is_empty()).then(|| named(&names))
    };
    let policy = |name: &Option<String>| {
        name.as_ref().map_or("none".to_owned(), |name| format!("`{}`", one_line(name)))
    };

    let mut lines = vec!["Delivery counts and redelivered flags start over".to_owned()];
    lines.extend(about(|it| it.changes_priorities).map(|names| {
        format!("Messages that have a priority keep it, but are ordered differently in {names}")
    }));
    lines.extend(about(|it| it.gets_delivery_limit).map(|names| {
        format!("Unless the file sets a delivery limit, an operator policy lifts it for {names}")
    }));

    let with_other_policy = queues.iter().filter(|it| it.old_policy != it.new_policy);
    lines.extend(with_other_policy.take(MAX_LISTED).map(|it| {
        let (old, new) = (policy(&it.old_policy), policy(&it.new_policy));
        format!("The policy of {} changes from {old} to {new}", it.queue)
    }));
    lines
}
