//! All brokers stop, and cannot start again without help.

use super::{BITNAMI, CLOUDPIRATES, Fault, GROUNDHOG2K, ON_3_10, ON_KHEPRI, ON_MNESIA, OPERATOR};
use crate::drill::release::Release;
use crate::drill::remedies::{self, force_boot};
use crate::harness::outage::{BOOT, PODS, Removed, cut, deadlock, halt, hold};
use crate::harness::world::NAME;

const WAITS: &str = "BOOT-MNESIA";

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            says: &[" first, then the others"],
            is_core: true,
            ..Fault::new("the first pod is not the newest", ON_MNESIA, first_pod_is_older, WAITS)
        },
        Fault {
            says: &["1   start all together"],
            is_core: true,
            ..Fault::new(
                "all brokers stop at once, Khepri",
                ON_KHEPRI,
                all_at_once,
                "KHEPRI-LEADER",
            )
        },
        Fault {
            says: &["1   start all together"],
            ..Fault::new("all brokers stop at once, cloudpirates", CLOUDPIRATES, all_at_once, WAITS)
        },
        Fault {
            says: &[" first, then the others"],
            ..Fault::new(
                "the oldest broker has waited for minutes, 3.10",
                ON_3_10,
                oldest_waits_for_minutes,
                WAITS,
            )
        },
        Fault {
            says: &[" first, then the others"],
            ..Fault::new(
                "newest first without a start gate, bitnami",
                BITNAMI,
                first_pod_is_older,
                WAITS,
            )
        },
        Fault {
            remedy: Some(|release| force_boot(release, "live")),
            ..Fault::new("force boot live, groundhog2k", GROUNDHOG2K, first_pod_is_older, WAITS)
        },
        Fault {
            remedy: Some(|release| force_boot(release, "statefulset")),
            ..Fault::new(
                "force boot by the StatefulSet, operator",
                OPERATOR,
                held_at_the_gate,
                "RECOVERY",
            )
        },
        Fault {
            remedy: Some(remedies::force_boot_during_restarts),
            says: &["succeeded after"],
            ..Fault::new(
                "force boot by a file during restarts, bitnami",
                BITNAMI,
                first_pod_is_older,
                WAITS,
            )
        },
    ]
}

fn all_at_once(release: &mut Release) {
    deadlock(&release.world, &[&PODS]);
}

/// Clients go on after `mq-0` has stopped. A start with the data of `mq-0` would lose what they
/// wrote.
fn first_pod_is_older(release: &mut Release) {
    let world = &release.world;
    let set = Removed::new(world, NAME);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);

    release.ledger.write_through("mq-2");
    halt(world, &["mq-1", "mq-2"]);
    set.deadlock(world);
}

/// Each retry changes the files of `mq-0`, so they become the newest.
fn oldest_waits_for_minutes(release: &mut Release) {
    first_pod_is_older(release);
    release.world.namespace.until("mq-0 has retried", BOOT, |namespace| {
        namespace.log("mq-0").contains(", 6 retries left")
    });
}

/// Like `first_pod_is_older`, for a StatefulSet that the operator would restore at once.
fn held_at_the_gate(release: &mut Release) {
    let world = &release.world;
    hold(world);
    world.namespace.kubectl(&["delete", "pod", world.pod(0)]);

    release.ledger.write_through(world.pod(2));
    cut(world, &[1, 2]);
}
