//! Unreadable objects are unknown. No command reports them as missing.

use crate::fixtures::releases::before_init;
use crate::harness::world::{SECRETS_FILE, World};

const EXPIRED: &str = "error: You must be logged in to the server (Unauthorized)";
const REFUSED: &str = "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?";

#[test]
fn credentials_show_does_not_report_an_unread_secret_as_missing() {
    for (words, code) in [(EXPIRED, 77), (REFUSED, 69)] {
        let world = World::new();
        world.respond("kubectl * get *", 1, "", words);
        let run = world.run(&["credentials", "show", "prodmq"]).assert_exit(code);
        assert!(
            run.stdout.contains("Secret in the cluster      unknown")
                && !run.stderr.contains("install"),
            "{run}"
        );
        let json =
            world.run(&["credentials", "show", "prodmq", "-o", "json"]).assert_exit(code).json();
        assert!(json["cluster"].is_null() && json["error"].is_string(), "{json:#}");
    }
}

#[test]
fn init_does_not_report_unread_storage_classes_as_missing() {
    let world = before_init();
    world.respond("kubectl *", 1, r#"{"items":[]}"#, EXPIRED);
    let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    assert!(
        run.stderr.contains("warning: cannot read the cluster")
            && !run.stderr.contains("StorageClass"),
        "{run}"
    );
}

#[test]
fn does_not_call_an_unlisted_storage_class_the_only_one() {
    let world = World::new();
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nstorage: {class: fast}\n");
    world.respond("kubectl * get storageclasses *", 1, "", REFUSED);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    assert!(
        run.stderr.contains("hint: kubectl --context test get storageclasses")
            && !run.stderr.contains("none"),
        "{run}"
    );
}

/// Without the old manifest, mqctl cannot know whether pods restart.
#[test]
fn does_not_treat_an_unread_manifest_as_empty() {
    let world = World::installed();
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nvalues: {podLabels: {a: b}}\n");
    world.respond("helm get manifest *", 1, "", "Error: Kubernetes cluster unreachable: EOF");
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(69).assert_unchanged();
}

/// A recovery may be in progress, and an install would undo it.
#[test]
fn rejects_an_install_if_the_recovery_note_is_unreadable() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    world.respond("kubectl * get * configmap/prodmq-mqctl-evidence*", 1, "", REFUSED);
    world.run(&["install", "prodmq", "--yes"]).assert_exit(69).assert_unchanged();
}

/// The file may contain the only copy of the cookie.
#[test]
fn keeps_an_unreadable_secrets_file() {
    let world = World::installed();
    // Overwriting preserves the file mode, which keeps it private.
    std::fs::write(world.path(SECRETS_FILE), b"erlangCookie: \"\xff\"\n").unwrap();
    let run = world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(65);
    run.assert_unchanged();
}

#[test]
fn unreadable_definitions_stop_plan_but_not_status() {
    let world = World::installed();
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\ndefinitions: none.json\n");
    world.run(&["plan", "prodmq"]).assert_exit(65);
    let run = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(
        run.stderr.contains("file not found; skipped comparing this file with the brokers"),
        "{run}"
    );
}

/// As in a pipeline: the Secret in the cluster contains the password.
#[test]
fn checks_the_password_without_a_secrets_file() {
    let asked = |world: &World| {
        let run = world.run(&["status", "prodmq"]);
        run.calls.iter().find(|call| call.verb() == "exec").unwrap().stdin.clone()
    };
    let world = World::installed();
    let with_file = asked(&world);
    world.remove(SECRETS_FILE);
    assert_eq!(asked(&world), with_file);
}

#[test]
fn does_not_confirm_credentials_without_an_answer() {
    let world = World::installed();
    world.respond(
        "kubectl * exec *",
        1,
        "",
        "Error from server (Forbidden): pods \"prodmq-0\" is forbidden",
    );
    let run = world.run(&["credentials", "show", "prodmq", "-o", "json"]).assert_exit(69);
    assert!(run.json()["agree"].is_null(), "{run}");
}
