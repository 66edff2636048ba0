//! An interrupted switch can be abandoned or finished, and plain Helm can undo a finished one.

use serde_json::json;

use super::identity::Identity;
use super::{
    SWITCH, assert_on_old_chart, assert_switched, install, mqctl, runs_builtin_chart, until_booted,
    without_loss,
};
use crate::drill::ledger::Ledger;
use crate::families::plain_helm;
use crate::harness::family::Family;
use crate::harness::kills::STEP;
use crate::harness::processes;
use crate::harness::running::{Running, becomes};
use crate::harness::watch::{Point, kill_in_helm};
use crate::harness::world::{NAME, World};

pub(super) fn run(world: &World) {
    install(world, Family::Bitnami, json!({}));
    let old_profile = plain_helm::take_over(world);
    let ledger = Ledger::open(world);
    let identity = Identity::of(world);

    for kill in [kill_during_stop, kill_during_helm, kill_after_helm] {
        without_loss(&ledger, || {
            kill(world);
            mqctl(world, &["abandon", NAME, "--yes", "--confirm", NAME]).expect(0);
        });
        assert_on_old_chart(world, &old_profile);
    }

    // Each run picks up after the last one, so a single switch covers all these points.
    let old_revision = revision(world).to_string();
    without_loss(&ledger, || {
        kill_during_stop(world);
        kill_before_helm(world);
        kill_during_helm(world);
        mqctl(world, &["migrate", NAME, "--yes", "--confirm", NAME]).expect(0);
    });
    assert_switched(world);
    identity.assert_kept(world);

    // Kubernetes rejects the StatefulSet's immutable fields, but not before Helm has changed the
    // Service. The next pod still has to find the data, and an upgrade has to repair the rest.
    let rollback = ["rollback", NAME, &old_revision];
    without_loss(&ledger, || {
        world.helm(&rollback).expect(1);
        world.namespace.kubectl(&["delete", "pod", "mq-0"]);
        until_booted(world);
        mqctl(world, &["upgrade", NAME, "--yes", "--confirm", NAME]).expect(0);
    });
    assert_switched(world);
    identity.assert_kept(world);

    without_loss(&ledger, || {
        world.namespace.kubectl(&["delete", "statefulset", NAME, "--cascade=foreground"]);
        world.helm(&rollback).expect(0);
        until_booted(world);
    });
    assert!(!runs_builtin_chart(world));
    identity.assert_kept(world);
}

fn kill_during_stop(world: &World) {
    let mut run = world.start(&SWITCH);
    world.namespace.until("the broker is stopping", STEP, |namespace| {
        let pod = namespace.object("pod", "mq-0");
        run.status().is_some() || pod.is_null() || pod["metadata"]["deletionTimestamp"].is_string()
    });
    kill(run);
}

fn kill_before_helm(world: &World) {
    kill(run_until_helm(world));
    assert!(world.namespace.object("statefulset", NAME).is_null(), "the kill came too late");
}

fn kill_during_helm(world: &World) {
    let revision = revision(world) + 1;
    let point = Point { verb: "upgrade", revision, times: 1, status: "pending-upgrade" };
    kill_in_helm(world, &SWITCH, &point);
}

/// Lets the new broker boot, as it will have by the time a user comes back.
fn kill_after_helm(world: &World) {
    let run = run_until_helm(world);
    assert!(becomes(STEP, || !processes::runs(run.group(), "upgrade")), "{}", run.stderr());
    kill(run);
    until_booted(world);
}

fn run_until_helm(world: &World) -> Running {
    let mut run = world.start(&SWITCH);
    let has_begun =
        becomes(STEP, || run.status().is_some() || processes::runs(run.group(), "upgrade"));
    assert!(has_begun, "{}", run.stderr());
    run
}

#[track_caller]
fn kill(run: Running) {
    run.signal("KILL");
    let ran = run.wait(STEP);
    println!("{}(killed)", ran.stderr);
    assert_eq!(ran.signal, Some(9), "{}", ran.summary());
}

fn revision(world: &World) -> u32 {
    let (_, revision) = &world.releases()[0];
    revision.parse().expect("a number")
}
