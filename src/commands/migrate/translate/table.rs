//! Maps values that several chart families share to the built-in chart. Family-specific values are
//! in each family's own table. Values that nothing translates are reported.
//!
//! Source: values.yaml and templates of stable 6.18.2, bitnami 16.0.16, cloudpirates 0.21.18,
//! groundhog2k 2.3.6.

use crate::chart::families::translation::Rows;
use crate::chart::families::translation::Rule::To;

/// Where Bitnami's image links to the data volume.
pub(super) const BITNAMI_DATA_LINK: &str = "/bitnami/rabbitmq/mnesia";

/// Values with the same path and meaning in all charts.
pub(super) const PORTABLE: &[&str] = &[
    "affinity.nodeAffinity",
    "clusterDomain",
    "nodeSelector",
    "podAnnotations",
    "podLabels",
    "priorityClassName",
    "resources",
    "serviceAccount.annotations",
    "tolerations",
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

/// Values for things that the new chart handles its own way: names, probes, peer discovery and pod
/// ordering. Plugin lists are included because mqctl gets the plugins from the running brokers.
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

/// Toggles for things that the built-in chart always does, or that other rows translate.
pub(super) const IMPLIED: &[&str] = &[
    "clustering.enabled",
    "managementPlugin.enabled",
    "persistence.enabled",
    "prometheusPlugin.enabled",
    "queueBalancing.enabled",
    "tcpListenOptions.enabled",
];

/// Keys that mean the same thing in every family that has them.
pub(super) const SHARED: Rows = &[
    ("image.pullPolicy", To("image.pullPolicy")),
    ("image.pullSecrets", To("image.pullSecrets")),
    ("global.imagePullSecrets", To("image.pullSecrets")),
    ("persistence.accessModes", To("storage.accessModes")),
    ("statefulsetAnnotations", To("annotations")),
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
    "definitions are only imported once; set `definitions` to keep managing them in a file";

/// Sections that are not translated, and what that means for the user.
pub(super) const REASONS: &[(&[&str], &str)] = &[
    (&["loadDefinition", "rabbitmq.loadDefinition", "definitions"], DEFINITIONS),
    (&["ldap"], "LDAP users can't log in until you add the `auth_ldap` lines to `configuration`"),
    (&["networkPolicy"], "any client can reach the new brokers until you set `networkPolicy`"),
    (&["ingress"], "set the new chart's `ingress` once the old release is retired"),
    (&["metrics.enabled"], "the new pods serve metrics, but have no scrape annotations"),
    (POD_RULES, "add these rules again, with the new pods' labels"),
    (ADDRESS, "give the new release its own external address, for example with `expose`"),
    (
        &["extraSecrets", "extraDeploy", "extraObjects"],
        "Helm will delete these objects along with the old release; recreate any that the \
         new release needs",
    ),
    (
        &["communityPlugins", "installPlugins"],
        "the new chart doesn't download plugins; use an image that includes them",
    ),
    (
        &["podSecurityContext", "containerSecurityContext", "securityContext", "volumePermissions"],
        "the new chart sets its own security contexts to suit the official image",
    ),
    (
        &[
            "configurationExistingSecret",
            "extraConfigurationExistingSecret",
            "advancedConfigurationExistingSecret",
            "extraSecretConfigs",
            "extraSecretAdvancedConfigs",
        ],
        "add these settings to `configuration`, using `$(VARIABLE)` for secrets",
    ),
];

/// Scheduling rules whose selectors may refer to the old pods.
pub(super) const POD_RULES: &[&str] =
    &["affinity.podAffinity", "affinity.podAntiAffinity", "topologySpreadConstraints"];

/// Values that give the old release its external address. The type must not be carried over without
/// the annotations, which may be what keeps a load balancer private.
pub(super) const ADDRESS: &[&str] = &["service.type", "service.annotations", "stream.brokers"];
