//! Real connections through `mqctl connect`. The fake `kubectl port-forward` prints the port of a
//! server that the test runs.

use std::fs;
use std::io::{Write as _, read_to_string};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use serde_json::Value;

use super::{Connection, add_script, wait_for_text, world};
use crate::fixtures::processes::{has_ended, until};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

/// Like the real kubectl, it does not notice that its pod is gone.
const KUBECTL: &str = r#"world=${0%/*/*}
case $* in *' port-forward --address 127.0.0.1 pod/prodmq-0 :5672')
    echo $$ >>"$world/forwards"
    echo "Forwarding from 127.0.0.1:$(/bin/cat "$world/port") -> 5672"
    exec /bin/sleep 300 ;;
esac
exec "$world/fake/kubectl" "$@""#;

/// Starts mqctl with one broker, and returns the local AMQP port.
fn connect(world: &World, timeout: &str) -> (Connection, u16) {
    fs::create_dir(world.path("fake")).unwrap();
    fs::rename(world.path("bin/kubectl"), world.path("fake/kubectl")).unwrap();
    add_script(world, "bin/kubectl", KUBECTL);
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    start_broker(world, "first");
    let connection = Connection::start(world, &["-o", "json", "--timeout", timeout]);
    let page: Value = serde_json::from_str(&wait_for_text(world, "stdout", "\n}")).unwrap();
    (connection, page["endpoints"]["amqp"]["port"].as_u64().unwrap().try_into().unwrap())
}

/// Replaces the pod. Its server responds with the pod's UID and the request.
fn start_broker(world: &World, uid: &'static str) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    world.write("port", &server.local_addr().unwrap().port().to_string());
    std::thread::spawn(move || {
        for mut client in server.incoming().map(Result::unwrap) {
            let request = read_to_string(&client).unwrap();
            write!(client, "{uid}: {request}").unwrap();
        }
    });
    let mut pod = objects::pod(PODS[0], &objects::running(true));
    pod["metadata"]["uid"] = uid.into();
    world.object("pod.prodmq-0", &pod);
}

fn send(port: u16, request: &str) -> TcpStream {
    let mut client = TcpStream::connect(("127.0.0.1", port)).unwrap();
    client.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    client.write_all(request.as_bytes()).unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    client
}

#[test]
fn first_client_after_a_restart_reaches_the_new_pod() {
    let world = world();
    let (_connection, port) = connect(&world, "1m");

    // macOS drops packets for this address instead of refusing them.
    let elsewhere =
        TcpStream::connect_timeout(&([127, 0, 0, 2], port).into(), Duration::from_secs(1));
    assert!(elsewhere.is_err(), "mqctl listens on one address only");

    assert_eq!(read_to_string(send(port, "a")).unwrap(), "first: a");
    assert_eq!(read_to_string(send(port, "b")).unwrap(), "first: b");
    let first = wait_for_text(&world, "forwards", "\n");
    assert_eq!(first.lines().count(), 1, "clients share one kubectl");

    start_broker(&world, "second");
    assert_eq!(read_to_string(send(port, "c")).unwrap(), "second: c");
    until("the end of the unused kubectl", || has_ended(first.trim()).then_some(()));

    world.remove("cluster/pod.prodmq-0");
    let waiting = send(port, "d");
    wait_for_text(&world, "stderr", "amqp: no broker is ready; the client is waiting");
    start_broker(&world, "third");
    assert_eq!(read_to_string(waiting).unwrap(), "third: d");
}

#[test]
fn disconnects_a_waiting_client_after_the_timeout() {
    let world = world();
    let (_connection, port) = connect(&world, "1s");
    world.remove("cluster/pod.prodmq-0");
    assert_eq!(read_to_string(send(port, "")).unwrap(), "");
    wait_for_text(&world, "stderr", "amqp: no broker is ready; the client was disconnected");
}

#[test]
fn no_signal_leaves_kubectl_behind() {
    for (signal, code) in [("INT", Some(0)), ("TERM", Some(0)), ("KILL", None)] {
        let world = world();
        let (mut connection, port) = connect(&world, "1m");
        let _open = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let kubectl = wait_for_text(&world, "forwards", "\n");
        assert!(!has_ended(kubectl.trim()));
        assert_eq!(connection.signal(signal), code);
        until("the end of kubectl", || has_ended(kubectl.trim()).then_some(()));
    }
}
