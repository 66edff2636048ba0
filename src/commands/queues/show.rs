//! `mqctl queues show NAME QUEUE`

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::list::{DrainTime, QueueSummary};
use super::selection::{QueueArgs, select};
use crate::commands::options::sampling::SamplingArgs;
use crate::commands::options::watch::Frame;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::applications::Applications;
use crate::live::failed_read::FailedRead;
use crate::profile::Release;
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::traffic::{Count, Flow, Part, QueueSelection, QueueTraffic, TrafficQuery};
use crate::text::mqctl;
use crate::text::numbers::{format_number, format_rate};
use crate::text::plurals::count;
use crate::ui::output::{format_age, format_bytes};
use crate::ui::page::{Page, Table};

/// Show a queue's publishers, consumers and settings
///
/// Identifies the pods that publish to the queue and consume from it. `settings` combines the
/// queue's arguments and policies.
///
/// Exits with 69 if a broker didn't respond, in which case some clients may be missing.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl queues show prodmq orders                  find out why it's growing
  mqctl queues show prodmq orders --sample 10s     measure slow traffic")]
pub struct QueuesShowArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
    #[command(flatten)]
    pub sampling: SamplingArgs,
}

/// An application that publishes to the queue, or consumes from it.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Participant<'a> {
    application: String,
    user: &'a str,
    pods: Vec<&'a str>,
    #[serde(skip)]
    description: String,
    per_second: Option<f64>,
    consumers: usize,
    prefetch: u64,
    unacked: u64,
}

/// The result of `queues show`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Queue", rename_all = "camelCase")]
pub(crate) struct QueueDocument<'a> {
    target: &'a Target,
    queue: QueueSummary<'a>,
    bytes: Option<u64>,
    publishers: Vec<Participant<'a>>,
    consumers: Vec<Participant<'a>>,
    policies: &'a [String],
    settings: &'a BTreeMap<String, Value>,
    bindings: Vec<QueueBinding<'a>>,
    members: Vec<QueueMember<'a>>,
    failed_reads: &'a [FailedRead],
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct QueueBinding<'a> {
    exchange: &'a str,
    routing_key: &'a str,
}

#[derive(Serialize, JsonSchema)]
struct QueueMember<'a> {
    pod: String,
    role: &'a str,
}

struct ShownQueue<'a> {
    release: &'a Release,
    applications: &'a Applications,
    queue: &'a QueueTraffic,
    sampling: &'a SamplingArgs,
}

pub(super) fn run(args: &QueuesShowArgs, context: &Context) -> Result<ExitCode> {
    let query = TrafficQuery {
        window: args.sampling.sample,
        queues: QueueSelection::Named(&args.queue.queue),
        parts: &[Part::Connections, Part::Consumers, Part::Pending],
    };

    args.sampling.show(context, args.queue.name.as_deref(), &|release| {
        let applications = &Applications::fetch(context, release, &query)?;
        let id = select_in(applications, &args.queue)
            .map_err(|failure| explain_missing(context, release, &args.queue).unwrap_or(failure))?;

        let queue = &applications.traffic.queues[&id];
        let report = ShownQueue { release, applications, queue, sampling: &args.sampling };
        let frame = Frame::new(context, || report.document(), || report.page());
        Ok((frame, applications.exit_code()))
    })
}

fn select_in(applications: &Applications, args: &QueueArgs) -> Result<QueueName, Failure> {
    let names = applications.traffic.queues.keys().map(|id| (id.vhost.as_str(), id.name.as_str()));
    select(names, &args.queue, args.vhost.as_deref())
}

/// Reads all queues, to suggest one with a similar name.
fn explain_missing(context: &Context, release: &Release, args: &QueueArgs) -> Option<Failure> {
    let query = TrafficQuery { window: Duration::ZERO, queues: QueueSelection::All, parts: &[] };
    let all = Applications::fetch(context, release, &query).ok()?;
    let failure = select_in(&all, args).err()?;

    let Some(failed) = all.failed.first() else { return Some(failure) };
    let message = format!("{failure}, but `{}` failed: {}", failed.read, failed.reason);
    Some(Failure::new(ErrorKind::Unreachable, message).hint(mqctl!["doctor", release.profile.name]))
}

impl<'a> ShownQueue<'a> {
    fn publishers(&self) -> Vec<Participant<'a>> {
        self.participants(Flow::is_publisher, |flow| flow.published)
    }

    fn consumers(&self) -> Vec<Participant<'a>> {
        self.participants(Flow::is_consumer, |flow| flow.acknowledged)
    }

    fn participants(
        &self,
        takes_part: fn(&Flow) -> bool,
        messages: fn(&Flow) -> Count,
    ) -> Vec<Participant<'a>> {
        let Self { applications, queue, .. } = *self;

        let mut participants = Vec::new();
        for ((application, user), clients) in applications.group(queue.clients(takes_part)) {
            let is_own =
                |flow: &&Flow| flow.client.as_ref().is_some_and(|id| clients.contains(&id));
            let flows: Vec<&Flow> = queue.flows.iter().filter(is_own).collect();
            let rate = flows.iter().map(|flow| messages(flow).per_second).sum();

            participants.push(Participant {
                application,
                user,
                pods: applications.pods(&clients),
                description: applications.describe_group(&clients),
                per_second: self.sampling.measured(rate),
                consumers: flows.iter().map(|flow| flow.consumers).sum(),
                prefetch: flows.iter().map(|flow| flow.prefetch).sum(),
                unacked: flows.iter().map(|flow| flow.held).sum(),
            });
        }
        participants
    }

    /// Omits the default exchange binding, which every queue has.
    fn bindings(&self) -> impl Iterator<Item = &(String, String)> {
        self.queue.bindings.iter().filter(|(exchange, _)| !exchange.is_empty())
    }

    fn document(&self) -> QueueDocument<'_> {
        let bindings =
            self.bindings().map(|(exchange, routing_key)| QueueBinding { exchange, routing_key });
        let members = self.queue.members.iter();
        let members = members.map(|(broker, role)| QueueMember { pod: pod_of(broker), role });

        QueueDocument {
            target: &self.release.target,
            queue: QueueSummary::new(self.queue, self.sampling),
            bytes: self.queue.size.map(|size| size.bytes),
            publishers: self.publishers(),
            consumers: self.consumers(),
            policies: &self.queue.policies,
            settings: &self.queue.settings,
            bindings: bindings.collect(),
            members: members.collect(),
            failed_reads: &self.applications.failed,
        }
    }

    fn page(&self) -> Page {
        let QueueTraffic { id, kind, policies, settings, members, .. } = self.queue;
        let summary = QueueSummary::new(self.queue, self.sampling);

        let mut publishers: Vec<String> = self
            .publishers()
            .into_iter()
            .map(|publisher| match publisher.per_second {
                Some(rate) => format!("{}: {}/s", publisher.description, format_rate(rate)),
                None => publisher.description,
            })
            .collect();
        if publishers.is_empty() {
            publishers.push("none seen".to_owned());
        }

        let bindings =
            self.bindings().map(|(exchange, key)| format!("`{exchange}` with key `{key}`"));
        let members = members.iter().map(|(broker, role)| format!("{} ({role})", pod_of(broker)));
        let facts = [
            ("messages", vec![self.messages(&summary)]),
            ("disk", self.disk_lines()),
            ("rates", vec![rates(&summary)]),
            ("publishers", publishers),
            ("consumers", self.consumer_lines()),
            ("policy", policies.clone()),
            ("settings", settings.iter().map(|(key, value)| format!("{key}: {value}")).collect()),
            ("bindings", bindings.collect()),
            ("members", members.collect()),
        ];

        let mut rows = Vec::new();
        for (heading, lines) in &facts {
            rows.push([*heading, lines.first().map_or("none", String::as_str)]);
            rows.extend(lines.iter().skip(1).map(|line| ["", line.as_str()]));
        }

        let mut page = Page::new();
        page.line(format!("{}     {kind} queue {id}", self.release.target.headline()));
        page.blank();
        page.table(Table::new(rows).indent(2));
        page.append(self.applications.gaps());
        page
    }

    fn messages(&self, summary: &QueueSummary<'_>) -> String {
        let (Some(ready), Some(unacked)) = (summary.ready, summary.unacked) else {
            return "unknown (the queue is not responding)".to_owned();
        };
        let size = self.queue.size.map_or("size unknown".to_owned(), |it| format_bytes(it.bytes));
        let delayed = match self.queue.counts.map_or(0, |counts| counts.delayed) {
            0 => String::new(),
            delayed => format!("{} delayed, ", format_number(delayed)),
        };
        let [ready, unacked] = [ready, unacked].map(format_number);
        format!("{ready} ready, {unacked} unacknowledged, {delayed}{size}")
    }

    fn disk_lines(&self) -> Vec<String> {
        let Some(bytes) = self.queue.disk_bytes else { return vec!["not measured".to_owned()] };
        let size = format_bytes(bytes);
        if self.queue.pinned_bytes(bytes).is_none() {
            return vec![size];
        }

        let mut lines = vec![format!("{size}; the log goes back to the queue's oldest message")];
        if let Some(holder) = self.queue.oldest_holder() {
            let age = format_age(holder.oldest);
            let clients = self.applications.describe(&holder.client);
            lines.extend(clients.iter().map(|client| format!("held for {age} by {client}")));
        }
        lines
    }

    fn consumer_lines(&self) -> Vec<String> {
        let mut unnamed = self.queue.counts.map_or(0, |counts| counts.consumers);
        let mut lines = Vec::new();
        for consumer in self.consumers() {
            let mut facts = vec![match (consumer.consumers, consumer.prefetch) {
                (0, _) => "polls for single messages".to_owned(),
                (number, 0) => format!("{}, no prefetch limit", count(number, "consumer")),
                (number, limit) => format!("{}, prefetch {limit}", count(number, "consumer")),
            }];
            facts.push(format!("{} unacked", format_number(consumer.unacked)));
            facts.extend(consumer.per_second.map(|rate| format!("{}/s", format_rate(rate))));

            lines.push(format!("{}: {}", consumer.description, facts.join(", ")));
            unnamed = unnamed.saturating_sub(consumer.consumers);
        }

        if unnamed > 0 {
            lines.push(format!("{} from unknown clients", count(unnamed, "consumer")));
        }
        lines
    }
}

fn rates(summary: &QueueSummary<'_>) -> String {
    let (Some(incoming), Some(outgoing)) = (summary.in_per_second, summary.out_per_second) else {
        return "not measured".to_owned();
    };

    let rates = format!("in {}/s, out {}/s", format_rate(incoming), format_rate(outgoing));
    match summary.empty_in() {
        None => rates,
        Some(DrainTime::Never) => format!("{rates}; not draining"),
        Some(time) => format!("{rates}; empty in {time}"),
    }
}
