//! Rotates the password and cookie on a cluster that holds messages, including after a kill at each
//! step.

use crate::harness::environment::{Helm, KHEPRI, OLD};
use crate::harness::kills::kill_after;
use crate::harness::messages::drain;
use crate::harness::messages::with_messages;
use crate::harness::operator;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const PASSWORD: [&str; 4] = ["credentials", "rotate", NAME, "--yes"];
const COOKIE: [&str; 5] = ["credentials", "rotate", NAME, "--cookie", "--yes"];

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::operator(Helm::Three, KHEPRI, 1).test("rotate: operator", |world| rotated(world)),
        Setup::builtin(Helm::Four, OLD, 3)
            .test("rotate: the cookie, killed after each step, 3.10", |world| killed(world))
            .long(),
    ]
}

fn rotated(world: &World) {
    let old = with_messages(world);
    let pods = world.namespace.pods();
    let other_checkout = std::fs::read(world.secrets_file()).expect("the secrets file");
    world.mqctl(&["credentials", "show", NAME]).expect(0);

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
        world
            .mqctl(rotation)
            .expect(78)
            .assert_stderr(&["is outdated", "mqctl credentials adopt mq"]);
    }
    world.mqctl(&["credentials", "adopt", NAME, "--yes"]).expect(0);
    assert_eq!(accepted(world, &old), "false");
    assert_settled(world);
    drain(world, newest.password());
}

/// Returns the broker's response to a login with this password, which belongs to a throwaway
/// cluster.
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
    world.mqctl(&["credentials", "show", NAME]).expect(0);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

/// The output at the end of each step.
const COOKIE_STEPS: [&str; 5] =
    ["Stored the new", "Announced the shutdown", "Stopped mq-1", "Stopped mq-0", "Updated "];

/// Each run is killed one step later than the previous one. On Mnesia, the start works only if the
/// order was kept.
fn killed(world: &World) {
    let password = with_messages(world);
    let before = world.credentials();

    for words in COOKIE_STEPS {
        kill_after(world, &[&COOKIE[..], &["-v"]].concat(), words);
    }
    world.mqctl(&COOKIE).expect(0);

    assert_ne!(world.credentials().agree(), before);
    assert_settled(world);
    drain(world, &password);
}
