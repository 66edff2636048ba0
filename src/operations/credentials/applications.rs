//! Tells the user which applications a new password affects, and how they get it.
//!
//! RabbitMQ checks a password only when a client connects. An application with the old one keeps
//! working for days, and is locked out at the next restart of a broker.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;

use crate::context::Context;
use crate::engine::Plan;
use crate::live::Live;
use crate::live::applications::{Addresses, Applications, Source, Workload};
use crate::live::credentials::secret_readers::{self, SecretKey};
use crate::rabbitmq::traffic::{Part, QueueSelection, TrafficQuery};
use crate::text::printable::one_line;
use crate::text::{Text, text};

/// Adds the warnings and the next steps. `places` are the keys that contain the password of `user`.
///
/// # Errors
/// The cluster is unreachable.
pub(crate) fn announce(
    context: &Context,
    live: &Live,
    user: &str,
    places: &[SecretKey],
    plan: &mut Plan,
) -> Result<()> {
    let readers = secret_readers::workloads(&context.tools, live.release(), places)?;
    let (mut others, has_unknown_clients) = connected_as(context, live, user);

    for (workload, secret) in &readers {
        others.remove(workload);
        let name = one_line(&workload.to_string());
        let need = if workload.is_job() {
            "its next run gets the new password"
        } else {
            plan.next_steps.push(restart(live, workload, &format!("restart {name}")));
            "it has to be restarted to get the new password"
        };
        plan.warnings.push(format!("{name} reads Secret `{}`; {need}", one_line(secret)).into());
    }

    for workload in &others {
        let name = one_line(&workload.to_string());
        let warning = format!(
            "{name} logs in as `{user}` with its own copy of the password, and will be locked out \
             when it reconnects"
        );
        plan.warnings.push(warning.into());
        let task = format!("give {name} the new password, and restart it");
        plan.next_steps.push(restart(live, workload, &task));
    }

    if has_unknown_clients {
        let warning =
            format!("clients without a known pod log in as `{user}`, and need the new password");
        plan.warnings.push(warning.into());
    }
    Ok(())
}

fn restart(live: &Live, workload: &Workload, task: &str) -> Text {
    match workload.restart(live.target()) {
        Some(command) => text![task, ": ", command],
        None => task.into(),
    }
}

/// Returns the workloads, and whether there are other clients too. It finds none if the brokers
/// don't answer, which must not prevent a rotation.
fn connected_as(context: &Context, live: &Live, user: &str) -> (BTreeSet<Workload>, bool) {
    let query = TrafficQuery {
        window: Duration::ZERO,
        queues: QueueSelection::None,
        parts: &[Part::Connections],
    };
    let pods: Vec<String> = live.ready().map(str::to_owned).collect();
    let clients = Applications::ask(context, live.target(), &pods, &query)
        .map(|applications| applications.traffic.clients)
        .unwrap_or_default();

    let of_user: Vec<_> = clients.keys().filter(|client| client.user == user).collect();
    if of_user.is_empty() {
        return (BTreeSet::new(), false);
    }

    let addresses = Addresses::fetch(context, live.target());
    let (mut workloads, mut has_others) = (BTreeSet::new(), false);
    for client in of_user {
        match addresses.source(&client.address) {
            Source::Pod { workload, .. } => workloads.extend([workload.clone()]),
            _ => has_others = true,
        }
    }
    (workloads, has_others)
}
