//! One broker is beyond repair while the others are serving clients.

use std::time::Duration;

use super::{BITNAMI, CLOUDPIRATES, Fault, ON_3_10, ON_KHEPRI, ON_MNESIA, OPERATOR};
use crate::drill::release::Release;
use crate::harness::environment::KHEPRI;
use crate::harness::findings::{DOCTOR, until_first};
use crate::harness::nodes::{SilentNode, StrandedVolumes};
use crate::harness::outage::{eval, halt};
use crate::harness::setup::Setup;

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            evidence: &["which hosts mq-2, is not responding"],
            says: &["`classic.mq-2`", "Deleted PVC data-mq-2"],
            lost_volumes: &[2],
            needs_whole_cluster: true,
            leaves_whole: false, // two brokers end up sharing a node
            ..Fault::new(
                "a node is lost with its volume, Khepri",
                ON_KHEPRI,
                lose_node,
                "NODE-LOST",
            )
        },
        Fault {
            evidence: &["the stream coordinator is not running on mq-1"],
            lost_volumes: &[1],
            ..Fault::new(
                "a blank broker joins by itself, bitnami on Khepri",
                BITNAMI.with_tag(KHEPRI),
                |release| lose_volume(release, 1),
                "STREAM-COORDINATOR",
            )
        },
        Fault {
            says: &["Forgot mq-"],
            lost_volumes: &[2],
            ..Fault::new(
                "a volume is lost beside running brokers, cloudpirates",
                CLOUDPIRATES,
                |release| lose_volume(release, 2),
                "EMPTY-BROKER",
            )
        },
        Fault {
            evidence: &["the cluster has forgotten mq-2"],
            lost_volumes: &[2],
            ..Fault::new("a broker is forgotten by hand", ON_MNESIA, forget_by_hand, "INCONSISTENT")
        },
        replaced("the first broker is replaced, Khepri", ON_KHEPRI),
        Fault {
            lost_volumes: &[2],
            ..Fault::new(
                "the recorded leader of a stream is replaced, 3.10",
                ON_3_10,
                damage_recorded_leader,
                "DAMAGED-DATA",
            )
        },
        replaced("the first broker is replaced, operator", OPERATOR),
    ]
}

/// The soak test's lost node. Silencing a real one would also hit the other releases.
pub(in crate::drill) fn lost_node(setup: Setup) -> Fault {
    let strand = |release: &mut Release| {
        StrandedVolumes::of(&release.world, &[2]);
        halt(&release.world, &["mq-2"]);
    };
    Fault {
        says: &["Deleted PVC data-mq-2"],
        lost_volumes: &[2],
        ..Fault::new("a node is lost for good", setup, strand, "NODE-LOST")
    }
}

/// Instead of repairing it, the user gives up on a broker that still has its volume.
fn replaced(name: &'static str, setup: Setup) -> Fault {
    let drain = |release: &mut Release| {
        release.world.namespace.shell(release.world.pod(0), "rabbitmq-upgrade drain");
    };
    Fault {
        remedy: Some(replace_first),
        lost_volumes: &[0],
        ..Fault::new(name, setup, drain, "MAINTENANCE")
    }
}

fn replace_first(release: &mut Release) {
    let replace = "mqctl recover mq --strategy replace --broker 0";
    assert!(release.advised.execute(&mut release.world, replace), "{}", release.transcript());

    let pod = release.world.pod(0);
    let find = format!("find /var/lib/rabbitmq/ -path '*/mqctl-copy-of-{pod}.*' -name msg_stores");
    assert_ne!(release.world.namespace.shell(pod, &find), "", "the volume has the copy");
}

/// A stream's record lists its old leader until an election finishes. Here it's stuck that way.
fn damage_recorded_leader(release: &mut Release) {
    let on_last =
        "persistent_term:put(old, rpc:call(lists:max(nodes()), erlang, whereis, [init])).";
    eval(&release.world, "mq-0", on_last);
    super::damaged_files::zero(release, "rabbit@*/schema.DAT");
    until_first(&release.world, "DAMAGED-DATA");

    let record = r#"[Stream] = ets:lookup(rabbit_durable_queue, {resource, <<"/">>, queue, <<"stream">>}),
        mnesia:dirty_write(rabbit_durable_queue, amqqueue:set_pid(Stream, persistent_term:get(old)))."#;
    eval(&release.world, "mq-0", record);
}

fn forget_by_hand(release: &mut Release) {
    let world = &release.world;
    let broker =
        world.namespace.shell("mq-2", "rabbitmqctl -q stop_app; rabbitmqctl -q eval 'node().'");
    world.namespace.shell("mq-0", &format!("rabbitmqctl forget_cluster_node {}", broker.trim()));
    halt(world, &["mq-2"]);
}

fn lose_volume(release: &mut Release, ordinal: u32) {
    let world = &release.world;
    let claim = world.claim(ordinal);
    world.namespace.kubectl(&["delete", "persistentvolumeclaim", &claim, "--wait=false"]);
    halt(world, &[world.pod(ordinal)]);
}

/// `doctor` identifies the node before Kubernetes notices anything.
fn lose_node(release: &mut Release) {
    release.silent_node = Some(SilentNode::of(&release.world, "mq-2"));
    release.advised.knows_power_is_off = true;

    let ran = release.world.mqctl(&DOCTOR);
    assert_eq!(ran.json()["findings"][0]["code"], "NODE-LOST", "{}", ran.everything());
    println!("       doctor named the node after {:.1} s", ran.took.as_secs_f64());
    assert!(ran.took < Duration::from_secs(30), "doctor waited for the lost node");
}
