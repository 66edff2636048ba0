//! What an ordinary user runs into every day. The checks share one broker to keep the suite short.

use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use rexpect::process::WaitStatus;

use super::kubeconfigs::wrap_kubectl;
use super::{BEFORE_HELM, RESUMED, UPGRADE, WAITING, annotate_service, assert_annotated};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::STEP;
use crate::harness::processes::{self, Watcher};
use crate::harness::remote::{Link, Outage, User};
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, becomes};
use crate::harness::setup::Setup;
use crate::harness::terminal::{at_terminal, open_terminal};
use crate::harness::world::{NAME, World};

const STATUS: [&str; 2] = ["status", NAME];
const PLUGIN_WARNING: &str = "a newer version of the login plugin";

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("an ordinary user", ordinary_user)]
}

fn ordinary_user(world: &mut World) {
    let link = Link::open(world);
    failed_login_is_shown(world);
    unreachable_cluster_is_not_awaited(world, &link);

    succeed(world, &["install", NAME, "--yes"]);
    for command in ["status", "doctor", "plan"] {
        succeed(world, &[command, NAME]);
    }

    plugin_talks_to_the_user(world);
    kuberc_does_not_cancel_deletions(world);
    history_has_the_kubernetes_identity(world);
    viewer_sees_the_brokers(world);
    upgrade_outlasts_an_outage(world, &link);
    nothing_survives_a_kill(world);
}

#[track_caller]
fn succeed(world: &World, args: &[&str]) -> RunResult {
    with_one_login(world, || world.mqctl(&[args, &["-vv"]].concat()).expect(0))
}

/// Checks that a command logs in exactly once, and keeps the token to itself.
#[track_caller]
fn with_one_login(world: &World, command: impl FnOnce() -> RunResult) -> RunResult {
    let before = world.user().logins();
    let ran = command();

    assert_eq!(world.user().logins() - before, 1, "logins: {}", ran.summary());
    assert_eq!(ran.stderr.matches(PLUGIN_WARNING).count(), 1, "warnings: {}", ran.summary());
    assert!(!ran.everything().contains(&world.user().token()), "the token was printed");
    assert_nothing_is_left(world);
    ran
}

fn failed_login_is_shown(world: &World) {
    let plan = || World::run(world.mqctl_command(&["plan", NAME]).env("LOGIN", "fail"));
    let ran = with_one_login(world, plan).assert_stderr(&["Your session has expired"]);
    assert_ne!(ran.code, Some(0), "{}", ran.summary());
}

fn unreachable_cluster_is_not_awaited(world: &World, link: &Link) {
    // A command that waited for this outage to end would succeed.
    link.cut(Outage::Refuse, 60);
    world.mqctl(&["install", NAME, "--yes"]).expect(69);
    link.restore();
}

fn plugin_talks_to_the_user(world: &mut World) {
    let before = world.user().logins();

    world.variables = vec![("LOGIN", "prompt".to_owned())];
    let page = at_terminal(world, &STATUS, &[("Enter your MFA code:", "123456\n")]);
    assert!(page.contains("healthy"), "{page}");

    // The plugin doesn't exit until the code is entered, so its output can't be held back.
    world.variables = vec![("LOGIN", "device".to_owned())];
    let mut terminal = open_terminal(world, &STATUS);
    terminal.exp_string("ABCD-1234").expect("the device code");
    world.user().approve_device();
    let page = terminal.exp_eof().expect("an end");
    assert!(matches!(terminal.process().wait(), Ok(WaitStatus::Exited(_, 0))), "{page}");

    world.variables.clear();
    assert_eq!(world.user().logins() - before, 2, "logins for two commands");
}

fn kuberc_does_not_cancel_deletions(world: &World) {
    let is_exposed = || !world.namespace.object("service", "mq-external").is_null();
    succeed(world, &["expose", NAME, "--type", "NodePort", "--yes"]);
    assert!(is_exposed());

    succeed(world, &["expose", NAME, "--remove", "--yes"]);
    assert!(!is_exposed(), "the Service still exists");
}

fn history_has_the_kubernetes_identity(world: &World) {
    let status = succeed(world, &["status", NAME, "-o", "json"]).json();
    let identity = format!("system:serviceaccount:{}:user-admin", world.namespace.0);
    let user = status["history"][0]["user"].as_str().expect("a user");
    assert!(user.contains(&identity), "{status:#}");
}

/// The `view` role can't read Secrets, which include Helm's release records.
fn viewer_sees_the_brokers(world: &World) {
    let viewer = User::create(world, "view");
    let view = |args: &[&str]| {
        World::run(world.mqctl_command(args).env("KUBECONFIG", viewer.kubeconfig()))
    };

    // The page of `doctor` only names the pods that have a problem.
    let report = view(&["doctor", NAME, "-o", "json"]).json();
    assert_eq!(report["nodes"][0]["pod"], "mq-0", "{report:#}");
    let status = view(&STATUS);
    assert!(status.stdout.contains("mq-0"), "{}", status.summary());

    for (command, ran) in [("status", status), ("doctor", view(&["doctor", NAME]))] {
        let output = ran.everything().to_lowercase().replace("missing permission", "");
        for claim in ["missing", "no release", "not installed", "does not exist", "doesn't exist"] {
            assert!(!output.contains(claim), "{command} says `{claim}`: {}", ran.summary());
        }
    }
}

fn upgrade_outlasts_an_outage(world: &mut World, link: &Link) {
    annotate_service(world, "once");

    // An upgrade starts every kind of child process, so this is the one to watch for the token.
    with_one_login(world, || {
        let run = link.start_with(world, &UPGRADE, BEFORE_HELM);
        let watcher = Watcher::of(run.group(), &[world.user().token()]);
        let ran = run.wait(STEP);
        let seen = watcher.finish();

        assert!(seen.programs.iter().any(|it| it.contains("--history-max")), "{}", ran.summary());
        assert!(!seen.hits.iter().any(|hit| hit.starts_with("cmdline")), "{:?}", seen.hits);
        ran.expect(0).assert_stderr(&[WAITING, RESUMED])
    });
    assert_annotated(world, "once");
}

fn nothing_survives_a_kill(world: &World) {
    // Without `exec`, the real kubectl is a grandchild.
    wrap_kubectl(world, "kubectl \"$@\"; exit");
    let mut logs = world.start(&["logs", NAME, "--follow"]);
    becomes(STEP, || !logs.stdout().is_empty() || logs.status().is_some());
    assert!(processes::started_in(world).len() > 1, "no child process: {}", logs.stderr());
    assert_no_file_has_the_token(world);

    logs.kill_alone();
    assert_nothing_is_left(world);
}

#[track_caller]
fn assert_nothing_is_left(world: &World) {
    processes::assert_none_left(world);
    assert_no_file_has_the_token(world);

    let mut sockets = user_files(world);
    sockets.retain(|file| file.metadata().is_ok_and(|it| it.file_type().is_socket()));
    assert!(sockets.is_empty(), "sockets were left behind: {sockets:?}");
}

#[track_caller]
fn assert_no_file_has_the_token(world: &World) {
    let token = world.user().token();
    for file in user_files(world).iter().filter(|file| file.is_file()) {
        let bytes = std::fs::read(file).unwrap_or_default();
        assert!(!String::from_utf8_lossy(&bytes).contains(&token), "token in {}", file.display());
    }
}

fn user_files(world: &World) -> Vec<PathBuf> {
    ["home", "tmp", "work"].iter().flat_map(|dir| files_below(&world.root().join(dir))).collect()
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match path.read_dir() {
        Ok(entries) => entries.flatten().flat_map(|entry| files_below(&entry.path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}
