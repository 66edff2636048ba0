//! All brokers are running, but clients aren't being served.

use serde_json::json;

use super::{BITNAMI, Fault, ON_3_10, ON_KHEPRI, ON_MNESIA, ONE_BROKER};
use crate::drill::release::Release;
use crate::harness::outage::eval;

const LOOPBACK: &str = "\nlisteners.tcp.local = 127.0.0.1:5672\n";

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            says: &["Ended maintenance mode on mq-0"],
            is_core: true,
            ..Fault::new("a broker is left in maintenance mode", ONE_BROKER, drain, "MAINTENANCE")
        },
        Fault {
            evidence: &["mq-1: not listening on configured port 5672"],
            ..Fault::new("the listeners are suspended, 3.10", ON_3_10, suspend, "LISTENER")
        },
        Fault {
            evidence: &["no ready pod matches its selector"],
            ..Fault::new("the Service selects no pod", ONE_BROKER, wrong_selector, "NO-ENDPOINTS")
        },
        Fault {
            evidence: &["it has no selector"],
            ..Fault::new("the Service has no selector", ONE_BROKER, no_selector, "NO-ENDPOINTS")
        },
        Fault {
            repair: Some(|release| {
                edit_configuration(release, |lines| lines.replace(LOOPBACK, ""));
            }),
            ..Fault::new("the broker listens on localhost", ONE_BROKER, loopback, "LOOPBACK")
        },
        Fault::new("a virtual host allows no connection", ONE_BROKER, close_vhost, "VHOST-CLOSED"),
        Fault {
            evidence: &["its port 5672 targets 5999"],
            ..Fault::new(
                "the Service leads to a closed port",
                ONE_BROKER,
                wrong_port,
                "NO-ENDPOINTS",
            )
        },
        Fault {
            evidence: &["the data belongs to the node name `rabbit@mq-0.mq-headless.old"],
            ..Fault::new(
                "a volume has the data of another name",
                ONE_BROKER,
                other_data,
                "OTHER-DATA",
            )
        },
        Fault {
            evidence: &["is not running on mq-1"],
            ..Fault::new(
                "the stream coordinator loses a member",
                ON_MNESIA,
                coordinator_without_data,
                "STREAM-COORDINATOR",
            )
        },
        Fault::new("RabbitMQ is stopped by hand, Khepri", ON_KHEPRI, stop_app, "APP-STOPPED"),
        Fault {
            says: &["Reloaded Mnesia on mq-2"],
            ..Fault::new(
                "Mnesia lacks a queue on one broker",
                ON_MNESIA,
                lose_row,
                "METADATA-STORE",
            )
        },
        Fault::new("a frozen broker turns unready", BITNAMI, freeze_until_unready, "FROZEN"),
        Fault::new("a broker freezes, bitnami", BITNAMI, freeze, "FROZEN"),
        Fault {
            evidence: &["majority", "minority"],
            repair: Some(heal),
            ..Fault::new("one broker is cut off", ON_MNESIA, cut_off, "PARTITION")
        },
        Fault {
            evidence: &["majority", "minority"],
            repair: Some(heal),
            ..Fault::new("one broker is cut off, Khepri", ON_KHEPRI, cut_off, "PARTITION")
        },
    ]
}

fn drain(release: &mut Release) {
    release.world.namespace.shell("mq-0", "rabbitmq-upgrade drain");
}

fn stop_app(release: &mut Release) {
    release.world.namespace.shell("mq-1", "rabbitmqctl stop_app");
}

fn suspend(release: &mut Release) {
    release.world.namespace.shell("mq-1", "rabbitmqctl suspend_listeners");
}

fn wrong_selector(release: &mut Release) {
    let patch = json!({"spec": {"selector": {"app.kubernetes.io/instance": "other"}}});
    release.world.namespace.patch("service/mq", &patch);
}

fn no_selector(release: &mut Release) {
    release.world.namespace.patch("service/mq", &json!({"spec": {"selector": null}}));
}

/// mqctl rejects this listener in a profile, so someone edited the ConfigMap by hand.
fn loopback(release: &mut Release) {
    edit_configuration(release, |lines| format!("{lines}{LOOPBACK}"));
    release.world.namespace.kubectl(&["delete", "pod", "mq-0"]);
}

/// Changes the field the way Helm does, so that the next upgrade doesn't hit a conflict.
fn edit_configuration(release: &Release, edit: fn(&str) -> String) {
    const FILE: &str = "20-cluster.conf";
    let namespace = &release.world.namespace;
    let config_map = namespace.object("configmap", "mq-config");

    let lines = edit(config_map["data"][FILE].as_str().expect("the configuration"));
    let patch = json!({"data": {FILE: lines}}).to_string();
    namespace.kubectl(&["patch", "configmap/mq-config", "--field-manager=helm", "--patch", &patch]);
}

fn close_vhost(release: &mut Release) {
    let limit = r#"rabbitmqctl set_vhost_limits '{"max-connections": 0}'"#;
    release.world.namespace.shell("mq-0", limit);
}

fn wrong_port(release: &mut Release) {
    let patch = json!({"spec": {"ports": [{"port": 5672, "targetPort": 5999}]}}).to_string();
    release.world.namespace.kubectl(&["patch", "service", "mq", "--patch", &patch]);
}

/// A volume that is restored into another namespace looks like this.
fn other_data(release: &mut Release) {
    let copy = "cd /var/lib/rabbitmq/mnesia && \
                cp -a rabbit@mq-0.mq-headless rabbit@mq-0.mq-headless.old.svc.cluster.local";
    release.world.namespace.shell("mq-0", copy);
}

fn coordinator_without_data(release: &mut Release) {
    let delete = "ra:force_delete_server(coordination, {rabbit_stream_coordinator, node()}).";
    eval(&release.world, "mq-1", delete);
}

/// A container's PID 1 ignores this signal when it's sent from inside, so send it from the node.
fn freeze(release: &mut Release) {
    crate::harness::nodes::signal_broker(&release.world, "mq-2", "STOP");
}

fn freeze_until_unready(release: &mut Release) {
    freeze(release);
    let wait = ["wait", "pod/mq-2", "--for", "condition=Ready=false", "--timeout", "5m"];
    release.world.namespace.kubectl(&wait);
}

/// This isn't one of the ledger's queues, because the broker confirms messages it can't route.
fn lose_row(release: &mut Release) {
    let name = r#"{resource, <<"/">>, queue, <<"spare">>}"#;
    let declare = format!("rabbit_amqqueue:declare({name}, true, false, [], none, <<>>).");
    eval(&release.world, "mq-0", &declare);
    eval(&release.world, "mq-2", &format!("ets:delete(rabbit_queue, {name})."));
}

fn cut_off(release: &mut Release) {
    crate::harness::nodes::cut_off(&release.world, "mq-2");
}

fn heal(release: &mut Release) {
    crate::harness::nodes::heal(&release.world);
}
