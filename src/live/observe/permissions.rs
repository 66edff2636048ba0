//! The permissions that each command needs. mqctl checks them all with the API server before it
//! changes anything.

use crate::kube::objects::{Kind, Permission};
use crate::profile::Profile;

/// Helm stores its release records in Secrets, and mqctl reads pods and logs while waiting for the
/// brokers. It also reads events, but can do without them.
pub(crate) const INSTALL_PERMISSIONS: [Permission; 15] = [
    ("get", "", "secrets"),
    ("list", "", "secrets"),
    ("create", "", "secrets"),
    ("patch", "", "secrets"),
    ("create", "", "configmaps"),
    ("create", "", "services"),
    ("create", "", "serviceaccounts"),
    ("create", "apps", "statefulsets"),
    ("patch", "apps", "statefulsets"),
    ("list", "apps", "statefulsets"),
    ("create", "policy", "poddisruptionbudgets"),
    ("list", "", "pods"),
    ("get", "", "pods/log"),
    ("create", "", "pods/exec"),
    ("get", "", "persistentvolumeclaims"),
];

/// The kinds that only some releases have.
const OPTIONAL_KINDS: [Kind; 4] =
    [Kind::NetworkPolicy, Kind::Ingress, Kind::Role, Kind::RoleBinding];

/// The same for the custom resources of add-ons, as (kind, API group, resource).
const ADD_ON_KINDS: [(&str, &str, &str); 4] = [
    ("HTTPRoute", "gateway.networking.k8s.io", "httproutes"),
    ("ServiceMonitor", "monitoring.coreos.com", "servicemonitors"),
    ("PodMonitor", "monitoring.coreos.com", "podmonitors"),
    ("PrometheusRule", "monitoring.coreos.com", "prometheusrules"),
];

/// The built-in chart's values that enable an object. Each is named after its kind.
const OPTIONAL_OBJECTS: [&str; 6] =
    ["networkPolicy", "ingress", "httpRoute", "serviceMonitor", "podMonitor", "prometheusRule"];

/// `None` if every install needs the permission anyway, or if mqctl doesn't know the kind.
pub(crate) fn to_create(kind: &str) -> Option<Permission> {
    if let Some(kind) = Kind::built_in(kind) {
        return OPTIONAL_KINDS.contains(&kind).then(|| kind.permission("create"));
    }

    let (_, group, resource) =
        ADD_ON_KINDS.into_iter().find(|(known, ..)| known.eq_ignore_ascii_case(kind))?;
    Some(("create", group, resource))
}

/// The permissions for an install, including any optional objects that the profile enables.
pub(crate) fn install_permissions(profile: &Profile) -> Vec<Permission> {
    let mut permissions = INSTALL_PERMISSIONS.to_vec();
    for value in OPTIONAL_OBJECTS {
        if profile.enables(value) {
            permissions.extend(to_create(value));
        }
    }
    if profile.uses_operator() {
        permissions.push(Kind::RabbitmqCluster.permission("create"));
    }
    if profile.backup.schedule.is_some() {
        permissions.push(Kind::CronJob.permission("create"));
    }
    permissions
}

/// Additional permissions for any command that may change the StatefulSet of a release with `chart:
/// operator`.
pub(crate) const OPERATOR_PERMISSIONS: [Permission; 3] = [
    ("patch", "rabbitmq.com", "rabbitmqclusters"),
    ("list", "", "persistentvolumeclaims"),
    ("patch", "", "persistentvolumeclaims"),
];

/// The additional permissions that `init` needs to create a missing namespace.
pub(crate) const INIT_PERMISSIONS: [Permission; 2] =
    [("create", "", "namespaces"), ("patch", "", "namespaces")];

/// The additional permissions for an upgrade that recreates the StatefulSet.
pub(crate) const RECREATE_PERMISSIONS: [Permission; 3] = [
    ("list", "apps", "controllerrevisions"),
    ("delete", "apps", "statefulsets"),
    ("patch", "", "persistentvolumeclaims"),
];

/// The additional permissions for a rotation that restarts brokers.
pub(crate) const RESTART_PERMISSIONS: [Permission; 4] = [
    ("get", "", "pods"),
    ("delete", "", "pods"),
    ("patch", "", "services"),
    ("patch", "apps", "statefulsets/scale"),
];

/// The permissions to renew a generated certificate or user password.
pub(crate) const RENEWAL_PERMISSIONS: [Permission; 3] =
    [("create", "", "secrets"), ("patch", "", "secrets"), ("create", "", "pods/exec")];

/// The permissions that `stop`, `start` and `restart` may need. A scale-down needs these on top of
/// the upgrade permissions.
pub(crate) const STOP_PERMISSIONS: [Permission; 7] = [
    ("get", "", "pods"),
    ("list", "", "pods"),
    ("patch", "", "pods"),
    ("delete", "", "pods"),
    ("create", "", "pods/exec"),
    ("patch", "apps", "statefulsets"),
    ("patch", "apps", "statefulsets/scale"),
];

pub(crate) const DELETE_PERMISSIONS: [Permission; 8] = [
    ("list", "", "pods"),
    ("list", "coordination.k8s.io", "leases"),
    ("patch", "", "pods"),
    ("patch", "apps", "statefulsets/scale"),
    ("delete", "apps", "statefulsets"),
    ("delete", "", "services"),
    ("delete", "", "secrets"),
    ("delete", "", "configmaps"),
];

/// The additional permissions that `delete --purge` needs.
pub(crate) const PURGE_PERMISSIONS: [Permission; 2] =
    [("delete", "", "persistentvolumeclaims"), ("create", "", "pods/exec")];

/// What `rebuild` needs on top of the install permissions.
pub(crate) const REBUILD_PERMISSIONS: [Permission; 6] = [
    ("delete", "apps", "statefulsets"),
    ("delete", "", "pods"),
    ("delete", "", "services"),
    ("delete", "", "secrets"),
    ("delete", "", "configmaps"),
    ("delete", "", "persistentvolumeclaims"),
];

/// The permissions to create the Service for clients outside the cluster. mqctl applies it
/// server-side, which needs `patch`.
pub(crate) const EXPOSE_PERMISSIONS: [Permission; 3] =
    [("get", "", "services"), ("create", "", "services"), ("patch", "", "services")];

/// The permissions that `abandon` needs to read the state of the Helm release.
pub(crate) const ABANDON_PERMISSIONS: [Permission; 2] =
    [("get", "", "secrets"), ("list", "", "secrets")];

/// The permissions to delete the Service for clients outside the cluster.
pub(crate) const UNEXPOSE_PERMISSIONS: [Permission; 2] =
    [("get", "", "services"), ("delete", "", "services")];

/// The permissions for the Lease and the journal, needed by every command that changes a release.
pub(crate) const LEASE_PERMISSIONS: [Permission; 8] = [
    ("get", "", "configmaps"),
    ("create", "", "configmaps"),
    ("update", "", "configmaps"),
    ("get", "coordination.k8s.io", "leases"),
    ("create", "coordination.k8s.io", "leases"),
    ("update", "coordination.k8s.io", "leases"),
    ("patch", "coordination.k8s.io", "leases"),
    ("delete", "coordination.k8s.io", "leases"),
];

/// The permissions that every recovery strategy needs.
pub(crate) const RECOVER_PERMISSIONS: [Permission; 15] = [
    ("list", "apps", "controllerrevisions"),
    ("get", "", "pods"),
    ("list", "", "pods"),
    ("create", "", "pods"),
    ("patch", "", "pods"),
    ("delete", "", "pods"),
    ("get", "", "pods/log"),
    ("create", "", "pods/exec"),
    ("create", "", "configmaps"),
    ("patch", "", "configmaps"),
    ("delete", "", "configmaps"),
    ("list", "apps", "statefulsets"),
    ("create", "apps", "statefulsets"),
    ("patch", "apps", "statefulsets"),
    ("delete", "apps", "statefulsets"),
];

/// The permissions that only some recovery strategies need. They are checked together with the
/// others, because one call can check all of them.
pub(crate) const STRATEGY_PERMISSIONS: [Permission; 5] = [
    ("patch", "", "services"),
    ("delete", "", "secrets"),
    ("delete", "", "persistentvolumeclaims"),
    ("watch", "apps", "statefulsets"),
    ("patch", "apps", "statefulsets/scale"),
];

/// What moving brokers to other volumes needs on top of the recovery permissions.
pub(crate) const MOVE_PERMISSIONS: [Permission; 2] =
    [("create", "", "persistentvolumeclaims"), ("delete", "", "persistentvolumeclaims")];

/// What `connect` needs on top of read access.
pub(crate) const CONNECT_PERMISSIONS: [Permission; 1] = [("create", "", "pods/portforward")];

pub(crate) const CTL_PERMISSIONS: [Permission; 1] = [("create", "", "pods/exec")];

/// What `definitions import` needs on top of read access.
pub(crate) const IMPORT_PERMISSIONS: [Permission; 1] = [("create", "", "pods/exec")];
