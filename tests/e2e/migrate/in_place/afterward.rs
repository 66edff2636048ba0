//! A switched release is an ordinary one, even with another chart's names, user and data directory.

use serde_json::json;

use super::{SWITCH, assert_switched, install, mqctl, shop, without_loss};
use crate::drill::ledger::{Ledger, Loss};
use crate::families::plain_helm::{self, PASSWORD};
use crate::harness::family::Family;
use crate::harness::outage::{assert_no_trace, deadlock};
use crate::harness::world::{NAME, World};

pub(super) fn run(world: &mut World) {
    install(world, Family::Bitnami, json!({}));
    plain_helm::take_over(world);
    let ledger = Ledger::open(world);
    drop(ledger.start_traffic());
    mqctl(world, &SWITCH).expect(0);

    confirmed(world, &["backup", "create", NAME, "--repository", "backups"]);
    world.namespace.shell("mq-0", "rabbitmqctl delete_queue quorum");

    // A restore sets the old PersistentVolumes aside.
    world.become_cluster_admin();
    confirmed(world, &["backup", "restore", NAME, "--repository", "backups"]);
    world.become_ordinary_user();
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);

    world.read_profile();
    world.set_field("/replicas", 2.into());
    without_loss(&ledger, || confirmed(world, &["upgrade", NAME]));
    world.assert_healthy();

    without_loss(&ledger, || {
        deadlock(world, &[&["mq-0"], &["mq-1"]]);
        confirmed(world, &["recover", NAME, "--strategy", "auto"]);
    });
    assert_no_trace(world);

    without_loss(&ledger, || {
        confirmed(world, &["credentials", "rotate", NAME]);
        confirmed(world, &["delete", NAME]);
        confirmed(world, &["install", NAME]);
    });
    assert_switched(world);

    // The old chart's Secret has followed the rotation and outlived the release.
    assert_ne!(world.credentials().agree().password(), PASSWORD);
    shop::start(world, &[]);
}

#[track_caller]
fn confirmed(world: &World, args: &[&str]) {
    mqctl(world, &[args, &["--yes", "--confirm", NAME]].concat()).expect(0);
}
