//! mqctl lets a change reach one broker at a time, and judges each of them.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::backlog::{READ_BACKLOG, backlog, transient_queue};
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, set_old_pod, wanting_more_memory, with_controller, with_next_manifest,
};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const ABANDON: [&str; 3] = ["abandon", "prodmq", "--yes"];
const SET: &str = "statefulset.prodmq";
const FIRST_RESTART: &str = r#"kubectl * patch statefulset *"partition":2*"#;

fn read(world: &World, object: &str) -> Value {
    serde_json::from_slice(&std::fs::read(world.path(&format!("cluster/{object}"))).unwrap())
        .unwrap()
}

pub(super) fn good_change() -> World {
    with_controller(wanting_more_memory())
}

fn change_that_blocks(pod: &str) -> World {
    let world = good_change();
    let disk = json!({"bytes": 7_u64 << 30, "limit": 100_u64 << 30, "hasAlarm": true});
    world.write(&format!("with-change.{pod}"), &json!({"disk": disk}).to_string());
    world
}

/// `2 new, 2 old`
fn restarts(world: &World) -> String {
    let lines = std::fs::read_to_string(world.path("restarts")).unwrap();
    lines.trim_end().replace("prodmq-", "").replace('\n', ", ")
}

fn is_paused(world: &World) -> bool {
    let strategy = &read(world, SET)["spec"]["updateStrategy"];
    strategy["type"] == "OnDelete" || strategy["rollingUpdate"].is_object()
}

fn revisions(world: &World) -> [Value; 3] {
    PODS.map(|pod| {
        read(world, &format!("pod.{pod}"))["metadata"]["labels"]["controller-revision-hash"].take()
    })
}

fn deployed_values(run: &Transcript) -> Vec<Value> {
    let upgrades = run.plan_changes().into_iter().filter(|call| call.verb() == "upgrade");
    upgrades.map(|call| serde_json::from_str(&call.stdin).unwrap()).collect()
}

#[test]
fn a_good_change_reaches_every_broker_and_leaves_no_pause() {
    let world = good_change();
    let run = world.run(&UPGRADE).assert_exit(0);

    assert_eq!(restarts(&world), "2 new, 1 new, 0 new");
    assert!(!is_paused(&world) && world.journal()["rollout"].is_null());
    assert!(!deployed_values(&run)[0].to_string().contains("partition"));
}

#[test]
fn a_regression_stops_at_its_first_broker() {
    let world = change_that_blocks("prodmq-2");
    let run = world.run(&UPGRADE).assert_exit(78);

    assert_eq!(restarts(&world), "2 new, 2 old");
    assert!(!is_paused(&world));
    assert_snapshot!(run.stderr.split_once("Upgraded the Helm release\n").unwrap().1, @"
       0.0s Rolled back to revision 1
       0.0s Restarted prodmq-2
       0.0s Rolled back prodmq-2; no other broker restarted
       0.0s The cluster is healthy, and `user` can log in
    error: could not roll out the change: `prodmq-2` restarted, but now blocks all publishers
      disk alarm: 7.0Gi is free, and the new limit is 100.0Gi (was 1.0Gi)
    mqctl rolled the change back, and all brokers are ready again
    hint: correct the profile, then run the same command again
    see: mqctl explain DISK-ALARM
    Steps not run: Test the login, Verify the release
    ");
}

#[test]
fn a_rollback_starts_with_the_broker_that_failed() {
    for (pod, expected) in [
        ("prodmq-1", "2 new, 1 new, 1 old, 2 old"),
        ("prodmq-0", "2 new, 1 new, 0 new, 0 old, 1 old, 2 old"),
    ] {
        let world = change_that_blocks(pod);
        world.run(&UPGRADE).assert_exit(78);
        assert_eq!(restarts(&world), expected);
    }
}

#[test]
fn an_alarm_that_the_load_explains_pauses_until_it_clears() {
    let world = good_change();
    let memory = json!({"bytes": 700 << 20, "limit": 600 << 20, "hasAlarm": true});
    world.write("with-change.prodmq-2", &json!({"memory": memory}).to_string());

    for _ in 0..2 {
        let run = world.run(&IMPATIENT).assert_exit(75);
        assert!(run.stderr.contains("plain Helm won't finish it"), "{run}");
        assert_eq!(restarts(&world), "2 new");
    }

    world.object("service-level.prodmq-2", &json!({}));
    world.assert_completes(&UPGRADE);
    assert_eq!(restarts(&world), "2 new, 1 new, 0 new");
}

/// The alarm is off whenever mqctl asks.
fn with_memory_threshold(mebibytes: u64) -> World {
    let world = good_change();
    let memory = json!({"memory": {"bytes": 200 << 20, "limit": mebibytes << 20}});
    for pod in PODS {
        world.write(&format!("with-change.{pod}"), &memory.to_string());
    }
    world
}

const ALARM_LOG: &str = "\
[pod/prodmq-2/rabbitmq] 2026-11-22 08:57:20.1+00:00 [info] <0.1.0> Starting RabbitMQ 4.3.6
[pod/prodmq-2/rabbitmq] 2026-11-22 08:57:21.1+00:00 [warning] <0.2.0> \
memory resource limit alarm set on node 'rabbit@prodmq-2'.
";
const IMPATIENT: [&str; 5] = ["upgrade", "prodmq", "--yes", "--timeout", "1s"];

#[test]
fn a_past_alarm_only_counts_under_a_lowered_limit() {
    for (threshold, code, expected) in [(210, 78, "2 new, 2 old"), (600, 0, "2 new, 1 new, 0 new")]
    {
        let world = with_memory_threshold(threshold);
        world.write("cluster/log.prodmq-2", ALARM_LOG);

        let run = world.run(&IMPATIENT).assert_exit(code);
        assert_eq!(run.stderr.contains("memory alarm since the boot"), code == 78, "{run}");
        assert_eq!(restarts(&world), expected);
    }

    with_memory_threshold(210).run(&IMPATIENT).assert_exit(0);
}

#[test]
fn a_lowered_limit_is_watched_until_the_rollout_ends() {
    let world = with_memory_threshold(210);
    let last_restart = r#"kubectl * patch statefulset *"partition":0*"#;
    world.respond_after(
        last_restart,
        "* logs prodmq-2 *",
        0,
        &ALARM_LOG.replace("[pod/prodmq-2/rabbitmq] ", ""),
        "",
    );

    let run = world.run(&IMPATIENT).assert_exit(78);
    assert!(run.stderr.contains("`prodmq-2` restarted, but"), "{run}");
    assert_eq!(revisions(&world), ["old"; 3]);
}

#[test]
fn an_old_alarm_blocks_nothing_but_the_all_clear() {
    let world = good_change();
    let disk = json!({"disk": {"bytes": 1 << 20, "limit": 1 << 30, "hasAlarm": true}});
    world.object("service-level-before.prodmq-0", &disk);
    world.write("with-change.prodmq-0", &disk.to_string());
    let mut status = read(&world, "answer.prodmq-0");
    status["alarms"] = json!(["{resource_limit,disk,rabbit@prodmq-0}"]);
    world.object("answer.prodmq-0", &status);
    world.chart("answer.prodmq-0", &status);

    let run = world.run(&IMPATIENT).assert_exit(0);
    assert_eq!(restarts(&world), "2 new, 1 new, 0 new");
    assert!(!run.stdout.contains("is ready") && !run.stderr.contains("is healthy"), "{run}");
}

#[test]
fn an_alarm_after_the_health_check_replaces_the_all_clear() {
    let world = good_change();
    let status =
        json!({"node": "rabbit@prodmq-0", "alarms": ["{resource_limit,memory,rabbit@prodmq-1}"]});
    let unlock = "* delete --raw *leases*";
    world.respond_after(unlock, "*mqctl_status:read*", 0, &format!("mqctl {status}"), "");

    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(!run.stdout.contains("is ready"), "{run}");
    assert!(run.stderr.contains("warning: memory alarm on prodmq-1"), "{run}");
}

#[test]
fn an_unmeasured_broker_is_no_witness_and_causes_no_rollback() {
    let refusal = json!({"restriction": "backends", "reason": "no backend accepts it"});
    let locked_out = json!({"login": {"reached": "nothing", "refusal": refusal}});

    for (last_level, code) in [(json!({}), 0), (locked_out.clone(), 78)] {
        let world = good_change();
        world.write("with-change.prodmq-0", &last_level.to_string());

        // The other two only respond once their turn is over.
        let last_restart = r#"kubectl * patch statefulset *"partition":0*"#;
        for pod in ["prodmq-1", "prodmq-2"] {
            let measure = format!("kubectl * exec * {pod} *service:measure*");
            world.respond_after(last_restart, &measure, 0, &format!("mqctl {locked_out}"), "");
            world.respond_after(FIRST_RESTART, &measure, 0, "mqctl null", "");
        }

        let run = world.run(&IMPATIENT).assert_exit(code);
        assert!(run.stderr.contains("could not tell whether prodmq-1"), "{run}");
    }
}

#[test]
fn a_rotation_that_changes_the_template_is_paced_and_judged() {
    let world = with_controller(World::installed());
    let values = "values: {podAnnotations: {a: (mqctl-secret password)}}";
    world.profile("prodmq", &format!("{PROFILE}{values}\n"));
    world.write("with-change.prodmq-2", r#"{"listeners": []}"#);
    let rotate = ["credentials", "rotate", "prodmq", "--confirm", "prodmq"];

    world.run(&rotate).assert_exit(78);
    assert_eq!(restarts(&world), "2 new");

    world.object("service-level.prodmq-2", &json!({}));
    world.run(&rotate).assert_exit(0);
    assert_eq!(restarts(&world), "2 new, 1 new, 0 new");
    assert!(!is_paused(&world));
}

#[test]
fn a_canceled_job_shows_how_to_resume_with_its_options() {
    let world = good_change();
    let upgrade = ["upgrade", "prodmq", "--enable-feature-flags", "--timeout", "90s", "--yes"];
    world.run_killed("kill/after", FIRST_RESTART, &upgrade);

    for command in ["status", "doctor"] {
        let run = world.run(&[command, "prodmq"]);
        for words in ["paused with 2 brokers to go", &upgrade[..5].join(" "), "abandon prodmq"] {
            assert!(run.stdout.contains(words), "{words}: {run}");
        }
    }

    world.run(&upgrade).assert_exit(0);
    assert_eq!(restarts(&world), "2 new, 1 new, 0 new");
}

#[test]
fn a_resumed_run_judges_the_broker_that_restarted_unwatched() {
    let world = change_that_blocks("prodmq-2");
    world.run_killed("kill/after", FIRST_RESTART, &UPGRADE);

    world.run(&UPGRADE).assert_exit(78);
    assert_eq!(restarts(&world), "2 new, 2 old");
}

#[test]
fn every_kill_leaves_a_way_forward() {
    World::after_each_kill(good_change, &UPGRADE, |world| {
        world.assert_completes(&UPGRADE);
        assert_eq!(restarts(world), "2 new, 1 new, 0 new");
        assert!(!is_paused(world));
    });
}

/// This includes the kills during the rollback itself.
#[test]
fn every_kill_leaves_a_way_back() {
    let upgrade = ["upgrade", "prodmq", "--yes", "--timeout", "1s"];
    World::after_each_kill_before_exit(
        78,
        || change_that_blocks("prodmq-0"),
        &upgrade,
        |world| {
            world.run(&ABANDON).assert_exit(0);
            assert_eq!(revisions(world), ["old"; 3]);
            assert!(!is_paused(world));
        },
    );
}

#[test]
fn going_back_never_costs_the_quorum() {
    let world = good_change();
    world.run_killed("kill/after", FIRST_RESTART, &UPGRADE);
    set_old_pod(&world, "prodmq-0", &objects::running(false));

    let run = world.run(&ABANDON).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("would cost the quorum"), "{run}");
}

#[test]
fn going_back_never_lowers_the_memory_during_an_alarm() {
    let world = change_that_blocks("prodmq-2");
    let memory = json!({"bytes": 700 << 20, "limit": 600 << 20, "hasAlarm": true});
    world.object("service-level-before.prodmq-2", &json!({"memory": memory}));

    let mut set = read(&world, SET);
    set["spec"] = objects::stateful_set_in(DEPLOYED_MANIFEST)["spec"].take();
    world.object(SET, &set);

    let run = world.run(&UPGRADE).assert_exit(78);
    assert!(run.stderr.contains("the old memory limit is too low"), "{run}");
    assert!(restarts(&world) == "2 new" && is_paused(&world));
}

/// Kubernetes alone would never replace an ordered pod while one of them is unready.
#[test]
fn a_repair_starts_with_the_unready_broker() {
    let world = good_change();
    set_old_pod(&world, "prodmq-0", &objects::running(false));

    world.run(&UPGRADE).assert_exit(0);
    assert_eq!(restarts(&world), "0 new, 2 new, 1 new");
}

#[test]
fn a_chart_with_its_own_partition_is_judged_afterward() {
    let own = "  replicas: 3\n  updateStrategy: {rollingUpdate: {partition: 0}}\n";
    let world = with_controller(with_next_manifest(
        &DEPLOYED_MANIFEST.replace("512Mi", "1Gi").replace("  replicas: 3\n", own),
    ));
    world.write("with-change.prodmq-1", r#"{"listeners": []}"#);

    let run = world.run(&UPGRADE).assert_exit(78);
    assert!(!run.calls.iter().any(|call| call.fits("* patch statefulset *")), "{run}");
    assert_eq!(revisions(&world), ["old"; 3]);
}

#[test]
fn a_bad_setting_is_rolled_back_before_any_broker_is_removed() {
    let world = change_that_blocks("prodmq-2");
    let profile = PROFILE.replace("replicas: 3\n", "");
    world.profile("prodmq", &format!("{profile}replicas: 1\nvalues: {{podLabels: {{a: b}}}}\n"));

    let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
    assert_eq!(deployed_values(&run)[0]["replicas"], 3);
    assert_eq!(restarts(&world), "2 new, 2 old");
    assert!(!run.changing_verbs().contains(&"scale"), "{run}");
}

#[test]
fn a_failed_repair_needs_the_release_name_to_cost_the_quorum() {
    let world = good_change();
    let crashing = super::rollback::out_of_memory(3);
    set_old_pod(&world, "prodmq-2", &crashing["status"]);
    world.chart("pod.prodmq-2", &crashing);
    world.write("crash-loop", "");

    let mut set = read(&world, SET);
    set["status"]["readyReplicas"] = 2.into();
    world.object(SET, &set);

    let run = world.run(&UPGRADE).assert_exit(78);
    assert!(run.stderr.contains("add --confirm prodmq"), "{run}");
    assert_eq!(restarts(&world), "2 new");

    world.run(&["upgrade", "prodmq", "--confirm", "prodmq", "--timeout", "10s"]);
    assert_eq!(restarts(&world), "2 new, 1 new, 0 new");
}

#[test]
fn a_paused_version_step_only_goes_forward() {
    let world = with_controller(super::to_version::with_next_image("4.2.9", "4.3.8"));
    let mut set = read(&world, SET);
    let crashing = super::rollback::out_of_memory(3);
    set["metadata"]["annotations"]["mqctl/rollout-paused"] = "true".into();
    set["spec"]["template"]["spec"] = crashing["spec"].clone();
    world.object(SET, &set);
    world.object("pod.prodmq-2", &crashing);

    for command in [UPGRADE, ABANDON] {
        let run = world.run(&command).assert_exit(78);
        assert!(run.stderr.contains("can't be downgraded"), "{run}");
    }
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(78).assert_unchanged();

    // A step that plain Helm began has never been checked.
    let plan = ["plan", "prodmq", "--to", "4.3.8"];
    world.run(&plan).assert_exit(78);

    let mut secret = read(&world, "secret.prodmq-mqctl-credentials");
    secret["metadata"]["annotations"]["mqctl/image-tag"] = "4.3.8-management".into();
    world.object("secret.prodmq-mqctl-credentials", &secret);
    world.run(&plan).assert_exit(0);
}

/// On 4.2, these flags move the metadata to Khepri.
#[test]
fn finishing_an_intermediate_version_leaves_its_flags_to_the_next_plan() {
    let world = super::to_version::with_next_image("4.0.5", "4.2.9");
    world.profile("prodmq", &format!("{PROFILE}version: 4.3.8\n"));

    let mut set = read(&world, SET);
    set["metadata"]["annotations"]["mqctl/rollout-paused"] = "true".into();
    set["spec"]["template"]["spec"] = read(&world, "pod.prodmq-0")["spec"].take();
    set["spec"]["template"]["spec"]["containers"][0]["image"] = "rabbitmq:4.2.9-management".into();
    world.object(SET, &set);

    let mut secret = read(&world, "secret.prodmq-mqctl-credentials");
    secret["metadata"]["annotations"]["mqctl/booted-tag"] = "4.0.5-management".into();
    secret["metadata"]["annotations"]["mqctl/image-tag"] = "4.2.9-management".into();
    world.object("secret.prodmq-mqctl-credentials", &secret);

    let run = world.run(&["upgrade", "prodmq", "--enable-feature-flags", "--dry-run"]);
    let run = run.assert_exit(0);
    assert!(run.stdout.contains("RabbitMQ 4.2.9-management"), "{run}");
    assert!(!run.stdout.contains("Enable all stable feature flags"), "{run}");
}

#[test]
fn pods_whose_image_has_only_a_digest_are_paused_too() {
    let world = good_change();
    let mut pod = read(&world, "pod.prodmq-0");
    pod["spec"]["containers"][0]["image"] = "rabbitmq@sha256:ab".into();
    world.object("pod.prodmq-0", &pod);

    world.run_killed("kill/after", "helm upgrade * --history-max *", &UPGRADE);
    assert_eq!(restarts(&world), "");
}

#[test]
fn warns_if_there_is_no_baseline_to_judge_by() {
    let world = good_change();
    world.respond("*service:measure", 0, "mqctl null", "");

    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(run.stderr.contains("warning: can't judge prodmq-2"), "{run}");
}

fn backlog_on_last_to_restart() -> Value {
    backlog(&json!({"transient": [transient_queue("orders", "prodmq-0")]}))
}

#[test]
fn a_new_backlog_pauses_the_rollout_unless_it_has_the_name() {
    let upgrade = |consent: &[&str]| {
        let world = good_change();
        world.answer_once(READ_BACKLOG, &backlog(&json!({})));
        world.answer(READ_BACKLOG, &backlog_on_last_to_restart());
        let run = world.run(&[&["upgrade", "prodmq", "--timeout", "1s"], consent].concat());
        (world, run)
    };
    upgrade(&["--confirm", "prodmq"]).1.assert_exit(0);

    let (world, paused) = upgrade(&["--yes"]);
    let paused = paused.assert_exit(75);
    for words in ["Restarted prodmq-1", "it isn't safe to stop `prodmq-0`", "The rollout is paused"]
    {
        assert!(paused.stderr.contains(words), "{paused}");
    }
    world.copy().run(&ABANDON).assert_exit(0);

    world.forget_responses(READ_BACKLOG);
    let resumed = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    assert!(resumed.stderr.contains("Restarted prodmq-0"), "{resumed}");
}

#[test]
fn a_broken_broker_is_repaired_before_the_rollout_pauses() {
    let world = good_change();
    set_old_pod(&world, "prodmq-2", &objects::without_image());
    world.answer(READ_BACKLOG, &backlog_on_last_to_restart());

    let run = world.run(&["upgrade", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75);
    for words in ["Recreated 1 stuck pod", "it isn't safe to stop `prodmq-0`"] {
        assert!(run.stderr.contains(words), "{run}");
    }
}
