//! `mqctl rebuild` with running and with broken brokers.

use std::time::Duration;

use serde_json::json;

use crate::harness::amqp::{Broker, Kind, queue};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::messages::{MESSAGES, with_messages};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::lifecycle::objects::Objects;

const REBUILD: [&str; 4] = ["rebuild", NAME, "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::operator(Helm::Four, KHEPRI, 1)
            .test("rebuild: operator", |world| running(world))
            .long(),
        Setup::family(Family::Stable, Helm::Three, 1)
            .test("rebuild: no broker runs, stable", |world| broken(world))
            .long(),
    ]
}

/// Installs a release with messages and definitions of each kind, and returns its password and
/// these definitions.
fn fill(world: &World) -> (String, Objects) {
    let password = with_messages(world);
    let objects = Objects::declare(world, &password);
    (password, objects)
}

fn volumes(world: &World) -> Vec<String> {
    let claims = world.namespace.list("persistentvolumeclaims");
    claims.iter().map(|claim| claim["metadata"]["uid"].to_string()).collect()
}

fn backups(world: &World) -> usize {
    std::fs::read_dir(world.root().join("home/.local/state/mqctl/mq"))
        .expect("a directory of backups")
        .count()
}

/// Checks that the release has new volumes, the old definitions and the old password, but no
/// messages.
#[track_caller]
fn assert_rebuilt(world: &World, password: &str, objects: &Objects, old_volumes: &[String]) {
    assert!(volumes(world).iter().all(|volume| !old_volumes.contains(volume)));
    assert_eq!(world.credentials().agree().password(), password);
    // The profile's user is recreated, so its hash has a different salt.
    let is_own =
        |object: &String| object.starts_with("users ") && object.contains(r#""name":"user""#);
    assert_eq!(
        objects.gone(world).into_iter().filter(|object| !is_own(object)).collect::<Vec<_>>(),
        [""; 0]
    );
    let status = world.assert_healthy();
    assert!(
        status["lastBackup"]["ageSeconds"].is_u64() && status["rebuildInterrupted"] == false,
        "{status:#}"
    );
    let broker = Broker::of(&world.namespace, world.pod(0), password);
    for kind in Kind::BOTH {
        assert_eq!(broker.drain(kind), [""; 0], "{kind:?}");
    }
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn running(world: &World) {
    let (password, objects) = fill(world);
    let old = volumes(world);
    let lost = Kind::BOTH.map(|kind| format!("{MESSAGES}  {}", queue(kind)));
    world.mqctl(&["rebuild", NAME, "--yes"]).expect(64).assert_stderr(&[
        "40 messages will be lost",
        &lost[0],
        &lost[1],
    ]);
    world.mqctl(&REBUILD).expect(0);
    assert_rebuilt(world, &password, &objects, &old);
    let saved = backups(world);
    world.purge();
    assert_eq!(backups(world), saved + 1, "a purge exports the definitions first");
}

/// The broker cannot start, because its metadata is damaged.
fn broken(world: &World) {
    let (password, objects) = fill(world);
    let old = volumes(world);
    world.mqctl(&["definitions", "export", NAME]).expect(0);
    let damage =
        "schema=$(rabbitmqctl -q eval 'io:format(\"~s~n\", [mnesia:system_info(directory)]).' | head -n 1)/schema.DAT
        rabbitmqctl -q stop_app && test -f \"$schema\" && echo damaged >\"$schema\"";
    world.namespace.shell(world.pod(0), damage);
    world.namespace.kubectl(&["delete", "pod", world.pod(0), "--grace-period", "1"]);
    world.namespace.until("the broker crashes", Duration::from_secs(240), |namespace| {
        namespace.pods().iter().any(|(_, _, restarts)| *restarts > 0)
    });

    let elsewhere = [&REBUILD[..], &["--backup-dir", "empty"]].concat();
    world
        .mqctl(&elsewhere)
        .expect(78)
        .assert_stderr(&["contains no backup", "nothing was changed"]);
    let plan = world.mqctl(&["rebuild", NAME, "--dry-run", "-o", "json"]).expect(0).json();
    assert_eq!(plan["lostMessages"]["queues"], json!(null), "{plan:#}");
    world.mqctl(&REBUILD).expect(0).assert_stderr(&["no broker was able to count them", "s ago ("]);
    assert_rebuilt(world, &password, &objects, &old);
}
