//! Kills a recovery after each step of each strategy, and repeats it until it completes. Then the cluster is healthy,
//! and nothing of the recovery is left. Only announced messages are lost.

use std::time::Duration;

use serde_json::{Value, json};

use crate::dialects;
use crate::doctor::{DOCTOR, assert_cause, current_codes};
use crate::environment::{Helm, KHEPRI, MNESIA};
use crate::evidence::{cut, hold};
use crate::family::Family;
use crate::killed::with_messages;
use crate::lost::{self, assert_members_of_the_quorum_queue, lose_volume};
use crate::recover::{
    AUTO, BOOT, CONFIRMED, NEWEST_FIRST, assert_back, in_order, no_pod_is_left, prepared, ready, users,
};
use crate::repair::{assert_repaired, refused};
use crate::runner::{Test, figure};
use crate::running::{RunResult, polled};
use crate::world::{NAME, World};

/// The time limit for one step. The longest one waits for starting pods.
const STEP: Duration = Duration::from_secs(300);
/// Short enough to notice the end of a step at once, and long enough to use little CPU time.
const PAUSE: Duration = Duration::from_millis(20);
/// The maximum number of runs, more than any strategy has steps.
const RUNS: usize = 30;

const ALONE: [&str; 7] = ["recover", NAME, "--strategy", "khepri-standalone", "--confirm", NAME, "-v"];
const FORCE: [&str; 9] = ["recover", NAME, "--strategy", "force-boot", "--node", "mq-2", "--confirm", NAME, "-v"];
const LIVE: [&str; 9] = ["force-boot", NAME, "--node", "mq-2", "--via", "live", "--confirm", NAME, "-v"];
const FILE: [&str; 9] = ["force-boot", NAME, "--node", "mq-2", "--via", "file", "--confirm", NAME, "-v"];
const STATEFULSET: [&str; 9] = ["force-boot", NAME, "--node", "mq-2", "--via", "statefulset", "--confirm", NAME, "-v"];
const CHART: [&str; 9] = ["force-boot", NAME, "--node", "mq-2", "--via", "chart", "--confirm", NAME, "-v"];

/// A strategy, the outage that it resolves, and the expected result.
#[derive(Clone, Copy)]
struct Rung {
    name: &'static str,
    tag: &'static str,
    /// The title of the plan.
    plan: &'static str,
    args: &'static [&'static str],
    /// Stops the cluster and returns the password.
    stop: fn(&World) -> String,
    back: fn(&World, &str),
}

pub(crate) fn tests() -> Vec<Test> {
    let mut tests: Vec<Test> = gentle().into_iter().chain(forced()).map(test).collect();
    tests.extend([
        dialects::test("force-boot: chart, killed after each step", Helm::Four, Family::Bitnami, by_chart).long(),
        dialects::test("newest-first, killed after each step", Helm::Four, Family::Stable, by_ordinals).long(),
    ]);
    tests
}

/// Returns the strategies that `recover` recommends.
fn gentle() -> [Rung; 7] {
    let (mnesia, newest_first) = (MNESIA, "recover (newest-first)");
    [
        Rung {
            name: "together",
            tag: mnesia,
            plan: "recover (together)",
            args: &AUTO,
            stop: older_first,
            back: assert_back,
        },
        Rung {
            name: "together, Khepri",
            tag: KHEPRI,
            plan: "recover (together)",
            args: &AUTO,
            stop: at_one_moment,
            back: assert_back,
        },
        Rung { name: "newest-first", tag: mnesia, plan: newest_first, args: &NEWEST_FIRST, stop: prepared, back: late },
        Rung { name: "forget", tag: mnesia, plan: "recover (forget)", args: &CONFIRMED, stop: one_lost, back: members },
        Rung {
            name: "forget beside running nodes",
            tag: mnesia,
            plan: "recover (forget)",
            args: &CONFIRMED,
            stop: began_anew,
            back: members,
        },
        Rung {
            name: "khepri-standalone, by name",
            tag: KHEPRI,
            plan: "recover (khepri-standalone)",
            args: &ALONE,
            stop: two_lost,
            back: members,
        },
        Rung {
            name: "repair",
            tag: mnesia,
            plan: "recover (repair)",
            args: &AUTO,
            stop: refused,
            back: assert_repaired,
        },
    ]
}

fn forced() -> [Rung; 4] {
    let (mnesia, forced) = (MNESIA, "force-boot (force-boot)");
    [
        Rung {
            name: "force-boot, by recover",
            tag: mnesia,
            plan: "recover (force-boot)",
            args: &FORCE,
            stop: prepared,
            back: late,
        },
        Rung { name: "force-boot, live", tag: mnesia, plan: forced, args: &LIVE, stop: prepared, back: late },
        Rung { name: "force-boot, file", tag: mnesia, plan: forced, args: &FILE, stop: prepared, back: late },
        Rung {
            name: "force-boot, statefulset",
            tag: mnesia,
            plan: forced,
            args: &STATEFULSET,
            stop: prepared,
            back: late,
        },
    ]
}

fn test(rung: Rung) -> Test {
    let name = format!("recover killed after each step: {}", rung.name);
    let body = move |name: &str| {
        let world = World::new(name, Helm::Four, rung.tag, 3);
        let password = (rung.stop)(&world);
        to_its_end(&world, rung.args, rung.plan);
        (rung.back)(&world, &password);
        assert_no_finding(&world);
    };
    Test::new(name.clone(), move || body(&name)).long()
}

/// Kills each run after the first step that no previous run has completed.
#[track_caller]
fn to_its_end(world: &World, args: &[&str], plan: &str) {
    let mut runs = Runs::default();
    while runs.one_more(world, args) {
        assert!(runs.killed_after.len() < RUNS, "no end: {:#?}", runs.killed_after);
    }
    figure(format!("killed {} times, after: {}", runs.killed_after.len(), runs.killed_after.join(", ")));
    assert!(runs.said.iter().any(|seen| seen.contains(plan)), "another rung than `{plan}`:\n{}", runs.said.join("\n"));
    let most = runs.said.iter().map(|plan| changing(plan)).max().unwrap_or_default();
    assert!(most > 0 && runs.killed_after.len() >= most, "{most} steps change something: {:#?}", runs.killed_after);
}

/// The results of all runs.
#[derive(Default)]
struct Runs {
    /// The output after which each run was killed.
    killed_after: Vec<String>,
    /// The error output of each run, including its plan.
    said: Vec<String>,
}

impl Runs {
    /// Returns whether the run was killed. Otherwise, it has completed.
    #[track_caller]
    fn one_more(&mut self, world: &World, args: &[&str]) -> bool {
        let mut run = world.start(args);
        let mut further = None;
        polled(STEP, PAUSE, &mut || {
            further = self.further(&run.stderr());
            further.is_some() || run.status().is_some()
        });
        if further.is_some() {
            run.signal("KILL");
        }
        let ran = run.wait(Duration::from_secs(20));
        self.said.push(ran.stderr.clone());
        if ran.signal != Some(9) {
            self.assert_ended(ran);
            return false;
        }
        self.killed_after.extend(further);
        self.assert_noted(world);
        true
    }

    /// Returns the first step after which no run was killed.
    fn further(&self, stderr: &str) -> Option<String> {
        let known = |step: &&str| self.killed_after.iter().any(|known| known == step);
        // Each run saves the definitions to a file with a new name.
        let mut steps = ended_steps(stderr).map(|step| step.split_once(" to /").map_or(step, |(what, _)| what));
        steps.find(|step| !known(step)).map(str::to_owned)
    }

    fn is_over(&self) -> bool {
        self.killed_after.last().is_some_and(|step| step == "saved progress deleted")
    }

    /// If nothing is left to do, `force-boot` reports an error, and other commands succeed.
    #[track_caller]
    fn assert_ended(&self, ran: RunResult) {
        if self.is_over() && ran.code == Some(78) {
            ran.assert_stderr(&["nothing to recover"])
        } else {
            ran.expect(0)
        };
    }

    /// Checks that the saved note describes the recovery until its end.
    #[track_caller]
    fn assert_noted(&self, world: &World) {
        let notes = |step: &String| step.contains("progress saved");
        if self.is_over() || !self.killed_after.iter().any(notes) {
            return;
        }
        let evidence = world.namespace.object("configmap", "mq-mqctl-evidence");
        assert!(!evidence["data"]["recovery.json"].is_null(), "after {:?}: {evidence:#}", self.killed_after);
        for page in ["doctor", "status"] {
            let ran = world.mqctl(&[page, NAME]);
            assert!(ran.stdout.contains("mqctl recover"), "after {:?}: {}", self.killed_after, ran.summary());
        }
    }
}

/// Returns the lines at the end of each step, such as ` 12.3s mq-2 released`.
fn ended_steps(stderr: &str) -> impl Iterator<Item = &str> {
    stderr.lines().filter_map(told).filter(|words| is_step(words))
}

/// Returns a line of the report without its time.
fn told(line: &str) -> Option<&str> {
    let (time, words) = line.trim_start().split_once(' ')?;
    time.strip_suffix('s')?.parse::<f64>().ok().map(|_| words)
}

/// Returns whether the line ends a step. Other lines show the state of a pod or a detail within a step.
fn is_step(words: &str) -> bool {
    let has = |list: &[&str]| list.iter().any(|part| words.contains(part));
    if words.starts_with("mq-") {
        return has(&["released", "held back", "started", "recreated", "starts with", "goes on alone", "forgotten"]);
    }
    !has(&["succeeded after", "the API server", " queue, ", " queues, "])
}

/// Counts the steps of the plan that change something, such as ` 3 changes open the start gate …`.
fn changing(stderr: &str) -> usize {
    let changes = |line: &&str| {
        let mut words = line.split_whitespace();
        let number = words.next().is_some_and(|word| word.parse::<usize>().is_ok());
        number && words.next().is_some_and(|word| ["keeps", "changes", "DESTROYS"].contains(&word))
    };
    stderr.lines().filter(changes).count()
}

/// Checks that the doctor reports nothing, such as a remaining force boot setting.
#[track_caller]
fn assert_no_finding(world: &World) {
    let found = world.mqctl(&DOCTOR).expect(0).json();
    assert_eq!(current_codes(&found), [""; 0], "{found:#}");
}

/// Returns the StatefulSet of the release with parallel pods.
pub(crate) fn at_once(world: &World) -> Value {
    let mut set = in_order(world);
    set["spec"]["podManagementPolicy"] = json!("Parallel");
    set
}

/// Recreates the StatefulSet as `Parallel` if its pods are ordered, because all pods must stop and wait.
fn made_parallel(world: &World) {
    if world.namespace.object("statefulset", NAME)["spec"]["podManagementPolicy"] != "Parallel" {
        let set = at_once(world);
        world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=orphan"]);
        world.namespace.apply(&[set]);
    }
}

/// Stops all brokers in this order and deletes the pods. Then the pods are created in order, and the first one waits
/// for the others.
pub(crate) fn deadlocked(world: &World, cuts: &[&[u32]]) {
    made_parallel(world);
    let set = in_order(world);
    hold(world);
    for nodes in cuts {
        cut(world, nodes);
    }
    no_pod_is_left(world);
    world.namespace.apply(&[set]);
    world.namespace.until("mq-0 waits", BOOT, |namespace| {
        let log = namespace.command(&["logs", "mq-0", "--container", "rabbitmq"]).output().expect("kubectl starts");
        let log = String::from_utf8_lossy(&log.stdout).into_owned();
        // Khepri waits without a word.
        let of_khepri = || log.matches("starting Ra system: coordination").count() > 1;
        if world.is_on_khepri() { of_khepri() } else { log.contains("Waiting for Mnesia tables") }
    });
    let pods = world.namespace.list("pods");
    assert!(pods.len() == 1 && !ready(&pods[0]), "it waits for pods that are not created: {pods:#?}");
}

/// The pod that Kubernetes creates first did not stop last.
fn older_first(world: &World) -> String {
    let password = with_messages(world);
    deadlocked(world, &[&[0], &[1], &[2]]);
    password
}

fn at_one_moment(world: &World) -> String {
    let password = with_messages(world);
    deadlocked(world, &[&[0, 1, 2]]);
    password
}

/// `mq-2` has lost its volume and serves clients as an empty broker.
fn began_anew(world: &World) -> String {
    let password = with_messages(world);
    lost::replace_with_empty_broker(world);
    assert_cause(world, "EMPTY-BROKER");
    password
}

fn one_lost(world: &World) -> String {
    let password = with_messages(world);
    hold(world);
    cut(world, &[2, 0, 1]);
    lose_volume(world, 2);
    password
}

fn two_lost(world: &World) -> String {
    let password = with_messages(world);
    hold(world);
    cut(world, &[0, 1, 2]);
    for n in [1, 2] {
        lose_volume(world, n);
    }
    password
}

fn late(world: &World, password: &str) {
    assert!(users(world).contains("late"), "the user that mq-0 did not know");
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["spec"]["updateStrategy"]["type"], "RollingUpdate");
    assert_back(world, password);
}

fn members(world: &World, password: &str) {
    assert_members_of_the_quorum_queue(world);
    assert_back(world, password);
}

/// Includes Helm revisions of the recovery.
fn by_chart(world: &mut World, family: Family) {
    let (password, mut set) = dialects::prepared(world);
    set["spec"]["replicas"] = json!(0);
    world.namespace.apply(&[set]);
    to_its_end(world, &CHART, "force-boot (force-boot)");
    let values = world.helm(&["get", "values", NAME, "--output", "json"]).expect(0).json();
    assert!(values["forceBoot"].is_null() && values["clustering"].is_null(), "{values:#}");
    dialects::assert_back(world, family, &password);
    assert_no_finding(world);
}

/// Without a start gate, mqctl excludes the held brokers from the StatefulSet.
fn by_ordinals(world: &mut World, family: Family) {
    let (password, mut set) = dialects::prepared(world);
    set["spec"]["replicas"] = json!(0);
    world.namespace.apply(&[set]);
    to_its_end(world, &NEWEST_FIRST, "recover (newest-first)");
    dialects::assert_back(world, family, &password);
    assert_no_finding(world);
}
