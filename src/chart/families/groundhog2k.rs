//! The groundhog2k rabbitmq chart, 1.0.0 to 2.3.6, which runs the official image. It doesn't create
//! a Secret, and only creates volumes if `storage.requestedSize` is set. It writes the Erlang
//! cookie to the volume once and never updates it.

use serde_json::{Value, json};

use super::ProfileField;
use super::hints::{ChartSetting, HintValues};
use super::table::{
    DefaultOverride, ExistingSecret, FamilySpec, ForceBoot, OverrideValue, PasswordRule,
    PluginFormat, Reserved, ShortcutValues, VolumePaths, key, repository, reserved,
};
use super::translation::Rows;
use super::translation::Rule::{Configuration, Line, To};
use crate::chart::version::{ALL, NONE, between};
use crate::system::secret::SecretKind;

pub(super) const TABLE: FamilySpec = FamilySpec {
    name: "groundhog2k",
    known: between((1, 0, 0), (3, 0, 0)),
    newest_checked: "2.3.6",
    older: "cannot read a Secret and store the password in a ConfigMap",

    repositories: &[repository(ALL, "groundhog2k")],
    has_short_reference: true,
    identifying_keys: &[&["k8sPeerDiscoveryPlugin", "enabled"], &["storage", "requestedSize"]],
    origin: "groundhog2k/",

    name_label: "app.kubernetes.io/name",
    release_label: "app.kubernetes.io/instance",
    headless: "-internal",
    claim: "rabbitmq-volume",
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
        key(ALL, &["storage", "className"], ProfileField::Class),
        key(ALL, &["storage", "requestedSize"], ProfileField::Size),
        key(ALL, &["authentication", "existingSecret"], ProfileField::Secret),
        key(ALL, &["authentication", "user", "secretKey"], ProfileField::SecretKey("username")),
        key(ALL, &["authentication", "password", "secretKey"], ProfileField::SecretKey("password")),
        key(
            ALL,
            &["authentication", "erlangCookie", "secretKey"],
            ProfileField::SecretKey("erlang-cookie"),
        ),
    ],
    shortcuts: ShortcutValues {
        resources: &["resources"],
        plugins: &["plugins"],
        plugin_format: PluginFormat::List,
        configuration: &["customConfig"],
        tls_secret: Err("`options.ssl`, and `extraSecrets` for the Secret"),
        runs_official_image: true,
    },

    existing_secrets: &[
        ExistingSecret {
            kind: SecretKind::Password,
            name: &["authentication", "existingSecret"],
            key: &["authentication", "password", "secretKey"],
            default_key: None,
        },
        ExistingSecret {
            kind: SecretKind::ErlangCookie,
            name: &["authentication", "existingSecret"],
            key: &["authentication", "erlangCookie", "secretKey"],
            default_key: None,
        },
    ],
    passwords: &[PasswordRule::IN_VARIABLE],
    force_boot: ForceBoot::Useless(
        "force-boots from a postStart hook, which runs too late and kills the pod if it fails",
    ),
    publishes_unready: ALL,
    parallel: NONE,
    writes_cookie_once: true,
    regenerates_secrets: NONE,
    waits_for_quorum: ALL,
    sets_default_listener: true,
    tls_switch: Some(&["options", "ssl", "enabled"]),
    other_user: Some((&["authentication", "user", "value"], "guest")),

    overrides: &[
        DefaultOverride {
            versions: ALL,
            brokers: ALL,
            path: &["k8sPeerDiscoveryPlugin", "enabled"],
            value: OverrideValue::On,
            unless: None,
            why: "without it, the brokers won't form a cluster",
        },
        // 750 s, like the other families. The liveness and readiness probes don't start until this
        // one succeeds.
        DefaultOverride {
            versions: ALL,
            brokers: ALL,
            path: &["startupProbe", "failureThreshold"],
            value: OverrideValue::Number(75),
            unless: None,
            why: "a broker may wait 300 s for its peers, which is all the default probe allows",
        },
        DefaultOverride {
            versions: ALL,
            brokers: ALL,
            path: &["terminationGracePeriodSeconds"],
            value: OverrideValue::Number(120),
            unless: None,
            why: "a stopping broker waits for its queues to be replicated, and the default is \
                 only 50 s",
        },
    ],
    reserved: &[
        reserved(
            ALL,
            &["authentication", "user", "value"],
            Reserved::Other("use `credentials.username`"),
        ),
        reserved(ALL, &["authentication", "password", "value"], Reserved::Secret),
        reserved(ALL, &["authentication", "erlangCookie", "value"], Reserved::Secret),
        reserved(ALL, &["storage", "persistentVolumeClaimName"], Reserved::SharedVolume),
        reserved(ALL, &["storage", "volumeName"], Reserved::NeedsDefault),
        reserved(ALL, &["clustering", "useLongName"], Reserved::RenamesNodes),
    ],
    defaults,

    hints: HintValues {
        user: &["securityContext"],
        pod_security_context: &["podSecurityContext"],
        container_security_context: Some(&["securityContext"]),
        cluster_domain: &["clusterDomain"],
        pull_policy: &["image", "pullPolicy"],
        pull_secrets: &["imagePullSecrets"],
        has_pull_secret_objects: true,
        variables: Some("env"),
        amqp_service_port: NONE,
        extra_ports: (&["extraServices"], Some("containerPort")),
        fixes: &[
            (ChartSetting::Parallel, "podManagementPolicy: Parallel"),
            (ChartSetting::RollingUpdate, "updateStrategyType: RollingUpdate"),
            (ChartSetting::Volume, "storage: {requestedSize: 8Gi}"),
            (ChartSetting::PeerDiscovery, "k8sPeerDiscoveryPlugin: {enabled: true}"),
            (ChartSetting::LivenessDelay, "livenessProbe: {initialDelaySeconds: #}"),
            (ChartSetting::StartupFailures, "startupProbe: {failureThreshold: #}"),
            (ChartSetting::GracePeriod, "terminationGracePeriodSeconds: #"),
            (ChartSetting::DisruptionBudget, "podDisruptionBudget: {maxUnavailable: 1}"),
            (ChartSetting::MemoryLimit, "resources: {limits: {memory: 1Gi}}"),
            (ChartSetting::DiscoveryRole, "rbac: {create: true}"),
        ],
    },
    translation: TRANSLATED,
};

const TRANSLATED: Rows = &[
    ("imagePullSecrets", To("image.pullSecrets")),
    ("storage.accessModes", To("storage.accessModes")),
    ("customAnnotations", To("annotations")),
    ("options.memory.calculationStrategy", Line("vm_memory_calculation_strategy")),
    ("options.memory.totalAvailableOverrideValue", Line("total_memory_available_override_value")),
    ("customConfig", Configuration),
    ("customAdvancedConfig", To("advancedConfiguration")),
    ("serviceMonitor.enabled", To("serviceMonitor.enabled")),
    ("serviceMonitor.additionalLabels", To("serviceMonitor.labels")),
    ("serviceMonitor.default.interval", To("serviceMonitor.interval")),
];

fn defaults(_volume: &str) -> Value {
    json!({
        "image": {"registry": "docker.io", "repository": "rabbitmq"},
        "replicaCount": 1,
        "storage": {"volumeName": "rabbitmq-volume"},
        "clustering": {"useLongName": true},
    })
}
