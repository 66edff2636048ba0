//! The objects that new pods refer to.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::harness::objects::{self, named};
use crate::harness::world::World;

const PLAN: [&str; 2] = ["plan", "prodmq"];

/// The next revision adds these fields to the pod, and these objects to the release.
fn adding(fields: &Value, objects: &[Value]) -> World {
    let parse = |document| serde_yaml::from_str(document).unwrap();
    let mut documents: Vec<Value> = DEPLOYED_MANIFEST.split("---\n").skip(1).map(parse).collect();
    let pod = &mut documents[1]["spec"]["template"]["spec"];
    for (field, value) in fields.as_object().unwrap() {
        match (field.as_str(), &mut pod["containers"]) {
            ("containers", Value::Array(containers)) => containers.push(value[0].clone()),
            _ => pod[field] = value.clone(),
        }
    }

    let manifest: Vec<String> = documents.iter().chain(objects).map(Value::to_string).collect();
    let manifest = format!("---\n{}\n", manifest.join("\n---\n"));
    let world = with_next_manifest(&manifest);
    world.write("cluster/template", &manifest);
    world
}

fn sidecar(field: &str, value: &Value) -> Value {
    json!({"containers": [{"name": "agent", field: [value]}]})
}

fn variable(source: &str, name: &str, key: &str) -> Value {
    sidecar("env", &json!({"name": "TOKEN", "valueFrom": {source: {"name": name, "key": key}}}))
}

fn ldap_variable() -> Value {
    variable("secretKeyRef", "ldap", "token")
}

fn mounted(mut volume: Value) -> Value {
    volume["name"] = "extra".into();
    let mut pod = sidecar("volumeMounts", &json!({"name": "extra", "mountPath": "/extra"}));
    pod["volumes"] = json!([volume]);
    pod
}

fn with_key(kind: &str, name: &str, key: &str) -> Value {
    json!({"kind": kind, "metadata": {"name": name}, "data": {key: "Y2FuYXJ5"}})
}

#[test]
fn check_plan_and_upgrade_name_a_misspelled_secret() {
    let world = adding(&ldap_variable(), &[]);

    let upgrade = world.run(&UPGRADE).assert_exit(78);
    upgrade.assert_unchanged();
    assert_snapshot!(upgrade.output(), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: new pods would fail to start: variable `TOKEN` in container `agent` refers to Secret `ldap`, which does not exist; nothing was changed
    hint: fix the reference in the profile
    hint: kubectl --context test --namespace rabbitmq create secret generic ldap --from-file=token=FILE
          # if the reference is correct
    see: mqctl explain MISSING-OBJECT
    ");
    assert_eq!(world.run(&PLAN).assert_exit(78).stderr, upgrade.stderr);

    world.object("secret.ldap", &with_key("Secret", "ldap", "token"));
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn follows_each_kind_of_reference() {
    let item = json!([{"key": "other", "path": "file"}]);
    let init = json!({"name": "prepare", "envFrom": [{"secretRef": {"name": "gone"}}]});
    let cases = [
        (
            variable("secretKeyRef", "present", "other"),
            "Secret `present`, which has no key `other`",
        ),
        (
            variable("configMapKeyRef", "gone", "key"),
            "`TOKEN` in container `agent` refers to ConfigMap",
        ),
        (variable("configMapKeyRef", "binary", "key"), "ConfigMap `binary`, which has no key"),
        (variable("configMapKeyRef", "prodmq-config", "other"), "has no key `other`"),
        (variable("secretKeyRef", "prodmq-mqctl-credentials", "pasword"), "has no key `pasword`"),
        (
            sidecar("envFrom", &json!({"configMapRef": {"name": "gone"}})),
            "`envFrom` in container `agent`",
        ),
        (
            json!({"initContainers": [init]}),
            "`envFrom` in container `prepare` refers to Secret `gone`",
        ),
        (
            mounted(json!({"secret": {"secretName": "gone"}})),
            "volume `extra` refers to Secret `gone`",
        ),
        (
            mounted(json!({"secret": {"secretName": "present", "items": item}})),
            "has no key `other`",
        ),
        (
            mounted(json!({"projected": {"sources": [{"configMap": {"name": "gone"}}]}})),
            "ConfigMap `gone`",
        ),
        (mounted(json!({"csi": {"nodePublishSecretRef": {"name": "gone"}}})), "Secret `gone`"),
        (
            mounted(json!({"persistentVolumeClaim": {"claimName": "gone"}})),
            "PersistentVolumeClaim `gone`",
        ),
        (json!({"serviceAccountName": "gone"}), "ServiceAccount `gone`"),
        (json!({"priorityClassName": "gone"}), "PriorityClass `gone`"),
        (json!({"runtimeClassName": "gone"}), "RuntimeClass `gone`"),
    ];

    for (fields, expected) in cases {
        let world = adding(&fields, &[]);
        world.object("secret.present", &with_key("Secret", "present", "key"));
        let binary =
            json!({"kind": "ConfigMap", "metadata": {"name": "binary"}, "binaryData": {"key": ""}});
        world.object("configmap.binary", &binary);

        let run = world.run(&PLAN).assert_exit(78);
        assert!(run.stderr.contains(expected) && !run.stderr.contains("Y2FuYXJ5"), "{run}");
    }
}

#[test]
fn accepts_what_kubernetes_would_start() {
    let optional = json!({"name": "gone", "optional": true});
    let certificate = json!({
        "apiVersion": "cert-manager.io/v1", "kind": "Certificate",
        "metadata": {"name": "issued"}, "spec": {"secretName": "ldap"},
    });
    let mut synced = mounted(json!({"csi": {"driver": "secrets-store.csi.k8s.io"}}));
    synced["containers"][0]["env"] = ldap_variable()["containers"][0]["env"].take();

    let cases = [
        (sidecar("envFrom", &json!({"secretRef": optional})), vec![]),
        (mounted(json!({"configMap": optional})), vec![]),
        (json!({"volumes": [{"name": "unused", "secret": {"secretName": "gone"}}]}), vec![]),
        (
            json!({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "x"}}]}),
            vec![],
        ),
        (json!({"imagePullSecrets": [{"name": "gone"}], "serviceAccountName": "default"}), vec![]),
        (variable("secretKeyRef", "prodmq-mqctl-credentials", "rabbitmq-password"), vec![]),
        (ldap_variable(), vec![with_key("Secret", "ldap", "token")]),
        (ldap_variable(), vec![certificate]),
        (synced, vec![]),
    ];
    for (fields, objects) in cases {
        let run = adding(&fields, &objects).run(&PLAN).assert_exit(0);
        assert!(run.stdout.contains("Restarts   3 brokers"), "{run}");
    }
}

#[test]
fn accepts_a_secret_from_a_hook() {
    let world = adding(&ldap_variable(), &[]);
    let mut hook = with_key("Secret", "ldap", "token");
    hook["metadata"]["annotations"] = json!({"helm.sh/hook": "pre-upgrade"});
    let manifest = std::fs::read_to_string(world.path("cluster/template")).unwrap();
    world.object("next", &json!({"manifest": manifest, "hooks": [{"manifest": hook.to_string()}]}));

    world.run(&PLAN).assert_exit(0);
}

#[test]
fn refuses_an_object_that_the_upgrade_removes() {
    let world = adding(&variable("configMapKeyRef", "old", "key"), &[]);
    let old = with_key("ConfigMap", "old", "key");
    world.object("configmap.old", &old);
    world.write("cluster/manifest", &format!("{DEPLOYED_MANIFEST}---\n{old}\n"));

    let run = world.run(&PLAN).assert_exit(78);
    assert!(run.stderr.contains("ConfigMap `old`, but this change removes its key `key`"), "{run}");
}

#[test]
fn a_forbidden_read_warns_and_hides_no_other_object() {
    let mut fields = ldap_variable();
    fields["priorityClassName"] = "high".into();
    let world = adding(&fields, &[]);
    let forbidden = "Error from server (Forbidden): priorityclasses \"high\" is forbidden";
    world.respond("kubectl * get *priorityclass/high*", 1, "", forbidden);
    world.run(&PLAN).assert_exit(78);

    world.object("secret.ldap", &with_key("Secret", "ldap", "token"));
    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(run.stderr.contains("permission to check: PriorityClass/high"), "{run}");
}

#[test]
fn an_unanswered_read_changes_nothing() {
    let world = adding(&ldap_variable(), &[]);
    world.respond("kubectl * get *secret/ldap*", 1, "", "Unable to connect to the server: EOF");
    world.run(&UPGRADE).assert_exit(69).assert_unchanged();
}

#[test]
fn a_change_without_a_restart_goes_ahead() {
    let deployed =
        DEPLOYED_MANIFEST.replace("terminationGracePeriodSeconds: 600", "priorityClassName: gone");
    let world = with_next_manifest(&deployed.replace("maxUnavailable: 1", "maxUnavailable: 0"));
    world.write("cluster/manifest", &deployed);

    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn an_object_that_was_already_missing_only_blocks_while_brokers_are_ready() {
    let deployed =
        DEPLOYED_MANIFEST.replace("terminationGracePeriodSeconds: 600", "priorityClassName: gone");
    let world = with_next_manifest(&deployed.replace("512Mi", "1Gi"));
    world.write("cluster/manifest", &deployed);
    world.run(&PLAN).assert_exit(78);

    for pod in objects::PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::unscheduled()));
    }
    let run = world.run(&PLAN).assert_exit(0);
    assert!(run.stdout.contains("new pods may still fail to start"), "{run}");
}

#[test]
fn needs_permission_to_create_the_rendered_objects() {
    let world = adding(&json!({}), &[named("Role", "peers")]);
    let denied = json!({
        "spec": {"resourceAttributes": {"verb": "create", "resource": "roles"}},
        "status": {"allowed": false},
    });
    world.respond("*create*SelfSubjectAccessReview*", 0, &denied.to_string(), "");

    let run = world.run(&UPGRADE).assert_exit(77);
    run.assert_unchanged();
    assert!(run.stderr.contains("create roles"), "{run}");
}

#[test]
fn restart_refuses_if_an_object_has_disappeared() {
    let world = World::installed();
    let mut set = objects::stateful_set(3, &world.digest());
    set["spec"]["template"]["spec"] = ldap_variable();
    set["spec"]["template"]["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": "data", "mountPath": "/var/lib/rabbitmq"}]);
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    world.object("statefulset.prodmq", &set);

    let run = world.run(&["restart", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("Secret `ldap`, which does not exist"), "{run}");
}

/// The last pod already has the variable, and Kubernetes can't create its container.
fn stuck(next: &Value, message: &str) -> World {
    let world = with_doctor_probes(adding(next, &[]));
    let waiting = json!({"reason": "CreateContainerConfigError", "message": message});
    let status =
        json!({"containerStatuses": [{"name": "rabbitmq", "state": {"waiting": waiting}}]});
    let mut pod = objects::pod("prodmq-2", &status);
    pod["spec"]["containers"][0]["env"] = ldap_variable()["containers"][0]["env"].take();

    world.object("pod.prodmq-2", &pod);
    world.write("cluster/probe.prodmq-2", "");
    world
}

fn first_finding(world: &World) -> Value {
    world.run(&["doctor", "prodmq", "-o", "json"]).json()["findings"][0].take()
}

#[test]
fn doctor_does_not_advise_the_same_upgrade() {
    let world = stuck(&ldap_variable(), "couldn't find key token in Secret rabbitmq/ldap");
    world.object("secret.ldap", &named("Secret", "ldap"));

    let finding = first_finding(&world);
    assert_eq!(finding["code"], "MISSING-OBJECT", "{finding:#}");
    assert_snapshot!(format!("{}\n{}", finding["message"], finding["steps"]), @r#"
    "prodmq-2 cannot start: variable `TOKEN` in container `agent` refers to Secret `ldap`, which has no key `token`"
    [{"command":"kubectl --context test --namespace rabbitmq patch secret ldap --patch '{\"stringData\":{\"token\":\"VALUE\"}}'"}]
    "#);
}

#[test]
fn doctor_advises_the_upgrade_once_the_profile_is_corrected() {
    let world = stuck(&json!({}), "secret \"ldap\" not found");
    assert_eq!(first_finding(&world)["fix"], "mqctl upgrade prodmq");
}

#[test]
fn doctor_creates_a_secret_with_all_of_its_keys() {
    let items = ["ca.crt", "tls.crt", "tls.key"].map(|key| json!({"key": key, "path": key}));
    let volume = mounted(json!({"secret": {"secretName": "ldap", "items": items}}));
    let finding = first_finding(&stuck(&volume, "secret \"ldap\" not found"));

    let files = "--from-file=ca.crt=FILE --from-file=tls.crt=FILE2 --from-file=tls.key=FILE3";
    assert!(finding["steps"][0]["command"].as_str().unwrap().ends_with(files), "{finding:#}");
    assert!(!finding["evidence"].to_string().contains("also: "), "{finding:#}");
}

#[test]
fn a_restart_warns_of_a_forbidden_read_too() {
    let world = World::installed();
    let mut set = objects::stateful_set(3, &world.digest());
    set["spec"]["template"]["spec"]["priorityClassName"] = "high".into();
    world.object("statefulset.prodmq", &set);
    let forbidden = "Error from server (Forbidden): priorityclasses \"high\" is forbidden";
    world.respond("kubectl * get *priorityclass/high*", 1, "", forbidden);

    let run = world.run(&["restart", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("permission to check: PriorityClass/high"), "{run}");
}
