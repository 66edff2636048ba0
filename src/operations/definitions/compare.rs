//! Compares a definitions file with the brokers, and asks them what a change would affect.

use anyhow::Result;

use super::backup;
use super::prune::{Pruning, Surplus};
use crate::context::Context;
use crate::definitions::harm::{CutOff, OnPermissionChange, PermissionChanges};
use crate::definitions::{Definitions, DefinitionsDiff, DefinitionsDocument};
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::rabbitmq::connections::{self, Connections};
use crate::rabbitmq::definitions::Identity;
use crate::rabbitmq::queues::{self, ClusterQueues};

/// The broker to ask about its clients.
#[derive(Clone, Copy)]
pub(crate) struct Broker<'a> {
    pub(crate) target: &'a Target,
    pub(crate) pod: &'a str,
    /// Follows from the version that will be running when the definitions change.
    pub(crate) on_permission_change: OnPermissionChange,
}

impl<'a> Broker<'a> {
    /// The broker that made this export, for a plan that doesn't change its version.
    pub(crate) fn exporter(target: &'a Target, pod: &'a str, export: &DefinitionsDocument) -> Self {
        Self { target, pod, on_permission_change: OnPermissionChange::of_exporter(export) }
    }
}

/// Compares the file with the export, for an import of just the differences.
pub(crate) fn compare(
    context: &Context,
    broker: Broker<'_>,
    file: &Definitions,
    exported: &DefinitionsDocument,
) -> Result<DefinitionsDiff> {
    let mut diff = DefinitionsDiff::for_restore(file, exported);
    diff.cut_offs.extend(fetch_cut_offs(context, broker, &diff.permissions)?);
    Ok(diff)
}

/// Finds the changes that would disconnect clients or lock them out. Every import into brokers that
/// may have clients has to check this.
pub(crate) fn fetch_cut_offs(
    context: &Context,
    broker: Broker<'_>,
    changes: &PermissionChanges,
) -> Result<Vec<CutOff>> {
    let Broker { target, pod, on_permission_change } = broker;
    if !changes.affect_clients(on_permission_change) {
        return Ok(Vec::new());
    }
    Ok(changes.cut_offs(on_permission_change, &fetch_connections(context, target, pod)?))
}

fn fetch_connections(context: &Context, target: &Target, pod: &str) -> Result<Connections> {
    Ok(connections::list().ask(&context.tools, target, pod)?.unwrap_or_default())
}

/// Asks the broker which of the entries are in use.
pub(crate) fn fetch_pruning(
    context: &Context,
    broker: Broker<'_>,
    surplus: Vec<Identity>,
    file: &Definitions,
    exported: &DefinitionsDocument,
) -> Result<Pruning> {
    if surplus.is_empty() {
        return Ok(Pruning::default());
    }

    let Broker { target, pod, on_permission_change } = broker;
    let mut cluster = ClusterQueues::default();
    if surplus.iter().any(|entry| matches!(entry.kind, "queues" | "vhosts")) {
        let reply = context.tools.run(&queues::list_with_counts(target, pod))?;
        context.stop_if_interrupted()?;
        cluster = queues::read(&reply).map_err(|reason| {
            let message = format!("could not count the messages for `--prune`: {reason}");
            Failure::before_changes(ErrorKind::Unreachable, message)
        })?;
    }

    let affects_clients = surplus.iter().any(|entry| entry.clients().is_some());
    let connections = if affects_clients {
        fetch_connections(context, target, pod)?
    } else {
        Connections::default()
    };
    let needed_policies = file.needed_policies(exported, &surplus);

    let backup = backup::file(context, target)?;
    let surplus = Surplus {
        entries: surplus,
        cluster,
        connections,
        on_permission_change,
        needed_policies,
        protected_vhosts: exported.protected_vhosts(),
    };
    Ok(Pruning::new(target, pod, surplus, backup))
}
