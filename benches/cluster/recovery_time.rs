//! Compares `mqctl recover` with a lossless manual recovery after ordered pods deadlock.

use std::time::Instant;

use super::figure;
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::messages::{drain, with_messages};
use crate::harness::outage::{AUTO, BOOT, PODS, Removed, deadlock};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const ROUNDS: usize = 3;
/// On RabbitMQ 4.0.5, Mnesia brokers that start simultaneously interfere with each other more than
/// half the time: one start fails, and the next succeeds twelve seconds later. Those runs are
/// retried.
const TRIES: usize = 12;

/// The groups of brokers that stop together, in order.
type Stops = &'static [&'static [&'static str]];

pub(super) fn tests() -> Vec<Test> {
    let test = |name: &'static str, tag, stops: Stops| {
        Setup::builtin(Helm::Four, tag, 3).test(name, move |world| compare(world, name, stops))
    };
    vec![
        test(
            "`recover` vs. a recovery by hand, Mnesia",
            MNESIA,
            &[&["mq-0"], &["mq-1"], &["mq-2"]],
        ),
        test("`recover` vs. a recovery by hand, Khepri", KHEPRI, &[&PODS]),
    ]
}

/// The runs alternate so that both methods see the same load.
fn compare(world: &World, name: &str, stops: Stops) {
    let password = with_messages(world);
    let round = |_| (undisturbed(world, stops, recover), undisturbed(world, stops, by_hand));
    let (of_mqctl, of_hand) = (0..ROUNDS).map(round).unzip();

    drain(world, &password);
    figure(name, 1.15, median(of_mqctl), median(of_hand));
}

/// Returns the duration, in seconds, of a recovery with no failed starts.
fn undisturbed(world: &World, stops: Stops, recovery: fn(&World) -> f64) -> f64 {
    for _ in 0..TRIES {
        deadlock(world, stops);
        let before = world.namespace.pods();
        let seconds = recovery(world);
        if world.namespace.pods().iter().all(|pod| pod.2 == 0 || before.contains(pod)) {
            return seconds;
        }
    }
    panic!("a start fails in each of {TRIES} recoveries");
}

/// Excludes the final broker check, which has no manual counterpart.
fn recover(world: &World) -> f64 {
    let begun = Instant::now();
    let run = world.start(&AUTO);
    let seconds = until_ready(world, begun);

    run.wait(BOOT).expect(0);
    seconds
}

/// Recreates the StatefulSet with parallel pods.
fn by_hand(world: &World) -> f64 {
    let begun = Instant::now();
    let set = Removed::new(world, NAME);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    set.restore(world, "Parallel");
    until_ready(world, begun)
}

/// Only polls the API server, because other checks would slow down the booting pods.
pub(super) fn until_ready(world: &World, begun: Instant) -> f64 {
    world.namespace.until("3 pods are ready", BOOT, |namespace| {
        let wait =
            ["wait", "--for=jsonpath={.status.readyReplicas}=3", "statefulset/mq", "--timeout=10s"];
        namespace.command(&wait).output().expect("kubectl starts").status.success()
    });
    begun.elapsed().as_secs_f64()
}

pub(super) fn median(mut seconds: Vec<f64>) -> f64 {
    seconds.sort_by(f64::total_cmp);
    seconds[seconds.len() / 2]
}
