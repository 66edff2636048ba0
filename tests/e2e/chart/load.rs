//! The default profile under load, and the alarm that a large write-ahead log causes.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::drill::advice::{Advised, printed_fix, shell};
use crate::harness::environment::{Helm, KHEPRI, has_program};
use crate::harness::family::Family;
use crate::harness::findings::until_first;
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::running::{Running, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::program::REPOSITORY;

/// Enough 100 kB messages to add up to three times the default memory limit.
const BACKLOG: u32 = 32_000;
/// A blocked publisher runs into this limit.
const PUBLISHING: Duration = Duration::from_secs(900);
/// An alarm that lasts this long counts as stuck.
const ALARM: Duration = Duration::from_secs(60);

pub(super) fn tests() -> Vec<Test> {
    let tests = [
        Setup::builtin(Helm::Four, KHEPRI, 1).test("the defaults under load", holds_under_load),
        Setup::family(Family::Bitnami, Helm::Four, 1)
            .test("a large log, bitnami", ends_the_alarm_of_a_large_log),
    ];

    // PerfTest connects to the pod's address, because a forwarded port would limit the load.
    let needs_perf_test =
        |test: Test| test.long().alone().on_test_cluster("ipv4").needs("Maven", has_program("mvn"));
    tests.map(needs_perf_test).into()
}

fn holds_under_load(world: &mut World) {
    // The suite's profile asks for smaller pods than the defaults.
    world.set_field("/values", json!({}));
    world.set_field("/storage", json!({}));
    world.install();
    assert_eq!(log_limit(world), 64 << 20);
    let perf_test = PerfTest::download(world);

    for kind in ["quorum", "classic", "stream"] {
        let backlog = format!("--consumers 0 --size 100000 --confirm 50 --pmessages {BACKLOG}");
        perf_test.start(kind, &backlog).wait(PUBLISHING).expect(0);

        let list = "rabbitmqctl --silent list_queues messages";
        world.namespace.until("the queue has the whole backlog", ALARM, |namespace| {
            namespace.shell("mq-0", list).trim().parse().is_ok_and(|count: u32| count >= BACKLOG)
        });
        assert_unharmed(world, &format!("a backlog in a {kind} queue"));
        world.namespace.shell("mq-0", &format!("rabbitmqctl delete_queue {kind}"));
    }

    // Without confirms or a rate limit, only the broker's flow control slows the publishers down.
    for kind in ["quorum", "classic"] {
        let saturation = "--producers 4 --consumers 2 --size 10000 --qos 200 --time 20";
        let output = perf_test.start(kind, saturation).wait(PUBLISHING).expect(0).everything();
        assert!(output.contains("receiving rate avg"), "{output}");
        assert_unharmed(world, &format!("saturating a {kind} queue"));
        world.namespace.shell("mq-0", &format!("rabbitmqctl delete_queue {kind}"));
    }
}

fn ends_the_alarm_of_a_large_log(world: &mut World) {
    world.profile["values"].as_object_mut().expect("values").remove("extraConfiguration");
    world.set_field("/configuration", json!("vm_memory_high_watermark.absolute = 300MB"));
    world.set_field("/values/resources/limits", json!({"memory": "640Mi"}));
    world.link_mqctl();
    world.install();
    assert_eq!(log_limit(world), 512 << 20);

    // RabbitMQ rolls the log over when an alarm begins, but not twice within 20 seconds. A fast
    // publisher causes the second alarm in time, which a busy test machine can't guarantee.
    let no_roll_over = "Manager = rabbit_quorum_memory_manager,
        [gen_event:delete_handler(rabbit_alarm, Handler, [])
         || Handler <- gen_event:which_handlers(rabbit_alarm),
            Handler =:= Manager orelse element(1, Handler) =:= Manager].";
    eval(world, "mq-0", no_roll_over);

    let perf_test = PerfTest::download(world);
    let publisher = perf_test.start("quorum", "--consumers 0 --size 100000 --confirm 10");
    let stays_on = || has_alarm(world) && !becomes(Duration::from_secs(15), || !has_alarm(world));
    assert!(becomes(PUBLISHING, stays_on), "no lasting alarm: {}", publisher.stdout());
    drop(publisher);

    let finding = until_first(world, "MEM")["findings"][0].take();
    assert!(finding["evidence"].to_string().contains("write-ahead log"), "{finding:#}");

    let fix = printed_fix(&finding, || world.mqctl(&["doctor", NAME]));

    // The first step clears the alarm.
    let pods = world.namespace.pods();
    let roll_over = finding["steps"][0]["command"].as_str().expect("a command");
    World::run(&mut shell(world, roll_over)).expect(0);
    assert!(becomes(ALARM, || !has_alarm(world)), "the alarm stays on");
    assert_eq!(world.namespace.pods(), pods, "the broker has restarted");

    // The others keep it from returning.
    let mut advised = Advised::default();
    advised.paste(world, &fix);
    assert!(log_limit(world) < 64 << 20, "{}", advised.transcript());
}

#[track_caller]
fn assert_unharmed(world: &World, load: &str) {
    let status = world.namespace.object("pod", "mq-0")["status"]["containerStatuses"][0].take();
    assert_eq!(status["restartCount"], 0, "the broker was killed by {load}: {status:#}");
    assert!(becomes(ALARM, || !has_alarm(world)), "the alarm stays on after {load}");

    let alarms = world.namespace.log("mq-0").matches("memory resource limit alarm set").count();
    let used = eval(world, "mq-0", "vm_memory_monitor:get_process_memory() bsr 20.");
    println!("       after {load}: {} MiB in use, {alarms} alarms so far", used.trim());
}

fn has_alarm(world: &World) -> bool {
    eval(world, "mq-0", "rabbit:alarms().").trim() != "[]"
}

/// Returns the log's effective size limit, whichever setting it came from.
fn log_limit(world: &World) -> u64 {
    let limit =
        eval(world, "mq-0", "maps:get(wal_max_size_bytes, ra_system:fetch(quorum_queues)).");
    limit.trim().parse().expect(&limit)
}

/// RabbitMQ's load generator, as `docs/throughput.md` installs it.
struct PerfTest<'a> {
    world: &'a World,
    uri: String,
}

impl<'a> PerfTest<'a> {
    fn download(world: &'a World) -> Self {
        let project = format!("{REPOSITORY}/examples/perf-test/pom.xml");
        std::fs::copy(project, world.work().join("pom.xml")).expect("a copy");
        let copy = ["--quiet", "dependency:copy-dependencies", "-DoutputDirectory=perf-test"];
        World::run(Command::new("mvn").args(copy).current_dir(world.work())).expect(0);

        let pod: Value = world.namespace.object("pod", "mq-0");
        let address = pod["status"]["podIP"].as_str().expect("an address");
        Self { world, uri: format!("amqp://user:{}@{address}", world.credentials().password()) }
    }

    /// Publishes persistent messages to a durable queue that is named after its type.
    fn start(&self, kind: &str, options: &str) -> Running {
        let mut java = self.world.command("java");
        java.env("URI", &self.uri).args(["-cp", "perf-test/*", "com.rabbitmq.perf.PerfTest"]);
        java.args(["--queue", kind, "--queue-args", &format!("x-queue-type={kind}")]);
        java.args(["--flag", "persistent", "--auto-delete", "false"]).args(options.split(' '));
        Running::start(&mut java)
    }
}
