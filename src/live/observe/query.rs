//! Reads a release's objects and parses the replies into its state.

use std::collections::BTreeSet;

use anyhow::Result;

use super::permissions::{LEASE_PERMISSIONS, OPERATOR_PERMISSIONS};
use crate::error::Failure;
use crate::kube::permissions::Review;
use crate::kube::read::{Objects, Query};
use crate::kube::tools::Tools;
use crate::system::parallel;

use crate::helm::{self, HelmRelease};
use crate::kube::kubectl;
use crate::kube::objects::{Kind, Permission};
use crate::kube::{objects, operator, permissions};
use crate::live::journal;
use crate::live::refusals::require_supported_version;
use crate::live::state::backup::BackupJob;
use crate::live::state::operator::not_installed;
use crate::live::state::{Baseline, ClusterState, Existence};
use crate::live::{Live, require_plausible_size};
use crate::profile::Release;
use crate::system::process::CommandSpec;

/// The kinds that mqctl can do without. Namespaces and StorageClasses are cluster-scoped, so many
/// users can't read them. Read-only commands don't need the Lease, the `CronJob` or the ConfigMaps,
/// and for other commands the permission check reports what's missing.
const OPTIONAL_KINDS: [&str; 5] = ["configmap", "cronjob", "namespace", "storageclass", "lease"];

/// The reads behind an observation. A plan repeats them before its first change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StateReads {
    queries: Vec<Query>,
    helm_list: Option<CommandSpec>,
}

impl StateReads {
    /// Runs them in parallel. Returns the objects, and the output of `helm list`.
    pub(crate) fn run(&self, tools: &Tools) -> (Objects, Result<Existence<HelmRelease>>) {
        let read_objects = || {
            let results = parallel::map(&self.queries, usize::MAX, |query| tools.read(query).0);
            Objects(results.into_iter().flatten().collect())
        };
        parallel::both(read_objects, || match &self.helm_list {
            Some(list) => Ok(Existence::read(helm::read_list(&tools.run(list)?)?)),
            None => Ok(Existence::Unknown),
        })
    }

    /// Checks that all objects that matter could be read.
    pub(crate) fn require_readable(objects: &Objects) -> Result<(), Failure> {
        objects.require_readable_except(|kind| OPTIONAL_KINDS.contains(&kind))
    }
}

/// The release to observe, and the permissions to check.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each adds or skips an independent read")]
pub(crate) struct StateQuery<'a> {
    pub(crate) release: &'a Release,
    pub(crate) storage_class: Option<&'a str>,
    /// The permissions that the plan needs on top of the Lease permissions. Empty for read-only
    /// commands.
    pub(crate) permissions: &'a [Permission],
    /// Recoveries and scheduled backups must work without Helm, and without access to its records.
    pub(crate) asks_helm: bool,
    /// Also finds objects that the release no longer uses, such as the volumes of removed brokers.
    /// Requires the `list` permission.
    pub(crate) lists_leftovers: bool,
    /// Also counts cluster members that were scaled down by hand, and finds helper pods that an
    /// earlier recovery left behind.
    pub(crate) is_for_recovery: bool,
    /// Asks the brokers whether `kubectl scale` has removed members, and counts those too.
    pub(crate) counts_members: bool,
}

impl<'a> StateQuery<'a> {
    pub(crate) fn new(release: &'a Release, permissions: &'a [Permission]) -> Self {
        Self {
            release,
            storage_class: None,
            permissions,
            asks_helm: true,
            lists_leftovers: false,
            is_for_recovery: false,
            counts_members: false,
        }
    }

    /// For a command that stops, starts or empties the whole cluster.
    pub(crate) fn counting_members(self) -> Self {
        Self { counts_members: true, ..self }
    }

    /// Runs all calls in parallel. `named` supplies the pod and claim names.
    pub(super) fn fetch(&self, tools: &Tools, named: &Release) -> Result<Live> {
        let Release { target, names, .. } = named;
        let by_name = StateQuery { release: named, ..*self };

        let mut queries = vec![by_name.get()];
        if self.lists_leftovers {
            queries.push(kubectl::list(target, "pods,persistentvolumeclaims,secrets"));
            queries.push(kubectl::list_all(target, "secrets").with_labels(&target.own_selector()));
        }
        let reads = StateReads { queries, helm_list: self.asks_helm.then(|| helm::list(target)) };
        let (review, (objects, release)) =
            parallel::both(|| self.review_permissions(tools), || reads.run(tools));

        let mut state = by_name.parse_state(tools, &objects, &[])?;
        state.release = release?;
        state.denied = review.denied;
        state.owners.note(target, &objects);
        state.baseline = Baseline::new(named.name(), names, reads, objects, &state.release)?;

        Ok(if self.is_for_recovery {
            Live::with_all_members(self.release, state)
        } else {
            Live::new(self.release, state)
        })
    }

    fn review_permissions(&self, tools: &Tools) -> Review {
        if self.permissions.is_empty() {
            return Review::default();
        }

        let mut needed = [self.permissions, &LEASE_PERMISSIONS].concat();
        let changes_stateful_set = self.permissions.iter().any(|(_, group, _)| *group == "apps");
        if self.release.target.has_operator && changes_stateful_set {
            needed.extend(OPERATOR_PERMISSIONS);
        }
        permissions::review(tools, &self.release.target, &needed)
    }

    /// The query for all of the release's objects by name.
    pub(super) fn get(&self) -> Query {
        let Release { profile, target, names } = self.release;

        let workload = if profile.is_deployment() { Kind::Deployment } else { Kind::StatefulSet };
        let mut objects = vec![
            workload.named(&names.stateful_set),
            Kind::Secret.named(&names.retired),
            Kind::Secret.named(&names.secret),
            Kind::Lease.named(&names.lease),
            Kind::Service.named(&names.external_service),
            Kind::Namespace.named(&target.namespace),
        ];
        if profile.uses_operator() {
            objects.push(Kind::RabbitmqCluster.named(&target.release));
        }
        objects.extend(names.services.iter().map(|name| Kind::Service.named(name)));
        objects.dedup();
        objects.extend(names.pods.iter().map(|name| Kind::Pod.named(name)));
        objects.extend(names.claims.iter().map(|name| Kind::PersistentVolumeClaim.named(name)));

        objects.push(Kind::ConfigMap.named(&names.journal));
        objects.push(Kind::ConfigMap.named(&names.evidence));
        objects.push(Kind::ConfigMap.named(&names.start_gate));

        if self.is_for_recovery {
            objects.extend(names.volume_readers.iter().map(|name| Kind::Pod.named(name)));
        }

        if let Some(name) = profile.tls_secret() {
            objects.push(Kind::Secret.named(name));
        }
        if !profile.secret_value_names().is_empty() {
            objects.push(Kind::Secret.named(&names.secret_values));
        }
        if profile.generates_passwords() {
            objects.push(Kind::Secret.named(&names.user_passwords));
        }
        if profile.certificate.is_generated {
            objects.push(Kind::Secret.named(&profile.authority_secret()));
        }
        if profile.backup.schedule.is_some() {
            objects.push(Kind::CronJob.named(&BackupJob::name(&target.release)));
        }
        if let Some(name) = self.storage_class {
            objects.push(Kind::StorageClass.named(name));
        }
        kubectl::get(target, &objects.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    /// # Errors
    /// An object couldn't be read, and its kind is neither optional nor `tolerated`.
    pub(super) fn parse_state(
        &self,
        tools: &Tools,
        read: &Objects,
        tolerated: &[&str],
    ) -> Result<ClusterState> {
        let Release { profile, target, names } = self.release;
        if operator::is_missing(read) {
            return Err(not_installed(target).into());
        }

        let mut found = read.clone().visible();
        found.extend(read.0.iter().filter_map(|(name, _)| profile.restored.get(name)).cloned());

        let mut seen = BTreeSet::new();
        found.retain(|it| seen.insert([objects::kind(it), objects::name(it)].map(str::to_owned)));
        let mut state = ClusterState::from_objects(&found, names)?;
        state.set_aside_foreign_service(&target.release);
        require_supported_version(&state)?;
        if let Some(set) = &state.stateful_set {
            require_plausible_size(target, set.replicas)?;
        }

        if let Some(lease) = &mut state.lease {
            lease.is_expired = lease.has_no_holder();
        }

        state.is_secret_hidden = read.is_forbidden(&Kind::Secret.named(&names.secret).to_string());
        state.is_lease_hidden = read.is_forbidden(&Kind::Lease.named(&names.lease).to_string());

        // These start out as unknown.
        let is_absent = |kind: &str, name: &str| read.is_absent(&format!("{kind}/{name}"));
        if is_absent("namespace", &target.namespace) {
            state.namespace = Existence::Missing;
        }
        if is_absent("configmap", &names.evidence) {
            state.evidence = Existence::Missing;
        }
        if is_absent("configmap", &names.journal) {
            state.read_journal_annotations(&found, names);
        }
        state.is_backup_job_absent = is_absent("cronjob", &BackupJob::name(&target.release));
        if self.storage_class.is_some_and(|name| is_absent("storageclass", name)) {
            state.storage_class = Existence::Missing;
        }

        read.require_readable_except(|kind| {
            OPTIONAL_KINDS.contains(&kind) || tolerated.contains(&kind)
        })?;
        journal::verify(tools, self.release, &mut state);
        Ok(state)
    }
}
