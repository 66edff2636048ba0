//! Pipes and devices as input files, which would block mqctl.

use std::os::unix::fs::symlink;
use std::process::Command;

use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};
use stand_in::Call;

const BLOCKING: [&str; 2] = ["pipe", "device"];

/// Replaces the file with either a pipe that has no writer or a device that never reaches EOF.
fn block(world: &World, what: &str, file: &str) {
    std::fs::remove_file(world.path(file)).ok();
    if what == "device" {
        symlink("/dev/zero", world.path(file)).unwrap();
    } else {
        assert!(
            Command::new("mkfifo")
                .args(["-m", "600"])
                .arg(world.path(file))
                .status()
                .unwrap()
                .success()
        );
    }
}

#[test]
fn rejects_pipes_and_devices_as_input_files() {
    let sources = format!("{PROFILE}credentials: {{password: {{file: blocking}}}}\n");
    let definitions = format!("{PROFILE}definitions: blocking\n");
    let chart =
        format!("{PROFILE}chart: {{ref: ./blocking.tgz}}\nimage: {{repository: a, tag: 4.2.0}}\n");
    let cases = [
        (PROFILE, "work/profiles/prodmq.yaml", 65),
        (PROFILE, SECRETS_FILE, 65),
        (&sources, "work/profiles/blocking", 65),
        (&definitions, "work/profiles/blocking", 65),
        (&chart, "work/profiles/blocking.tgz", 65),
    ];
    for (profile, file, code) in cases {
        for what in BLOCKING {
            let world = World::with_secrets();
            world.secrets_file(COOKIE, PASSWORD);
            world.profile("prodmq", profile);
            block(&world, what, file);
            // Don't take a transcript, since that reads every file too.
            let output = world.command(&["install", "prodmq", "--yes"]).output().unwrap();
            let stderr = String::from_utf8(output.stderr).unwrap();
            assert_eq!(output.status.code(), Some(code), "{file}: {stderr}");
            assert!(world.calls().iter().all(Call::is_read), "{file}: something was changed");
            assert!(stderr.contains("not a regular file"), "{what}: {stderr}");
            assert!(
                stderr.contains(file.rsplit('/').next().unwrap()),
                "the file is named: {stderr}"
            );
        }
    }
}

#[test]
fn rejects_a_password_file_that_is_too_large() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}credentials: {{password: {{file: large}}}}\n"));
    world.write("work/profiles/large", &"x".repeat((1 << 20) + 1));
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(65);
    assert!(run.stderr.contains("larger than 1 MiB"), "{run}");
}

#[test]
fn accepts_dev_null_as_an_empty_kubeconfig() {
    let run = World::with_secrets()
        .run_with(("KUBECONFIG", "/dev/null"), &["install", "prodmq", "--dry-run"]);
    assert!(!run.stderr.contains("/dev/null"), "{run}");
}
