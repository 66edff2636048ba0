use std::collections::BTreeMap;

use serde_json::json;

use super::*;

/// Compares two versions of an object that contain these values.
fn changes(old: &Value, new: &Value) -> ManifestDiff {
    let object = |spec: &Value| {
        json!({"kind": "ConfigMap", "metadata": {"name": "q"}, "data": spec}).to_string()
    };
    ManifestDiff::between(&object(old), &object(new)).unwrap()
}

#[test]
fn masks_all_forms_of_secrets() {
    let secrets = |word: &str| {
        vec![
            json!({"a.conf": format!("x = 1\nssl_options.password = {word}\n")}),
            json!({"a.conf": format!("x = 1\nproxy = http://me:{word}@host\n")}),
            json!({"advanced.config": format!(
                "[{{rabbit, [\n  {{default_pass,\n    <<\"{word}\">>}}\n]}}].\n"
            )}),
            json!({"defs": format!(
                "{{\n\"users\": [\n{{\"name\": \"a\", \"password_hash\":\n \"{word}\"}}]}}\n"
            )}),
            json!({"tls.key": format!(
                "-----BEGIN EC PRIVATE KEY-----\n{word}\n-----END EC PRIVATE KEY-----\n"
            )}),
            json!({"env": [{"name": "URL", "value": format!("amqp://u:{word}@h")}]}),
            json!({"env": [{"name": "API_KEY", "value": word}, {"name": "LANG", "value": "C"}]}),
            json!({"args": ["run", "--pass", word]}),
            json!({"args": ["run", format!("--password={word}")]}),
            json!({"command": [
                "sh", "-c", format!("rabbitmqctl add_user bob {word}\necho done"),
            ]}),
            json!({"probe": {"httpHeaders": [
                {"name": "Authorization", "value": format!("Basic {word}")},
            ]}}),
            json!({"login": {"password": word}, "pin": {"token": 1}}),
        ]
    };

    for (old, new) in secrets("CANARYOLD").iter().zip(secrets("CANARYNEW")) {
        let nothing = json!({"a.conf": "x = 1\n"});
        let plain: BTreeMap<_, _> =
            old.as_object().unwrap().keys().map(|key| (key, "plain")).collect();
        let same_place = json!(plain);
        for (before, after) in [(old, &new), (&nothing, &new), (old, &nothing), (old, &same_place)]
        {
            let shown = format!("{:?}", changes(before, after));
            assert!(
                !shown.contains("CANARY") && shown.contains(MASK),
                "{before} -> {after}\n{shown}"
            );
        }
    }
}

#[test]
fn shows_changes_next_to_a_secret() {
    let conf =
        |size: u8| json!({"a.conf": format!("size = {size}\nssl_options.password = CANARY\n")});
    let shown = format!("{:?}", changes(&conf(1), &conf(2)));
    assert!(
        shown.contains("size = 1") && shown.contains("size = 2") && !shown.contains(MASK),
        "{shown}"
    );
}

#[test]
fn ignores_values_that_the_chart_generates() {
    let manifest = |key: &str, replicas: u32, annotation: &str| {
        format!(
            "kind: Secret\nmetadata: {{name: certs}}\ndata: {{tls.key: {key}}}\n---\n\
             kind: StatefulSet\nmetadata: {{name: mq}}\n\
             spec: {{replicas: {replicas}, template: \
             {{metadata: {{annotations: {{checksum/certs: {key}, a: {annotation}}}}}}}}}\n"
        )
    };
    let [old, new, again] = ["a", "b", "c"].map(|key| manifest(key, 3, "x"));
    assert!(!ManifestDiff::between(&old, &new).unwrap().objects.is_empty());
    assert_eq!(ManifestDiff::without_generated(&old, &new, &again), Ok(ManifestDiff::default()));

    let changed =
        ManifestDiff::without_generated(&old, &manifest("b", 5, "y"), &manifest("c", 5, "y"))
            .unwrap();
    let paths: Vec<&str> =
        changed.objects[0].fields.iter().map(|field| field.path.as_str()).collect();
    assert_eq!(paths, ["spec.replicas", "spec.template.metadata.annotations.a"]);
    assert!(changed.restarts_pods);
}

fn with_container(container: &Value) -> Value {
    let template = json!({"spec": {"containers": [container]}});
    json!({"kind": "StatefulSet", "metadata": {"name": "q"}, "spec": {"template": template}})
}

#[test]
fn a_replaced_probe_is_no_loss_and_is_shown_unless_it_has_a_password() {
    let probing = |command: &str| {
        let probe = json!({"exec": {"command": ["sh", "-c", command]}});
        vec![with_container(&json!({"name": "mq", "livenessProbe": probe}))]
    };

    for (password, is_shown) in [
        ("$(< $PASSWORD_FILE)", true),
        ("$(cat /login/pw)", true),
        ("CANARY", false),
        ("$(< $PASSWORD_FILE)CANARY", false),
    ] {
        let old = probing(&format!("curl --user me:{password} localhost"));
        let diff = ManifestDiff::between_objects(old, probing("ping"));
        assert_eq!(diff.masked_removals, [""; 0]);
        assert_eq!(format!("{diff:?}").contains(password), is_shown, "{diff:?}");
    }
}

#[test]
fn a_password_that_is_a_common_word_does_not_turn_overrides_into_removals() {
    let account = |secret: &str| json!({"kind": "ServiceAccount", "metadata": {"name": "q"}, "secrets": [{"name": secret}]});
    let old = with_container(&json!({
        "name": "mq",
        "resources": {"limits": {"cpu": 1}},
        "env": [{"name": "LOGIN", "value": "rabbitmq"}, {"name": "GONE", "value": "a"}],
    }));
    let new = with_container(&json!({
        "name": "mq",
        "env": [{"name": "LOGIN", "valueFrom": {"secretKeyRef": {"name": "own", "key": "a"}}}],
    }));

    let mut diff =
        ManifestDiff::between_objects(vec![old, account("q-rabbitmq")], vec![new, account("own")]);
    diff.redact(&|text| text.contains("rabbitmq"));
    assert_eq!(diff.masked_removals, ["StatefulSet/q spec.template.spec.containers[mq].env[GONE]"]);
}

#[test]
fn an_unreadable_manifest_is_not_an_empty_one() {
    assert!(ManifestDiff::between("a: b: c", "").is_err());
    assert!(ManifestDiff::between("", "a: b: c").is_err());
}
