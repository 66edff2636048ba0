//! `mqctl recover` lists the strategies, runs one, and removes its temporary settings.

mod changed_by_hand;
mod chart_secret;
mod crash_loops;
mod damaged_files;
mod every_outage;
mod evidence;
mod fence;
mod force_boot_by_chart;
mod force_boot_interrupted;
mod force_boot_script;
mod give_up;
mod helper_pod_admission;
mod helper_pod_consent;
mod helper_pods;
mod missing_pods;
mod older_image;
mod output;
mod paused_rollout;
mod permissions;
mod probe;
mod prompts;
mod queues;
mod repair;
mod replace;
mod resume;
mod sidecars;
mod stale_start;
mod stop_order;
mod strategies;
mod survivors;
mod together;
mod waits;

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{
    all_brokers_waiting, erase_volume, ordered_deadlock, switch_to_khepri,
};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::PODS;
use crate::harness::world::World;

#[test]
fn starts_the_newest_brokers_first_after_a_tie() {
    assert_snapshot!(recovery_summary(&all_brokers_waiting().run(&RECOVER_AUTO).assert_exit(0)), @r#"
    prodmq is back up.
    Recovery strategies
      1   start prodmq-1 and prodmq-2 first, then the others   loses nothing stored on prodmq-1   about 60 s   recommended

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: start the newest broker first

      ~  Hold back prodmq-0  at the start gate (ConfigMap prodmq-hold)
      ~  Unblock prodmq-1    loads its own metadata instead of waiting for its peers; no restart
      ·  Wait for 3 brokers  up to 10m

       0.0s Held back prodmq-0
       0.0s prodmq-1 waiting for tables from peers (retries left: 9)
       0.0s prodmq-2 waiting for tables from peers (retries left: 9)
       0.0s Checked the evidence again
       0.0s Unblocked prodmq-1
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s Clients can connect to prodmq-1, prodmq-2
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_cluster:force_load {}
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    "#);
}

#[test]
fn recreates_an_ordered_statefulset_as_parallel() {
    assert_snapshot!(abbreviate(&recovery_summary(&ordered_deadlock().run(&RECOVER_AUTO).assert_exit(0))), @r#"
    prodmq is back up.
    Recovery strategies
      1   start all brokers together   loses nothing   about 30 s   recommended

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: start all brokers together

      ~  Recreate StatefulSet prodmq  as Parallel, so that all pods start together
      ·  Wait for 3 brokers           up to 10m

       0.0s Recreated StatefulSet prodmq
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET create '--validate=false' --filename - --output json (2 pods that read volumes)
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    "#);
}

#[test]
fn resolves_a_khepri_deadlock() {
    let world = ordered_deadlock();
    PODS.iter().for_each(|pod| switch_to_khepri(&world, pod));
    assert_snapshot!(abbreviate(&recovery_summary(&world.run(&RECOVER_AUTO).assert_exit(0))), @r#"
    prodmq is back up.
    Recovery strategies
      1   start all brokers together   loses nothing   about 30 s   recommended

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: start all brokers together

      ~  Recreate StatefulSet prodmq  as Parallel, so that all pods start together
      ·  Wait for 3 brokers           up to 10m

       0.0s Recreated StatefulSet prodmq
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET create '--validate=false' --filename - --output json (2 pods that read volumes)
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    "#);
}

#[test]
fn holds_back_the_oldest_broker_without_a_start_gate() {
    let world = all_brokers_waiting();
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", false));
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert_snapshot!(abbreviate(&recovery_summary(&run)), @r#"
    prodmq is back up.
    (the strategies if prodmq-1 and prodmq-2 tie)

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: start the newest broker first

      ~  Hold back prodmq-0           recreates StatefulSet prodmq, starting at pod prodmq-1
      ~  Unblock prodmq-1             loads its own metadata instead of waiting for its peers; no restart
      ~  Recreate StatefulSet prodmq  with all its replicas; running pods are kept
      ·  Wait for 3 brokers           up to 10m

       0.0s Held back prodmq-0
       0.0s Checked the evidence again
       0.0s Unblocked prodmq-1
       0.0s Clients can connect to prodmq-1, prodmq-2
       0.0s Recreated StatefulSet prodmq
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1 pod/prodmq-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 0 replicas, ordinals {"start":1}, update {"type":"RollingUpdate"})
    kubectl TARGET wait statefulset/prodmq '--for=jsonpath={.spec.ordinals.start}=1' --timeout 5s
    kubectl TARGET scale statefulset prodmq --replicas 2
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_cluster:force_load {}
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    "#);
}

#[test]
fn forgets_a_lost_member_only_after_typed_consent() {
    let world = all_brokers_waiting();
    erase_volume(&world, "prodmq-1");
    let run = world.run(&RECOVER_AUTO).assert_exit(64);
    assert_eq!(
        run.changing_verbs(),
        ["apply"],
        "the evidence is kept, and nothing else done: {run}"
    );
    assert_snapshot!(recovery_summary(&run), @r#"
    Recovery strategies
      1   keep prodmq-2, forget prodmq-1, then let it rejoin   loses the classic queues on prodmq-1 and their messages, plus anything stored only there   about 90 s   recommended

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: forget prodmq-1

      ~  Hold back prodmq-0, prodmq-1        at the start gate (ConfigMap prodmq-hold)
      ~  Unblock prodmq-2                    loads its own metadata instead of waiting for its peers; no restart
      !  Forget prodmq-1                     DESTRUCTIVE: deletes its classic queues and lets it rejoin
      ~  Start prodmq-0                      before the brokers that have no data
      ~  Join prodmq-1 to the cluster        if it started on its own
      ·  Wait for 3 brokers                  up to 10m
      +  Add prodmq-1 back to quorum queues
      ~  Restore queue members               for quorum queues, streams and the stream coordinator

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

    error: this deletes data and needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --confirm prodmq
    see: mqctl explain CONSENT
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    "#);
    let run = world
        .run(&["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"])
        .assert_exit(0);
    assert_snapshot!(abbreviate(&recovery_summary(&run)), @r#"
    prodmq is back up.
    Recovery strategies
      1   keep prodmq-2, forget prodmq-1, then let it rejoin   loses the classic queues on prodmq-1 and their messages, plus anything stored only there   about 90 s   recommended

    test / rabbitmq / prodmq     Recovery: forget prodmq-1

      ~  Hold back prodmq-0, prodmq-1        at the start gate (ConfigMap prodmq-hold)
      ~  Unblock prodmq-2                    loads its own metadata instead of waiting for its peers; no restart
      !  Forget prodmq-1                     DESTRUCTIVE: deletes its classic queues and lets it rejoin
      ~  Start prodmq-0                      before the brokers that have no data
      ~  Join prodmq-1 to the cluster        if it started on its own
      ·  Wait for 3 brokers                  up to 10m
      +  Add prodmq-1 back to quorum queues
      ~  Restore queue members               for quorum queues, streams and the stream coordinator

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

       0.0s Held back prodmq-0, prodmq-1
       0.0s prodmq-2 waiting for tables from peers (retries left: 9)
       0.0s Checked the evidence again
       0.0s Unblocked prodmq-2
       0.0s prodmq-2 ready
       0.0s Clients can connect to prodmq-2
       0.0s Forgot prodmq-1
       0.0s Started prodmq-0
       0.0s Clients can also connect to prodmq-0
       0.0s prodmq-1 joined the cluster
       0.0s 3 brokers are ready
       0.0s Added prodmq-1 back to quorum queues
       0.0s Restored queue members
       0.0s The cluster is healthy, and `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_cluster:force_load {}
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_members:forget_lost {"broker":"rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local"}
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_members:join {"peer":"rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local"}
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmq-queues grow rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local all
    kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_members:sizes_to_restore {}
    "#);
}

const STANDALONE: [&str; 6] =
    ["recover", "prodmq", "--strategy", "khepri-standalone", "--confirm", "prodmq"];

fn with_one_khepri_volume() -> World {
    let world = all_brokers_waiting();
    PODS[..2].iter().for_each(|pod| erase_volume(&world, pod));
    switch_to_khepri(&world, "prodmq-2");
    world
}

#[test]
fn holds_blank_brokers_back_until_the_streams_run_without_them() {
    let world = with_one_khepri_volume();
    world.refuse(
        "*survivors:take_over",
        "some streams are not running without the lost brokers (1 in total)",
    );

    let run = world.run(&[&STANDALONE[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert!(run.stderr.contains("some streams are not running"), "{run}");
    assert!(world.path("cluster/configmap.prodmq-hold").exists(), "{run}");
}

#[test]
fn is_not_back_with_a_truncated_stream() {
    let world = with_one_khepri_volume();
    world.refuse("*streams:verify", "1 streams have lost messages, such as `/ events`");

    let run = world.run(&STANDALONE).assert_exit(1);
    assert!(run.stderr.contains("`/ events`") && !run.stdout.contains("is back"), "{run}");
}

#[test]
fn does_not_vouch_for_streams_that_it_could_not_compare() {
    let world = with_one_khepri_volume();
    world.answer("*streams:verify", &json!(false));

    let run = world.run(&STANDALONE).assert_exit(0);
    assert!(run.stderr.contains("Could not check the streams"), "{run}");
    assert!(!run.stderr.contains("No stream is shorter"), "{run}");
}

#[test]
fn starts_the_only_khepri_volume_alone() {
    let world = with_one_khepri_volume();
    let run = world
        .run(&["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"])
        .assert_exit(0);
    assert_snapshot!(abbreviate(&recovery_summary(&run)), @r#"
    prodmq is back up.
    Recovery strategies
      1   continue with prodmq-2 alone, then let prodmq-0 and prodmq-1 rejoin   classic queues on prodmq-0, prodmq-1 come back empty; anything stored only there is lost   about 90 s   recommended

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: continue without prodmq-0, prodmq-1

      ~  Hold back prodmq-0, prodmq-1        at the start gate (ConfigMap prodmq-hold)
      !  Force-boot prodmq-2                 DESTRUCTIVE: may lose the newest queues and users
      !  Forget prodmq-0, prodmq-1           DESTRUCTIVE: moves all queues to the survivors
      ·  Wait for 3 brokers                  up to 10m
      +  Add prodmq-0 back to quorum queues
      +  Add prodmq-1 back to quorum queues
      +  Add stream members                  one at a time, waiting for each to catch up
      ~  Restore queue members               for quorum queues, streams and the stream coordinator

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

    mqctl can't list the queues until a survivor has booted
    Any queue that only prodmq-0, prodmq-1 had comes back empty, even a quorum queue or stream
    The others may lack their newest messages

       0.0s Held back prodmq-0, prodmq-1
       0.0s Force-booted prodmq-2
       0.0s Clients can connect to prodmq-2
       0.0s Forgot prodmq-0, prodmq-1
       0.0s 3 brokers are ready
       0.0s Added prodmq-0 back to quorum queues
       0.0s Added prodmq-1 back to quorum queues
       0.0s Added stream members
       0.0s No stream is shorter than before the new brokers joined
       0.0s Restored queue members
       0.0s The cluster is healthy, and `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_survivors:boot {"lost":["rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local","rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local"],"survivors":["rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local"]}
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_survivors:take_over {"lost":["rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local","rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local"],"survivors":["rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local"]}
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmq-queues grow rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local all
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmq-queues grow rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local all
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_members:place {"onlyTooSmall":true,"seconds":90,"size":3}
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_streams:verify {}
    kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_members:sizes_to_restore {}
    "#);
}
