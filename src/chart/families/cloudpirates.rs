//! The `CloudPirates` rabbitmq chart, 0.3.0 to 0.21.18, which runs the official image. Until 1.0,
//! keys may change in any minor version. The chart doesn't restart pods when its Secret or
//! configuration changes.

use serde_json::{Value, json};

use super::ProfileField;
use super::hints::{ChartSetting, HintValues};
use super::table::{
    DefaultOverride, ExistingSecret, FamilySpec, ForceBoot, LIVENESS_DELAY, OverrideValue,
    PasswordRule, PluginFormat, Reserved, ShortcutValues, VolumePaths, key, repository, reserved,
};
use super::translation::Rows;
use super::translation::Rule::{Configuration, Line, To};
use crate::chart::version::{ALL, NONE, before, between, from};
use crate::system::secret::SecretKind;

pub(super) const TABLE: FamilySpec = FamilySpec {
    name: "cloudpirates",
    known: between((0, 3, 0), (1, 0, 0)),
    newest_checked: "0.21.18",
    older: "are missing keys that mqctl sets",

    repositories: &[repository(ALL, "cloudpirates")],
    has_short_reference: true,
    identifying_keys: &[
        &["peerDiscoveryK8sPlugin", "enabled"],
        &["auth", "existingErlangCookieKey"],
    ],
    origin: "CloudPirates-io/",

    name_label: "app.kubernetes.io/name",
    release_label: "app.kubernetes.io/instance",
    headless: "-headless",
    claim: "data",
    volume_paths: &[VolumePaths {
        versions: ALL,
        volume: "/var/lib/rabbitmq",
        data_dir: "/var/lib/rabbitmq/mnesia",
    }],
    user: 999,

    mapped: &[
        key(ALL, &["image", "registry"], ProfileField::Registry),
        key(ALL, &["image", "repository"], ProfileField::Repository),
        key(ALL, &["image", "tag"], ProfileField::Tag),
        key(ALL, &["replicaCount"], ProfileField::Replicas),
        key(ALL, &["persistence", "storageClass"], ProfileField::Class),
        key(ALL, &["persistence", "size"], ProfileField::Size),
        key(ALL, &["auth", "username"], ProfileField::Username),
        key(ALL, &["auth", "existingSecret"], ProfileField::Secret),
    ],
    shortcuts: ShortcutValues {
        resources: &["resources"],
        plugins: &["additionalPlugins"],
        plugin_format: PluginFormat::List,
        configuration: &["config", "extraConfiguration"],
        tls_secret: Err(
            "a volume and volume mount for the Secret; set the listeners in `configuration`",
        ),
        runs_official_image: true,
    },

    existing_secrets: &[
        ExistingSecret {
            kind: SecretKind::Password,
            name: &["auth", "existingSecret"],
            key: &["auth", "existingPasswordKey"],
            default_key: Some("password"),
        },
        ExistingSecret {
            kind: SecretKind::ErlangCookie,
            name: &["auth", "existingSecret"],
            key: &["auth", "existingErlangCookieKey"],
            default_key: Some("erlang-cookie"),
        },
    ],
    passwords: &[PasswordRule::IN_VARIABLE],
    force_boot: ForceBoot::Useless("has no force boot setting"),
    publishes_unready: ALL,
    parallel: from(0, 15, 11),
    writes_cookie_once: false,
    regenerates_secrets: before(0, 21, 0),
    waits_for_quorum: NONE,
    sets_default_listener: true,
    tls_switch: None,
    other_user: None,

    overrides: &[
        DefaultOverride {
            versions: ALL,
            brokers: ALL,
            path: &["peerDiscoveryK8sPlugin", "enabled"],
            value: OverrideValue::On,
            unless: None,
            why: "without it, the brokers won't form a cluster",
        },
        DefaultOverride {
            versions: from(0, 9, 0),
            brokers: before(4, 1, 0),
            path: &["serviceAccount", "automountServiceAccountToken"],
            value: OverrideValue::On,
            unless: None,
            why: "before 4.1, brokers need the token to discover peers through the API server",
        },
        DefaultOverride {
            versions: ALL,
            brokers: ALL,
            path: &["livenessProbe", "initialDelaySeconds"],
            value: LIVENESS_DELAY,
            unless: None,
            why: "a broker may wait 300 s for its peers, \
                  but the default probe kills it after 180 s",
        },
    ],
    reserved: &[
        reserved(
            ALL,
            &["auth", "enabled"],
            Reserved::Other("mqctl needs a password and an Erlang cookie; delete this key"),
        ),
        reserved(ALL, &["auth", "password"], Reserved::Secret),
        reserved(ALL, &["auth", "erlangCookie"], Reserved::Secret),
        reserved(ALL, &["auth", "existingPasswordKey"], Reserved::SecretKeyName),
        reserved(ALL, &["auth", "existingErlangCookieKey"], Reserved::SecretKeyName),
        reserved(ALL, &["persistence", "existingClaim"], Reserved::SharedVolume),
        reserved(ALL, &["persistence", "mountPath"], Reserved::NeedsDefault),
        reserved(ALL, &["peerDiscoveryK8sPlugin", "useLongname"], Reserved::RenamesNodes),
        reserved(ALL, &["namespaceOverride"], Reserved::Other("use `namespace`")),
    ],
    defaults,

    hints: HintValues {
        user: &["containerSecurityContext"],
        pod_security_context: &["podSecurityContext"],
        container_security_context: Some(&["containerSecurityContext"]),
        cluster_domain: &["clusterDomain"],
        pull_policy: &["image", "imagePullPolicy"],
        pull_secrets: &["global", "imagePullSecrets"],
        has_pull_secret_objects: false,
        variables: Some("extraEnvVars"),
        amqp_service_port: NONE,
        extra_ports: (&["extraPorts"], Some("containerPort")),
        fixes: &[
            (ChartSetting::Parallel, "podManagementPolicy: Parallel"),
            (ChartSetting::Volume, "persistence: {enabled: true}"),
            (ChartSetting::PeerDiscovery, "peerDiscoveryK8sPlugin: {enabled: true}"),
            (ChartSetting::LivenessDelay, "livenessProbe: {initialDelaySeconds: #}"),
            (
                ChartSetting::RetainWhenDeleted,
                "persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain}",
            ),
            (
                ChartSetting::RetainWhenScaled,
                "persistentVolumeClaimRetentionPolicy: {whenScaled: Retain}",
            ),
            // The chart takes these numbers as strings.
            (
                ChartSetting::DisruptionBudget,
                "pdb: {create: true, minAvailable: \"\", maxUnavailable: \"1\"}",
            ),
            (ChartSetting::MemoryLimit, "resources: {limits: {memory: 1Gi}}"),
            (ChartSetting::DiscoveryRole, "rbac: {create: true}"),
        ],
    },
    translation: TRANSLATED,
};

const TRANSLATED: Rows = &[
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
];

fn defaults(volume: &str) -> Value {
    json!({
        "image": {"registry": "docker.io", "repository": "rabbitmq"},
        "replicaCount": 1,
        "auth": {
            "enabled": true,
            "username": "admin",
            "existingPasswordKey": "password",
            "existingErlangCookieKey": "erlang-cookie",
        },
        "persistence": {"size": "8Gi", "mountPath": volume},
        "peerDiscoveryK8sPlugin": {"useLongname": true},
    })
}
