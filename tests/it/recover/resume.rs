//! Rerunning interrupted recoveries, and `mqctl force-boot`, which always removes its temporary
//! settings.

use insta::assert_snapshot;

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::charts::use_external_chart;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{
    RUNNING_VM, all_brokers_waiting, erase_volume, mnesia_probe, ordered_deadlock, switch_to_khepri,
};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// Checks that no temporary settings or records are left.
#[track_caller]
pub fn nothing_is_left(world: &World) {
    assert!(!world.path("cluster/configmap.prodmq-hold").exists(), "nobody is held back");
    assert_eq!(world.journal()["recovery"], serde_json::Value::Null);
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    assert!(!set.contains("OnDelete"), "{set}");
}

/// Sets the probe output of a running cluster.
pub fn serves(world: &World) {
    for pod in PODS {
        let answers = world.path(&format!("cluster/pod.{pod}")).exists();
        if answers {
            world
                .write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], RUNNING_VM));
        }
    }
}

/// Reruns a killed recovery and checks that it finishes.
pub fn resume(world: &World, args: &[&str]) -> Transcript {
    let ready =
        std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap_or_default();
    if ready.contains("\"readyReplicas\":3") {
        serves(world);
        for pod in PODS {
            world.write(
                &format!("cluster/log.{pod}"),
                &format!("[pod/{pod}/rabbitmq] Server startup complete\n"),
            );
        }
    }

    // After the last change there is nothing left to recover, which `force-boot` reports as a
    // refusal.
    let again = world.run(args);
    assert!(
        again.code == Some(0) || again.stderr.contains("there is nothing to recover; nothing"),
        "{again}"
    );
    nothing_is_left(world);
    again
}

fn assert_resumes(world: fn() -> World, args: &[&str]) {
    World::after_each_kill(world, args, |world| {
        resume(world, args);
    });
}

#[test]
fn resumes_newest_first_after_each_change() {
    assert_resumes(all_brokers_waiting, &RECOVER_AUTO);
}

#[test]
fn resumes_while_the_statefulset_is_deleted() {
    fn world() -> World {
        let world = ordered_deadlock();
        PODS.iter().for_each(|pod| switch_to_khepri(&world, pod));
        world
    }
    assert_resumes(world, &RECOVER_AUTO);
}

#[test]
fn status_reports_an_interrupted_recovery() {
    let world = all_brokers_waiting();
    world.write("kill/after", "kubectl * replace *statefulSet*\n");
    world.run_with_children(&RECOVER_AUTO);
    let status = world.run(&["status", "prodmq"]);
    assert!(
        status.stdout.contains("recovery") && status.stdout.contains("mqctl recover prodmq"),
        "{status}"
    );
    let json = world.run(&["status", "prodmq", "-o", "json"]).json();
    assert_eq!(json["recovery"], "newest-first");
}

/// Between deleting and recreating the StatefulSet, only the saved record describes the recovery.
#[test]
fn other_commands_refer_to_recover_without_a_statefulset() {
    let world = ordered_deadlock();
    world.write("kill/after", "kubectl * delete * --cascade=orphan *\n");
    world.run_with_children(&RECOVER_AUTO);
    assert!(!world.path("cluster/statefulset.prodmq").exists());
    let doctor = world.run(&["doctor", "prodmq"]).assert_exit(4);
    assert!(
        doctor.stdout.contains("× RECOVERY  a recovery (together) was interrupted"),
        "{doctor}"
    );
    assert!(!doctor.stdout.contains("mqctl install"), "{doctor}");
    let status = world.run(&["status", "prodmq"]);
    assert!(
        status.stdout.contains("was interrupted; to finish it: mqctl recover prodmq"),
        "{status}"
    );
    let install = world.run(&["install", "prodmq"]).assert_exit(78);
    install.assert_unchanged();
    assert_snapshot!(install.stderr, @"
    error: a recovery (together) of `prodmq` was interrupted; nothing was changed
    hint: mqctl recover prodmq
          # finishes it
    hint: mqctl abandon prodmq
          # abandons it
    see: mqctl explain RECOVERY
    ");
    assert_eq!(world.run(&["plan", "prodmq"]).assert_exit(78).stderr, install.stderr);
}

const FORCE: [&str; 6] = ["force-boot", "prodmq", "--broker", "prodmq-2", "--confirm", "prodmq"];

fn forced(via: &str) -> (World, Transcript) {
    let world = all_brokers_waiting();
    let run = world.run(&[&FORCE[..], &["--method", via]].concat()).assert_exit(0);
    (world, run)
}

#[test]
fn force_boots_a_running_container() {
    let (world, run) = forced("live");
    nothing_is_left(&world);
    assert_snapshot!(recovery_summary(&run), @r#"
    prodmq is back up.
    If nothing is missing, delete any copies of the old data in each pod:
        kubectl --context test --namespace rabbitmq exec prodmq-2 --container rabbitmq -- sh -c 'rm -r /var/lib/rabbitmq/mnesia/mqctl-copy-of-*'
    Recovery strategies
      1   start prodmq-2 and prodmq-1 first, then the others   loses nothing stored on prodmq-2              about 60 s   recommended
      2   force-boot prodmq-2, then start the others           loses anything stored only on other brokers   about 60 s

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: force-boot prodmq-2

      ~  Back up the data on prodmq-0, prodmq-1, prodmq-2  to the same volumes, since it's unclear which broker is newest
      ~  Hold back prodmq-0, prodmq-1            at the start gate (ConfigMap prodmq-hold)
      !  Unblock prodmq-2                        DESTRUCTIVE: loads its own metadata instead of waiting for its peers; no restart
      -  Delete the force_load file in prodmq-2  if it's still there
      ·  Wait for 3 brokers                      up to 10m

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

       0.0s Backed up the data on prodmq-0, prodmq-1, prodmq-2
       0.0s Held back prodmq-0, prodmq-1
       0.0s prodmq-2 waiting for tables from peers (retries left: 9)
       0.0s Checked the evidence again
       0.0s Unblocked prodmq-2
       0.0s prodmq-2 ready
       0.0s Clients can connect to prodmq-2
       0.0s No force_load file is left in prodmq-2
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-0 pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-0 on data-prodmq-0) set -eu folder=/var/lib/rabbitmq/mnesia/rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local copy=/var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local n=1 rm -rf "$copy.new" while [ -e "$copy.$n" ]; do n=$((n + 1)); done needs=$(du -sk "$folder" | cut -f 1) set -- $(df -Pk "$folder" | tail -n 1) has=$4 if ! [ "$needs" -lt "$has" ]; then echo "a copy of $folder needs $needs KiB, but only $has KiB is free" | tee /dev/termination-log; exit 1; fi cp -a "$folder" "$copy.new" mv "$copy.new" "$copy.$n"
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-1 on data-prodmq-1) set -eu folder=/var/lib/rabbitmq/mnesia/rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local copy=/var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local n=1 rm -rf "$copy.new" while [ -e "$copy.$n" ]; do n=$((n + 1)); done needs=$(du -sk "$folder" | cut -f 1) set -- $(df -Pk "$folder" | tail -n 1) has=$4 if ! [ "$needs" -lt "$has" ]; then echo "a copy of $folder needs $needs KiB, but only $has KiB is free" | tee /dev/termination-log; exit 1; fi cp -a "$folder" "$copy.new" mv "$copy.new" "$copy.$n"
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-2 on data-prodmq-2) set -eu folder=/var/lib/rabbitmq/mnesia/rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local copy=/var/lib/rabbitmq/mnesia/mqctl-copy-of-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local n=1 rm -rf "$copy.new" while [ -e "$copy.$n" ]; do n=$((n + 1)); done needs=$(du -sk "$folder" | cut -f 1) set -- $(df -Pk "$folder" | tail -n 1) has=$4 if ! [ "$needs" -lt "$has" ]; then echo "a copy of $folder needs $needs KiB, but only $has KiB is free" | tee /dev/termination-log; exit 1; fi cp -a "$folder" "$copy.new" mv "$copy.new" "$copy.$n"
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-0 pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_cluster:force_load {}
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi rm -f "$dir/force_load"
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    "#);
}

#[test]
fn counts_the_attempts_of_a_force_boot_by_file() {
    let world = all_brokers_waiting();
    let gone = "error: unable to upgrade connection: container not found (\"rabbitmq\")";
    world.fail_times("kubectl * exec * <*touch*force_load*", 2, gone);
    let run = world.run(&[&FORCE[..], &["--method", "file"]].concat()).assert_exit(0);
    nothing_is_left(&world);
    assert_snapshot!(abbreviate(&recovery_summary(&run)), @r#"
    prodmq is back up.
    If nothing is missing, delete any copies of the old data in each pod:
        kubectl TARGET exec prodmq-2 --container rabbitmq -- sh -c 'rm -r /var/lib/rabbitmq/mnesia/mqctl-copy-of-*'
    (the strategies if prodmq-1 and prodmq-2 tie, with --broker prodmq-2)

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: force-boot prodmq-2

      ~  Back up the data on prodmq-0, prodmq-1, prodmq-2  to the same volumes, since it's unclear which broker is newest
      ~  Hold back prodmq-0, prodmq-1            at the start gate (ConfigMap prodmq-hold)
      !  Force-boot prodmq-2                     DESTRUCTIVE: writes a one-time force_load file and restarts the container
      -  Delete the force_load file in prodmq-2  if it's still there
      ·  Wait for 3 brokers                      up to 10m

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

       0.0s Backed up the data on prodmq-0, prodmq-1, prodmq-2
       0.0s Held back prodmq-0, prodmq-1
       0.0s prodmq-2 waiting for tables from peers (retries left: 9)
       0.0s Checked the evidence again
       0.0s Retrying for up to 10m: `kubectl exec`: unable to upgrade connection: container not found ("rabbitmq")
       0.0s Succeeded after 3 attempts
       0.0s Wrote force_load in prodmq-2 and restarted its container
       0.0s prodmq-2 ready
       0.0s Clients can connect to prodmq-2
       0.0s No force_load file is left in prodmq-2
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    (helper pods back up the data on all 3 brokers)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi [ -e "$dir/schema.DAT" ] && touch "$dir/force_load"
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi [ -e "$dir/schema.DAT" ] && touch "$dir/force_load"
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi [ -e "$dir/schema.DAT" ] && touch "$dir/force_load"
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi [ ! -e "$dir/force_load" ] || kill -TERM 1
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi rm -f "$dir/force_load"
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    "#);
}

#[test]
fn removes_the_force_boot_command_from_the_statefulset() {
    let (world, run) = forced("statefulset");
    nothing_is_left(&world);
    assert_snapshot!(abbreviate(&recovery_summary(&run)), @r#"
    prodmq is back up.
    If nothing is missing, delete any copies of the old data in each pod:
        kubectl TARGET exec prodmq-2 --container rabbitmq -- sh -c 'rm -r /var/lib/rabbitmq/mnesia/mqctl-copy-of-*'
    Recovery strategies
      1   start prodmq-2 and prodmq-1 first, then the others   loses nothing stored on prodmq-2              about 60 s    recommended
      2   force-boot prodmq-2, then start the others           loses anything stored only on other brokers   about 150 s

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: force-boot prodmq-2

      ~  Back up the data on prodmq-0, prodmq-1, prodmq-2  to the same volumes, since it's unclear which broker is newest
      ~  Hold back prodmq-0, prodmq-1            at the start gate (ConfigMap prodmq-hold)
      !  Force-boot prodmq-2                     DESTRUCTIVE: changes StatefulSet prodmq to write a one-time force_load file
      -  Delete the force_load file in prodmq-2  if it's still there
      ~  Revert StatefulSet prodmq               turns force boot off; that pod restarts once
      ·  Wait for 3 brokers                      up to 10m

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq

       0.0s Backed up the data on prodmq-0, prodmq-1, prodmq-2
       0.0s Held back prodmq-0, prodmq-1
       0.0s prodmq-2 waiting for tables from peers (retries left: 9)
       0.0s Checked the evidence again
       0.0s prodmq-2 is starting with force boot enabled
       0.0s prodmq-2 ready
       0.0s Clients can connect to prodmq-2
       0.0s No force_load file is left in prodmq-2
       0.0s All pods are ready
       0.0s Reverted StatefulSet prodmq
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    (helper pods back up the data on all 3 brokers)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"OnDelete"})
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-2
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 50 sh -s dir=$RABBITMQ_MNESIA_DIR if [ -z "$dir" ]; then dir=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/${RABBITMQ_NODENAME:-rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local}; fi rm -f "$dir/force_load"
    kubectl TARGET delete --ignore-not-found '--wait=false' configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    "#);
    assert_resumes(all_brokers_waiting, &[&FORCE[..], &["--method", "statefulset"]].concat());
}

#[track_caller]
fn refusal(world: &World, args: &[&str]) -> String {
    let run = world.run(&[&["force-boot", "prodmq"], args].concat()).assert_exit(78);
    assert!(
        run.changing_verbs().iter().all(|verb| *verb == "apply"),
        "more than the evidence was kept: {run}"
    );
    run.stderr
        .lines()
        .skip_while(|line| !line.starts_with("error: "))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn rejects_a_force_boot_that_cannot_help() {
    let mut refusals = vec![refusal(&all_brokers_waiting(), &[])];
    let world = all_brokers_waiting();
    PODS.iter().for_each(|pod| switch_to_khepri(&world, pod));
    refusals.push(refusal(&world, &["--broker", "prodmq-2"]));
    let world = all_brokers_waiting();
    erase_volume(&world, "prodmq-1");
    refusals.push(refusal(&world, &["--broker", "prodmq-1"]));
    refusals.push(refusal(&world, &["--broker", "prodmq-2"]));
    refusals.push(refusal(&deadlock_with_all_pods(), &["--broker", "prodmq-0"]));
    let world = World::installed();
    serves(&world);
    refusals.push(refusal(&world, &[]));
    assert_snapshot!(refusals.join("\n"), @"
    error: cannot use the `force-boot` strategy: prodmq-1 and prodmq-2 are tied; use `newest-first`, or pick one with --broker; nothing was changed
    hint: mqctl recover prodmq --strategy newest-first
          # start prodmq-1 and prodmq-2 first, then the others: loses nothing stored on prodmq-1
    error: cannot use the `force-boot` strategy: a force boot has no effect on Khepri; use `together`; nothing was changed
    hint: mqctl recover prodmq --strategy together
          # start all brokers together: loses nothing
    error: cannot use the `force-boot` strategy: prodmq-1 has a blank volume and would boot as an empty broker; use `forget`; nothing was changed
    hint: mqctl recover prodmq --strategy forget
          # keep prodmq-2, forget prodmq-1, then let it rejoin: loses the classic queues on prodmq-1 and their messages, plus anything stored only there
    error: cannot use the `force-boot` strategy: the lost member must be forgotten first; use `forget`; nothing was changed
    hint: mqctl recover prodmq --strategy forget
          # keep prodmq-2, forget prodmq-1, then let it rejoin: loses the classic queues on prodmq-1 and their messages, plus anything stored only there
    error: cannot use the `force-boot` strategy: starting all brokers together loses nothing; use `together`; nothing was changed
    hint: mqctl recover prodmq --strategy together
          # start all brokers together: loses nothing
    error: cannot use the `force-boot` strategy: all brokers are running, so there is nothing to recover; nothing was changed
    hint: mqctl status prodmq
          # lists the brokers
    ");
}

#[test]
fn gives_a_shared_refusal_only_once() {
    let world = World::installed();
    serves(&world);
    let run = world.run(&["force-boot", "prodmq"]).assert_exit(78);
    assert!(!run.stderr.contains("Recovery strategies"), "{run}");
    assert!(run.stderr.contains("there is nothing to recover"), "{run}");
}

/// The user wants a running cluster and has confirmed a more dangerous operation.
#[test]
fn force_boot_uses_a_safer_strategy_if_possible() {
    let world = deadlock_with_all_pods();
    let run = world.run(&["force-boot", "prodmq", "--broker", "prodmq-0", "--yes"]).assert_exit(0);
    assert!(
        run.stderr
            .contains("\nUsing a safer strategy: start all brokers together (loses nothing)\n"),
        "{run}"
    );
    assert!(!run.calls.iter().any(|call| call.fits("*cluster:force_load")), "no force boot: {run}");
    nothing_is_left(&world);
    let world = all_brokers_waiting();
    erase_volume(&world, "prodmq-1");
    let run = world.run(&["force-boot", "prodmq", "--yes"]).assert_exit(64);
    assert!(
        run.stderr.contains("confirm with --confirm prodmq"),
        "forgetting a member destroys data: {run}"
    );
}

/// All brokers stopped at the same time, so starting them together is enough.
fn deadlock_with_all_pods() -> World {
    let world = ordered_deadlock();
    for pod in PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
    }
    world
}

#[test]
fn built_in_chart_does_not_support_force_boot_by_chart() {
    let run =
        all_brokers_waiting().run(&[&FORCE[..], &["--method", "chart"]].concat()).assert_exit(64);
    assert!(run.calls.is_empty(), "{run}");
    assert_snapshot!(run.output(), @"
    $ mqctl force-boot prodmq --broker prodmq-2 --confirm prodmq --method chart   [exit 64]
    error: the built-in chart has no force-boot value; nothing was changed
    hint: mqctl force-boot prodmq --method live
    ");
}

#[test]
fn force_boot_requires_the_release_name() {
    let run = all_brokers_waiting()
        .run(&["force-boot", "prodmq", "--broker", "prodmq-2", "--yes"])
        .assert_exit(64);
    assert_eq!(
        run.changing_verbs(),
        ["apply"],
        "the evidence is kept, and nothing else done: {run}"
    );
    assert!(run.stderr.contains("confirm with --confirm prodmq"), "{run}");
}

/// `prodmq-0` was released and is serving clients. Kubernetes has created the next pod.
fn released() -> World {
    let world = ordered_deadlock();
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(true)));
    world.write("cluster/probe.prodmq-0", &mnesia_probe("prodmq-0", &PODS, &[], RUNNING_VM));
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(false)));
    use_external_chart(&world, "bitnami", "");
    world
}

#[test]
fn keeps_pods_that_the_user_released() {
    let world = released();
    let mut set = stateful_set_with_policy("OrderedReady", false);
    set["status"]["readyReplicas"] = 3.into();
    world.object("statefulset.prodmq", &set);
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    let work: Vec<String> = run.plan_changes().iter().map(ToString::to_string).collect();
    assert!(work.iter().any(|call| call.contains("--cascade=orphan")), "{run}");
    assert!(!work.iter().any(|call| call.contains("--grace-period")), "no pod is made anew: {run}");
}
