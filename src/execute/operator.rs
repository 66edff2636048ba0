//! Waits for the RabbitMQ Cluster Operator, and keeps the volumes from being deleted with the RabbitmqCluster.

use std::time::Duration;

use anyhow::Result;

use super::execution::{Execution, timed_out};
use crate::cluster::ClusterState;
use crate::cluster::operator::show_pods;
use crate::error::code::ErrorCode;
use crate::tools::kubectl::{self, operator};
use crate::tools::units::format_duration;

/// An operator that runs needs a second. One that has just restarted first waits up to 15 seconds for its Lease.
const LIMIT: Duration = Duration::from_secs(120);

/// Waits until the StatefulSet follows the RabbitmqCluster, and the volume claims exist. Until then, the old pods
/// would count as the new ones.
///
/// # Errors
/// The time limit expires: exit 75, with the operator's reason if it gives one.
pub(super) fn until_reconciled(run: &Execution<'_>) -> Result<()> {
    let (target, names, limit) = (&run.plan.target, &run.plan.names, LIMIT.min(run.plan.timeout));
    let mut objects = vec![operator::object(target), format!("statefulset/{}", names.stateful_set)];
    objects.extend(names.claims.iter().map(|claim| format!("persistentvolumeclaim/{claim}")));
    let mut state = ClusterState::default();
    super::wait::poll(run, limit, || {
        let Some(found) = super::wait::fetch_objects(run, &kubectl::get(target, &objects))? else { return Ok(None) };
        state = ClusterState::from_objects(&found, names)?;
        Ok(Some(state.is_reconciled() && state.claims.len() == names.claims.len()))
    })?;
    // The wait for the pods explains why volume claims are missing.
    if state.is_reconciled() {
        return Ok(());
    }
    let reason = state.rabbitmq_cluster.as_ref().and_then(|cluster| cluster.failure());
    let reason = reason.map(|message| format!(": {message}")).unwrap_or_default();
    let text = format!("the operator did not apply the RabbitmqCluster within {}{reason}", format_duration(limit));
    Err(timed_out(text).hint(show_pods(target)).code(ErrorCode::Operator).into())
}

/// Removes the RabbitmqCluster from the owners of all volume claims of the release.
///
/// # Errors
/// The claims cannot be read or changed. The plan must end then, because its next step may delete their owner.
pub(super) fn disown_claims(run: &Execution<'_>) -> Result<()> {
    let reply = run.require(&kubectl::list(&run.plan.target, "persistentvolumeclaims"))?;
    anyhow::ensure!(kubectl::is_whole_list(&reply), "`kubectl get`: the answer is incomplete or damaged");
    let state = ClusterState { claims: kubectl::objects::read_all(&reply)?, ..ClusterState::default() };
    let claims = state.owned_claims();
    if !claims.is_empty() {
        run.require(&operator::disown_claims(&run.plan.target, &claims))?;
    }
    Ok(())
}
