//! Passwords with a byte order mark, and passwords that only look like a placeholder.

use super::{INSTALL, assert_refused, with_lines};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::credentials::secret_data;
use crate::harness::objects::{self, COOKIE, base64};
use crate::harness::world::{SECRETS_FILE, World};

const MARKED: &str = "\u{feff}Typed-by-hand-4711";
const FROM_FILE: &str = "credentials: {password: {file: password.txt}}\n";
const SECRET: &str = "prodmq-mqctl-credentials";

fn installed_with_mark() -> World {
    let world = World::installed();
    world.object(&format!("secret.{SECRET}"), &objects::secret(COOKIE, MARKED));
    world.remove(SECRETS_FILE);
    world
}

#[test]
fn a_password_that_is_in_use_keeps_its_mark_until_it_is_rotated() {
    let world = with_lines(installed_with_mark(), FROM_FILE);
    world.write("work/profiles/password.txt", MARKED);
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(secret_data(&world, SECRET)["password"], base64(MARKED));

    let report = with_doctor_probes(world.copy()).run(&DOCTOR).assert_exit(0).stdout;
    assert!(
        report.contains("byte order mark") && report.contains("mqctl credentials rotate prodmq"),
        "{report}"
    );

    world.write("work/profiles/password.txt", "\u{feff}Another-one-0815");
    world.run(&["credentials", "rotate", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(secret_data(&world, SECRET)["password"], base64("Another-one-0815"));
}

#[test]
fn the_secrets_file_can_hold_such_a_password() {
    let world = installed_with_mark();
    world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(0);

    assert!(std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap().contains("\\ufeffTyped"));
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
}

#[test]
fn a_doubtful_password_from_a_source_needs_the_release_name() {
    for (password, words) in [(MARKED, "byte order mark"), ("$ECRET_2020", "unresolved reference")]
    {
        let world = with_lines(World::new(), "credentials: {password: {env: MQ_PASSWORD}}\n");
        assert_refused(world.run_with(("MQ_PASSWORD", password), &INSTALL), words);

        world
            .run_with(("MQ_PASSWORD", password), &["install", "prodmq", "--confirm", "prodmq"])
            .assert_exit(0);
        assert_eq!(secret_data(&world, SECRET)["password"], base64(password));
    }
}
