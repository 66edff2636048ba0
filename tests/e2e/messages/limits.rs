//! No matter what clients have published, mqctl's work uses little broker memory and stops when
//! mqctl exits.

use std::time::Duration;

use lapin::types::{AMQPValue, FieldTable};
use serde_json::json;

use super::client::{Client, properties};
use super::{await_ready, fill, peek, queues};
use crate::harness::amqp::Kind;
use crate::harness::outage::{BOOT, call_of_run, eval};
use crate::harness::running::becomes;
use crate::harness::world::{NAME, World};

/// `benches/move` measures the goal of 100 MiB. This limit only has to tell bounded work from
/// unbounded work, and leaves room for what the queue itself needs to deliver a large message.
const MAX_RISE_IN_MIB: u64 = 300;

/// Runs `work` and checks that the broker's memory stays under the limit.
fn with_little_memory<T>(world: &World, what: &str, work: impl FnOnce() -> T) -> T {
    const BROKER: &str = "$(dirname $(grep -l ^beam /proc/[0-9]*/comm | head -n 1))";
    let peak_after = |command: &str| -> u64 {
        let script = format!("cd {BROKER} && {command} && grep VmHWM status | tr -dc 0-9");
        world.namespace.shell(world.pod(0), &script).trim().parse().expect("kilobytes")
    };

    // This resets the peak to the current size.
    let before = peak_after("echo 5 >clear_refs");
    let result = work();
    let rise = peak_after("true").saturating_sub(before) / 1024;

    println!("{what}: +{rise} MiB");
    assert!(rise < MAX_RISE_IN_MIB, "{what} has raised the broker's memory by {rise} MiB");
    result
}

fn with_header(value: AMQPValue) -> lapin::BasicProperties {
    let mut headers = FieldTable::default();
    headers.insert("large".into(), value);
    headers.insert("small".into(), AMQPValue::LongString("intact".into()));
    properties().with_headers(headers)
}

/// The average size hides the large bodies, and most versions don't count the headers at all.
pub(super) fn mixed_sizes(world: &mut World) {
    const COUNT: u32 = 20 + 1000 + 10_000;

    // This is the default. With half of it, an idle broker is about 100 MiB below its alarm.
    world.set_field("/values/resources/limits/memory", json!("1Gi"));
    world.install();
    let client = Client::of(world, 0);
    let [classic, quorum] =
        [Kind::Classic, Kind::Quorum].map(|kind| client.declare(kind, "mixed", &json!({})));
    let last = client.declare(Kind::Classic, "last", &json!({}));

    let large_header = with_header(AMQPValue::LongString("h".repeat(120_000).into()));
    client.publish_copies(&classic, 20, &vec![7; 15_000_000], &properties());
    client.publish_copies(&classic, 1000, b"x", &large_header);
    client.publish(&classic, 0..10_000);

    for (from, to) in [(&classic, &quorum), (&quorum, &last)] {
        let look = || queues(world, "peek", &[from, "--limit=100"]).expect(0);
        with_little_memory(world, &format!("the peek at {from}"), look);

        let work = || queues(world, "move", &[from, "--to", to]).expect(0);
        with_little_memory(world, &format!("the move from {from}"), work);
        assert_eq!((client.ready(from), client.ready(to)), (0, COUNT));
    }
}

pub(super) fn large_headers(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);
    let text = AMQPValue::LongString(b"\xff\x01".repeat(60_000).into());
    let elements = AMQPValue::FieldArray(vec![AMQPValue::Void; 100_000].into());

    for kind in Kind::BOTH {
        let queue = client.declare(kind, "headers", &json!({}));
        client.publish_copies(&queue, 3, b"x", &with_header(text.clone()));
        client.publish_copies(&queue, 3, b"x", &with_header(elements.clone()));

        let page = with_little_memory(world, &queue, || peek(world, &queue));
        let headers = |index: usize| &page["messages"][index]["headers"];
        assert!(headers(0)["large"].as_str().unwrap().contains("... (120000 bytes"));
        assert!(headers(5)["large"].as_array().unwrap().len() < 2000);
        assert_eq!([&headers(0)["small"], &headers(5)["small"]], ["intact", "intact"]);
    }
}

/// Exporting these definitions would take more memory than the container has left.
pub(super) fn more_memory_for_a_full_broker(world: &mut World) {
    const FILL: &str = "[rabbit_runtime_parameters:set_global(Name, lists:seq(1, 50000), <<>>) \
        || N <- lists:seq(1, 60), Name <- [list_to_atom(integer_to_list(N))]], ok.";

    world.set_field("/values/resources/limits/memory", json!("384Mi"));
    world.install();
    let client = Client::of(world, 0);
    let queue = client.declare(Kind::Quorum, "kept", &json!({}));
    fill(world, &client, &queue, 3);
    drop(client);
    eval(world, world.pod(0), FILL);

    let pods = world.namespace.pods();
    let export = world.mqctl(&["definitions", "export", NAME]);
    assert!(export.everything().contains("raise the brokers' memory"), "{}", export.summary());
    assert_eq!(world.namespace.pods(), pods, "the broker was killed");

    world.set_field("/values/resources/limits/memory", json!("1Gi"));
    let upgrade = world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    assert!(upgrade.everything().contains("continuing without saving"), "{}", upgrade.summary());
    await_ready(world, &Client::of(world, 0), &queue, 3);
}

/// The queue is suspended, so its readers would wait forever.
pub(super) fn reads_end_with_mqctl(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);
    let queue = client.declare(Kind::Classic, "stuck", &json!({}));
    fill(world, &client, &queue, 3);

    let act = |action: &str| {
        let code = call_of_run(include_str!("stall.erl"), &format!("{{{action}, {queue:?}}}"));
        eval(world, world.pod(0), &code).trim().to_owned()
    };
    act("suspend");

    for ending in ["Ctrl-C", "kill", "SIGTERM for mqctl alone", "timeout"] {
        let mut run = world.start(&["queues", "peek", NAME, &queue, "--yes"]);
        assert!(becomes(BOOT, || act("count_callers") == "1"), "{ending}: {}", run.stderr());
        match ending {
            "Ctrl-C" => run.signal("INT"),
            "kill" => run.kill_alone(),
            "timeout" => run.wait_for_stderr("did not respond in time", BOOT),
            _ => drop(World::run(world.command("kill").arg(run.group().to_string())).expect(0)),
        }

        // The other reads must end well before the 25-second timeout would end them.
        let has_ended = becomes(Duration::from_secs(8), || act("count_callers") == "0");
        assert!(has_ended, "the read has outlived its {ending}");
        run.wait(BOOT);
    }

    act("resume");
    await_ready(world, &client, &queue, 3);
    let leftovers = "grep -lx -e cat -e erl_call /proc/[0-9]*/comm || true";
    assert_eq!(world.namespace.shell(world.pod(0), leftovers).trim(), "");
}
