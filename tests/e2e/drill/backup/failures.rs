//! Backups and restores that are refused, fail or are killed.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::{CREATE, RESTORE, VERIFY};
use crate::drill::advice::shell;
use crate::drill::ledger::Loss;
use crate::drill::release::Release;
use crate::harness::environment::{KHEPRI, MNESIA};
use crate::harness::findings::until_first;
use crate::harness::kills::{STEP, kill_after};
use crate::harness::world::{NAME, World};
use crate::hints;

pub(super) fn ids(world: &World) -> Vec<String> {
    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).expect(0).json();
    list["backups"].as_array().unwrap().iter().map(|it| it["id"].as_str().unwrap().into()).collect()
}

pub(super) fn bad_input(release: &mut Release) {
    let Release { world, ledger, .. } = release;
    ledger.write_through("mq-0");
    for _ in 0..3 {
        world.mqctl(&CREATE).expect(0);
    }
    let [newest, _] = &ids(world)[..] else { panic!("the profile keeps two backups") };
    let pods = world.namespace.pods();

    let archive = world.work().join(format!("backups/{}/mq/{newest}/mq-0.tar", world.namespace.0));
    assert_eq!(fs::metadata(&archive).unwrap().permissions().mode() & 0o777, 0o600);
    world.mqctl(&RESTORE[..4]).expect(64).assert_stderr(&["--confirm"]);

    let mut bytes = fs::read(&archive).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&archive, &bytes).unwrap();
    world.mqctl(&RESTORE).expect(1).assert_stderr(&["checksum does not match"]);
    world.mqctl(&VERIFY).expect(1).assert_stderr(&["checksum does not match", "Deleted namespace"]);

    world.set_field("/image/tag", json!(MNESIA));
    world.mqctl(&RESTORE).expect(78).assert_stderr(&["the backup is from RabbitMQ 4.3"]);
    world.set_field("/image/tag", json!(KHEPRI));

    refuses_what_exceeds_a_quota(world);

    // The file size limit simulates a disk that fills up during the copy.
    let limited = "trap '' XFSZ; ulimit -f 100; mqctl backup create mq";
    World::run(&mut shell(world, limited))
        .expect(1)
        .assert_stderr(&["too large", "All brokers are running"]);
    assert_eq!(ids(world)[0], *newest);
    follow_fix(world, "BACKUP");

    assert_eq!(world.namespace.pods(), pods);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

fn refuses_what_exceeds_a_quota(world: &mut World) {
    world.namespace.limit("requests.storage=2Gi");
    world.set_field("/storage/size", json!("3Gi"));
    let rebuild = world.mqctl(&["rebuild", NAME, "--confirm", NAME]);
    rebuild.expect(78).assert_stderr(&["`requests.storage` must be at least 3", "storage.size"]);
    world
        .mqctl(&RESTORE)
        .expect(78)
        .assert_stderr(&["`requests.storage` must be at least 7", "--purge"]);

    world.namespace.limit("persistentvolumeclaims=2");
    world.set_field("/storage/size", json!("900Mi"));
    let refused = world.mqctl(&["upgrade", NAME, "--yes"]).expect(78);
    let hint = hints::pasteable(&refused.stderr).next();
    World::run(&mut shell(world, hint.expect("a hint"))).expect(0);

    world.set_field("/storage/size", json!("1Gi"));
}

#[track_caller]
fn follow_fix(world: &World, code: &str) {
    let report = until_first(world, code);
    let command = report["findings"][0]["steps"][0]["command"].as_str().expect("a command");
    World::run(&mut shell(world, command)).expect(0);
    world.assert_healthy();
}

/// Each kind of copy is cut short once, and the backup takes longer than a broker waits for a
/// silent mqctl.
pub(super) fn bad_connection(release: &mut Release) {
    let Release { world, ledger, .. } = release;
    ledger.write_through("mq-0");

    let dir = world.work().join("flaky");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("kubectl"), include_str!("flaky-kubectl.sh")).unwrap();
    fs::set_permissions(dir.join("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();
    let succeeds = |world: &World, args: &[&str]| {
        let command = format!("PATH={}:$PATH mqctl {}", dir.display(), args.join(" "));
        World::run(&mut shell(world, &command)).expect(0);
        fs::remove_dir(dir.join("kubectl.cut")).expect("a copy was cut short");
    };

    succeeds(world, &CREATE);
    succeeds(world, &RESTORE);
    world.set_field("/storage/size", json!("900Mi"));
    succeeds(world, &["upgrade", NAME]);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

const ABANDON: [&str; 4] = ["abandon", NAME, "--confirm", NAME];

pub(super) fn kills(release: &mut Release) {
    let Release { world, ledger, .. } = &*release;
    ledger.write_through("mq-0");

    kill_after(world, &CREATE, "Stopped 1 broker");
    follow_fix(world, "UNFINISHED");

    let mut run = world.start(&CREATE);
    run.wait_for_stderr("Stopped 1 broker", STEP);
    run.signal("INT");
    run.wait(STEP).expect(130).assert_stderr(&["All brokers are running"]);
    assert_eq!(ids(world), [""; 0]);

    kill_after(world, &CREATE, "Copied");
    world.mqctl(&CREATE).expect(0);

    kill_after(world, &VERIFY, "Created namespace");
    world.mqctl(&ABANDON).expect(0).assert_stderr(&["-verify-", "Deleted namespace"]);

    world.purge();
    kill_after(world, &RESTORE, "Started the helper pods");
    world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&["a restore"]);
    world.mqctl(&ABANDON).expect(0);
    assert_eq!(world.namespace.names("persistentvolumeclaims,pods"), [""; 0]);

    for step in [
        "Recorded the restore",
        "Created the volumes",
        "Deleted all brokers",
        "Deleted the helper pods",
    ] {
        kill_after(world, &[&RESTORE[..], &["-v"]].concat(), step);
    }
    follow_fix(world, "UNFINISHED");
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}
