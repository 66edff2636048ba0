//! `mqctl recover` after a failed upgrade to 4.3. Brokers without metadata start with Khepri and
//! all data.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{all_brokers_waiting, mnesia_probe, switch_to_khepri};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::resume::nothing_is_left;

const OLD: &str = "rabbitmq:4.0.5-management";
const NEW: &str = "rabbitmq:4.3.8-management";
const DAMAGED: &str = "\n@@ vm\nmqctl {\"running\":true,\"version\":\"4.0.5\",\"khepri\":false,\"downs\":[],\"tables\":5}\n";

fn pod(name: &str, status: &Value, image: &str) -> Value {
    let mut pod = objects::pod(name, status);
    pod["spec"]["containers"][0]["image"] = json!(image);
    pod
}

/// `prodmq-2` got the 4.3 image and failed to start. The others are still ready, but have no users
/// or queues.
pub fn refused_step() -> World {
    let world = all_brokers_waiting();
    let mut set = stateful_set_with_policy("Parallel", true);
    set["spec"]["template"]["spec"]["containers"][0]["image"] = json!(NEW);
    set["spec"]["template"]["spec"]["initContainers"][0]["image"] = json!(NEW);
    set["status"]["readyReplicas"] = json!(2);
    world.object("statefulset.prodmq", &set);
    for name in &PODS[..2] {
        world.object(&format!("pod.{name}"), &pod(name, &objects::running(true), OLD));
        world.write(&format!("cluster/probe.{name}"), &mnesia_probe(name, &PODS, &[], DAMAGED));
    }
    let crashed = json!({"containerStatuses": [{"name": "rabbitmq", "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
    world.object("pod.prodmq-2", &pod("prodmq-2", &crashed, NEW));
    world.write("cluster/probe.prodmq-2", &mnesia_probe("prodmq-2", &PODS, &[], ""));
    switch_to_khepri(&world, "prodmq-2");
    world
}

/// Checks that the previous image is restored and all brokers start with the same feature flags.
#[track_caller]
fn is_repaired(world: &World) {
    nothing_is_left(world);
    let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
    assert!(set.contains(OLD) && !set.contains(NEW), "{set}");
    for name in PODS {
        let probe = std::fs::read_to_string(world.path(&format!("cluster/probe.{name}"))).unwrap();
        assert!(probe.contains("[khepri_db,\n quorum_queue,\n stream_queue]."), "{probe}");
    }
    let helpers =
        world.files_below("cluster").into_keys().filter(|file| file.contains("-mqctl-reader-"));
    assert_eq!(helpers.count(), 0, "helper pods are removed");
}

#[test]
fn starts_all_brokers_with_khepri() {
    let world = refused_step();
    assert_snapshot!(abbreviate(&recovery_summary(&world.run(&RECOVER_AUTO).assert_exit(0))), @r#"
    prodmq is back up.
    Recovery strategies
      1   boot all brokers on Khepri, which now holds the metadata   loses nothing   about 90 s   recommended

    test / rabbitmq / prodmq     Recovery: repair the metadata

      ~  Enable khepri_db on prodmq-0, prodmq-1  rewrites feature_flags, keeping the old file as *.mqctl
      ~  Stop all brokers                        sets the image to rabbitmq:4.0.5-management in StatefulSet prodmq
      ~  Write the feature flags on prodmq-2     using temporary helper pods
      ~  Start all brokers                       StatefulSet prodmq
      ·  Wait for 3 brokers                      up to 10m
      ~  Restore the routing tables              RabbitMQ 4.3 replaced them with its own

      Clients    None are connected
      Messages   No queue holds transient messages right now

    warning: the brokers are going back to rabbitmq:4.0.5-management, but `image.tag` in the profile is still 4.3.8-management, so the next upgrade would repeat the one that failed

       0.0s Enabled khepri_db on prodmq-0, prodmq-1
       0.0s Stopped all brokers
       0.0s Wrote the feature flags on prodmq-2
       0.0s Started all brokers
       0.0s 3 brokers are ready
       0.0s Restored the routing tables
       0.0s The cluster is healthy, and `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    kubectl TARGET create '--validate=false' --filename - --output json (1 pods that read volumes)
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-2
    kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- timeout -k 2 50 sh -s set -eu file=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local-feature_flags if ! [ -e "$file.mqctl" ]; then cp "$file" "$file.copy"; mv "$file.copy" "$file.mqctl"; fi cat >"$file.new" <<'FLAGS' [khepri_db, quorum_queue, stream_queue]. FLAGS mv "$file.new" "$file"
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- timeout -k 2 50 sh -s set -eu file=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local-feature_flags if ! [ -e "$file.mqctl" ]; then cp "$file" "$file.copy"; mv "$file.copy" "$file.mqctl"; fi cat >"$file.new" <<'FLAGS' [khepri_db, quorum_queue, stream_queue]. FLAGS mv "$file.new" "$file"
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 0 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1 pod/prodmq-2
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (pod prodmq-mqctl-reader-2 on data-prodmq-2) set -eu file=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}/rabbit@prodmq-2.prodmq-headless.rabbitmq.svc.cluster.local-feature_flags if ! [ -e "$file.mqctl" ]; then cp "$file" "$file.copy"; mv "$file.copy" "$file.mqctl"; fi cat >"$file.new" <<'FLAGS' [khepri_db, quorum_queue, stream_queue]. FLAGS mv "$file.new" "$file"
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_cluster:register_projections {}
    "#);
    is_repaired(&world);
    let again = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(
        again.stdout.contains("brokers running") && again.changing_verbs().is_empty(),
        "{again}"
    );
}

#[test]
fn shows_the_lost_data_and_its_location() {
    let run = refused_step().run(&["recover", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl recover prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Recovery: repair the metadata

      ~  Enable khepri_db on prodmq-0, prodmq-1  rewrites feature_flags, keeping the old file as *.mqctl
      ~  Stop all brokers                        sets the image to rabbitmq:4.0.5-management in StatefulSet prodmq
      ~  Write the feature flags on prodmq-2     using temporary helper pods
      ~  Start all brokers                       StatefulSet prodmq
      ·  Wait for 3 brokers                      up to 10m
      ~  Restore the routing tables              RabbitMQ 4.3 replaced them with its own

      Clients    None are connected
      Messages   No queue holds transient messages right now

    warning: the brokers are going back to rabbitmq:4.0.5-management, but `image.tag` in the profile is still 4.3.8-management, so the next upgrade would repeat the one that failed
    problem: prodmq-0, prodmq-1 are running without users or queues after a refused upgrade to 4.3

    test / rabbitmq / prodmq     Read the data on prodmq-2 using a helper pod

      ~  Run a helper pod  deleted afterward; no data is changed

      prodmq-0   ready
      prodmq-1   ready
      prodmq-2   crashed: 

      no metadata   prodmq-0, prodmq-1: a refused upgrade to 4.3 removed the users, virtual hosts and queues
      moved to      the Khepri stores on the volumes
      not read      prodmq-2: crashed: ; --dry-run does not read its volume

    Recovery strategies
      1   boot all brokers on Khepri, which now holds the metadata   loses nothing   about 90 s   recommended
    ");
}

#[test]
fn rejects_all_other_strategies() {
    for strategy in ["together", "newest-first", "forget", "force-boot", "khepri-standalone"] {
        let run = refused_step()
            .run(&["recover", "prodmq", "--strategy", strategy, "--confirm", "prodmq"])
            .assert_exit(78);
        let refusal = format!(
            "error: cannot use the `{strategy}` strategy: a normal recovery would make the damage worse; use `repair`; nothing was changed"
        );
        assert!(run.stderr.contains(&refusal), "{run}");
        no_more_than_read(&run);
    }
}

/// Checks that mqctl changed nothing except for helper pods.
#[track_caller]
fn no_more_than_read(run: &Transcript) {
    let reads = |text: &str| {
        text.contains("pods that read volumes")
            || (text.contains(" delete ") && text.ends_with(" pod/prodmq-mqctl-reader-2"))
    };
    assert!(run.plan_changes().iter().all(|call| reads(&call.to_string())), "{run}");
}

#[test]
fn keeps_a_broker_without_khepri_files() {
    let world = refused_step();
    world.object("pod.prodmq-2", &pod("prodmq-2", &objects::running(false), OLD));
    world.write("cluster/probe.prodmq-2", &mnesia_probe("prodmq-2", &PODS, &[], ""));
    let run = world.run(&RECOVER_AUTO).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(recovery_summary(&run), @"
    error: no recovery strategy is possible: a normal recovery would make the damage worse, and `repair` is not possible: prodmq-2 has no Khepri files and may still start; nothing was changed
    hint: mqctl explain METADATA-LOST
          # if an upgrade to 4.3 was refused; copy the volumes first
    ");
}

fn assert_resumes(world: fn() -> World, again: &[&str]) {
    World::after_each_kill(world, &RECOVER_AUTO, |world| {
        let again = world.run(again).assert_exit(0);
        assert!(
            again.stdout.contains("prodmq is back") || again.stdout.contains("brokers running"),
            "{again}"
        );
        is_repaired(world);
    });
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    assert_resumes(refused_step, &RECOVER_AUTO);
}

#[test]
fn completes_an_interrupted_repair_with_any_strategy() {
    let world = refused_step();
    world.run_killed("kill/after", "kubectl * delete * --grace-period 10 *", &RECOVER_AUTO);
    world.run(&["recover", "prodmq", "--strategy", "together", "--yes"]).assert_exit(0);
    is_repaired(&world);
}

#[test]
fn changes_ordered_pods_to_parallel() {
    fn in_order() -> World {
        let world = refused_step();
        let set = std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap();
        world.write("cluster/statefulset.prodmq", &set.replace("Parallel", "OrderedReady"));
        world
    }
    assert_resumes(in_order, &RECOVER_AUTO);
}

#[test]
fn starts_held_pods_together_with_the_others() {
    let world = refused_step();
    world.object("configmap.prodmq-hold", &objects::hold("prodmq-2"));
    world.run(&RECOVER_AUTO).assert_exit(0);
    is_repaired(&world);
}

#[test]
fn next_run_completes_a_repair_after_a_failed_helper_pod() {
    let world = refused_step();
    world.object("helper-status.2", &json!({"phase": "Failed"}));
    let run = world.run(&[&RECOVER_AUTO[..], &["--no-helper-pods"]].concat()).assert_exit(1);
    let error: Vec<&str> =
        run.stderr.lines().skip_while(|line| !line.starts_with("error: ")).collect();
    assert_snapshot!(error.join("\n"), @"
    error: could not write the feature flags on prodmq-2: the helper pod `prodmq-mqctl-reader-2` failed
    hint: kubectl --context test --namespace rabbitmq logs prodmq-mqctl-reader-2 --container reader
          # shows its output
    Steps not run: Start all brokers, Wait for 3 brokers, Restore the routing tables, Test the login as user, Check all queues, Clear the recovery record
    To finish the recovery: mqctl recover prodmq
    ");
    world.remove("cluster/helper-status.2");
    world.run(&RECOVER_AUTO).assert_exit(0);
    is_repaired(&world);
}

/// All brokers were stopped after the failure. The old volumes have this many tables left.
fn all_stopped(tables: u32, booted: &str) -> World {
    let world = refused_step();
    for name in &PODS[..2] {
        world.remove(&format!("cluster/pod.{name}"));
        let probe = mnesia_probe(name, &PODS, &[], "")
            .replace("@@ clean", &format!("@@ tables\n{tables}\n\n@@ clean"));
        world.write(&format!("cluster/probe.{name}"), &probe);
    }
    let mut secret = objects::secret(objects::COOKIE, objects::PASSWORD);
    secret["metadata"]["annotations"]["mqctl/booted-tag"] = json!(booted);
    world.object("secret.prodmq-mqctl-credentials", &secret);
    world
}

fn emptied() -> World {
    all_stopped(0, "4.0.5-management")
}

#[test]
fn repairs_stopped_brokers_through_helper_pods() {
    let world = emptied();
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    is_repaired(&world);
    let laid = |call: &&stand_in::Call| call.stdin.contains("<<'FLAGS'");
    assert_eq!(
        run.plan_changes().into_iter().filter(laid).count(),
        3,
        "through a helper pod each: {run}"
    );
    assert_resumes(emptied, &RECOVER_AUTO);
}

#[test]
fn rejects_mixed_metadata_stores_without_missing_tables() {
    let refusal = |world: &World| {
        let run = world.run(&RECOVER_AUTO).assert_exit(78);
        run.stderr
            .lines()
            .skip_while(|line| !line.starts_with("error: "))
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert_snapshot!([refusal(&all_stopped(8, "4.0.5")), refusal(&all_stopped(0, "4.3.8"))].join("\n"), @"
    error: no recovery strategy is possible: the brokers' files belong to different metadata stores, and `repair` is not possible: no broker has lost its Mnesia tables; nothing was changed
    hint: mqctl explain METADATA-LOST
          # if an upgrade to 4.3 was refused; copy the volumes first
    error: cannot tell which version was running before rabbitmq:4.3.8-management; nothing was changed
    hint: kubectl --context test --namespace rabbitmq set image statefulset/prodmq rabbitmq=IMAGE
          # use the image from before the upgrade, then run mqctl again
    ");
}
