//! Real-world `values:`, such as complete values files, keys from other charts, and values that
//! Kubernetes rejects.

use std::path::Path;

use super::*;

const BITNAMI: &str = "chart: {ref: bitnami/rabbitmq, version: 14.7.0}\n\
                       image: {repository: bitnamilegacy/rabbitmq, tag: 3.13.7-debian-12-r2}\n\
                       credentials: {username: shop}\n";

fn bitnami(values: &str) -> Vec<String> {
    errors(&format!("{GOOD}{BITNAMI}values: {values}\n"))
}

fn warnings(more: &str) -> Vec<String> {
    let profile = read(&format!("{GOOD}{more}"), Path::new(PATH)).unwrap();
    profile
        .warnings
        .into_iter()
        .map(|warning| format!("{}: {}", warning.path, warning.text))
        .collect()
}

#[test]
fn warns_about_a_log_size_that_the_version_reads_under_another_key() {
    let old_key = "configuration: raft.wal_max_size_bytes = 64000000\n";
    let new_key = "configuration: quorum_queue.wal_max_size_bytes = 64000000\n";
    let older = "image: {tag: 4.2.5-management}\n";

    let ignored = "configuration: RabbitMQ 4.3 ignores `raft.wal_max_size_bytes`; \
                   use `quorum_queue.wal_max_size_bytes` instead";
    assert_eq!(warnings(old_key), [ignored]);
    let unknown = "configuration: RabbitMQ 4.2 won't start with \
                   `quorum_queue.wal_max_size_bytes`; use `raft.wal_max_size_bytes` instead";
    assert_eq!(warnings(&format!("{older}{new_key}")), [unknown]);

    assert_eq!(warnings(new_key), [""; 0]);
    assert_eq!(warnings(&format!("{older}{old_key}")), [""; 0]);
}

#[test]
fn accepts_values_that_agree_with_the_fields() {
    let whole = "{image: {registry: docker.io, repository: bitnamilegacy/rabbitmq, \
                 tag: 3.13.7-debian-12-r2, digest: ''}, \
                 auth: {username: shop, password: '', existingPasswordSecret: '', \
                 existingErlangSecret: '', erlangCookie: ''}, \
                 replicaCount: 3, podManagementPolicy: OrderedReady, namespaceOverride: '', \
                 persistence: {enabled: true, existingClaim: '', storageClass: '', size: 8Gi}}";
    assert_eq!(bitnami(whole), [""; 0]);
    let profile = read(&format!("{GOOD}{BITNAMI}values: {whole}\n"), Path::new(PATH)).unwrap();
    let kept = json!({"podManagementPolicy": "OrderedReady", "persistence": {"enabled": true}});
    assert_eq!(Value::Object(profile.values), kept, "keys that mqctl sets are dropped");
    for (chart, values) in [
        (
            "cloudpirates, version: 0.21.18",
            "{auth: {enabled: true, existingPasswordKey: password, username: user}}",
        ),
        (
            "groundhog2k, version: 2.3.6",
            "{storage: {volumeName: rabbitmq-volume, className: null}, replicaCount: 3}",
        ),
        (
            "stable/rabbitmq, version: 6.18.2",
            "{rabbitmq: {password: '', username: user}, global: {storageClass: ''}}",
        ),
    ] {
        let text = format!(
            "chart: {{ref: {chart}}}\nimage: {{repository: hub.example/mq, tag: 4.0.5}}\n\
             values: {values}\n"
        );
        assert_eq!(errors(&format!("{GOOD}{text}")), [""; 0], "{chart}");
    }
    assert_eq!(
        errors(&format!(
            "{GOOD}values: {{replicas: 3, credentials: {{existingSecret: ''}}, \
             storage: {{size: 8Gi}}}}\n"
        )),
        [""; 0]
    );
}

#[test]
fn rejects_changed_values() {
    assert_eq!(
        bitnami("{replicaCount: 5, persistence: {existingClaim: data}}"),
        [
            "6:10 values.replicaCount: mqctl sets this key itself; use `replicas`",
            "6:41 values.persistence.existingClaim: each broker needs its own volume; delete this \
             key",
        ]
    );
}

#[test]
fn rejects_values_that_the_api_server_rejects() {
    let service =
        "{service: {type: NodePort, nodePorts: {amqp: '35600', manager: '35601', epmd: ''}}}";
    let texts = warnings(&format!("{BITNAMI}values: {service}\n"));
    assert!(
        texts[0].starts_with("values.service.nodePorts.amqp: node port 35600 is outside"),
        "{texts:?}"
    );
    assert!(
        texts[1].starts_with("values.service.nodePorts.manager: node port 35601 is outside"),
        "{texts:?}"
    );
    for (values, expected) in [
        ("{service: {nodePorts: {amqp: http}}}", "a port from 1 to 65535, found `http`"),
        ("{service: {ports: {amqp: 70000}}}", "a port from 1 to 65535, found `70000`"),
        (
            "{resources: {limits: {memory: 512MB}}}",
            "a quantity such as 500m, 512Mi or 2Gi, found `512MB`",
        ),
        (
            "{nodeSelector: {disk: fast disk}}",
            "a label of up to 63 letters, digits, `-`, `_` or `.`, found `fast disk`",
        ),
        (
            "{podLabels: {'a b': c}}",
            "a label of up to 63 letters, digits, `-`, `_` or `.`, found `c`",
        ),
        (
            "{priorityClassName: High_Priority}",
            "a name using only a-z, 0-9, `-` and `.`, found `High_Priority`",
        ),
        ("{image: {pullPolicy: always}}", "Always, IfNotPresent or Never, found `always`"),
    ] {
        let texts = bitnami(values);
        assert!(
            texts.len() == 1 && texts[0].ends_with(&format!("Kubernetes expects {expected}")),
            "{values}: {texts:?}"
        );
    }
    let fine = "{service: {nodePorts: {amqp: '30672'}}, podLabels: {app: '{{ .Release.Name }}'}, \
                resources: {limits: {cpu: 1.5, memory: 1.5Gi}, \
                requests: {cpu: 250m, memory: '1e9'}}, containerPorts: {amqp: 5672}}";
    assert_eq!(bitnami(fine), [""; 0]);
}

#[test]
fn rejects_keys_unknown_to_the_built_in_chart() {
    let errors_in = |values: &str| errors(&format!("{GOOD}values: {values}\n"));
    let users =
        errors_in("{users: [{secret: orders, loginKey: AMQP_USER, passwordKey: AMQP_PASSWORD}]}");
    assert!(
        users.len() == 1 && users[0].starts_with("3:10 values.users: unknown key; "),
        "{users:?}"
    );
    assert!(users[0].contains("`users:` at the top level"), "{users:?}");
    for (values, expected) in [
        ("{podLabel: {a: b}}", "3:10 values.podLabel: unknown key; did you mean `podLabels`?"),
        (
            "{image: {pullpolicy: Always}}",
            "3:18 values.image.pullpolicy: unknown key; did you mean `image.pullPolicy`?",
        ),
        ("{extraEnvVars: []}", "3:10 values.extraEnvVars: unknown key; did you mean `extraEnv`?"),
        (
            "{service: {port: 5672}}",
            "3:20 values.service.port: unknown key; did you mean `service.ports`?",
        ),
        (
            "{queues: [a]}",
            "3:10 values.queues: unknown key; use the profile's `definitions: FILE` to import users, \
             queues and policies",
        ),
        ("{plugins: rabbitmq_shovel}", "3:19 values.plugins: the chart expects a list"),
        (
            "{service: {type: nodePort}}",
            "3:26 values.service.type: the chart expects ClusterIP or NodePort or LoadBalancer",
        ),
        (
            "{preStop: {limitSeconds: -1}}",
            "3:34 values.preStop.limitSeconds: the chart expects 0 or more",
        ),
        (
            "{extraEnv: [{name: A, val: b}]}",
            "3:31 values.extraEnv.0.val: unknown key; valid keys: name, value, valueFrom",
        ),
    ] {
        assert_eq!(errors_in(values), [expected], "{values}");
    }
    assert_eq!(
        errors_in(
            "{image: {pullSecrets: [hub, {name: hub}]}, podDisruptionBudget: {maxUnavailable: 50%}}"
        ),
        [""; 0]
    );
}

#[test]
fn rejects_an_image_that_does_not_fit_the_chart() {
    let alpine = warnings("image: {tag: 3.13.7-management-alpine}\n");
    assert!(alpine.len() == 1 && alpine[0].contains("user 100 and group 101"), "{alpine:?}");
    let as_alpine =
        "values: {podSecurityContext: {runAsUser: 100, runAsGroup: 101, fsGroup: 101}}\n";
    assert_eq!(
        warnings(&format!("image: {{tag: 3.13.7-management-alpine}}\n{as_alpine}")),
        [""; 0]
    );
    let texts = errors(&format!(
        "{GOOD}image: {{repository: bitnamilegacy/rabbitmq, tag: 3.13.7-debian-12-r2}}\n"
    ));
    assert!(texts.len() == 1 && texts[0].contains("runs it as user 1001"), "{texts:?}");
    let official =
        BITNAMI.replace("bitnamilegacy/rabbitmq, tag: 3.13.7-debian-12-r2", "rabbitmq, tag: 4.0.5");
    let texts = warnings(&official);
    assert!(texts.len() == 1 && texts[0].contains("runs programs from /opt/bitnami"), "{texts:?}");
}
