//! Reads a release's objects and parses the replies into its state.

use std::collections::BTreeSet;

use anyhow::Result;

use super::permissions::{LEASE_PERMISSIONS, OPERATOR_PERMISSIONS};
use super::readable::{empty_answer, require_complete};
use crate::helm;
use crate::kube::kubectl::{self, Permission};
use crate::kube::{objects, operator, permissions};
use crate::live::journal::{self, StoredJournal};
use crate::live::state::backup::BackupJob;
use crate::live::state::operator::not_installed;
use crate::live::state::{Baseline, ClusterState, Existence};
use crate::live::{Live, require_plausible_size};
use crate::profile::Release;
use crate::system::process::{CommandOutput, CommandRunner, CommandSpec};

/// The objects that mqctl can do without, as they appear in kubectl's permission errors. Namespaces
/// and StorageClasses are cluster-scoped, so many users can't read them. Read-only commands don't
/// need the Lease, the `CronJob` or the `ConfigMaps`, and for other commands the permission check
/// reports what's missing.
const OPTIONAL_OBJECTS: [&str; 5] = [
    "configmaps \"",
    "cronjobs.batch \"",
    "namespaces \"",
    "storageclasses.storage.k8s.io \"",
    "leases.coordination.k8s.io ",
];

/// The release to observe, and the permissions to check.
#[derive(Clone, Copy)]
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
        }
    }

    /// Runs all calls in parallel. `named` supplies the pod and claim names.
    pub(super) fn fetch(&self, tools: &CommandRunner, named: &Release) -> Result<Live> {
        let Release { target, names, .. } = named;
        let by_name = StateQuery { release: named, ..*self };

        let mut calls = vec![by_name.get()];
        if self.lists_leftovers {
            calls.push(kubectl::list(target, "pods,persistentvolumeclaims,secrets"));
        }
        let gets = calls.len();
        if self.asks_helm {
            calls.push(helm::list(target));
        }
        let reads = calls.len();
        calls.extend(self.permission_check());

        let replies = tools.run_all(&calls);
        let replies = replies.into_iter().collect::<Result<Vec<_>>>()?;

        let mut state = by_name.parse_objects(&replies[0], &replies[1..gets])?;
        journal::verify(tools, named, &mut state)?;
        if let [list] = &replies[gets..reads] {
            state.release = Existence::read(helm::read_list(list)?);
        } else if self.permissions.is_empty() && kubectl::items(&replies[0]).is_empty() {
            // There is no other response to confirm that we reached the cluster.
            return Err(empty_answer().into());
        }

        // If the permission check itself fails, assume nothing is denied. A forbidden call will
        // then fail with its own error.
        state.denied = replies.get(reads).map(permissions::denied).unwrap_or_default();
        state.owners.note(target, &calls[0], &replies[0]);
        state.baseline = Baseline::new(named.name(), names, &calls[..reads], &replies)?;

        Ok(if self.is_for_recovery {
            Live::with_all_members(self.release, state)
        } else {
            Live::new(self.release, state)
        })
    }

    fn permission_check(&self) -> Option<CommandSpec> {
        if self.permissions.is_empty() {
            return None;
        }

        let mut needed = [self.permissions, &LEASE_PERMISSIONS].concat();
        let changes_stateful_set = self.permissions.iter().any(|(_, group, _)| *group == "apps");
        if self.release.target.has_operator && changes_stateful_set {
            needed.extend(OPERATOR_PERMISSIONS);
        }
        Some(permissions::access_reviews(&self.release.target, &needed))
    }

    /// The call that gets all of the release's objects by name.
    pub(crate) fn get(&self) -> CommandSpec {
        let Release { profile, target, names } = self.release;

        let workload = if profile.is_deployment() { "deployment" } else { "statefulset" };
        let mut objects = vec![
            format!("{workload}/{}", names.stateful_set),
            format!("secret/{}", names.retired),
            format!("secret/{}", names.secret),
            format!("lease/{}", names.lease),
            format!("service/{}", names.external_service),
            format!("namespace/{}", target.namespace),
        ];
        if profile.uses_operator() {
            objects.push(operator::object(target));
        }
        objects.extend(names.services.iter().map(|name| format!("service/{name}")));
        objects.dedup();
        objects.extend(names.pods.iter().map(|name| format!("pod/{name}")));
        objects.extend(names.claims.iter().map(|name| format!("persistentvolumeclaim/{name}")));

        objects.push(format!("configmap/{}", names.journal));
        objects.push(format!("configmap/{}", names.evidence));
        objects.push(format!("configmap/{}", names.start_gate));

        // These would slow down every other command. After ten requests for one kind, kubectl
        // throttles itself to five per second, and each missing object takes two requests.
        if self.is_for_recovery {
            objects.extend(names.volume_readers.iter().map(|name| format!("pod/{name}")));
        }

        if let Some(name) = profile.tls_secret() {
            objects.push(format!("secret/{name}"));
        }
        if !profile.secret_value_names().is_empty() {
            objects.push(format!("secret/{}", names.secret_values));
        }
        if profile.generates_passwords() {
            objects.push(format!("secret/{}", names.user_passwords));
        }
        if profile.certificate.is_generated {
            objects.push(format!("secret/{}", profile.authority_secret()));
        }
        if profile.backup.schedule.is_some() {
            objects.push(format!("cronjob/{}", BackupJob::name(&target.release)));
        }
        if let Some(name) = self.storage_class {
            objects.push(format!("storageclass/{name}"));
        }
        kubectl::get(target, &objects)
    }

    /// Parses the state from the reply to [`Self::get`] and any additional object lists.
    pub(crate) fn parse_objects(
        &self,
        get: &CommandOutput,
        lists: &[CommandOutput],
    ) -> Result<ClusterState> {
        if operator::is_missing(&get.stderr) {
            return Err(not_installed(&self.release.profile).into());
        }
        require_readable(get)?;

        let mut found = kubectl::items(get);
        for list in lists {
            require_readable(list)?;
            found.extend(kubectl::items(list));
        }
        let restored = &self.release.profile.restored;
        found.extend(self.get().args.iter().filter_map(|name| restored.get(name)).cloned());

        let mut seen = BTreeSet::new();
        found.retain(|it| seen.insert([objects::kind(it), objects::name(it)].map(str::to_owned)));
        let mut state = ClusterState::from_objects(&found, &self.release.names)?;
        if let Some(set) = &state.stateful_set {
            require_plausible_size(&self.release.target, set.replicas)?;
        }

        if let Some(lease) = &mut state.lease {
            lease.is_expired = lease.has_no_holder();
        }

        // An object's absence from the response only means something if the user can read it.
        let may_read = |kind: &str| !get.stderr.contains(&format!("{kind} \""));
        if !state.namespace.is_present() && may_read("namespaces") {
            state.namespace = Existence::Missing;
        }
        if !state.evidence.is_present() && may_read("configmaps") {
            state.evidence = Existence::Missing;
        }
        if state.stored_journal == StoredJournal::Unknown && may_read("configmaps") {
            state.stored_journal = StoredJournal::Missing;
        }
        if self.storage_class.is_some()
            && !state.storage_class.is_present()
            && may_read("storageclasses.storage.k8s.io")
        {
            state.storage_class = Existence::Missing;
        }
        Ok(state)
    }
}

/// Checks that the reply to `kubectl get` contains all objects that matter.
pub(crate) fn require_readable(get: &CommandOutput) -> Result<()> {
    tolerate_forbidden_scopes(get)?;
    Ok(require_complete(get)?)
}

fn tolerate_forbidden_scopes(get: &CommandOutput) -> Result<()> {
    let is_tolerable = |line: &str| {
        let is_optional = OPTIONAL_OBJECTS.iter().any(|kind| line.contains(kind));
        line.trim().is_empty() || (is_optional && line.contains("forbidden"))
    };
    let serious: Vec<&str> = get.stderr.lines().filter(|line| !is_tolerable(line)).collect();
    if get.success() || (serious.is_empty() && !get.stderr.is_empty()) {
        return Ok(());
    }

    if get.timed_out {
        return Err(kubectl::from_output("kubectl get", get).into());
    }
    // Drop the tolerated lines so that the error reports a permission that is actually needed.
    Err(kubectl::from_error_line("kubectl get", &serious.join("\n")).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn accepts_an_unreadable_namespace() {
        let words = "Error from server (Forbidden): namespaces \"mq\" is forbidden: \
                     User \"ci\" cannot get resource";
        assert!(tolerate_forbidden_scopes(&reply(1, "", words)).is_ok());

        let words = format!("Error from server (Forbidden): secrets \"x\" is forbidden\n{words}");
        let error = tolerate_forbidden_scopes(&reply(1, "", &words)).unwrap_err().to_string();
        assert!(error.contains("secrets") && !error.contains("namespaces"), "{error}");
    }
}
