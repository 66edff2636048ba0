//! Which Secrets the pods get the cookie and password from, according to the rendered chart.

use mqctl::diagnosis::forecast::lint::{Manifests, forecast};
use mqctl::error::code::ErrorCode;
use mqctl::kube::target::Target;
use serde_json::{Value, json};

use crate::plan::lint::{ASKED, broker, objects, told};

/// Pods may use the Secret through variables or volumes.
#[test]
fn finds_cookies_in_secrets_of_the_chart() {
    let told_with = |change: &dyn Fn(&mut Value), key: &str| {
        let mut objects = objects("builtin");
        objects.iter_mut().filter(|object| object["kind"] == "StatefulSet").for_each(change);
        objects.push(json!({"kind": "Secret", "metadata": {"name": "own"}, "data": {key: "eA=="}}));
        let told = told("builtin", "/var/lib/rabbitmq/mnesia", &objects);
        told.into_iter()
            .map(|one| one.code)
            .filter(|code| *code != ErrorCode::Generated)
            .collect::<Vec<_>>()
    };
    let whole = |set: &mut Value| broker(set)["envFrom"] = json!([{"secretRef": {"name": "own"}}]);
    let volume = |source: Value| {
        move |set: &mut Value| {
            let volumes = set["spec"]["template"]["spec"]["volumes"].as_array_mut().unwrap();
            let mut volume = json!({"name": "more"});
            volume.as_object_mut().unwrap().extend(source.as_object().unwrap().clone());
            volumes.push(volume);
            let mounts = broker(set)["volumeMounts"].as_array_mut().unwrap();
            mounts.push(json!({"name": "more", "mountPath": "/more"}));
        }
    };
    let picked =
        json!({"secret": {"secretName": "own", "items": [{"key": "erlang-cookie", "path": "c"}]}});
    let ways: [&dyn Fn(&mut Value); 4] = [
        &whole,
        &volume(json!({"secret": {"secretName": "own"}})),
        &volume(json!({"projected": {"sources": [{"secret": {"name": "own"}}]}})),
        &volume(picked),
    ];
    for way in ways {
        assert_eq!(told_with(way, "rabbitmq-erlang-cookie"), [ErrorCode::CredMismatch]);
    }
    for way in &ways[..3] {
        assert_eq!(told_with(way, "tls.key"), [], "it holds no cookie");
    }
    assert_eq!(
        told_with(&volume(json!({"secret": {"secretName": "another"}})), "erlang-cookie"),
        [],
        "nobody knows what it holds"
    );
}

#[test]
fn reports_credentials_from_another_secret() {
    let other = |objects: &mut [Value]| {
        for set in objects.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
            *set =
                serde_json::from_str(&set.to_string().replace("prodmq-mqctl-credentials", "mine"))
                    .unwrap();
        }
    };
    for family in ["stable", "bitnami"] {
        let mut objects = objects(family);
        let code =
            |objects: &[Value]| told(family, "/nowhere", objects).first().map(|one| one.code);
        assert_ne!(code(&objects), Some(ErrorCode::CredMismatch), "{family}");
        other(&mut objects);
        assert_eq!(code(&objects), Some(ErrorCode::CredMismatch), "{family}");
    }
}

/// Adds an environment variable to one of the containers.
fn with_variable(family: &str, container: &str, variable: &Value) -> Vec<Value> {
    let mut objects = objects(family);
    for set in objects.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
        let spec = &mut set["spec"]["template"]["spec"];
        spec["containers"].as_array_mut().unwrap().push(json!({"name": "sidecar"}));
        let mut all = spec["containers"].as_array_mut().unwrap().iter_mut();
        let one = all.find(|one| one["name"] == container).unwrap();
        let env: Vec<Value> =
            one["env"].as_array().into_iter().flatten().chain([variable]).cloned().collect();
        one["env"] = json!(env);
    }
    objects
}

fn taken(secret: &str, key: &str) -> Value {
    json!({"name": "ANY", "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
}

fn mismatched(asked: &Manifests<'_>) -> bool {
    forecast(asked, &Target::default()).iter().any(|one| one.code == ErrorCode::CredMismatch)
}

#[test]
fn ignores_passwords_of_other_programs() {
    for family in ["builtin", "stable", "bitnami"] {
        for container in ["rabbitmq", "sidecar"] {
            let objects = with_variable(family, container, &taken("ldap", "password"));
            assert!(
                !mismatched(&Manifests { objects: &objects, family, ..ASKED }),
                "{family} {container}"
            );
        }
        let objects = with_variable(family, "rabbitmq", &taken("own", "rabbitmq-erlang-cookie"));
        assert!(
            mismatched(&Manifests { objects: &objects, family, ..ASKED }),
            "a cookie is of nothing else: {family}"
        );
    }
    let objects = with_variable("stable", "sidecar", &taken("own", "rabbitmq-erlang-cookie"));
    assert!(!mismatched(&Manifests { objects: &objects, ..ASKED }), "that is no node");
}

/// Even if the broker gets its cookie from mqctl's Secret.
#[test]
fn reports_a_broker_without_the_password_of_the_secret() {
    let mut objects = objects("stable");
    for set in objects.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
        let env = broker(set)["env"].as_array_mut().unwrap();
        let password =
            env.iter_mut().find(|variable| variable["name"] == "RABBITMQ_PASSWORD").unwrap();
        *password = taken("own", "rabbitmq-password");
    }
    let told = told("stable", "/nowhere", &objects);
    assert_eq!(
        (told[0].code, told[0].subjects[0].as_str()),
        (ErrorCode::CredMismatch, "StatefulSet/prodmq")
    );
    assert!(
        told[0].title.starts_with("the pods read the password from Secret own"),
        "{}",
        told[0].title
    );
}
