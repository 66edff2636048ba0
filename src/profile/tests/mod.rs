use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::exposure::Exposure;
use super::*;
use crate::chart::{ChartMetadata, ChartRef, ChartRequest, EmbeddedChart, LookupError};

mod any_text;
mod charts;
mod described;
mod drafts;
mod explicit_values;
mod inherited;
mod invalid;
mod values;

const PATH: &str = "profiles/prodmq.yaml";

/// A profile's two required lines. Whatever a test appends starts on line 3.
const GOOD: &str = "format: 1\nnamespace: rabbitmq\n";

/// Parses a valid profile, and checks that the JSON Schema accepts it, too.
fn good(more: &str) -> Profile {
    let text = format!("{GOOD}{more}");
    assert_eq!(described::refusal(&text), None, "{text}");
    read(&text, Path::new(PATH)).unwrap()
}

/// Returns one line per error: `line:column path: message`.
fn errors(text: &str) -> Vec<String> {
    let error = read(text, Path::new(PATH)).err();
    error.map(|error| error.errors).unwrap_or_default().iter().map(line).collect()
}

/// Rejects every chart, since these tests don't inspect charts.
fn no_lookup(_: &ChartRequest) -> Result<ChartMetadata, LookupError> {
    Err(LookupError::InvalidReference("not inspected".to_owned()))
}

fn line(diagnostic: &Diagnostic) -> String {
    let place =
        diagnostic.position.map(|(line, column)| format!("{line}:{column} ")).unwrap_or_default();
    format!("{place}{}: {}", diagnostic.path, diagnostic.message)
}

/// Asserts that each snippet, appended to the two required lines, produces exactly this error. The
/// JSON Schema must reject it too, unless a schema can't express the rule.
fn check_each(cases: &[(&str, &str)]) {
    for &(more, expected) in cases {
        let text = format!("{GOOD}{more}\n");
        assert_eq!(errors(&text), [expected], "{more:?}");

        let is_expressible = !described::INEXPRESSIBLE.contains(&more);
        assert_eq!(described::refusal(&text).is_some(), is_expressible, "{more:?}");
    }
}

#[test]
fn two_lines_are_a_valid_profile() {
    let profile = good("");
    assert_eq!(
        profile,
        Profile {
            misread: Vec::new(),
            rehearsal_of: None,
            other_namespace: None,
            restored: RestoredObjects::default(),
            discovered: None,
            text: ProfileText::default(),
            name: "prodmq".to_owned(),
            path: PATH.into(),
            release: "prodmq".parse().unwrap(),
            namespace: "rabbitmq".parse().unwrap(),
            context: None,
            protected: false,
            chart: ChartRef::Builtin,
            embedded: EmbeddedChart::Builtin,
            exported: None,
            image: Image { repository: "rabbitmq".to_owned(), tag: "4.3.8-management".to_owned() },
            replicas: 3,
            storage: Storage { class: None, size: "8Gi".parse().unwrap() },
            credentials: Credentials {
                username: "user".to_owned(),
                password: None,
                erlang_cookie: None
            },
            certificate: tls::CertificateOptions::default(),
            users: Vec::new(),
            expose: None,
            definitions: None,
            values: Map::new(),
            shortcuts: Vec::new(),
            has_version: false,
            doctor: exemptions::Exemptions::default(),
            expendable_queues: exemptions::ExpendableQueues::default(),
            backup: backup::BackupSettings::default(),
            timeouts: Timeouts {
                install: Duration::from_secs(600),
                boot: Duration::from_secs(600),
                reconnect: Duration::from_secs(60)
            },
            warnings: Vec::new(),
        }
    );
}

#[test]
fn reads_all_keys() {
    let profile = good(
        "release: mq\ncontext: prod-eu1\nprotected: true\nchart: {ref: builtin}\n\
         image: {repository: 'registry.example:5000/mq/rabbitmq', tag: 4.0.5-management}\n\
         replicas: 5\nstorage: {class: rook-ceph-block, size: 20Gi}\n\
         credentials:\n  username: app\n  password: {env: RABBITMQ_PASSWORD}\n  \
         erlangCookie: {command: [sops, -d, x]}\n\
         values: {plugins: [rabbitmq_shovel], resources: {limits: {memory: 2Gi}}, none: ~}\n\
         timeouts: {install: 90s, boot: 1h}\ndefinitions: mq.json\n",
    );
    assert_eq!(profile.definitions, Some("profiles/mq.json".into()));
    assert_eq!(profile.release.as_str(), "mq");
    assert_eq!((profile.context.as_deref(), profile.protected), (Some("prod-eu1"), true));
    assert_eq!(profile.image.repository, "registry.example:5000/mq/rabbitmq");
    assert_eq!((profile.image.tag.as_str(), profile.replicas), ("4.0.5-management", 5));
    assert_eq!(profile.storage.class.as_deref(), Some("rook-ceph-block"));
    assert_eq!(profile.storage.size.bytes(), 20 << 30);
    assert_eq!(profile.credentials.username, "app");
    let values = json!({
        "plugins": ["rabbitmq_shovel"],
        "resources": {"limits": {"memory": "2Gi"}},
        "none": null,
    });
    assert_eq!(Value::Object(profile.values), values);
    assert_eq!((profile.timeouts.install.as_secs(), profile.timeouts.boot.as_secs()), (90, 3600));
}

#[test]
fn reads_the_four_kinds_of_sources() {
    for (source, expected) in [
        ("{env: MQ_PASSWORD}", SecretSource::Env("MQ_PASSWORD".to_owned())),
        ("{file: ../mq.pass}", SecretSource::File("profiles/../mq.pass".into())),
        ("{file: /run/mq.pass}", SecretSource::File("/run/mq.pass".into())),
        ("{command: [pass, mq]}", SecretSource::Command(vec!["pass".to_owned(), "mq".to_owned()])),
        (
            "{secret: {name: mq, key: p.w}}",
            SecretSource::Secret { name: "mq".to_owned(), key: "p.w".to_owned() },
        ),
    ] {
        assert_eq!(
            good(&format!("credentials: {{password: {source}}}\n")).credentials.password,
            Some(expected)
        );
    }
}

#[test]
fn accepts_mappings_with_only_comments() {
    assert_eq!(
        good("storage:\n#  size: 1Gi\nvalues:\ncredentials:\ntimeouts:\nimage:\nchart:\n"),
        good("")
    );
}

#[test]
fn accepts_a_digest_after_a_tag() {
    let tag = format!("4.3.8-management@sha256:{}", "0a".repeat(32));
    assert_eq!(good(&format!("image: {{tag: '{tag}'}}\n")).image.tag, tag);
}

#[test]
fn expose_has_defaults_and_a_warning() {
    assert_eq!(good("expose:\n").expose, None);
    assert_eq!(good("expose: {}\n").expose, Some(Exposure::default()));
    assert_eq!(good("expose: {}\n").warnings[0].path, "expose.sourceRanges");
    let profile = good(
        "expose: {type: LoadBalancer, ip: 192.168.1.39, ports: [amqp, management], \
         sourceRanges: [10.0.0.0/8], annotations: {a/b: c}}\n",
    );
    let expose = profile.expose.unwrap();
    assert_eq!(
        (expose.ip.unwrap().to_string(), expose.ports.len()),
        ("192.168.1.39".to_owned(), 2)
    );
    assert_eq!(
        (expose.source_ranges[0].to_string(), expose.annotations["a/b"].as_str()),
        ("10.0.0.0/8".to_owned(), "c")
    );
    // Unencrypted ports still cause a warning, but open networks don't.
    assert_eq!(
        profile.warnings.iter().map(|warning| warning.path.as_str()).collect::<Vec<_>>(),
        ["expose.ports"]
    );
}

#[test]
fn warns_about_even_numbers_of_brokers() {
    let profile = good("replicas: 4\n");
    let text = "4 brokers tolerate no more failures than 3; use an odd number".to_owned();
    assert_eq!(profile.warnings, [Warning { path: "replicas".to_owned(), text }]);
    for odd in [1, 3, 9] {
        assert_eq!(good(&format!("replicas: {odd}\n")).warnings, []);
    }
}

#[test]
fn reports_all_errors() {
    let text = "format: 1\nnamespace: rabbitmq\nprotected: maybe\nreplica: 3\nstorage:\n  \
                class: a\n  class: b\n  size: 8 GB\n\
                credentials:\n  password: {cmd: [a]}\nvalues: {replicas: 5, podLabels: {a: no}}\n";
    let error = read(text, Path::new(PATH)).unwrap_err();
    let expected = "\
profiles/prodmq.yaml has 7 errors
  3:12  `protected`              expected true or false, found `maybe`
  4:1   `replica`                unknown key; did you mean `replicas`?
  7:3   `storage.class`          duplicate key on lines 6 and 7; keep one
  8:9   `storage.size`           expected a size such as 8Gi, found `8 GB`
 10:14  `credentials.password`   unknown key; valid keys: env, file, command, secret
 11:10  `values.replicas`        mqctl sets this key itself; use `replicas`
 11:38  `values.podLabels.a`     write `false`, or quote it if it's text: some YAML parsers read it as true or false";
    assert_eq!(error.to_string(), expected);
}

#[test]
fn file_level_errors_have_no_path() {
    let error = read("a: b: c\n", Path::new(PATH)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "profiles/prodmq.yaml has 1 error\n  1:5   mapping values are not allowed in this context"
    );
}

#[test]
fn limits_the_number_of_listed_errors() {
    let text = (0..100).map(|n| format!("unknown-{n}: 1\n")).collect::<Vec<_>>().concat();
    let shown = read(&format!("{GOOD}{text}"), Path::new(PATH)).unwrap_err().to_string();
    assert_eq!((shown.lines().count(), shown.lines().last()), (42, Some("  and 60 more")));
}

#[test]
fn finds_thousands_of_errors() {
    let numbered = |line: fn(usize) -> String| (0..5000).map(line).collect::<Vec<_>>().concat();
    for (text, count) in [
        (numbered(|n| format!("key-{n}: 1\n")), 5000),
        (numbered(|n| format!("release: a{n}\n")), 4999),
        (format!("values:\n{}", numbered(|n| format!("  a{n}: on\n"))), 5000),
        (format!("release: {}\n", "a".repeat(1_000_000)), 1),
    ] {
        assert_eq!(errors(&format!("{GOOD}{text}")).len(), count);
    }
}
