//! A power failure damaged one of a broker's files.

use lapin::BasicProperties;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};

use super::{Fault, ON_3_10, ON_KHEPRI, ON_MNESIA, ONE_BROKER};
use crate::drill::release::Release;
use crate::harness::amqp::{self, Broker, Kind};
use crate::harness::environment::{Helm, MNESIA, OLD, UUTILS};
use crate::harness::outage::{BOOT, eval, halt};
use crate::harness::setup::Setup;

const DATA: &str = "/var/lib/rabbitmq/mnesia";
const ONE_ON_3_10: Setup = Setup::builtin(Helm::Three, OLD, 1);
const ONE_ON_MNESIA: Setup = Setup::builtin(Helm::Four, MNESIA, 1);
const ONE_WITH_UUTILS: Setup = Setup::builtin(Helm::Four, UUTILS, 1);
const STREAM_SEGMENT: &str = "rabbit@*/stream/*/*.segment";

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
        repaired("the list of members is zeroed, 3.10", ON_3_10, |release| {
            zero(release, "rabbit@*/cluster_nodes.config");
        }),
        repaired("the hints of the quorum queues are zeroed", ONE_BROKER, |release| {
            zero(release, "rabbit@*/quorum/*/meta.dets");
        }),
        repaired("the hints of the quorum queues are zeroed, uutils", ONE_WITH_UUTILS, |release| {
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
            evidence: &["no permission to read a file under msg_stores/"],
            ..Fault::new("the message store is unreadable", ONE_BROKER, forbid_store, "STOPPED-Q")
        },
        Fault {
            emptied: &["classic.mq-0"],
            ..Fault::new("the message store is destroyed", ONE_BROKER, destroy_store, "STOPPED-Q")
        },
        Fault::new(
            "a quorum queue is unreadable",
            ONE_ON_MNESIA,
            |release| damage(release, "chmod 000 rabbit@*/quorum/*/2F*/config"),
            "QQ-LEADERLESS",
        ),
        Fault {
            evidence: &["msg_store_persistent/0.rdq is damaged"],
            remedy: Some(repair_store),
            ..Fault::new(
                "large messages are zeroed",
                ONE_BROKER,
                zero_large_messages,
                "DAMAGED-DATA",
            )
        },
        Fault {
            evidence: &[".idx) is damaged"],
            emptied: &["classic.mq-0"],
            ..repaired("the index of a classic queue is garbled, 3.10", ONE_ON_3_10, garble_index)
        },
        repaired("the configuration of Khepri is zeroed", ONE_ON_MNESIA, |release| {
            zero(release, "$(grep -l khepri_machine rabbit@*/coordination/*/*/config)");
        }),
        Fault::new(
            "the only stream coordinator is damaged",
            ONE_ON_MNESIA,
            zero_coordinator,
            "STREAM-COORDINATOR",
        ),
        Fault::new(
            "the only stream coordinator is damaged, Khepri",
            ONE_BROKER,
            replace_coordinator,
            "QQ-LEADERLESS",
        ),
        Fault {
            evidence: &[".segment is unreadable"],
            ..Fault::new(
                "the only copy of a stream is unreadable",
                ONE_BROKER,
                forbid_stream,
                "DAMAGED-DATA",
            )
        },
        zeroed_stream("the only copy of a stream is zeroed, 3.10", ONE_ON_3_10),
        Fault::new(
            "one copy of a stream is zeroed",
            ON_MNESIA,
            zero_running_member,
            "DAMAGED-DATA",
        ),
        Fault {
            says: &["Removed the lock file on mq-2"],
            ..Fault::new("a schema upgrade has left its lock, 3.10", ON_3_10, lock, "UPGRADE-LOCK")
        },
    ]
}

fn repaired(name: &'static str, setup: Setup, cause: fn(&mut Release)) -> Fault {
    Fault {
        says: &["Repaired the file on ", " (backup in "],
        ..Fault::new(name, setup, cause, "DAMAGED-DATA")
    }
}

fn zeroed_stream(name: &'static str, setup: Setup) -> Fault {
    let cause = |release: &mut Release| zero(release, STREAM_SEGMENT);
    Fault {
        evidence: &[".segment is damaged"],
        emptied: &["stream"],
        ..Fault::new(name, setup, cause, "DAMAGED-DATA")
    }
}

fn last_pod(release: &Release) -> &'static str {
    release.world.brokers().pop().expect("a broker")
}

/// Runs a script in the last broker's directory, then immediately kills that broker.
fn damage(release: &Release, script: &str) {
    let pod = last_pod(release);
    release.world.namespace.shell(pod, &format!("set -e; cd {DATA}; {script}"));
    halt(&release.world, &[pod]);
}

/// The broker keeps writing to the old file, so it can't undo the damage before it exits.
pub(super) fn zero(release: &Release, pattern: &str) {
    let replace = r#"head -c "$(stat -c %s "$file")" /dev/zero >zeros; mv zeros "$file""#;
    damage(release, &format!("for file in {pattern}; do {replace}; done"));
}

fn zero_flags(release: &mut Release) {
    zero(release, "rabbit@*-feature_flags");
}

/// Damages a message published after the fault began. RabbitMQ tolerates a damaged last record, so
/// more messages follow it.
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
    damage(release, "truncate -s -100 rabbit@*/quorum/*/2F_QUO*/*.segment");
}

fn destroy_store(release: &mut Release) {
    let store = "msg_store_persistent";
    damage(release, &format!("cd rabbit@*/msg_stores/vhosts/*/; rm -r {store}; touch {store}"));
}

fn forbid_store(release: &mut Release) {
    damage(release, "chmod 000 rabbit@*/msg_stores/vhosts/*/msg_store_persistent");
}

fn forbid_stream(release: &mut Release) {
    damage(release, &format!("chmod 000 {STREAM_SEGMENT}"));
}

/// On its next start, the member would fetch the messages from its leader automatically.
fn zero_running_member(release: &mut Release) {
    let script =
        format!("dd if=/dev/zero of=$(echo {DATA}/{STREAM_SEGMENT}) bs=100 count=1 conv=notrunc");
    release.world.namespace.shell(last_pod(release), &script);
}

fn zero_coordinator(release: &mut Release) {
    zero(release, "$(grep -l stream_coordinator rabbit@*/coordination/*/*/config)");
}

/// On the first command sent to a damaged coordinator, which any client can trigger, RabbitMQ 4.3
/// starts a new one that doesn't know about any streams.
fn replace_coordinator(release: &mut Release) {
    zero_coordinator(release);

    let world = &release.world;
    world.namespace.until("a stream without a leader", BOOT, |_| {
        world.mqctl(&["doctor", "mq"]).stdout.contains("QQ-LEADERLESS")
    });
    let command =
        "{register_listener, #{pid => self(), node => node(), stream_id => none, type => leader}}";
    eval(world, "mq-0", &format!("rabbit_stream_coordinator:process_command({command})."));
}

/// This makes startup hang rather than fail.
fn garble_index(release: &mut Release) {
    damage(release, r"cd rabbit@*/msg_stores/vhosts/*/queues/*/; printf '\001\002\003' >9.idx");
}

fn administrator(release: &Release) -> Broker {
    Broker::of(&release.world.namespace, "mq-0", release.world.credentials().password())
}

/// These files only hold messages over 4 KiB. RabbitMQ would notice the damage after a crash, so
/// the broker is stopped cleanly.
fn zero_large_messages(release: &mut Release) {
    let broker = administrator(release);
    broker.publish(Kind::Classic, 0);
    broker.session(async |channel| {
        let queue = amqp::queue(Kind::Classic).as_str().into();
        let persistent = BasicProperties::default().with_delivery_mode(2);
        let options = BasicPublishOptions::default();

        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        channel.basic_publish("".into(), queue, options, &[1; 10_000], persistent).await?.await
    });

    let script = format!(
        "cd {DATA}/rabbit@*/msg_stores/vhosts/*/msg_store_persistent; \
         dd if=/dev/zero of=0.rdq bs=1000 count=10 conv=notrunc"
    );
    release.world.namespace.shell("mq-0", &script);
    release.world.namespace.kubectl(&["delete", "pod", "mq-0"]);
}

/// The ledger doesn't track the large message's queue, whose consumers were being refused.
fn repair_store(release: &mut Release) {
    let is_done = release.advised.execute(&mut release.world, "mqctl recover mq");
    assert!(is_done, "{}", release.transcript());
    assert_eq!(administrator(release).drain(Kind::Classic), [""; 0]);

    let delete = format!("rabbitmqctl delete_queue {}", amqp::queue(Kind::Classic));
    release.world.namespace.shell("mq-0", &delete);
}

/// The lock only matters while an upgrade step is pending. This step doesn't change any data.
fn lock(release: &mut Release) {
    let script = r"cd rabbit@*-headless; touch schema_upgrade_lock
        sed -z -i -E 's/persistent_bytes,|,\s*persistent_bytes//' schema_version";
    damage(release, script);
}
