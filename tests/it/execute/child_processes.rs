//! However mqctl ends, it leaves behind neither a child process nor a copy of the kubeconfig.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use crate::fixtures::processes::{has_ended, until};
use crate::harness::world::World;

/// A wrapper that doesn't use `exec`, and whose child hangs. It saves its kubeconfig's path, and the
/// child's PID.
const HANGING_WRAPPER: &str = r#"
case "$*" in *'config view'*) exec "$HOME/../real/kubectl" "$@" ;; esac
trap '' HUP INT QUIT TERM
/bin/sleep 300 &
echo $! >"$HOME/child-of-$$"
echo "$! $KUBECONFIG" >>"$HOME/started"
wait"#;

/// On Linux, the real pgrep needs /proc. The end-to-end tests use that one.
const PGREP: &str = r#"cat "$HOME/child-of-$2""#;

/// A wrapper whose child starts to read the values once the guardian is looking for it.
const LATE_READER: &str = r#"
case "$*" in *'--values -'*) ;; *) exec "$HOME/../real/helm" "$@" ;; esac
exec 3<&0
(
  until [ -e "$HOME/searching" ]; do /bin/sleep 0.05; done
  /bin/cat <&3 >/dev/null
  : >"$HOME/saw-the-end"
) &
echo $! >"$HOME/child-of-$$"
echo $! >"$HOME/started"
wait"#;

fn replace_program(world: &World, program: &str, script: &str) {
    let path = world.path("bin").join(program);
    fs::create_dir_all(world.path("real")).unwrap();
    fs::rename(&path, world.path("real").join(program)).ok();

    fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// mqctl only copies a kubeconfig that has contexts.
fn with_context() -> World {
    let world = World::installed();
    world.write("home/kubeconfig", "current-context: test\ncontexts: [{name: test}]\n");
    world
}

/// An upgrade that is stuck in a wrapper script.
struct Stuck {
    mqctl: Child,
    grandchild: String,
    kubeconfig: PathBuf,
    _world: World,
}

impl Stuck {
    fn inside(program: &str) -> Self {
        Self::with_pgrep(program, PGREP)
    }

    fn with_pgrep(program: &str, pgrep: &str) -> Self {
        let world = with_context();
        replace_program(&world, program, HANGING_WRAPPER);
        replace_program(&world, "pgrep", pgrep);

        let mut upgrade = world.command(&["upgrade", "prodmq", "--yes"]);
        let mqctl = upgrade.process_group(0).stderr(Stdio::null()).spawn().unwrap();
        let (grandchild, kubeconfig) = until("the wrapper's start", || {
            let started = fs::read_to_string(world.path("home/started")).ok()?;
            let mut calls = started.lines().filter_map(|line| line.split_once(' '));
            let (pid, file) = calls.find(|(_, file)| file.ends_with("mqctl-kubeconfig"))?;
            Some((pid.to_owned(), PathBuf::from(file)))
        });

        assert!(!has_ended(&grandchild) && kubeconfig.exists());
        Self { mqctl, grandchild, kubeconfig, _world: world }
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.mqctl.id().cast_signed())
    }

    fn assert_nothing_is_left(mut self) {
        self.mqctl.wait().unwrap();
        until("the grandchild's end", || has_ended(&self.grandchild).then_some(()));

        let dir = self.kubeconfig.parent().unwrap();
        until("the copy's removal", || (!dir.exists()).then_some(()));
    }
}

#[test]
fn helm_and_kubectl_end_with_mqctl() {
    for program in ["helm", "kubectl"] {
        let stuck = Stuck::inside(program);
        kill(stuck.pid(), Signal::SIGKILL).unwrap();
        stuck.assert_nothing_is_left();
    }
}

#[test]
#[ignore = "needs /proc; tests/run includes it"]
fn finds_the_children_of_a_wrapper_without_pgrep() {
    let stuck = Stuck::with_pgrep("helm", "exit 127");
    kill(stuck.pid(), Signal::SIGKILL).unwrap();
    stuck.assert_nothing_is_left();
}

#[test]
fn truncated_input_never_ends() {
    let world = World::installed();
    let more_than_a_pipe_holds = "x".repeat(200_000);
    let values = format!("values: {{podAnnotations: {{note: {more_than_a_pipe_holds}}}}}");
    world.profile("prodmq", &format!("format: 1\nnamespace: rabbitmq\n{values}\n"));

    replace_program(&world, "helm", LATE_READER);
    replace_program(&world, "pgrep", &format!(r#": >"$HOME/searching"; /bin/sleep 1; {PGREP}"#));

    let mut upgrade = world.command(&["upgrade", "prodmq", "--yes"]);
    let mut mqctl = upgrade.stderr(Stdio::null()).spawn().unwrap();
    let reader = until("the wrapper's start", || {
        let started = fs::read_to_string(world.path("home/started")).ok()?;
        started.strip_suffix('\n').map(str::to_owned)
    });
    mqctl.kill().unwrap();
    mqctl.wait().unwrap();

    until("the reader's end", || has_ended(&reader).then_some(()));
    assert!(!world.path("home/saw-the-end").exists());
}

/// The proxy isn't in the group that gets these signals.
#[test]
fn no_signal_leaves_the_proxy_or_the_kubeconfig_behind() {
    use Signal::{SIGHUP, SIGINT, SIGKILL, SIGTERM, SIGUSR1};

    let signaled = [SIGHUP, SIGINT, SIGKILL, SIGTERM, SIGUSR1].map(|signal| {
        let stuck = Stuck::inside("kubectl");
        killpg(stuck.pid(), signal).unwrap();
        stuck
    });
    signaled.into_iter().for_each(Stuck::assert_nothing_is_left);
}

#[test]
fn works_without_a_usable_tmpdir() {
    let world = with_context();
    let [long, two_lines] = ["x".repeat(100), "home\n".to_owned()].map(|name| world.path(&name));
    for dir in [&long, &two_lines] {
        fs::create_dir(dir).unwrap();
    }

    for dir in [world.path("missing"), world.path("home/kubeconfig"), long, two_lines] {
        world.run_with(("TMPDIR", dir.to_str().unwrap()), &["status", "prodmq"]).assert_exit(0);
    }
}

#[test]
fn raises_a_low_limit_on_open_files() {
    let (world, args) = (World::installed(), ["status", "prodmq"]);
    let mut limited = world.shell(r#"ulimit -S -n 12 && exec "$0" "$@""#, &args);
    world.transcribe(&args, &mut limited).assert_exit(0);
}

#[test]
fn helm_cannot_be_pointed_at_another_cluster() {
    let world = with_context();
    let script = r#"[ -z "$HELM_KUBEAPISERVER" ] && exec "$HOME/../real/helm" "$@""#;
    replace_program(&world, "helm", script);

    let elsewhere = ("HELM_KUBEAPISERVER", "https://other.test");
    let run = world.run_with(elsewhere, &["plan", "prodmq"]).assert_exit(0);
    assert_eq!(run.stderr.matches("ignoring HELM_KUBEAPISERVER").count(), 1, "{run}");
}

#[test]
fn finds_a_plugin_that_sets_another_path() {
    let world = World::installed();
    replace_program(&world, "log-in", r#"echo '{"status":{"token":"t"}}'"#);
    world.write(
        "home/kubeconfig",
        "current-context: test\n\
         contexts: [{name: test, context: {user: u}}]\n\
         users: [{name: u, user: {exec: {command: log-in, env: [{name: PATH, value: /none}]}}}]\n",
    );
    world.run(&["status", "prodmq"]).assert_exit(0);
}

#[test]
fn asks_to_retry_during_another_helm_operation() {
    let world = World::installed();
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nvalues: {podLabels: {a: b}}\n");
    let words =
        "Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress";
    world.respond("helm upgrade * --dry-run *", 1, "", words);
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(75);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: run the same command again in a minute"), "{run}");
}
