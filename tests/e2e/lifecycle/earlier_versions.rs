//! A release that an earlier commit's mqctl has set up, continued with today's.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::drill::backup::object_store::serve_repository;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI, add_images};
use crate::harness::kills::STEP;
use crate::harness::messages::{MESSAGES, drain};
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, Running, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::program::{self, REPOSITORY};

/// See `tests/formats/README.md`.
const COMMITS: [&str; 5] = ["4bc45f7c", "f99a24c0", "3ef79711", "605d3ead", "3d7f3ec4"];
const CONFIRM: [&str; 3] = ["--yes", "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::builtin(Helm::Four, KHEPRI, 1);
    let of_commit = |commit| {
        setup
            .test(&format!("earlier version: {commit}"), move |world| continued(world, commit))
            .long()
    };

    let mut tests = Vec::from(COMMITS.map(of_commit));
    tests.push(
        setup.test("earlier version: as the backup job", as_job).long().on_test_cluster("ipv4"),
    );
    tests.push(setup.test("earlier version: misread text", misread_text).long());
    tests
}

fn build(commit: &str) -> PathBuf {
    let output = Command::new(Path::new(REPOSITORY).join("tests/formats/build"))
        .arg(commit)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().into()
}

/// The earliest versions don't work with the kuberc of the tests' ordinary user.
fn run_old(world: &World, binary: &Path, args: &[&str]) -> RunResult {
    World::run(world.admin_command(binary).args(args).args(CONFIRM)).expect(0)
}

fn run(world: &World, args: &[&str]) -> RunResult {
    world.mqctl(&[args, &CONFIRM].concat())
}

fn continued(world: &mut World, commit: &str) {
    // A restore patches PersistentVolumes, and `verify` creates a namespace.
    world.become_cluster_admin();
    world.set_field("/backup", json!({"repository": "../backups"}));
    world.profile["values"].as_object_mut().unwrap().remove("preStop");
    world.write_profile();

    let old = build(commit);
    run_old(world, &old, &["install", NAME]);
    let password = world.credentials().agree().password().to_owned();
    let broker = Broker::of(&world.namespace, world.pod(0), &password);
    for kind in Kind::BOTH {
        broker.publish(kind, MESSAGES);
    }
    drop(broker);
    run_old(world, &old, &["backup", "create", NAME]);

    // The old version is killed as it changes a setting.
    world.set_field("/configuration", json!("heartbeat = 40\n"));
    let upgrade = Running::start(world.admin_command(&old).args(["upgrade", NAME]).args(CONFIRM));
    let is_deployed = || world.helm(&["get", "values", NAME]).stdout.contains("heartbeat");
    assert!(becomes(STEP, is_deployed), "{}", upgrade.stderr());
    upgrade.signal("KILL");
    upgrade.wait(STEP);

    run(world, &["upgrade", NAME]).expect(0);
    assert_eq!(world.assert_healthy()["lastBackup"]["messages"], 2 * MESSAGES);
    drain(world, &password);

    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).expect(0).json();
    assert_eq!(list["backups"][0]["messages"], 2 * MESSAGES);
    run(world, &["backup", "verify", NAME]).expect(0);
    run(world, &["backup", "restore", NAME]).expect(0);
    drain(world, &password);
}

fn as_job(world: &mut World) {
    let old = build("3d7f3ec4");
    let tagged = [(old.as_path(), "old"), (old.as_path(), "also-old"), (program::mqctl(), "new")];
    for (binary, tag) in tagged {
        add_images(&[&format!("{}:{tag}", binary.display())]);
    }

    run_old(world, &old, &["install", NAME]);
    let (_server, repository) = serve_repository(world);
    let settings = json!({"repository": repository, "schedule": "0 2 1 1 *", "secret": "restic", "image": "mqctl-job:old"});
    world.set_field("/backup", settings);
    run_old(world, &old, &["upgrade", NAME]);

    let back_up = |world: &World, job: &str| {
        world.namespace.kubectl(&["create", "job", job, "--from=cronjob/mq-backup"]);
        world.namespace.kubectl(&[
            "wait",
            "--for=condition=complete",
            "--timeout=300s",
            &format!("job/{job}"),
        ]);
    };

    // Neither attempt keeps the old job from working.
    world.set_field("/configuration", json!("heartbeat = 40\n"));
    run(world, &["upgrade", NAME]).expect(78).assert_stderr(&["set `backup.image`"]);
    world.set_field("/backup/image", json!("mqctl-job:also-old"));
    run(world, &["upgrade", NAME]).expect(78).assert_stderr(&["too old to read journal format"]);
    back_up(world, "with-old");

    world.set_field("/backup/image", json!("mqctl-job:new"));
    run(world, &["upgrade", NAME]).expect(0);
    back_up(world, "with-new");
    let list = world.mqctl(&["backup", "list", NAME, "-o", "json"]).expect(0).json();
    assert_eq!(list["backups"].as_array().unwrap().len(), 2);
}

/// What an earlier version deployed doesn't get in the way, and can be corrected.
fn misread_text(world: &mut World) {
    let password_file = world.work().join("profiles/password");
    std::fs::write(&password_file, "\u{feff}Typed-by-hand-4711\r\n").unwrap();
    world.set_field("/credentials", json!({"password": {"file": "password"}}));
    world.set_field("/configuration", json!("cluster_name = köln\n"));
    World::run(world.admin_command(build("3d7f3ec4")).args(["install", NAME]).args(CONFIRM));
    world.namespace.shell(world.pod(0), "rabbitmqctl add_user reports reports");

    let codes = |world: &World| -> Vec<String> {
        let report = world.mqctl(&["doctor", NAME, "-o", "json"]).expect(0).json();
        let findings = report["findings"].as_array().unwrap().iter();
        let codes = findings.map(|finding| finding["code"].as_str().unwrap().to_owned());
        codes.filter(|code| code == "MISREAD" || code == "WEAK-PASSWORD").collect()
    };
    run(world, &["upgrade", NAME]).expect(0);
    assert_eq!(codes(world).len(), 3);

    world.mqctl(&["definitions", "export", NAME, "--file", "saved.json"]).expect(0);
    world.mqctl(&["definitions", "import", NAME, "saved.json", "--yes"]).expect(0);
    world.mqctl(&["rebuild", NAME, "--dry-run"]).expect(0);

    world.set_field("/configuration", json!("cluster_name = koeln\n"));
    run(world, &["upgrade", NAME]).expect(0);
    std::fs::write(&password_file, "\u{feff}Another-one-of-32-characters-ok!\r\n").unwrap();
    run(world, &["credentials", "rotate", NAME]).expect(0);
    assert_eq!(world.credentials().agree().password(), "Another-one-of-32-characters-ok!");
    assert_eq!(codes(world), ["WEAK-PASSWORD"]);
}
