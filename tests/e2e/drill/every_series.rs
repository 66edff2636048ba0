//! Giving up depends on RabbitMQ's internals, so it runs once on every series that has an image.
//!
//! Before 3.12, mqctl edits Ra's state even for a single survivor. Later versions only need that if
//! several members survive without a majority, which takes four brokers.

use super::lost_nodes::{restart, run_last_hint};
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD, add_images, has_version, version};
use crate::harness::family::Family;
use crate::harness::messages::MESSAGES;
use crate::harness::nodes::StrandedVolumes;
use crate::harness::outage::{BOOT, crash, eval, halt, ready};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const FORCE_BOOT: [&str; 6] = ["force-boot", NAME, "--broker", "0", "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    let name = |tag| format!("giving up on {}", version(tag));

    let mut tests = Vec::new();
    for tag in ["3.8.19-management", "3.9.9-management", OLD] {
        let setup = Setup::family(Family::Stable, Helm::Three, 2).with_tag(tag);
        tests.push(setup.test(&name(tag), move |world| one_of_two(world, tag)));
    }
    for tag in [
        "3.12.13-management",
        "3.13.7-management",
        MNESIA,
        "4.1.3-management",
        "4.2.5-management",
        KHEPRI,
    ] {
        let setup = Setup::builtin(Helm::Four, tag, 4);
        tests.push(setup.test(&name(tag), move |world| two_of_four(world, tag)).alone());
    }
    tests.push(
        Setup::builtin(Helm::Four, KHEPRI, 4)
            .test("giving up on an untested Ra", untested_ra)
            .alone(),
    );

    let tests = tests.into_iter().map(|test| test.long().on_test_cluster("ipv4"));
    tests.map(|test| test.needs_version("4.2.5")).collect()
}

fn one_of_two(world: &mut World, tag: &str) {
    install(world, tag);
    let forced = lose_and_give_up(world, &[1]);
    assert_queues_are_full(world);

    // Either the fence outlasts a restart, or the plan has said that it won't.
    crash(world, &["mq-0"]);
    world.namespace.until("mq-0 is back", BOOT, |namespace| {
        let pod = namespace.object("pod", "mq-0");
        ready(&pod) && pod["status"]["containerStatuses"][0]["restartCount"] != 0
    });
    let is_open = || world.mqctl(&["doctor", NAME]).stdout.contains("is open on mq-0");
    assert_eq!(is_open(), forced.stderr.contains("the fence opens"), "{}", forced.summary());
    restart(world, &["mq-0"]);
    assert!(!is_open(), "a new pod has no fence");

    let replace = ["recover", NAME, "--strategy", "replace", "--confirm", NAME];
    let refusal = world.mqctl(&replace).expect(78).assert_stderr(&["--powered-off"]);
    run_last_hint(world, &refusal).expect(0);
    world.assert_healthy();
}

fn two_of_four(world: &mut World, tag: &str) {
    install(world, tag);
    lose_and_give_up(world, &[2, 3]);

    // What Ra wrote has to be readable too.
    restart(world, &["mq-1"]);
    assert_queues_are_full(world);
}

fn untested_ra(world: &mut World) {
    install(world, KHEPRI);
    let pretend = r#"[{Key, Ra}] = ets:lookup(ac_tab, {loaded, ra}),
        {ok, Real} = application:get_key(ra, vsn),
        Fields = [case Field of Real -> "99.0.0"; _ -> Field end || Field <- tuple_to_list(Ra)],
        ets:insert(ac_tab, {Key, list_to_tuple(Fields)})."#;
    for pod in ["mq-0", "mq-1"] {
        eval(world, pod, pretend);
    }

    lose_and_give_up(world, &[2, 3]).assert_stderr(&["mq-1 is given up too"]);
    assert_queues_are_full(world);
}

/// Each broker gets to lead a quorum queue that has a member on all of them.
fn install(world: &mut World, tag: &str) {
    if !has_version(version(tag)) {
        add_images(&[version(tag)]);
    }
    world.link_mqctl();
    world.install();

    let password = world.credentials().password().to_owned();
    for pod in world.brokers() {
        let declare = format!(
            r#"Arguments = [{{<<"x-queue-type">>, longstr, <<"quorum">>}}, {{<<"x-quorum-initial-group-size">>, long, 4}}],
               Name = {{resource, <<"/">>, queue, <<"{pod}">>}},
               {{new, _}} = rabbit_amqqueue:declare(Name, true, false, Arguments, none, <<>>), ok."#
        );
        eval(world, pod, &declare);
        Broker::of(&world.namespace, pod, &password).send(pod, Kind::Quorum, MESSAGES);
    }
}

fn lose_and_give_up(world: &World, ordinals: &[u32]) -> RunResult {
    let lost: Vec<&str> = ordinals.iter().map(|ordinal| world.pod(*ordinal)).collect();
    StrandedVolumes::of(world, ordinals);
    halt(world, &lost);
    world.namespace.until("the pods can't be scheduled", BOOT, |namespace| {
        let is_stuck = |pod| namespace.object("pod", pod).to_string().contains("Unschedulable");
        lost.iter().copied().all(is_stuck)
    });

    let forced = world.mqctl(&FORCE_BOOT).expect(3);
    assert!(forced.stdout.contains("is serving clients"), "{}", forced.summary());
    assert!(!forced.stderr.contains("disappeared"), "{}", forced.summary());
    forced
}

fn assert_queues_are_full(world: &World) {
    let password = world.credentials().password().to_owned();
    let survivor = Broker::of(&world.namespace, "mq-0", &password);
    for queue in world.brokers() {
        assert_eq!(survivor.empty(queue), messages(Kind::Quorum, MESSAGES), "{queue}");
    }
}
