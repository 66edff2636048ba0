//! Secrets appear only in the intended standard input, and not in arguments, output, logs or other
//! files.

use crate::fixtures::assertions::{assert_not_leaked, contains_secret};
use crate::fixtures::network::LOAD_BALANCER_IP;
use crate::harness::objects::{COOKIE, PASSWORD, base64};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

/// The lifecycle commands that use secrets, including both an empty and a non-empty plan.
const LIFE: [&[&str]; 10] = [
    &["export", "prodmq", "profile"],
    &["plan", "prodmq"],
    &["install", "prodmq", "--yes"],
    &["install", "prodmq"],
    &["status", "prodmq"],
    &["credentials", "show", "prodmq"],
    &["expose", "prodmq", "--source-range", "10.0.0.0/8", "--yes", "--timeout", "1s"],
    &["expose", "prodmq", "--remove", "--yes"],
    &["delete", "prodmq", "--yes"],
    &["delete", "prodmq", "--purge", "--confirm", "prodmq"],
];

/// Runs all commands with `-vv`, and searches for both secrets after each one.
fn live(world: &World, environment: (&str, &str), output: &str, may_hold: &[&str]) {
    let mut applied = 0;
    world.write("balancer", LOAD_BALANCER_IP);
    for verb in LIFE {
        let run =
            world.run_with(environment, &[verb, &["-vv", "-o", output]].concat()).assert_exit(0);
        let secrets = secrets_of(world);
        for secret in &secrets {
            assert_not_leaked(secret, &run);
            in_no_file(world, secret, may_hold);
        }
        applied += run
            .calls
            .iter()
            .filter(|call| ["create", "apply"].contains(&call.verb()))
            .map(|c| count(&c.stdin, &secrets))
            .sum::<usize>();
    }
    assert_eq!(applied, 7, "both secrets under all their keys went to the cluster, once");
}

fn count(text: &str, secrets: &[String]) -> usize {
    secrets.iter().map(|secret| text.matches(&format!("\"{}\"", base64(secret))).count()).sum()
}

/// Returns the test secrets, or the generated ones from the secrets file.
fn secrets_of(world: &World) -> Vec<String> {
    let kept = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap_or_default();
    let values =
        kept.lines().filter_map(|line| Some(line.split_once(": ")?.1.trim_matches('"').to_owned()));
    let mut secrets: Vec<String> = values.filter(|value| !value.contains(' ')).collect();
    secrets.extend([COOKIE.to_owned(), PASSWORD.to_owned()]);
    secrets.sort();
    secrets.dedup();
    secrets
}

#[track_caller]
fn in_no_file(world: &World, secret: &str, may_hold: &[&str]) {
    for (file, bytes) in world.files() {
        let text = String::from_utf8_lossy(&bytes);
        assert!(may_hold.contains(&file.as_str()) || !contains_secret(&text, secret), "in {file}");
    }
}

const NO_VARIABLE: (&str, &str) = ("UNUSED", "1");

#[test]
fn hides_secrets_from_the_secrets_file() {
    live(&World::with_secrets(), NO_VARIABLE, "text", &[SECRETS_FILE]);
}

#[test]
fn hides_secrets_from_the_secrets_file_in_json() {
    live(&World::with_secrets(), NO_VARIABLE, "json", &[SECRETS_FILE]);
}

#[test]
fn hides_generated_secrets() {
    live(&World::new(), NO_VARIABLE, "text", &[SECRETS_FILE]);
}

/// Takes the password from a source in the profile, and the cookie from the secrets file.
fn sourced(source: &str) -> World {
    let world = World::with_secrets();
    world.profile("prodmq", &format!("{PROFILE}credentials: {{password: {source}}}\n"));
    let kept = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    world.write(SECRETS_FILE, kept.lines().next().unwrap());
    world
}

#[test]
fn hides_secrets_from_the_environment() {
    live(
        &sourced("{env: RABBITMQ_PASSWORD}"),
        ("RABBITMQ_PASSWORD", PASSWORD),
        "json",
        &[SECRETS_FILE],
    );
}

#[test]
fn hides_secrets_from_a_file() {
    let world = sourced("{file: ../password.txt}");
    world.write("work/password.txt", PASSWORD);
    live(&world, NO_VARIABLE, "text", &[SECRETS_FILE, "work/password.txt"]);
}

#[test]
fn hides_secrets_from_a_command() {
    let world = sourced("{command: [../password.sh]}");
    world.write("work/password.sh", &format!("#!/bin/sh\necho {PASSWORD}\n"));
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    std::fs::set_permissions(world.path("work/password.sh"), executable).unwrap();
    live(&world, ("MQCTL_ALLOW_COMMANDS", "1"), "json", &[SECRETS_FILE, "work/password.sh"]);
}

#[test]
fn hides_secrets_in_errors() {
    let world = World::installed();
    world.secrets_file("ANOTHERCANARYCOOKIE", PASSWORD);
    assert_not_leaked(PASSWORD, &world.run(&["install", "prodmq", "--yes", "-vv"]).assert_exit(78));
    let world = World::with_secrets();
    // A server that echoes its input, as an admission webhook might.
    let echo =
        format!("error: bad object {}\nError from server: admission denied", base64(PASSWORD));
    world.respond("kubectl * create * <*Lease*", 1, "", &echo);
    assert_not_leaked(PASSWORD, &world.run(&["install", "prodmq", "--yes", "-vv"]).assert_exit(1));
}
