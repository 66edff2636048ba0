//! The release that a migration moves from.

use anyhow::Result;

use super::without_profile::{self, LiveSettings};
use crate::chart::ChartRef;
use crate::context::Context;
use crate::definitions::{Definitions, DefinitionsDocument, ImportPurpose};
use crate::engine::{AdditionalLease, LeaseRequest, lease};
use crate::kube::objects::Permission;
use crate::kube::objects::Service;
use crate::live::Live;
use crate::live::credentials::{self, ResolvedCredentials, broker_check};
use crate::live::observe::{StateQuery, require_permissions};
use crate::live::state::ClusterState;
use crate::operations::definitions::backup;
use crate::operations::deploy::direct_way;
use crate::operations::migration::transfer::ClusterEndpoint;
use crate::operations::migration::{fetch_inventory, ready_endpoint};
use crate::profile::{Profile, Release};
use crate::rabbitmq::inventory::ClusterInventory;
use crate::rabbitmq::users::GUEST;
use crate::system::secret::SecretKind;
use crate::text::Text;

/// The permissions that a migration needs for the old release.
const PERMISSIONS: [Permission; 2] =
    [("create", "", "pods/exec"), ("patch", "apps", "statefulsets")];

pub(super) struct SourceRelease<'a> {
    pub(super) release: &'a Release,
    pub(super) state: ClusterState,
    pub(super) credentials: ResolvedCredentials,
    pub(super) endpoint: ClusterEndpoint,
    pub(super) inventory: ClusterInventory,
    /// `None` if the release has a profile.
    pub(super) live: Option<LiveSettings>,
}

impl<'a> SourceRelease<'a> {
    pub(super) fn observe(context: &Context, release: &Release) -> Result<Live> {
        let query = StateQuery::new(release, &PERMISSIONS).counting_members();
        let live = lease::observe_when_free(context, &query)?;
        require_permissions(&live, &release.target)?;
        Ok(live)
    }

    /// Verifies the release's credentials against the brokers, and counts its messages.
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

    /// The profile that the new one is based on.
    pub(super) fn settings(&self) -> &Profile {
        self.live.as_ref().map_or(&self.release.profile, |live| &live.profile)
    }

    /// Whether both releases have the same initial user, and mqctl knows its password.
    pub(super) fn shares_first_user(&self, new: &Profile) -> bool {
        self.release.profile.credentials.username == new.credentials.username
            && self.credentials.secrets.get(SecretKind::Password).is_some()
    }

    pub(super) fn import_purpose(&self) -> ImportPurpose {
        let keeps_guest = match &self.live {
            Some(live) => live.open_users.iter().any(|user| user == GUEST),
            // mqctl's charts don't create `guest`, so someone added or migrated it on purpose.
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

    /// The migration to the default version, if the brokers are far behind that.
    pub(super) fn direct_way(&self, context: &Context) -> Option<Text> {
        direct_way::offer(context, self.release, &self.state, &self.inventory.version, None)
    }

    /// Returns the definitions to import into the new release.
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
            profile_mismatch: self.state.profile_mismatch(&self.release.profile),
        }
    }
}
