//! What people do with kubectl and Helm while brokers are held back.

use serde_json::{Value, json};

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::cluster::{read_object, stateful_set_with_policy};
use crate::fixtures::commands::{FORCE_BOOT, RECOVER_AUTO};
use crate::fixtures::outages::{
    RUNNING_VM, all_brokers_waiting, mnesia_probe, strand_pod, two_brokers_given_up, two_nodes_lost,
};
use crate::fixtures::releases::{healthy_release, without_mqctl};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const CONFIRMED: [&str; 6] = ["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"];
const REPLACE: [&str; 7] =
    ["recover", "prodmq", "--strategy", "replace", "--powered-off", "--confirm", "prodmq"];
const HOLD: &str = "cluster/configmap.prodmq-hold";
const JOURNAL: &str = "cluster/configmap.prodmq-mqctl-journal";

fn scale(world: &World, replicas: usize) {
    let mut set = read_object(world, "statefulset.prodmq");
    set["spec"]["replicas"] = json!(replicas);
    world.object("statefulset.prodmq", &set);
    for pod in PODS.iter().skip(replicas) {
        std::fs::remove_file(world.path(&format!("cluster/pod.{pod}"))).ok();
    }
}

/// The past pod templates go with the StatefulSet.
fn remove_chart_objects(world: &World) {
    let objects = ["release", "statefulset.prodmq", "service.prodmq", "service.prodmq-headless"];
    let pods = PODS.map(|pod| format!("pod.{pod}"));
    for file in objects.into_iter().chain(pods.iter().map(String::as_str)) {
        std::fs::remove_file(world.path(&format!("cluster/{file}"))).ok();
    }
    world.write("revisions", "");
}

fn uninstall(world: &World) {
    stop_survivor(world);
    remove_chart_objects(world);
}

fn position(run: &Transcript, pattern: &str) -> usize {
    let found = run.plan_changes().iter().position(|call| call.fits(pattern));
    found.unwrap_or_else(|| panic!("no `{pattern}`: {run}"))
}

fn applied_stateful_sets(run: &Transcript) -> Vec<Value> {
    let applies = run.plan_changes().into_iter().filter(|call| call.fits("*--field-manager helm*"));
    applies.map(stand_in::Call::input).collect()
}

/// `prodmq-3` has joined the survivor, and has no fence.
fn with_added_broker() -> World {
    let world = two_brokers_given_up();
    scale(&world, 4);

    let pod = objects::pod("prodmq-3", &objects::running(true));
    world.object("pod.prodmq-3", &pod);
    world.chart("pod.prodmq-3", &pod);
    world.object("persistentvolumeclaim.data-prodmq-3", &objects::claim("data-prodmq-3"));

    let members = ["prodmq-0", "prodmq-3"];
    let vm = RUNNING_VM.replace("\"downs\"", "\"fenced\":[],\"downs\"");
    for pod in members {
        let probe = mnesia_probe(pod, &members, &[], &vm).replace("prodmq-1.", "prodmq-3.");
        world.write(&format!("cluster/probe.{pod}"), &probe);
    }
    let mut status = objects::broker_status("prodmq-3");
    status["fenced"] = json!([]);
    world.object("answer.prodmq-3", &status);
    world
}

#[test]
fn replace_keeps_a_broker_that_was_added() {
    let run = with_added_broker().run(&[&REPLACE[..], &["--timeout", "1s"]].concat());
    let sizes: Vec<Value> =
        applied_stateful_sets(&run).iter().map(|set| set["spec"]["replicas"].clone()).collect();
    assert_eq!(sizes, [4], "{run}");
}

#[test]
fn an_added_broker_is_counted_and_gets_the_fence_first() {
    let world = with_added_broker();
    let status = world.run(&["status", "prodmq"]);
    assert!(status.stdout.contains("is open on prodmq-3"), "{status}");

    let run = world.run(&RECOVER_AUTO).assert_exit(3);
    let mut stored = run.calls.iter().filter(|call| call.stdin.contains("mqctl keeps these"));
    assert!(stored.any(|call| call.has("prodmq-3")), "{run}");
    assert!(applied_stateful_sets(&run).is_empty(), "{run}");
}

#[test]
fn says_how_to_get_back_an_added_broker_that_was_scaled_away() {
    let world = with_added_broker();
    scale(&world, 0);
    world.remove("cluster/pod.prodmq-3");
    let probe = mnesia_probe("prodmq-0", &PODS[..1], &[], "").replace("prodmq-1.", "prodmq-3.");
    world.write("cluster/probe.prodmq-0", &probe);

    let run = world.run(&CONFIRMED).assert_exit(78);
    assert!(run.hint_with("scale").ends_with("scale statefulset prodmq --replicas 4"), "{run}");
}

#[test]
fn a_scale_down_hides_a_lost_volume_but_replace_can_go_on() {
    let world = two_brokers_given_up();
    scale(&world, 1);
    PODS[1..].iter().for_each(|pod| world.remove(&format!("chart/pod.{pod}")));
    world.object("helper-status.1", &json!({"phase": "Failed", "message": "no such node"}));

    let failed = world.run(&REPLACE).assert_exit(1);
    let (_, command) = failed.stderr.split_once("delete their claims: mqctl ").unwrap();
    let command: Vec<&str> = command.lines().next().unwrap().split(' ').collect();
    let plan = world.run(&[&command[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(plan.stdout.contains("Delete PVC data-prodmq-1"), "{plan}");
}

#[test]
fn without_a_profile_no_hint_starts_the_old_brokers() {
    let world = without_mqctl(two_nodes_lost());
    world.run(&FORCE_BOOT).assert_exit(3);
    uninstall(&world);

    let refusal = world.run(&CONFIRMED).assert_exit(78);
    let doctor = world.run(&["doctor", "prodmq"]);
    assert!(refusal.stderr.contains("with 0 replicas"), "{refusal}");
    assert!(doctor.stdout.contains("with 0 replicas"), "{doctor}");
}

#[test]
fn a_scale_down_loses_no_broker() {
    let world = two_brokers_given_up();
    scale(&world, 1);
    let run = world.run(&REPLACE).assert_exit(0);
    assert_eq!(applied_stateful_sets(&run)[0]["spec"]["replicas"], 3);
}

#[test]
fn the_survivor_comes_back_from_zero() {
    let world = two_brokers_given_up();
    scale(&world, 0);
    stop_survivor(&world);

    let doctor = world.run(&["doctor", "prodmq"]);
    assert!(doctor.stdout.contains("starts the other brokers"), "{doctor}");

    let run = world.run(&CONFIRMED).assert_exit(3);
    assert_eq!(applied_stateful_sets(&run)[0]["spec"]["replicas"], 3);
    assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
}

/// From then on, the chart's pods for the other two get no further than before.
fn stop_survivor(world: &World) {
    world.write("cluster/probe.prodmq-0", &mnesia_probe("prodmq-0", &PODS[..1], &[], ""));
    for pod in &PODS[1..] {
        strand_pod(world, pod);
        let file = format!("pod.{pod}");
        world.chart(&file, &read_object(world, &file));
        world.remove(&format!("cluster/{file}"));
    }
}

#[test]
fn a_scale_down_does_not_make_the_list_look_forged() {
    let world = two_brokers_given_up();
    world.remove(JOURNAL);
    let mut hold = read_object(&world, "configmap.prodmq-hold");
    hold["data"] = json!({"pods": "prodmq-0\nprodmq-1\n", "givenUp": "prodmq-0\nprodmq-1"});
    world.object("configmap.prodmq-hold", &hold);
    scale(&world, 2);

    world.run(&["abandon", "prodmq", "--confirm", "prodmq"]).assert_exit(78).assert_unchanged();
}

#[test]
fn a_new_journal_keeps_the_list_even_without_the_hold() {
    let world = two_brokers_given_up();
    world.remove(HOLD);
    let mut recovery = world.journal()["recovery"].take();
    recovery["details"]["first"] = json!(["other-0"]);
    world.record("recovery", &recovery);

    world.run(&["abandon", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert_eq!(world.journal()["recovery"], Value::Null);
    assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
}

#[test]
fn after_an_uninstall_every_command_leads_to_install() {
    let world = two_brokers_given_up();
    uninstall(&world);

    let abandon = ["abandon", "prodmq", "--confirm", "prodmq"];
    for command in [&CONFIRMED[..], &REPLACE, &FORCE_BOOT, &abandon] {
        let run = world.run(command).assert_exit(78);
        run.assert_unchanged();
        assert_eq!(run.hint(), "mqctl install prodmq", "{run}");
    }
    let doctor = world.run(&["doctor", "prodmq"]).stdout;
    assert!(doctor.contains("mqctl install prodmq") && !doctor.contains("damaged"), "{doctor}");
    let status = world.run(&["status", "prodmq"]).stdout;
    assert!(status.contains("mqctl install prodmq") && !status.contains("interrupted"), "{status}");
}

fn with_old_broker_running() -> World {
    let world = two_brokers_given_up();
    let mut recovery = world.journal()["recovery"].take();
    recovery["cutOff"] = json!([{"pod": "prodmq-1", "node": "node-b", "isGone": false}]);
    world.record("recovery", &recovery);
    world
}

#[test]
fn a_rebuild_waits_for_survivors_that_can_come_back() {
    let scale_to_zero: fn(&World) = |world| scale(world, 0);
    for (change, hint) in [(scale_to_zero, "start"), (uninstall, "install")] {
        let world = with_old_broker_running();
        change(&world);

        let run = world.run(&["rebuild", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
        run.assert_unchanged();
        assert_eq!(run.hint(), format!("mqctl {hint} prodmq"), "{run}");
    }
}

#[test]
fn giving_up_again_records_no_new_loss() {
    let world = two_brokers_given_up();
    scale(&world, 0);
    stop_survivor(&world);
    world.run(&CONFIRMED).assert_exit(3);

    let history = world.journal()["history"].take();
    let losses = history.as_array().unwrap().iter().filter(|it| it["givesUpData"] == true);
    assert_eq!(losses.count(), 1, "{history}");
}

#[test]
fn install_writes_the_hold_before_any_pod_exists() {
    for lost in [None, Some(HOLD), Some(JOURNAL)] {
        let world = two_brokers_given_up();
        let cut_off = world.journal()["recovery"]["cutOff"].take();
        uninstall(&world);
        if let Some(file) = lost {
            world.remove(file);
        }

        let brokers = PODS.map(|pod| objects::broker_status(pod)["node"].take());
        let mut alone = objects::broker_status("prodmq-0");
        alone["members"] = json!(brokers[..1]);
        alone["up"] = json!(brokers[..1]);
        alone["fenced"] = json!(brokers[1..]);
        world.chart("answer.prodmq-0", &alone);

        let run = world.run(&[&INSTALL[..], &["--timeout", "5s"]].concat());
        assert!(position(&run, "*apply*prodmq-hold*") < position(&run, "helm upgrade*"), "{run}");
        let hold = json!({"pods": "prodmq-1\nprodmq-2\n", "givenUp": "prodmq-1\nprodmq-2"});
        assert_eq!(read_object(&world, "configmap.prodmq-hold")["data"], hold);

        if lost == Some(JOURNAL) {
            assert_eq!(run.assert_exit(3).hint(), "mqctl recover prodmq");
        } else {
            run.assert_exit(0);
            assert_eq!(world.journal()["recovery"]["cutOff"], cut_off);
        }
    }
}

/// The journal's copy of the StatefulSet has been tampered with since.
fn uninstalled_without_a_gate() -> World {
    let world = two_nodes_lost();
    use_external_chart(&world, "bitnami", "");
    let set = stateful_set_with_policy("OrderedReady", false);
    world.object("statefulset.prodmq", &set);
    world.chart("statefulset.prodmq", &set);
    world.chart("release", &external_release("16.0.16"));
    world.object("release", &external_release("16.0.16"));
    PODS[1..].iter().for_each(|pod| world.remove(&format!("chart/pod.{pod}")));
    world.run(&FORCE_BOOT).assert_exit(3);

    uninstall(&world);
    let mut recovery = world.journal()["recovery"].take();
    recovery["statefulSet"]["spec"]["template"]["spec"]["hostPID"] = json!(true);
    world.record("recovery", &recovery);
    world
}

fn assert_recovers_with_a_gate(world: &World) {
    let run = world.run(&CONFIRMED).assert_exit(3);
    let set = applied_stateful_sets(&run).remove(0);
    assert_eq!(set["spec"]["replicas"], 3);
    assert_eq!(set["spec"]["template"]["spec"]["initContainers"][0]["name"], "start-gate");
    assert!(!set.to_string().contains("hostPID"), "{set}");
    assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
}

#[test]
fn a_chart_without_a_gate_starts_no_pod_until_recover_has_added_one() {
    let world = uninstalled_without_a_gate();
    let run = world.run(&INSTALL).assert_exit(3);
    assert_eq!(run.hint(), "mqctl recover prodmq");

    let calls = ["*create*Pod*prodmq-2*", "helm upgrade*", "*scale*--replicas 0*", "*delete*pod/*"];
    assert!(calls.map(|call| position(&run, call)).is_sorted(), "{run}");
    assert_recovers_with_a_gate(&world);
}

#[test]
fn recover_removes_the_helper_pods_of_an_interrupted_install() {
    let world = uninstalled_without_a_gate();
    world.run_killed("kill/before", "*scale*--replicas 0*", &INSTALL);

    // Unlike Kubernetes, the stand-in has replaced them.
    let mut placeholder = objects::pod("prodmq-0", &json!({"phase": "Succeeded"}));
    placeholder["metadata"]["labels"] = json!({"mqctl/reader": "prodmq"});
    world.object("pod.prodmq-0", &placeholder);

    let run = world.copy().run(&CONFIRMED);
    let calls = ["*delete*statefulset/*", "*delete*pod/prodmq-0*", "*--field-manager helm*"];
    assert!(calls.map(|call| position(&run, call)).is_sorted(), "{run}");
    assert_recovers_with_a_gate(&world);
}

/// No broker was given up, but `prodmq-0` has stale metadata.
#[test]
fn recover_holds_all_brokers_back_if_an_install_would_lose_data() {
    let world = all_brokers_waiting();
    remove_chart_objects(&world);
    assert_eq!(world.run(&FORCE_BOOT).assert_exit(78).hint(), "mqctl recover prodmq");

    let run = world.run(&RECOVER_AUTO).assert_exit(3);
    assert!(run.stdout.contains("Next: mqctl install prodmq"), "{run}");
    assert_eq!(
        read_object(&world, "configmap.prodmq-hold")["data"]["pods"],
        "prodmq-0\nprodmq-1\nprodmq-2\n"
    );
    assert_eq!(world.run(&RECOVER_AUTO).assert_exit(78).hint(), "mqctl install prodmq");

    assert_eq!(world.run(&INSTALL).assert_exit(3).hint(), "mqctl recover prodmq");
}

#[test]
fn after_an_uninstall_no_hint_gives_up_on_the_volumes() {
    let world = World::installed();
    remove_chart_objects(&world);

    for command in [&FORCE_BOOT[..], &REPLACE] {
        let run = world.run(command).assert_exit(78);
        assert!(run.stderr.contains("mqctl install prodmq"), "{run}");
        assert!(!run.stderr.contains("rebuild") && !run.stderr.contains("from reading"), "{run}");
    }
}

#[test]
fn install_finishes_an_upgrade_of_an_uninstalled_release() {
    let world = World::installed();
    world.record("operation", &json!("upgrade"));
    remove_chart_objects(&world);

    let run = world.run(&["restart", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("an upgrade of"), "{run}");
    assert_eq!(run.hint(), "mqctl install prodmq");
    world.run(&INSTALL).assert_exit(0);
}

#[test]
fn replacing_a_broker_that_does_not_exist_has_a_hint() {
    let world = healthy_release();
    let run = world.run(&[&REPLACE[..], &["--broker", "7"]].concat()).assert_exit(78);
    assert_eq!(run.hint(), "mqctl status prodmq", "{run}");
}
