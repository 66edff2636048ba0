//! A stale checkout never brings back a secret that was rotated out.

use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::all_brokers_waiting;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];
const ROTATE_COOKIE: [&str; 5] = ["credentials", "rotate", "prodmq", "--cookie", "--yes"];
const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const SECRET: &str = "cluster/secret.prodmq-mqctl-credentials";

/// Returns a checkout that still has the original secrets after another checkout ran these
/// rotations.
fn outdated_after(rotations: &[&[&str]]) -> World {
    let world = World::installed();
    for rotation in rotations {
        world.run(rotation).assert_exit(0);
    }
    world.secrets_file(COOKIE, PASSWORD);
    world
}

#[track_caller]
fn assert_refused(world: &World, args: &[&str]) -> Transcript {
    let run = world.run(args).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("profiles/prodmq.secrets.yaml is outdated"), "{run}");
    assert!(!run.stderr.contains("credentials rotate"), "{run}");
    run
}

/// Runs the command at the end of the first hint, and confirms its plan.
#[track_caller]
fn follow_hint(world: &World, refused: &Transcript) {
    let command = refused.hint();
    let script = format!("mqctl() {{ \"$0\" \"$@\" --yes; }}; PATH=$PATH:/bin; {command}");
    world.transcribe(&[command], &mut world.shell(&script, &[])).assert_exit(0);
}

#[track_caller]
fn assert_gone(world: &World, secret: &str) {
    let read = |file| std::fs::read_to_string(world.path(file)).unwrap();
    assert!(!read(SECRET).contains(&objects::base64(secret)), "the Secret has {secret}");
    assert!(!read(SECRETS_FILE).contains(secret), "the secrets file has {secret}");
}

#[test]
fn every_change_refuses_a_password_that_was_retired_two_rotations_ago() {
    let world = outdated_after(&[&ROTATE, &ROTATE]);
    for args in [
        &ROTATE_COOKIE[..],
        &INSTALL,
        &["upgrade", "prodmq", "--yes"],
        &["restart", "prodmq", "--yes"],
        &["rebuild", "prodmq", "--confirm", "prodmq"],
    ] {
        assert_refused(&world, args);
    }

    follow_hint(&world, &assert_refused(&world, &ROTATE));
    world.run(&ROTATE).assert_exit(0);
    assert_gone(&world, PASSWORD);
}

#[test]
fn refuses_a_retired_cookie() {
    let world = outdated_after(&[&ROTATE_COOKIE]);
    let refused = assert_refused(&world, &ROTATE_COOKIE);
    assert!(refused.stderr.contains("the Erlang cookie in it was retired"), "{refused}");

    follow_hint(&world, &refused);
    assert_gone(&world, COOKIE);
}

#[test]
fn commands_that_compare_name_the_outdated_file() {
    let world = outdated_after(&[&ROTATE]);
    for args in [&["status", "prodmq"][..], &["credentials", "show", "prodmq"]] {
        let output = world.run(args).output();
        assert!(output.contains("prodmq.secrets.yaml is outdated"), "{output}");
        assert!(output.contains("mqctl credentials adopt prodmq"), "{output}");
    }
}

#[test]
fn a_purge_does_not_forget_retired_secrets() {
    let world = outdated_after(&[&ROTATE]);
    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);

    follow_hint(&world, &assert_refused(&world, &INSTALL));
    world.run(&INSTALL).assert_exit(0);
    assert_gone(&world, PASSWORD);
}

#[test]
fn a_lost_secret_is_not_restored_from_an_outdated_file() {
    let world = outdated_after(&[&ROTATE, &ROTATE_COOKIE]);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.remove(SECRET);
    assert_refused(&world, &INSTALL);

    let not_found = world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(78);
    assert!(
        not_found.stderr.contains("mqctl credentials adopt prodmq --new-password"),
        "{not_found}"
    );
    world.run(&["credentials", "adopt", "prodmq", "--new-password", "--yes"]).assert_exit(0);
    world.run(&INSTALL).assert_exit(0);
    assert_gone(&world, PASSWORD);
    assert_gone(&world, COOKIE);
}

#[test]
fn a_recovery_does_not_restore_the_secret_from_an_outdated_file() {
    let record = "cluster/secret.prodmq-mqctl-retired";
    let rotated = outdated_after(&[&ROTATE_COOKIE]);
    let world = all_brokers_waiting();
    std::fs::copy(rotated.path(record), world.path(record)).unwrap();
    world.remove(SECRET);

    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    assert!(run.stderr.contains("is outdated") && !world.path(SECRET).exists(), "{run}");
}

/// The brokers started from an old copy of their volumes.
#[test]
fn replaces_a_retired_password_that_the_brokers_accept() {
    let world = outdated_after(&[&ROTATE]);
    world.object("runs-with", &objects::broker_credentials(None, PASSWORD, PASSWORD));
    let refused = world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(78);
    refused.assert_unchanged();

    follow_hint(&world, &refused);
    assert_gone(&world, PASSWORD);
    world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
}

#[test]
fn refuses_a_source_that_returns_to_a_retired_password() {
    let world = World::installed();
    world.profile(
        "prodmq",
        &format!("{PROFILE}credentials: {{password: {{env: BROKER_PASSWORD}}}}\n"),
    );
    world.run_with(("BROKER_PASSWORD", "second-password-0123"), &ROTATE).assert_exit(0);

    let run = world.run_with(("BROKER_PASSWORD", PASSWORD), &ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("BROKER_PASSWORD is outdated: its password was retired"), "{run}");
}
