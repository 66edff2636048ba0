//! Rotates passwords and cookies of a cluster with messages, also after a kill at each step.

use crate::amqp::{Broker, Kind, messages};
use crate::environment::{Helm, KHEPRI, OLD};
use crate::killed::{kill_after, with_messages};
use crate::operator;
use crate::runner::Test;
use crate::world::{NAME, World};

const MESSAGES: usize = 20;
const PASSWORD: [&str; 4] = ["credentials", "rotate", NAME, "--yes"];
const COOKIE: [&str; 5] = ["credentials", "rotate", NAME, "--cookie", "--yes"];

pub(crate) fn tests() -> Vec<Test> {
    vec![
        test(Helm::Four, KHEPRI, 1),
        test(Helm::Four, KHEPRI, 3).long(),
        test(Helm::Three, OLD, 3).long(),
        operator::test("rotate: operator", Helm::Three, KHEPRI, 3, |world| rotated(world)).long(),
        Test::new("killed: rotation of the password", || killed(&PASSWORD, &PASSWORD_STEPS)).long(),
        Test::new("killed: rotation of the cookie", || killed(&COOKIE, &COOKIE_STEPS)).long(),
    ]
}

fn test(helm: Helm, tag: &'static str, replicas: u32) -> Test {
    let version = tag.trim_end_matches("-management");
    let name = format!("rotate {} {version} of {replicas}", helm.word());
    Test::new(name.clone(), move || rotated(&World::new(&name, helm, tag, replicas)))
}

fn rotated(world: &World) {
    let old = with_messages(world);
    let pods = world.namespace.pods();
    let other_checkout = std::fs::read(world.secrets_file()).expect("the secrets file");
    world.mqctl(&["credentials", "verify", NAME]).expect(0);

    world.mqctl(&PASSWORD).expect(0);
    let new = world.credentials().agree();
    assert_ne!(new.password(), old);
    assert_eq!(world.namespace.pods(), pods, "no pod was restarted");
    assert_eq!(accepted(world, &old), "false");
    assert_settled(world);

    world.mqctl(&COOKIE).expect(0);
    let newest = world.credentials().agree();
    assert!(newest.password() == new.password() && newest != new);

    std::fs::write(world.secrets_file(), other_checkout).expect("the secrets file");
    for rotation in [&PASSWORD[..], &COOKIE] {
        world.mqctl(rotation).expect(78).assert_stderr(&["is outdated", "mqctl credentials adopt mq"]);
    }
    world.mqctl(&["credentials", "adopt", NAME, "--yes"]).expect(0);
    assert_eq!(accepted(world, &old), "false");
    assert_settled(world);
    assert_every_message_is_there(world, newest.password());
}

/// Returns the answer of the broker to a login with this password. The password belongs to a temporary cluster.
pub(crate) fn accepted(world: &World, password: &str) -> String {
    let check = format!(
        "rabbitmqctl -q eval 'element(1, rabbit_access_control:check_user_pass_login(<<\"user\">>, <<\"{password}\">>)) =:= ok.'"
    );
    world.namespace.shell(world.pod(0), &check).trim().to_owned()
}

#[track_caller]
fn assert_settled(world: &World) {
    world.assert_healthy();
    operator::assert_in_charge(world);
    world.mqctl(&["credentials", "verify", NAME]).expect(0);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

#[track_caller]
fn assert_every_message_is_there(world: &World, password: &str) {
    let broker = Broker::of(&world.namespace, world.pod(0), password);
    for kind in Kind::BOTH {
        assert_eq!(broker.drain(kind), messages(kind, MESSAGES), "{kind:?}");
    }
}

/// The output at the end of each step.
const PASSWORD_STEPS: [&str; 4] = ["stored in the Secret", "have the new password", "rewritten", "credentials written"];
const COOKIE_STEPS: [&str; 6] = [
    "stored in the Secret",
    "shutdown announced",
    "mq-0 stopped",
    "rewritten",
    "credentials written",
    "1 broker ready",
];

/// Each run is killed one step later than the previous one, and completed by the same command.
fn killed(args: &[&str], steps: &[&str]) {
    let world = World::new("killed: rotation", Helm::Four, KHEPRI, 1);
    let mut last = with_messages(&world);
    for words in steps {
        kill_after(&world, args, words);
        world.mqctl(args).expect(0);
        assert_settled(&world);
        world.credentials().agree().password().clone_into(&mut last);
    }
    assert_every_message_is_there(&world, &last);
}
