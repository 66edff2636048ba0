//! Operating the survivors while the brokers that were given up stay held back and fenced off.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::rendered_manifest;
use crate::fixtures::cluster::{edit_object, read_file, read_object};
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::outages::{RUNNING_VM, mnesia_probe, strand_pod};
use crate::fixtures::releases::with_controller;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const RESTART: [&str; 3] = ["restart", "prodmq", "--yes"];
const SET: &str = "statefulset.prodmq";
const MORE_MEMORY: &str = "resources: {limits: {memory: 2Gi}}\n";

/// The built-in chart as it really renders, after a recovery that kept only these brokers.
fn with_survivors(survivors: &[&str]) -> World {
    let world = World::installed();
    let manifest = rendered_manifest("builtin");
    deploy(&world, &manifest);
    world.use_stateful_set_of(&manifest);
    world.object("configmap.prodmq-config", &scripts_in(&manifest));
    world.object("serviceaccount.prodmq", &objects::named("ServiceAccount", "prodmq"));
    edit_object(&world, SET, |set| set["status"]["readyReplicas"] = survivors.len().into());
    let world = with_controller(world);
    world.chart(SET, &read_object(&world, SET));

    let lost: Vec<&str> = PODS.into_iter().filter(|pod| !survivors.contains(pod)).collect();
    for pod in &lost {
        strand_pod(&world, pod);
        edit_object(&world, &format!("pod.{pod}"), |pod| {
            pod["metadata"]["labels"]["controller-revision-hash"] = "old".into();
        });
        world.remove(&format!("cluster/answer.{pod}"));
        world.remove(&format!("chart/answer.{pod}"));
    }
    let brokers = |pods: &[&str]| -> Vec<Value> {
        pods.iter().map(|pod| objects::broker_status(pod)["node"].take()).collect()
    };
    let (members, fenced) = (brokers(survivors), brokers(&lost));
    report(&world, survivors, &json!({"members": members, "up": members, "fenced": fenced}));

    let mut hold = objects::named("ConfigMap", "prodmq-hold");
    hold["data"] = json!({"pods": lost.join("\n"), "givenUp": lost.join("\n")});
    world.object("configmap.prodmq-hold", &hold);

    world.record_recovery("give-up");
    let mut recovery = world.journal()["recovery"].take();
    recovery["isServing"] = true.into();
    recovery["details"] = json!({"first": survivors, "lost": lost});
    world.record("recovery", &recovery);
    world.record("givenUp", &json!(lost));

    // Kubernetes keeps the template that the recovery saved.
    let mut revision = objects::named("ControllerRevision", "prodmq-old");
    revision["data"]["spec"]["template"] = recovery["statefulSet"]["spec"]["template"].take();
    world.object("controllerrevision.prodmq-old", &revision);
    world
}

fn deploy(world: &World, manifest: &str) {
    world.write("cluster/manifest", manifest);
    world.object("next", &json!({"manifest": manifest}));
    world.object("status", &json!({"version": 1, "manifest": manifest}));
}

fn scripts_in(manifest: &str) -> Value {
    let mut documents =
        manifest.split("\n---").map(|it| serde_yaml::from_str::<Value>(it).unwrap());
    documents.find(|object| object["metadata"]["name"] == "prodmq-config").unwrap()
}

/// Adds these fields to the brokers' status, now and after a deploy.
fn report(world: &World, pods: &[&str], fields: &Value) {
    for file in pods.iter().map(|pod| format!("answer.{pod}")) {
        let mut status = read_object(world, &file);
        status.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        world.object(&file, &status);
        world.chart(&file, &status);
    }
}

/// Adds the lines to the profile, and makes the chart render this edit.
fn wanting(world: World, lines: &str, edit: impl Fn(&str) -> String) -> World {
    let manifest = edit(&rendered_manifest("builtin"));
    world.profile("prodmq", &format!("{PROFILE}{lines}"));
    world.object("next", &json!({"manifest": manifest}));

    let mut set = read_object(&world, SET);
    set["spec"] = objects::stateful_set_in(&manifest)["spec"].take();
    set["metadata"]["annotations"]["mqctl/values"] = "DIGEST".into();
    world.chart(SET, &set);
    world
}

fn double_memory(manifest: &str) -> String {
    manifest.replace("memory: 1Gi", "memory: 2Gi")
}

fn wanting_more_memory(survivors: &[&str]) -> World {
    wanting(with_survivors(survivors), MORE_MEMORY, double_memory)
}

/// The survivors' new pods, such as `2 new, 2 old`.
fn restarts(world: &World) -> String {
    let given_up = world.journal()["givenUp"].to_string();
    let restarts = read_file(world, "restarts");
    let own = restarts.lines().filter(|line| !given_up.contains(line.split(' ').next().unwrap()));
    own.collect::<Vec<_>>().join(", ").replace("prodmq-", "")
}

#[track_caller]
fn assert_hold_untouched(world: &World, run: &Transcript) {
    let hold = read_object(world, "configmap.prodmq-hold");
    for pod in hold["data"]["pods"].as_str().unwrap().lines() {
        assert!(!run.asked_pods().contains(&pod), "{run}");
        assert!(run.changes().iter().all(|call| !call.has(&format!("pod/{pod}"))), "{run}");
    }
    assert_eq!(world.journal()["recovery"]["isServing"], true);
}

#[test]
fn a_change_reaches_whichever_brokers_survived() {
    let cases = [(&PODS[..1], "0 new"), (&PODS[1..2], "1 new"), (&PODS[1..], "2 new, 1 new")];
    for (survivors, expected) in cases {
        let world = wanting_more_memory(survivors);
        let run = world.run(&UPGRADE).assert_exit(0);

        assert_eq!(restarts(&world), expected, "{run}");
        assert_hold_untouched(&world, &run);
        assert!(run.stdout.contains("prodmq is ready, but still without prodmq-"), "{run}");

        // Without a partition, Kubernetes would recreate a survivor from the old template.
        let strategy = read_object(&world, SET)["spec"]["updateStrategy"].take();
        assert_eq!(strategy["rollingUpdate"], json!({"partition": 0}));

        // `replace` may start from this copy.
        assert!(world.journal()["recovery"]["statefulSet"].to_string().contains("2Gi"));
        let again = world.run(&UPGRADE).assert_exit(0);
        assert!(again.stdout.contains("nothing to change"), "{again}");
    }
}

#[test]
fn replacing_the_old_brokers_keeps_the_change() {
    let world = wanting_more_memory(&PODS[..1]);
    world.run(&UPGRADE).assert_exit(0);
    world.write("cluster/probe.prodmq-0", &mnesia_probe("prodmq-0", &PODS[..1], &[], RUNNING_VM));

    let replace = ["recover", "prodmq", "--strategy", "replace", "--confirm", "prodmq"];
    let run = world.run_killed("kill/after", "*--field-manager helm*", &replace);
    let set = run.plan_changes().last().unwrap().input();
    assert!(set["spec"]["template"].to_string().contains("2Gi"), "{set}");
    assert_eq!(set["spec"]["updateStrategy"], json!({"type": "RollingUpdate"}));
}

#[test]
fn an_alarm_does_not_block_more_memory() {
    let world = wanting_more_memory(&PODS[1..2]);
    edit_object(&world, "answer.prodmq-1", |status| {
        status["alarms"] = json!(["{resource_limit,memory,'rabbit@prodmq-1'}"]);
    });

    world.run(&UPGRADE).assert_exit(0);
    assert_eq!(restarts(&world), "1 new");
}

#[test]
fn a_restart_leaves_the_held_pods_alone() {
    let world = with_survivors(&PODS[1..2]);
    let run = world.run(&RESTART).assert_exit(0);

    assert_eq!(restarts(&world), "1 old");
    assert_hold_untouched(&world, &run);
    assert_snapshot!(run.output());
}

#[test]
fn the_password_can_be_rotated() {
    let world = with_survivors(&PODS[2..]);
    let run = world.run(&["credentials", "rotate", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
    assert_hold_untouched(&world, &run);
}

#[test]
fn an_open_fence_fails_the_final_check() {
    let world = with_survivors(&PODS[..1]);
    report(&world, &PODS[..1], &json!({"fenced": []}));

    let run = world.run(&[&RESTART[..], &["--timeout", "1s"]].concat()).assert_exit(1);
    assert!(run.stderr.contains("fence against the old brokers is open on prodmq-0"), "{run}");
}

#[test]
fn the_volumes_can_grow() {
    let grow = |manifest: &str| manifest.replace("\"8Gi\"", "\"16Gi\"");
    let new = || wanting(with_survivors(&PODS[1..2]), "storage: {size: 16Gi}\n", grow);

    let world = new();
    edit_object(&world, "persistentvolumeclaim.data-prodmq-2", |claim| {
        claim["status"]["phase"] = "Lost".into();
    });
    let run = world.run(&UPGRADE).assert_exit(0);
    assert!(run.stderr.contains("Requested 16Gi for data-prodmq-0, data-prodmq-1\n"), "{run}");
    assert_hold_untouched(&world, &run);

    // The hold lasts while there's no StatefulSet.
    let world = new();
    world.run_killed("kill/after", "kubectl * delete *statefulset/*", &UPGRADE);
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn refuses_a_revision_that_drops_the_gate_or_the_fence() {
    let logs = "- {name: RABBITMQ_LOGS, value: \"-\"}";
    let other_volume = format!("{logs}\n            - {{name: MQCTL_VOLUME, value: /tmp}}");
    let hold = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: prodmq-hold}\n---\n";
    let cases = [
        ("- name: start-gate\n", "- name: setup\n", "no start gate"),
        ("{name: prodmq-hold,", "{name: other-hold,", "no longer read the list"),
        ("{name: MQCTL_SECRET,", "{name: MQCTL_POD_NAME,", "no longer read the list"),
        ("hold=/mqctl/hold/pods", "hold=/dev/null", "no longer read the list"),
        ("[sh, /mqctl/scripts/start-broker.sh, rabbitmq-server]", "[rabbitmq-server]", "fence"),
        ("$base/mqctl-fence", "$base/other", "fence"),
        (logs, &other_volume, "fence"),
        ("---\n", hold, "overwrite or delete the list"),
    ];

    for (old, new, reason) in cases {
        let edit = |manifest: &str| {
            let times = if old == "---\n" { 1 } else { usize::MAX };
            double_memory(manifest).replacen(old, new, times)
        };
        let world = wanting(with_survivors(&PODS[..1]), MORE_MEMORY, edit);

        let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains("were given up") && run.stderr.contains(reason), "{run}");
    }
}

#[test]
fn an_added_gate_allows_a_restart_but_no_deploy() {
    let world = with_survivors(&PODS[..1]);
    edit_object(&world, SET, |set| {
        let volume = json!({"name": "mqctl-hold", "configMap": {"name": "prodmq-hold"}});
        set["spec"]["template"]["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        set["status"]["updateRevision"] = "new".into();
    });

    let refusal = world.run(&UPGRADE).assert_exit(78);
    assert!(refusal.stderr.contains("no start gate"), "{refusal}");
    assert!(refusal.stderr.contains("mqctl restart prodmq"), "{refusal}");

    world.run(&RESTART).assert_exit(0);
    assert_eq!(restarts(&world), "0 new");
}

#[test]
fn refuses_a_hook_because_it_could_remove_the_hold() {
    let world = wanting_more_memory(&PODS[..1]);
    let hook = "apiVersion: batch/v1\nkind: Job\nmetadata:\n  name: tidy\n  \
                annotations: {helm.sh/hook: post-upgrade}\n";
    edit_object(&world, "next", |next| {
        next["hooks"] = json!([{"name": "tidy", "events": ["post-upgrade"], "manifest": hook}]);
    });

    let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(78);
    assert!(run.stderr.contains("the hook Job/tidy could remove the hold"), "{run}");
}

#[test]
fn refuses_a_restart_that_would_open_the_fence() {
    let world = with_survivors(&PODS[..1]);
    edit_object(&world, "configmap.prodmq-config", |scripts| {
        scripts["data"]["start-broker.sh"] = "exec \"$@\"".into();
    });

    let run = world.run(&RESTART).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("wouldn't load its fence"), "{run}");
}

#[test]
fn says_why_the_absent_brokers_could_not_follow() {
    let cases: [(&str, &[&str]); 8] = [
        ("replicas: 5\n", &["upgrade"]),
        ("image: {tag: 4.4.0-management}\n", &["upgrade"]),
        ("storage: {size: 4Gi}\n", &["upgrade"]),
        ("", &["upgrade", "--enable-feature-flags"]),
        ("", &["credentials", "rotate", "--cookie"]),
        ("", &["stop"]),
        ("", &["delete"]),
        ("", &["migrate"]),
    ];

    let mut errors = String::new();
    for (lines, command) in cases {
        let world = with_survivors(&PODS[..1]);
        world.profile("prodmq", &format!("{PROFILE}{lines}"));

        let run =
            world.run(&[command, &["prodmq", "--confirm", "prodmq"]].concat()).assert_exit(78);
        run.assert_unchanged();
        errors += &format!("{lines}{}\n", run.output());
    }
    assert_snapshot!(errors);
}

fn change_that_blocks_the_survivor() -> World {
    let world = wanting_more_memory(&PODS[1..2]);
    let disk = json!({"bytes": 7_u64 << 30, "limit": 100_u64 << 30, "hasAlarm": true});
    world.write("with-change.prodmq-1", &json!({"disk": disk}).to_string());
    world
}

#[test]
fn a_bad_change_is_rolled_back() {
    let world = change_that_blocks_the_survivor();
    let run = world.run(&UPGRADE).assert_exit(78);

    assert_eq!(restarts(&world), "1 new, 1 old", "{run}");
    assert!(run.stderr.contains("the survivors are ready again"), "{run}");
    assert_hold_untouched(&world, &run);
}

#[test]
fn never_rolls_back_to_a_revision_without_the_fence() {
    let world = change_that_blocks_the_survivor();
    let older = rendered_manifest("builtin").replace("$base/mqctl-fence", "$base/other");
    world.object("status", &json!({"version": 1, "manifest": older}));

    for command in [&UPGRADE, &["abandon", "prodmq", "--yes"]] {
        let run = world.run(command).assert_exit(78);
        assert!(run.stderr.contains("wouldn't load its fence"), "{run}");
        assert!(!run.changing_verbs().contains(&"rollback"), "{run}");
    }
}

#[test]
fn an_interrupted_change_can_be_finished_or_abandoned() {
    let new = || wanting_more_memory(&PODS[1..2]);
    World::after_each_kill(new, &UPGRADE, |world| {
        world.run(&UPGRADE).assert_exit(0);
        assert_eq!(restarts(world), "1 new");
    });

    let world = new();
    world.run_killed("kill/after", "kubectl * delete *pod/prodmq-1*", &UPGRADE);
    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(restarts(&world), "1 new, 1 old");
    assert_hold_untouched(&world, &run);

    let world = with_survivors(&PODS[1..]);
    world.run_killed("kill/after", "kubectl * delete *pod/prodmq-2*", &RESTART);
    world.run(&RESTART).assert_exit(0);
    assert_eq!(restarts(&world), "2 old, 1 old");
}

#[test]
fn a_change_goes_ahead_after_the_held_pods_were_scaled_away() {
    let world = wanting_more_memory(&PODS[..1]);
    edit_object(&world, SET, |set| set["spec"]["replicas"] = 1.into());
    PODS[1..].iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));

    world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
}

#[test]
fn survivors_that_were_scaled_to_zero_only_need_a_start() {
    let world = with_survivors(&PODS[..1]);
    edit_object(&world, SET, |set| set["spec"]["replicas"] = 0.into());
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));

    let doctor = world.run(&["doctor", "prodmq"]);
    assert!(doctor.stdout.contains("fix:   mqctl start prodmq"), "{doctor}");
    let refused = world.run(&["delete", "prodmq", "--yes"]).assert_exit(78);
    assert_eq!(refused.hint(), "mqctl start prodmq");

    let plan = world.run(&["start", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(!plan.stdout.contains("DESTRUCTIVE"), "{plan}");
}

#[test]
fn after_an_uninstall_a_change_that_drops_the_gate_has_to_go() {
    let edit = |manifest: &str| manifest.replace("- name: start-gate\n", "- name: setup\n");
    let world = wanting(with_survivors(&PODS[..1]), MORE_MEMORY, edit);
    let pods = PODS.map(|pod| format!("pod.{pod}"));
    let services = ["service.prodmq", "service.prodmq-headless"];
    let others = ["release", SET, "serviceaccount.prodmq", "configmap.prodmq-config"];
    for file in pods.iter().map(String::as_str).chain(services).chain(others) {
        world.remove(&format!("cluster/{file}"));
    }
    edit_object(&world, "configmap.prodmq-hold", |hold| {
        hold["metadata"]["labels"] =
            json!({"app.kubernetes.io/managed-by": "mqctl", "mqctl/release": "prodmq"});
    });
    world.write("cluster/template", &edit(&rendered_manifest("builtin")));

    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.hint().starts_with("take that change out of the profile"), "{run}");
    assert!(!run.stderr.contains("mqctl recover"), "{run}");
}

#[test]
fn start_counts_only_the_survivors() {
    let world = with_survivors(&PODS[..1]);
    edit_object(&world, SET, |set| set["spec"]["replicas"] = 0.into());
    PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));

    let run = world.run(&["start", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("Start 1 broker") && !run.stdout.contains("Start 3"), "{run}");
}
