//! A file whose hash differs from an existing user's. The end-to-end tests run the Erlang code.

use serde_json::{Value, json};

use crate::fixtures::assertions::imported_definitions;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const LEAKED: &str = "AQIDBENfDlUEy57NkRJitccUlRrNqUkZilROOL3xpJdEUTcO";
const CURRENT: &str = "BAMCAUNfDlUEy57NkRJitccUlRrNqUkZilROOL3xpJdEUTcO";
const COMMANDS: [&[&str]; 4] = [
    &["install", "prodmq"],
    &["upgrade", "prodmq"],
    &["definitions", "sync", "prodmq"],
    &["definitions", "import", "prodmq", "profiles/d.json"],
];

fn definitions(hash: &str, tags: &[&str]) -> Value {
    json!({"users": [{"name": "shop", "tags": tags, "password_hash": hash}]})
}

/// The brokers have `imported` once they've been asked to import something.
fn with_file(file: &Value, imported: &Value) -> World {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.write("work/profiles/d.json", &file.to_string());
    world.object("definitions.json", &definitions(CURRENT, &[]));
    let export = format!("mqctl {imported}");
    world.respond_after("*definitions:import", "*definitions:export", 0, &export, "");
    world
}

fn keeps_passwords(run: &Transcript) -> Vec<Value> {
    let imports = run.calls.iter().filter(|call| call.fits("*definitions:import"));
    imports.map(|call| call.input()["keepsPasswords"].take()).collect()
}

#[test]
fn keeps_the_password_and_exits_with_3() {
    let world = with_file(&definitions(LEAKED, &[]), &Value::Null);
    for command in COMMANDS {
        let run = world.run(&[command, &["--yes"]].concat()).assert_exit(3);
        run.assert_unchanged();
        assert!(run.stderr.contains("kept the password of `shop`"), "{run}");
        assert!(
            run.stderr.contains("--confirm prodmq") && !run.stdout.contains("is ready"),
            "{run}"
        );
    }

    let report = world.run(&["upgrade", "prodmq", "--yes", "-o", "json"]).assert_exit(3).json();
    assert_eq!(report["exitCode"], 3);
    world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
}

#[test]
fn applies_the_rest() {
    for command in COMMANDS {
        let world = with_file(
            &definitions(LEAKED, &["monitoring"]),
            &definitions(CURRENT, &["monitoring"]),
        );
        let run = world.run(&[command, &["--yes"]].concat()).assert_exit(3);
        assert_eq!(keeps_passwords(&run), [true], "{run}");
        assert!(
            run.stderr.contains("monitoring") && !run.stderr.contains("password_hash"),
            "{run}"
        );
        assert_eq!(world.journal()["history"][0]["outcome"], "succeeded");
    }
}

#[test]
fn replaces_the_password_with_the_release_name() {
    for command in COMMANDS {
        let world = with_file(&definitions(LEAKED, &[]), &definitions(LEAKED, &[]));
        let run = world.run(&[command, &["--confirm", "prodmq"]].concat()).assert_exit(0);
        assert_eq!(keeps_passwords(&run), [false], "{run}");
        assert!(imported_definitions(&run)[0].contains(LEAKED), "{run}");
        assert!(run.stderr.contains("the current password for `shop` will stop working"), "{run}");
    }
}

#[test]
fn the_name_does_not_cover_a_password_that_the_plan_could_not_show() {
    let world = with_file(&definitions(LEAKED, &[]), &Value::Null);
    world.refuse_times("*definitions:export", 1, "the broker is not running");
    let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(3);
    assert!(keeps_passwords(&run).is_empty() && run.stderr.contains("kept the password"), "{run}");
}
