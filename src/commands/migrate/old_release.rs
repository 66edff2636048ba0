//! The old release of a migration, whose messages move to the new one.

use anyhow::Result;

use super::planner;
use super::transfer::ClusterEndpoint;
use super::without_profile::{self, LiveSettings};
use crate::chart::ChartRef;
use crate::context::Context;
use crate::definitions::{Definitions, DefinitionsDocument, ImportPurpose};
use crate::engine::{AdditionalLease, LeaseRequest, Step, lease};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure, failure_of};
use crate::kube::kubectl::Permission;
use crate::kube::objects::Service;
use crate::live::Live;
use crate::live::credentials::{self, ResolvedCredentials, broker_check};
use crate::live::observe::{StateQuery, require_permissions};
use crate::live::refusals::require_brokers;
use crate::live::state::ClusterState;
use crate::operations::definitions::backup;
use crate::profile::{Profile, Release, listeners};
use crate::rabbitmq::inventory::{self, ClusterInventory};
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::units::count;
use crate::text::{mqctl, text};

/// The permissions that a migration needs for the old release.
const PERMISSIONS: [Permission; 2] =
    [("create", "", "pods/exec"), ("patch", "apps", "statefulsets")];

pub(super) struct OldRelease<'a> {
    pub(super) release: &'a Release,
    pub(super) state: ClusterState,
    pub(super) credentials: ResolvedCredentials,
    pub(super) endpoint: ClusterEndpoint,
    pub(super) inventory: ClusterInventory,
    /// `None` if the release has a profile.
    pub(super) live: Option<LiveSettings>,
}

impl<'a> OldRelease<'a> {
    pub(super) fn observe(context: &Context, release: &Release) -> Result<Live> {
        let live = lease::observe_when_free(context, &StateQuery::new(release, &PERMISSIONS))?;
        require_permissions(&live, &release.target)?;
        Ok(live)
    }

    /// Checks the credentials of the release against the brokers, and counts its messages.
    pub(super) fn read(
        context: &Context,
        release: &'a Release,
        mut state: ClusterState,
    ) -> Result<Self> {
        let Release { profile, target, .. } = release;

        let local = credentials::local(context, profile)?;
        let mut credentials = credentials::check_against_cluster(local, profile, &mut state)?;
        let endpoint = ready_endpoint(release, &state)?;

        if profile.discovered.is_some() {
            credentials.secrets =
                without_profile::fetch_secrets(context, release, &state, credentials.secrets)?;
        } else {
            // The shovels log in with the password.
            let user = &profile.credentials.username;
            let answers =
                broker_check::ask(context, target, user, state.running(), &credentials.secrets)?;
            credentials::check_against_brokers(&credentials, release, &answers, &SecretKind::BOTH)?;
        }

        let inventory = fetch_inventory(context, &endpoint)?;
        let mut old = Self { release, state, credentials, endpoint, inventory, live: None };
        if let Some(discovered) = &profile.discovered {
            old.live = Some(LiveSettings::fetch(context, &old, discovered)?);
        }
        Ok(old)
    }

    /// Returns the profile from which the new one is drafted.
    pub(super) fn settings(&self) -> &Profile {
        self.live.as_ref().map_or(&self.release.profile, |live| &live.profile)
    }

    /// Returns whether both releases have the same first user, and mqctl has its password.
    pub(super) fn shares_first_user(&self, new: &Profile) -> bool {
        self.release.profile.credentials.username == new.credentials.username
            && self.credentials.secrets.get(SecretKind::Password).is_some()
    }

    pub(super) fn import_purpose(&self) -> ImportPurpose {
        let keeps_guest = match &self.live {
            Some(live) => live.open_users.iter().any(|user| user == "guest"),
            // mqctl's charts create no `guest`, so it was added or has moved there on purpose.
            None => self.release.profile.chart == ChartRef::Builtin,
        };
        if keeps_guest { ImportPurpose::MigrationWithGuest } else { ImportPurpose::Migration }
    }

    pub(super) fn export(&self, context: &Context) -> Result<DefinitionsDocument> {
        backup::fetch(context, &self.endpoint.target, &self.endpoint.pod)
    }

    /// Returns the name of mqctl's own Service for external clients, if it exists.
    pub(super) fn external_service(&self) -> Option<String> {
        let has_service = self.state.external.as_ref().is_some_and(Service::is_managed_by_mqctl);
        has_service.then(|| self.release.names.external_service.clone())
    }

    /// Returns the definitions that the new release gets.
    pub(super) fn fetch_definitions(
        &self,
        context: &Context,
        new: &Profile,
    ) -> Result<Definitions> {
        let exported = self.export(context)?;
        Ok(Definitions::select(exported, &new.credentials.username, self.import_purpose()))
    }

    pub(super) fn lease(&self) -> AdditionalLease {
        let claim = LeaseRequest::on(self.release, &self.state);
        AdditionalLease {
            target: self.release.target.clone(),
            lease: self.release.names.lease.clone(),
            claim,
        }
    }
}

/// Returns the endpoint of the old cluster, which mqctl reaches through a ready pod.
pub(super) fn ready_endpoint(release: &Release, state: &ClusterState) -> Result<ClusterEndpoint> {
    require_brokers(&release.profile, state)?;
    let Some(pod) = state.ready().next() else {
        let message =
            format!("no broker of `{}` is ready, so its messages cannot be moved", release.name());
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
    Ok(endpoint)
}

/// Returns the port of the Service for AMQP without TLS.
fn amqp_port(state: &ClusterState, container: &str) -> Option<u16> {
    let broker = state.pod_spec()?.container(container)?;
    let ports = state.client_ports();
    let by_number = ports.iter().find(|port| broker.resolve_port(&port.target()) == "5672");
    Some(by_number.or(ports.iter().find(|port| port.name == "amqp"))?.port)
}

/// Returns the endpoint of a cluster, which mqctl reaches through this pod.
pub(super) fn endpoint(release: &Release, pod: &str) -> ClusterEndpoint {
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

/// Returns the inventory of the cluster. Fails unless every queue and every broker has answered.
pub(super) fn fetch_inventory(
    context: &Context,
    endpoint: &ClusterEndpoint,
) -> Result<ClusterInventory> {
    let command = inventory::query(&endpoint.target, &endpoint.pod);
    let inventory = inventory::read(&context.tools.run(&command, &SecretStore::default())?);
    context.stop_if_interrupted()?;

    let inventory = endpoint.require_complete(inventory);
    Ok(inventory.map_err(|failure| Failure { unchanged: true, ..failure })?)
}

/// Returns whether an interrupted deletion has already stopped brokers. The messages were counted
/// before that, and stopped brokers cannot be asked.
pub(super) fn is_half_stopped(profile: &Profile, state: &ClusterState) -> bool {
    let retired = state.migration().is_some_and(|mark| mark.retired);
    retired && state.stateful_set.as_ref().is_some_and(|set| set.replicas < profile.replicas)
}

/// Returns the first step for the deletion of a release that is being migrated. Returns `None` if
/// no migration is in progress, or if an earlier deletion has already stopped brokers.
///
/// # Errors
/// Messages or shovels are left, or cannot be counted, and the user has not confirmed the deletion:
/// exit 78, nothing changed. With `--purge`, a confirmation does not help.
pub(crate) fn first_step_of_delete(
    context: &Context,
    release: &Release,
    state: &ClusterState,
    purge: bool,
) -> Result<Option<Step>> {
    let Release { profile, target, .. } = release;
    let Some(mark) = state.migration() else { return Ok(None) };
    if is_half_stopped(profile, state) {
        return Ok(None);
    }

    let inventory =
        ready_endpoint(release, state).and_then(|endpoint| fetch_inventory(context, &endpoint));

    let is_confirmed =
        !purge && context.globals.confirm.as_deref() == Some(target.release.as_str());
    if !is_confirmed {
        context.stop_if_interrupted()?;
        require_moved(profile, &mark.to, inventory)?;
    }
    Ok(Some(planner::mark_retired(&profile.name, target, &mark.to)))
}

/// Refuses the deletion if the release still has messages or shovels. The remaining messages may be
/// the only copies, so the suggested commands keep the volumes.
fn require_moved(profile: &Profile, to: &str, inventory: Result<ClusterInventory>) -> Result<()> {
    let Profile { name, release, .. } = profile;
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
    } else {
        return Ok(());
    };

    // The spaces align the comments.
    let migrate = text![mqctl!["migrate", name], "         "];
    Err(refusal(problem)
        .hint(migrate.comment("move the remaining messages and delete the shovels"))
        .hint(mqctl!["migrate", name, "--retire"].comment(format!("then uninstall {name}")))
        .into())
}
