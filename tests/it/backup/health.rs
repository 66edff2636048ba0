//! How a release's health affects a backup.

use serde_json::json;

use super::{CREATE, Change, change_broker, copyable, let_brokers_be_copied};
use crate::fixtures::backups::ready_for_backup;
use crate::fixtures::brokers::{impaired_queues, with_doctor_probes};
use crate::fixtures::cluster::edit_object;
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const COLD: [&str; 6] = ["backup", "create", "prodmq", "--yes", "--cold", "--timeout=3s"];

fn with_queue_on(world: &World, members: &[u32]) {
    let mut queues = impaired_queues("prodmq", &[0, 1, 2], &[("orders", "quorum", members)]);
    queues["queues"][0]["size"] = 3.into();
    queues["queues"][0]["leader"] = queues["brokers"][0].clone();
    change_broker(world, PODS[0], |answer| {
        answer["queueReport"] = json!({"total": 1, "impaired": queues});
    });
}

fn with_partition(world: &World) {
    for (pod, side) in PODS.into_iter().zip([0..2, 0..2, 2..3]) {
        change_broker(world, pod, |answer| {
            answer["up"] = answer["members"].as_array().unwrap()[side.clone()].into();
        });
    }
}

#[test]
fn refuses_a_degraded_release_at_once_with_the_fix() {
    let faults: [(Change, &str); 4] = [
        (|world| with_queue_on(world, &[0, 1]), "mqctl recover prodmq"),
        (with_partition, "delete pod prodmq-2"),
        (
            |world| change_broker(world, PODS[1], |answer| answer["isStopped"] = true.into()),
            "mqctl recover prodmq",
        ),
        (
            |world| world.object("pod.prodmq-2", &objects::pod(PODS[2], &objects::running(false))),
            "mqctl doctor prodmq",
        ),
    ];

    for (cause, fix) in faults {
        let world = copyable();
        cause(&world);

        let run = world.run(&CREATE).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("a backup needs a healthy release"), "{run}");
        assert!(run.stderr.contains(fix), "{run}");
    }
}

#[test]
fn refuses_a_release_whose_health_is_unknown() {
    let world = copyable();
    world.remove("cluster/answer.prodmq-1");
    world.run(&CREATE).assert_exit(69).assert_unchanged();
}

#[track_caller]
fn assert_recorded_as_complete(world: World) {
    let journal = world.journal();
    assert_eq!(journal["lastBackup"]["messages"], 380);
    assert!(journal["failedBackup"].is_null(), "{journal}");

    let page = with_doctor_probes(world).run(&["doctor", "prodmq"]).stdout;
    assert!(!page.contains("backup failed"), "{page}");
}

#[test]
fn an_alarm_is_only_a_warning() {
    for resource in ["disk", "memory"] {
        let world = copyable();
        let alarm = format!("{{{{resource_limit,{resource},'rabbit@prodmq-0'}},[]}}");
        change_broker(&world, PODS[0], |answer| answer["alarms"] = json!([alarm]));

        let run = world.run(&COLD).assert_exit(0);
        assert!(run.stdout.contains("is complete"), "{run}");
        assert!(run.stderr.contains("warning: the backup is complete, but"), "{run}");
        assert_recorded_as_complete(world);
    }
}

#[test]
fn a_problem_after_the_copy_is_only_a_warning() {
    let world = copyable();
    world.respond_after(
        "*mqctl_backup:arm_watchdog*",
        "* json service/prodmq",
        1,
        "",
        "error: out of order",
    );

    let run = world.run(&COLD).assert_exit(0);
    assert!(run.stderr.contains("needs attention: its health is unknown"), "{run}");
    assert_recorded_as_complete(world);
}

#[test]
fn a_journal_that_cannot_take_the_note_is_only_a_warning() {
    let world = copyable();
    world.respond("kubectl * replace *lastBackup*", 1, "", "error: out of order");

    let run = world.run(&COLD).assert_exit(0);
    assert!(run.stdout.contains("is complete"), "{run}");
    assert!(run.stderr.contains("`status` and `doctor` won't know about it"), "{run}");
}

#[test]
fn the_backup_survives_a_broker_that_does_not_start_again() {
    let world = ready_for_backup(1 << 20);
    world.refuse("kubectl * exec *mqctl_backup:start*", "the broker is not running");
    let_brokers_be_copied(&world);

    let run = world.run(&COLD);
    assert!(run.code != Some(0) && run.stderr.contains("Wrote backup"), "{run}");
    assert_recorded_as_complete(world);
}

#[test]
fn a_member_that_was_scaled_away_is_not_left_out() {
    let world = copyable();
    world.remove("cluster/pod.prodmq-2");
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["replicas"] = 2.into();
        set["status"]["readyReplicas"] = 2.into();
        set["status"]["updatedReplicas"] = 2.into();
    });
    let drop_last = |list: &str| {
        for pod in &PODS[..2] {
            change_broker(&world, pod, |answer| answer[list].as_array_mut().unwrap().truncate(2));
        }
    };

    drop_last("up");
    let run = world.run(&COLD).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("`prodmq-2` is a member of the cluster"), "{run}");

    // The volume of a broker that has left is no obstacle.
    drop_last("members");
    world.run(&COLD).assert_exit(0);
}
