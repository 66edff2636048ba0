//! A value that the user set takes effect or is rejected, and what works with plain Helm is
//! accepted.

use super::*;
use crate::chart::{ChartFamily, Contents};

const BITNAMI: &str = "chart: {ref: bitnami/rabbitmq, version: 16.0.14}\n\
                       image: {repository: hub.example/team/mq, tag: 4.1.3}\n";

/// Reads a profile for a chart whose default values are known.
fn bitnami(more: &str) -> Result<Profile, InvalidProfile> {
    let defaults = json!({
        "replicaCount": 1, "auth": {"username": "admin"}, "image": {"registry": "docker.io"},
        "resourcesPreset": "micro", "resources": {}, "extraConfiguration": "heartbeat = 10",
        "livenessProbe": {"enabled": true, "initialDelaySeconds": 120},
        "global": {"security": {"allowInsecureImages": false}},
    });
    let lookup = |_: &ChartRequest| {
        Ok(ChartMetadata {
            name: "rabbitmq".into(),
            version: "16.0.14".into(),
            dialect: Some(ChartFamily::Bitnami),
            contents: Contents { defaults: defaults.clone(), schema: Value::Null },
            ..ChartMetadata::default()
        })
    };

    let path = Path::new(PATH);
    read_with(&format!("{GOOD}{BITNAMI}{more}\n"), path, &lookup)
        .map_err(|error| error.into_invalid(path))
}

#[test]
fn rejects_a_value_that_would_be_replaced() {
    for (more, key) in [
        ("values: {replicaCount: 1}", "replicaCount"),
        ("values: {auth: {username: admin}}", "auth.username"),
        ("values: {image: {registry: docker.io}}", "image.registry"),
        ("values: {image: {repository: mq}}", "image.repository"),
        ("values: {persistence: {mountPath: '{{ .Values.dir }}'}}", "persistence.mountPath"),
        ("values: {persistence: false}", "persistence"),
        ("values: {global: {imageRegistry: other.example}}", "global.imageRegistry"),
        (
            "values: {global: {security: {allowInsecureImages: false}}}",
            "global.security.allowInsecureImages",
        ),
        ("storage: {class: fast}\nvalues: {global: {storageClass: '-'}}", "global.storageClass"),
        (
            "configuration: heartbeat = 30\nvalues: {extraConfiguration: heartbeat = 10}",
            "extraConfiguration",
        ),
    ] {
        let errors = bitnami(more).expect_err(more).errors;
        let paths: Vec<String> = errors.into_iter().map(|error| error.path).collect();
        assert_eq!(paths, [format!("values.{key}")], "{more}");
    }
}

#[test]
fn does_not_override_a_default_that_the_profile_asks_for() {
    let values = |more| bitnami(more).unwrap().chart_values();

    assert_eq!(values("values: {resourcesPreset: micro}")["resources"], Value::Null);
    assert_eq!(
        values("values: {livenessProbe: {initialDelaySeconds: 120}}")["livenessProbe"],
        json!({"initialDelaySeconds": 120})
    );
    assert_eq!(values("values: {resources: {}}")["resources"]["limits"]["memory"], "1Gi");
}

#[test]
fn honors_the_volume_settings() {
    let profile = bitnami("values: {persistence: {storageClass: '-', mountPath: /data}}").unwrap();
    assert_eq!(profile.chart_values()["persistence"]["storageClass"], "-");
    assert_eq!(profile.names().data_dir, "/data");
}

#[test]
fn only_warns_about_what_may_work_with_an_external_chart() {
    for (more, path) in [
        ("replicas: 11", "replicas"),
        ("storage: {size: 50Mi}", "storage.size"),
        ("storage: {size: 1Gi}\nvalues: {persistence: {enabled: false}}", "storage"),
        ("configuration: cluster_formation.peer_discovery_backend = dns", "configuration"),
        ("configuration: loopback_users.user = true", "configuration"),
        ("values: {extraEnvVars: [{name: TZ}, {name: TZ}]}", "values.extraEnvVars.1"),
        ("values: {metrics: {labels: {team: a b}}}", "values.metrics.labels.team"),
    ] {
        let warnings = bitnami(more).expect(more).warnings;
        assert!(warnings.iter().any(|warning| warning.path == path), "{more}: {warnings:?}");
    }
}

#[test]
fn accepts_what_only_resembles_a_mistake() {
    for values in [
        "{namespaceOverride: rabbitmq}",
        "{service: {nodePorts: {amqp: 0}}}",
        "{podLabels: {app: (mqctl-secret password)}}",
        "{metrics: {prometheusRule: {rules: [{labels: {severity: very high}}]}}}",
        "{sidecars: [{name: exporter, env: [{name: RABBITMQ_USERNAME, value: monitor}]}]}",
        "{extraEnvVars: [{name: RABBITMQ_DEFAULT_USER, value: '{{ .Values.auth.username }}'}]}",
        "{extraEnvVars: [{name: ERL_FLAGS, value: -mnesia dc_dump_limit 40}]}",
    ] {
        let profile = bitnami(&format!("values: {values}")).expect(values);
        assert!(profile.warnings.is_empty(), "{values}: {:?}", profile.warnings);
    }
}
