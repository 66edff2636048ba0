//! The calls that read a release, and how their replies become its state.

use anyhow::Result;

use crate::helm;
use crate::kube::kubectl::{self, Permission};
use crate::kube::{operator, permissions};
use crate::profile::Release;
use crate::release::permissions::{LEASE_PERMISSIONS, OPERATOR_PERMISSIONS};
use crate::release::readable::require_whole;
use crate::release::state::backup::BackupJob;
use crate::release::state::operator::not_installed;
use crate::release::state::{Baseline, ClusterState, Existence};
use crate::system::machine;
use crate::system::process::{CommandOutput, CommandRunner, CommandSpec};
use crate::system::secret::SecretStore;

/// How kubectl names the objects whose read may be refused. Namespaces and StorageClasses are
/// cluster-wide: many users may not read them, and mqctl can work without them. A command that
/// changes nothing needs neither Lease nor `CronJob`. For all other commands the permission check
/// names what is missing.
const OPTIONAL_OBJECTS: [&str; 4] = [
    "cronjobs.batch \"",
    "namespaces \"",
    "storageclasses.storage.k8s.io \"",
    "leases.coordination.k8s.io ",
];

/// The release whose state is fetched, and the permissions to check.
pub(crate) struct StateQuery<'a> {
    pub(crate) release: &'a Release,
    pub(crate) storage_class: Option<&'a str>,
    /// The permissions that the plan needs in addition to those for the Lease. Empty if the command
    /// changes nothing.
    pub(crate) permissions: &'a [Permission],
}

impl<'a> StateQuery<'a> {
    pub(crate) fn new(release: &'a Release, permissions: &'a [Permission]) -> Self {
        Self { release, storage_class: None, permissions }
    }

    /// The calls that fetch the state. Helm lists the release, and one `kubectl get` reads all
    /// objects by their names. If the command changes something, another call checks the
    /// permissions.
    pub(crate) fn calls(&self) -> Vec<CommandSpec> {
        self.calls_with(self.usual_query())
    }

    fn calls_with(&self, get: CommandSpec) -> Vec<CommandSpec> {
        let mut calls = vec![helm::list(&self.release.target), get];
        calls.extend(self.permission_check());
        calls
    }

    pub(super) fn permission_check(&self) -> Option<CommandSpec> {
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

    pub(super) fn usual_query(&self) -> CommandSpec {
        kubectl::get(&self.release.target, &self.objects())
    }

    /// The call that reads the usual objects, the saved evidence of an outage, the start gate's
    /// ConfigMap and helper pods.
    pub(crate) fn outage_query(&self) -> CommandSpec {
        let Release { target, names, .. } = self.release;

        let mut objects = self.objects();
        objects.push(format!("configmap/{}", names.evidence));
        objects.push(format!("configmap/{}", names.start_gate));
        objects.extend(names.volume_readers.iter().map(|name| format!("pod/{name}")));
        kubectl::get(target, &objects)
    }

    fn objects(&self) -> Vec<String> {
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
        objects
    }

    /// Fetches the Helm release, the objects that `get` reads, and the permissions.
    pub(super) fn fetch_with(
        &self,
        tools: &CommandRunner,
        get: CommandSpec,
    ) -> Result<ClusterState> {
        let calls = self.calls_with(get);
        let replies = tools.run_all(&calls, &SecretStore::default());
        let replies = replies.into_iter().collect::<Result<Vec<_>>>()?;

        let mut state = self.parse_replies(&replies)?;
        state.baseline = self.baseline(&calls[..2], &replies)?;
        Ok(state)
    }

    /// `reads` are the calls without the permission check.
    pub(super) fn baseline(
        &self,
        reads: &[CommandSpec],
        replies: &[CommandOutput],
    ) -> Result<Baseline> {
        Baseline::new(self.release.name(), &self.release.names, reads, replies)
    }

    /// Reads the state from the replies, which are in the order of `calls`.
    pub(crate) fn parse_replies(&self, replies: &[CommandOutput]) -> Result<ClusterState> {
        let [list, get, review @ ..] = replies else { return Ok(ClusterState::default()) };
        let mut state = self.parse_objects(get)?;
        state.release = helm::read_list(list)?;

        // If the API server does not answer the permission check, nothing counts as denied. The
        // call that lacks a permission then fails with its own error.
        if let Some(review) = review.first() {
            state.denied = permissions::denied(review);
        }
        Ok(state)
    }

    /// Reads the state from the reply to `kubectl get` alone.
    pub(crate) fn parse_objects(&self, get: &CommandOutput) -> Result<ClusterState> {
        if operator::is_missing(&get.stderr) {
            return Err(not_installed(&self.release.profile).into());
        }
        require_readable(get)?;
        let mut state = ClusterState::from_objects(&kubectl::items(get), &self.release.names)?;

        if let Some(lease) = &mut state.lease {
            // This process leaves its own Lease behind if it plans again after it has taken over
            // that of a dead one.
            lease.is_expired =
                machine::has_exited(&lease.process) || machine::is_current(&lease.process);
        }

        // An object that the answer lacks is missing only if the user may read it.
        let is_missing = |existence, kind: &str| {
            existence != Existence::Present && !get.stderr.contains(&format!("{kind} \""))
        };
        if is_missing(state.namespace, "namespaces") {
            state.namespace = Existence::Missing;
        }
        if self.storage_class.is_some()
            && is_missing(state.storage_class, "storageclasses.storage.k8s.io")
        {
            state.storage_class = Existence::Missing;
        }
        Ok(state)
    }
}

/// Checks that the reply to `kubectl get` contains all objects that matter.
pub(crate) fn require_readable(get: &CommandOutput) -> Result<()> {
    tolerate_forbidden_scopes(get)?;
    Ok(require_whole(get)?)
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
    // The ignored lines are left out, so that the error names a permission that is needed.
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
