//! Brokers that start together, and the message counts before and after.

use insta::assert_snapshot;
use serde_json::json;
use stand_in::Call;

use crate::fixtures::brokers::{forgotten_queue, with_doctor_probes, with_pod_prefix};
use crate::fixtures::cluster::{now_as_rfc3339, stateful_set_with_policy};
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{
    RUNNING_VM, all_brokers_waiting, erase_volume, majority_lost, mnesia_probe, one_volume_lost,
    switch_to_khepri,
};
use crate::fixtures::queues::{COUNT_QUEUES, counted_queue, queue_listing, queue_with_members};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::permissions::stranger;

/// The waits and the final check find all pods ready, including the ones that the recovery didn't
/// touch.
fn come_up(world: &World) {
    let mut set = stateful_set_with_policy("Parallel", true);
    set["status"]["readyReplicas"] = json!(3);
    set["status"]["updateRevision"] = json!("latest");
    set["status"]["currentRevision"] = json!("latest");
    world.object("statefulset.prodmq", &set);

    for name in PODS {
        let pod = objects::pod(name, &objects::running(true)).to_string();
        world.respond_after(
            "* get statefulsets --selector *",
            &format!("* json pod/{name}"),
            0,
            &pod,
            "",
        );
    }
    world.object("service.prodmq", &objects::named("Service", "prodmq"));
}

#[test]
fn restarts_pods_in_back_off_together() {
    let world = all_brokers_waiting();
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], ""));
    }
    let crashed = json!({"containerStatuses": [{"name": "rabbitmq", "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
    for pod in &PODS[..2] {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &crashed));
    }
    come_up(&world);
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    let deletes: Vec<String> = run
        .plan_changes()
        .iter()
        .filter(|call| call.verb() == "delete")
        .map(ToString::to_string)
        .collect();
    assert_snapshot!(deletes.join("\n"), @"
    kubectl --context test --namespace rabbitmq delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-0 pod/prodmq-mqctl-reader-1
    kubectl --context test --namespace rabbitmq delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0 pod/prodmq-1
    ");
}

/// The template may have been fixed since, but Kubernetes doesn't update existing pods.
#[test]
fn recreates_unscheduled_pods() {
    let world = all_brokers_waiting();
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], ""));
    }
    let mut pod = objects::pod("prodmq-1", &objects::unscheduled());
    pod["metadata"]["labels"]["controller-revision-hash"] = "earlier".into();
    world.object("pod.prodmq-1", &pod);
    come_up(&world);
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    let made_anew = |call: &&Call| call.args.contains(&"10".to_owned()) && call.verb() == "delete";
    let deletes: Vec<String> =
        run.plan_changes().iter().filter(|call| made_anew(call)).map(ToString::to_string).collect();
    assert!(deletes.len() == 1 && deletes[0].ends_with(" pod/prodmq-1"), "{run}");
}

/// `prodmq-0` is serving clients, and the others are waiting.
fn one_serves() -> World {
    let world = all_brokers_waiting();
    world.write("cluster/probe.prodmq-0", &mnesia_probe("prodmq-0", &PODS, &[], RUNNING_VM));
    come_up(&world);
    world
}

#[test]
fn counts_messages_first_if_a_broker_is_running() {
    let run = one_serves().run(&[&RECOVER_AUTO[..], &["-o", "json"]].concat()).assert_exit(0);
    let counted = run.json()["counted"].clone();
    let all = json!({"queues": 37, "messages": 1204});
    assert_eq!(counted, json!({"before": all, "after": all, "missing": [], "warnings": []}));
    assert!(
        run.stderr
            .contains("37 queues, each with a leader, 1,204 messages (1,204 messages before)"),
        "{run}"
    );
}

/// Makes these pods log that they started without a quorum queue at `time`.
fn forget_a_queue(world: &World, pods: &[&str], time: &str) {
    for pod in pods {
        let log = with_pod_prefix(pod, &forgotten_queue(time, "orders"));
        world.write(&format!("cluster/log.{pod}"), &log);
    }
}

fn recover_after_forgetting(pods: &[&str], time: &str) -> Transcript {
    let world = one_serves();
    forget_a_queue(&world, pods, time);
    world.run(&RECOVER_AUTO).assert_exit(0)
}

#[test]
fn warns_of_a_queue_that_most_brokers_have_just_discarded() {
    let warning = "a quorum queue started empty";
    let now = now_as_rfc3339();

    let run = recover_after_forgetting(&PODS[1..], &now);
    assert!(run.stderr.contains(warning) && run.stderr.contains("mqctl doctor prodmq"), "{run}");

    for (pods, time) in [(&PODS[2..], now.as_str()), (&PODS[1..], "2020-01-01T00:00:00Z")] {
        let run = recover_after_forgetting(pods, time);
        assert!(!run.stderr.contains(warning), "{run}");
    }
}

#[test]
fn warns_if_it_cannot_look_for_discarded_data() {
    let world = one_serves();
    let error = "error: Get \"https://node:10250/containerLogs\": i/o timeout\n";
    let logs = "kubectl * logs *";
    world.respond(logs, 1, "", error);

    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(run.stderr.contains("could not check the logs"), "{run}");

    // Once the logs are readable, the hint finds what the recovery missed.
    world.forget_responses(logs);
    let world = with_doctor_probes(world);
    let now = now_as_rfc3339();
    let mut status = objects::running(true);
    status["containerStatuses"][0]["state"]["running"]["startedAt"] = json!(now);
    for pod in PODS {
        world.forget_responses(&format!("* json pod/{pod}"));
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &status));
    }
    forget_a_queue(&world, &PODS[1..], &now);

    let hint: Vec<&str> = run.hint().split_whitespace().skip(1).collect();
    let doctor = world.run(&hint);
    assert!(doctor.stdout.contains("a quorum queue started empty"), "{doctor}");
}

/// The first count finds this many queues, with all messages in the first queue.
fn count_first(world: &World, queues: usize, messages: u64) {
    let queue = |number| {
        counted_queue(
            &format!("q{number}"),
            "classic",
            Some(if number == 1 { messages } else { 0 }),
        )
    };
    world.respond_once(
        COUNT_QUEUES,
        &queue_listing(&[0], &(1..=queues).map(queue).collect::<Vec<_>>()),
    );
}

/// Returns the output after the plan. The first count returns these numbers, and the second returns
/// the fake broker's.
fn told_after(names: usize, messages: u64, code: i32) -> String {
    let world = one_serves();
    count_first(&world, names, messages);
    let run = world.run(&RECOVER_AUTO).assert_exit(code);
    run.stderr
        .lines()
        .skip_while(|line| !line.contains("Checked all queues"))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn warns_about_a_missing_queue() {
    assert_snapshot!(told_after(38, 1204, 3), @"
       0.0s Checked all queues
    warning: 1 of 38 queues missing: `/ q38`
    hint: mqctl recover prodmq --evidence-only -o json
          # shows the evidence from each broker
    ");
}

#[test]
fn reports_messages_that_clients_may_have_consumed() {
    assert_snapshot!(told_after(37, 1300, 0), @"
       0.0s Checked all queues
    warning: 1,300 messages before, 1,204 now: clients may have consumed the rest
    ");
}

/// The user confirmed the loss of queues on a lost volume.
#[test]
fn accepts_the_loss_of_confirmed_queues() {
    let world = one_serves();
    erase_volume(&world, "prodmq-1");
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(true)));
    count_first(&world, 38, 1204);
    let run = world
        .run(&["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"])
        .assert_exit(0);
    let told = "warning: 1 of 38 queues missing, as expected for lost volumes: `/ q38`";
    assert!(run.stderr.contains(told), "{run}");
}

/// Returns whether the command deletes a volume, a pod, or a member of the cluster or its queues.
fn harms(call: &Call) -> bool {
    let words = [
        "mqctl_members:forget",
        "persistentvolumeclaim",
        " delete --ignore-not-found --grace-period",
    ];
    words.iter().any(|word| call.to_string().contains(word)) || call.fits("*shrink_quorum_queues")
}

/// The run was killed after it opened the start gate. By the next run, the forgotten broker has
/// joined and has data again.
#[test]
fn does_not_forget_a_broker_that_has_joined_again() {
    const FORGET: [&str; 6] = ["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"];
    for world in [one_volume_lost(), stranger(), majority_lost()] {
        world.write("kill/after", "kubectl * delete * configmap/prodmq-hold*\n");
        assert_eq!(world.run_with_children(&FORGET).code, Some(128 + 9), "it was killed");
        for pod in PODS {
            world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(true)));
            world
                .write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], RUNNING_VM));
        }
        let mut set = stateful_set_with_policy("Parallel", true);
        set["status"]["readyReplicas"] = json!(3);
        world.object("statefulset.prodmq", &set);
        let run = world.run(&FORGET).assert_exit(0);
        assert!(run.stderr.contains(" was interrupted, and this plan finishes it"), "{run}");
        let harm: Vec<String> =
            run.plan_changes().iter().filter(|call| harms(call)).map(ToString::to_string).collect();
        assert_eq!(harm, [""; 0], "{run}");
    }
}

/// If the empty broker starts before the others, it creates a new cluster. This applies especially
/// to the first pod.
fn one_blank_of_khepri(blank_pod: &str) -> World {
    let world = all_brokers_waiting();
    for pod in PODS {
        if pod == blank_pod { erase_volume(&world, pod) } else { switch_to_khepri(&world, pod) }
    }
    world
}

#[test]
fn starts_an_empty_khepri_member_after_the_majority() {
    let world = one_blank_of_khepri("prodmq-0");
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", true));
    let run =
        world.run(&[&RECOVER_AUTO[..], &["--confirm", "prodmq", "-v"]].concat()).assert_exit(0);
    let said: Vec<&str> = run.stderr.lines().map(str::trim_start).collect();
    let at = |words: &str| {
        said.iter()
            .position(|line| line.contains(words))
            .unwrap_or_else(|| panic!("{words}: {run}"))
    };
    let offered = "keep prodmq-1 and prodmq-2, forget prodmq-0, then let it rejoin";
    assert!(at(offered) < at("0.0s Held back prodmq-0"), "{run}");
    let served = at("0.0s Clients can connect to prodmq-1, prodmq-2");
    let forgotten = at("0.0s Forgot prodmq-0");
    assert!(at("0.0s Held back prodmq-0") < served && served < forgotten, "{run}");
    assert!(forgotten < at("0.0s Opened the start gate"), "{run}");
    assert!(!run.stderr.contains("Unblocked prodmq-"), "nobody is forced: {run}");
}

#[test]
fn starts_an_empty_member_with_the_others_without_a_start_gate() {
    let without_gate = |pod: &str| {
        let world = one_blank_of_khepri(pod);
        let mut set = stateful_set_with_policy("Parallel", false);
        set["status"]["readyReplicas"] = json!(3);
        world.object("statefulset.prodmq", &set);
        world.run(&[&RECOVER_AUTO[..], &["--confirm", "prodmq", "--timeout", "1s"]].concat())
    };
    let between = without_gate("prodmq-1");
    assert!(
        !between.stderr.contains("Held back prodmq-1"),
        "the first pod has data, and no other begins a cluster: {between}"
    );
    let first = without_gate("prodmq-0");
    assert!(
        first.stderr.contains("Held back prodmq-0")
            && first.to_string().contains("starting at pod prodmq-1"),
        "{first}"
    );
}

#[test]
fn other_commands_warn_before_they_stop_a_cluster_that_is_down() {
    let world = all_brokers_waiting();
    let file = "cluster/secret.prodmq-mqctl-credentials";
    let secret = std::fs::read_to_string(world.path(file)).unwrap();
    world.write(file, &secret.replace(mqctl::profile::Image::TAG, "4.0.5-management"));
    for command in [&["delete"][..], &["credentials", "rotate", "--cookie"]] {
        let run = world.run(&[command, &["prodmq", "--dry-run"]].concat()).assert_exit(0);
        assert!(
            run.stdout.contains("first run:") && run.stdout.contains("mqctl recover prodmq"),
            "{run}"
        );
    }
}

/// A broker lists a queue that failed to recover only among its durable records.
#[test]
fn last_check_finds_a_queue_that_failed_to_recover() {
    let world = all_brokers_waiting();
    world.respond(
        COUNT_QUEUES,
        0,
        &queue_listing(&[0, 1, 2], &[queue_with_members("mail", "classic", &[0], &[])]),
        "",
    );

    let run = world.run(&[&RECOVER_AUTO[..], &["--timeout", "2s"]].concat()).assert_exit(1);
    assert!(run.stderr.contains("1 queue without a leader: `/ mail`"), "{run}");
}
