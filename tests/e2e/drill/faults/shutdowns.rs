//! All brokers stop, and cannot start again without help.

use super::{BITNAMI, Fault, GROUNDHOG2K, ON_KHEPRI, ON_MNESIA, OPERATOR};
use crate::drill::release::Release;
use crate::drill::remedies::force_boot;
use crate::harness::outage::{PODS, Removed, cut, deadlock, halt, hold_for_recovery};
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
            says: &["1   start all brokers together"],
            is_core: true,
            ..Fault::new(
                "all brokers stop at once, Khepri",
                ON_KHEPRI,
                all_at_once,
                "KHEPRI-LEADER",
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
            remedy: Some(|release| force_boot(release, "chart")),
            ..Fault::new("force boot by the chart, bitnami", BITNAMI, first_pod_is_older, WAITS)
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
    ]
}

fn all_at_once(release: &mut Release) {
    deadlock(&release.world, &[&PODS]);
}

/// Clients keep going after `mq-0` stops. Starting from `mq-0`'s data would lose what they wrote.
fn first_pod_is_older(release: &mut Release) {
    let world = &release.world;
    let set = Removed::new(world, NAME);
    world.namespace.kubectl(&["delete", "pod", "mq-0"]);

    release.ledger.write_through("mq-2");
    halt(world, &["mq-1", "mq-2"]);
    set.deadlock(world);
}

/// Like `first_pod_is_older`, for a StatefulSet that the operator would restore immediately.
fn held_at_the_gate(release: &mut Release) {
    let world = &release.world;
    hold_for_recovery(world);
    world.namespace.kubectl(&["delete", "pod", world.pod(0)]);

    release.ledger.write_through(world.pod(2));
    cut(world, &[1, 2]);
}
