//! Waits for the address of the Service for clients outside the cluster, and connects to it. If there is no address,
//! explains why.

use std::time::Duration;

use anyhow::{Result, anyhow};
use serde_json::Value;

use super::wait;
use crate::cluster::events;
use crate::cluster::external_service::ExternalAddress;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::{Execution, ReachableAddress};
use crate::plan::drift::exposure::missing_address;
use crate::plan::step::AddressCheck;
use crate::profile::exposure::host_port;
use crate::terminal::output;
use crate::tools::kubectl::objects::pod::Pod;
use crate::tools::kubectl::objects::{self, Service};
use crate::tools::units::format_duration;
use crate::tools::{kubectl, network};

/// The time limit for the first successful connection. After a Service gets its address, the nodes still set up their
/// network rules, and the load balancer checks the health of its targets.
const FIRST_ANSWER: Duration = Duration::from_secs(15);

/// Returns the address of the Service, and whether a broker answers there from this computer.
///
/// # Errors
/// The Service has no address within the time limit (exit 75) or not the requested one (exit 78), the user presses
/// Ctrl-C, or the API server stays unreachable.
pub(crate) fn find_reachable_address(run: &Execution<'_>, check: &AddressCheck) -> Result<ReachableAddress> {
    let address = wait_for_address(run, check)?;
    let answers = try_connect(run, &address, check.timeout)?;
    Ok(ReachableAddress { address, username: check.username.clone(), answers })
}

/// Reads the Service once, and its address if it has one. Also reads the pods, because clients reach a NodePort Service
/// at the nodes that the brokers run on.
fn read_service(run: &Execution<'_>, service: &str) -> Result<Option<(Service, Option<ExternalAddress>)>> {
    let pods = run.plan.names.pods.iter().map(|pod| format!("pod/{pod}"));
    let names: Vec<String> = std::iter::once(format!("service/{service}")).chain(pods).collect();
    let Some(found) = wait::fetch_objects(run, &kubectl::get(&run.plan.target, &names))? else { return Ok(None) };
    let (services, pods): (Vec<Value>, Vec<Value>) =
        found.into_iter().partition(|object| objects::kind(object) == "Service");
    let mut nodes = Vec::new();
    for pod in &pods {
        nodes.extend(objects::read::<Pod>(pod)?.status.host_ip);
    }
    nodes.dedup();
    let live = services.first().map(objects::read).transpose()?.unwrap_or_default();
    let address = ExternalAddress::from_service(&live, &nodes);
    Ok(Some((live, address)))
}

fn wait_for_address(run: &Execution<'_>, check: &AddressCheck) -> Result<ExternalAddress> {
    let mut last = None;
    wait::poll(run, check.timeout, || {
        let Some(seen) = read_service(run, &check.service)? else { return Ok(None) };
        // After a change of the requested address, the Service keeps its old one for a while.
        let found = seen.1.is_some() && seen.0.unassigned_ip().is_none();
        last = Some(seen);
        Ok(Some(found))
    })?;
    match last {
        Some((live, Some(address))) => match missing_address(&live, &run.plan.target) {
            Some(other) => Err(Failure::new(ExitCode::Mismatch, other.message).hint(other.remedy.to_string()).into()),
            None => Ok(address),
        },
        Some((live, None)) => Err(no_address(run, check, &live)?),
        None => Err(anyhow!("mqctl could not read the Service")),
    }
}

/// Returns the error for a Service without an address. The newest event of the Service gives the reason. If a
/// LoadBalancer Service has no event, the cluster has no controller for it.
fn no_address(run: &Execution<'_>, check: &AddressCheck, live: &Service) -> Result<anyhow::Error> {
    let reply = run.run(&kubectl::list_all(&run.plan.target, "events"))?;
    let reason = match events::newest_message(&objects::read_all(&reply)?, &live.metadata.uid) {
        Some(message) => message,
        None if live.service_type() == "NodePort" => "no broker runs on any node".to_owned(),
        None => "the cluster has no load balancer; kind, k3d and bare metal need one to be installed".to_owned(),
    };
    let text = format!("`{}` has no address after {}: {reason}", check.service, format_duration(check.timeout));
    let hint = match live.service_type() {
        "NodePort" => format!("mqctl doctor {}", check.profile),
        _ => format!("mqctl expose {} --type NodePort   # needs no load balancer", check.profile),
    };
    Ok(Failure::new(ExitCode::TimedOut, text).hint(hint).hint("run the same command again to wait longer").into())
}

/// Returns whether a broker answers at the address. If none does, that is only a warning, because a firewall may block
/// this computer and not the clients.
fn try_connect(run: &Execution<'_>, address: &ExternalAddress, limit: Duration) -> Result<bool> {
    let (host, port, speaks_amqp) = address.test_address();
    let mut refused = String::new();
    let answered = wait::poll(run, limit.min(FIRST_ANSWER), || {
        let greeted = network::check_listener(host, port, speaks_amqp);
        let ok = greeted.is_ok();
        refused = greeted.err().unwrap_or_default();
        Ok(Some(ok))
    })?;
    if !answered {
        let from = network::local_address(host, port).map_or_else(|| "here".to_owned(), |own| own.to_string());
        let address = host_port(host, port);
        output::print_status(&format!(
            "warning: cannot connect to {address} from {from}: {refused}; test it from a client's network"
        ));
    }
    Ok(answered)
}
