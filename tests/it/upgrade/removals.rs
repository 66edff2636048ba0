//! Removing a plugin, a listener or TLS.

use serde_json::json;

use super::refused;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::harness::objects::PODS;
use crate::harness::world::World;

const QUESTION: &str = "*traffic:sample";
const OFFER: &str = "---
kind: ConfigMap
metadata: {name: files}
data:
  enabled_plugins: '[rabbitmq_top,rabbitmq_web_mqtt,rabbitmq_random_exchange].'
  rabbitmq.conf: |
    listeners.ssl.default = 5671
    listeners.ssl.unused = 5771
    heartbeat = 60
---
kind: Service
metadata: {name: prodmq}
spec: {ports: [{port: 80, targetPort: 5672}]}
";

/// The next revision replaces this text. Each client uses the feature that its user is named after.
fn replacing(old: &str, new: &str) -> World {
    assert!(OFFER.contains(old), "{old}");
    let world = with_next_manifest(&format!("{DEPLOYED_MANIFEST}{}", OFFER.replace(old, new)));
    world.write("cluster/manifest", &format!("{DEPLOYED_MANIFEST}{OFFER}"));

    let clients = ["plain", "tls", "mqtt", "dice"].map(|user| {
        let client = json!({"address": "10.0.0.1", "user": user});
        json!({"client": client, "open": [user], "ended": [], "refused": 0, "about": {}})
    });
    let features = json!({
        "enabled": ["rabbitmq_top", "rabbitmq_web_mqtt", "rabbitmq_random_exchange"],
        "dependencies": {"rabbitmq_web_mqtt": ["rabbitmq_mqtt"]},
        "uses": [
            {"port": 5672, "holders": ["plain"]},
            {"port": 5671, "holders": ["tls"]},
            {"port": 5771, "holders": ["closed"]},
            {"port": 1883, "plugins": ["rabbitmq_mqtt"], "holders": ["mqtt"]},
            {"plugins": ["rabbitmq_random_exchange"], "objects": [["exchange", ["/", "jobs"]]], "holders": ["dice"]},
        ],
    });
    let sample = json!({"connections": {"clients": clients}, "features": features});
    world.object("traffic.prodmq-0", &sample);
    world
}

#[test]
fn removing_what_is_in_use_needs_the_release_name() {
    for (old, new, cause, victim) in [
        (",rabbitmq_random_exchange", "", "plugin `rabbitmq_random_exchange`", "exchange `jobs`"),
        (",rabbitmq_web_mqtt", "", "plugin `rabbitmq_mqtt`", "user `mqtt`"),
        ("ssl.default", "tcp.default", "the TLS listener on port 5671", "user `tls`"),
        (
            "heartbeat = 60",
            "listeners.tcp = none",
            "the non-TLS listener on port 5672",
            "user `plain`",
        ),
        ("port: 80", "port: 81", "Service port 80", "user `plain`"),
    ] {
        let world = replacing(old, new);
        let text = refused(&world.run(&UPGRADE), 64);
        assert!(text.contains(&format!("Removing {cause} will break:")), "{text}");
        assert!(text.contains(victim) && text.contains("--confirm prodmq"), "{text}");

        world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    }
}

#[test]
fn removing_what_nobody_needs_is_an_ordinary_change() {
    for (old, new) in [
        ("rabbitmq_top,", ""),
        ("rabbitmq_web_mqtt", "rabbitmq_mqtt"),
        ("listeners.ssl.unused = 5771", ""),
        ("ssl.default = 5671", "ssl.1 = 0.0.0.0:5671"),
    ] {
        replacing(old, new).run(&UPGRADE).assert_exit(0);
    }
}

#[test]
fn asks_the_brokers_only_about_removals() {
    let run = replacing("= 60", "= 30").run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.calls.iter().all(|call| !call.fits(QUESTION)), "{run}");
}

#[test]
fn unknown_use_needs_the_release_name_except_in_an_outage() {
    let world = replacing("rabbitmq_top,", "");
    world.refuse(QUESTION, "too busy");
    assert!(refused(&world.run(&UPGRADE), 64).contains("didn't report what uses plugin"));

    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(run.stderr.contains("could not check what uses plugin `rabbitmq_top`"), "{run}");
}

#[test]
fn the_plan_announces_the_end_of_a_kind_of_login() {
    for (setting, ended) in [
        ("auth_backends.1 = ldap", Some("the `internal` backend")),
        ("auth_mechanisms.1 = PLAIN", Some("the `AMQPLAIN` mechanism")),
        ("auth_backends.1 = rabbit_auth_backend_internal\n    auth_backends.2 = ldap", None),
        ("auth_backends.1 = cache", None),
    ] {
        let run = replacing("heartbeat = 60", setting).run(&["plan", "prodmq"]).assert_exit(0);
        let announced = run.stdout.lines().find_map(|line| line.split_once("able to log in with "));
        assert_eq!(announced.map(|(_, login)| login), ended, "{run}");
    }
}

/// Switches to LDAP. These brokers refuse the profile's user once the rollout has begun.
fn locking_out(pods: &[&str]) -> World {
    let world = super::pacing::good_change();
    let next = DEPLOYED_MANIFEST
        .replace("512Mi", "1Gi")
        .replace("heartbeat = 60", "auth_backends.1 = ldap");
    world.object("next", &json!({"manifest": next}));

    let refusal = json!({"restriction": "backends", "reason": "no backend accepts it"});
    for pod in pods {
        let level = json!({"login": {"reached": "nothing", "refusal": refusal}});
        world.object(&format!("service-level.{pod}"), &level);
        world.write(&format!("with-change.{pod}"), &level.to_string());
    }
    world
}

#[test]
fn a_lost_login_needs_the_release_name() {
    let run = locking_out(&["prodmq-2"]).run(&UPGRADE).assert_exit(78);
    assert!(run.stderr.contains("`prodmq-2` restarted, but now turns clients away"), "{run}");
    assert!(run.stderr.contains("the same command with --confirm prodmq"), "{run}");

    locking_out(&["prodmq-2"]).run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
}

#[test]
fn a_login_that_untouched_brokers_refuse_too_is_not_blamed_on_the_change() {
    let run = locking_out(&PODS).run(&UPGRADE);
    assert!(run.calls.iter().any(|call| call.fits("*service:measure")), "{run}");
    assert!(!run.stderr.contains("`prodmq-2` restarted, but"), "{run}");
}
