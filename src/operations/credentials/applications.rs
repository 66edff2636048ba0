//! Tells the user which applications a new password affects, and how to update them.
//!
//! RabbitMQ only checks the password when a client connects. An application with the old one can
//! keep working for days, only to be locked out the next time a broker restarts.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;

use crate::context::Context;
use crate::engine::Plan;
use crate::live::Live;
use crate::live::applications::{Addresses, Applications, PodScan, Source, Workload};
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
    for namespace in &readers.unchecked {
        let warning = format!(
            "you aren't allowed to list all workloads in `{namespace}`, so more applications may \
             need the new password"
        );
        plan.warnings.push(warning.into());
    }

    // Unresponsive brokers must not block a rotation.
    let connected = fetch_clients(context, live);
    if let Some(pod) = live.ready().find(|pod| !connected.brokers.iter().any(|it| it == pod)) {
        let warning = format!(
            "{pod} didn't report its clients, so more applications may need the new password"
        );
        plan.warnings.push(warning.into());
    }
    let (mut others, has_unknown_clients) = connected_as(context, live, &connected, user);

    for (workload, secret) in &readers.found {
        others.remove(workload);
        let name = one_line(&workload.to_string());
        let need = if workload.is_job() {
            "will pick up the new password on its next run"
        } else {
            plan.next_steps.push(restart(live, workload, &format!("Restart {name}")));
            "needs a restart to pick up the new password"
        };
        plan.warnings.push(format!("{name} reads Secret `{}` and {need}", one_line(secret)).into());
    }

    for workload in &others {
        let name = one_line(&workload.to_string());
        let warning = format!(
            "{name} logs in as `{user}` with its own copy of the password, and will be locked out \
             when it reconnects"
        );
        plan.warnings.push(warning.into());
        let task = format!("Give {name} the new password and restart it");
        plan.next_steps.push(restart(live, workload, &task));
    }

    if has_unknown_clients {
        let warning = format!(
            "clients that can't be traced to a pod log in as `{user}` and will need the \
                 new password"
        );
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

fn fetch_clients(context: &Context, live: &Live) -> Applications {
    let query = TrafficQuery {
        window: Duration::ZERO,
        queues: QueueSelection::None,
        parts: &[Part::Connections],
    };
    let pods: Vec<String> = live.ready().map(str::to_owned).collect();
    Applications::ask(context, live.target(), &pods, &query).unwrap_or_default()
}

/// Returns the workloads connected as `user`, and whether there are other clients too.
fn connected_as(
    context: &Context,
    live: &Live,
    connected: &Applications,
    user: &str,
) -> (BTreeSet<Workload>, bool) {
    let clients = &connected.traffic.clients;
    let user_clients: Vec<_> = clients.keys().filter(|client| client.user == user).collect();
    if user_clients.is_empty() {
        return (BTreeSet::new(), false);
    }

    let scan = PodScan::begin(&context.tools, live.target());
    let addresses = Addresses::of_clients(&context.tools, scan, &connected.traffic);
    let (mut workloads, mut has_others) = (BTreeSet::new(), false);
    for client in user_clients {
        match addresses.source(&client.address) {
            Source::Pod { workload, .. } => workloads.extend([workload.clone()]),
            _ => has_others = true,
        }
    }
    (workloads, has_others)
}
