//! All brokers go down before the release matches its profile.

use serde_json::json;

use super::plain_helm::{self, PASSWORD, assert_hidden};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::drain;
use crate::harness::outage::deadlock;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::family(Family::Stable, Helm::Four, 2)
            .test("down before the take-over: stable", down)
            .long(),
    ]
}

fn down(world: &mut World) {
    plain_helm::install(world, Family::Stable, &plain_helm::values(world, Family::Stable));
    deadlock(world, &[&["mq-0"], &["mq-1"]]);
    plain_helm::take_over(world);

    let commands: [&[&str]; 7] = [
        &["status", NAME],
        &["plan", NAME],
        &["doctor", NAME],
        &["credentials", "show", NAME],
        &["install", NAME, "--yes", "--timeout", "20s"],
        &["upgrade", NAME, "--yes", "--timeout", "20s"],
        &["credentials", "rotate", NAME, "--yes", "--timeout", "20s"],
    ];
    for args in commands {
        let ran = world.mqctl(args);
        assert_hidden(&ran.everything());
        assert!(
            ran.code == Some(0) || ran.everything().contains("mqctl "),
            "{args:?} suggests no fix: {}",
            ran.summary()
        );
    }

    // The chart still gets the release's values rather than the profile's. Without helper pods,
    // mqctl can't find a safer strategy.
    world.read_profile();
    world.set_field("/values/podLabels", json!({"edit": "unapplied"}));
    let force_boot = ["force-boot", NAME, "--broker", "mq-0", "--confirm", NAME];
    let forced = world
        .mqctl(&[&force_boot[..], &["--method", "chart", "--no-helper-pods"]].concat())
        .expect(0);
    assert_hidden(&forced.everything());
    assert!(
        forced.everything().contains("Disabled force boot in the chart"),
        "{}",
        forced.summary()
    );
    assert!(world.namespace.object("pod", "mq-1")["metadata"]["labels"]["edit"].is_null());
    drain(world, PASSWORD);

    // Helm 4 cannot remove the fields that `deadlock` has applied.
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["spec"]["podManagementPolicy"], "OrderedReady");
    world.mqctl(&["upgrade", NAME, "--yes", "--recreate-statefulset"]).expect(0);
    world.mqctl(&["credentials", "show", NAME]).expect(0);
}
