//! `mqctl clients list NAME`

use std::cmp::Reverse;
use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use crate::commands::options::sampling::SamplingArgs;
use crate::commands::options::watch::Frame;
use crate::context::Context;
use crate::diagnosis::doctor::snapshot::client_log;
use crate::error::exit_code::ExitCode;
use crate::kube::objects::pod::Pod;
use crate::kube::target::Target;
use crate::live::applications::{Addresses, Applications, PodScan};
use crate::live::failed_read::FailedRead;
use crate::live::logs::LogReader;
use crate::live::redactor::Redactor;
use crate::profile::Release;
use crate::rabbitmq::traffic::{Client, ClientId, Counter, Part, QueueSelection, TrafficQuery};
use crate::system::timestamp::Timestamp;
use crate::text::numbers::{format_number, format_rate};
use crate::text::plurals::{count, named};
use crate::ui::output;
use crate::ui::page::{Page, Table};

/// Below this, idle connections and channels aren't reported, since every quiet publisher has one.
const NOTABLE_IDLE: usize = 10;

/// List connections by application
///
/// Groups connections by workload and user, across all protocols. `in/s` is the application's
/// publish rate, and `out/s` is its delivery rate. A connection is idle if it has no consumers and
/// carried no messages during the sample.
///
/// Exits with 69 if the list is incomplete because a broker didn't respond.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl clients list prodmq            one row per workload
  mqctl clients list prodmq --pods     one row per pod")]
pub struct ClientsListArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Show one row per pod
    #[arg(long)]
    pub pods: bool,
    #[command(flatten)]
    pub sampling: SamplingArgs,
}

pub(super) fn run(args: &ClientsListArgs, context: &Context) -> Result<ExitCode> {
    let query = TrafficQuery {
        window: args.sampling.sample,
        queues: QueueSelection::None,
        parts: &[Part::Connections, Part::Consumers],
    };

    args.sampling.show(context, args.name.as_deref(), &|release| {
        let mut applications = Applications::fetch(context, release, &query)?;
        if applications.traffic.count(Counter::RefusedLogins).total > 0 {
            add_refused_logins(context, &release.target, &mut applications)?;

            let scan = PodScan::begin(&context.tools, &release.target);
            applications.addresses =
                Addresses::of_clients(&context.tools, scan, &applications.traffic);
        }

        let document = || document(args, release, &applications);
        let frame = Frame::new(context, document, || page(args, release, &applications));
        Ok((frame, applications.exit_code()))
    })
}

fn add_refused_logins(
    context: &Context,
    target: &Target,
    Applications { brokers, traffic, .. }: &mut Applications,
) -> Result<()> {
    let pods = context.tools.api(target).get_all::<Pod>(brokers.iter()).require()?;
    let redactor = Redactor::fetch(&context.tools, target, pods.iter().map(|pod| &pod.spec), []);

    let logs = LogReader::new(&context.tools, target).read_each(brokers);
    if let Some(failed) = logs.iter().find_map(|log| log.failed.as_ref()) {
        output::print_warning(format!("refused logins may be missing: {}", failed.reason));
    }

    let now = Timestamp(context.now().as_second());
    let refused = logs.iter().flat_map(|log| client_log::refused_logins(&log.logs.current, now));
    traffic.add_logged_refusals(refused.collect());
    traffic.redact(|user| redactor.redact(user));
    Ok(())
}

/// `None` if the rates are unknown.
fn measured(args: &ClientsListArgs, applications: &Applications, rate: f64) -> Option<f64> {
    if applications.traffic.lacks_statistics {
        return None;
    }
    args.sampling.measured(rate)
}

/// The result of `clients list`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClientList<'a> {
    target: &'a Target,
    /// One entry per address and user.
    clients: Vec<ListedClient<'a>>,
    failed_reads: &'a [FailedRead],
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ListedClient<'a> {
    #[serde(flatten)]
    id: &'a ClientId,
    #[serde(flatten)]
    client: &'a Client,
    application: String,
    pod: Option<&'a str>,
    in_per_second: Option<f64>,
    out_per_second: Option<f64>,
}

fn document<'a>(
    args: &ClientsListArgs,
    release: &'a Release,
    applications: &'a Applications,
) -> ClientList<'a> {
    let clients = applications.traffic.clients.iter().map(|(id, client)| ListedClient {
        id,
        client,
        application: applications.addresses.application(&id.address),
        pod: applications.addresses.pod(&id.address),
        in_per_second: measured(args, applications, client.published_per_second),
        out_per_second: measured(args, applications, client.delivered_per_second),
    });
    ClientList {
        target: &release.target,
        clients: clients.collect(),
        failed_reads: &applications.failed,
    }
}

fn page(args: &ClientsListArgs, release: &Release, applications: &Applications) -> Page {
    let Applications { traffic, addresses, .. } = applications;
    let connections: usize = traffic.clients.values().map(|client| client.connections).sum();
    let mut page = Page::new();
    page.line(format!("{}     {}", release.target.headline(), count(connections, "connection")));

    let mut groups: Vec<_> = applications.group(traffic.clients.keys()).into_values().collect();
    if args.pods {
        groups = groups.into_iter().flatten().map(|client| vec![client]).collect();
    }
    groups.sort_by_key(|group| Reverse(traffic.sum(group, |client| client.connections)));

    if !groups.is_empty() {
        let headings =
            ["application", "user", "pods", "connections", "channels", "in/s", "out/s", "note"];
        let mut rows = vec![headings.map(str::to_owned)];
        rows.extend(groups.iter().map(|group| row(args, applications, group)));
        page.blank();
        page.table(Table::new(rows).align_right(2..7).indent(2).gap(2));
    }

    let mut remarks: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for ClientId { address, .. } in traffic.clients.keys() {
        if let Some(remark) = addresses.source(address).remark() {
            remarks.entry(remark).or_default().push(address.clone());
        }
    }
    for (remark, mut addresses) in remarks {
        addresses.dedup();
        page.line(format!("{}: {remark}", named(&addresses)));
    }

    page.append(applications.gaps());
    page
}

fn row(args: &ClientsListArgs, applications: &Applications, group: &[&ClientId]) -> [String; 8] {
    let Applications { traffic, addresses, .. } = applications;
    let ClientId { address, user } = group[0];
    let pods = applications.pods(group);
    let rate = |of: fn(&Client) -> f64| {
        measured(args, applications, traffic.sum(group, of)).map_or("-".to_owned(), format_rate)
    };

    [
        match pods.as_slice() {
            [pod] if args.pods => (*pod).to_owned(),
            _ => addresses.application(address),
        },
        user.clone(),
        if pods.is_empty() { "-".to_owned() } else { pods.len().to_string() },
        format_number(traffic.sum(group, |client| client.connections)),
        format_number(traffic.sum(group, |client| client.channels)),
        rate(|client| client.published_per_second),
        rate(|client| client.delivered_per_second),
        notes(applications, group).join(", "),
    ]
}

fn notes(applications: &Applications, group: &[&ClientId]) -> Vec<String> {
    let traffic = &applications.traffic;
    let mut notes = Vec::new();

    if !traffic.window.is_zero() && !traffic.lacks_statistics {
        let connections = traffic.sum(group, |client| client.idle_connections);
        let channels = traffic.sum(group, |client| client.idle_channels);
        if connections >= NOTABLE_IDLE {
            notes.push(format!("{} idle", format_number(connections)));
        } else if channels >= NOTABLE_IDLE {
            notes.push(count(channels, "idle channel"));
        }
    }

    for (number, noun) in [
        (traffic.sum(group, |client| client.short_connections), "short connection"),
        (traffic.sum(group, |client| client.refused_logins), "refused login"),
    ] {
        if number > 0 {
            notes.push(count(number, noun));
        }
    }

    if applications.pods(group).is_empty() {
        notes.extend(traffic.clients[group[0]].name.as_ref().map(|name| format!("`{name:.40}`")));
    }
    notes
}
