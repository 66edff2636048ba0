//! Runs the container command of a force boot in a real shell.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::outages::stopped_on_chart;
use crate::harness::transcript::Transcript;
use crate::recover::force_boot_by_chart::FORCE;

const NODE: &str = "rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local";
/// The parent of the data directories in this chart.
const BASE: &str = "/opt/bitnami/rabbitmq/.rabbitmq/mnesia";

/// Creates a volume containing this broker's files.
fn volume(node: &str) -> TempDir {
    let volume = tempfile::tempdir().unwrap();
    fs::create_dir(volume.path().join(node)).unwrap();
    fs::write(volume.path().join(node).join("schema.DAT"), "").unwrap();
    volume
}

/// Forces a boot with this method. The broker container has this command.
fn forced(via: &str, words: &Value) -> Transcript {
    let world = stopped_on_chart("bitnami");
    let mut set = stateful_set_with_policy("OrderedReady", false);
    let broker = &mut set["spec"]["template"]["spec"]["containers"][0];
    words.as_object().unwrap().iter().for_each(|(key, value)| broker[key] = value.clone());
    world.object("statefulset.prodmq", &set);
    world.run(&FORCE.map(|word| if word == "chart" { via } else { word })).assert_exit(0)
}

/// Returns the first script that contains this text.
fn script(run: &Transcript, part: &str) -> String {
    run.calls.iter().find(|call| call.stdin.contains(part)).unwrap().stdin.clone()
}

fn runs(script: &str, volume: &Path, variables: &[(&str, &str)]) {
    let script = script.replace(BASE, &volume.display().to_string());
    let mut sh = Command::new("sh");
    sh.args(["-c", &script])
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .envs(variables.iter().copied());
    assert!(sh.status().unwrap().success(), "{script}");
}

/// Some charts do not set the broker name in the container's environment.
#[test]
fn writes_and_removes_force_load_in_the_data_folder() {
    let run = forced("file", &json!({}));
    let (lay, remove) =
        (script(&run, "touch \"$dir/force_load\""), script(&run, "rm -f \"$dir/force_load\""));
    let here = |node: &str, variables: &[(&str, &str)]| {
        let volume = volume(node);
        let file = volume.path().join(node).join("force_load");
        runs(&lay, volume.path(), variables);
        assert!(file.exists(), "{variables:?}");
        runs(&remove, volume.path(), variables);
        assert!(!file.exists(), "{variables:?}");
    };
    here(NODE, &[]);
    here("mq@prodmq-2", &[("RABBITMQ_NODENAME", "mq@prodmq-2")]);
    let volume = volume("n");
    let dir = volume.path().join("n").display().to_string();
    runs(&lay, volume.path(), &[("RABBITMQ_MNESIA_DIR", &dir)]);
    assert!(volume.path().join("n/force_load").exists());
}

/// Creates fake executables that print their name.
fn stand_in(dir: &Path, name: &str, says: &str) {
    let file = dir.join(name);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, format!("#!/bin/sh\n{says}\n")).unwrap();
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Runs the forced container in an image with these programs. Returns its output and whether
/// `force_load` exists.
fn started(words: &Value, programs: &[&str]) -> (String, bool) {
    let image = volume(NODE);
    let at = image.path().display().to_string();
    stand_in(image.path(), "bin/hostname", "echo prodmq-2");
    programs.iter().for_each(|program| stand_in(image.path(), program, "echo \"${0##*/} $*\""));
    let set: Value =
        serde_json::from_str(&script(&forced("statefulset", words), "mqctl-forced")).unwrap();
    let broker = &set["spec"]["template"]["spec"]["containers"][0];

    // The arguments would survive an apply without them if the operator owned them.
    assert_eq!(broker["args"], words["args"]);
    let lists = ["command", "args"].into_iter().filter_map(|field| broker[field].as_array());

    let here = |word: &Value| {
        let word = word.as_str().unwrap().replace("/tmp/mqctl-forced", &format!("{at}/forced"));
        word.replace(BASE, &at).replace("/opt/bitnami/", &format!("{at}/bitnami/"))
    };
    let command: Vec<String> = lists.flatten().map(here).collect();
    let mut container = Command::new(&command[0]);
    container.args(&command[1..]).env_clear().env("PATH", format!("{at}/bin:/usr/bin:/bin"));
    let ran = container.output().unwrap();
    let said = [ran.stdout, ran.stderr].concat();
    let laid = image.path().join(NODE).join("force_load").exists();
    (String::from_utf8(said).unwrap().trim().replace(&at, ""), laid)
}

#[test]
fn forced_container_starts_the_command_of_its_image() {
    let (own, args) = (
        json!({"command": ["echo", "own"], "args": ["a b"]}),
        json!({"args": ["rabbitmq-server", "-x"]}),
    );
    let official = "bin/docker-entrypoint.sh";
    let vendor = "bitnami/scripts/rabbitmq/entrypoint.sh";
    let comes_to = |words: &Value, programs: &[&str], expected: &str| {
        assert_eq!(started(words, programs), (expected.to_owned(), true));
    };
    comes_to(&own, &[official], "own a b");
    comes_to(&json!({}), &[official, vendor], "docker-entrypoint.sh rabbitmq-server");
    comes_to(&args, &[official], "docker-entrypoint.sh rabbitmq-server -x");
    comes_to(&json!({}), &[vendor], "entrypoint.sh /bitnami/scripts/rabbitmq/run.sh");
    comes_to(&args, &[vendor], "entrypoint.sh rabbitmq-server -x");
    let (said, _) = started(&json!({}), &[]);
    assert!(
        said.starts_with(
            "mqctl: cannot start the server: the chart sets no command, and the image has"
        ),
        "{said}"
    );
}
