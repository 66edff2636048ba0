//! `mqctl clients close NAME`

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use clap::{ArgGroup, Args};

use crate::context::Context;
use crate::engine::{Danger, Plan, PlanRun, Step, Verb, old_passwords};
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::applications::Applications;
use crate::live::credentials::old_passwords::find_holders;
use crate::live::observe::StateQuery;
use crate::live::{Live, discovery};
use crate::profile::Release;
use crate::rabbitmq::connections;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::traffic::{ClientId, Flow, Part, QueueSelection, Traffic, TrafficQuery};
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};

/// The plan lists at most this many applications, and this many queues per effect.
const MAX_LINES: usize = 10;

/// Disconnect a pod, user or IP address
///
/// RabbitMQ redelivers the clients' unacknowledged messages and deletes their exclusive queues. The
/// plan lists both. Most clients reconnect immediately.
///
/// If you combine flags, a connection must match all of them. Because this disconnects clients, you
/// must type the release name or pass --confirm.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("clients").required(true).multiple(true))]
#[command(after_help = "\
Examples:
  mqctl clients close prodmq --pod shop/mailer-0     requeue a pod's messages
  mqctl clients close prodmq --user report           disconnect one user")]
pub struct CloseArgs {
    /// Profile or release name
    pub name: Option<String>,
    /// Match connections from this pod (repeatable; default: all)
    #[arg(long, value_name = "[NAMESPACE/]POD", group = "clients")]
    pub pod: Vec<String>,
    /// Match connections by this user (default: all)
    #[arg(long, value_name = "USER", group = "clients")]
    pub user: Option<String>,
    /// Match this IP, for clients that aren't pods (repeatable; default: all)
    #[arg(long, value_name = "IP", group = "clients")]
    pub address: Vec<String>,
}

pub(super) fn run(args: &CloseArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    context.require_tools_for(&release.target)?;
    let state = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;
    let release = state.release();

    let query = TrafficQuery {
        window: Duration::ZERO,
        queues: QueueSelection::Notable,
        parts: &[Part::Connections, Part::Consumers, Part::Pending],
    };
    let make_plan = || {
        let applications = Applications::fetch(context, release, &query)?;
        let clients = select(args, release, &applications)?;
        let mut plan = plan(&state, &applications, &clients);

        let (brokers, changes) = (&applications.brokers, &plan.password_changes);
        let holders =
            find_holders(context, &release.target, brokers, changes, |id| clients.contains(&id));
        old_passwords::announce(&mut plan, &holders, Some(0));
        Ok(plan)
    };
    context.run_plan(PlanRun::from(&make_plan()?).rechecked_by(&make_plan))
}

fn select<'a>(
    args: &CloseArgs,
    release: &Release,
    applications: &'a Applications,
) -> Result<Vec<&'a ClientId>, Failure> {
    let Applications { traffic, addresses, .. } = applications;
    let refusal = |message: String| {
        let list = mqctl!["clients", "list", release.profile.name, "--pods"];
        Failure::before_changes(ErrorKind::Usage, message).hint(list)
    };

    let connected = traffic.clients.iter().filter(|(_, client)| client.connections > 0);
    let mut clients: Vec<&ClientId> = connected.map(|(id, _)| id).collect();

    let mut pods = BTreeSet::new();
    for wanted in &args.pod {
        let mut matching = applications.pods(&clients);
        matching.retain(|pod| pod == wanted || pod.ends_with(&format!("/{wanted}")));
        if matching.len() > 1 {
            return Err(refusal(format!("the pod name is ambiguous: {}", matching.join(", "))));
        }
        if matching.is_empty() && args.pod.len() > 1 {
            return Err(refusal(format!("no connection matches `{}`", one_line(wanted))));
        }
        pods.extend(matching);
    }

    clients.retain(|ClientId { address, user }| {
        (args.pod.is_empty() || addresses.pod(address).is_some_and(|pod| pods.contains(pod)))
            && (args.address.is_empty() || args.address.contains(address))
            && args.user.as_ref().is_none_or(|wanted| wanted == user)
    });
    if clients.is_empty() {
        let wanted = [&args.pod, &args.address, args.user.as_slice()].concat();
        let mut message = format!("no connection matches `{}`", named(&wanted));
        if !args.pod.is_empty() && !addresses.is_complete {
            message += ", and mqctl cannot list pods in all namespaces";
        }
        return Err(refusal(message));
    }
    Ok(clients)
}

fn plan(state: &Live, applications: &Applications, clients: &[&ClientId]) -> Plan {
    let release = state.release();
    let traffic = &applications.traffic;
    let connections = traffic.sum(clients, |client| client.connections);

    let cut_off = applications.describe(clients.iter().copied());
    let mut effects =
        shortened(cut_off.iter().map(|client| text!["Will disconnect ", client]).collect());
    let (losses, redeliveries) = effects_on_messages(traffic, clients);
    let danger = if losses.is_empty() { Danger::DisconnectsClients } else { Danger::DeletesData };
    effects.extend(losses.into_iter().chain(redeliveries));

    let mut step =
        Step::destroys(danger, Verb::CLOSE, "connections", count(connections, "connection"))
            .effects(effects);

    let close = connections::close(clients, "closed by `mqctl clients close`");
    for pod in &applications.brokers {
        step = step.run(close.op(&release.target, pod));
    }

    let silent = applications.failed.iter().filter(|it| it.is_essential()).map(|failed| {
        format!("`{}` failed, so connections to that broker will stay open", failed.read).into()
    });
    let list = mqctl!["clients", "list", release.profile.name];
    Plan {
        warnings: silent.collect(),
        next_steps: vec!["The clients may reconnect.".into(), text!["Next: ", list]],
        // No lock: this changes no Kubernetes objects, and it has to work during an upgrade.
        lease: None,
        ..Plan::new("clients close", release, state, vec![step])
    }
}

/// Returns the plan lines for lost messages and for redelivered messages, in that order.
fn effects_on_messages(traffic: &Traffic, clients: &[&ClientId]) -> (Vec<Text>, Vec<Text>) {
    let is_closed =
        |client: &Option<ClientId>| client.as_ref().is_some_and(|id| clients.contains(&id));

    let mut losses = Vec::new();
    let mut redeliveries = Vec::new();
    for (name, queue) in traffic.queues.iter().filter(|(_, queue)| !queue.is_stream()) {
        let flows: Vec<&Flow> = queue.flows.iter().filter(|flow| is_closed(&flow.client)).collect();
        let consumers: usize = flows.iter().map(|flow| flow.consumers).sum();
        let held: u64 = flows.iter().map(|flow| flow.held).sum();
        let loses_all_consumers =
            consumers > 0 && queue.counts.is_none_or(|counts| counts.consumers <= consumers);

        if is_closed(&queue.owner) || (queue.auto_delete && loses_all_consumers) {
            let messages = Text::volatile(count(queue.messages(), "message"));
            losses
                .push(text![format!("Will delete the temporary queue {name} and its "), messages]);
        } else if held > 0 || consumers > 0 {
            let messages = Text::volatile(count(held, "message"));
            let mut line = text!["Will return ", messages, format!(" to {name}")];
            if queue.kind == QueueType::Quorum {
                line.push(", which counts toward its delivery limit");
            }
            redeliveries.push(line);
        }
    }

    let uncommitted = traffic.sum(clients, |client| client.uncommitted);
    if uncommitted > 0 {
        let messages = Text::volatile(count(uncommitted, "message"));
        losses.insert(0, text!["Will discard ", messages, " in open transactions"]);
    }
    (shortened(losses), shortened(redeliveries))
}

fn shortened(mut lines: Vec<Text>) -> Vec<Text> {
    if lines.len() > MAX_LINES {
        let others = lines.drain(MAX_LINES..).count();
        lines.push(format!("The same goes for {others} more").into());
    }
    lines
}
