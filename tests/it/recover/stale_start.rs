//! Recoveries in which Mnesia could load, or has just loaded, the lowest name's stale metadata.

use serde_json::json;

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::charts::use_external_chart;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{RUNNING_VM, WAITING_VM, all_brokers_waiting, mnesia_probe};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;

const FIRST_STOPPED: [(&str, u32); 1] = [("prodmq-0", 1_795_337_600)];

/// The start gate is holding the two brokers that outlived `prodmq-0`.
fn at_the_gate() -> World {
    let world = all_brokers_waiting();
    let mut set = stateful_set_with_policy("Parallel", true);
    set["spec"]["template"]["spec"]["containers"][0]["args"] =
        json!(["sh", "/mqctl/scripts/start-broker.sh", "rabbitmq-server"]);
    world.object("statefulset.prodmq", &set);

    for pod in &PODS[1..] {
        world.write(
            &format!("cluster/probe.{pod}"),
            &mnesia_probe(pod, &PODS[1..], &FIRST_STOPPED, ""),
        );
        let log = with_pod_prefix(pod, "start-gate: waiting for a peer to serve clients");
        world.write(&format!("cluster/log.{pod}"), &log);
    }
    world
}

#[test]
fn opens_the_gate_for_one_broker_once_the_stale_one_is_held() {
    let story = recovery_summary(&at_the_gate().run(&RECOVER_AUTO).assert_exit(0));

    let steps = ["'--wait=false' pod/prodmq-0", "echo open >/tmp/gate", "mqctl_cluster:force_load"];
    let positions = steps.map(|step| story.find(step).expect(&story));
    assert!(positions.is_sorted(), "{story}");
    assert_eq!(story.matches(steps[1]).count(), 1, "{story}");
}

/// After an interrupted move to Khepri, no broker boots without a majority, even on Mnesia.
#[test]
fn releases_the_others_once_the_newest_broker_has_loaded_its_tables() {
    let world = at_the_gate();
    let log = with_pod_prefix("prodmq-0", "starting Ra system: coordination in directory: /data");
    world.write("cluster/log.prodmq-0", &log);

    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    let story = recovery_summary(&run);
    let steps = ["'--wait=false' pod/prodmq-0", "echo open >/tmp/gate", "load_mnesia"];
    assert!(steps.map(|step| story.find(step).expect(&story)).is_sorted(), "{story}");
    assert!(!run.stderr.contains("Clients can connect to"), "{run}");
}

#[test]
fn trusts_the_gate_if_the_files_show_a_tie() {
    let world = at_the_gate();
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], ""));
    }

    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(run.stderr.contains("start prodmq-1 and prodmq-2 first"), "{run}");
}

#[test]
fn leaves_the_choice_to_the_user_after_a_partition() {
    let world = at_the_gate();
    let alone = RUNNING_VM.replace("[]", r#"["rabbit@prodmq-1","rabbit@prodmq-2"]"#);
    world.write("cluster/probe.prodmq-0", &mnesia_probe("prodmq-0", &PODS[..1], &[], &alone));

    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("mqctl force-boot prodmq --broker prodmq-1"), "{run}");
}

/// RabbitMQ's list says that `prodmq-2` was last, but Mnesia never saw `prodmq-1` stop.
#[test]
fn does_not_start_together_unless_mnesia_knows_who_was_last() {
    let world = all_brokers_waiting();
    world
        .write("cluster/probe.prodmq-2", &mnesia_probe("prodmq-2", &PODS[2..], &FIRST_STOPPED, ""));

    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(run.stderr.contains("Recovery: start the newest broker first"), "{run}");
}

#[test]
fn reports_a_boot_that_got_ahead_of_the_recovery() {
    let world = all_brokers_waiting();
    for pod in &PODS[1..] {
        let booted = mnesia_probe(pod, &PODS, &[], WAITING_VM)
            .replace("1795337000 rabbit_serial", "1795345201 rabbit_durable_queue.DCD");
        let reread = format!("* exec --stdin {pod} *vm=no*");
        world.respond(&reread, 0, &booted, "");
    }

    let run = world.run(&RECOVER_AUTO).assert_exit(3);
    assert!(run.stderr.contains("loaded the older metadata of `prodmq-0`"), "{run}");
    world.run(&RECOVER_AUTO).assert_exit(0);
}

/// An interrupted recovery has created all pods of an ordered release.
fn left_parallel() -> World {
    let world = all_brokers_waiting();
    use_external_chart(&world, "stable", "");
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", false));
    world.record_recovery("together");
    world.object("statefulset.prodmq", &stateful_set_with_policy("Parallel", false));
    world
}

#[test]
fn abandon_deletes_the_waiting_pods_before_it_restores_the_order() {
    let story =
        recovery_summary(&left_parallel().run(&["abandon", "prodmq", "--yes"]).assert_exit(0));

    let steps = ["pod/prodmq-0 pod/prodmq-1 pod/prodmq-2", r#"StatefulSet: "OrderedReady""#];
    assert!(steps.map(|step| story.find(step).expect(&story)).is_sorted(), "{story}");
}

#[test]
fn abandon_needs_the_release_name_if_a_waiting_pod_stays() {
    // Without a readiness probe, a pod is ready while its broker waits.
    let world = left_parallel();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(true)));

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(64);
    assert!(run.stderr.contains("can lose data"), "{run}");
}
