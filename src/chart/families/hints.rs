//! The values that hints refer to. mqctl doesn't set these, but tells the user to.

use super::{BUILTIN, ChartFamily};
use crate::chart::default_values::Path;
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
    /// The settings that the chart has values for, as YAML to put inside `values: {…}`. `#` is a
    /// placeholder for a number that the rule computes.
    pub(crate) fixes: &'static [(ChartSetting, &'static str)],
}

/// A setting that each chart spells differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChartSetting {
    /// Creates all pods at the same time.
    Parallel,
    InOrder,
    /// Rolls out changes one pod at a time.
    RollingUpdate,
    Volume,
    PeerDiscovery,
    /// In seconds.
    LivenessDelay,
    /// The startup probe's failure threshold.
    StartupFailures,
    RetainWhenDeleted,
    RetainWhenScaled,
    /// In seconds.
    GracePeriod,
    DisruptionBudget,
    MemoryLimit,
    /// Uses an existing certificate instead of a generated one.
    Certificate,
    /// Removes the epmd and Erlang distribution ports from the client Service.
    InternalPorts,
    /// Lets the brokers list their peers through the Kubernetes API.
    DiscoveryRole,
    NoForceBoot,
    /// Keeps the node's open file limit.
    NoUlimit,
    OpenFiles,
    /// Replaces the probe with one that only connects to a port.
    PortForStartup,
    PortForLiveness,
    PortForReadiness,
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
    fixes: &[
        (ChartSetting::LivenessDelay, "livenessProbe: {enabled: false}"),
        (ChartSetting::GracePeriod, "terminationGracePeriodSeconds: #"),
        (ChartSetting::DisruptionBudget, "podDisruptionBudget: {enabled: true, maxUnavailable: 1}"),
        (ChartSetting::MemoryLimit, "resources: {limits: {memory: 1Gi}}"),
    ],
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
