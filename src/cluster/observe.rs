//! Fetches the state of a release with a few parallel calls that change nothing.

use anyhow::Result;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::permissions::{
    INSTALL_PERMISSIONS, LEASE_PERMISSIONS, OPERATOR_PERMISSIONS, RECREATE_PERMISSIONS, RESTART_PERMISSIONS,
};
use super::readable::{empty_answer, require_whole};
use super::{Baseline, ClusterState, Existence, Target, read_secret};
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::error::{self, Failure};
use crate::profile::Release;
use crate::tools::kubectl::objects::{self, ConfigMap};
use crate::tools::kubectl::{self, Permission, permissions};
use crate::tools::process::{CommandOutput, CommandRunner, CommandSpec, Program};
use crate::tools::secret::SecretStore;
use crate::tools::{helm, machine, yaml};

/// The release whose state is fetched, and the permissions to check.
pub(crate) struct StateQuery<'a> {
    pub(crate) release: &'a Release,
    pub(crate) storage_class: Option<&'a str>,
    /// The permissions that the plan needs in addition to those for the Lease. Empty if the command changes nothing.
    pub(crate) permissions: &'a [Permission],
}

impl<'a> StateQuery<'a> {
    pub(crate) fn new(release: &'a Release, permissions: &'a [Permission]) -> Self {
        Self { release, storage_class: None, permissions }
    }

    /// Returns the calls that fetch the state. Helm lists the release, and one `kubectl get` reads all objects by their
    /// names. If the command changes something, another call checks the permissions.
    pub(crate) fn calls(&self) -> Vec<CommandSpec> {
        self.calls_with(kubectl::get(&self.release.target, &self.objects()))
    }

    fn calls_with(&self, get: CommandSpec) -> Vec<CommandSpec> {
        [helm::list(&self.release.target), get].into_iter().chain(self.permission_check()).collect()
    }

    fn permission_check(&self) -> Option<CommandSpec> {
        let mut permissions = [self.permissions, &LEASE_PERMISSIONS].concat();
        let changes_stateful_set = self.permissions.iter().any(|(_, group, _)| *group == "apps");
        if self.release.target.has_operator && changes_stateful_set {
            permissions.extend(OPERATOR_PERMISSIONS);
        }
        (!self.permissions.is_empty()).then(|| permissions::access_reviews(&self.release.target, &permissions))
    }

    fn objects(&self) -> Vec<String> {
        let Release { profile, names, .. } = self.release;
        let mut objects = vec![
            format!("statefulset/{}", names.stateful_set),
            format!("secret/{}", names.retired),
            format!("secret/{}", names.secret),
            format!("lease/{}", names.lease),
            format!("service/{}", names.external_service),
            format!("namespace/{}", self.release.target.namespace),
        ];
        objects.extend(profile.uses_operator().then(|| kubectl::operator::object(&self.release.target)));
        objects.extend(names.services.iter().map(|n| format!("service/{n}")));
        objects.extend(names.pods.iter().map(|n| format!("pod/{n}")));
        objects.extend(names.claims.iter().map(|n| format!("persistentvolumeclaim/{n}")));
        objects.extend(profile.tls_secret().map(|n| format!("secret/{n}")));
        if !profile.secret_value_names().is_empty() {
            objects.push(format!("secret/{}", names.secret_values));
        }
        if profile.certificate.is_generated {
            objects.push(format!("secret/{}", profile.authority_secret()));
        }
        objects.extend(self.storage_class.map(|n| format!("storageclass/{n}")));
        objects
    }

    /// Returns the call that reads the objects, the saved evidence of an outage, the start gate's ConfigMap and helper
    /// pods.
    pub(crate) fn outage_query(&self) -> CommandSpec {
        let mut objects = self.objects();
        objects.push(format!("configmap/{}", self.release.names.evidence));
        objects.push(format!("configmap/{}", self.release.names.start_gate));
        objects.extend(self.release.names.volume_readers.iter().map(|name| format!("pod/{name}")));
        kubectl::get(&self.release.target, &objects)
    }

    /// Fetches the Helm release, the objects that `get` reads, and the permissions.
    fn fetch_with(&self, tools: &CommandRunner, get: CommandSpec) -> Result<ClusterState> {
        let calls = self.calls_with(get);
        let replies = tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
        let mut state = self.parse_replies(&replies)?;
        state.baseline = self.baseline(&calls[..2], &replies)?;
        Ok(state)
    }

    fn baseline(&self, reads: &[CommandSpec], replies: &[CommandOutput]) -> Result<Baseline> {
        Baseline::new(self.release.name(), &self.release.names, reads, replies)
    }

    /// Reads the state from the replies, which are in the order of `calls`.
    pub(crate) fn parse_replies(&self, replies: &[CommandOutput]) -> Result<ClusterState> {
        let [list, get, review @ ..] = replies else { return Ok(ClusterState::default()) };
        let mut state = self.parse_objects(get)?;
        state.release = helm::read_list(list)?;
        // If the API server does not answer the permission check, nothing counts as denied. The call that lacks a
        // permission then fails with its own error.
        if let Some(review) = review.first() {
            state.denied = permissions::denied(review);
        }
        Ok(state)
    }

    /// Reads the state from the reply to `kubectl get` alone.
    pub(crate) fn parse_objects(&self, get: &CommandOutput) -> Result<ClusterState> {
        if kubectl::operator::is_missing(&get.stderr) {
            return Err(super::operator::not_installed(&self.release.profile).into());
        }
        require_readable(get)?;
        let mut state = ClusterState::from_objects(&kubectl::items(get), &self.release.names)?;
        if let Some(lease) = &mut state.lease {
            // This process leaves its own Lease behind if it plans again after it has taken over that of a dead one.
            lease.is_expired = machine::has_exited(&lease.process) || machine::is_current(&lease.process);
        }
        // An object that the answer lacks is missing only if the user may read it.
        let is_missing =
            |existence, kind: &str| existence != Existence::Present && !get.stderr.contains(&format!("{kind} \""));
        if is_missing(state.namespace, "namespaces") {
            state.namespace = Existence::Missing;
        }
        if self.storage_class.is_some() && is_missing(state.storage_class, "storageclasses.storage.k8s.io") {
            state.storage_class = Existence::Missing;
        }
        Ok(state)
    }
}

/// Checks that the reply to `kubectl get` contains all objects that matter.
pub(super) fn require_readable(get: &CommandOutput) -> Result<()> {
    tolerate_forbidden_scopes(get)?;
    Ok(require_whole(get)?)
}

/// Ignores refused reads that do not matter.
///
/// Namespaces and StorageClasses are cluster-wide: many users may not read them, and mqctl can work without them. A
/// command that changes nothing does not need the Lease. For all other commands the permission check names what is
/// missing.
fn tolerate_forbidden_scopes(get: &CommandOutput) -> Result<()> {
    let kinds = ["namespaces \"", "storageclasses.storage.k8s.io \"", "leases.coordination.k8s.io "];
    let needless = |line: &&str| kinds.iter().any(|kind| line.contains(kind));
    let tolerable = |line: &&str| line.trim().is_empty() || (needless(line) && line.contains("forbidden"));
    let serious: Vec<&str> = get.stderr.lines().filter(|line| !tolerable(line)).collect();
    if get.success() || (serious.is_empty() && !get.stderr.is_empty()) {
        return Ok(());
    }
    if get.timed_out {
        return Err(kubectl::from_output("kubectl get", get).into());
    }
    // The ignored lines are left out, so that the error names a permission that is needed.
    Err(kubectl::from_error_line("kubectl get", &serious.join("\n")).into())
}

/// Fetches the state of a release.
///
/// # Errors
/// An unreachable cluster, a missing permission to read, Helm or kubectl not installed.
pub(crate) fn fetch_state(tools: &CommandRunner, query: &StateQuery<'_>) -> Result<ClusterState> {
    let mut state = query.fetch_with(tools, kubectl::get(&query.release.target, &query.objects()))?;
    if state.storage_class == Existence::Missing {
        state.storage_classes = storage_classes(tools, &query.release.target)?;
    }
    Ok(state)
}

/// Fetches the note of a recovery in progress if the StatefulSet is missing. During a recovery the StatefulSet, whose
/// annotation names the strategy, may not exist for a while. A user without the permission to read the note sees none.
///
/// # Errors
/// An unreachable cluster, because it may hide an unfinished recovery.
pub(crate) fn fetch_recovery_note(
    tools: &CommandRunner,
    query: &StateQuery<'_>,
    state: &mut ClusterState,
) -> Result<()> {
    if state.stateful_set.is_none() && !state.claims.is_empty() {
        state.evidence = if_permitted(evidence(tools, query.release))?;
    }
    Ok(())
}

/// Fetches what decides whether an interrupted upgrade may be rolled back: mqctl's ConfigMap, and the number of brokers
/// in the revision before.
///
/// # Errors
/// As `evidence`.
pub(crate) fn fetch_interrupted_upgrade(
    tools: &CommandRunner,
    release: &Release,
    state: &mut ClusterState,
) -> Result<()> {
    let Some(pending) = state.release.as_ref().filter(|release| release.is_interrupted_upgrade()) else {
        return Ok(());
    };
    let previous = pending.revision.parse::<u64>().unwrap_or_default().saturating_sub(1);
    let reply = tools.run(&helm::manifest_of(&release.target, previous), &SecretStore::default())?;

    let live = state.stateful_set.as_ref().map(|set| u64::from(set.replicas));
    let runs_brokers = |object: &&Value| match objects::kind(object) {
        "StatefulSet" => objects::name(object) == release.names.stateful_set,
        kind => kind == objects::rabbitmq_cluster::KIND,
    };
    let manifest = yaml::parse_documents(&reply.stdout);
    let before = manifest.iter().find(runs_brokers).and_then(|object| object["spec"]["replicas"].as_u64());

    state.rollback_may_scale = !reply.success() || live.zip(before).is_some_and(|(live, before)| live != before);
    state.evidence = evidence(tools, release)?;
    Ok(())
}

/// Fetches the volume claims that another chart has left, if the release had brokers and the profile names none of its
/// volumes. A user without the permission to list claims sees none.
///
/// # Errors
/// An unreachable cluster.
pub(crate) fn fetch_former_claims(tools: &CommandRunner, release: &Release, state: &mut ClusterState) -> Result<()> {
    let Release { profile, target, names } = release;
    let is_deleted = state.release.is_none() && state.stateful_set.is_none();
    if is_deleted && state.claims.is_empty() && state.secret_annotations.booted.is_some() {
        let claims = if_permitted(fetch(tools, &kubectl::list_all(target, "persistentvolumeclaims")).map(Some))?;
        state.former_claims = super::volume_claim::of_release(&claims.unwrap_or_default(), &target.release);
        // The values of an external chart may rename its volume claim template.
        let is_own = |claim: &String| match profile.chart.external() {
            Some(_) => claim.match_indices('-').any(|(at, _)| names.is_broker_pod(&claim[at + 1..])),
            None => names.is_broker_volume(claim, names.claim_template()),
        };
        state.former_claims.retain(|claim| !is_own(claim));
    }
    Ok(())
}

/// Fetches all objects with the release's label, also volumes of brokers beyond the profile's `replicas`.
///
/// # Errors
/// As `fetch_state`.
pub(crate) fn fetch_all_objects(tools: &CommandRunner, query: &StateQuery<'_>) -> Result<ClusterState> {
    let target = &query.release.target;
    let operator = if target.has_operator { format!(",{}", kubectl::operator::RESOURCE) } else { String::new() };
    let get =
        kubectl::list(target, &format!("statefulsets,pods,services,persistentvolumeclaims,secrets,leases{operator}"));
    query.fetch_with(tools, get)
}

/// Fetches the objects and the saved evidence of an outage in one call. Helm is not asked, because it does not know
/// which broker stopped last. If the command changes something, another call checks the permissions.
///
/// # Errors
/// As `fetch_state`.
pub(crate) fn fetch_for_recovery(tools: &CommandRunner, query: &StateQuery<'_>) -> Result<ClusterState> {
    let calls: Vec<CommandSpec> = [query.outage_query()].into_iter().chain(query.permission_check()).collect();
    let replies = tools.run_all(&calls, &SecretStore::default()).into_iter().collect::<Result<Vec<_>>>()?;
    let [get, review @ ..] = replies.as_slice() else { return Ok(ClusterState::default()) };
    let mut state = query.parse_objects(get)?;
    if query.permissions.is_empty() && kubectl::items(get).is_empty() {
        return Err(empty_answer().into());
    }
    state.denied = review.first().map(permissions::denied).unwrap_or_default();
    state.baseline = query.baseline(&calls[..1], &replies)?;
    Ok(state)
}

/// Fetches mqctl's own ConfigMap, which contains the saved evidence of an outage or a saved StatefulSet.
///
/// # Errors
/// An unreachable cluster, kubectl not installed, a missing permission to read the ConfigMap.
pub(crate) fn evidence(tools: &CommandRunner, release: &Release) -> Result<Option<ConfigMap>> {
    fetch_object(tools, &release.target, format!("configmap/{}", release.names.evidence))
}

/// Fetches one object by its name, such as `secret/q`.
pub(crate) fn fetch_object<T: DeserializeOwned>(
    tools: &CommandRunner,
    target: &Target,
    name: String,
) -> Result<Option<T>> {
    Ok(fetch(tools, &kubectl::get(target, &[name]))?.pop())
}

fn fetch<T: DeserializeOwned>(tools: &CommandRunner, get: &CommandSpec) -> Result<Vec<T>> {
    let reply = tools.run(get, &SecretStore::default())?;
    if reply.success() {
        Ok(objects::read_all(&reply)?)
    } else {
        Err(kubectl::from_output("kubectl get", &reply).into())
    }
}

/// Returns `None` instead of the error if the user lacks the permission to read the object.
fn if_permitted<T>(object: Result<Option<T>>) -> Result<Option<T>> {
    match object {
        Err(error) if error::error_code_of(&error) == Some(ErrorCode::Rights) => Ok(None),
        other => other,
    }
}

/// Fetches the secrets in mqctl's own Secret. Returns nothing if it does not exist or the user may not read it.
///
/// # Errors
/// An unreachable cluster, kubectl not installed.
pub(crate) fn secret_in_cluster(tools: &CommandRunner, target: &Target, name: &str) -> Result<Option<SecretStore>> {
    let secret = if_permitted(fetch_object(tools, target, format!("secret/{name}")))?;
    Ok(secret.as_ref().map(read_secret))
}

/// Fetches the names of all StorageClasses for an error message. Returns nothing if they cannot be listed.
fn storage_classes(tools: &CommandRunner, target: &Target) -> Result<Option<Vec<String>>> {
    let reply = tools.run(&kubectl::list_all(target, "storageclasses"), &SecretStore::default())?;
    Ok(reply.success().then(|| kubectl::items(&reply).iter().map(|class| objects::name(class).to_owned()).collect()))
}

/// Checks what every change needs that creates objects. The permissions to recreate a StatefulSet are checked later,
/// with the plan that needs them.
///
/// # Errors
/// The namespace is being deleted, or permissions are missing.
pub(crate) fn require_can_change(state: &ClusterState, target: &Target) -> Result<()> {
    require_active_namespace(state, target)?;
    refuse_without(state, target, |permission| !is_one_of(&RECREATE_PERMISSIONS, permission))
}

/// Checks what every change of a secret needs. The permissions to restart brokers are checked later, with the plan that
/// needs them.
///
/// # Errors
/// As `require_can_change`.
pub(crate) fn require_can_rotate(state: &ClusterState, target: &Target) -> Result<()> {
    require_active_namespace(state, target)?;
    refuse_without(state, target, |permission| !is_one_of(&RESTART_PERMISSIONS, permission))
}

fn is_one_of(permissions: &[Permission], permission: &str) -> bool {
    permissions.iter().any(|one| permissions::describe(one) == permission)
}

/// Checks that the namespace is not being deleted, because Kubernetes creates no more objects in it.
///
/// # Errors
/// The namespace is being deleted. The message says what the deletion waits for. The exit code is 75, because the same
/// command can succeed after the deletion.
fn require_active_namespace(state: &ClusterState, target: &Target) -> Result<()> {
    let Some(words) = &state.namespace_deletion else { return Ok(()) };
    let namespace = &target.namespace;
    let why = if words.is_empty() { String::new() } else { format!(" ({words})") };
    let text = format!("namespace `{namespace}` is being deleted{why}");
    let wait = target.kubectl(&["wait", "--for=delete", &format!("namespace/{namespace}"), "--timeout=5m"]);
    Err(Failure::before_changes(ExitCode::TimedOut, text)
        .hint(format!("{wait}   # then the same command again"))
        .code(ErrorCode::Namespace)
        .into())
}

/// Checks that no permission is missing. The error names all that are.
///
/// # Errors
/// At least one permission is denied.
pub(crate) fn require_permissions(state: &ClusterState, target: &Target) -> Result<()> {
    refuse_without(state, target, |_| true)
}

/// Checks only the permissions in `needed`. Before a recovery strategy is chosen, those that only some strategies need
/// do not matter.
///
/// # Errors
/// As `require_permissions`.
pub(crate) fn require_permissions_in(needed: &[Permission], state: &ClusterState, target: &Target) -> Result<()> {
    refuse_without(state, target, |permission| is_one_of(needed, permission))
}

/// Checks only the permissions that the calls of a plan need.
///
/// # Errors
/// As `require_permissions`.
pub(crate) fn require_permissions_for(
    calls: impl Iterator<Item = CommandSpec>,
    state: &ClusterState,
    target: &Target,
) -> Result<()> {
    let needed: Vec<Permission> = calls.flat_map(|call| needed(&call)).collect();
    require_permissions_in(&needed, state, target)
}

/// Returns the permissions that a call needs. Helm may create any object of the release, so that it needs all
/// permissions of an installation.
fn needed(call: &CommandSpec) -> Vec<Permission> {
    if call.program == Program::Helm {
        [&INSTALL_PERMISSIONS[..], &OPERATOR_PERMISSIONS].concat()
    } else {
        permissions::required_by(call)
    }
}

/// Returns an error if a denied permission is needed.
fn refuse_without(state: &ClusterState, target: &Target, needs: impl Fn(&str) -> bool) -> Result<()> {
    let missing: Vec<&str> = state.denied.iter().map(String::as_str).filter(|permission| needs(permission)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let namespace = &target.namespace;
    let text = format!("not permitted in namespace `{namespace}`: {}", missing.join(", "));
    let hint = target.kubectl(&["auth", "can-i", "--list"]);
    let mut failure = Failure::before_changes(ExitCode::PermissionDenied, text).hint(hint).code(ErrorCode::Rights);
    if missing.iter().all(|permission| permission.contains("networkpolicies")) {
        failure = failure.hint("values: {networkPolicy: {enabled: false}}   # in the profile");
    }
    Err(failure.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    #[test]
    fn accepts_an_unreadable_namespace() {
        let words = "Error from server (Forbidden): namespaces \"mq\" is forbidden: User \"ci\" cannot get resource";
        assert!(tolerate_forbidden_scopes(&reply(1, "", words)).is_ok());
        let words = format!("Error from server (Forbidden): secrets \"x\" is forbidden\n{words}");
        let error = tolerate_forbidden_scopes(&reply(1, "", &words)).unwrap_err().to_string();
        assert!(error.contains("secrets") && !error.contains("namespaces"), "{error}");
    }
}
