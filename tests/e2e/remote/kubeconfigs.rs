//! Unusual kubeconfigs, wrappers and environments. Wherever kubectl connects, mqctl must too.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// Uses the proxy, other kubectl processes and Helm, but needs no broker.
pub(super) const PREVIEW: [&str; 3] = ["install", NAME, "--dry-run"];

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::builtin(Helm::Three, KHEPRI, 1);
    let kubeconfigs = setup.test("unusual kubeconfigs", |world| {
        odd_syntax(world);
        relative_paths_in_several_files(world);
        rejected_file_is_not_quoted(world);
        wrapper_with_its_own_kubeconfig(world);
    });

    // `unshare` needs root, and so does the test cluster.
    let sandboxes = setup.test("kubectl in a sandbox", |world| sandboxed_kubectl(world));
    vec![kubeconfigs, sandboxes.on_test_cluster("ipv4")]
}

pub(super) fn user_kubeconfig(world: &World) -> Value {
    serde_json::from_slice(&fs::read(world.user().kubeconfig()).unwrap()).unwrap()
}

#[track_caller]
fn assert_both_connect(world: &World, prepare: impl Fn(&mut Command) -> &mut Command) {
    let mut kubectl = world.command("kubectl");
    World::run(prepare(kubectl.args(["get", "pods", "-n", &world.namespace.0]))).expect(0);
    World::run(prepare(&mut world.mqctl_command(&PREVIEW))).expect(0);
}

/// A byte order mark, a repeated key, a merge key, `yes` as a boolean and an empty last document.
fn odd_syntax(world: &World) {
    let usual = user_kubeconfig(world);
    let (server, user) = (&usual["clusters"][0]["cluster"]["server"], &usual["users"][0]["user"]);
    let text = format!(
        "\u{feff}current-context: other\n\
         current-context: odd\n\
         clusters:\n\
         - {{name: base, cluster: &base {{server: {server}}}}}\n\
         - {{name: odd, cluster: {{<<: *base, insecure-skip-tls-verify: yes}}}}\n\
         contexts: [{{name: odd, context: {{cluster: odd, user: odd}}}}]\n\
         users: [{{name: odd, user: {user}}}]\n\
         ---\n"
    );
    let file = world.root().join("odd");
    fs::write(&file, text).unwrap();

    let elsewhere = [("HELM_KUBEAPISERVER", "https://127.0.0.1:1"), ("HELM_KUBEASUSER", "nobody")];
    assert_both_connect(world, |command| command.env("KUBECONFIG", &file).envs(elsewhere));
}

/// Only the middle file's directory has the right token.
fn relative_paths_in_several_files(world: &World) {
    let mut first = user_kubeconfig(world);
    let mut users = first["users"].take();
    users[0]["user"] = json!({"tokenFile": "token"});
    let other = json!({"users": users});

    let token = world.user().token();
    let contents = [("a", &first, "wrong"), ("b", &other, &token), ("c", &other, "wrong")];
    let files = contents.map(|(name, config, token)| {
        let dir = world.root().join(name);
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("token"), token).unwrap();
        fs::write(dir.join("config"), config.to_string()).unwrap();
        format!("../{name}/config")
    });
    assert_both_connect(world, |command| command.env("KUBECONFIG", files.join(":")));
}

fn rejected_file_is_not_quoted(world: &World) {
    let file = world.root().join("twice");
    fs::write(&file, "users: [{name: a, user: {token: CANARY}}, {name: a}]").unwrap();

    let ran = World::run(world.mqctl_command(&PREVIEW).env("KUBECONFIG", file)).expect(69);
    assert!(!ran.everything().contains("CANARY"), "{}", ran.summary());
    run_hint(world, &ran.stderr, "hint: ", "").assert_stderr(&["duplicate name \"a\" in list"]);
}

/// Helm knows nothing about that file, or about the wrapper's choice of context.
fn wrapper_with_its_own_kubeconfig(world: &World) {
    let mut config = user_kubeconfig(world);
    let command = &mut config["users"][0]["user"]["exec"]["command"];
    symlink(command.as_str().unwrap(), world.root().join("plugin")).unwrap();
    *command = "./plugin".into();

    let context = std::mem::replace(&mut config["current-context"], "other".into());
    config["contexts"].as_array_mut().unwrap().push(json!({"name": "other", "context": {}}));
    let file = world.root().join("wrapped");
    fs::write(&file, config.to_string()).unwrap();

    wrap_kubectl(
        world,
        &format!("KUBECONFIG={} kubectl --context {context} \"$@\"", file.display()),
    );
    assert_both_connect(world, |command| command.env_remove("KUBECONFIG"));
}

fn sandboxed_kubectl(world: &World) {
    wrap_kubectl(world, "exec unshare --mount --pid --fork --mount-proc kubectl \"$@\"");
    assert_both_connect(world, |command| command);

    let hide = format!("mount -t tmpfs none {}/tmp", world.root().display());
    wrap_kubectl(
        world,
        &format!("exec unshare -m sh -c '{hide} && exec kubectl \"$@\"' sh \"$@\""),
    );
    let ran = world.mqctl(&PREVIEW).expect(69).assert_stderr(&["mqctl's temporary directory"]);

    world.link_mqctl();
    run_hint(world, &ran.stderr, "can see: ", &format!("mqctl {}", PREVIEW.join(" "))).expect(0);
}

/// Runs the rest of the line after `lead`, and then another command in the same shell.
fn run_hint(world: &World, stderr: &str, lead: &str, then: &str) -> RunResult {
    let (_, hint) = stderr.lines().find_map(|line| line.split_once(lead)).expect("a hint");
    World::run(world.command("sh").args(["-c", &format!("{hint}\n{then}")]))
}

pub(super) fn wrap_kubectl(world: &World, script: &str) {
    let file = world.root().join("bin/kubectl");
    fs::write(&file, format!("#!/bin/sh\nPATH=${{PATH#*:}}\n{script}\n")).unwrap();
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
}
