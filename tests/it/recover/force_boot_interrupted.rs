//! Another strategy completes an interrupted force boot and removes its settings.

use insta::assert_snapshot;
use serde_json::Value;

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::outages::{
    RUNNING_VM, WAITING_VM, all_brokers_waiting, mnesia_probe, stopped_on_chart,
};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;
use crate::recover::force_boot_by_chart;
use crate::recover::resume::nothing_is_left;

const TOGETHER: [&str; 5] = ["recover", "prodmq", "--strategy", "together", "--yes"];
const RECOVER: [&str; 8] = [
    "recover",
    "prodmq",
    "--strategy",
    "force-boot",
    "--confirm",
    "prodmq",
    "--broker",
    "prodmq-2",
];
const FORCE: [&str; 8] = [
    "force-boot",
    "prodmq",
    "--broker",
    "prodmq-2",
    "--method",
    "statefulset",
    "--confirm",
    "prodmq",
];

/// Since then, all brokers ran and were killed simultaneously, so this is a new outage with no stop
/// order.
fn all_stop_again(world: &World) {
    for pod in PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
        let probe = mnesia_probe(pod, &PODS, &[], WAITING_VM)
            .replace("1795337000 rabbit_serial", "1795341000 rabbit_serial");
        world.write(&format!("cluster/probe.{pod}"), &probe);
    }
}

#[test]
fn together_resets_the_force_boot_value_of_the_chart() {
    for moment in ["before", "after"] {
        let world = stopped_on_chart("bitnami");
        world.write(&format!("kill/{moment}"), "helm upgrade * --timeout *\n");
        assert_eq!(world.run_with_children(&force_boot_by_chart::FORCE).code, Some(128 + 9));
        all_stop_again(&world);
        let run = world.run(&TOGETHER).assert_exit(0);
        let mut revisions =
            run.calls.iter().filter(|call| call.args.iter().any(|arg| arg == "--install"));
        let last: Value = serde_json::from_str(&revisions.next_back().unwrap().stdin).unwrap();
        assert!(last["clustering"]["forceBoot"].is_null() && last["replicaCount"] == 3, "{run}");
        let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
        assert!(!set.contains("ordinals"), "{set}");
        nothing_is_left(&world);
    }
}

#[test]
fn together_removes_the_forced_command_from_the_statefulset() {
    let world = all_brokers_waiting();
    world.write("kill/after", "kubectl * apply * <*OnDelete*\n");
    assert_eq!(world.run_with_children(&FORCE).code, Some(128 + 9));
    all_stop_again(&world);
    let left = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    assert!(left.contains("mqctl-forced"), "{left}");
    let run = world.run(&TOGETHER).assert_exit(0);
    let story = recovery_summary(&run);
    let calls: Vec<&str> = story.lines().filter(|line| line.starts_with("kubectl ")).collect();
    assert_snapshot!(calls.join("\n"), @r#"
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi rm -f "$dir/force_load"
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1 pod/prodmq-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-2 --container start-gate -- touch /tmp/go
    "#);
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    assert!(!set.contains("mqctl-forced"), "{set}");
    nothing_is_left(&world);
}

/// The broker has loaded its own data and is starting. Its files now look like the newest, so only
/// the saved record reveals the force boot.
fn forced_and_booting() -> World {
    let world = all_brokers_waiting();
    world.write("kill/after", "kubectl * apply * <*OnDelete*\n");
    assert_eq!(world.run_with_children(&FORCE).code, Some(128 + 9));
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(false)));
    let alone = mnesia_probe("prodmq-2", &["prodmq-2"], &[], WAITING_VM)
        .replace("1795337000 rabbit_serial", "1795341000 rabbit_serial");
    world.write("cluster/probe.prodmq-2", &alone);
    world
}

#[test]
fn completes_a_force_boot_if_the_broker_is_starting() {
    for args in [&FORCE[..], &RECOVER, &RECOVER[..6]] {
        let world = forced_and_booting();
        let run = world.run(args).assert_exit(0);
        assert!(
            run.stderr.contains(
                "an earlier `force-boot` recovery was interrupted, and this plan finishes it"
            ),
            "{run}"
        );
        nothing_is_left(&world);
    }
}

#[test]
fn checks_the_evidence_before_forcing_another_broker() {
    let world = forced_and_booting();
    let run = world.run(&[&RECOVER[..6], &["--broker", "prodmq-1"]].concat()).assert_exit(78);
    assert!(run.stderr.contains("error: cannot use the `force-boot` strategy: "), "{run}");
}

/// The other brokers cannot join, so the user chooses another strategy.
#[test]
fn another_strategy_replaces_a_completed_force_boot() {
    let world = forced_and_booting();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(true)));
    world.write("cluster/probe.prodmq-2", &mnesia_probe("prodmq-2", &PODS, &[], RUNNING_VM));
    let run = world.run(&TOGETHER).assert_exit(0);
    assert!(
        run.stderr.contains(
            "an earlier `force-boot` recovery was interrupted, and this plan replaces it"
        ),
        "{run}"
    );
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    assert!(!set.contains("mqctl-forced"), "{set}");
    nothing_is_left(&world);
}
