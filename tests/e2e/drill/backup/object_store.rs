//! A job in the cluster makes a backup in S3, and a second cluster gets it.

use std::net::UdpSocket;
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::{RESTORE, mqctl};
use crate::drill::advice::shell;
use crate::drill::release::Release;
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, add_images, cluster_script};
use crate::harness::findings::until_first;
use crate::harness::kills::STEP;
use crate::harness::messages::{MESSAGES, with_messages};
use crate::harness::running::{Running, becomes};
use crate::harness::world::{NAME, World};
use crate::program;

const SECOND: &str = "restore";
const PASSWORD: &str = "repository-password";

pub(super) fn schedule_and_second_cluster(release: &mut Release) {
    let world = &mut release.world;
    add_images(&[program::mqctl().to_str().unwrap()]);
    with_messages(world);
    world.variables = variables(PASSWORD);
    let (_server, repository) = serve(world);

    let settings = json!({"repository": repository, "schedule": "* * * * *", "secret": "restic", "image": "mqctl-job:1", "keep": 1});
    world.set_field("/backup", settings);
    run_schedule(world, &repository);
    world.purge();
    assert_eq!(world.namespace.names("cronjobs,roles"), [""; 0]);

    let _cluster = SecondCluster;
    let up = World::run(cluster_script("up").args(["--name", SECOND, "--nodes", "1"])).expect(0);
    let mut bare = World::new("bare", Helm::Four, KHEPRI, 1);
    std::fs::remove_dir_all(bare.work().join("profiles")).unwrap();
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
}

/// The first job has a wrong password.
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

/// Starts garage on this computer's end of the link to the cluster. Returns it with the repository.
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
