//! What the values that several families share mean for the built-in chart. The table of a family
//! has the rows for its own values. Other files of this module translate the values that need more
//! than a row. A value that nothing translates is reported.
//!
//! Source: values.yaml and templates of stable 6.18.2, bitnami 16.0.16, cloudpirates 0.21.18,
//! groundhog2k 2.3.6.

use crate::chart::families::translation::Rows;
use crate::chart::families::translation::Rule::{Environment, Ports, To};
use crate::text::mqctl;

/// Values with the same path and meaning in all charts.
pub(super) const PORTABLE: &[&str] = &[
    "affinity",
    "clusterDomain",
    "nodeSelector",
    "podAnnotations",
    "podLabels",
    "priorityClassName",
    "resources",
    "serviceAccount.annotations",
    "tolerations",
    "topologySpreadConstraints",
];

/// Sections that have no effect without `enabled: true`.
pub(super) const OPTIONAL: &[&str] = &[
    "auth.tls",
    "auth.tls.sslOptionsPassword",
    "config.memoryHighWatermark",
    "definitions",
    "diagnosticMode",
    "gatewayAPI.httpRoute",
    "httpRoute",
    "ingress",
    "ldap",
    "listenerSet",
    "loadDefinition",
    "memoryHighWatermark",
    "metrics",
    "metrics.prometheusRule",
    "options.memoryHighWatermark",
    "options.ssl",
    "queueBalancing",
    "rabbitmq.loadDefinition",
    "rabbitmq.tls",
    "serviceMonitor",
    "volumePermissions",
];

/// Values for tasks that the new chart solves in its own way: names, probes, peer discovery and the
/// order of the pods. The lists of plugins are here too, because mqctl asks the brokers for their
/// plugins.
pub(super) const REPLACED: &[&str] = &[
    "fullnameOverride",
    "nameOverride",
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "podManagementPolicy",
    "forceBoot",
    "clustering.forceBoot",
    "clustering.addressType",
    "rabbitmq.clustering.address_type",
    "peerDiscoveryK8sPlugin",
    "k8sPeerDiscoveryPlugin",
    "rbac.create",
    "rbacEnabled",
    "serviceAccount.create",
    "usePasswordFiles",
    "plugins",
    "extraPlugins",
    "additionalPlugins",
    "rabbitmq.plugins",
    "rabbitmq.extraPlugins",
    "metrics.plugins",
];

/// Switches for something that the built-in chart always does, or that other rows translate.
pub(super) const IMPLIED: &[&str] = &[
    "clustering.enabled",
    "managementPlugin.enabled",
    "metrics.enabled",
    "persistence.enabled",
    "prometheusPlugin.enabled",
    "queueBalancing.enabled",
    "tcpListenOptions.enabled",
];

/// Keys that mean the same in each family that has them.
pub(super) const SHARED: Rows = &[
    ("image.pullPolicy", To("image.pullPolicy")),
    ("image.pullSecrets", To("image.pullSecrets")),
    ("global.imagePullSecrets", To("image.pullSecrets")),
    ("persistence.accessModes", To("storage.accessModes")),
    ("statefulsetAnnotations", To("annotations")),
    ("extraEnvVars", Environment),
    ("extraVolumes", To("extraVolumes")),
    ("extraVolumeMounts", To("extraVolumeMounts")),
    ("service.extraPorts", Ports),
    ("pdb.create", To("podDisruptionBudget.enabled")),
    ("pdb.maxUnavailable", To("podDisruptionBudget.maxUnavailable")),
    ("podDisruptionBudget.maxUnavailable", To("podDisruptionBudget.maxUnavailable")),
    ("podSecurityContext.supplementalGroups", To("podSecurityContext.supplementalGroups")),
    ("podSecurityContext.sysctls", To("podSecurityContext.sysctls")),
    ("containerSecurityContext.seLinuxOptions", To("securityContext.seLinuxOptions")),
    ("metrics.serviceMonitor.enabled", To("serviceMonitor.enabled")),
    ("metrics.serviceMonitor.interval", To("serviceMonitor.interval")),
    ("metrics.serviceMonitor.labels", To("serviceMonitor.labels")),
    ("metrics.serviceMonitor.additionalLabels", To("serviceMonitor.labels")),
    ("metrics.prometheusRule.enabled", To("prometheusRule.enabled")),
    ("metrics.prometheusRule.additionalLabels", To("prometheusRule.labels")),
    ("metrics.prometheusRule.rules", To("prometheusRule.extraRules")),
];

pub(super) const DEFINITIONS: &str =
    "mqctl imports the definitions once; set `definitions` to keep them in a file";

/// Sections that are not translated, and what that means for the user.
pub(super) const REASONS: &[(&[&str], &str)] = &[
    (&["loadDefinition", "rabbitmq.loadDefinition", "definitions"], DEFINITIONS),
    (&["ldap"], "LDAP users can't log in until you add the `auth_ldap` lines to `configuration`"),
    (&["networkPolicy"], "any client can reach the new brokers until you set `networkPolicy`"),
    (&["ingress"], "set the new chart's `ingress` once the old release is retired"),
    (
        &["podAffinityPreset", "podAntiAffinityPreset", "nodeAffinityPreset"],
        "write these rules into `affinity`",
    ),
    (
        &["extraSecrets", "extraDeploy", "extraObjects"],
        "Helm deletes these objects with the old release; create the ones that the new release \
         needs",
    ),
    (
        &["communityPlugins", "installPlugins"],
        "the new chart downloads no plugins; use an image that contains them",
    ),
    (
        &["podSecurityContext", "containerSecurityContext", "securityContext", "volumePermissions"],
        "the new chart has its own security contexts, which fit the official image",
    ),
    (
        &[
            "configurationExistingSecret",
            "extraConfigurationExistingSecret",
            "advancedConfigurationExistingSecret",
            "extraSecretConfigs",
            "extraSecretAdvancedConfigs",
        ],
        "write these settings into `configuration`, each secret as `$(VARIABLE)`",
    ),
];

/// Values that give the old release its address outside the cluster.
pub(super) const ADDRESS: &[&str] = &[
    "service.type",
    "service.loadBalancerIP",
    "service.loadBalancerSourceRanges",
    "service.nodePort",
    "service.nodePorts",
];

/// Why a value that belongs to an address is not translated.
pub(super) fn address_reason() -> String {
    format!("`{}` gives the new release its own address outside the cluster", mqctl!["expose"])
}
