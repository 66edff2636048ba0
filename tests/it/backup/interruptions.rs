//! Copies whose connection drops, and brokers that stop waiting for mqctl.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use serde_json::json;

use super::{CREATE, copyable, let_brokers_be_copied};
use crate::fixtures::backups::ready_for_backup;
use crate::fixtures::cluster::edit_object;

#[test]
fn a_truncated_copy_starts_over() {
    let world = ready_for_backup(1 << 20);
    world.respond_once("kubectl * exec * tar *-C *", "");
    let_brokers_be_copied(&world);

    let run = world.run(&CREATE).assert_exit(0);
    assert_eq!(run.calls.iter().filter(|call| call.has("tar")).count(), 4, "{run}");
}

#[test]
fn a_copy_is_rejected_once_the_watchdog_has_acted() {
    let world = copyable();
    world.answer("kubectl * exec *mqctl_watchdog:renew*", &json!(false));

    let run = world.run(&CREATE).assert_exit(1);
    assert!(run.stderr.contains("started while it was being copied"), "{run}");
    assert!(!world.files_below("work/backups").keys().any(|file| file.ends_with("manifest.json")));
}

#[test]
fn the_plan_says_if_the_liveness_probe_rules_out_a_watchdog() {
    let stays_down = |script: &str| {
        let world = copyable();
        edit_object(&world, "statefulset.prodmq", |set| {
            set["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] =
                json!({"exec": {"command": ["/bin/bash", "-ec", script]}});
        });
        let plan = world.run(&[&CREATE[..], &["--dry-run"]].concat()).assert_exit(0).stdout;
        plan.contains("stopped brokers stay down")
    };

    assert!(!stays_down("rabbitmq-diagnostics -q ping"));
    assert!(stays_down("rabbitmq-diagnostics -q ping && rabbitmq-diagnostics check_running"));
}

#[test]
#[ignore = "needs /proc; tests/run includes it"]
fn a_restarted_script_ends_the_earlier_attempt_and_succeeds_only_once() {
    const WRAPPER: &str = include_str!("../../../src/operations/backup/restartable.sh");
    let dir = tempfile::tempdir().unwrap();
    let attempt = |script| {
        let mut shell = Command::new("sh");
        shell.args(["-c", WRAPPER, "sh", script, "id"]).stdout(Stdio::piped());
        shell.env("MQCTL_RECEIPT", dir.path().join("receipt"));
        shell
    };

    let mut stuck = attempt("echo; cat").stdin(Stdio::piped()).spawn().unwrap();
    BufReader::new(stuck.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();

    assert_eq!(attempt("echo copied").output().unwrap().stdout, b"copied\n");
    assert!(!stuck.wait().unwrap().success());
    assert_eq!(attempt("echo copied").output().unwrap().stdout, b"");
}
