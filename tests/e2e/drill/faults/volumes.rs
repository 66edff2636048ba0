//! Volumes are lost, or an upgrade removes the metadata on them.

use super::{BITNAMI, Fault, ON_KHEPRI, ON_MNESIA, OPERATOR, TWO_ON_STABLE};
use crate::drill::release::Release;
use crate::drill::remedies;
use crate::harness::environment::{KHEPRI, image};
use crate::harness::outage::{
    BOOT, PODS, Removed, cut, halt, hold_for_recovery, is_held, is_refused,
};
use crate::harness::world::{NAME, World};

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            says: &["Forgot mq-"],
            lost_volumes: &[1, 2],
            leaves_whole: false, // the classic queues move to the survivor
            ..Fault::new("two volumes are lost", ON_MNESIA, two_are_lost, "BOOT-MNESIA")
        },
        Fault {
            says: &["Forgot mq-"],
            lost_volumes: &[2],
            ..Fault::new("one volume is lost, bitnami", BITNAMI, one_is_lost, "BOOT-MNESIA")
        },
        Fault {
            says: &["Forgot mq-"],
            lost_volumes: &[2],
            ..Fault::new(
                "a volume is lost while the others run",
                ON_MNESIA,
                lost_beside_running,
                "BLANK-VOLUME",
            )
        },
        Fault {
            lost_volumes: &[1],
            leaves_whole: false, // the classic queues move to the survivor
            ..Fault::new(
                "one of two volumes is lost, stable",
                TWO_ON_STABLE,
                second_is_lost,
                "BLANK-VOLUME|EMPTY-BROKER",
            )
        },
        Fault {
            says: &["No stream is shorter"],
            lost_volumes: &[1, 2],
            leaves_whole: false, // the classic queues move to the survivor
            ..Fault::new("two volumes are lost, Khepri", ON_KHEPRI, two_are_lost, "KHEPRI-LEADER")
        },
        Fault {
            remedy: Some(remedies::killed_after_each_step),
            says: &["Forgot mq-"],
            lost_volumes: &[2],
            ..Fault::new("forget is killed after each step", ON_MNESIA, one_is_lost, "BOOT-MNESIA")
        },
        Fault {
            says: &["Forgot mq-"],
            lost_volumes: &[2],
            ..Fault::new("one volume is lost, Khepri", ON_KHEPRI, one_is_lost, "KHEPRI-LEADER")
        },
        Fault {
            leaves_whole: false, // the repair moves the metadata to Khepri
            ..Fault::new(
                "4.3 starts on the volumes of Mnesia",
                ON_MNESIA,
                unsupported_upgrade,
                "METADATA-LOST",
            )
        },
        Fault {
            lost_volumes: &[1, 2],
            leaves_whole: false, // the classic queues move to the survivor
            ..Fault::new(
                "two blank brokers start with the third, Khepri",
                ON_KHEPRI,
                restart_with_two_blank,
                "BLANK-VOLUME",
            )
        },
        Fault {
            says: &["Forgot mq-"],
            lost_volumes: &[0],
            ..Fault::new(
                "the first volume is lost, operator on Khepri",
                OPERATOR.with_tag(KHEPRI),
                newest_is_lost,
                "RECOVERY",
            )
        },
    ]
}

fn delete_claims(world: &World, ordinals: &[u32]) {
    for ordinal in ordinals {
        world.namespace.kubectl(&[
            "delete",
            "persistentvolumeclaim",
            &world.claim(*ordinal),
            "--wait=false",
        ]);
    }
}

fn one_is_lost(release: &mut Release) {
    let world = &release.world;
    let set = Removed::new(world, NAME);
    halt(world, &PODS);

    delete_claims(world, &[2]);
    set.deadlock(world);
}

/// The one remaining volume is missing the clients' latest writes.
fn two_are_lost(release: &mut Release) {
    let world = &release.world;
    let set = Removed::new(world, NAME);
    halt(world, &["mq-0"]);
    release.ledger.write_through("mq-2");
    halt(world, &["mq-1", "mq-2"]);

    delete_claims(world, &[1, 2]);
    set.deadlock(world);
}

fn newest_is_lost(release: &mut Release) {
    let world = &release.world;
    hold_for_recovery(world);
    cut(world, &[2]);
    release.ledger.write_through(world.pod(1));
    cut(world, &[1]);
    cut(world, &[0]);

    delete_claims(world, &[0]);
    world.namespace.kubectl(&["delete", "pod", world.pod(0), "--force", "--grace-period", "0"]);
    world.namespace.until("the pod is held with a new volume", BOOT, |namespace| {
        let claim = namespace.object("persistentvolumeclaim", &world.claim(0));
        is_held(&namespace.object("pod", world.pod(0)))
            && claim.pointer("/metadata/deletionTimestamp").is_none()
    });
}

fn lost_beside_running(release: &mut Release) {
    delete_claims(&release.world, &[2]);
    halt(&release.world, &["mq-2"]);
}

fn second_is_lost(release: &mut Release) {
    delete_claims(&release.world, &[1]);
    halt(&release.world, &["mq-1"]);
}

fn restart_with_two_blank(release: &mut Release) {
    let world = &release.world;
    delete_claims(world, &[1, 2]);
    halt(world, &PODS);

    world.namespace.until("both blank brokers are refused", BOOT, |namespace| {
        PODS[1..].iter().all(|pod| is_refused(&namespace.object("pod", pod)))
    });
}

/// Two brokers end up running without users or queues, and the third crash-loops.
fn unsupported_upgrade(release: &mut Release) {
    let container = format!("rabbitmq={}:{KHEPRI}", image());
    release.world.namespace.kubectl(&["set", "image", "statefulset/mq", &container]);
}
