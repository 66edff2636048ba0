//! Data that is on a running broker's volume, but that no client can reach.

use crate::drill::advice::Advised;
use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::findings::{DOCTOR, problems};
use crate::harness::messages::{MESSAGES, drain, with_messages};
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::World;

/// Leaves what a start from outdated metadata does: a member's files, and no record of its queue.
const FORGET_QUEUE: &str = r#"
    Name = rabbit_misc:r(<<"/">>, queue, <<"late">>),
    {ok, Queue} = rabbit_amqqueue:lookup(Name),
    ok = ra:stop_server(quorum_queues, amqqueue:get_pid(Queue)),
    rabbit_db_queue:delete(Name, normal)."#;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("unused data, built-in", |world| report_unused_data(world, ".."))
            .long(),
        Setup::family(Family::Bitnami, Helm::Three, 1)
            .test("unused data, Bitnami", |world| report_unused_data(world, "mnesia"))
            .long(),
    ]
}

/// `other_layout` leads from where this chart keeps its database to where another one would.
fn report_unused_data(world: &mut World, other_layout: &str) {
    let password = with_messages(world);
    let pod = world.pod(0);
    for queue in ["deleted", "late"] {
        Broker::of(&world.namespace, pod, &password).fill(queue, Kind::Quorum, MESSAGES, None);
    }
    world.namespace.shell(pod, "rabbitmqctl delete_queue deleted");
    assert_quiet(world);

    eval(world, pod, FORGET_QUEUE);
    follow_fix(world, "QQ-ORPHANED", "queues: `late`");

    let store = format!("/../{other_layout}/rabbit@old/msg_stores/");
    eval(world, pod, &format!(r#"ok = filelib:ensure_dir(rabbit:data_dir() ++ "{store}")."#));
    follow_fix(world, "OTHER-DATA", "where this chart doesn't look");

    // Neither fix may get in the way of the next boot.
    world.delete();
    world.install().assert_stderr(&["All persistent messages are back"]);
    assert_quiet(world);
    drain(world, &password);
}

fn follow_fix(world: &mut World, code: &str, evidence: &str) {
    let report = world.mqctl(&DOCTOR).json();
    let [finding] = problems(&report)[..] else { panic!("expected one problem: {report:#}") };
    assert_eq!(finding["code"], code);
    assert!(finding["evidence"].to_string().contains(evidence), "{finding:#}");

    Advised::default().follow(world, finding);
    assert_quiet(world);
}

#[track_caller]
fn assert_quiet(world: &World) {
    let report = world.mqctl(&DOCTOR).json();
    assert!(problems(&report).is_empty(), "{report:#}");
}
