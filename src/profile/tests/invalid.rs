//! Each kind of error, with its position, path and message.

use std::path::Path;

use super::*;

#[test]
fn reports_missing_required_keys_at_the_top() {
    let missing = [
        "1:1 format: missing; for example `format: 1`",
        "1:1 namespace: missing; for example `namespace: rabbitmq`",
    ];
    assert_eq!(errors("# a comment\nreplicas: 3\n").len(), 2);
    assert_eq!(errors("replicas: 3\n"), missing);
    assert_eq!(
        errors("format: 2\nnamespace: a\n"),
        ["1:9 format: format 2 needs a newer mqctl; this one reads format 1"]
    );
    assert_eq!(
        errors("format: '1'\nnamespace: a\n"),
        ["1:9 format: expected a whole number, found `1`"]
    );
    assert_eq!(
        errors("format:\nnamespace: a\n"),
        ["1:1 format: expected a whole number, found nothing"]
    );
}

#[test]
fn explains_how_to_begin_with_an_empty_file() {
    let hint = |text| read(text, Path::new(PATH)).unwrap_err().hint().to_string();
    let begin = "a complete profile needs only two lines: `format: 1` and `namespace: rabbitmq`";
    for text in ["", "# nothing\n", "format: 1\n", "replicas: 3\n"] {
        assert_eq!(hint(text), begin, "{text:?}");
    }
    for text in ["format: 2\nnamespace: a\n", "a: b: c\n"] {
        assert!(hint(text).starts_with("mqctl export schema "), "{text:?}");
    }
}

#[test]
fn rejects_unknown_keys() {
    check_each(&[
        ("replica: 3", "3:1 replica: unknown key; did you mean `replicas`?"),
        ("Release: a", "3:1 Release: unknown key; did you mean `release`?"),
        ("flavour: a", "3:1 flavour: unknown key"),
        ("size: 8Gi", "3:1 size: unknown key; did you mean `storage.size`?"),
        ("password: hunter2", "3:1 password: unknown key; did you mean `credentials.password`?"),
        ("storage:\n  clas: a", "4:3 storage.clas: unknown key; did you mean `class`?"),
        ("storage: {volume: no}", "3:11 storage.volume: unknown key; valid keys: class, size"),
        (
            "credentials:\n  pasword: {env: A}",
            "4:3 credentials.pasword: unknown key; did you mean `password`?",
        ),
    ]);
}

#[test]
fn rejects_invalid_expose_settings() {
    check_each(&[
        ("expose: yes", "3:9 expose: expected a mapping, found `yes`"),
        ("expose: {typ: NodePort}", "3:10 expose.typ: unknown key; did you mean `type`?"),
        (
            "expose: {type: ClusterIP}",
            "3:16 expose.type: expected LoadBalancer or NodePort, found `ClusterIP`",
        ),
        ("expose: {type: 1}", "3:16 expose.type: expected LoadBalancer or NodePort, found `1`"),
        (
            "expose: {ip: 10.0.0.256}",
            "3:14 expose.ip: expected an IP address such as 192.168.1.39, found `10.0.0.256`",
        ),
        (
            "expose: {ip: 10}",
            "3:14 expose.ip: expected an IP address such as 192.168.1.39, found `10`",
        ),
        ("expose: {type: NodePort, ip: 10.0.0.1}", "3:30 expose.ip: requires `type: LoadBalancer`"),
        (
            "expose: {type: NodePort, sourceRanges: [10.0.0.0/8]}",
            "3:40 expose.sourceRanges: requires `type: LoadBalancer`",
        ),
        ("expose: {ports: amqp}", "3:17 expose.ports: expected a list, found `amqp`"),
        (
            "expose: {ports: []}",
            "3:17 expose.ports: expected at least one port; remove the key to use `amqp`",
        ),
        (
            "expose: {ports: [amqp, 15672]}",
            "3:24 expose.ports.1: unknown port `15672`; did you mean `management`?",
        ),
        (
            "expose: {ports: [ampq]}",
            "3:18 expose.ports.0: unknown port `ampq`; did you mean `amqp`?",
        ),
        ("expose: {ports: [amqp, amqp]}", "3:24 expose.ports.1: `amqp` is listed twice"),
        ("expose: {ports: [{}]}", "3:18 expose.ports.0: expected a string"),
        (
            "expose: {sourceRanges: [10.0.0.0/8, 10.0.0.1]}",
            "3:37 expose.sourceRanges.1: expected a network such as 192.168.0.0/16 (use /32 for a single address), found `10.0.0.1`",
        ),
        (
            "expose: {annotations: {a b: c}}",
            "3:24 expose.annotations.a b: expected an annotation key such as \
             metallb.io/address-pool",
        ),
        (
            "expose: {annotations: {mqctl/exposed: c}}",
            "3:24 expose.annotations.mqctl/exposed: expected a key without the reserved prefix `mqctl/`",
        ),
        (
            "expose: {annotations: {a: 1}}",
            "3:27 expose.annotations.a: expected a string, found `1`; quote it",
        ),
        ("sourceRanges: []", "3:1 sourceRanges: unknown key; did you mean `expose.sourceRanges`?"),
    ]);
}

#[test]
fn rejects_wrong_types() {
    check_each(&[
        ("release: 12", "3:10 release: expected a string, found `12`; quote it"),
        ("image: {tag: 4.10}", "3:14 image.tag: expected a string, found `4.10`; quote it"),
        ("context:", "3:1 context: expected a string, found nothing"),
        ("context: [a]", "3:10 context: expected a string, found a list"),
        ("protected: yes", "3:12 protected: expected true or false, found `yes`"),
        ("replicas: three", "3:11 replicas: expected a whole number, found `three`"),
        ("replicas: 3.5", "3:11 replicas: expected a whole number, found `3.5`"),
        ("storage: 8Gi", "3:10 storage: expected a mapping, found `8Gi`"),
        ("storage: {size: 8}", "3:17 storage.size: expected a size such as 8Gi, found `8`"),
        (
            "timeouts: {boot: 10}",
            "3:18 timeouts.boot: expected a duration such as 10m, 90s or 1h30m, found `10`",
        ),
        ("values: []", "3:9 values: expected a mapping, found a list"),
    ]);
}

#[test]
fn rejects_impossible_values() {
    check_each(&[
        ("storage:\n  size: 8 GB", "4:9 storage.size: expected a size such as 8Gi, found `8 GB`"),
        (
            "storage: {size: 0Gi}",
            "3:17 storage.size: expected a size greater than zero, such as 8Gi, found `0Gi`",
        ),
        (
            "storage: {size: 8Mi}",
            "3:17 storage.size: expected at least 64Mi, found `8Mi`; brokers need more free disk \
             space",
        ),
        (
            "storage: {class: ''}",
            "3:18 storage.class: expected a StorageClass name; remove the key to use the default class",
        ),
        ("replicas: 0", "3:11 replicas: expected 1 to 9 brokers, found `0`"),
        ("replicas: -3", "3:11 replicas: expected 1 to 9 brokers, found `-3`"),
        ("replicas: 10", "3:11 replicas: expected 1 to 9 brokers, found `10`"),
        (
            "release: 2mq",
            "3:10 release: expected 1 to 40 characters (a-z, 0-9, `-`), starting with a \
             letter and not ending with `-`, found `2mq`",
        ),
        (
            "context: ' '",
            "3:10 context: expected a kube context name; remove the key to allow any context",
        ),
        (
            "chart: {ref: rabbitmq}",
            "3:14 chart.ref: expected builtin, operator, REPO/CHART, oci://HOST/CHART, or a path \
             such as ./charts/rabbitmq, found `rabbitmq`",
        ),
        (
            "chart: {ref: 'charts/mq.tgz'}",
            "3:14 chart.ref: expected builtin, operator, REPO/CHART, oci://HOST/CHART, or a path \
             such as ./charts/rabbitmq, found `charts/mq.tgz`; did you mean `./charts/mq.tgz`?",
        ),
        (
            "image: {repository: a, tag: b}\nchart: {ref: acme/mq}",
            "4:8 chart.version: missing; a remote chart needs an exact version",
        ),
        (
            "image: {repository: a, tag: b}\nchart: {ref: acme/mq, version: ^1.0.0}",
            "4:32 chart.version: expected an exact version such as 16.0.14, found `^1.0.0`",
        ),
        (
            "image: {repository: a, tag: b}\nchart: {ref: 'oci://hub.example/mq', version: 1.x}",
            "4:47 chart.version: expected an exact version such as 16.0.14, found `1.x`",
        ),
        (
            "image: {repository: a, tag: b}\nchart: {ref: acme/mq, version: 1.0.0, dialect: ha}",
            "4:48 chart.dialect: expected stable, bitnami, cloudpirates or groundhog2k, \
             found `ha`",
        ),
        (
            "chart: {dialect: stable}",
            "3:18 chart.dialect: the built-in chart has no dialect; remove this key",
        ),
        (
            "image: {repository: 'rabbitmq:4'}",
            "3:21 image.repository: expected a name without a tag or digest (those go in `image.tag`), found \
             `rabbitmq:4`",
        ),
        (
            "image: {tag: a b}",
            "3:14 image.tag: expected a tag such as 4.3.8-management, found `a b`",
        ),
        ("timeouts: {boot: 0s}", "3:18 timeouts.boot: expected 1s to 24h, found `0s`"),
        ("timeouts: {boot: 25h}", "3:18 timeouts.boot: expected 1s to 24h, found `25h`"),
        (
            "timeouts: {boot: soon}",
            "3:18 timeouts.boot: expected a duration such as 10m, 90s or 1h30m, found `soon`",
        ),
    ]);
}

#[test]
fn namespace_must_be_a_dns_label() {
    let expected = "2:12 namespace: expected 1 to 63 characters (a-z, 0-9, `-`), not starting or ending \
         with `-`, found `Rabbit`";
    assert_eq!(errors("format: 1\nnamespace: Rabbit\n"), [expected]);
}

#[test]
fn derives_the_release_name_from_the_file_if_valid() {
    let error = read(GOOD, Path::new("profiles/Prod_MQ.yaml")).unwrap_err();
    let text = "1:1 release: missing, and the file name `Prod_MQ` is not a valid release name";
    assert_eq!(error.errors.iter().map(line).collect::<Vec<_>>(), [text]);
}

#[test]
fn rejects_values_that_mqctl_sets() {
    check_each(&[
        (
            "values:\n  replicas: 5",
            "4:3 values.replicas: mqctl sets this key itself; use `replicas`",
        ),
        (
            "values: {image: {tag: x}}",
            "3:18 values.image.tag: mqctl sets this key itself; use `image.tag`",
        ),
        (
            "values: {podLabels: {b: on}}",
            "3:25 values.podLabels.b: write `true`, or quote it if it's text: some YAML parsers read it as true or false",
        ),
        (
            "values: {affinity: {a: [012]}}",
            "3:25 values.affinity.a.0: write it in plain decimal digits, or quote it if it's text: some YAML parsers read it as a different number",
        ),
        (
            "values: {affinity: {a: .nan}}",
            "3:24 values.affinity.a: infinity and NaN are not supported",
        ),
        (
            "values: {podLabels: {5672: a}}",
            "3:22 values.podLabels.5672: a key must be a string; quote it",
        ),
    ]);
}

#[test]
fn rejects_invalid_sources() {
    check_each(&[
        (
            "credentials:\n  password: hunter2",
            "4:13 credentials.password: expected a source (env, file, command, secret); a \
             profile must not contain the secret itself",
        ),
        (
            "credentials:\n  password: 12345",
            "4:13 credentials.password: expected a source (env, file, command, secret); a \
             profile must not contain the secret itself",
        ),
        (
            "credentials:\n  password: [hunter2]",
            "4:13 credentials.password: expected a source (env, file, command, secret); a \
             profile must not contain the secret itself",
        ),
        (
            "credentials:\n  password:",
            "4:3 credentials.password: expected a source (env, file, command, secret); set one or remove the key",
        ),
        (
            "credentials:\n  password: {}",
            "4:13 credentials.password: expected exactly one of env, file, command, secret",
        ),
        (
            "credentials:\n  password: {env: A, file: b}",
            "4:13 credentials.password: expected exactly one of env, file, command, secret",
        ),
        (
            "credentials:\n  password: {cmd: [a]}",
            "4:14 credentials.password: unknown key; valid keys: env, file, command, secret",
        ),
        (
            "credentials:\n  password: {hunter2}",
            "4:14 credentials.password: unknown key; valid keys: env, file, command, secret",
        ),
        (
            "credentials:\n  password: {hunter2: hunter2}",
            "4:14 credentials.password: unknown key; valid keys: env, file, command, secret",
        ),
        (
            "credentials:\n  password: {env: hunter-2}",
            "4:19 credentials.password.env: expected an environment variable name",
        ),
        (
            "credentials:\n  password: {env: 12345}",
            "4:19 credentials.password.env: expected an environment variable name, found a \
             number",
        ),
        (
            "credentials:\n  password: {file: ~/hunter2}",
            "4:20 credentials.password.file: expected a path, absolute or relative to the \
             profile; `~` is not expanded",
        ),
        (
            "credentials:\n  password: {command: hunter2}",
            "4:23 credentials.password.command: expected a list with a program and its arguments",
        ),
        (
            "credentials:\n  password: {command: []}",
            "4:23 credentials.password.command: expected a list with a program and its arguments",
        ),
        (
            "credentials:\n  password: {secret: hunter2}",
            "4:22 credentials.password.secret: expected a mapping with `name` and `key`",
        ),
        (
            "credentials:\n  password: {secret: {name: mq}}",
            "4:22 credentials.password.secret.key: missing; expected a key in the Secret",
        ),
        (
            "credentials:\n  password: {secret: {name: HUNTER, key: a}}",
            "4:29 credentials.password.secret.name: expected a Secret name",
        ),
    ]);
}

#[test]
fn rejects_invalid_usernames() {
    let plain =
        "expected 1 to 64 letters, digits, `.`, `_` or `-`, starting with a letter or digit";
    for name in ["hunter:2", "''", "\"a\\nb\""] {
        let found = errors(&format!("{GOOD}credentials:\n  username: {name}\n"));
        assert_eq!(found, [format!("4:13 credentials.username: {plain}")]);
    }
}

#[test]
fn errors_never_repeat_credentials() {
    for credentials in [
        "hunter2",
        "[hunter2]",
        "{hunter2}",
        "{hunter2: a}",
        "{password: hunter2, password: hunter2}",
        "{password: &hunter2 a}",
        "{password: !hunter2 a}",
        "{password: *hunter2}",
        "{password: {hunter2, hunter2}}",
        "{password: {env: hunter2 x}}",
        "{password: {env: {hunter2: 1}}}",
        "{password: {secret: {hunter2: 1}}}",
        "{password: @hunter2}",
        "{password: 'hunter2}",
        "{password: {hunter2.env: off}}",
        "{username: hunter2 x}",
        "{username: [hunter2]}",
        "{password: {command: [{hunter2: off}]}}",
        "{? [hunter2] : a}",
        "{password: {secret: {name: HUNTER2 hunter2, key: hunter2/}}}",
    ] {
        let error =
            read(&format!("{GOOD}credentials: {credentials}\n"), Path::new(PATH)).unwrap_err();
        let all = format!("{error} {error:?}");
        assert!(!all.to_lowercase().contains("hunter2"), "{credentials}: {error}");
    }
}
