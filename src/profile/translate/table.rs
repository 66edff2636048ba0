//! What each value of another chart means for the built-in chart. Other files of this module translate the values that
//! need more than a row. A value that nothing translates is reported.
//!
//! Source: values.yaml and templates of stable 6.18.2, bitnami 16.0.16, cloudpirates 0.21.18, groundhog2k 2.3.6.

use crate::chart::ChartFamily;
use Rule::{Configuration, Environment, EnvironmentFrom, Line, Mounts, Ports, To};

#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// The built-in chart has the same value at this path.
    To(&'static str),
    /// The value of this key of rabbitmq.conf.
    Line(&'static str),
    /// Lines of rabbitmq.conf.
    Configuration,
    /// Environment variables, as a list or as a mapping.
    Environment,
    /// One or more names of objects with environment variables. Contains the key in `envFrom`.
    EnvironmentFrom(&'static str),
    /// A list of objects, each with its `mountPath`. Contains the kind of the volume.
    Mounts(&'static str),
    /// More ports of the Service.
    Ports,
}

type Rows = &'static [(&'static str, Rule)];

/// Values with the same path and meaning in all charts.
pub(super) const PORTABLE: &str = "affinity clusterDomain nodeSelector podAnnotations podLabels priorityClassName \
    resources serviceAccount.annotations tolerations topologySpreadConstraints";

/// Sections that have no effect without `enabled: true`.
pub(super) const OPTIONAL: &str = "auth.tls auth.tls.sslOptionsPassword config.memoryHighWatermark definitions \
    diagnosticMode gatewayAPI.httpRoute httpRoute ingress ldap ldap.tls listenerSet loadDefinition memoryHighWatermark \
    metrics metrics.prometheusRule options.memoryHighWatermark options.ssl queueBalancing rabbitmq.loadDefinition \
    rabbitmq.tls serviceMonitor volumePermissions";

/// Values for tasks that the new chart solves in its own way: names, probes, peer discovery and the order of the pods.
/// The lists of plugins are here too, because mqctl asks the brokers for their plugins.
pub(super) const REPLACED: &str = "fullnameOverride nameOverride livenessProbe readinessProbe startupProbe \
    podManagementPolicy forceBoot clustering.forceBoot clustering.addressType rabbitmq.clustering.address_type \
    peerDiscoveryK8sPlugin k8sPeerDiscoveryPlugin rbac.create rbacEnabled serviceAccount.create usePasswordFiles \
    plugins extraPlugins additionalPlugins rabbitmq.plugins rabbitmq.extraPlugins metrics.plugins";

/// Switches for something that the built-in chart always does, or that other rows translate.
pub(super) const IMPLIED: &str = "clustering.enabled managementPlugin.enabled metrics.enabled persistence.enabled \
    prometheusPlugin.enabled queueBalancing.enabled tcpListenOptions.enabled";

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
    ("ingress.annotations", To("ingress.annotations")),
    ("ingress.className", To("ingress.className")),
    ("ingress.path", To("ingress.path")),
    ("metrics.serviceMonitor.enabled", To("serviceMonitor.enabled")),
    ("metrics.serviceMonitor.interval", To("serviceMonitor.interval")),
    ("metrics.serviceMonitor.labels", To("serviceMonitor.labels")),
    ("metrics.serviceMonitor.additionalLabels", To("serviceMonitor.labels")),
    ("metrics.prometheusRule.enabled", To("prometheusRule.enabled")),
    ("metrics.prometheusRule.additionalLabels", To("prometheusRule.labels")),
    ("metrics.prometheusRule.rules", To("prometheusRule.extraRules")),
    ("ldap.port", Line("auth_ldap.port")),
    ("ldap.user_dn_pattern", Line("auth_ldap.user_dn_pattern")),
];

const BITNAMI: Rows = &[
    ("configuration", Configuration),
    ("clustering.name", Line("cluster_name")),
    ("clustering.partitionHandling", Line("cluster_partition_handling")),
    ("queue_leader_locator", Line("queue_leader_locator")),
    ("extraConfiguration", Configuration),
    ("advancedConfiguration", To("advancedConfiguration")),
    ("tcpListenOptions.backlog", Line("tcp_listen_options.backlog")),
    ("tcpListenOptions.nodelay", Line("tcp_listen_options.nodelay")),
    ("tcpListenOptions.keepalive", Line("tcp_listen_options.keepalive")),
    ("tcpListenOptions.linger.lingerOn", Line("tcp_listen_options.linger.on")),
    ("tcpListenOptions.linger.timeout", Line("tcp_listen_options.linger.timeout")),
    ("ldap.userDnPattern", Line("auth_ldap.user_dn_pattern")),
    ("ldap.basedn", Line("auth_ldap.dn_lookup_base")),
    ("ldap.uidField", Line("auth_ldap.dn_lookup_attribute")),
    ("extraEnvVarsCM", EnvironmentFrom("configMapRef")),
    ("extraEnvVarsSecret", EnvironmentFrom("secretRef")),
    ("initContainers", To("initContainers")),
    ("sidecars", To("sidecars")),
    ("ingress.hostname", To("ingress.host")),
    ("ingress.ingressClassName", To("ingress.className")),
    ("metrics.serviceMonitor.default.enabled", To("serviceMonitor.enabled")),
    ("metrics.serviceMonitor.default.interval", To("serviceMonitor.interval")),
];

const STABLE: Rows = &[
    ("rabbitmq.configuration", Configuration),
    ("rabbitmq.extraConfiguration", Configuration),
    ("rabbitmq.advancedConfiguration", To("advancedConfiguration")),
    ("rabbitmq.clustering.k8s_domain", To("clusterDomain")),
    ("rabbitmq.env", Environment),
    ("ldap.server", Line("auth_ldap.servers.1")),
    ("ingress.hostName", To("ingress.host")),
    ("metrics.serviceMonitor.release", To("serviceMonitor.labels.release")),
];

const CLOUDPIRATES: Rows = &[
    ("image.imagePullPolicy", To("image.pullPolicy")),
    ("config.logging.level", Line("log.console.level")),
    ("queueBalancing.queueLeaderLocator", Line("queue_leader_locator")),
    (
        "queueBalancing.quorumQueues.continuousMembershipReconciliation.enabled",
        Line("quorum_queue.continuous_membership_reconciliation.enabled"),
    ),
    (
        "queueBalancing.quorumQueues.continuousMembershipReconciliation.targetGroupSize",
        Line("quorum_queue.continuous_membership_reconciliation.target_group_size"),
    ),
    ("config.extraConfiguration", Configuration),
    ("config.advancedConfiguration", To("advancedConfiguration")),
    ("extraEnv", Environment),
    ("extraPorts", Ports),
    ("customScripts.initContainers", To("initContainers")),
    ("gatewayAPI.httpRoute.enabled", To("httpRoute.enabled")),
    ("gatewayAPI.httpRoute.annotations", To("httpRoute.annotations")),
    ("gatewayAPI.httpRoute.hostnames", To("httpRoute.hostnames")),
    ("gatewayAPI.httpRoute.parentRefs", To("httpRoute.parentRefs")),
];

const GROUNDHOG2K: Rows = &[
    ("imagePullSecrets", To("image.pullSecrets")),
    ("storage.accessModes", To("storage.accessModes")),
    ("customAnnotations", To("annotations")),
    ("options.memory.calculationStrategy", Line("vm_memory_calculation_strategy")),
    ("options.memory.totalAvailableOverrideValue", Line("total_memory_available_override_value")),
    ("options.memoryHighWatermark.pagingRatio", Line("vm_memory_high_watermark_paging_ratio")),
    ("options.ssl.port", Line("listeners.ssl.default")),
    ("options.ssl.depth", Line("ssl_options.depth")),
    ("options.ssl.failIfNoPeerCert", Line("ssl_options.fail_if_no_peer_cert")),
    ("options.ssl.certPaths.cacert", Line("ssl_options.cacertfile")),
    ("options.ssl.certPaths.cert", Line("ssl_options.certfile")),
    ("options.ssl.certPaths.key", Line("ssl_options.keyfile")),
    ("customConfig", Configuration),
    ("customAdvancedConfig", To("advancedConfiguration")),
    ("env", Environment),
    ("extraEnvSecrets", EnvironmentFrom("secretRef")),
    ("extraSecrets", Mounts("secret")),
    ("extraConfigs", Mounts("configMap")),
    ("extraStorage", Mounts("persistentVolumeClaim")),
    ("extraInitContainers", To("initContainers")),
    ("extraContainers", To("sidecars")),
    ("serviceMonitor.enabled", To("serviceMonitor.enabled")),
    ("serviceMonitor.additionalLabels", To("serviceMonitor.labels")),
    ("serviceMonitor.default.interval", To("serviceMonitor.interval")),
    ("httpRoute.enabled", To("httpRoute.enabled")),
    ("httpRoute.annotations", To("httpRoute.annotations")),
    ("httpRoute.hostnames", To("httpRoute.hostnames")),
    ("httpRoute.parentRefs", To("httpRoute.parentRefs")),
];

pub(super) fn rows(family: ChartFamily) -> Rows {
    match family {
        ChartFamily::Bitnami => BITNAMI,
        ChartFamily::Stable => STABLE,
        ChartFamily::CloudPirates => CLOUDPIRATES,
        ChartFamily::Groundhog2k => GROUNDHOG2K,
    }
}

pub(super) const DEFINITIONS: &str = "mqctl imports the definitions once; set `definitions` to keep them in a file";
pub(super) const ADDRESS: &str = "`mqctl expose` gives the new release its own address outside the cluster";

/// Values that are not translated, and what that means for the user.
pub(super) const REASONS: [(&str, &str); 6] = [
    ("loadDefinition rabbitmq.loadDefinition definitions", DEFINITIONS),
    (
        "extraSecrets extraDeploy extraObjects ingress.secrets ingress.selfSigned",
        "Helm deletes these objects with the old release; create the ones that the new release needs",
    ),
    (
        "service.type service.loadBalancerIP service.loadBalancerSourceRanges service.nodePort service.nodePorts",
        ADDRESS,
    ),
    ("communityPlugins installPlugins", "the new chart downloads no plugins; use an image that contains them"),
    (
        "podSecurityContext containerSecurityContext securityContext volumePermissions",
        "the new chart has its own security contexts, which fit the official image",
    ),
    (
        "configurationExistingSecret extraConfigurationExistingSecret advancedConfigurationExistingSecret \
         extraSecretConfigs extraSecretAdvancedConfigs",
        "write these settings into `configuration`, each secret as `$(VARIABLE)`",
    ),
];
