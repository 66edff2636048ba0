//! Compares a definitions file with the brokers, and asks them what a change would affect.

use anyhow::Result;

use super::backup;
use super::prune::{Pruning, Surplus};
use crate::context::Context;
use crate::definitions::{Definitions, DefinitionsDiff, DefinitionsDocument};
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::rabbitmq::connections::{self, Connections};
use crate::rabbitmq::definitions::Identity;
use crate::rabbitmq::queues::{self, ClusterQueues};

/// Compares the file with the export. If the import restricts any permissions, also checks which
/// clients are connected.
pub(crate) fn compare(
    context: &Context,
    target: &Target,
    pod: &str,
    file: &Definitions,
    exported: &DefinitionsDocument,
) -> Result<DefinitionsDiff> {
    let mut diff = DefinitionsDiff::for_restore(file, exported);
    if diff.restricts_permissions() {
        diff.consider(&fetch_connections(context, target, pod)?);
    }
    Ok(diff)
}

fn fetch_connections(context: &Context, target: &Target, pod: &str) -> Result<Connections> {
    Ok(connections::list().ask(&context.tools, target, pod)?.unwrap_or_default())
}

/// Asks the broker which of the entries are in use.
pub(crate) fn fetch_pruning(
    context: &Context,
    target: &Target,
    pod: &str,
    surplus: Vec<Identity>,
    file: &Definitions,
    exported: &DefinitionsDocument,
) -> Result<Pruning> {
    if surplus.is_empty() {
        return Ok(Pruning::default());
    }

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
        needed_policies,
        protected_vhosts: exported.protected_vhosts(),
    };
    Ok(Pruning::new(target, pod, surplus, backup))
}
