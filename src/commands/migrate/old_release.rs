//! The old release of a migration, whose messages move to the new one.

use anyhow::Result;

use crate::cluster::ClusterState;
use crate::cluster::observe::{StateQuery, fetch_state, require_permissions};
use crate::context::Context;
use crate::credentials::{self, ResolvedCredentials, broker_check};
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{Failure, failure_of};
use crate::execute::transfer::silent;
use crate::execute::{backup, lease};
use crate::plan::preconditions::require_brokers;
use crate::plan::transfer::ClusterEndpoint;
use crate::plan::{AdditionalLease, LeaseRequest, Step, migrate};
use crate::profile::definitions::Definitions;
use crate::profile::{Profile, Release, listeners};
use crate::tools::kubectl::Permission;
use crate::tools::kubectl::objects::Service;
use crate::tools::rabbitmq::inventory::{self, ClusterInventory};
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::units::show_messages;

/// The permissions that a migration needs for the old release.
const PERMISSIONS: [Permission; 2] = [("create", "", "pods/exec"), ("patch", "apps", "statefulsets")];

pub(super) struct OldRelease<'a> {
    pub(super) release: &'a Release,
    pub(super) state: ClusterState,
    pub(super) credentials: ResolvedCredentials,
    pub(super) endpoint: ClusterEndpoint,
    pub(super) inventory: ClusterInventory,
}

impl<'a> OldRelease<'a> {
    /// Reads the release, checks its credentials against the brokers, and counts its messages.
    pub(super) fn read(context: &Context, release: &'a Release) -> Result<Self> {
        let Release { profile, target, .. } = release;
        let mut state = lease::fetch_when_free(context, &StateQuery::new(release, &PERMISSIONS), fetch_state)?;
        require_permissions(&state, target)?;
        let local = credentials::local(context, profile)?;
        let credentials = credentials::check_against_cluster(local, profile, &mut state)?;
        let endpoint = ready_endpoint(release, &state)?;
        // The shovels log in with the password.
        let user = &profile.credentials.username;
        let answers = broker_check::ask(context, target, user, state.running(), &credentials.secrets)?;
        credentials::check_against_brokers(&credentials, release, &answers, &SecretKind::BOTH)?;
        let inventory = fetch_inventory(context, &endpoint)?;
        Ok(Self { release, state, credentials, endpoint, inventory })
    }

    /// Returns the name of mqctl's own Service for external clients, if it exists.
    pub(super) fn external_service(&self) -> Option<String> {
        let has_service = self.state.external.as_ref().is_some_and(Service::is_managed_by_mqctl);
        has_service.then(|| self.release.names.external_service.clone())
    }

    /// Returns the definitions that the new release gets.
    pub(super) fn fetch_definitions(&self, context: &Context, new: &Profile) -> Result<Definitions> {
        let exported = backup::fetch(context, &self.endpoint.target, &self.endpoint.pod)?;
        Ok(Definitions::select(exported, &new.credentials.username, true))
    }

    pub(super) fn lease(&self) -> AdditionalLease {
        let claim = LeaseRequest::on(&self.release.profile, &self.state);
        AdditionalLease { target: self.release.target.clone(), lease: self.release.names.lease.clone(), claim }
    }
}

/// Returns the endpoint of the old cluster, which mqctl reaches through a ready pod.
pub(super) fn ready_endpoint(release: &Release, state: &ClusterState) -> Result<ClusterEndpoint> {
    require_brokers(&release.profile, state)?;
    let Some(pod) = state.ready().next() else {
        let text = format!("no broker of `{}` is ready, so its messages cannot be moved", release.name());
        return Err(Failure::before_changes(ExitCode::Mismatch, text)
            .hint(format!("mqctl doctor {}", release.profile.name))
            .into());
    };
    Ok(endpoint(release, pod))
}

/// Returns the endpoint of a cluster, which mqctl reaches through this pod.
pub(super) fn endpoint(release: &Release, pod: &str) -> ClusterEndpoint {
    let Release { profile, target, names } = release;
    let port = listeners::Listeners::from_profile(profile).amqp().1;
    let host = format!("{}.{}.svc:{port}", names.client_service(), target.namespace);
    let user = profile.credentials.username.clone();
    ClusterEndpoint { name: profile.name.clone(), target: target.clone(), pod: pod.to_owned(), user, host }
}

/// Returns the inventory of the cluster. Fails unless every queue and every broker has answered.
pub(super) fn fetch_inventory(context: &Context, endpoint: &ClusterEndpoint) -> Result<ClusterInventory> {
    let call = inventory::question(&endpoint.target, &endpoint.pod);
    let inventory = inventory::read(&context.tools.run(&call, &SecretStore::default())?);
    context.stop_if_interrupted()?;
    match inventory {
        Some(inventory) if inventory.unresponsive_queues().is_empty() && inventory.clients.is_some() => Ok(inventory),
        incomplete => Err(Failure { unchanged: true, ..silent(endpoint, incomplete.as_ref()) }.into()),
    }
}

/// Returns whether an interrupted deletion has already stopped brokers. The messages were counted before that, and
/// stopped brokers cannot be asked.
pub(super) fn is_half_stopped(profile: &Profile, state: &ClusterState) -> bool {
    let retired = state.migration().is_some_and(|mark| mark.retired);
    retired && state.stateful_set.as_ref().is_some_and(|set| set.replicas < profile.replicas)
}

/// Returns the first step for the deletion of a release that is being migrated. Returns `None` if no migration is in
/// progress, or if an earlier deletion has already stopped brokers.
///
/// # Errors
/// Messages or shovels are left, or cannot be counted, and the user has not confirmed the deletion: exit 78, nothing
/// changed. With `--purge`, a confirmation does not help.
pub(crate) fn first_step_of_delete(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    purge: bool,
) -> Result<Option<Step>> {
    let Release { profile, target, .. } = release;
    let Some(mark) = state.migration().filter(|_| !is_half_stopped(profile, state)) else { return Ok(None) };
    let inventory = ready_endpoint(release, state).and_then(|endpoint| fetch_inventory(context, &endpoint));
    let is_confirmed = !purge && context.globals.confirm.as_deref() == Some(target.release.as_str());
    if !is_confirmed {
        context.stop_if_interrupted()?;
        require_moved(profile, &mark.to, inventory)?;
    }
    Ok(Some(migrate::mark_retired(&profile.name, target, &mark.to)))
}

/// Refuses the deletion if the release still has messages or shovels. The remaining messages may be the only copies, so
/// the suggested commands keep the volumes.
fn require_moved(profile: &Profile, to: &str, inventory: Result<ClusterInventory>) -> Result<()> {
    let Profile { name, release, .. } = profile;
    let failure = |problem: String| {
        let text = format!("`{name}` is being migrated to `{to}`, and {problem}");
        Failure::before_changes(ExitCode::Mismatch, text).code(ErrorCode::Migration)
    };
    let problem = match inventory {
        Ok(inventory) if inventory.messages() > 0 => format!("still has {}", show_messages(inventory.messages())),
        Ok(inventory) if inventory.has_migration_user => "its shovels still exist".to_owned(),
        Ok(_) => return Ok(()),
        Err(error) => {
            let why = failure_of(&error).map_or_else(|| error.to_string(), |failure| failure.message.clone());
            return Err(failure(format!("its remaining messages cannot be counted: {why}"))
                .hint(format!("mqctl doctor {name}"))
                .hint(format!(
                    "mqctl delete {name} --confirm {release}   # delete anyway; its messages stay on the volumes"
                ))
                .into());
        }
    };
    Err(failure(problem)
        .hint(format!("mqctl migrate {name}            # move the remaining messages and delete the shovels"))
        .hint(format!("mqctl migrate {name} --retire   # then uninstall {name}"))
        .into())
}
