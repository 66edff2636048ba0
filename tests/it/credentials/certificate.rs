//! The profile's `tls` section: Secret validation, generated certificates and TLS between brokers.

use std::os::unix::fs::PermissionsExt as _;

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::credentials::{certificate_secret, store_certificate};
use crate::fixtures::releases::wanting_more_memory;
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const INSTALL: [&str; 6] = ["install", "prodmq", "--yes", "-vv", "--timeout", "2s"];
const RENEW: [&str; 6] = ["credentials", "rotate", "prodmq", "--certificate", "--yes", "-vv"];
const VALID: &str = "root -1 90 subjectAltName=DNS:prodmq.rabbitmq.svc";
const BETWEEN: &str = "secret: mq-tls, betweenNodes: true";

fn with_tls(world: World, tls: &str) -> World {
    world.profile("prodmq", &format!("{PROFILE}tls: {{{tls}}}\n"));
    world
}

#[test]
fn doctor_names_expiry_name_and_chain() {
    let world = with_tls(with_doctor_probes(World::installed()), "secret: mq-tls");
    let mut lines = Vec::new();
    for (arguments, exit) in [
        (VALID, 0),
        ("root -4 3 subjectAltName=DNS:*.rabbitmq.svc.cluster.local", 0),
        ("own -1 90 subjectAltName=DNS:prodmq.rabbitmq.svc", 0),
        ("root -80 10 subjectAltName=DNS:prodmq.rabbitmq.svc", 0),
        ("root -80 -1 subjectAltName=DNS:prodmq.rabbitmq.svc", 4),
        ("root -1 90 subjectAltName=DNS:*.svc", 0),
        ("middle -1 90 subjectAltName=DNS:prodmq.rabbitmq.svc", 0),
    ] {
        store_certificate(&world, "mq-tls", arguments);
        let page = world.run(&["doctor", "prodmq", "-o", "json"]).assert_exit(exit).json();
        let findings =
            page["findings"].as_array().unwrap().iter().filter(|one| one["code"] == "CERTIFICATE");
        lines.extend(findings.map(|one| format!("{arguments}: {}", one["message"])));
    }
    assert_snapshot!(lines.join("\n"), @r#"
    root -80 10 subjectAltName=DNS:prodmq.rabbitmq.svc: "the certificate in Secret `mq-tls` expires soon"
    root -80 -1 subjectAltName=DNS:prodmq.rabbitmq.svc: "the certificate in Secret `mq-tls` has expired"
    root -1 90 subjectAltName=DNS:*.svc: "the certificate in Secret `mq-tls` does not match the name prodmq.rabbitmq.svc"
    middle -1 90 subjectAltName=DNS:prodmq.rabbitmq.svc: "the certificate in Secret `mq-tls` has no chain"
    "#);
}

#[test]
fn doctor_tells_a_missing_secret_from_a_forbidden_one() {
    let world = with_tls(with_doctor_probes(World::installed()), "secret: mq-tls");
    let mut set = objects::stateful_set(3, "d");
    set["spec"]["template"]["spec"]["volumes"] =
        json!([{"name": "tls", "secret": {"secretName": "mq-tls"}}]);
    world.object("statefulset.prodmq", &set);
    assert!(world.run(&DOCTOR).assert_exit(4).stdout.contains("`mq-tls` does not exist"));
    let forbidden = "Error from server (Forbidden): secrets \"mq-tls\" is forbidden";
    world.respond("kubectl * get * secret/mq-tls*", 1, &set.to_string(), forbidden);
    let run = world.run(&DOCTOR);
    assert!(!run.stdout.contains("CERTIFICATE") && run.output().contains("forbidden"), "{run}");
}

#[test]
fn refuses_certificates_that_brokers_would_refuse() {
    let world = with_tls(World::with_secrets(), BETWEEN);
    let changed = |key: &str, text: &str| {
        let mut secret = certificate_secret("mq-tls", VALID);
        secret["data"][key] = objects::base64(text).into();
        secret
    };
    for (secret, words) in [
        (changed("tls.crt", "-----BEGIN CERTIFICATE-----\nMIIB\n-----END"), "has no certificate"),
        (changed("tls.key", ""), "has no `tls.key`"),
        (changed("ca.crt", ""), "the root certificate"),
        (certificate_secret("mq-tls", &VALID.replace("root", "middle")), "a chain"),
        (
            certificate_secret("mq-tls", &VALID.replace("prodmq", "other")),
            "the name prodmq.rabbitmq.svc",
        ),
        (
            certificate_secret("mq-tls", &format!("{VALID} extendedKeyUsage=serverAuth")),
            "`client auth`",
        ),
        (certificate_secret("mq-tls", &VALID.replace("-1 90", "-9 -1")), "expired"),
    ] {
        world.object("secret.mq-tls", &secret);
        let run = world.run(&INSTALL).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains(words), "{words}: {run}");
    }
}

#[test]
fn install_needs_a_login_with_the_certificate_of_the_secret() {
    for (answer, exit, words) in [
        (r#"{"accepted":"FINGERPRINT"}"#, 0, "Logged in as user over TLS"),
        (r#"{"accepted":"00"}"#, 1, "is not presenting the certificate"),
        (r#"{"failed":"econnrefused"}"#, 1, "`prodmq-0`: econnrefused"),
        (r#"{"untested":"proxy_protocol"}"#, 0, "Skipped the TLS login test"),
    ] {
        let world = with_tls(World::with_secrets(), "secret: mq-tls");
        store_certificate(&world, "mq-tls", VALID);
        let page = world.run(&["credentials", "show", "prodmq", "-o", "json"]).json();
        let fingerprint =
            page["tls"]["certificate"]["fingerprint"].as_str().unwrap().replace("sha256:", "");
        world.respond(
            "*tls:log_in",
            0,
            &format!("mqctl {}\n", answer.replace("FINGERPRINT", &fingerprint)),
            "",
        );
        let run = world.run(&INSTALL).assert_exit(exit);
        assert!(run.stderr.contains(words) && !run.to_string().contains("CANARY"), "{run}");
        assert_eq!(
            run.stdout.contains("amqps://user@prodmq.rabbitmq.svc:5671"),
            exit == 0,
            "{run}"
        );
    }
}

#[test]
fn unchanged_release_still_needs_the_login_over_tls() {
    for (answer, exit) in
        [(r#"{"untested":"proxy_protocol"}"#, 0), (r#"{"failed":"econnrefused"}"#, 1)]
    {
        let world = with_tls(World::installed(), "secret: mq-tls");
        store_certificate(&world, "mq-tls", VALID);
        world.object("statefulset.prodmq", &objects::stateful_set(3, &world.digest()));
        world.respond("*tls:log_in", 0, &format!("mqctl {answer}\n"), "");
        let run = world.run(&INSTALL).assert_exit(exit);
        assert!(!run.changing_verbs().contains(&"upgrade"), "{run}");
        assert_eq!(run.stdout.contains("nothing to change"), exit == 0, "{run}");
    }
}

#[test]
fn renewal_keeps_the_authority_and_prints_no_key() {
    let world = with_tls(World::installed(), "generate: true");
    store_certificate(&world, "prodmq-mqctl-tls", VALID);
    let refused = world.run(&RENEW).assert_exit(78);
    refused.assert_unchanged();
    assert!(
        refused.stderr.contains("create --filename profiles/prodmq.ca.secrets.yaml"),
        "{refused}"
    );

    store_certificate(&world, "prodmq-mqctl-ca", VALID);
    world.respond("helm template *CANARY*", 0, "tls.key: CANARY", "");
    let run = world.run(&RENEW).assert_exit(0);
    assert!(
        matches!(run.plan_changes()[..], [call] if call.verb() == "apply" && call.stdin == "tls.key: CANARY"),
        "{run}"
    );
    assert!(!run.output().contains("CANARY"), "{run}");
    assert!(
        world
            .files_below("home")
            .values()
            .all(|bytes| !String::from_utf8_lossy(bytes).contains("CANARY"))
    );
}

#[test]
fn leaves_no_copy_of_the_authority_in_the_workspace_of_a_pipeline() {
    let world = with_tls(World::installed(), "generate: true");
    store_certificate(&world, "prodmq-mqctl-ca", VALID);
    world.respond("helm template *CANARY*", 0, "tls.key: CANARY", "");
    world.run_with(("CI", "true"), &RENEW).assert_exit(0);
    assert!(!world.path("work/profiles/prodmq.ca.secrets.yaml").exists());
}

#[test]
fn lost_authority_comes_back_from_its_copy() {
    let world = with_tls(World::installed(), "generate: true");
    store_certificate(&world, "prodmq-mqctl-ca", VALID);
    world.respond("helm template *CANARY*", 0, "tls.key: CANARY", "");
    world.run(&RENEW).assert_exit(0);
    let copy = std::fs::metadata(world.path("work/profiles/prodmq.ca.secrets.yaml")).unwrap();
    assert_eq!(copy.permissions().mode() & 0o777, 0o600);

    world.remove("cluster/secret.prodmq-mqctl-ca");
    let run = world.run(&INSTALL);
    let mut created = run.plan_changes().into_iter().filter(|call| call.verb() == "create");
    assert!(
        created.any(|call| call.stdin.contains("prodmq-mqctl-ca") && call.stdin.contains("CANARY")),
        "{run}"
    );
    assert!(!run.output().contains("CANARY"), "{run}");
}

#[test]
fn upgrade_renews_a_certificate_that_expires_or_lacks_a_name() {
    let world = with_tls(wanting_more_memory(), "generate: true, names: [192.0.2.1]");
    store_certificate(&world, "prodmq-mqctl-ca", VALID);
    let names = "subjectAltName=DNS:prodmq,DNS:prodmq.rabbitmq,DNS:prodmq.rabbitmq.svc,DNS:localhost,\
        DNS:prodmq.rabbitmq.svc.cluster.local,DNS:*.prodmq-headless.rabbitmq.svc.cluster.local";
    for (days, address, is_renewed) in
        [(31, "192.0.2.1", false), (29, "192.0.2.1", true), (31, "192.0.2.2", true)]
    {
        store_certificate(
            &world,
            "prodmq-mqctl-tls",
            &format!("root -700 {days} {names},IP:{address}"),
        );
        let run = world.run(&["plan", "prodmq"]).assert_exit(0);
        assert_eq!(run.stdout.contains("new certificate"), is_renewed, "{run}");
    }
}

#[test]
fn tls_between_brokers_needs_a_full_shutdown() {
    let world = with_tls(wanting_more_memory(), BETWEEN);
    store_certificate(&world, "mq-tls", VALID);
    assert_snapshot!(world.run(&["plan", "prodmq"]).assert_exit(0).stdout, @r"
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Test the change           on a trial broker
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0             last, so that it has the newest metadata
      -  Delete the StatefulSet    Helm recreates it; volumes and Services are kept
      ~  Upgrade the Helm release  2 objects changed
           ~ ConfigMap/prodmq-config
               data.90-configuration.conf: - heartbeat = 60
               data.90-configuration.conf: - auth_ldap.dn_lookup_bind.password = (masked)
               data.90-configuration.conf: + heartbeat = 30
               data.90-configuration.conf: + auth_ldap.dn_lookup_bind.password = (masked)
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].resources.limits.memory: 512Mi -> 1Gi

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Messages   No queue holds transient messages right now
      Rollback   None, because all brokers restart together

    warning: changing TLS between brokers restarts all of them together, so clients can't connect in the meantime
    ");

    let upgrade = ["upgrade", "prodmq", "--yes"];
    world.run_killed("kill/after", "kubectl * scale * --replicas 1", &upgrade);
    world.answer("*tls:log_in", &json!({"untested": "proxy_protocol"}));
    let resumed = world.run(&upgrade).assert_exit(0);
    assert!(
        resumed.stderr.contains("Stopped prodmq-0")
            && !resumed.to_string().contains("--replicas 3"),
        "{resumed}"
    );
}

#[test]
fn expose_follows_closed_plain_listeners() {
    let world = with_tls(World::installed(), "generate: true, plainListeners: false");
    assert!(
        world
            .run(&["expose", "prodmq", "--type", "NodePort", "--dry-run"])
            .assert_exit(0)
            .stdout
            .contains("amqps")
    );
    let run = world.run(&["expose", "prodmq", "--port", "web-mqtt"]).assert_exit(78);
    assert!(run.stderr.contains("expose `web-mqtt-tls` instead"), "{run}");
}

#[test]
fn rejects_mistakes_in_the_section() {
    let world = with_tls(World::new(), "secret: a, generate: true, names: [A_B], betweenNodes: 1");
    assert_snapshot!(world.run(&["plan", "--offline", "prodmq"]).assert_exit(65).stderr, @"
    error: profiles/prodmq.yaml has 3 errors
      3:18  `tls.generate`       conflicts with `tls.secret`; keep only one of them
      3:42  `tls.names.0`        expected a lowercase hostname such as mq.example.com, or an IP address
      3:62  `tls.betweenNodes`   expected true or false, found `1`
    hint: mqctl export schema
          # a JSON Schema for your editor
    ");
}

#[test]
fn warns_about_a_lost_authority_before_the_renewal_is_due() {
    let world = with_tls(World::installed(), "generate: true");
    let names = "DNS:prodmq,DNS:prodmq.rabbitmq,DNS:prodmq.rabbitmq.svc,DNS:prodmq.rabbitmq.svc.cluster.local,\
        DNS:*.prodmq-headless.rabbitmq.svc.cluster.local,DNS:localhost";
    store_certificate(&world, "prodmq-mqctl-tls", &format!("root -1 700 subjectAltName={names}"));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.output().contains("`prodmq-mqctl-ca` does not exist"), "{run}");
}

#[test]
fn prints_the_ca_certificate_but_never_a_key() {
    let world = with_tls(World::installed(), "secret: mq-tls");
    let show = || world.run(&["credentials", "show", "prodmq", "--ca"]);
    store_certificate(&world, "mq-tls", VALID);
    let pem = show().assert_exit(0).stdout;
    assert!(pem.starts_with("-----BEGIN CERTIFICATE-----\n"), "{pem}");
    assert!(pem.ends_with("-----END CERTIFICATE-----\n"), "{pem}");

    let mut secret = certificate_secret("mq-tls", VALID);
    secret["data"]["ca.crt"] = secret["data"]["tls.key"].clone();
    world.object("secret.mq-tls", &secret);
    assert_eq!(show().assert_exit(78).stdout, "");
}
