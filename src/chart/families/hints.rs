//! The values that hints refer to. mqctl doesn't set these, but tells the user to.

use super::table::Path;
use super::{BUILTIN, ChartFamily};
use crate::chart::version::{NONE, VersionRange};

/// Values whose names differ from chart to chart. A field is `None` if the chart has no known
/// equivalent.
#[derive(Debug)]
pub(crate) struct HintValues {
    /// The security context that sets the broker container's user and group.
    pub(crate) user: Path,
    pub(crate) pod_security_context: Path,
    pub(crate) container_security_context: Option<Path>,
    pub(crate) cluster_domain: Path,
    pub(crate) pull_policy: Path,
    /// The list of image pull secrets.
    pub(crate) pull_secrets: Path,
    /// Whether that list's entries are `{name: NAME}` rather than plain names.
    pub(crate) has_pull_secret_objects: bool,
    /// The key for extra environment variables, if they can be sourced from a Secret.
    pub(crate) variables: Option<&'static str>,
    /// The versions in which `service.ports.amqp` sets the client port.
    pub(crate) amqp_service_port: VersionRange,
    /// The list that adds a Service port. An entry has a `name`, a `port`, and this key for the
    /// broker's port.
    pub(crate) extra_ports: (Path, Option<&'static str>),
    pub(crate) fixes: LintFixes,
}

/// The values that fix `diagnosis::lint` warnings, as YAML to put inside `values: {…}`. `#` is a
/// placeholder for a number that the rule computes.
#[derive(Debug)]
pub(crate) struct LintFixes {
    /// Creates all pods at the same time.
    pub(crate) parallel: Option<&'static str>,
    /// Rolls out changes one pod at a time.
    pub(crate) rolling_update: Option<&'static str>,
    pub(crate) volume: Option<&'static str>,
    pub(crate) peer_discovery: Option<&'static str>,
    /// In seconds.
    pub(crate) liveness_delay: Option<&'static str>,
    /// The startup probe's failure threshold.
    pub(crate) startup_failures: Option<&'static str>,
    pub(crate) retain_when_deleted: Option<&'static str>,
    pub(crate) retain_when_scaled: Option<&'static str>,
    /// In seconds.
    pub(crate) grace_period: Option<&'static str>,
    pub(crate) disruption_budget: Option<&'static str>,
    pub(crate) memory_limit: Option<&'static str>,
    /// Uses an existing certificate instead of a generated one.
    pub(crate) certificate: Option<&'static str>,
    /// Removes the epmd and Erlang distribution ports from the client Service.
    pub(crate) internal_ports: Option<&'static str>,
    /// Lets the brokers list their peers through the Kubernetes API.
    pub(crate) discovery_role: Option<&'static str>,
    pub(crate) no_force_boot: Option<&'static str>,
    /// Keeps the node's open file limit.
    pub(crate) no_ulimit: Option<&'static str>,
    pub(crate) open_files: Option<&'static str>,
    /// Replaces the probe with one that only connects to a port.
    pub(crate) port_for_liveness: Option<&'static str>,
    pub(crate) port_for_readiness: Option<&'static str>,
}

pub(crate) const BUILTIN_HINTS: HintValues = HintValues {
    user: &["podSecurityContext"],
    pod_security_context: &["podSecurityContext"],
    container_security_context: Some(&["securityContext"]),
    cluster_domain: &["clusterDomain"],
    pull_policy: &["image", "pullPolicy"],
    pull_secrets: &["image", "pullSecrets"],
    has_pull_secret_objects: false,
    variables: Some("extraEnv"),
    amqp_service_port: NONE,
    extra_ports: (&["service", "extraPorts"], None),
    fixes: LintFixes {
        parallel: None,
        rolling_update: None,
        volume: None,
        peer_discovery: None,
        liveness_delay: Some("livenessProbe: {enabled: false}"),
        startup_failures: None,
        retain_when_deleted: None,
        retain_when_scaled: None,
        grace_period: Some("terminationGracePeriodSeconds: #"),
        disruption_budget: Some("podDisruptionBudget: {enabled: true, maxUnavailable: 1}"),
        memory_limit: Some("resources: {limits: {memory: 1Gi}}"),
        certificate: None,
        internal_ports: None,
        discovery_role: None,
        no_force_boot: None,
        no_ulimit: None,
        open_files: None,
        port_for_liveness: None,
        port_for_readiness: None,
    },
};

impl HintValues {
    /// Looks up a family by name, including `builtin`. `None` for an unknown chart.
    pub(crate) fn of_family(name: &str) -> Option<&'static Self> {
        if name == BUILTIN {
            return Some(&BUILTIN_HINTS);
        }
        Some(&ChartFamily::from_name(name)?.table().hints)
    }
}
