//! After an interruption, mqctl reports the unfinished operation, which can be either finished or
//! abandoned.

use std::collections::BTreeSet;
use std::fs;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::{DOCTOR, MIGRATE};
use crate::fixtures::migrations::ready_to_migrate;
use crate::fixtures::outages::all_brokers_waiting;
use crate::fixtures::queues::with_queues;
use crate::fixtures::releases::{wanting_larger_volumes, wanting_more_memory};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

const LEASE: &str = "cluster/lease.prodmq-mqctl";
const ROTATE: &str = "credentials rotate prodmq";
const ROTATE_COOKIE: &str = "credentials rotate prodmq --cookie";
const RECREATE: &str = "upgrade prodmq --recreate-statefulset";

/// A command, and the world in which it changes something.
type Case = (&'static str, fn() -> World);

const CASES: [Case; 11] = [
    ("install prodmq", World::with_secrets),
    ("upgrade prodmq", wanting_more_memory),
    (RECREATE, wanting_larger_volumes),
    ("restart prodmq", || with_queues(World::installed())),
    ("stop prodmq", World::installed),
    ("start prodmq", stopped),
    ("delete prodmq", World::installed),
    ("delete prodmq --purge", World::installed),
    (ROTATE, with_own_password),
    (ROTATE_COOKIE, World::installed),
    ("rebuild prodmq", World::installed),
];

fn stopped() -> World {
    let world = World::installed();
    run(&world, "stop prodmq").assert_exit(0);
    world
}

/// The brokers keep their password if the Secret changes.
fn with_own_password() -> World {
    let world = World::installed();
    world.object("runs-with", &objects::broker_credentials(None, PASSWORD, PASSWORD));
    world
}

/// Splits a command line that mqctl printed into arguments, and adds the flags that confirm
/// everything.
fn arguments(line: &str) -> Vec<&str> {
    line.trim_start_matches("mqctl ").split(' ').chain(["--yes", "--confirm", "prodmq"]).collect()
}

fn run(world: &World, line: &str) -> Transcript {
    world.run(&arguments(line))
}

fn status(world: &World) -> Value {
    world.run(&["status", "prodmq", "-o", "json"]).json()
}

/// Every distinct state that killing the command can leave behind.
fn killed_worlds((line, new): Case) -> Vec<World> {
    let changes = run(&new(), line).assert_exit(0).plan_changes().len();

    let mut seen = BTreeSet::new();
    let mut worlds = Vec::new();
    for change in 0..changes {
        for (moment, done) in [("kill/before", change), ("kill/after", change + 1)] {
            let world = new();
            let killed = world.run_killed(moment, &change.to_string(), &arguments(line));
            if seen.insert((done, killed.wrote)) {
                worlds.push(world);
            }
        }
    }
    worlds
}

/// Checks that nothing is unfinished and the release is healthy, first starting or installing it if
/// it was fully stopped or deleted.
#[track_caller]
fn assert_whole(world: &World, story: &str) {
    let mut report = status(world);
    assert!(report["unfinished"].is_null(), "{story}\n{report:#}");

    if report["state"] != "running" {
        let next = if report["state"] == "stopped" { "start prodmq" } else { "install prodmq" };
        assert!(
            report["state"] == "stopped" || report["state"] == "notInstalled",
            "{story}\n{report:#}"
        );
        let mut started = run(world, next);
        // A purge during a rotation leaves a secrets file with a retired password.
        if started.stderr.contains("hint: move it aside so that mqctl generates new secrets") {
            world.remove(SECRETS_FILE);
            fs::remove_file(world.path("cluster/runs-with")).ok();
            started = run(world, next);
        }
        // A deletion superseded the upgrade that was meant to expand the volumes.
        if started.stderr.contains("hint: storage: {size: 8Gi}") {
            let profile = fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
            world.profile("prodmq", &profile.replace("16Gi", "8Gi"));
            started = run(world, next);
        }
        assert_eq!(started.code, Some(0), "{story}\n{}", started.output());
        report = status(world);
    }
    assert_eq!(report["verdict"], "healthy", "{story}\n{report:#}");
}

/// Runs the one command that `abandon` suggests for repairing the release.
#[track_caller]
fn follow_next_step(world: &World, abandoned: &Transcript) {
    let mut closing = abandoned.stdout.lines().skip_while(|line| !line.starts_with("Abandoned "));
    let next = closing.find_map(|line| line.strip_prefix("Next: "));
    if let Some(line) = next {
        let ran = run(world, line);
        assert_eq!(ran.code, Some(0), "{}\n{}", abandoned.output(), ran.output());
    }
}

#[test]
fn both_ways_out_work_after_each_kill() {
    std::thread::scope(|scope| {
        for case in CASES {
            scope.spawn(move || assert_ways_out(case));
        }
    });
}

fn assert_ways_out(case: Case) {
    let mut has_been_unfinished = false;
    for (number, world) in killed_worlds(case).iter().enumerate() {
        let story = format!("`{}` was killed in state {number}", case.0);
        let report = status(world);
        if report["unfinished"].is_null() {
            assert_whole(world, &story);
            continue;
        }
        assert_ne!(report["verdict"], "healthy", "{story}");
        has_been_unfinished = true;

        for way in ["finish", "abandon"] {
            let line = report["unfinished"][way].as_str().unwrap();
            let world = world.copy();
            let ran = run(&world, line);
            let story = format!("{story}\n{}", ran.output());
            assert_eq!(ran.code, Some(0), "{story}");
            assert!(!ran.stderr.contains("; to finish it: "), "{story}");
            follow_next_step(&world, &ran);
            assert_whole(&world, &story);
        }
    }
    assert!(has_been_unfinished, "{}", case.0);
}

/// Covering every kill point takes several thousand runs, so only `tests/run --all` does it.
#[test]
fn each_other_command_is_refused_or_leaves_a_whole_release() {
    let recovery: Case = ("recover prodmq --strategy auto", all_brokers_waiting);
    let tries_all = std::env::var_os("MQCTL_FULL_SWEEPS").is_some();

    std::thread::scope(|scope| {
        for case in CASES.into_iter().chain([recovery]) {
            scope.spawn(move || {
                let worlds = killed_worlds(case);
                for (number, killed) in worlds.iter().enumerate() {
                    if tries_all || number == worlds.len() / 2 {
                        assert_other_commands(killed, case.0, number);
                    }
                }
            });
        }
    });
}

fn assert_other_commands(killed: &World, line: &str, number: usize) {
    let before = status(killed)["unfinished"].take();
    // A recovery that has not begun leaves the outage as it was.
    if before.is_null() && line.starts_with("recover") {
        return;
    }
    let others = CASES.map(|(line, _)| line).into_iter().chain(["abandon prodmq"]);

    for other in others.filter(|other| *other != line) {
        let world = killed.copy();
        let ran = run(&world, other);
        let story = format!("`{line}` was killed in state {number}\n{}", ran.output());

        follow_next_step(&world, &ran);
        if ran.code != Some(0) {
            ran.assert_unchanged();
            assert!(ran.code == Some(78) && ran.stderr.contains("hint: "), "{story}");
        } else if before.is_null() || status(&world)["unfinished"] != before {
            assert_whole(&world, &story);
        }
    }
}

#[test]
fn refusal_status_and_doctor_name_a_killed_rotation() {
    let world = with_doctor_probes(World::installed());
    world.run_killed("kill/before", "kubectl * exec *change_password*", &arguments(ROTATE));

    let refused = run(&world, "restart prodmq").assert_exit(78);
    refused.assert_unchanged();
    assert_snapshot!(refused.stderr, @"
    error: the password rotation for `prodmq` was interrupted; nothing was changed
    hint: mqctl credentials rotate prodmq
          # finishes it
    hint: mqctl abandon prodmq
          # abandons it
    see: mqctl explain UNFINISHED
    ");

    let page = world.run(&["status", "prodmq"]).assert_exit(4).stdout;
    assert!(
        page.contains("was interrupted; to finish it: mqctl credentials rotate prodmq"),
        "{page}"
    );
    let page = world.run(&DOCTOR).assert_exit(4).stdout;
    assert!(page.contains("UNFINISHED  the password rotation for `prodmq`"), "{page}");
}

#[test]
fn abandoning_a_rotation_restores_the_old_secret_everywhere() {
    for (line, new) in
        [(ROTATE, with_own_password as fn() -> World), (ROTATE_COOKIE, World::installed)]
    {
        let world = new();
        // Only the last write of the Secret is missing.
        let calls = run(&new(), line).changing_verbs().iter().rposition(|verb| *verb == "apply");
        world.run_killed("kill/before", &calls.unwrap().to_string(), &arguments(line));
        let has_old_secrets = || {
            let file = fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
            file.contains(COOKIE) && file.contains(PASSWORD)
        };
        assert!(!has_old_secrets());

        run(&world, "abandon prodmq").assert_exit(0);
        assert!(has_old_secrets());
        assert_eq!(status(&world)["credentialsAgree"], true);
        run(&world, "abandon prodmq").assert_exit(0).assert_unchanged();
    }
}

#[test]
fn rotation_of_the_cookie_that_fails_before_the_start_is_no_stop_on_purpose() {
    let world = with_doctor_probes(World::installed());
    world.fail_times("kubectl * scale * --replicas 3*", 6, "Unable to connect to the server: EOF");
    run(&world, ROTATE_COOKIE).assert_exit(69);

    let report = world.run(&["doctor", "prodmq", "-o", "json"]).assert_exit(4).json();
    assert_eq!(report["findings"][0]["code"], "UNFINISHED", "{report:#}");
    assert!(!report.to_string().contains("on purpose"), "{report:#}");
    run(&world, report["findings"][0]["steps"][0]["command"].as_str().unwrap()).assert_exit(0);
    assert_whole(&world, "started");
}

#[test]
fn delete_stops_pods_whose_statefulset_is_gone() {
    let world = wanting_larger_volumes();
    world.run_killed("kill/after", "kubectl * delete * --cascade=orphan *", &arguments(RECREATE));

    let deleted = run(&world, "delete prodmq").assert_exit(0);
    let arguments = deleted.plan_changes().into_iter().flat_map(|call| &call.args);
    let pods: Vec<&String> = arguments.filter(|word| word.starts_with("pod/")).collect();
    assert_eq!(pods, ["pod/prodmq-2", "pod/prodmq-1", "pod/prodmq-0"]);
}

#[test]
fn command_beside_an_unfinished_operation_warns_and_keeps_the_record() {
    let world = wanting_more_memory();
    world.run_killed("kill/after", "0", &arguments("upgrade prodmq"));

    let beside = run(&world, "expose prodmq --remove").assert_exit(0);
    assert!(beside.stderr.contains("warning: an upgrade of `prodmq` was interrupted"), "{beside}");
    assert_eq!(status(&world)["unfinished"]["finish"], "mqctl upgrade prodmq");
}

#[test]
fn killed_migration_is_recorded_on_the_old_release() {
    let world = ready_to_migrate();
    world.run_killed("kill/after", "kubectl * exec *create_shovels", &MIGRATE);

    run(&world, status(&world)["unfinished"]["finish"].as_str().unwrap()).assert_exit(0);
    assert!(!world.path(LEASE).exists());
}

#[test]
fn operation_of_another_computer_is_half_done_only_without_renewals() {
    let world = with_doctor_probes(World::installed());
    let mut lease = objects::foreign_lease(45);
    world.record("operation", &json!("upgrade"));

    for (renewed, finish) in [("2999", None), ("2020", Some("mqctl upgrade prodmq"))] {
        lease["spec"]["renewTime"] = format!("{renewed}-01-01T00:00:00.000000Z").into();
        world.object("lease.prodmq-mqctl", &lease);
        assert_eq!(status(&world)["unfinished"]["finish"].as_str(), finish);
        assert_eq!(world.run(&DOCTOR).stdout.contains("UNFINISHED"), finish.is_some());
    }
}

#[test]
fn abandon_brings_back_a_broker_that_the_cluster_has_forgotten() {
    let world = World::installed();
    world.record("operation", &json!("upgrade"));
    for pod in objects::PODS {
        let mut status = objects::broker_status(pod);
        status["login"] = true.into();
        status["members"].as_array_mut().unwrap().pop();
        if pod == "prodmq-2" {
            status = json!({"node": status["node"], "running": false, "isStopped": true});
        }
        world.answer_once(&format!("kubectl * exec * {pod} *mqctl_status:read"), &status);
    }
    world.answer("kubectl * exec *mqctl_members:*", &json!("ok"));

    let abandoned = run(&world, "abandon prodmq").assert_exit(0);
    let changes = abandoned.plan_changes();
    let calls: Vec<&str> = changes.iter().map(|it| it.function().unwrap_or(it.verb())).collect();
    assert_eq!(
        calls,
        ["mqctl_members:leave", "delete", "mqctl_members:join", "mqctl_members:place"]
    );
    assert!(changes[1].has("pod/prodmq-2"), "{abandoned}");
}

#[test]
fn the_operation_outlives_the_lease() {
    let world = wanting_more_memory();
    world.run_killed("kill/after", "0", &arguments("upgrade prodmq"));
    world.remove(LEASE);
    assert_eq!(status(&world)["unfinished"]["finish"], "mqctl upgrade prodmq");
}
