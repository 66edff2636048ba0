//! The stable/rabbitmq 6 (up to 6.18.2) and bitnami/rabbitmq 6 (up to 6.28.1) charts, which form
//! one family. Their headless Service only publishes ready pods, so brokers that are waiting for
//! each other can't connect. mqctl makes it publish all pods.

use serde_json::{Value, json};

use super::ProfileField;
use super::hints::{ChartSetting, HintValues};
use super::table::{
    DefaultOverride, ExistingSecret, FamilySpec, ForceBoot, LIVENESS_DELAY, PasswordRule,
    PluginFormat, Reserved, ShortcutValues, VolumePaths, key, repository, reserved,
};
use super::translation::Rows;
use super::translation::Rule::{Configuration, To};
use crate::chart::version::{ALL, NONE, before, between};
use crate::system::secret::SecretKind;

pub(super) const TABLE: FamilySpec = FamilySpec {
    name: "stable",
    known: between((6, 0, 0), (7, 0, 0)),
    newest_checked: "6.18.2",
    older: "are not supported",

    repositories: &[
        repository(ALL, "stable"),
        repository(before(7, 0, 0), "bitnami"),
        repository(before(7, 0, 0), "bitnamicharts"),
    ],
    has_short_reference: false,
    identifying_keys: &[&["rabbitmq", "username"]],
    origin: "bitnami",

    name_label: "app",
    release_label: "release",
    headless: "-headless",
    claim: "data",
    volume_paths: &[VolumePaths {
        versions: ALL,
        volume: "/opt/bitnami/rabbitmq/var/lib/rabbitmq",
        data_dir: "/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia",
    }],
    user: 1001,

    mapped: &[
        key(ALL, &["image", "registry"], ProfileField::Registry),
        key(ALL, &["image", "repository"], ProfileField::Repository),
        key(ALL, &["image", "tag"], ProfileField::Tag),
        key(ALL, &["replicas"], ProfileField::Replicas),
        key(ALL, &["persistence", "storageClass"], ProfileField::Class),
        // If both storage classes are set, the chart uses this one.
        key(ALL, &["global", "storageClass"], ProfileField::Class),
        key(ALL, &["persistence", "size"], ProfileField::Size),
        key(ALL, &["rabbitmq", "username"], ProfileField::Username),
        key(ALL, &["rabbitmq", "existingPasswordSecret"], ProfileField::Secret),
        key(ALL, &["rabbitmq", "existingErlangSecret"], ProfileField::Secret),
    ],
    shortcuts: ShortcutValues {
        resources: &["resources"],
        plugins: &["rabbitmq", "extraPlugins"],
        plugin_format: PluginFormat::Text { default: "rabbitmq_auth_backend_ldap" },
        configuration: &["rabbitmq", "extraConfiguration"],
        tls_secret: Err("`rabbitmq: {tls: {enabled: true, existingSecret: NAME}}`"),
        runs_official_image: false,
    },

    existing_secrets: &[
        ExistingSecret {
            kind: SecretKind::Password,
            name: &["rabbitmq", "existingPasswordSecret"],
            key: &[],
            default_key: Some("rabbitmq-password"),
        },
        ExistingSecret {
            kind: SecretKind::ErlangCookie,
            name: &["rabbitmq", "existingErlangSecret"],
            key: &[],
            default_key: Some("rabbitmq-erlang-cookie"),
        },
    ],
    passwords: &[PasswordRule {
        versions: ALL,
        fits: is_url_safe,
        why: "the chart puts it unescaped in a URL and a sed script; use only letters, digits \
             and -._~",
    }],
    force_boot: ForceBoot::Key(&["forceBoot", "enabled"]),
    publishes_unready: NONE,
    parallel: NONE,
    writes_cookie_once: false,
    regenerates_secrets: ALL,
    waits_for_quorum: NONE,
    sets_default_listener: false,
    tls_switch: Some(&["rabbitmq", "tls", "enabled"]),
    other_user: None,

    overrides: &[DefaultOverride {
        versions: ALL,
        brokers: ALL,
        path: &["livenessProbe", "initialDelaySeconds"],
        value: LIVENESS_DELAY,
        unless: None,
        why: "a broker may wait 300 s for its peers, but the default probe kills it after 270 s",
    }],
    reserved: &[
        reserved(ALL, &["rabbitmq", "password"], Reserved::Secret),
        reserved(ALL, &["rabbitmq", "erlangCookie"], Reserved::Secret),
        reserved(ALL, &["persistence", "existingClaim"], Reserved::SharedVolume),
        reserved(ALL, &["persistence", "path"], Reserved::NeedsDefault),
    ],
    defaults,

    hints: HintValues {
        user: &["securityContext"],
        pod_security_context: &["securityContext"],
        container_security_context: None,
        cluster_domain: &["rabbitmq", "clustering", "k8s_domain"],
        pull_policy: &["image", "pullPolicy"],
        pull_secrets: &["image", "pullSecrets"],
        has_pull_secret_objects: false,
        // `rabbitmq.env` only accepts literal strings.
        variables: None,
        amqp_service_port: NONE,
        extra_ports: (&["service", "extraPorts"], Some("targetPort")),
        // The grace period is hard-coded, and the PodDisruptionBudget uses an API that Kubernetes
        // 1.25 removed.
        fixes: &[
            (ChartSetting::Parallel, "podManagementPolicy: Parallel"),
            (ChartSetting::RollingUpdate, "updateStrategy: {type: RollingUpdate}"),
            (ChartSetting::Volume, "persistence: {enabled: true}"),
            (ChartSetting::LivenessDelay, "livenessProbe: {initialDelaySeconds: #}"),
            (ChartSetting::MemoryLimit, "resources: {limits: {memory: 1Gi}}"),
            (ChartSetting::Certificate, "rabbitmq: {tls: {enabled: true, existingSecret: NAME}}"),
            (ChartSetting::DiscoveryRole, "rbacEnabled: true"),
            (ChartSetting::NoForceBoot, "forceBoot: {enabled: false}"),
            (ChartSetting::NoUlimit, "rabbitmq: {setUlimitNofiles: false}"),
        ],
    },
    translation: TRANSLATED,
};

const TRANSLATED: Rows = &[
    ("rabbitmq.configuration", Configuration),
    ("rabbitmq.extraConfiguration", Configuration),
    ("rabbitmq.advancedConfiguration", To("advancedConfiguration")),
    ("rabbitmq.clustering.k8s_domain", To("clusterDomain")),
    ("metrics.serviceMonitor.release", To("serviceMonitor.labels.release")),
];

fn defaults(volume: &str) -> Value {
    json!({
        "image": {"registry": "docker.io", "repository": "bitnami/rabbitmq"},
        "replicas": 1,
        "rabbitmq": {"username": "user"},
        "persistence": {"size": "8Gi", "path": volume},
    })
}

const fn is_url_safe(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | '~')
}
