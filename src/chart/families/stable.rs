//! The charts stable/rabbitmq 6 (last 6.18.2) and bitnami/rabbitmq 6 (last 6.28.1), which are one family. Their
//! headless Service publishes only ready pods, so that brokers that wait for each other cannot connect. A recovery
//! makes it publish all pods.

use super::ProfileField;
use super::table::{
    DefaultOverride, FamilySpec, ForceBoot, LIVENESS_DELAY, NEEDS_DEFAULT, NO_SECRET, NOTHING, OWN_VOLUMES,
    PasswordRule, PluginFormat, ShortcutValues, VolumePaths, ignored, key, reserved,
};
use crate::chart::version::{ALL, NONE, between};

const fn is_url_safe(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | '~')
}

pub(super) const TABLE: FamilySpec = FamilySpec {
    known: between((6, 0, 0), (7, 0, 0)),
    older: "are not known",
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
    passwords: &[PasswordRule {
        versions: ALL,
        fits: is_url_safe,
        why: "the chart puts it into a URL and a sed script without escaping; use letters, digits and -._~",
    }],
    force_boot: ForceBoot::Key(&["forceBoot", "enabled"]),
    publishes_unready: NONE,
    parallel: NONE,
    writes_cookie_once: false,
    waits_for_quorum: NONE,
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
        reserved(ALL, &["rabbitmq", "password"], NO_SECRET),
        reserved(ALL, &["rabbitmq", "erlangCookie"], NO_SECRET),
        reserved(ALL, &["persistence", "existingClaim"], OWN_VOLUMES),
        reserved(ALL, &["persistence", "path"], NEEDS_DEFAULT),
    ],
    ignored: &[
        ignored(ALL, &["auth"], "rabbitmq"),
        ignored(ALL, &["replicaCount"], "replicas"),
        ignored(ALL, &["clustering"], "rabbitmq.clustering"),
        ignored(ALL, &["clusterDomain"], "rabbitmq.clustering.k8s_domain"),
        ignored(ALL, &["rabbitmq", "existingSecretPasswordKey"], NOTHING),
        ignored(ALL, &["rabbitmq", "existingSecretErlangKey"], NOTHING),
        ignored(ALL, &["image", "imagePullPolicy"], "image.pullPolicy"),
        ignored(ALL, &["imagePullSecrets"], "image.pullSecrets"),
        ignored(ALL, &["loadDefinition"], "rabbitmq.loadDefinition"),
        ignored(ALL, &["extraConfiguration"], "rabbitmq.extraConfiguration"),
        ignored(ALL, &["advancedConfiguration"], "rabbitmq.advancedConfiguration"),
        ignored(ALL, &["extraPlugins"], "rabbitmq.extraPlugins"),
        ignored(ALL, &["extraEnvVars"], "rabbitmq.env"),
        ignored(ALL, &["updateStrategyType"], "updateStrategy.type"),
        ignored(ALL, &["persistence", "accessModes"], "persistence.accessMode"),
        ignored(ALL, &["service", "nodePorts"], "service.nodePort"),
        ignored(ALL, &["service", "managerNodePort"], NOTHING),
        ignored(ALL, &["service", "epmdPortEnabled"], NOTHING),
        ignored(ALL, &["service", "distPortEnabled"], NOTHING),
        ignored(ALL, &["rbac"], "rbacEnabled"),
        ignored(ALL, &["pdb"], "podDisruptionBudget"),
        ignored(ALL, &["terminationGracePeriodSeconds"], NOTHING),
        ignored(ALL, &["persistentVolumeClaimRetentionPolicy"], NOTHING),
        ignored(ALL, &["resourcesPreset"], "resources"),
    ],
};
