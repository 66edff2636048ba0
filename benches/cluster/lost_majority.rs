//! Compares `mqctl force-boot` with an expert's script after two of three nodes are lost.

use std::time::Instant;

use super::figure;
use crate::harness::amqp::{Broker, Kind, queue};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::findings::{DOCTOR, until_first};
use crate::harness::messages::with_messages;
use crate::harness::nodes::StrandedVolumes;
use crate::harness::outage::{BOOT, eval, halt};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::terminal::open_terminal;
use crate::harness::world::{NAME, World};

const TITLE: &str = "`force-boot` vs. a script, after a lost majority";

/// Unlike mqctl's fence, this one doesn't outlast a restart.
const FENCE: &str = "[{erlang:set_cookie(N, binary_to_atom(base64:encode(crypto:strong_rand_bytes(24)))), \
     disconnect_node(N)} || N <- rabbit_nodes:list_members() -- [node()]].";

pub(super) fn tests() -> Vec<Test> {
    let compare = || figure(TITLE, 1.0, with_mqctl(), by_script());
    vec![Test::new(TITLE, compare).on_test_cluster("ipv4")]
}

fn with_mqctl() -> f64 {
    let (world, client) = outage();
    time_first_question(&world);

    // The script doesn't have to diagnose the outage, so the time starts with the plan.
    let mut run = world.start(&["force-boot", NAME, "--broker", "0", "--confirm", NAME]);
    run.wait_for_stderr("Recovery: continue without", BOOT);
    let begun = Instant::now();
    run.wait_for_stderr("Forgot mq-1", BOOT);
    let seconds = until_confirmed(&client, begun);

    run.wait(BOOT).expect(3);
    seconds
}

/// The expert already knows what happened, and skips streams and classic queues.
fn by_script() -> f64 {
    let (world, client) = outage();

    let begun = Instant::now();
    world.namespace.kubectl(&["scale", "statefulset", NAME, "--replicas", "1"]);
    eval(&world, "mq-0", FENCE);
    world.namespace.shell("mq-0", "rabbitmqctl force_standalone_khepri_boot");
    eval(&world, "mq-0", "rabbit_quorum_queue:force_all_queues_shrink_member_to_current_member().");
    until_confirmed(&client, begun)
}

fn time_first_question(world: &World) {
    let doctor = world.mqctl(&DOCTOR).took.as_secs_f64();

    let begun = Instant::now();
    let mut wizard = open_terminal(world, &["recover", NAME]);
    wizard.exp_string("Is the power off").expect("a question");
    figure("the wizard's first question vs. `doctor`", 1.0, begun.elapsed().as_secs_f64(), doctor);
}

fn outage() -> (World, Broker) {
    let world = Setup::builtin(Helm::Four, KHEPRI, 3).world("lost majority");
    let password = with_messages(&world);

    StrandedVolumes::of(&world, &[1, 2]);
    halt(&world, &["mq-1", "mq-2"]);
    until_first(&world, "NODE-LOST");

    let client = Broker::of(&world.namespace, "mq-0", &password);
    (world, client)
}

fn until_confirmed(client: &Broker, begun: Instant) -> f64 {
    client.send(&queue(Kind::Quorum), Kind::Quorum, 1);
    begun.elapsed().as_secs_f64()
}
