//! Plants canary secrets everywhere a bundle reads, and checks that none reaches the archive.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{BUNDLE, files};
use crate::canaries::{self, character_codes, in_many_forms};
use crate::fixtures::brokers::{doctor_probe, with_doctor_probes};
use crate::fixtures::charts::encode_helm_record;
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::world::{PROFILE, World};

const KEY: &str = "-----BEGIN PRIVATE KEY-----\nCanaryKeyLine0123456789abcdef\nCanary==\n-----END PRIVATE KEY-----";

/// Secrets that also appear unlabeled in the logs. Each comes from a different source.
const KNOWN: [&str; 10] = [
    COOKIE,
    PASSWORD,
    "CanaryOtherSecret1",
    "CanaryHelmValue2",
    "CanaryHelmManifest3",
    "CanaryVariable4",
    "CanaryConfigMap5",
    "CanaryShovel6",
    "CanaryHash7",
    "CanaryInSecretFile8",
];

/// Lines whose secrets appear nowhere else.
fn unknown() -> Vec<String> {
    let lines = [
        "connecting to amqps://app:CanaryUrl@host/vhost",
        "GET https://host/hook?token=CanaryQuery",
        "Authorization: Bearer CanaryBearer",
        "rabbitmqctl add_user app CanaryArgument",
        "default_pass = two CanaryWords",
        "{default_pass,",
        " <<\"CanaryNextLine\">>}",
    ];
    let encoded =
        [base64("app:CanaryBasic"), format!("[{}]", character_codes("password=CanaryCodes"))];
    lines.into_iter().chain(KEY.lines()).map(str::to_owned).chain(encoded).collect()
}

fn all_lines() -> Vec<String> {
    KNOWN.into_iter().flat_map(in_many_forms).chain(unknown()).collect()
}

pub fn hash(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

fn pod() -> Value {
    let mut pod = objects::pod("prodmq-1", &objects::running(false));
    pod["metadata"]["annotations"] = json!({
        "example.com/note": "CanaryAnnotation", "mqctl/note": PASSWORD,
        "kubectl.kubernetes.io/last-applied-configuration": "{\"a\":\"CanaryApplied\"}",
    });
    pod["spec"]["containers"][0]["args"] = json!(["--password", "CanaryFlag"]);
    pod["spec"]["containers"][0]["env"] = json!([
        {"name": "RABBITMQ_DEFAULT_PASS", "value": "CanaryVariable4"},
        {"name": "ANYTHING", "value": "CanaryForeignVariable"},
        {"name": "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "value": "+S 1:1 -setcookie CanaryFlagCookie"},
        {"name": "LDAP", "valueFrom": {"secretKeyRef": {"name": "ldap", "key": "bind"}}},
    ]);
    pod["status"]["containerStatuses"][0]["restartCount"] = 1.into();
    pod["status"]["containerStatuses"][0]["lastState"] =
        json!({"terminated": {"message": all_lines().join("\n")}});
    pod
}

fn helm_record() -> Value {
    let secret = json!({"kind": "Secret", "stringData": {"anything": "CanaryHelmManifest3"}});
    let revision = json!({
        "info": {"status": "deployed", "notes": "CanaryNotes"}, "manifest": format!("---\n{secret}\n"),
        "config": {"auth": {"password": "CanaryHelmValue2"}, "replicaCount": 3},
        "chart": {"templates": [{"data": base64("CanaryTemplate")}]}, "hooks": [{"manifest": "CanaryHook"}],
    });
    let metadata = json!({"name": "sh.helm.release.v1.prodmq.v1", "labels": {"owner": "helm", "version": "1"}});
    json!({"kind": "Secret", "metadata": metadata, "data": {"release": encode_helm_record(&revision.to_string())}})
}

fn plant_in_objects(world: &World) {
    world.object("pod.prodmq-1", &pod());
    world.object("secret.sh.helm.release.v1.prodmq.v1", &helm_record());
    let data = json!({
        "bind": base64("CanaryOtherSecret1"), "tls.key": base64(KEY), "tls.crt": base64(KEY),
        "extra.conf": base64("a = b\nauth_ldap.dn_lookup_bind.password = CanaryInSecretFile8\n"),
    });
    world.object(
        "secret.ldap",
        &json!({"kind": "Secret", "metadata": {"name": "ldap"}, "data": data}),
    );
    let data = json!({
        "rabbitmq.conf": "heartbeat = 60\ndefault_pass = CanaryConfigMap5\nauth_http.vhost_path = https://auth/v?key=CanaryKey\n", "notes": all_lines().join("\n"),
        "definitions.json": json!({"users": [{"password": "CanaryEmbeddedJson"}]}).to_string(),
    });
    world.object(
        "configmap.prodmq",
        &json!({"kind": "ConfigMap", "metadata": {"name": "prodmq"}, "data": data}),
    );
    let (about, message) = (json!({"name": "prodmq-1"}), all_lines().join("\n"));
    world.object(
        "event.a",
        &json!({"kind": "Event", "type": "Warning", "involvedObject": about, "message": message}),
    );
}

fn plant_in_brokers(world: &World) {
    let stamp = "[pod/prodmq-1/rabbitmq] 2026-03-02 08:00:01.2+00:00 [error] <0.1.0>";
    let mut lines = all_lines();
    lines.push(format!("[{}]", character_codes(PASSWORD).replace(',', &format!(",\n{stamp}  "))));
    let log: String = lines.iter().flat_map(|line| [stamp, " ", line, "\n"]).collect();
    world.write("cluster/log.prodmq-1", &log.repeat(4));
    world.write("cluster/previous.prodmq-1", &log);
    let answer = doctor_probe("prodmq-0", true)
        .replace("\"cookie\":null", &format!("\"cookie\":\"{}\"", hash(COOKIE)));
    world.write("cluster/probe.prodmq-0", &answer.replace("[]", &json!([COOKIE]).to_string()));
    world.respond("kubectl * exec --stdin prodmq-2 *", 1, "", &all_lines().join("\n"));
    let shovel = json!({"name": "move", "value": {"src-uri": ["amqp://app:CanaryShovel6@old"], "src-queue": "orders"}});
    let users = json!([{"name": "app", "password_hash": "CanaryHash7"}]);
    let description = "ask ops, or take CanaryDescription";
    let vhosts = json!([{"name": "shop", "description": description, "metadata": {"description": description}}]);
    world.object(
        "definitions.json",
        &json!({"users": users, "vhosts": vhosts, "parameters": [shovel]}),
    );
}

#[test]
fn the_search_finds_each_form_of_a_canary() {
    for line in in_many_forms(COOKIE).into_iter().chain([helm_record().to_string()]) {
        assert!(canaries::find(&line).is_some(), "{line}");
    }
}

#[test]
fn contains_no_canary() {
    let world = with_doctor_probes(World::installed());
    plant_in_objects(&world);
    plant_in_brokers(&world);
    let profile = format!(
        "{PROFILE}# CanaryComment\ncredentials: {{password: {{command: [echo, CanaryCommand]}}}}\n\
         values: {{podLabels: {{note: {COOKIE}}}}}\n"
    );
    world.profile("prodmq", &profile);
    let run = world.run(&BUNDLE).assert_exit(0);
    assert_eq!(canaries::find(&run.output()), None);
    let files = files(&world);
    canaries::assert_none(&files);
    for secret in [COOKIE, PASSWORD] {
        assert!(
            files.values().all(|text| !text.contains(&hash(secret)[..12])),
            "a hash confirms a guess"
        );
    }
    for (file, kept) in [
        ("logs.txt", "<0.1.0> saw ${MASKED_"),
        ("previous-logs.txt", "rabbitmqctl add_user"),
        ("events.json", "connecting to amqps://app:${MASKED_"),
        ("objects.json", "heartbeat = 60"),
        ("used-secrets.json", "extra.conf"),
        ("helm-records.json", "\"replicaCount\": 3"),
        ("definitions.json", "\"src-queue\": \"orders\""),
        ("profile.yaml", "echo"),
    ] {
        assert!(files[file].contains(kept), "{file}: {}", files[file]);
    }
}
