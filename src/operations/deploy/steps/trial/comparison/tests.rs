use std::path::Path;

use serde_json::{Value, json};

use super::differences::{between, require_compatible};
use crate::operations::deploy::omission::Omission;
use crate::rabbitmq::effective::EffectiveSetup;

/// The settings are those that differ between real brokers of the two charts, with TLS and metrics.
fn bitnami() -> Value {
    json!({
        "service": {
            "version": "4.0.5",
            "peers": 2,
            "memory": {"bytes": 200 << 20, "limit": 900 << 20},
            "disk": {"bytes": 800 << 20, "limit": 50 << 20},
            "listeners": [{"port": 5671, "protocol": "amqp/ssl"}],
        },
        "erlang": 26,
        "supportedFlags": ["khepri_db", "stream_queue"],
        "enabledFlags": ["stream_queue"],
        "plugins": {"rabbitmq_management": "unknown", "rabbitmq_peer_discovery_k8s": "unknown"},
        "hasGuest": false,
        "settings": {
            "rabbit": {
                "cluster_formation.peer_discovery_backend": {"plain": "rabbit_peer_discovery_k8s"},
                "cluster_name": {"digest": "a"},
                "cluster_partition_handling": {"plain": "autoheal"},
                "default_pass": {"digest": "b"},
                "loopback_users.guest": {"plain": "false"},
                "tcp_listen_options.keepalive": {"plain": "false"},
                "tcp_listeners": {"digest": "c"},
            },
            "rabbitmq_management": {},
        },
    })
}

fn builtin() -> Value {
    let mut setup = bitnami();
    setup["service"]["memory"] = json!({"bytes": 90 << 20, "limit": 500 << 20});
    setup["service"]["disk"] = json!({"bytes": 90_u64 << 30, "limit": 128 << 20});
    setup["plugins"] = json!({"rabbitmq_management": "unknown", "rabbitmq_prometheus": "unknown"});
    setup["settings"] = json!({
        "rabbit": {
            "cluster_partition_handling": {"plain": "pause_minority"},
            "default_pass": {"digest": "d"},
            "log.console.enabled": {"plain": "true"},
            "loopback_users.guest": {"plain": "true"},
            "quorum_wal_max_size_bytes": {"plain": "67108864"},
            "ssl_options.verify": {"plain": "verify_none"},
            "tcp_listen_options.exit_on_close": {"plain": "false"},
            "total_memory_available_override_value": {"plain": "858993459"},
        },
        "rabbitmq_management": {
            "ssl_config.certfile": {"digest": "e"},
            "tcp_config.port": {"plain": "15672"},
        },
    });
    setup
}

fn parse(setup: Value) -> EffectiveSetup {
    serde_json::from_value(setup).unwrap()
}

fn edited(mut setup: Value, path: &str, value: Value) -> EffectiveSetup {
    *path.split('/').fold(&mut setup, |parent, key| &mut parent[key]) = value;
    parse(setup)
}

fn breaking(old: &EffectiveSetup, new: &EffectiveSetup) -> String {
    let omissions = between(old, new).into_iter().filter(Omission::needs_review);
    omissions.map(|it| it.text).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_default_installation_only_has_harmless_differences() {
    let old = edited(bitnami(), "plugins/rabbitmq_auth_backend_ldap", json!("unused"));
    let new = parse(builtin());

    require_compatible(&old, &new, Path::new("mq.yaml")).unwrap();
    assert_eq!(breaking(&old, &new), "");
    assert_eq!(
        between(&old, &new).into_iter().map(|it| it.text).collect::<Vec<_>>(),
        [
            "plugin `rabbitmq_auth_backend_ldap` is disabled; nothing uses it",
            "`vm_memory_high_watermark` changes from 900Mi to 500Mi",
            "`disk_free_limit` changes from 50Mi to 128Mi",
            "`rabbit.cluster_partition_handling` changes from autoheal to pause_minority",
        ]
    );
}

#[test]
fn losing_what_the_running_brokers_rely_on_is_breaking() {
    let metrics = json!([{"port": 9419, "protocol": "http/prometheus"}]);
    for (path, value, ending) in [
        ("erlang", json!(27), "written by Erlang 27"),
        ("plugins/rabbitmq_mqtt", json!("unknown"), "`rabbitmq_mqtt` is disabled"),
        ("service/listeners", metrics, "port 9419 is closed"),
        ("service/memory/bytes", json!(600 << 20), "block publishers at the current usage"),
        ("service/disk/bytes", json!(100 << 20), "block publishers at the current usage"),
        ("service/disk/bytes", Value::Null, "the new `disk_free_limit` would block publishers"),
        ("hasGuest", json!(true), "loopback_users.guest` changes from false to true"),
        ("settings/rabbit/ssl_options.verify", json!({"plain": "verify_peer"}), "to verify_none"),
        ("settings/rabbit/default_users.app", json!({"digest": "x"}), "is no longer set"),
        (
            "settings/rabbitmq_management/ssl_config.certfile",
            json!({"digest": "x"}),
            "certfile` gets a different value",
        ),
    ] {
        let found = breaking(&edited(bitnami(), path, value), &parse(builtin()));
        assert!(found.ends_with(ending) && found.lines().count() == 1, "{path}: {found}");
    }
}

#[test]
fn new_behavior_that_clients_would_notice_is_breaking() {
    let refusing = json!([{"port": 5671, "protocol": "amqp/ssl", "refusal": {"reason": "no"}}]);
    for (path, value, ending) in [
        ("service/listeners", refusing, "turns clients away: no"),
        ("service/listeners", json!([{"port": 5671, "protocol": "amqp"}]), "is closed"),
        ("settings/rabbit/default_queue_type", json!({"plain": "quorum"}), "classic to quorum"),
        ("settings/rabbit/cluster_name", json!({"digest": "x"}), "gets a different value"),
    ] {
        let found = breaking(&parse(bitnami()), &edited(builtin(), path, value));
        assert!(found.ends_with(ending) && found.lines().count() == 1, "{path}: {found}");
    }
}

#[test]
fn refuses_brokers_that_cannot_take_over_the_data() {
    for (path, value, reason) in [
        ("service/version", json!("4.0.4"), "the brokers are running 4.0.4"),
        ("enabledFlags", json!(["custom"]), "feature flag `custom`"),
        ("plugins/rabbitmq_delayed_message_exchange", json!("objects"), "would lack plugin"),
    ] {
        let old = edited(bitnami(), path, value);
        let failure =
            require_compatible(&old, &parse(builtin()), Path::new("mq.yaml")).unwrap_err();
        assert!(failure.unchanged && failure.message.contains(reason), "{failure}");
    }
}
