//! `mqctl connect`: URLs, `-- COMMAND`, `--ui` and refusals.

mod forwarding;

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Stdio};

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::processes::until;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS};
use crate::harness::world::{PROFILE, World};

fn with_ports(ports: &Value) -> World {
    let world = World::installed();
    world.object("service.prodmq", &objects::service(ports));
    world
}

fn world() -> World {
    with_ports(&json!([{"name": "amqp", "port": 5672}, {"name": "management", "port": 15672}]))
}

fn add_script(world: &World, path: &str, script: &str) {
    world.write(path, &format!("#!/bin/sh\n{script}\n"));
    fs::set_permissions(world.path(path), fs::Permissions::from_mode(0o755)).unwrap();
}

fn wait_for_text(world: &World, file: &str, part: &str) -> String {
    until(part, || fs::read_to_string(world.path(file)).ok().filter(|text| text.contains(part)))
}

/// Masks port numbers, which depend on what else is running on this machine.
fn without_ports(text: &str) -> String {
    let replace = |part: &str| match part.trim_start_matches(|c: char| c.is_ascii_digit()) {
        rest if rest == part => part.to_owned(),
        rest => format!("PORT{rest}"),
    };
    text.split(':').map(replace).collect::<Vec<_>>().join(":")
}

/// A running `mqctl connect`, which writes to the `stdout` and `stderr` files in its world.
struct Connection(Child);

impl Connection {
    fn start(world: &World, flags: &[&str]) -> Self {
        let file = |name| fs::File::create(world.path(name)).unwrap();
        let mut command = world.command(&[&["connect", "prodmq"], flags].concat());
        Self(
            command
                .stdin(Stdio::null())
                .stdout(file("stdout"))
                .stderr(file("stderr"))
                .spawn()
                .unwrap(),
        )
    }

    /// Sends a signal to mqctl alone, and returns the exit code.
    fn signal(&mut self, signal: &str) -> Option<i32> {
        let command = format!("kill -{signal} {}", self.0.id());
        assert!(Command::new("/bin/sh").args(["-c", &command]).status().unwrap().success());
        self.0.wait().unwrap().code()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[test]
fn prints_a_url_for_each_client_port_of_any_chart() {
    let world = with_ports(&json!([
        {"name": "clients", "port": 80, "targetPort": "named"}, {"name": "amqp-ssl", "port": 5999},
        {"name": "epmd", "port": 4369}, {"name": "dist", "port": 25672}, {"name": "http-stats", "port": 15672},
        {"name": "metrics", "port": 9419}, {"name": "tcp-mqtt", "port": 81, "targetPort": 1883},
        {"name": "web-stomp", "port": 15674},
    ]));
    let mut pod = objects::pod(PODS[0], &objects::running(true));
    pod["spec"]["containers"][0]["ports"] = json!([{"name": "named", "containerPort": 5672}]);
    world.object("pod.prodmq-0", &pod);
    let run = world.run(&["connect", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(without_ports(&run.stdout), @"
    test / rabbitmq / prodmq

    amqp           amqp://user@127.0.0.1:PORT
    amqps          amqps://user@localhost:PORT
    management     http://127.0.0.1:PORT
    prometheus     http://127.0.0.1:PORT/metrics
    mqtt           mqtt://user@127.0.0.1:PORT
    web-stomp      ws://user@127.0.0.1:PORT/ws
    ");
}

#[test]
fn takes_the_usual_port_only_if_it_is_free() {
    let world = with_ports(&json!([{"name": "stomps", "port": 61614}]));
    let port = || {
        world.run(&["connect", "prodmq", "--dry-run", "-o", "json"]).json()["endpoints"]["stomps"]["port"]
            .as_u64()
            .unwrap()
    };
    assert_eq!(port(), 61614);
    let _server = TcpListener::bind("127.0.0.1:61614").unwrap();
    assert_ne!(port(), 61614);
}

#[test]
fn reveals_the_encoded_password_in_a_pipe_only_by_force() {
    let world = world();
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, "a/b@c:d%e+ü"));
    assert_eq!(world.run(&["connect", "prodmq", "--reveal"]).assert_exit(64).stdout, "");
    let run = world.run(&["connect", "prodmq", "--reveal", "--force", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("amqp://user:a%2Fb%40c%3Ad%25e%2B%C3%BC@127.0.0.1:"), "{run}");
}

#[test]
fn exec_passes_the_urls_and_returns_the_exit_code() {
    let world = with_ports(&json!([{"name": "amqps", "port": 5671}]));
    let sources = "credentials: {erlangCookie: {env: COOKIE}, password: {env: RABBITMQ_PASSWORD}}";
    world.profile("prodmq", &format!("{PROFILE}{sources}\n"));
    let script = "echo $AMQP_URL $AMQPS_URL $RABBITMQ_PASSWORD $COOKIE; exit 42";
    let args = ["connect", "prodmq", "-vv", "--", "/bin/sh", "-c", script];
    let run = world.run_with(("COOKIE", COOKIE), &args).assert_exit(42);
    let url = format!("amqps://user:{PASSWORD}@localhost:PORT");
    assert_eq!(without_ports(&run.stdout), format!("{url} {url} {PASSWORD}\n"));
    assert!(!run.stderr.contains(PASSWORD) && run.wrote.is_empty(), "{run}");
    assert!(run.calls.iter().all(|call| !call.args.concat().contains(PASSWORD)), "{run}");
}

#[test]
fn exec_inherits_no_url_of_another_cluster() {
    let world = with_ports(&json!([{"name": "amqp", "port": 5672}]));
    let args = ["connect", "prodmq", "--", "/bin/sh", "-c", "echo ${MQTT_URL-unset}"];
    assert_eq!(
        world.run_with(("MQTT_URL", "mqtt://other"), &args).assert_exit(0).stdout,
        "unset\n"
    );
}

#[test]
fn exec_passes_sigterm_to_the_command() {
    let world = world();
    let mut connection =
        Connection::start(&world, &["--", "/bin/sh", "-c", "echo runs; exec /bin/sleep 60"]);
    wait_for_text(&world, "stdout", "runs");
    assert_eq!(connection.signal("TERM"), Some(128 + 15));
}

#[test]
fn ui_gives_the_password_to_the_clipboard_only() {
    let world = world();
    add_script(&world, "bin/wl-copy", "exit 1");
    let open = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    for program in ["xclip", open] {
        add_script(&world, &format!("bin/{program}"), r#"echo "$* < $(/bin/cat)" >"$0.call""#);
    }
    let _connection = Connection::start(&world, &["--ui", "-o", "json"]);
    let printed =
        wait_for_text(&world, "stderr", "Ctrl-C") + &wait_for_text(&world, "stdout", "Connection");
    assert!(printed.contains("to the clipboard") && !printed.contains(PASSWORD), "{printed}");
    assert_eq!(
        wait_for_text(&world, "bin/xclip.call", "\n"),
        format!("-selection clipboard < {PASSWORD}\n")
    );
    assert_eq!(
        without_ports(&wait_for_text(&world, &format!("bin/{open}.call"), "\n")),
        "http://127.0.0.1:PORT < \n"
    );
}

#[test]
fn says_why_it_cannot_connect() {
    let refuses = |world: &World, flags: &[&str], code, text: &str| {
        let run = world.run(&[&["connect", "prodmq"], flags].concat()).assert_exit(code);
        run.assert_unchanged();
        assert!(run.stderr.contains(text), "{run}");
    };
    refuses(&World::new(), &[], 78, "hint: mqctl install prodmq");
    refuses(&with_ports(&json!([])), &[], 78, "has no client ports");
    let world = with_ports(&json!([{"name": "amqp", "port": 5672}]));
    refuses(&world, &["--ui"], 78, "has no management port");
    refuses(&world, &["--", "client"], 64, "`client`: command not found");
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    refuses(&world, &[], 69, "hint: mqctl doctor prodmq");
}
