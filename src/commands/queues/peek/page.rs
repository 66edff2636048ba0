//! Prints messages. Publishers control every byte, so everything is escaped.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;

use crate::commands::queues::live_queue::LiveQueue;
use crate::kube::target::Target;
use crate::profile::Release;
use crate::rabbitmq::messages::Message;
use crate::rabbitmq::queues::QueueName;
use crate::system::timestamp::Timestamp;
use crate::text::plurals::count;
use crate::text::printable::escaped;
use crate::text::text;
use crate::ui::page::{Page, Table};

/// How many bytes of each body the table shows.
pub(super) const EXCERPT: u64 = 40;

/// The first messages in a queue.
pub(super) struct PeekedMessages<'a> {
    pub(super) release: &'a Release,
    pub(super) queue: LiveQueue,
    pub(super) messages: Vec<Message>,
}

/// The result of `queues peek`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Messages", rename_all = "camelCase")]
pub(crate) struct MessagesDocument<'a> {
    target: &'a Target,
    queue: &'a QueueName,
    ready: u64,
    unacked: u64,
    dead_letters: Vec<DeadLetters<'a>>,
    messages: Vec<PeekedMessage<'a>>,
}

#[derive(Serialize, JsonSchema)]
struct PeekedMessage<'a> {
    #[serde(flatten)]
    message: &'a Message,
    /// Only the beginning of the body was read.
    truncated: bool,
    /// `None` unless the body is UTF-8.
    body: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct DeadLetters<'a> {
    reason: &'a str,
    queue: &'a str,
    count: usize,
}

impl PeekedMessages<'_> {
    pub(super) fn document(&self) -> MessagesDocument<'_> {
        let messages = self.messages.iter().map(|message| {
            let body = message.body();
            let truncated = (body.len() as u64) < message.size;
            PeekedMessage { message, truncated, body: String::from_utf8(body).ok() }
        });

        MessagesDocument {
            target: &self.release.target,
            queue: &self.queue.name,
            ready: self.queue.depth.ready,
            unacked: self.queue.depth.unacked,
            dead_letters: self.dead_letters(),
            messages: messages.collect(),
        }
    }

    pub(super) fn page(&self, is_full: bool) -> Page {
        let mut page = Page::new();
        page.line(self.headline());
        if self.messages.is_empty() {
            return page;
        }

        let groups = self.dead_letters();
        let dead: usize = groups.iter().map(|group| group.count).sum();
        if dead > 0 {
            let describe = |group: &DeadLetters<'_>| {
                escaped(&format!("{} {} in `{}`", group.count, group.reason, group.queue))
            };
            let groups: Vec<String> = groups.iter().map(describe).collect();
            page.blank();
            page.line(format!("  {}: {}", count(dead, "dead letter"), groups.join(", ")));
        }

        if is_full {
            for (number, message) in (1..).zip(&self.messages) {
                page.blank();
                page.line(format!("  message {number}"));
                page.table(details(message).indent(4));
            }
        } else {
            page.blank();
            page.table(self.table(dead > 0).indent(2));
        }

        if dead == self.messages.len() {
            let back =
                self.queue.name.command("move", &self.release.profile.name, &["--to-origin"]);
            page.blank();
            page.line(text!["To send them back: ", back]);
        }
        page
    }

    fn headline(&self) -> String {
        let LiveQueue { name, depth, .. } = &self.queue;
        let mut counts = count(depth.ready, "ready message");
        if (self.messages.len() as u64) < depth.ready {
            counts = format!("the first {} of {counts}", self.messages.len());
        }
        if depth.unacked > 0 {
            counts += &format!("; consumers hold {} more", depth.unacked);
        }
        format!("{}     {name}: {counts}", self.release.target.headline())
    }

    /// The largest group comes first.
    fn dead_letters(&self) -> Vec<DeadLetters<'_>> {
        let mut counts = BTreeMap::new();
        for death in self.messages.iter().filter_map(|message| message.death.as_ref()) {
            *counts.entry((death.reason.as_str(), death.queue.as_str())).or_default() += 1;
        }

        let mut groups: Vec<_> = counts
            .into_iter()
            .map(|((reason, queue), count)| DeadLetters { reason, queue, count })
            .collect();
        groups.sort_by_key(|group| Reverse(group.count));
        groups
    }

    fn table(&self, has_dead_letters: bool) -> Table {
        let titles: &[&str] = if has_dead_letters {
            &["#", "died", "reason", "from", "size", "body"]
        } else {
            &["#", "routing key", "size", "body"]
        };
        let mut rows = vec![titles.iter().map(ToString::to_string).collect()];

        for (number, message) in (1..).zip(&self.messages) {
            let mut row = vec![format!("{number}")];
            match &message.death {
                Some(death) => row.extend([
                    Timestamp(death.time).to_string(),
                    escaped(&death.reason),
                    escaped(&death.queue),
                ]),
                None if has_dead_letters => row.extend(["-"; 3].map(str::to_owned)),
                None => row.push(escaped(&message.routing_key)),
            }
            row.extend([format!("{}B", message.size), body_line(message)]);
            rows.push(row);
        }
        Table::new(rows)
    }
}

fn details(message: &Message) -> Table {
    let mut fields = vec![
        ("exchange".to_owned(), json!(message.exchange)),
        ("routing key".to_owned(), json!(message.routing_key)),
    ];
    fields.extend(message.properties.clone());
    for (name, value) in &message.headers {
        fields.push((format!("header {name}"), value.clone()));
    }

    let rows = fields.iter().map(|(name, value)| [escaped(name), escaped(&value.to_string())]);
    Table::new(rows.chain([
        ["size".to_owned(), format!("{}B", message.size)],
        ["body".to_owned(), body_line(message)],
    ]))
}

/// Bytes that are not UTF-8 appear as `\xff`.
fn body_line(message: &Message) -> String {
    let body = message.body();
    let mut line = String::new();
    for chunk in body.utf8_chunks() {
        line += &format!("{}{}", escaped(chunk.valid()), chunk.invalid().escape_ascii());
    }

    if (body.len() as u64) < message.size {
        line.push('…');
    }
    line
}
