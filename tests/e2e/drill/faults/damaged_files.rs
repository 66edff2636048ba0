//! A power failure has damaged one file of a broker.

use super::{Fault, ON_3_10, ON_KHEPRI, ON_MNESIA, ONE_BROKER};
use crate::drill::release::Release;
use crate::harness::environment::{Helm, MNESIA};
use crate::harness::outage::{eval, halt};
use crate::harness::setup::Setup;

const DATA: &str = "/var/lib/rabbitmq/mnesia";

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            evidence: &["quorum/*/*.wal"],
            ..repaired("the log of the quorum queues is damaged", ON_MNESIA, overwrite_a_message)
        },
        Fault {
            evidence: &["quorum/*/*.wal"],
            loses_newest: true,
            ..repaired("the log of the only broker is damaged", ONE_BROKER, overwrite_a_message)
        },
        Fault {
            evidence: &["coordination/*/*.wal"],
            ..repaired("the log of Khepri is zeroed", ON_KHEPRI, |release| {
                zero(release, "rabbit@*/coordination/*/*.wal");
            })
        },
        Fault {
            evidence: &["feature_flags"],
            ..repaired("the feature flags of the only broker are zeroed", ONE_BROKER, zero_flags)
        },
        repaired("the feature flags are zeroed, 3.10", ON_3_10, zero_flags),
        repaired("the list of members is zeroed, 3.10", ON_3_10, |release| {
            zero(release, "rabbit@*/cluster_nodes.config");
        }),
        repaired("the hints of the quorum queues are zeroed", ONE_BROKER, |release| {
            zero(release, "rabbit@*/quorum/*/meta.dets");
        }),
        repaired("the names of the Raft members are zeroed", ONE_BROKER, |release| {
            zero(release, "rabbit@*/quorum/*/names.dets rabbit@*/coordination/*/names.dets");
        }),
        Fault {
            evidence: &[".segment is damaged"],
            emptied: &["quorum"],
            ..Fault::new(
                "a segment of the only broker is cut off",
                ONE_BROKER,
                cut_segment,
                "QQ-LEADERLESS",
            )
        },
        Fault {
            evidence: &["may not read a file below msg_stores/"],
            ..Fault::new("the message store is unreadable", ONE_BROKER, forbid_store, "STOPPED-Q")
        },
        Fault {
            emptied: &["classic.mq-0"],
            ..Fault::new("the message store is destroyed", ONE_BROKER, destroy_store, "STOPPED-Q")
        },
        Fault::new(
            "a quorum queue is unreadable",
            Setup::builtin(Helm::Four, MNESIA, 1),
            |release| damage(release, "chmod 000 rabbit@*/quorum/*/2F*/config"),
            "QQ-LEADERLESS",
        ),
        Fault {
            evidence: &["schema.DAT", "give up the data of mq-2"],
            lost_volumes: &[2],
            ..Fault::new(
                "the schema is zeroed",
                ON_MNESIA,
                |release| zero(release, "rabbit@*/schema.DAT"),
                "DAMAGED-DATA",
            )
        },
        Fault {
            says: &["lock file removed on mq-2"],
            ..Fault::new("a schema upgrade has left its lock, 3.10", ON_3_10, lock, "UPGRADE-LOCK")
        },
    ]
}

fn repaired(name: &'static str, setup: Setup, cause: fn(&mut Release)) -> Fault {
    Fault { says: &[" repaired; copy in "], ..Fault::new(name, setup, cause, "DAMAGED-DATA") }
}

fn last_pod(release: &Release) -> &'static str {
    release.world.brokers().pop().expect("a broker")
}

/// Runs a script in the folder of the last broker, and ends that broker at once.
fn damage(release: &Release, script: &str) {
    let pod = last_pod(release);
    release.world.namespace.shell(pod, &format!("set -e; cd {DATA}; {script}"));
    halt(&release.world, &[pod]);
}

/// The broker goes on writing to the old file, so it cannot undo the damage before it ends.
pub(super) fn zero(release: &Release, pattern: &str) {
    let replace = r#"head -c "$(stat -c %s "$file")" /dev/zero >zeros; mv zeros "$file""#;
    damage(release, &format!("for file in {pattern}; do {replace}; done"));
}

fn zero_flags(release: &mut Release) {
    zero(release, "rabbit@*-feature_flags");
}

/// Damages a message from after the beginning of the fault. RabbitMQ forgives a damaged last
/// record, so others follow.
fn overwrite_a_message(release: &mut Release) {
    for _ in 0..4 {
        release.ledger.write_through(last_pod(release));
    }

    let script = r#"for file in rabbit@*/quorum/*/*.wal; do :; done
        offset=$(grep -abo ledger "$file" | tail -n 3 | head -n 1 | cut -d : -f 1)
        printf ZZZZZZ | dd of="$file" bs=1 seek="$offset" conv=notrunc status=none"#;
    damage(release, script);
}

fn cut_segment(release: &mut Release) {
    release.ledger.write_through("mq-0");
    eval(&release.world, "mq-0", "ra_log_wal:force_roll_over(ra_log_wal), timer:sleep(2000).");
    damage(release, "truncate -s -100 rabbit@*/quorum/*/*/*.segment");
}

fn destroy_store(release: &mut Release) {
    let store = "msg_store_persistent";
    damage(release, &format!("cd rabbit@*/msg_stores/vhosts/*/; rm -r {store}; touch {store}"));
}

fn forbid_store(release: &mut Release) {
    damage(release, "chmod 000 rabbit@*/msg_stores/vhosts/*/msg_store_persistent");
}

/// The lock matters only while a step of the upgrade is missing. This one changes no data.
fn lock(release: &mut Release) {
    let script = r"cd rabbit@*.local; touch schema_upgrade_lock
        sed -z -i -E 's/persistent_bytes,|,\s*persistent_bytes//' schema_version";
    damage(release, script);
}
