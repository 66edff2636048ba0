//! `queues peek`, `queues move` and `queues purge`, as an AMQP client sees their effects.

use std::collections::BTreeSet;
use std::time::Duration;

use lapin::options::{BasicConsumeOptions, BasicQosOptions};
use lapin::types::FieldTable;
use serde_json::{Value, json};

use crate::harness::amqp::Kind;
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD, version};
use crate::harness::family::Family;
use crate::harness::outage::{BOOT, call_of_run, eval, halt, ready};
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use client::{BYSTANDER, Client, EXCHANGE, properties, routing_key};

mod backlog;
mod client;
mod delays;
mod fresh_publish;
mod hidden;
mod limits;
mod origins;

/// RabbitMQ 3.10 and 4 store messages and their dead-letter history differently, so the tests that
/// depend on that run on both.
pub(crate) fn tests() -> Vec<Test> {
    let test = |name: &str, tag, body: fn(&mut World)| {
        Setup::builtin(Helm::Four, tag, 1).test(&format!("{name}, {}", version(tag)), body).long()
    };

    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1).test("large headers", limits::large_headers),
        Setup::builtin(Helm::Three, KHEPRI, 1).test("killed move", killed_move).long(),
        Setup::builtin(Helm::Four, MNESIA, 2).test("between brokers", between_brokers).long(),
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("a backlog needs consent", backlog::needs_consent)
            .long(),
        Setup::family(Family::Bitnami, Helm::Four, 1)
            .test("a backlog on bitnami", backlog::needs_consent)
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 3)
            .test("a backlog pauses a rollout", backlog::pauses_a_rollout)
            .long(),
        Setup::builtin(Helm::Four, MNESIA, 2)
            .test("lost delays are counted", backlog::counts_lost_delays)
            .long(),
        Setup::family(Family::Bitnami, Helm::Four, 2)
            .test("lost delays on bitnami", backlog::counts_lost_delays)
            .long(),
        Setup::builtin(Helm::Four, OLD, 2)
            .test("a backlog in mirrors", backlog::mirrors_and_non_durable_queues)
            .long(),
        test("commands", OLD, commands),
        test("commands", KHEPRI, commands),
        test("no dead-letter cycle", OLD, fresh_publish::no_dead_letter_cycle),
        test("no dead-letter cycle", KHEPRI, fresh_publish::no_dead_letter_cycle),
        test("transient messages", MNESIA, fresh_publish::transient_messages_stay_safe),
        test("delayed messages", MNESIA, delays::survive_a_restart),
        test("hidden messages", KHEPRI, hidden::are_counted),
        test("forged origins", KHEPRI, origins::forged_origins_get_nothing),
        test("more memory for a full broker", MNESIA, limits::more_memory_for_a_full_broker),
        test("mixed sizes", KHEPRI, limits::mixed_sizes),
        test("reads end with mqctl", KHEPRI, limits::reads_end_with_mqctl),
    ]
}

fn queues(world: &World, verb: &str, args: &[&str]) -> RunResult {
    world.mqctl(&[&["queues", verb, NAME, "--yes"], args].concat())
}

fn peek(world: &World, queue: &str) -> Value {
    queues(world, "peek", &[queue, "-o", "json"]).expect(0).json()
}

/// Runs the move that the output suggests.
fn follow(world: &World, output: &str) -> RunResult {
    let (_, rest) = output.split_once("mqctl queues move").expect("a suggested move");
    let words = shell_words::split(rest.lines().next().unwrap()).unwrap();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    world.mqctl(&[&["queues", "move", "--yes", "--confirm", NAME], &words[..]].concat())
}

fn commands(world: &mut World) {
    world.install();
    let client = Client::of(world, 0);
    client.0.fill(BYSTANDER, Kind::Classic, 0, None);

    for kind in Kind::BOTH {
        dead_letters_return(world, &client, kind);
        full_targets_lose_nothing(world, &client, kind);
        consumers_keep_their_messages(world, &client, kind);
        peeks_lose_nothing(world, &client, kind);
    }
    deliveries_count_anew(world, &client);

    assert_eq!(client.ready(BYSTANDER), 0);
    let log = world.namespace.log(world.pod(0));
    assert!(!log.contains("crasher"), "{log}");
}

/// With a delivery limit of 0, a single return would delete a message.
fn declare_fragile(client: &Client, kind: Kind, role: &str) -> String {
    let arguments = if kind == Kind::Quorum { json!({"x-delivery-limit": 0}) } else { json!({}) };
    client.declare(kind, role, &arguments)
}

fn dead_lettering_to(queue: &str) -> Value {
    json!({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue})
}

fn await_ready(world: &World, client: &Client, queue: &str, count: u32) {
    let what = format!("{queue} has {count} messages");
    world.namespace.until(&what, Duration::from_secs(120), |_| client.ready(queue) == count);
}

fn peeks_lose_nothing(world: &World, client: &Client, kind: Kind) {
    let queue = declare_fragile(client, kind, "peeked");
    client.publish(&queue, 0..30);

    for _ in 0..if kind == Kind::Quorum { 26 } else { 2 } {
        let last = peek(world, &queue)["messages"][24].take();
        assert_eq!(last["body"], "\0\0\0\x18");
        assert_eq!(last["headers"]["tenant"], "é");
        assert_eq!(last["properties"]["correlationId"], "4711");
    }

    let deliveries = client.assert_has(&queue, 0..30);
    let redelivered = deliveries.iter().filter(|delivery| delivery.redelivered).count();
    assert_eq!(redelivered, if kind == Kind::Quorum { 0 } else { 25 });
}

fn dead_letters_return(world: &World, client: &Client, kind: Kind) {
    let dead = declare_fragile(client, kind, "dead");
    let role = format!("origin-of-{dead}");
    let origins = Kind::BOTH.map(|kind| client.declare(kind, &role, &dead_lettering_to(&dead)));
    for origin in &origins {
        client.publish(origin, 0..5);
        client.reject(origin, 5, false);
    }
    await_ready(world, client, &dead, 10);

    let page = queues(world, "peek", &[&dead]).expect(0).stdout;
    assert!(page.contains(&format!("10 dead letters: 5 rejected in `{}`", origins[1])), "{page}");

    // These aren't dead letters, so the move stops when it reaches them.
    client.publish(&dead, 5..8);
    let stopped = follow(world, &page).expect(3).assert_stderr(&["not a dead letter", "10 of 13"]);
    for origin in &origins {
        for delivery in client.assert_has(origin, 0..5) {
            assert_eq!(delivery.exchange.as_str(), EXCHANGE);
            assert_eq!(delivery.routing_key.as_str(), routing_key(origin));
        }
    }

    let aside = client.declare(kind, "aside", &json!({}));
    follow(world, &stopped.stderr.replace("QUEUE", &aside)).expect(0);
    client.assert_has(&aside, 5..6);
    client.assert_has(&dead, 6..8);
}

fn deliveries_count_anew(world: &World, client: &Client) {
    let dead = client.declare(Kind::Quorum, "exhausted", &json!({}));
    let mut arguments = dead_lettering_to(&dead);
    arguments["x-delivery-limit"] = 2.into();
    let origin = client.declare(Kind::Quorum, "limited", &arguments);
    client.publish(&origin, 0..1);

    for _ in 0..2 {
        client.reject(&origin, 3, true);
        await_ready(world, client, &dead, 1);
        queues(world, "move", &[&dead, "--to-origin"]).expect(0);
    }

    client.reject(&origin, 1, false);
    await_ready(world, client, &dead, 1);
    let policy = format!(r#"rabbitmqctl set_policy {origin} '^{origin}$' '{{"expires": 900000}}'"#);
    world.namespace.shell(world.pod(0), &policy);
    let refused = queues(world, "move", &[&dead, "--to-origin"]).expect(1);
    follow(world, &refused.assert_stderr(&["is temporary"]).stderr).expect(0);
    client.assert_has(&origin, 0..1);
}

fn full_targets_lose_nothing(world: &World, client: &Client, kind: Kind) {
    let source = declare_fragile(client, kind, "source");
    client.publish(&source, 0..300);

    let short = client.declare(kind, "short", &json!({}));
    let policy = format!(r#"rabbitmqctl set_policy {short} {short} '{{"max-length": 10}}'"#);
    world.namespace.shell(world.pod(0), &policy);
    let refused = queues(world, "move", &[&source, "--to", &short]).expect(1);
    assert_eq!(client.ready(&source), 300);
    follow(world, &refused.stderr).expect(0);
    for delivery in client.assert_has(&short, 0..10) {
        assert_eq!(delivery.routing_key.as_str(), routing_key(&source));
        // On RabbitMQ 3, a quorum queue adds this header for every consumer.
        let mut headers = delivery.properties.headers().as_ref().unwrap().inner().clone();
        headers.remove("x-delivery-count");
        assert_eq!(delivery.properties.with_headers(headers.into()), properties());
    }

    let small = client.declare(kind, "small", &json!({"x-max-length-bytes": 400}));
    let full = queues(world, "move", &[&source, "--to", &small, "--limit", "200"]);
    full.expect(3).assert_stderr(&["has reached its length limit"]);
    let next = 10 + client.ready(&small);
    client.assert_has(&small, 10..next);

    let arguments = json!({"x-max-length": 5, "x-overflow": "reject-publish"});
    let refusing = client.declare(Kind::Classic, &format!("refusing-{source}"), &arguments);
    let hide = call_of_run(include_str!("hide_limits.erl"), &format!("{refusing:?}"));
    eval(world, world.pod(0), &hide);
    let rejected = queues(world, "move", &[&source, "--to", &refusing]);
    rejected.expect(3).assert_stderr(&["did not confirm", "moved 5 of"]);
    client.assert_has(&refusing, next..next + 5);
    client.assert_has(&source, next + 5..300);
}

fn consumers_keep_their_messages(world: &World, client: &Client, kind: Kind) {
    let [busy, spare] = ["busy", "spare"].map(|role| client.declare(kind, role, &json!({})));
    client.publish(&busy, 0..20);

    client.0.session(async |channel| {
        channel.basic_qos(1, BasicQosOptions::default()).await?;
        let (queue, options) = (busy.as_str().into(), BasicConsumeOptions::default());
        let _consumer =
            channel.basic_consume(queue, "".into(), options, FieldTable::default()).await?;

        let moved = queues(world, "move", &[&busy, "--to", &spare, "--limit", "15", "-o", "json"]);
        assert_eq!(moved.expect(0).json()["messages"], json!({"moved": 15, "left": 4}));
        let purged = queues(world, "purge", &[&busy, "--confirm", NAME, "-o", "json"]);
        assert_eq!(purged.expect(0).json()["messages"], json!({"purged": 4, "left": 0}));
        Ok(())
    });

    await_ready(world, client, &busy, 1);
    client.assert_has(&busy, 0..1);
    client.assert_has(&spare, 1..16);
}

/// Also shows that the commands don't need a profile, and that an alarm on any broker stops a move.
fn between_brokers(world: &mut World) {
    world.install();
    let near = Client::of(world, 0);
    let far = Client::of(world, 1);
    let local = json!({"x-queue-leader-locator": "client-local"});
    let route = [
        near.declare(Kind::Classic, "near", &local),
        far.declare(Kind::Quorum, "far", &local),
        near.declare(Kind::Quorum, "near", &local),
        far.declare(Kind::Classic, "far", &local),
    ];
    near.publish(&route[0], 0..2500);

    std::fs::remove_dir_all(world.work().join("profiles")).unwrap();
    let namespace = world.namespace.0.as_str();
    for hop in route.windows(2) {
        queues(world, "move", &[&hop[0], "--to", &hop[1], "-n", namespace]).expect(0);
        let page = world.mqctl(&["queues", "peek", &hop[1], "-n", namespace]).expect(0).stdout;
        assert!(page.contains("the first 25 of 2,500"), "{page}");
    }

    eval(world, world.pod(0), "rabbit_alarm:set_alarm({{resource_limit, disk, node()}, []}).");
    let blocked = queues(world, "move", &[&route[3], "--to", &route[1], "-n", namespace]);
    blocked.expect(1).assert_stderr(&["disk alarm", "moved 0 of"]);
    near.assert_has(&route[3], 0..2500);
}

fn fill(world: &World, client: &Client, queue: &str, count: u32) {
    let code = call_of_run(include_str!("fill.erl"), &format!("{{{queue:?}, {count}}}"));
    eval(world, world.pod(0), &code);
    await_ready(world, client, queue, count);
}

fn drain(world: &World, queue: &str) -> Vec<u32> {
    let code = call_of_run(include_str!("drain.erl"), &format!("{queue:?}"));
    eval(world, world.pod(0), &code).lines().filter_map(|line| line.parse().ok()).collect()
}

fn killed_move(world: &mut World) {
    const COUNT: u32 = 100_000;
    world.set_field("/values/resources/limits/memory", json!("2Gi"));
    world.install();
    let client = Client::of(world, 0);
    let [quorum, classic] = Kind::BOTH.map(|kind| client.declare(kind, "many", &json!({})));
    let start = |from: &str, to: &str| {
        let before = client.ready(to);
        // The limit leaves enough messages for every kill, no matter how fast the machine is.
        let run =
            world.start(&["queues", "move", NAME, from, "--to", to, "--limit=20000", "--yes"]);
        assert!(becomes(BOOT, || client.ready(to) > before), "{}", run.stderr());
        run
    };

    // If only mqctl is killed, each message arrives exactly once and in order.
    fill(world, &client, &classic, COUNT);
    for (from, to) in [(&classic, &quorum), (&quorum, &classic)] {
        for _ in 0..4 {
            let run = start(from, to);
            std::thread::sleep(Duration::from_millis(fastrand::u64(..500)));
            run.signal("KILL");
            println!("{} with {} left in {from}", run.wait(BOOT).ending(), client.ready(from));
        }
        queues(world, "move", &[from, "--to", to]).expect(0);
    }
    assert_eq!(client.ready(&quorum), 0);
    let arrived = drain(world, &classic);
    assert!(arrived.iter().copied().eq(0..COUNT), "{} have arrived", arrived.len());

    // If the broker is killed, messages may arrive twice.
    fill(world, &client, &quorum, COUNT);
    let target = client.declare(Kind::Classic, "target", &json!({}));
    let rest = ["queues", "move", NAME, &quorum, "--to", &target, "--yes"];
    let run = world.start(&rest);
    assert!(becomes(BOOT, || client.ready(&target) > 0), "{}", run.stderr());
    halt(world, &[world.pod(0)]);
    println!("{}", run.wait(BOOT).summary());

    world.namespace.until("the broker is back", BOOT, |namespace| {
        ready(&namespace.object("pod", world.pod(0)))
    });
    world.namespace.until("the rest has moved", BOOT, |_| {
        world.mqctl(&rest).code == Some(0) && {
            let left = peek(world, &quorum);
            left["ready"] == 0 && left["unacked"] == 0
        }
    });
    let arrived: BTreeSet<u32> = drain(world, &target).into_iter().collect();
    assert!(arrived.iter().copied().eq(0..COUNT), "{} have arrived", arrived.len());
}
