//! `mqctl logs` combines the logs of all pods, follows them through restarts, and leaves no process
//! behind.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use insta::assert_snapshot;
use rexpect::process::WaitStatus;
use rexpect::session::spawn_command;

use crate::fixtures::processes::{has_ended, until};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{COOKIE, PASSWORD, PODS, base64};
use crate::harness::world::World;

/// Sets a container's log, with one line per second starting at this second of 2026.
fn says(world: &World, pod: &str, container: usize, second: usize, lines: &[&str]) {
    let stamped = lines.iter().enumerate().map(|(n, text)| {
        let second = second + n;
        format!(
            "2026-01-01T00:00:{second:02}.000000000Z 2026-01-01 00:00:{second:02}+00:00 {text}\n"
        )
    });
    world.write(&format!("cluster/said.{pod}.{container}"), &stamped.collect::<String>());
}

/// Three brokers that started one by one.
fn talking() -> World {
    let world = World::installed();
    for (n, pod) in PODS.iter().enumerate() {
        let lines = [
            "[info] <0.1.0> Peer discovery: configured backend: rabbit_peer_discovery_classic_config",
            "[warning] <0.2.0> deprecated feature",
            "[info] <0.1.0> Server startup complete; 5 plugins started.",
        ];
        says(&world, pod, 1, 10 + 2 * n, &lines);
    }
    world
}

#[test]
fn sorts_lines_of_all_pods_by_time() {
    let run = talking().run(&["logs", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(abbreviate(&run), @"
    $ mqctl logs prodmq   [exit 0]
    stdout | ── prodmq-0: peer discovery ──
    stdout | prodmq-0 | 2026-01-01 00:00:10+00:00 [info] <0.1.0> Peer discovery: configured backend: rabbit_peer_discovery_classic_config
    stdout | prodmq-0 | 2026-01-01 00:00:11+00:00 [warning] <0.2.0> deprecated feature
    stdout | ── prodmq-0: startup complete ──
    stdout | prodmq-0 | 2026-01-01 00:00:12+00:00 [info] <0.1.0> Server startup complete; 5 plugins started.
    stdout | ── prodmq-1: peer discovery ──
    stdout | prodmq-1 | 2026-01-01 00:00:12+00:00 [info] <0.1.0> Peer discovery: configured backend: rabbit_peer_discovery_classic_config
    stdout | prodmq-1 | 2026-01-01 00:00:13+00:00 [warning] <0.2.0> deprecated feature
    stdout | ── prodmq-1: startup complete ──
    stdout | prodmq-1 | 2026-01-01 00:00:14+00:00 [info] <0.1.0> Server startup complete; 5 plugins started.
    stdout | ── prodmq-2: peer discovery ──
    stdout | prodmq-2 | 2026-01-01 00:00:14+00:00 [info] <0.1.0> Peer discovery: configured backend: rabbit_peer_discovery_classic_config
    stdout | prodmq-2 | 2026-01-01 00:00:15+00:00 [warning] <0.2.0> deprecated feature
    stdout | ── prodmq-2: startup complete ──
    stdout | prodmq-2 | 2026-01-01 00:00:16+00:00 [info] <0.1.0> Server startup complete; 5 plugins started.
    1. reads kubectl TARGET logs prodmq-0 --container rabbitmq --timestamps
    2. reads kubectl TARGET logs prodmq-1 --container rabbitmq --timestamps
    3. reads kubectl TARGET logs prodmq-2 --container rabbitmq --timestamps
    ");
}

#[test]
fn flags_filter_the_lines() {
    let world = talking();
    let flags =
        ["--since", "10m", "--tail", "5", "--previous", "--broker", "1", "--level", "warning"];
    assert_snapshot!(abbreviate(&world.run(&[&["logs", "prodmq"], &flags[..]].concat()).assert_exit(0)), @"
    $ mqctl logs prodmq --since 10m --tail 5 --previous --broker 1 --level warning   [exit 0]
    stdout | prodmq-1 | 2026-01-01 00:00:13+00:00 [warning] <0.2.0> deprecated feature
    1. reads kubectl TARGET logs prodmq-1 --container rabbitmq --timestamps --previous '--since=600s' '--tail=5'
    ");
    assert_snapshot!(world.run(&["logs", "prodmq", "--broker", "0", "-o", "json"]).assert_exit(0).output(), @r#"
    $ mqctl logs prodmq --broker 0 -o json   [exit 0]
    {"apiVersion":"mqctl/v1","kind":"BootPhase","phase":"peer discovery","pod":"prodmq-0"}
    {"apiVersion":"mqctl/v1","kind":"LogLine","level":"info","line":"2026-01-01 00:00:10+00:00 [info] <0.1.0> Peer discovery: configured backend: rabbit_peer_discovery_classic_config","pod":"prodmq-0","time":"2026-01-01T00:00:10.000000000Z"}
    {"apiVersion":"mqctl/v1","kind":"LogLine","level":"warning","line":"2026-01-01 00:00:11+00:00 [warning] <0.2.0> deprecated feature","pod":"prodmq-0","time":"2026-01-01T00:00:11.000000000Z"}
    {"apiVersion":"mqctl/v1","kind":"BootPhase","phase":"startup complete","pod":"prodmq-0"}
    {"apiVersion":"mqctl/v1","kind":"LogLine","level":"info","line":"2026-01-01 00:00:12+00:00 [info] <0.1.0> Server startup complete; 5 plugins started.","pod":"prodmq-0","time":"2026-01-01T00:00:12.000000000Z"}
    "#);
}

#[test]
fn an_empty_log_points_to_the_previous_one() {
    let world = World::installed();
    for pod in PODS {
        says(&world, pod, 1, 10, &[]);
    }

    let run = world.run(&["logs", "prodmq", "--tail", "100"]).assert_exit(0);
    assert!(run.stdout.is_empty() && run.stderr.contains("logs prodmq --previous"), "{run}");
}

#[test]
fn masks_secrets_in_logs() {
    let world = talking();
    // The password is known locally, but the cookie exists only in the cluster.
    world.write(crate::harness::world::SECRETS_FILE, &format!("password: \"{PASSWORD}\"\n"));
    let encoded = base64(PASSWORD);
    let lines =
        [format!("[error] <0.1.0> login with {PASSWORD}"), format!("{encoded} cookie {COOKIE}")];
    says(&world, "prodmq-0", 1, 10, &lines.each_ref().map(String::as_str));
    for format in ["text", "json"] {
        let run = world.run(&["logs", "prodmq", "-vv", "-o", format]).assert_exit(0);
        for secret in [PASSWORD, COOKIE, encoded.trim_end_matches('=')] {
            assert!(!run.to_string().contains(secret), "{run}");
        }
        assert!(
            run.stdout.contains("login with (password)")
                && run.stdout.contains("cookie (Erlang cookie)"),
            "{run}"
        );
    }
}

#[test]
fn reports_a_missing_pod_and_shows_the_others() {
    let world = talking();
    world.remove("cluster/said.prodmq-2.1");
    let run = world.run(&["logs", "prodmq", "--level", "error"]).assert_exit(0);
    assert_snapshot!(run.output(), @r#"
    $ mqctl logs prodmq --level error   [exit 0]
    warning: `kubectl logs prodmq-2`: pods "prodmq-2" not found
    "#);
    let world = World::installed();
    assert_snapshot!(world.run(&["logs", "prodmq", "--broker", "0"]).assert_exit(1).output(), @r#"
    $ mqctl logs prodmq --broker 0   [exit 1]
    error: `kubectl logs prodmq-0`: pods "prodmq-0" not found
    "#);
}

#[test]
fn rejects_invalid_requests() {
    let world = talking();
    assert_snapshot!(world.run(&["logs", "prodmq", "--broker", "3"]).assert_exit(64).output(), @"
    $ mqctl logs prodmq --broker 3   [exit 64]
    error: broker `3` not found (available: prodmq-0, prodmq-1, prodmq-2)
    ");
    world.run(&["logs", "prodmq", "--follow", "--previous"]).assert_exit(64).assert_unchanged();
    world.respond(
        "kubectl * logs *",
        1,
        "",
        "Error from server (Forbidden): pods \"prodmq-0\" is forbidden: User \"ci\" cannot get resource \"pods/log\"",
    );
    assert_snapshot!(world.run(&["logs", "prodmq", "--follow", "--broker", "0"]).assert_exit(77).output(), @r#"
    $ mqctl logs prodmq --follow --broker 0   [exit 77]
    prodmq-0 | 
    error: `kubectl logs prodmq-0`: pods "prodmq-0" is forbidden: User "ci" cannot get resource "pods/log"
    hint: ask an administrator for the `get pods/log` permission, or use a different --context
    see: mqctl explain RIGHTS
    "#);
}

/// Returns the processes that are still following a log.
fn followers(world: &World) -> Vec<String> {
    let text = std::fs::read_to_string(world.path("followers")).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Waits until all processes are gone. A killed process may linger for a moment.
#[track_caller]
fn all_gone(world: &World, count: usize) {
    let pids = followers(world);
    assert_eq!(pids.len(), count, "{pids:?}");
    until("the end of every kubectl", || pids.iter().all(|pid| has_ended(pid)).then_some(()));
}

/// Follows the logs and reads this many lines.
fn followed(world: &World, args: &[&str], lines: usize) -> (Child, Vec<String>) {
    let mut command = world.command(&[&["logs", "prodmq", "--follow"], args].concat());
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let read = output.lines().take(lines).map(Result::unwrap).collect();
    (child, read)
}

#[test]
fn follows_the_next_container_without_repeated_lines() {
    let world = World::installed();
    says(&world, "prodmq-0", 1, 10, &["[info] <0.1.0> one", "[info] <0.1.0> two"]);
    // The kubelet resumes at a whole second, so the last line is repeated before the new
    // container's output.
    says(&world, "prodmq-0", 2, 11, &["[info] <0.1.0> two", "[info] <0.1.0> three"]);
    let (mut child, lines) = followed(&world, &["--broker", "0", "--tail", "5"], 3);
    let words: Vec<&str> = lines.iter().map(|line| line.rsplit(' ').next().unwrap()).collect();
    assert_eq!(words, ["one", "two", "three"]);
    let ended =
        std::process::Command::new("/bin/kill").arg(child.id().to_string()).status().unwrap();
    assert!(ended.success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    all_gone(&world, 1);
    let calls = world.calls();
    let logs: Vec<String> = calls
        .iter()
        .filter(|call| call.has("--follow"))
        .map(|call| call.args[5..].join(" "))
        .collect();
    let head = "prodmq-0 --container rabbitmq --timestamps --follow";
    assert_eq!(
        logs,
        [format!("{head} --since-time=2026-01-01T00:00:11.000000000Z"), format!("{head} --tail=5")]
    );
}

#[test]
fn ends_without_an_error_if_the_reader_closes_the_pipe() {
    let world = talking();
    // Its next container logs a line that nobody is reading.
    says(&world, "prodmq-0", 2, 40, &["[info] <0.1.0> again"]);
    let (mut child, lines) = followed(&world, &[], 1);
    assert_eq!(lines.len(), 1);
    assert_eq!(child.wait().unwrap().code(), Some(0));
    let pids = followers(&world).len();
    all_gone(&world, pids);
    let world = talking();
    let script = "\"$0\" \"$@\" | /usr/bin/head -n 1";
    let args = ["logs", "prodmq"];
    let run = world.transcribe(&args, &mut world.shell(script, &args)).assert_exit(0);
    assert_eq!((run.stdout.lines().count(), run.stderr.as_str()), (1, ""));
}

#[test]
fn ctrl_c_ends_all_processes() {
    let world = talking();
    let mut session =
        spawn_command(world.command(&["logs", "prodmq", "--follow"]), Some(30_000)).unwrap();
    // The pods can come in any order.
    for _ in PODS {
        session.exp_string(": startup complete").unwrap();
    }
    let end = Instant::now() + Duration::from_secs(10);
    while followers(&world).len() < 3 && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(20));
    }
    session.send_control('c').unwrap();
    let rest = session.exp_eof().unwrap();
    assert!(matches!(session.process().wait(), Ok(WaitStatus::Exited(_, 130))), "{rest}");
    assert!(!rest.contains("error"), "{rest}");
    all_gone(&world, 3);
}

#[test]
fn shows_character_codes_as_text_without_secrets() {
    let world = World::installed();
    let password = PASSWORD.bytes().map(|code| code.to_string()).collect::<Vec<_>>().join(",");
    let rest = format!("[error] <0.1.0>     111,116,32,{password}]}}");
    says(
        &world,
        PODS[0],
        1,
        0,
        &["[error] <0.1.0> {error,[67,97,110,110,", &rest, "[error] <0.1.0> {sizes,[1,2,"],
    );
    let run = world.run(&["logs", "prodmq", "--broker", "0"]).assert_exit(0);
    assert!(run.stdout.contains("{error,\"Cannot ") && !run.stdout.contains(PASSWORD), "{run}");
    assert!(run.stdout.lines().count() == 2 && run.stdout.ends_with("{sizes,[1,2,\n"), "{run}");
}
