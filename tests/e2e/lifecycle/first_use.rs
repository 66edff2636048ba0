//! What a new user does beyond the tour: connect clients, open the management UI, and turn on MQTT
//! and TLS.

use std::time::Duration;

use crate::harness::amqp::{self, Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI, image};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::running::Running;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::program;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("first use: install, connect, change", |world| everyday_tasks(world)),
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("first use: example clients", |world| example_clients(world))
            .long(),
    ]
}

fn everyday_tasks(world: &World) {
    let check = world.mqctl(&["plan", NAME, "--offline", "-v"]).expect(0);
    assert!(check.stdout.contains("Before you use this profile"), "{}", check.summary());
    world.mqctl(&["plan", NAME]).expect(0);
    world.assert_nothing_changed();

    install(world);
    let list = world.mqctl(&["list", "-n", &world.namespace.0]).expect(0);
    assert!(list.stdout.contains("4.3.6") && list.stdout.contains("1/1"), "{}", list.summary());

    connect_across_a_restart(world);
    open_management_page(world);
    change_settings(world);
    use_mqtt_and_tls(world);
    assert_eq!(
        Broker::connected(world, &[NAME]).drain(Kind::Quorum),
        amqp::messages(Kind::Quorum, 5)
    );
}

fn add_to_profile(world: &World, lines: &str) {
    let path = world.work().join("profiles/mq.yaml");
    let text = std::fs::read_to_string(&path).expect("the profile");
    std::fs::write(path, format!("{text}{lines}\n")).expect("the profile");
}

/// Installs one broker. The tour installs three with the same commands.
fn install(world: &World) {
    std::fs::remove_dir_all(world.work().join("profiles")).expect("the profile of the suite");
    let (namespace, image) = (&world.namespace.0, image());
    world
        .mqctl(&[
            "init",
            NAME,
            "-n",
            namespace,
            "--replicas",
            "1",
            "--image-repository",
            &image,
            "--image-tag",
            KHEPRI,
            "--yes",
        ])
        .expect(0);
    add_to_profile(
        world,
        &format!("values: {{erlangArguments: {}}}", world.profile["values"]["erlangArguments"]),
    );
    let installed = world.mqctl(&["install", "--yes"]).expect(0);
    assert!(installed.stdout.contains("mqctl connect mq"), "{}", installed.summary());
}

fn connect_across_a_restart(world: &World) {
    let broker = Broker::connected(world, &[NAME]);
    broker.publish(Kind::Classic, 5);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    world.namespace.until("the broker is ready", BOOT, |namespace| {
        crate::harness::outage::ready(&namespace.object("pod", "mq-0"))
    });
    assert_eq!(broker.drain(Kind::Classic), amqp::messages(Kind::Classic, 5));
    broker.publish(Kind::Quorum, 5);
}

fn open_management_page(world: &World) {
    let mut forward =
        Running::start(world.mqctl_command(&["connect", NAME, "--ui"]).env("BROWSER", "true"));
    forward.wait_for_stderr("Opened http://", BOOT);
    let messages = forward.stderr();
    let url = messages
        .split([' ', '\n', ';', ','])
        .find(|word| word.starts_with("http://"))
        .expect("the address");
    let page =
        World::run(world.command("curl").args(["--silent", "--noproxy", "*", url])).expect(0);
    assert!(page.stdout.contains("RabbitMQ Management"), "{}", page.summary());
    forward.signal("INT");
    // This waits for every child process that still has the output open.
    forward.wait(Duration::from_secs(30)).expect(0);
}

fn change_settings(world: &World) {
    let certificate = "openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=localhost \
        -addext subjectAltName=DNS:localhost && kubectl -n $0 create secret tls mq-tls --cert tls.crt --key tls.key";
    World::run(world.command("sh").args(["-c", certificate, &world.namespace.0])).expect(0);
    add_to_profile(
        world,
        "resources: {limits: {memory: 2Gi}}\nplugins: [rabbitmq_mqtt]\ntls: {secret: mq-tls}",
    );
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0).assert_stderr(&["A trial broker started"]);
    let pod = world.namespace.object("pod", "mq-0");
    assert_eq!(pod["spec"]["containers"][0]["resources"]["limits"]["memory"], "2Gi");
}

fn use_mqtt_and_tls(world: &World) {
    // curl reads the URLs from stdin because they contain the password.
    let clients = r#"set -e
        get() { echo "url = $1" | { shift; curl -fsS --noproxy '*' --max-time 60 --config - "$@"; }; }
        get "$MANAGEMENT_TLS_URL/api/whoami" --cacert tls.crt
        get "$MQTT_URL/greetings" --data hello
        openssl s_client -brief -verify_return_error -CAfile tls.crt -connect "${AMQPS_URL##*@}""#;
    let ran = world.mqctl(&["connect", NAME, "--", "sh", "-c", clients]).expect(0);
    assert!(
        ran.stdout.contains("administrator") && ran.stderr.contains("Verification: OK"),
        "{}",
        ran.summary()
    );
}

fn example_clients(world: &World) {
    world.install();
    // The package managers need the user's own configuration.
    let home = format!("HOME={}", std::env::var("HOME").expect("HOME"));
    let clients = format!("{}/tests/examples/clients", program::REPOSITORY);
    let ran = world
        .mqctl(&["connect", NAME, "--", "env", &home, &clients, "python", "go", "java"])
        .expect(0);
    assert_eq!(ran.stdout.matches("received: hello from").count(), 3, "{}", ran.summary());
}
