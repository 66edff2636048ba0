//! Scripts for pods, in a real shell whose tools are missing, broken or not GNU's.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::{Command, Output};

/// Runs a script from `src`, with `replacement` in place of one tool.
fn run(script: &str, args: &[&str], tool: &str, replacement: &str) -> Output {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(tool);
    fs::write(&file, format!("#!/bin/sh\n{replacement}\n")).unwrap();
    fs::set_permissions(file, Permissions::from_mode(0o755)).unwrap();

    shell(script)
        .args(args)
        .current_dir(&dir)
        .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()))
        .env("MQCTL_HOST", "q-0")
        .env("MQCTL_RECEIPT", dir.path().join("receipt"))
        .output()
        .unwrap()
}

fn shell(script: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.arg(format!("{}/../src/{script}", env!("CARGO_MANIFEST_DIR")));
    shell
}

#[test]
#[ignore = "needs /proc and GNU tools; tests/run includes it"]
fn a_guard_fails_without_its_tool() {
    let volume = tempfile::tempdir().unwrap();
    let copy = [".", volume.path().to_str().unwrap()];

    for (script, args, tool) in [
        ("chart/builtin/files/peer-check.sh", &[][..], "grep"),
        ("operations/backup/try_tools.sh", &[], "tar"),
        ("operations/backup/restartable.sh", &["true", "id"], "grep"),
        ("operations/backup/move_volumes/copy.sh", &copy, "sort"),
    ] {
        let output = run(script, args, tool, "exit 127");
        assert!(
            matches!(output.status.code(), Some(1 | 127)),
            "{script} without {tool}: {output:?}"
        );
    }
}

#[test]
fn the_start_gate_names_a_missing_tool() {
    let mut gate = shell("chart/builtin/files/start-gate.sh");
    let output = gate.env("PATH", "/nowhere").env("HOME", "/nowhere").output().unwrap();

    assert_eq!(output.status.code(), Some(127));
    assert_eq!(output.stderr, b"start-gate: cat is missing from the image\n");
}

#[test]
#[ignore = "needs setsid; tests/run includes it"]
fn a_time_limit_ends_the_whole_command_with_busybox() {
    let like_busybox = r#"[ "$1" = -s ] || exit 1
        (sleep "$3"; kill -"$2" $$) >/dev/null 2>&1 &
        shift 3; exec "$@""#;
    let within = |seconds, command| {
        let args = ["-k", "2", seconds, "sh", "-c", command];
        let output = run("system/process/time_limit.sh", &args, "timeout", like_busybox);
        (output.status.code(), output.stdout)
    };

    assert_eq!(within("60", "exit 3"), (Some(3), vec![]));
    assert_eq!(
        within("0.2", "trap 'exit 0' TERM; (sleep 60; echo survived) & wait"),
        (Some(124), vec![])
    );
}

#[test]
fn checks_whether_another_user_could_write_to_a_database() {
    const SCRIPT: &str = "operations/chart_switch/probe/data_access.sh";

    let volume = tempfile::tempdir().unwrap();
    let root = volume.path().to_str().unwrap();
    let database = format!("{root}/rabbit@q-0.q-headless");
    fs::create_dir(&database).unwrap();
    let group = fs::metadata(&database).unwrap().gid().to_string();

    let chmod = |path: &str, mode| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    let verdict = |pod: &str, user: &str, groups: &str| {
        let output = shell(SCRIPT).args([root, pod, user, groups]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };

    assert_eq!(verdict("q-0", "", ""), "missing\n");
    let flags = format!("{database}-feature_flags");
    fs::write(&flags, "[].").unwrap();
    chmod(&flags, 0o666);

    chmod(root, 0o777);
    chmod(&database, 0o755);
    assert_eq!(verdict("q-0", "", ""), "writable\n");
    assert_eq!(verdict("q-1", "", ""), "missing\n");
    assert_eq!(verdict("q-0", "54321", &group), format!("denied {database}\n"));

    chmod(&database, 0o775);
    assert_eq!(verdict("q-0", "54321", &group), "writable\n");
    assert_eq!(verdict("q-0", "54321", "54321"), format!("denied {database}\n"));

    assert!(!run(SCRIPT, &[root, "q-0", "", ""], "find", "exit 127").status.success());
}
