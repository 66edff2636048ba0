//! Kills mqctl after each of its steps, and mqctl or a broker inside each of the broker's stages.

use std::time::Duration;

use serde_json::{Value, json};

use super::queues::{
    PLAN, SYNC, UPGRADE, assert_in_order, assert_nothing_left, client, declare, entry,
    holding_queues, install, length_policy, list, persistent, publish, take_numbers,
    write_definitions,
};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, version};
use crate::harness::kills::kill_after;
use crate::harness::outage::{BOOT, call_of_run, eval, halt, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const STAGES: [&str; 3] = ["emptying", "swapping", "filling"];
/// A stage is paused in its first queue, so the others give it time for that.
const QUEUES: [&str; 3] = ["a", "b", "c"];
const MESSAGES: usize = 3000;
/// As many as a kill of mqctl may duplicate.
const BATCH: usize = 1000;

const ABANDON: [&str; 4] = ["abandon", NAME, "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    let mut tests = Vec::new();
    for (helm, tag) in [(Helm::Four, KHEPRI), (Helm::Three, MNESIA)] {
        let test = |name: &str, brokers, body: fn(&mut World)| {
            Setup::builtin(helm, tag, brokers)
                .test(&format!("{name}, {}", version(tag)), body)
                .long()
        };
        tests.extend([
            test("killed sync", 1, killed_sync),
            test("killed and left alone", 1, left_alone),
            test("killed broker", 1, killed_broker),
            test("killed scale-down", 3, killed_scale_down),
        ]);
    }
    tests
}

fn killed_sync(world: &mut World) {
    let password = with_queues(world, [0; 3]);

    fill(world, &password);
    write_file(world, "classic", 0, 2_000_000);
    for words in ["Saved the definitions", "clients were kept out"] {
        kill_after(world, &SYNC, words);
    }
    write_file(world, "classic", 1, 1_000_000);
    kill_after(world, &SYNC, "Imported 1 policy");
    finish_sync(world, &SYNC);
    assert_whole(world, &password, BATCH);

    for (round, stage) in (2..).zip(STAGES) {
        fill(world, &password);
        change_queues(world, "classic", round);
        kill_in(world, &SYNC, stage);
        resume_without_watchdogs(world);
        assert_unfinished(world, &password, "definitions sync mq");

        let holding = holding_queues(world);
        let prune = world.mqctl(&[&UPGRADE[..], &["--prune"]].concat());
        assert!(!holding.is_empty(), "no message was held in the stage `{stage}`");
        assert_eq!(holding_queues(world), holding, "{}", prune.summary());

        finish_sync(world, &[&SYNC[..], &["--prune"]].concat());
        assert_whole(world, &password, BATCH);
    }

    let shapes = |world: &World| list(world, "type arguments operator_policy");
    let before = shapes(world);
    change_queues(world, "quorum", 0);
    for stage in STAGES {
        fill(world, &password);
        kill_in(world, &SYNC, stage);
        resume_without_watchdogs(world);

        world.mqctl(&ABANDON).expect(0);
        assert_eq!(shapes(world), before, "{stage}");
        assert_whole(world, &password, BATCH);
    }
    world.assert_healthy();
}

/// Nobody runs mqctl again, so the broker's watchdog has to let the clients in.
fn left_alone(world: &mut World) {
    let password = with_queues(world, [0; 3]);
    for (round, stage) in (0..).zip(STAGES) {
        fill(world, &password);
        change_queues(world, if stage == "filling" { "quorum" } else { "classic" }, round);
        kill_in(world, &SYNC, stage);
        eval(world, "mq-0", "catch e2e_paused ! resume.");

        let record = "rabbit_runtime_parameters:value_global('mqctl-recreation').";
        world.namespace.until("the watchdog has acted", BOOT, |_| {
            eval(world, "mq-0", record).trim() == "not_found"
        });
        assert_whole(world, &password, BATCH);
    }
    finish_sync(world, &SYNC);
}

/// The watchdog goes with the only broker, so nothing races with the checks after its restart.
fn killed_broker(world: &mut World) {
    let password = with_queues(world, [0; 3]);
    for (round, stage) in (0..).zip(STAGES) {
        fill(world, &password);
        change_queues(world, if stage == "filling" { "quorum" } else { "classic" }, round);
        kill_in(world, &SYNC, stage);
        restart_abruptly(world, "mq-0");
        assert_unfinished(world, &password, "definitions sync mq");

        finish_sync(world, &SYNC);
        assert_whole(world, &password, usize::MAX);
    }
    world.assert_healthy();
}

fn killed_scale_down(world: &mut World) {
    let password = with_queues(world, [2, 1, 2]);
    let homes = |world: &World| {
        let home =
            |row: &String| world.pods().into_iter().find(|pod| row.contains(&format!("@{pod}.")));
        list(world, "pid").iter().map(home).collect::<Vec<_>>()
    };

    for stage in STAGES {
        fill(world, &password);
        world.set_field("/replicas", 1.into());
        if stage == "emptying" {
            kill_after(world, &UPGRADE, "Saved the definitions");
        }
        kill_in(world, &UPGRADE, stage);
        resume_without_watchdogs(world);
        assert_unfinished(world, &password, "upgrade mq");

        world.set_field("/replicas", 3.into());
        world.mqctl(&ABANDON).expect(0);
        assert_eq!(homes(world), ["mq-2", "mq-1", "mq-2"].map(Some), "{stage}");
        assert_whole(world, &password, BATCH);
    }

    fill(world, &password);
    world.set_field("/replicas", 1.into());
    kill_in(world, &UPGRADE, "emptying");
    eval(world, "mq-0", &format!("{DISARM}."));
    restart_abruptly(world, "mq-2");
    resume_without_watchdogs(world);
    assert_unfinished(world, &password, "upgrade mq");

    for words in [
        "clients were kept out",
        "Placed queue members on",
        "Removed mq-2 from the cluster",
        "Stopped mq-2",
        "Removed mq-1 from the cluster",
        "Stopped mq-1",
        "Upgraded the Helm release",
    ] {
        kill_after(world, &UPGRADE, words);
    }
    world.mqctl(&UPGRADE).expect(0);
    assert_eq!(homes(world), [Some("mq-0"); 3]);
    assert_whole(world, &password, usize::MAX);
    world.assert_healthy();
}

/// Installs the release with the queues on these brokers, and returns the password.
fn with_queues(world: &mut World, ordinals: [u32; 3]) -> String {
    let password = install(world);
    declare(world, &[0, 1, 2].map(|index| (QUEUES[index], ordinals[index], "")));
    password
}

/// Goes through the bindings, so the next `assert_whole` fails if an earlier round has lost one.
fn fill(world: &World, password: &str) {
    let broker = client(world, password);
    for queue in QUEUES {
        publish(&broker, "amq.direct", queue, &persistent(MESSAGES));
    }
}

/// Gives the queues this type in the file, and an argument that differs in each round.
fn change_queues(world: &World, kind: &str, round: u32) {
    write_file(world, kind, round, 1_000_000);
}

fn write_file(world: &World, kind: &str, round: u32, policy_limit: u32) {
    let binding = |queue: &str| -> Value {
        json!({"vhost": "/", "source": "amq.direct", "destination": queue, "destination_type": "queue",
            "routing_key": queue, "arguments": {}})
    };
    let queues = QUEUES.map(|name| entry(name, kind, json!({"x-max-length": 500_000 + round})));
    let policies = [length_policy(policy_limit)];
    write_definitions(
        world,
        &json!({"policies": policies, "queues": queues, "bindings": QUEUES.map(binding)}),
    );
}

/// Kills mqctl while the work of the first broker is paused in this stage, and leaves it paused.
#[track_caller]
fn kill_in(world: &World, args: &[&str], stage: &str) {
    eval(world, "mq-0", &call_of_run(include_str!("pause.erl"), stage));
    let mut run = world.start(args);
    world.namespace.until(&format!("the stage `{stage}` is paused"), BOOT, |_| {
        run.status().is_some()
            || eval(world, "mq-0", "is_pid(whereis(e2e_paused)).").trim() == "true"
    });

    run.signal("KILL");
    let ran = run.wait(Duration::from_secs(20));
    assert_eq!(ran.signal, Some(9), "it wasn't paused in `{stage}`: {}", ran.summary());
}

/// On a busy machine, the watchdogs could otherwise act before a test has looked at the state.
const DISARM: &str = "[exit(Pid, kill) || Broker <- [node() | nodes()],
    Pid <- [rpc:call(Broker, erlang, whereis, [mqctl_recreation_watchdog])], is_pid(Pid)]";

/// Lets the paused work go on until it notices that mqctl is gone.
fn resume_without_watchdogs(world: &World) {
    eval(world, "mq-0", &format!("{DISARM}, catch e2e_paused ! resume."));
    world.namespace.until("the broker has stopped working", BOOT, |_| {
        eval(world, "mq-0", "ets:lookup(global_locks, mqctl_recreation).").trim() == "[]"
    });
}

fn restart_abruptly(world: &World, pod: &str) {
    halt(world, &[pod]);
    world.namespace.until("the broker is back", BOOT, |it| ready(&it.object("pod", pod)));
    world.namespace.shell(pod, "rabbitmqctl -q await_startup");
}

/// Checks that clients are kept out, and that `status` and `doctor` say what to run.
#[track_caller]
fn assert_unfinished(world: &World, password: &str, command: &str) {
    let refusals =
        || world.namespace.log("mq-0").matches("connection limit (0) is reached").count();
    let before = refusals();
    assert!(client(world, password).try_session(async |_| Ok(())).is_err(), "a client got in");
    world.namespace.until("the broker has logged the refusal", BOOT, |_| refusals() > before);

    for report in ["status", "doctor"] {
        let ran = world.mqctl(&[report, NAME, "-o", "json"]);
        assert_ne!(ran.code, Some(0), "{}", ran.summary());
        for words in ["UNFINISHED", "3 queues; clients are kept out", command] {
            assert!(ran.stdout.contains(words), "{report} lacks `{words}`: {}", ran.stdout);
        }
    }
}

#[track_caller]
fn finish_sync(world: &World, args: &[&str]) {
    world.mqctl(args).expect(0);
    world.mqctl(&PLAN).expect(0);
}

/// Empties the queues, and checks that each had all its messages in order.
#[track_caller]
fn assert_whole(world: &World, password: &str, max_duplicates: usize) {
    assert_nothing_left(world);
    let broker = client(world, password);
    let all: Vec<usize> = (0..MESSAGES).collect();

    let mut duplicates = 0;
    for queue in QUEUES {
        let delivered = take_numbers(&broker, queue);
        assert_in_order(queue, &delivered, &all);
        duplicates += delivered.len() - MESSAGES;
    }
    assert!(duplicates <= max_duplicates, "{duplicates} messages were duplicated");
}
