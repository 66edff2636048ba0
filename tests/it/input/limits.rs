//! Input past a limit is refused before it's loaded. `benches/inputs` measures how quickly.

use std::fs::File;

use sha2::{Digest as _, Sha256};

use super::{DEFINITIONS, INSTALL, OFFLINE, assert_refused, with_lines};
use crate::harness::world::{SECRETS_FILE, World};

#[test]
fn aliases_are_refused_before_they_are_expanded() {
    // These would take terabytes.
    let bomb =
        format!("values:\n  a: &a [{}]\n  b: [{}]\n", "x,".repeat(200_000), "*a,".repeat(200_000));

    assert_refused(with_lines(World::new(), &bomb).run(&OFFLINE), "not supported");

    let world = World::with_secrets();
    world.write(SECRETS_FILE, &bomb);
    assert_refused(world.run(&OFFLINE), "not supported");

    world.write("work/values.yaml", &bomb);
    let run = world.run(&["init", "other", "--values", "values.yaml", "--yes"]);
    assert!(run.stderr.contains("stand for more than 16 MiB"), "{run}");
}

#[test]
fn large_files_are_refused() {
    let world = with_lines(World::new(), "definitions: definitions.json\n");
    File::create(world.path(DEFINITIONS)).unwrap().set_len(257 << 20).unwrap();
    assert_refused(world.run(&OFFLINE), "larger than 256 MiB");

    let log = File::open(world.path(DEFINITIONS)).unwrap();
    let output = world.command(&["explain"]).stdin(log).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("larger than 128 MiB"), "{output:?}");
}

#[test]
fn the_output_of_a_source_command_is_bounded() {
    let world = with_lines(World::new(), "credentials: {password: {command: [/usr/bin/yes]}}\n");
    assert_refused(
        world.run(&[&INSTALL[..], &["--allow-commands"]].concat()),
        "printed more than 1 MiB",
    );
}

/// Comments in rabbitmq.conf that don't compress.
fn configuration(kibibytes: usize) -> String {
    let line = |number: usize| format!("  # {:x}\n", Sha256::digest(number.to_le_bytes()));
    format!("configuration: |\n{}", (0..kibibytes * 15).map(line).collect::<String>())
}

#[test]
fn says_so_if_the_profile_is_too_large_to_record() {
    let world = with_lines(World::new(), &configuration(140));
    let plan = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0).stdout;
    assert!(plan.contains("the cluster keeps no copy"), "{plan}");
}

#[test]
fn refuses_a_release_that_kubernetes_cannot_store() {
    let lines = configuration(950);
    let world = with_lines(World::new(), &lines);
    let config_map = serde_json::json!({"kind": "ConfigMap", "metadata": {"name": "prodmq"}, "data": {"conf": lines}});
    world.object("next", &serde_json::json!({"manifest": config_map.to_string()}));

    assert_refused(world.run(&INSTALL), "Kubernetes can't store this release");
}
