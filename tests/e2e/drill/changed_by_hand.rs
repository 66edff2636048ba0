//! What people do with kubectl and Helm in the middle of an outage.

use super::advice::shell;
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::family::Family;
use crate::harness::findings::until_first;
use crate::harness::messages::MESSAGES;
use crate::harness::nodes::StrandedVolumes;
use crate::harness::outage::{BOOT, assert_no_trace, deadlock, halt, is_held, ready};
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

const AUTO: [&str; 6] = ["recover", NAME, "--strategy", "auto", "--confirm", NAME];
const REPLACE: [&str; 7] =
    ["recover", NAME, "--strategy", "replace", "--powered-off", "--confirm", NAME];

pub(super) fn tests() -> Vec<Test> {
    let builtin = Setup::builtin(Helm::Four, KHEPRI, 2);
    let bitnami = Setup::family(Family::Bitnami, Helm::Three, 2).with_tag(MNESIA);
    let tests = [
        builtin
            .test("changed by hand: uninstalled and scaled during a hold", uninstalled_and_scaled),
        bitnami
            .test("changed by hand: uninstalled during a hold, bitnami", uninstalled_without_gate),
        bitnami.test("changed by hand: an older image in a deadlock, bitnami", older_image),
    ];
    tests.into_iter().map(|test| test.long().on_test_cluster("ipv4")).collect()
}

/// Gives up on `mq-1`, lets its node return, and uninstalls the release. Returns the password.
fn give_up_and_uninstall(world: &World) -> String {
    world.link_mqctl();
    world.install();
    let password = world.credentials().password().to_owned();
    Broker::of(&world.namespace, "mq-0", &password).fill("kept", Kind::Quorum, MESSAGES, None);

    let volumes = StrandedVolumes::of(world, &[1]);
    halt(world, &["mq-1"]);
    until_first(world, "NODE-LOST");
    world.mqctl(&["force-boot", NAME, "--broker", "0", "--confirm", NAME]).expect(3);
    volumes.bring_back(world);

    world.helm(&["uninstall", NAME]).expect(0);
    world.namespace.until("the pods are gone", BOOT, |namespace| namespace.pods().is_empty());
    world.namespace.kubectl(&["delete", "configmap", "mq-hold"]);
    world.mqctl(&AUTO).expect(78).assert_stderr(&["mqctl install mq"]);
    password
}

fn assert_only_the_survivor_runs(world: &World) {
    let namespace = &world.namespace;
    namespace.until("mq-1 is at the gate", BOOT, |it| is_held(&it.object("pod", "mq-1")));
    assert!(ready(&namespace.object("pod", "mq-0")));

    let status = world.mqctl(&["status", NAME]).stdout;
    assert!(status.contains("given up and held back") && !status.contains("is open"), "{status}");
}

fn assert_kept(world: &World, password: &str, queue: &str, kind: Kind) {
    let kept = Broker::of(&world.namespace, "mq-0", password).empty(queue);
    assert_eq!(kept, messages(kind, MESSAGES));
}

fn uninstalled_and_scaled(world: &mut World) {
    let password = give_up_and_uninstall(world);
    world.install();
    assert_only_the_survivor_runs(world);

    let namespace = &world.namespace;
    namespace.kubectl(&["scale", "statefulset", NAME, "--replicas", "3"]);
    namespace.until("mq-2 has joined", BOOT, |it| ready(&it.object("pod", "mq-2")));
    Broker::of(namespace, "mq-2", &password).fill("added", Kind::Classic, MESSAGES, None);
    let doctor = world.mqctl(&["doctor", NAME]).stdout;
    assert!(doctor.contains("2 of 3") && doctor.contains("is open on mq-2"), "{doctor}");

    world.mqctl(&REPLACE).expect(0);
    assert_eq!(namespace.object("statefulset", NAME)["spec"]["replicas"], 3);
    assert_kept(world, &password, "kept", Kind::Quorum);
    assert_kept(world, &password, "added", Kind::Classic);
}

fn uninstalled_without_gate(world: &mut World) {
    let password = give_up_and_uninstall(world);
    world.mqctl(&["install", NAME, "--yes"]).expect(3).assert_stderr(&["mqctl recover mq"]);
    assert_eq!(world.namespace.pods(), []);

    world.mqctl(&AUTO).expect(3);
    assert_only_the_survivor_runs(world);

    world.mqctl(&REPLACE).expect(0);
    assert_kept(world, &password, "kept", Kind::Quorum);
    assert_no_trace(world);
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
}

fn older_image(world: &mut World) {
    world.link_mqctl();
    world.install();
    let password = world.credentials().password().to_owned();
    Broker::of(&world.namespace, "mq-0", &password).fill("kept", Kind::Quorum, MESSAGES, None);
    deadlock(world, &[&["mq-0"], &["mq-1"]]);

    let (repository, tag) = Family::Bitnami.image("3.10.8");
    let image = format!("rabbitmq={repository}:{tag}");
    world.namespace.kubectl(&["set", "image", "statefulset/mq", &image]);

    until_first(world, "VERSION-STEP");
    let refusal = world.mqctl(&AUTO).expect(78).assert_stderr(&["would get RabbitMQ 3.10"]);

    // The profile still has the newer tag. The upgrade can't end the deadlock, but says what does.
    let upgrade = hints::pasteable(&refusal.stderr).find(|it| it.starts_with("mqctl upgrade"));
    let upgrade = format!("{} --timeout 15s", upgrade.expect("a hint"));
    World::run(&mut shell(world, &upgrade)).assert_stderr(&["mqctl recover"]);

    world.mqctl(&AUTO).expect(0);
    assert_kept(world, &password, "kept", Kind::Quorum);
}
