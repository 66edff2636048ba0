//! Moves definitions and messages to a new release that runs alongside the old one.

use std::net::SocketAddr;

use anyhow::Result;

use crate::context::Context;
use crate::engine::{Plan, Step};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure, failure_of};
use crate::live::journal::Migration;
use crate::live::refusals::{require_all_members, require_brokers};
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release, listeners};
use crate::rabbitmq::inventory::{self, ClusterInventory};
use crate::text::plurals::count;
use crate::text::{mqctl, text};
use transfer::ClusterEndpoint;

pub(crate) mod abandon;
pub(crate) mod external_service;
pub(crate) mod new_profile;
pub mod planner;
mod selection;
pub(crate) mod services;
pub(crate) mod stranded;
pub mod transfer;

const AMQP_PORT: u16 = 5672;

/// Fails unless every queue and every broker responds.
pub(crate) fn fetch_inventory(
    context: &Context,
    endpoint: &ClusterEndpoint,
) -> Result<ClusterInventory> {
    let command = inventory::query(&endpoint.target, &endpoint.pod);
    let inventory = inventory::read(&context.tools.run(&command)?);
    context.stop_if_interrupted()?;

    let inventory = endpoint.require_complete(inventory);
    Ok(inventory.map_err(|failure| Failure { unchanged: true, ..failure })?)
}

/// Whether an interrupted deletion already stopped some brokers. They can't be queried, but the
/// messages were counted beforehand.
pub(crate) fn is_half_stopped(profile: &Profile, state: &ClusterState) -> bool {
    let retired = state.migration().is_some_and(|mark| mark.retired);
    retired && state.stateful_set.as_ref().is_some_and(|set| set.replicas < profile.replicas)
}

/// The first steps in deleting a release that's being migrated. Returns none if no migration is in
/// progress, or if an earlier deletion already stopped some brokers.
///
/// # Errors
/// Fails with exit code 78, before changing anything, if messages or shovels remain or can't be
/// counted. `--confirm` overrides this, except with `--purge`.
pub(crate) fn first_steps_of_delete(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    purge: bool,
    deletion: &mut Plan,
) -> Result<Vec<Step>> {
    let Release { profile, target, .. } = release;
    let Some(mark) = state.migration() else { return Ok(Vec::new()) };
    if is_half_stopped(profile, state) {
        return Ok(Vec::new());
    }

    let inventory =
        ready_endpoint(release, state).and_then(|endpoint| fetch_inventory(context, &endpoint));

    let is_confirmed =
        !purge && context.globals.confirm.as_deref() == Some(target.release.as_str());
    if !is_confirmed {
        context.stop_if_interrupted()?;
        require_moved(profile, mark, inventory)?;
    }

    let mut steps = services::keep(context, release, state, None, deletion)?;
    steps.push(planner::mark_retired(&profile.name, target, &mark.to));
    Ok(steps)
}

/// Refuses the deletion if the release still has messages or shovels. The remaining messages may be
/// the only copies, so the suggested commands keep the volumes.
fn require_moved(
    profile: &Profile,
    mark: &Migration,
    inventory: Result<ClusterInventory>,
) -> Result<()> {
    let Profile { name, release, .. } = profile;
    let Migration { to, retired: is_retired, .. } = mark;
    let refusal = |problem: String| {
        let message = format!("`{name}` is being migrated to `{to}`, and {problem}");
        Failure::before_changes(ErrorKind::Mismatch, message).code(ErrorCode::Migration)
    };

    let inventory = match inventory {
        Ok(inventory) => inventory,
        Err(error) => {
            let why = match failure_of(&error) {
                Some(failure) => failure.message.clone(),
                None => error.to_string(),
            };
            let delete = mqctl!["delete", name, "--confirm", release];
            return Err(refusal(format!("its remaining messages cannot be counted: {why}"))
                .hint(mqctl!["doctor", name])
                .hint(delete.comment("delete anyway; its messages stay on the volumes"))
                .into());
        }
    };

    let problem = if inventory.messages() > 0 {
        format!("still has {}", count(inventory.messages(), "message"))
    } else if inventory.has_migration_user {
        "its shovels still exist".to_owned()
    } else if inventory.other_links > 0 && !is_retired {
        "its shovels and federation upstreams haven't moved".to_owned()
    } else {
        return Ok(());
    };

    // The spaces align the comments.
    let migrate = text![mqctl!["migrate", name], "         "];
    Err(refusal(problem)
        .hint(migrate.comment("move the rest and delete the shovels"))
        .hint(mqctl!["migrate", name, "--retire"].comment(format!("then uninstall {name}")))
        .into())
}

/// The old cluster's endpoint, using any ready pod.
pub(crate) fn ready_endpoint(release: &Release, state: &ClusterState) -> Result<ClusterEndpoint> {
    require_brokers(&release.profile, state)?;
    require_all_members(release, state)?;
    let Some(pod) = state.ready().next() else {
        let message = format!(
            "cannot move messages from `{}`, because none of its brokers is ready",
            release.name()
        );
        let hint = mqctl!["doctor", release.profile.name];
        return Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(hint).into());
    };

    let mut endpoint = endpoint(release, pod);
    if release.profile.discovered.is_some()
        && let Some(port) = amqp_port(state, &release.target.container)
    {
        let service = release.names.client_service();
        endpoint.host = format!("{service}.{}.svc:{port}", release.target.namespace);
    }

    // Through that Service, the shovels would connect to their own cluster.
    if is_rerouted(state)
        && let Some(address) = pod_address(state, pod, &release.target.container)
    {
        endpoint.host = address.to_string();
    }
    Ok(endpoint)
}

/// Whether the client Service no longer leads to the release's brokers, as when the user has pointed
/// it to the new ones.
pub(crate) fn is_rerouted(state: &ClusterState) -> bool {
    let Some(service) = &state.client_service else { return true };

    let selector = &service.spec.selector;
    let selects_a_broker = state.pods.iter().any(|pod| {
        selector.iter().all(|(key, value)| pod.object.metadata.label(key) == Some(value))
    });
    service.service_type() == "ExternalName" || !(selects_a_broker || state.pods.is_empty())
}

fn pod_address(state: &ClusterState, pod: &str, container: &str) -> Option<SocketAddr> {
    let pod = &state.pods.iter().find(|it| it.name == pod)?.object;
    let port = pod.spec.container(container)?.resolve_port("amqp").parse().unwrap_or(AMQP_PORT);
    Some(SocketAddr::new(pod.status.ip.as_ref()?.parse().ok()?, port))
}

pub(crate) fn endpoint(release: &Release, pod: &str) -> ClusterEndpoint {
    let Release { profile, target, names } = release;
    let (_, port) = listeners::Listeners::from_profile(profile).amqp();
    ClusterEndpoint {
        name: profile.name.clone(),
        target: target.clone(),
        pod: pod.to_owned(),
        user: profile.credentials.username.clone(),
        host: format!("{}.{}.svc:{port}", names.client_service(), target.namespace),
    }
}

/// The Service port for plaintext AMQP.
pub(crate) fn amqp_port(state: &ClusterState, container: &str) -> Option<u16> {
    let broker = state.pod_spec()?.container(container)?;
    let ports = state.client_ports();
    let by_number = ports.iter().find(|port| broker.resolve_port(&port.target()) == "5672");
    Some(by_number.or(ports.iter().find(|port| port.name == "amqp"))?.port)
}
