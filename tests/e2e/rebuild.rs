//! `mqctl rebuild` with running and with broken brokers, killed after each step.

use std::time::Duration;

use serde_json::json;

use crate::amqp::{Broker, Kind, queue};
use crate::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::family::Family;
use crate::killed::{MESSAGES, kill_after, with_messages};
use crate::objects;
use crate::operator;
use crate::runner::{Test, figure};
use crate::world::{NAME, World};

const REBUILD: [&str; 4] = ["rebuild", NAME, "--confirm", NAME];

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::new("rebuild: killed after each step", || killed(&World::new("rebuild: killed", Helm::Four, MNESIA, 1)))
            .long(),
        operator::test("rebuild: operator, killed after each step", Helm::Four, KHEPRI, 1, |world| killed(world))
            .long(),
        Test::new("rebuild: three running brokers", running).long(),
        Test::new("rebuild: no broker runs, external chart", broken).long(),
    ]
}

/// Installs a release with messages and definitions of each kind, and returns its password.
fn fill(world: &World) -> String {
    let password = with_messages(world);
    objects::make(world, world.pod(0), &password);
    password
}

fn volumes(world: &World) -> Vec<String> {
    let claims = world.namespace.list("persistentvolumeclaims");
    claims.iter().map(|claim| claim["metadata"]["uid"].to_string()).collect()
}

fn backups(world: &World) -> usize {
    std::fs::read_dir(world.root().join("home/.local/state/mqctl/mq")).expect("a folder of backups").count()
}

/// Checks that the release has new volumes, the old definitions and the old password, but no messages.
#[track_caller]
fn assert_rebuilt(world: &World, password: &str, old_volumes: &[String]) {
    assert!(volumes(world).iter().all(|volume| !old_volumes.contains(volume)));
    assert_eq!(world.credentials().agree().password(), password);
    // The profile's user is created anew, so its hash has another salt.
    let is_own = |object: &String| object.starts_with("users ") && object.contains(r#""name":"user""#);
    assert_eq!(objects::gone(world).into_iter().filter(|object| !is_own(object)).collect::<Vec<_>>(), [""; 0]);
    let status = world.assert_healthy();
    assert!(status["lastBackup"]["ageSeconds"].is_u64() && status["rebuildInterrupted"] == false, "{status:#}");
    let broker = Broker::of(&world.namespace, world.pod(0), password);
    for kind in Kind::BOTH {
        assert_eq!(broker.drain(kind), [""; 0], "{kind:?}");
    }
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

/// Each run is killed one step later than the previous one.
fn killed(world: &World) {
    let password = fill(world);
    let old = volumes(world);
    for words in ["definitions saved", "rebuild noted", "brokers deleted"] {
        kill_after(world, &REBUILD, words);
    }
    let saved = backups(world);
    world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&["mqctl rebuild mq"]);
    for words in ["release uninstalled", "(1Gi) deleted", "notes reset", "helm release installed", "1 broker ready"] {
        kill_after(world, &REBUILD, words);
    }
    let new = volumes(world);
    // The login only reads, and a run that finds a healthy broker skips it.
    for words in ["s imported ", "compared with the backup"] {
        kill_after(world, &REBUILD, words);
    }
    // The last step may have been quicker than the signal.
    if world.mqctl(&["status", NAME, "-o", "json"]).json()["rebuildInterrupted"] == true {
        kill_after(world, &REBUILD, "rebuild finished");
    }
    if !world.namespace.names("leases").is_empty() {
        let last = world.mqctl(&REBUILD).expect(0);
        assert!(last.stdout.contains("rebuild is complete"), "{}", last.summary());
    }
    assert_eq!((volumes(world), backups(world)), (new, saved), "the new cluster was neither deleted nor exported");
    assert_rebuilt(world, &password, &old);
}

fn running() {
    let world = World::new("rebuild: running", Helm::Three, KHEPRI, 3);
    let password = fill(&world);
    let old = volumes(&world);
    let lost = Kind::BOTH.map(|kind| format!("{MESSAGES}  / {}", queue(kind)));
    world.mqctl(&["rebuild", NAME, "--yes"]).expect(64).assert_stderr(&[
        "40 messages will be lost",
        &lost[0],
        &lost[1],
    ]);
    let rebuilt = world.mqctl(&REBUILD).expect(0);
    figure(format!("rebuild of 3 brokers: {:.0} s", rebuilt.took.as_secs_f64()));
    assert_rebuilt(&world, &password, &old);
    let members = world.namespace.shell(world.pod(0), "rabbitmqctl -q list_queues name members");
    assert!(members.contains("mq-1") && members.contains("mq-2"), "{members}");
    let saved = backups(&world);
    world.purge();
    assert_eq!(backups(&world), saved + 1, "a purge exports the definitions first");
}

/// The broker cannot start, because its metadata is damaged.
fn broken() {
    let mut world = World::new("rebuild: broken", Helm::Three, OLD, 1);
    Family::Stable.set_chart(&mut world);
    let password = fill(&world);
    let old = volumes(&world);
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
    world.mqctl(&elsewhere).expect(78).assert_stderr(&["contains no backup", "nothing was changed"]);
    let plan = world.mqctl(&["rebuild", NAME, "--dry-run", "-o", "json"]).expect(0).json();
    assert_eq!(plan["lostMessages"]["queues"], json!(null), "{plan:#}");
    world.mqctl(&REBUILD).expect(0).assert_stderr(&["their number is unknown", "s ago, "]);
    assert_rebuilt(&world, &password, &old);
}
