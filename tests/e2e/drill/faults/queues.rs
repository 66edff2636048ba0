//! Queues are down even though all pods are ready.

use serde_json::json;

use super::{Fault, ON_3_10, ON_KHEPRI, ON_MNESIA};
use crate::drill::release::Release;
use crate::harness::outage::call_of_run;
use crate::harness::outage::{BOOT, eval};
use crate::harness::world::NAME;
use crate::hints;

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            evidence: &[
                "`stream`: 0 of 3 members online; crashed or failed to recover on mq-0, mq-1, mq-2",
                "`quorum`: 1 of 3 members online; crashed or failed to recover on mq-1, mq-2",
                "`classic.mq-0`: crashed or failed to recover on mq-0",
            ],
            says: &["Started queues on mq-0", "Started queues on mq-1"],
            ..Fault::new(
                "queues of each type crash, 3.10",
                ON_3_10,
                crashed_processes,
                "STREAM-COORDINATOR",
            )
        },
        Fault {
            evidence: &["`quorum`: 2 of 3 members online; crashed or failed to recover on mq-1"],
            says: &["Replaced dead members on mq-1"],
            is_core: true,
            ..Fault::new(
                "a member loses its data, Khepri",
                ON_KHEPRI,
                member_without_data,
                "QQ-MEMBERS",
            )
        },
        Fault {
            evidence: &[
                "virtual host `/` is stopped on mq-0",
                "the Raft system is stopped on mq-1",
            ],
            says: &["Started virtual hosts on mq-0", "Restarted the broker in mq-1"],
            ..Fault::new(
                "a virtual host and a Raft system stop",
                ON_MNESIA,
                stopped_virtual_host,
                "STOPPED-Q",
            )
        },
        Fault {
            evidence: &["`quorum`, `retry`, `stream`: 2 of 3 members online; broker lost: mq-2"],
            remedy: Some(remove_and_add_members),
            ..Fault::new(
                "a broker is scaled away by hand, Khepri",
                ON_KHEPRI,
                |release| scale(release, 2),
                "STOPPED-Q",
            )
        },
        Fault {
            remedy: Some(last_resort),
            needs_rebuild: true,
            leaves_whole: false, // the classic queues may come back on other brokers
            ..Fault::new(
                "two members lose their data, 3.10",
                ON_3_10,
                majority_without_data,
                "QQ-LEADERLESS",
            )
        },
    ]
}

fn damage(release: &Release, pod: &str, damage: &str) {
    eval(&release.world, pod, &call_of_run(include_str!("queues.erl"), damage));
}

fn crashed_processes(release: &mut Release) {
    damage(release, "mq-0", "stop_processes");
}

fn member_without_data(release: &mut Release) {
    damage(release, "mq-0", "{delete_members, [1]}");
}

fn majority_without_data(release: &mut Release) {
    damage(release, "mq-0", "{delete_members, [0, 1]}");
}

/// `recover` must not change the members of such a queue. Its last hint is the rebuild.
fn last_resort(release: &mut Release) {
    let refusal = "Failed for `quorum`: the queue has no leader with a majority";
    let ran = release.world.mqctl(&["recover", NAME, "--yes"]).expect(3).assert_stderr(&[refusal]);
    release.advised.record("mqctl recover", &ran);

    let hint = hints::pasteable(&ran.stderr).last().expect("a hint");
    assert!(release.advised.execute(&mut release.world, hint), "{}", release.transcript());
}

fn stopped_virtual_host(release: &mut Release) {
    damage(release, "mq-0", "stop_virtual_host");
    damage(release, "mq-1", "stop_raft");
}

fn scale(release: &mut Release, replicas: u32) {
    let world = &mut release.world;
    world.set_field("/replicas", json!(replicas));
    world.namespace.kubectl(&["scale", "statefulset", NAME, &format!("--replicas={replicas}")]);

    world.namespace.until("the pods are ready", BOOT, |namespace| {
        let status = &namespace.object("statefulset", NAME)["status"];
        status["replicas"] == replicas && status["readyReplicas"] == replicas
    });
}

/// Has `recover` remove the missing broker's members, then brings the broker back. Following the
/// advice adds them again.
fn remove_and_add_members(release: &mut Release) {
    release
        .world
        .mqctl(&["recover", NAME, "--yes"])
        .expect(3)
        .assert_stderr(&["Deleted members on mq-2", "cannot repair `classic.mq-2`"]);
    scale(release, 3);
}
