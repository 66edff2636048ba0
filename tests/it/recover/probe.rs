//! Runs the volume-reading script in a real shell, against directories of broker files.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use crate::fixtures::outages::ordered_deadlock;

const PROBE: &str = include_str!("../../../src/diagnosis/outage/evidence/probe.sh");

/// Returns the broker and the unknown files that the script finds on the volume of `q-0`. The chart
/// stores the data in `nodes`.
fn found(files: &[&str]) -> (String, String) {
    found_where(files, |_| ())
}

/// Modifies the volume, then runs the script.
fn found_where(files: &[&str], happens: impl FnOnce(&Path)) -> (String, String) {
    let volume = tempfile::tempdir().unwrap();
    for file in files {
        let path = volume.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }
    fs::set_permissions(volume.path(), Permissions::from_mode(0o755)).unwrap();
    happens(volume.path());
    let (node, elsewhere) = read(volume.path());

    // Only root could delete a directory that the test has made unreadable.
    Command::new("chmod").args(["-R", "u+rwx"]).arg(volume.path()).status().unwrap();
    (node, elsewhere.replace(&volume.path().display().to_string(), "VOLUME"))
}

/// Runs the script as a normal user, because root can read all files.
fn run(volume: &Path, vm: &str) -> String {
    let at = volume.display();
    let script = format!("pod=q-0\nplace={at}/nodes\nvolume={at}\npods=\nvm={vm}\n{PROBE}");
    let mut sh = Command::new("sh");
    sh.args(["-c", &script]).env_clear().env("PATH", "/usr/bin:/bin").current_dir("/");
    if volume.metadata().unwrap().uid() == 0 {
        sh.uid(65534).gid(65534);
    }
    String::from_utf8(sh.output().unwrap().stdout).unwrap()
}

fn read(volume: &Path) -> (String, String) {
    let said = run(volume, "no");
    let line = |from: &str| said.split_once(from).unwrap().1.lines().next().unwrap().to_owned();
    let node = line(" node=").split(' ').next().unwrap().to_owned();
    (node, line("@@ elsewhere\n"))
}

#[test]
fn finds_the_data_folder_of_any_broker_name() {
    let cases =
        ["rabbit@q-0", "rabbit@q-0.q-nodes.n.svc.cluster.local", "broker@q-0.q-nodes.n.svc"];
    for node in cases {
        let beside = format!("nodes/{node}-plugins-expand/x");
        assert_eq!(
            found(&[&format!("nodes/{node}/schema.DAT"), &beside]),
            (node.to_owned(), String::new())
        );
    }
}

#[test]
fn volume_with_unknown_files_is_not_empty() {
    let elsewhere = |files: &[&str]| {
        let (node, elsewhere) = found(files);
        assert_eq!(node, "");
        elsewhere
    };
    let node = "mnesia/rabbit@q-0.q-nodes.n.svc";
    assert_eq!(elsewhere(&[&format!("{node}/schema.DAT")]), format!("VOLUME/{node}/schema.DAT"));
    assert_eq!(
        elsewhere(&["nodes/rabbit@old-0/msg_stores/x"]),
        "VOLUME/nodes/rabbit@old-0/msg_stores"
    );
    let copy = "nodes/mqctl-copy-of-rabbit@q-0/coordination/x";
    assert_eq!(elsewhere(&[copy]), "VOLUME/nodes/mqctl-copy-of-rabbit@q-0/coordination");
}

#[test]
fn volume_without_broker_files_is_empty() {
    for files in [
        &[][..],
        &["lost+found/schema.DAT"],
        &[".erlang.cookie", "nodes/rabbit@q-0-plugins-expand/x"],
    ] {
        assert_eq!(found(files), (String::new(), String::new()), "{files:?}");
    }
}

/// The script finds the directory, but can't list it as a different user.
#[test]
fn unreadable_volume_is_not_empty() {
    let files = ["nodes/rabbit@q-0/schema.DAT", "nodes/rabbit@q-0-feature_flags"];
    for (closed, mode) in [
        ("rabbit@q-0", 0o000),
        ("rabbit@q-0", 0o444),
        ("rabbit@q-0-feature_flags", 0o000),
        (".", 0o000),
    ] {
        let close = |volume: &Path| {
            fs::set_permissions(volume.join("nodes").join(closed), Permissions::from_mode(mode))
                .unwrap();
        };
        let (_, elsewhere) = found_where(&files, close);
        assert!(elsewhere.contains("Permission denied"), "{closed} {mode:o}: {elsewhere}");
    }
}

/// If mqctl treated the volume as empty, it would remove the broker from the cluster and lose its
/// data.
#[test]
fn never_gives_up_a_volume_read_at_the_wrong_path() {
    let file = "/data/b/rabbit@prodmq-1/schema.DAT";
    not_given_up(
        "",
        file,
        &format!("the volume contains data outside this chart's data directory: {file}"),
    );
    let words = "ls: can't open '/data/a/rabbit@prodmq-1/.': Permission denied";
    not_given_up(
        "rabbit@prodmq-1",
        words,
        &format!("cannot read some files on the volume: {words}"),
    );
}

fn not_given_up(node: &str, elsewhere: &str, why: &str) {
    let world = ordered_deadlock();
    let read = format!(
        "\n@@ id\npod=prodmq-1 node={node} now=1795345200\n@@ elsewhere\n{elsewhere}\n@@ times\n\n@@ end\n"
    );
    world.write("cluster/probe.prodmq-1", &read);
    let run = world.run(&["recover", "prodmq", "--yes"]).assert_exit(78);
    let words = run.output();
    assert!(words.contains(why) && !words.contains("recommended"), "{run}");
}

#[test]
fn ignores_a_cookie_that_an_earlier_chart_left_on_the_volume() {
    let volume = tempfile::tempdir().unwrap();
    let cookie = volume.path().join(".erlang.cookie");
    fs::write(&cookie, "outdated").unwrap();
    fs::set_permissions(cookie, Permissions::from_mode(0o660)).unwrap();

    // The script is written for Linux, and BSD's `stat` takes other flags.
    let stat = r#"stat() { command stat "$@" || command stat -f %Lp "$3"; }"#;

    // In a helper pod, the image's home directory is the volume.
    let finds_cookie = |home: &str| {
        let script =
            format!("pod=q-0\nplace=$HOME\nvolume=$HOME\nhome={home}\nvm=no\n{stat}\n{PROBE}");
        let mut sh = Command::new("sh");
        sh.args(["-c", &script]).env("HOME", volume.path());
        String::from_utf8(sh.output().unwrap().stdout).unwrap().contains("@@ cookie-mode\n660")
    };
    assert!(finds_cookie(""));
    assert!(!finds_cookie("/mqctl/home"));
}

#[test]
fn only_the_brokers_own_container_has_to_be_able_to_write() {
    let volume = tempfile::tempdir().unwrap();
    fs::set_permissions(volume.path(), Permissions::from_mode(0o555)).unwrap();

    for (vm, is_reported) in [("waits", true), ("no", false)] {
        let said = run(volume.path(), vm);
        assert_eq!(said.contains("and the container runs as"), is_reported, "{said}");
    }
}
