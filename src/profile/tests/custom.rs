//! Profiles with a custom chart: the values that they name, the names that the chart renders, and
//! every mistake.

use std::path::Path;

use super::*;
use crate::chart::{ChartMetadata, ChartRequest, LookupError, SecretField};
use crate::system::process::Stdin;
use crate::system::secret::SecretKind;

const CHART: &str = "image: {repository: 'hub.example/team/mq', tag: 4.0.5}\n\
    chart: {ref: acme/hare, version: 1.2.0, dialect: custom, custom: ";

/// The smallest valid content of `chart.custom.keys`.
const KEYS: &str =
    "replicas: nodes, image: image, storageSize: disk.size, passwordSecret: login.secret";

#[expect(clippy::unnecessary_wraps, reason = "the type of a lookup")]
fn lookup(request: &ChartRequest) -> Result<ChartMetadata, LookupError> {
    Ok(request.inferred.clone().expect("a profile that names its values says enough"))
}

fn profile_of(keys: &str, more: &str) -> Profile {
    let text = format!("{GOOD}{CHART}{{keys: {{{keys}}}}}}}\n{more}");
    assert_eq!(described::refusal(&text), None, "{text}");
    read_with(&text, Path::new(PATH), &lookup).unwrap()
}

fn mistakes_in(custom: &str, more: &str) -> Vec<String> {
    let text = format!("{GOOD}{CHART}{{{custom}}}}}\n{more}");
    match read_with(&text, Path::new(PATH), &lookup) {
        Err(LoadError::Invalid(error)) => {
            error.mistakes.iter().map(|m| format!("{}: {}", m.path, m.message)).collect()
        }
        other => panic!("{other:?}: {text}"),
    }
}

/// A StatefulSet with a sidecar and a volume for logs.
fn stateful_set() -> Value {
    const SECRET: &str = "prodmq-mqctl-credentials";

    let variable = |name: &str, key: &str| {
        json!({
            "name": name,
            "valueFrom": {"secretKeyRef": {"name": SECRET, "key": key}},
        })
    };
    let broker = json!({
        "name": "broker",
        "image": "hub.example/team/mq:4.0.5",
        "env": [
            {"name": "RABBITMQ_MNESIA_BASE", "value": "/data/nodes"},
            variable("RABBITMQ_DEFAULT_USER", "boss"),
            variable("RABBITMQ_DEFAULT_PASS", "word"),
            variable("COOKIE", "erlang-cookie"),
        ],
        "volumeMounts": [
            {"name": "logs", "mountPath": "/logs"},
            {"name": "disk", "mountPath": "/data/"},
        ],
    });
    let pod = json!({
        "containers": [{"name": "metrics", "image": "hub.example/metrics:1"}, broker],
        "volumes": [
            {"name": "c", "secret": {
                "secretName": SECRET,
                "items": [{"key": "biscuit", "path": ".erlang.cookie"}],
            }},
            {"name": "p", "projected": {"sources": [{"secret": {
                "name": SECRET,
                "items": [{"key": "hush", "path": "password"}],
            }}]}},
        ],
    });

    let labels = json!({"app": "mq", "release": "prodmq"});
    json!({
        "kind": "StatefulSet",
        "metadata": {"name": "mq", "labels": {"app": "mq", "chart": "hare", "release": "prodmq"}},
        "spec": {
            "serviceName": "mq-nodes",
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
            "volumeClaimTemplates": [
                {"metadata": {"name": "logs"}},
                {"metadata": {"name": "disk"}},
            ],
        },
    })
}

fn service(name: &str, selector: &Value, port: u16) -> Value {
    json!({
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"selector": selector, "ports": [{"port": port}]},
    })
}

#[test]
fn reads_names_from_what_the_chart_renders() {
    let mut profile = profile_of(KEYS, "");
    let database = json!({"kind": "StatefulSet", "metadata": {"name": "db"}});
    let services = [
        service("db", &json!({"app": "db"}), 5672),
        service("mq-pages", &json!({"app": "mq"}), 15672),
        service("mq-clients", &json!({"app": "mq"}), 5672),
    ];
    assert!(
        !profile.read_names(std::slice::from_ref(&database)).unwrap(),
        "no StatefulSet runs the image"
    );
    assert!(profile.read_names(&[&[database, stateful_set()], &services[..]].concat()).unwrap());
    let names = profile.names();
    assert_eq!(names.services, ["mq-clients", "mq-nodes"]);
    assert_eq!(
        [&names.pods[2], &names.claims[0], &names.container, &names.volume, &names.data_dir],
        ["mq-2", "disk-mq-0", "broker", "/data", "/data/nodes"]
    );
    assert_eq!(
        (profile.pod_selector().as_str(), profile.release_label().as_str()),
        ("app=mq,release=prodmq", "release")
    );
    assert!(profile.is_parallel());
    let own = [
        ("boss".to_owned(), SecretField::Username),
        ("word".to_owned(), SecretField::Secret(SecretKind::Password)),
        ("biscuit".to_owned(), SecretField::Secret(SecretKind::ErlangCookie)),
        ("hush".to_owned(), SecretField::Secret(SecretKind::Password)),
    ];
    assert_eq!(profile.secret_keys(), own, "without those that the Secret always has");
}

#[test]
fn uses_the_paths_of_the_official_image_without_variables() {
    let mut set = stateful_set();
    let broker = &mut set["spec"]["template"]["spec"]["containers"][1];
    broker["env"] = Value::Null;
    broker["volumeMounts"] = json!([
        {"name": "logs", "mountPath": "/var/log/rabbitmq"},
        {"name": "disk", "mountPath": "/var/lib/rabbitmq"},
    ]);
    let mut profile = profile_of(KEYS, "");
    assert!(profile.read_names(&[set]).unwrap());
    let names = profile.names();
    assert_eq!([&names.claims[0], &names.data_dir], ["disk-mq-0", "/var/lib/rabbitmq/mnesia"]);
    assert_eq!(names.client_service(), "mq-nodes", "the chart has no other Service");
}

#[test]
fn sets_the_values_that_the_profile_names() {
    let values = json!({
        "nodes": 3,
        "image": "hub.example/team/mq:4.0.5",
        "disk": {"size": "8Gi"},
        "login": {"secret": "prodmq-mqctl-credentials"},
    });
    let profile = profile_of(&format!("{KEYS}, cookieSecret: login.secret"), "");
    assert_eq!(profile.chart_values(), values);
    assert!(
        !profile.is_kept_by_broker(SecretKind::ErlangCookie) && profile.force_boot_key().is_err()
    );
    assert!(profile_of(KEYS, "").is_kept_by_broker(SecretKind::ErlangCookie));
    let keys = "replicas: nodes, imageRegistry: image.host, imageRepository: image.name, \
                imageTag: image.tag, \
        storageClass: disk.class, storageSize: disk.size, username: login.name, password: \
        login.password, \
        erlangCookie: login.cookie, forceBoot: recovery.force, podManagementPolicy: pods.policy";
    let profile = profile_of(keys, "storage: {class: fast}\n");
    assert_eq!(profile.parallel_setting(), "values: {pods: {policy: Parallel}}");
    let forced = profile.force_boot_values(1, true).unwrap();
    assert_eq!(
        (&forced["nodes"], &forced["recovery"]["force"], &forced["pods"]["policy"]),
        (&json!(1), &json!(true), &json!("Parallel"))
    );
    let values = profile.chart_values();
    let image = json!({"host": "hub.example", "name": "team/mq", "tag": "4.0.5"});
    assert_eq!((&values["image"], &values["disk"]["class"]), (&image, &json!("fast")));
    let stdin = Stdin(profile.values_for_stdin(&values)).to_string();
    assert!(
        stdin.contains(r#""login":{"cookie":(Erlang cookie),"name":"user","password":(password)}"#),
        "{stdin}"
    );
}

#[test]
fn reports_every_mistake() {
    let all = mistakes_in("keys: {}", "storage: {class: fast}\n");
    let missing: Vec<&str> =
        all.iter().filter_map(|m| m.split_once(": missing")?.0.rsplit('.').next()).collect();
    assert_eq!(
        missing,
        ["replicas", "storageSize", "image", "storageClass", "passwordSecret", "username"],
        "{all:?}"
    );
    for (keys, expected) in [
        ("replica: a", "replica: unknown key; did you mean `replicas`?"),
        ("username: login", "username: `passwordSecret` names the same value, or a part of it"),
        (
            "password: login.word",
            "password: `passwordSecret` has the same setting; delete one of them",
        ),
        ("forceBoot: 'a..b'", "forceBoot: expected the path of a value such as auth.username"),
        (
            "forceBoot: 12345",
            "forceBoot: expected the path of a value such as auth.username, found a number",
        ),
    ] {
        let found = mistakes_in(&format!("keys: {{{KEYS}, {keys}}}"), "");
        assert_eq!(found, [format!("chart.custom.keys.{expected}")]);
    }
    assert_eq!(
        mistakes_in(&format!("statefulSet: mq, keys: {{{KEYS}}}"), ""),
        ["chart.custom.statefulSet: delete this key: mqctl reads it from what the chart renders"]
    );
    assert_eq!(
        mistakes_in(
            &format!("keys: {{{KEYS}}}"),
            "values: {nodes: 3, login: {secret: own}, env: {}}\n"
        ),
        [
            "values.nodes: mqctl sets this key itself; use `replicas`",
            "values.login.secret: mqctl sets this key itself; use `credentials`",
        ]
    );
}

/// A user may write the password itself at the key `password`.
#[test]
fn does_not_repeat_a_password_in_the_wrong_place() {
    for keys in
        ["password: 'hunter 2'", "password: [hunter2]", "erlangCookie: 4711", "password: login"]
    {
        let found = mistakes_in(&format!("keys: {{{KEYS}, {keys}}}"), "").join("\n");
        assert!(
            !found.is_empty() && !["hunter", "4711"].iter().any(|secret| found.contains(secret)),
            "{found}"
        );
    }
}
