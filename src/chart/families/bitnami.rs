//! The bitnami/rabbitmq chart, 7.0.0 to 16.0.16. The data layout on the volumes is the same in
//! every version; 12.14.0 only changed the mount path.

use serde_json::{Value, json};

use super::ProfileField;
use super::hints::{ChartSetting, HintValues};
use super::table::{
    DefaultOverride, ExistingSecret, FamilySpec, ForceBoot, LIVENESS_DELAY, OverrideValue,
    PasswordRule, PluginFormat, Reserved, ShortcutValues, VolumePaths, key, repository, reserved,
};
use super::translation::Rows;
use super::translation::Rule::{Configuration, Line, To};
use crate::chart::version::{ALL, NONE, VersionRange, before, between, from};
use crate::system::secret::SecretKind;

/// The versions whose liveness probe fails until the broker has booted. In all others it only
/// checks that the Erlang VM is running.
const PROBE_NEEDS_BOOT: [VersionRange; 3] =
    [before(8, 6, 0), between((10, 1, 14), (10, 2, 1)), from(11, 14, 4)];

/// The versions whose probes log in, and in which a custom probe takes precedence over the default.
const REPLACEABLE_LOGIN: VersionRange = from(11, 14, 4);

/// The versions whose probes log in using a shell command that leaves the password unquoted.
const PROBE_LOGS_IN: [VersionRange; 3] =
    [before(7, 4, 4), between((10, 1, 14), (10, 2, 1)), from(11, 14, 4)];

/// 9.0.0 renamed many keys.
const OLD: VersionRange = before(9, 0, 0);
const NEW: VersionRange = from(9, 0, 0);

pub(super) const TABLE: FamilySpec = FamilySpec {
    name: "bitnami",
    known: between((7, 0, 0), (17, 0, 0)),
    // 16.0.15 and 16.0.16 are in Git, but don't seem to have reached the public registry.
    newest_checked: "16.0.14",
    older: "use the `stable` keys",

    repositories: &[
        repository(from(7, 0, 0), "bitnami"),
        repository(from(7, 0, 0), "bitnamicharts"),
    ],
    has_short_reference: false,
    identifying_keys: &[&["auth", "username"], &["clustering", "forceBoot"]],
    origin: "bitnami",

    name_label: "app.kubernetes.io/name",
    release_label: "app.kubernetes.io/instance",
    headless: "-headless",
    claim: "data",
    volume_paths: &[
        VolumePaths {
            versions: before(12, 14, 0),
            volume: "/bitnami/rabbitmq/mnesia",
            data_dir: "/bitnami/rabbitmq/mnesia",
        },
        VolumePaths {
            versions: from(12, 14, 0),
            volume: "/opt/bitnami/rabbitmq/.rabbitmq/mnesia",
            data_dir: "/opt/bitnami/rabbitmq/.rabbitmq/mnesia",
        },
    ],
    user: 1001,

    mapped: &[
        key(ALL, &["image", "registry"], ProfileField::Registry),
        key(ALL, &["image", "repository"], ProfileField::Repository),
        key(ALL, &["image", "tag"], ProfileField::Tag),
        key(ALL, &["replicaCount"], ProfileField::Replicas),
        key(ALL, &["persistence", "storageClass"], ProfileField::Class),
        // If both storage classes are set, the chart uses this one.
        key(ALL, &["global", "storageClass"], ProfileField::Class),
        key(ALL, &["persistence", "size"], ProfileField::Size),
        key(ALL, &["auth", "username"], ProfileField::Username),
        key(ALL, &["auth", "existingPasswordSecret"], ProfileField::Secret),
        key(ALL, &["auth", "existingErlangSecret"], ProfileField::Secret),
        // Since 15.2.0, the chart refuses to render with a third-party image unless this is set.
        key(
            from(15, 2, 0),
            &["global", "security", "allowInsecureImages"],
            ProfileField::AllowAnyImage,
        ),
    ],
    shortcuts: ShortcutValues {
        resources: &["resources"],
        plugins: &["extraPlugins"],
        plugin_format: PluginFormat::Text { default: "rabbitmq_auth_backend_ldap" },
        configuration: &["extraConfiguration"],
        tls_secret: Err("`auth: {tls: {enabled: true, existingSecret: NAME}}`"),
        runs_official_image: false,
    },

    existing_secrets: &[
        ExistingSecret {
            kind: SecretKind::Password,
            name: &["auth", "existingPasswordSecret"],
            key: &["auth", "existingSecretPasswordKey"],
            default_key: Some("rabbitmq-password"),
        },
        ExistingSecret {
            kind: SecretKind::ErlangCookie,
            name: &["auth", "existingErlangSecret"],
            key: &["auth", "existingSecretErlangKey"],
            default_key: Some("rabbitmq-erlang-cookie"),
        },
    ],
    passwords: &[
        unquoted_password(PROBE_LOGS_IN[0]),
        unquoted_password(PROBE_LOGS_IN[1]),
        unquoted_password(PROBE_LOGS_IN[2]),
    ],
    force_boot: ForceBoot::Key(&["clustering", "forceBoot"]),
    publishes_unready: from(8, 24, 4),
    parallel: NONE,
    writes_cookie_once: false,
    regenerates_secrets: OLD,
    waits_for_quorum: from(8, 2, 0),
    sets_default_listener: false,
    tls_switch: Some(&["auth", "tls", "enabled"]),
    other_user: None,

    overrides: &[
        DefaultOverride {
            versions: REPLACEABLE_LOGIN,
            brokers: ALL,
            path: &["customLivenessProbe"],
            value: OverrideValue::Mapping(liveness_probe),
            unless: Some(&["livenessProbe"]),
            why: "the default probe logs in, so it kills the brokers after a password change",
        },
        DefaultOverride {
            versions: REPLACEABLE_LOGIN,
            brokers: ALL,
            path: &["customReadinessProbe"],
            value: OverrideValue::Mapping(readiness_probe),
            unless: Some(&["readinessProbe"]),
            why: "the default probe logs in, so all pods become unready after a password change",
        },
        liveness_delay(PROBE_NEEDS_BOOT[0]),
        liveness_delay(PROBE_NEEDS_BOOT[1]),
        liveness_delay(PROBE_NEEDS_BOOT[2]),
        DefaultOverride {
            versions: from(13, 0, 0),
            brokers: ALL,
            // `resourcesPreset: none` would remove the requests too, and Kubernetes evicts such a
            // pod first.
            path: &["resources"],
            value: OverrideValue::Mapping(preset_with_more_memory),
            unless: Some(&["resourcesPreset"]),
            why: "the default preset limits a broker to 384Mi of memory and throttles its CPU",
        },
    ],
    reserved: &[
        reserved(ALL, &["auth", "password"], Reserved::Secret),
        reserved(ALL, &["auth", "erlangCookie"], Reserved::Secret),
        reserved(from(12, 7, 0), &["auth", "existingSecretPasswordKey"], Reserved::SecretKeyName),
        reserved(from(12, 8, 0), &["auth", "existingSecretErlangKey"], Reserved::SecretKeyName),
        reserved(ALL, &["persistence", "existingClaim"], Reserved::SharedVolume),
        reserved(
            from(10, 0, 0),
            &["image", "digest"],
            Reserved::Other("put it in `image.tag` as TAG@sha256:…"),
        ),
        reserved(
            between((8, 29, 0), (12, 14, 0)),
            &["persistence", "mountPath"],
            Reserved::NeedsDefault,
        ),
        reserved(from(9, 0, 0), &["namespaceOverride"], Reserved::Other("use `namespace`")),
        reserved(from(11, 2, 0), &["servicenameOverride"], Reserved::RenamesNodes),
    ],
    defaults,

    hints: HintValues {
        user: &["containerSecurityContext"],
        pod_security_context: &["podSecurityContext"],
        container_security_context: Some(&["containerSecurityContext"]),
        cluster_domain: &["clusterDomain"],
        pull_policy: &["image", "pullPolicy"],
        pull_secrets: &["image", "pullSecrets"],
        has_pull_secret_objects: false,
        variables: Some("extraEnvVars"),
        amqp_service_port: NEW,
        extra_ports: (&["service", "extraPorts"], Some("targetPort")),
        fixes: &[
            (ChartSetting::Parallel, "podManagementPolicy: Parallel"),
            (ChartSetting::RollingUpdate, "updateStrategy: {type: RollingUpdate}"),
            (ChartSetting::Volume, "persistence: {enabled: true}"),
            (ChartSetting::PeerDiscovery, "clustering: {enabled: true}"),
            (ChartSetting::LivenessDelay, "livenessProbe: {initialDelaySeconds: #}"),
            (ChartSetting::StartupFailures, "startupProbe: {failureThreshold: #}"),
            (
                ChartSetting::RetainWhenDeleted,
                "persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain}",
            ),
            (
                ChartSetting::RetainWhenScaled,
                "persistentVolumeClaimRetentionPolicy: {whenScaled: Retain}",
            ),
            (ChartSetting::GracePeriod, "terminationGracePeriodSeconds: #"),
            (
                ChartSetting::DisruptionBudget,
                "pdb: {create: true, minAvailable: \"\", maxUnavailable: 1}",
            ),
            (ChartSetting::MemoryLimit, "resources: {limits: {memory: 1Gi}}"),
            (ChartSetting::Certificate, "auth: {tls: {enabled: true, existingSecret: NAME}}"),
            (
                ChartSetting::InternalPorts,
                "service: {distPortEnabled: false, epmdPortEnabled: false}",
            ),
            (ChartSetting::DiscoveryRole, "rbac: {create: true}"),
            (ChartSetting::NoForceBoot, "clustering: {forceBoot: false}"),
            (ChartSetting::NoUlimit, "ulimitNofiles: \"\""),
            (ChartSetting::OpenFiles, "ulimitNofiles: \"#\""),
            (
                ChartSetting::PortForLiveness,
                "customLivenessProbe: {tcpSocket: {port: #}, initialDelaySeconds: 600}",
            ),
            (ChartSetting::PortForReadiness, "customReadinessProbe: {tcpSocket: {port: #}}"),
        ],
    },
    translation: TRANSLATED,
};

const TRANSLATED: Rows = &[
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
    ("metrics.serviceMonitor.default.enabled", To("serviceMonitor.enabled")),
    ("metrics.serviceMonitor.default.interval", To("serviceMonitor.interval")),
];

fn defaults(volume: &str) -> Value {
    json!({
        "image": {"registry": "docker.io", "repository": "bitnami/rabbitmq"},
        "replicaCount": 1,
        "auth": {"username": "user"},
        "persistence": {"size": "8Gi", "mountPath": volume},
        "global": {"security": {"allowInsecureImages": false}},
    })
}

/// Only pings the Erlang VM, so it doesn't kill a broker that is waiting for its peers.
fn liveness_probe() -> Value {
    json!({
        "exec": {"command": ["rabbitmq-diagnostics", "-q", "ping"]},
        "initialDelaySeconds": 120, "periodSeconds": 30, "timeoutSeconds": 20, "failureThreshold": 6,
    })
}

/// Like the default probe, it fails until the broker has booted, and during an alarm.
///
/// On a blank volume, the image's entry point boots a temporary broker to set the password, which
/// must not get any clients. The entry point then replaces itself with the real one.
fn readiness_probe() -> Value {
    let check = "! pgrep -f '^/bin/bash /opt/bitnami/scripts/rabbitmq/entrypoint.sh' && \
                 rabbitmq-diagnostics -q check_running && \
                 rabbitmq-diagnostics -q check_local_alarms";
    json!({
        "exec": {"command": ["sh", "-c", check]},
        "initialDelaySeconds": 10, "periodSeconds": 30, "timeoutSeconds": 20,
    })
}

const fn liveness_delay(versions: VersionRange) -> DefaultOverride {
    DefaultOverride {
        versions,
        brokers: ALL,
        path: &["livenessProbe", "initialDelaySeconds"],
        value: LIVENESS_DELAY,
        unless: None,
        why: "a broker may wait 300 s for its peers, but the default probe kills it after 270 s",
    }
}

const fn unquoted_password(versions: VersionRange) -> PasswordRule {
    PasswordRule {
        versions,
        fits: is_shell_safe,
        why: "the chart's probes pass it to a shell unquoted; it cannot contain whitespace or \
             any of * ? [ ] \\",
    }
}

const fn is_shell_safe(c: char) -> bool {
    !c.is_whitespace() && !matches!(c, '*' | '?' | '[' | ']' | '\\')
}

/// The default `micro` preset with the built-in chart's memory. Like the built-in chart,
/// it sets no CPU limit, because a throttled broker misses net ticks from its peers. Source:
/// bitnami/rabbitmq 16.0.16, `charts/common/templates/_resources.tpl`.
fn preset_with_more_memory() -> Value {
    json!({
        "requests": {"cpu": "250m", "memory": "1Gi", "ephemeral-storage": "50Mi"},
        "limits": {"memory": "1Gi", "ephemeral-storage": "2Gi"},
    })
}
