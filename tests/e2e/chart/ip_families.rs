//! The built-in chart on IPv6-only and dual-stack clusters.

use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};

use crate::chart::strict::{assert_doctor_finds_no_problem, deadlock_two_brokers};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::messages::with_messages;
use crate::harness::outage::{AUTO, assert_back};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("IPv6 only", || serves_and_recovers(&new_world(KHEPRI), &["IPv6"]))
            .long()
            .on_test_cluster("ipv6"),
        Test::new("dual stack", || serves_and_recovers(&new_world(MNESIA), &["IPv4", "IPv6"]))
            .long()
            .on_test_cluster("dual"),
    ]
}

fn new_world(tag: &str) -> World {
    let mut world = World::new("ip families", Helm::Four, tag, 2);
    world.set_field(
        "/plugins",
        json!(["rabbitmq_web_mqtt", "rabbitmq_web_stomp", "rabbitmq_stream"]),
    );
    world.set_field("/values/service", json!({"ipFamilyPolicy": "PreferDualStack"}));
    world.set_field("/tls", json!({"generate": true, "betweenNodes": true}));
    world.set_field("/expose", json!({"ports": ["amqp"], "sourceRanges": ["0.0.0.0/0", "::/0"]}));
    world
}

fn serves_and_recovers(world: &World, families: &[&str]) {
    let password = with_messages(world);
    let pod = world.namespace.object("pod", "mq-0");
    assert_eq!(pod["status"]["podIPs"].as_array().map(Vec::len), Some(families.len()), "{pod:#}");
    for name in [NAME, "mq-external"] {
        let service = world.namespace.object("service", name);
        assert_eq!(service["spec"]["ipFamilies"], json!(families), "{name}");
        assert_all_ports_are_open(world, &service);
    }
    assert_stream_replicates_with_tls(world);
    world.helm(&["test", NAME]).expect(0);
    assert_doctor_finds_no_problem(world);
    deadlock_two_brokers(world);
    world.mqctl(&AUTO).expect(0).assert_stderr(&["helper pod"]);
    assert_back(world, &password);
}

fn assert_stream_replicates_with_tls(world: &World) {
    let declare = r#"rabbitmqctl eval 'rabbit_amqqueue:declare(rabbit_misc:r(<<"/">>, queue, <<"log">>), true, false,
        [{<<"x-queue-type">>, longstr, <<"stream">>}], none, <<"e2e">>).'"#;
    world.namespace.shell("mq-0", declare);
    let transport = world
        .namespace
        .shell("mq-0", "rabbitmqctl eval 'application:get_env(osiris, replication_transport).'");
    assert_eq!(transport.trim(), "{ok,ssl}");
    // The leader has one such reader for each replica that it has connected to.
    let readers =
        "rabbitmqctl eval '{All, []} = rpc:multicall(supervisor, which_children, [osiris_replica_reader_sup]),
        length(lists:append(All)).'";
    world.namespace.until("the stream has a replica", Duration::from_secs(60), |namespace| {
        namespace.shell("mq-0", readers).trim() == "1"
    });
}

fn assert_all_ports_are_open(world: &World, service: &Value) {
    let addresses: Vec<IpAddr> =
        serde_json::from_value(service["spec"]["clusterIPs"].clone()).expect("addresses");
    for address in addresses {
        for port in service["spec"]["ports"].as_array().expect("ports") {
            let socket = SocketAddr::new(
                address,
                serde_json::from_value(port["port"].clone()).expect("a port"),
            );
            world.namespace.until(
                &format!("{socket} accepts a connection"),
                Duration::from_secs(20),
                |_| TcpStream::connect_timeout(&socket, Duration::from_secs(3)).is_ok(),
            );
        }
    }
}
