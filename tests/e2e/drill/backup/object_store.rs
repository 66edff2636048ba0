//! An in-cluster job backs up to S3. After a disaster, a new machine restores the backup into a
//! second cluster with nothing but the repository and its password.

use std::fs;
use std::net::UdpSocket;
use std::time::Duration;

use lapin::BasicProperties;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use serde_json::{Map, Value, json};

use super::{RESTORE, mqctl};
use crate::credentials::binding::{example_application, example_users};
use crate::drill::advice::shell;
use crate::drill::release::Release;
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, add_images, cluster_script};
use crate::harness::findings::until_first;
use crate::harness::kills::STEP;
use crate::harness::messages::{MESSAGES, with_messages};
use crate::harness::namespace::Namespace;
use crate::harness::running::{Running, becomes};
use crate::harness::world::{NAME, World, merge};
use crate::program;

const SECOND: &str = "restore";
const DEFINITIONS: &str = r#"{"vhosts": [{"name": "archive"}]}"#;
const PASSWORD: &str = "repository-password";

pub(super) fn schedule_and_second_cluster(release: &mut Release) {
    let world = &mut release.world;
    add_images(&[program::mqctl().to_str().unwrap()]);
    with_messages(world);
    world.variables = variables(PASSWORD);
    let (_server, repository) = serve(world);

    let settings = json!({"repository": repository, "schedule": "* * * * *", "secret": "restic", "image": "mqctl-job:1", "keep": 1});
    world.set_field("/backup", settings);
    let shop = add_references(world);
    run_schedule(world, &repository);
    run_with_backlog(world);
    let binding = shop.object("secret", "orders-mq")["data"].take();
    world.purge();
    assert_eq!(world.namespace.names("cronjobs,roles"), [""; 0]);

    let _cluster = SecondCluster;
    let up = World::run(cluster_script("up").args(["--name", SECOND, "--nodes", "1"])).expect(0);
    let mut bare = World::new("bare", Helm::Four, KHEPRI, 1);
    fs::remove_dir_all(bare.work().join("profiles")).unwrap();
    bare.kubeconfig = Some(up.stdout.trim().into());

    bare.variables = variables("wrong");
    mqctl(&bare, &RESTORE, &["--repository", &repository])
        .expect(77)
        .assert_stderr(&["wrong password"]);
    bare.variables = variables(PASSWORD);
    mqctl(&bare, &RESTORE, &["--repository", &repository]).expect(0);

    let client = Broker::connected(&bare, &[NAME]);
    for kind in Kind::BOTH {
        assert_eq!(client.drain(kind), messages(kind, MESSAGES));
    }

    let definitions = bare.work().join("profiles/mq.files/definitions.json");
    assert_eq!(fs::read_to_string(definitions).unwrap(), DEFINITIONS);
    bare.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    assert_application_connects(&bare, &shop.0, &binding);
}

/// Gives the profile a base, definitions, TLS and a user. Returns the namespace of its binding.
fn add_references(world: &mut World) -> Namespace {
    let shop = Namespace::new("shop");
    shop.kubectl(&["create", "namespace", &shop.0]);

    let profiles = world.work().join("profiles");
    let base = json!({"definitions": "shop.json", "tls": {"generate": true}});
    fs::write(profiles.join("_base.yaml"), base.to_string()).unwrap();
    fs::write(profiles.join("shop.json"), DEFINITIONS).unwrap();

    world.set_field("/extends", json!("_base.yaml"));
    world.set_field("/users", example_users(&shop.0));
    shop
}

/// The password and the certificate authority are the old ones, so outside clients work too.
fn assert_application_connects(bare: &World, namespace: &str, old_binding: &Value) {
    let kubectl =
        |args: &[&str]| World::run(bare.command("kubectl").args(["-n", namespace]).args(args));
    let binding = kubectl(&["get", "secret", "orders-mq", "--output", "json"]).expect(0).json();
    assert_eq!(binding["data"], *old_binding);

    World::run(cluster_script("add-images").args([SECOND, "client-image"])).expect(0);
    fs::write(bare.work().join("orders.json"), example_application(namespace).to_string()).unwrap();
    kubectl(&["apply", "--filename", "orders.json"]).expect(0);

    let log = || kubectl(&["logs", "deployment/orders"]).everything();
    let has_published = || {
        std::thread::sleep(Duration::from_secs(2));
        log().contains("published")
    };
    assert!(becomes(Duration::from_secs(180), has_published), "{}", log());
}

/// The first job has the wrong password.
fn run_schedule(world: &World, repository: &str) {
    World::run(world.command("restic").args(["--repo", repository, "init"])).expect(0);
    write_secret(world, "wrong");
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);

    let report = until_first(world, "BACKUP");
    let show_log = report["findings"][0]["steps"][0]["command"].as_str().expect("a command");
    let log = || World::run(&mut shell(world, show_log)).everything();
    assert!(log().contains("wrong password"), "{}", log());

    write_secret(world, PASSWORD);
    let has_succeeded = || {
        std::thread::sleep(Duration::from_secs(2));
        world.namespace.object("cronjob", "mq-backup")["status"]["lastSuccessfulTime"].is_string()
    };
    assert!(becomes(Duration::from_secs(240), has_succeeded), "{}", log());

    world.namespace.patch("cronjob/mq-backup", &json!({"spec": {"suspend": true}}));
    assert!(becomes(STEP, || world.namespace.object("cronjob", "mq-backup")["status"]["active"]
        .is_null()));
    assert_eq!(world.assert_healthy()["lastBackup"]["messages"], 2 * MESSAGES);
}

/// Runs the suspended job by hand: as it is, with patterns, and as an earlier mqctl wrote it.
fn run_with_backlog(world: &mut World) {
    let fill = |world: &World| {
        let client = Broker::of(&world.namespace, "mq-0", world.credentials().password());
        client.fill("thumbs", Kind::Classic, 0, None);
        client.session(async |channel| {
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            let (options, transient) = (BasicPublishOptions::default(), BasicProperties::default());
            channel.basic_publish("".into(), "thumbs".into(), options, b"x", transient).await?.await
        });
    };
    let run = |world: &World, name: &str, edit: fn(&mut Value), words: &str| {
        let mut job = world.namespace.object("cronjob", "mq-backup")["spec"]["jobTemplate"].take();
        edit(&mut job["spec"]["template"]["spec"]["containers"][0]["env"]);
        merge(
            &mut job,
            json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}}),
        );
        world.namespace.apply(&[job]);

        let log = || {
            World::run(&mut world.namespace.command(&["logs", &format!("job/{name}")])).everything()
        };
        assert!(becomes(STEP, || log().contains(words)), "{}", log());
    };
    let until_complete = |world: &World, job| {
        world.namespace.kubectl(&["wait", "--for=condition=complete", "--timeout=120s", job]);
    };
    let lost = "Lost as planned: 1 transient message in `thumbs`";

    fill(world);
    run(world, "refused", |_| {}, "not backing up yet");
    world.namespace.kubectl(&["delete", "job", "refused", "--cascade=foreground"]);
    run(world, "earlier", |env| env.as_array_mut().unwrap().truncate(1), lost);
    until_complete(world, "job/earlier");

    fill(world);
    world.set_field("/backup/schedule", json!("0 2 1 1 *"));
    world
        .mqctl(&["upgrade", NAME, "--confirm", NAME])
        .expect(78)
        .assert_stderr(&["expendableQueues"]);
    world.set_field("/expendableQueues", json!(["thumb*"]));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    run(world, "waived", |_| {}, lost);
    until_complete(world, "job/waived");
}

fn variables(password: &str) -> Vec<(&'static str, String)> {
    vec![
        ("RESTIC_PASSWORD", password.to_owned()),
        ("AWS_ACCESS_KEY_ID", format!("GK{}", "1".repeat(24))),
        ("AWS_SECRET_ACCESS_KEY", "2".repeat(64)),
    ]
}

fn write_secret(world: &World, password: &str) {
    let data: Map<String, Value> =
        variables(password).into_iter().map(|(name, value)| (name.into(), value.into())).collect();
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "restic"}, "stringData": data});
    world.namespace.apply(&[secret]);
}

/// Like [`serve`], with a repository that both mqctl and the job can use.
pub(crate) fn serve_repository(world: &mut World) -> (Running, String) {
    world.variables = variables(PASSWORD);
    let (server, repository) = serve(world);
    write_secret(world, PASSWORD);
    (server, repository)
}

/// Starts Garage on this machine's end of the link to the cluster. Returns the process and the
/// repository.
fn serve(world: &World) -> (Running, String) {
    let pod = world.namespace.object("pod", "mq-0");
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.connect((pod["status"]["podIP"].as_str().unwrap(), 1)).unwrap();
    let address = socket.local_addr().unwrap().ip().to_string();

    let script = ["-c", include_str!("garage.sh"), "garage.sh", &address];
    let mut server = Running::start(world.command("sh").args(script));
    server.wait_for_stderr("the bucket is ready", STEP);
    (server, format!("s3:http://{address}:3900/backups"))
}

struct SecondCluster;

impl Drop for SecondCluster {
    fn drop(&mut self) {
        World::run(cluster_script("down").args(["--name", SECOND]));
    }
}
