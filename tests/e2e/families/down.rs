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
    const STOPS: [&[&str]; 2] = [&["mq-0"], &["mq-1"]];

    plain_helm::install(world, Family::Stable, &plain_helm::values(world, Family::Stable));
    deadlock(world, &STOPS);
    plain_helm::take_over(world);

    assert_way_forward(world, &["status", NAME]);
    assert_way_forward(world, &["plan", NAME]);
    assert_way_forward(world, &["doctor", NAME]);
    assert_way_forward(world, &["credentials", "show", NAME]);

    // The chart still gets the release's values rather than the profile's.
    world.read_profile();
    world.set_field("/values/podLabels", json!({"edit": "unapplied"}));
    force_boot_by_chart(world, "Disabled force boot in the chart");
    assert!(world.namespace.object("pod", "mq-1")["metadata"]["labels"]["edit"].is_null());

    world.set_field("/values/podLabels", json!({}));
    deadlock(world, &STOPS);
    assert_way_forward(world, &["install", NAME, "--yes", "--timeout", "20s"]);
    assert_way_forward(world, &["upgrade", NAME, "--yes", "--timeout", "20s"]);
    assert_way_forward(world, &["credentials", "rotate", NAME, "--yes", "--timeout", "20s"]);

    // Those attempts left a paused rollout, which would keep the chart's setting from the pods.
    force_boot_by_chart(world, "using `--method file`");
    drain(world, PASSWORD);
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);

    // Helm 4 cannot remove the fields that `deadlock` has applied.
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["spec"]["podManagementPolicy"], "OrderedReady");
    world.mqctl(&["upgrade", NAME, "--yes", "--recreate-statefulset"]).expect(0);
    world.mqctl(&["credentials", "show", NAME]).expect(0);
}

/// Checks that the command either succeeds or suggests another one.
#[track_caller]
fn assert_way_forward(world: &World, args: &[&str]) {
    let ran = world.mqctl(args);
    assert_hidden(&ran.everything());
    assert!(
        ran.code == Some(0) || ran.everything().contains("mqctl "),
        "{args:?} suggests no fix: {}",
        ran.summary()
    );
}

/// Without helper pods, mqctl can't find a safer strategy.
#[track_caller]
fn force_boot_by_chart(world: &World, expected: &str) {
    let force_boot = ["force-boot", NAME, "--broker", "mq-0", "--confirm", NAME];
    let forced = world
        .mqctl(&[&force_boot[..], &["--method", "chart", "--no-helper-pods"]].concat())
        .expect(0);
    assert_hidden(&forced.everything());
    assert!(forced.everything().contains(expected), "{}", forced.summary());
}
