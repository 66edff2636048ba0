//! `mqctl scale`, and `replicas` in the profile, change brokers and queue members together.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::brokers::{doctor_probe, with_doctor_probes};
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::queues::{
    LIST_QUEUES, broker_names, queue_listing, queue_with_members, with_messages,
};
use crate::fixtures::releases::without_drift;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const DOWN: [&str; 5] = ["scale", "prodmq", "2", "--confirm", "prodmq"];

fn profile(world: &World) -> String {
    std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap()
}

fn refused(world: &World, args: &[&str], code: i32) -> Transcript {
    let before = profile(world);
    let run = world.run(args).assert_exit(code);
    run.assert_unchanged();
    assert_eq!(profile(world), before);
    run
}

fn with_set(change: impl FnOnce(&mut Value)) -> World {
    let world = with_messages(World::installed());
    let mut set = objects::stateful_set(3, &world.digest());
    change(&mut set);
    world.object("statefulset.prodmq", &set);
    world
}

fn steps(run: &Transcript) -> Vec<String> {
    let describe = |step: &Value| {
        format!("{} {}", step["impact"].as_str().unwrap(), step["title"].as_str().unwrap())
    };
    run.json()["steps"].as_array().unwrap().iter().map(describe).collect()
}

#[test]
fn moves_members_before_a_broker_leaves() {
    let world = with_messages(World::installed());
    let run = refused(&world, &["scale", "prodmq", "2", "--dry-run", "-o", "json"], 0);
    assert_snapshot!(steps(&run).join("\n"), @"
    changes Update profiles/prodmq.yaml
    reads Save the definitions
    changes Move queue members
    destroys Remove prodmq-2 from the cluster
    changes Stop prodmq-2
    changes Upgrade the Helm release
    waits Wait for 2 brokers to start
    reads Test the login
    reads Verify the release
    ");
    assert!(run.stdout.contains("2 brokers tolerate no more failures than 1"), "{run}");
}

#[test]
fn adds_members_after_brokers_have_joined() {
    let world = with_messages(World::installed());
    let run = refused(&world, &["scale", "prodmq", "5", "--dry-run", "-o", "json"], 0);
    assert_snapshot!(steps(&run).join("\n"), @"
    changes Update profiles/prodmq.yaml
    changes Upgrade the Helm release
    waits Wait for 2 brokers to start
    reads Test the login
    changes Add queue members
    reads Verify the release
    ");
    let run = refused(&world, &["scale", "prodmq", "3"], 0);
    assert!(run.stdout.contains("nothing to change"), "{run}");
}

#[test]
fn needs_the_release_name_to_lose_classic_queues() {
    let run = refused(&with_messages(World::installed()), &["scale", "prodmq", "2", "--yes"], 64);
    assert!(run.stderr.contains("lost with `prodmq-2`: `mails` (12 messages)"), "{run}");
    assert!(run.stderr.contains("--confirm prodmq"), "{run}");
}

#[test]
fn keeps_the_pod_of_a_broker_that_cannot_leave() {
    let world = World::installed();
    world.refuse("*members:leave", "1 queues still need this broker");
    let world = with_messages(world);
    let run = world.run(&DOWN).assert_exit(1);
    assert!(
        run.stderr.contains("still need this broker") && !run.changing_verbs().contains(&"scale"),
        "{run}"
    );
    assert_eq!(profile(&world), PROFILE.replace("namespace", "replicas: 2\nnamespace"));
    let run = world.run(&["upgrade", "prodmq", "--confirm", "prodmq"]).assert_exit(1);
    assert!(
        run.stderr.contains("still need this broker") && !run.changing_verbs().contains(&"scale"),
        "{run}"
    );
}

#[test]
fn does_not_roll_back_to_the_old_number_of_brokers() {
    let world = with_messages(World::installed());
    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = refused(&world, &["scale", "prodmq", "2", "--dry-run"], 0);
    assert!(
        run.stdout.contains("Delete the Helm release record") && !run.stdout.contains("Roll back"),
        "{run}"
    );
}

#[test]
fn refuses_to_remove_brokers_from_an_unhealthy_cluster() {
    let with_answer = |code, text: &str| {
        let world = World::installed();
        world.respond(LIST_QUEUES, code, text, "");
        with_messages(world)
    };
    let stuck = [queue_with_members("orders", "quorum", &[0, 1, 2], &[2])];
    let unscheduled = with_messages(World::installed());
    unscheduled.object("pod.prodmq-2", &objects::pod(PODS[2], &objects::unscheduled()));
    let scaled_by_hand = with_set(|set| set["spec"]["replicas"] = 2.into());
    let deletes = with_set(|set| {
        set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    });
    let errors = [
        refused(&with_answer(124, ""), &DOWN, 69),
        refused(&with_answer(0, &queue_listing(&[0, 2], &[])), &DOWN, 78),
        refused(&with_answer(0, &queue_listing(&[0, 1, 2], &stuck)), &DOWN, 78),
        refused(&unscheduled, &DOWN, 78),
        refused(&scaled_by_hand, &DOWN, 78),
        refused(&deletes, &DOWN, 78),
    ];
    assert_snapshot!(errors.map(|run| run.stderr).concat(), @r#"
    error: cannot determine which queues depend on which broker: the broker did not respond in time; nothing was changed
    hint: mqctl doctor prodmq
    error: `prodmq-1` is not running in the cluster, so it cannot take over queues; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain NOT-WHOLE
    error: cannot move the members of 1 queue without a leader: `orders`; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain NOT-WHOLE
    error: `prodmq-2` is a member of the cluster and must be running to leave it; nothing was changed
    hint: mqctl doctor prodmq
    see: mqctl explain FEWER-NODES
    error: `prodmq-2` is a member of the cluster and must be running to leave it; nothing was changed
    hint: mqctl scale prodmq 3
          # starts it; then try again
    see: mqctl explain FEWER-NODES
    error: Kubernetes would delete the volumes of `prodmq` when its brokers stop (`whenScaled: Delete`); nothing was changed
    hint: kubectl --context test --namespace rabbitmq patch statefulset prodmq --patch '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}'
    see: mqctl explain RETENTION
    "#);
}

#[test]
fn refuses_a_new_version_and_impossible_numbers() {
    let world = with_messages(World::installed());
    for brokers in ["0", "10", "many"] {
        assert!(refused(&world, &["scale", "prodmq", brokers], 64).calls.is_empty());
    }
    world.profile("prodmq", &format!("{PROFILE}version: 4.2.5\n"));
    let run = refused(&world, &DOWN, 78);
    assert!(run.stderr.contains("together with the RabbitMQ version"), "{run}");
}

#[test]
fn replicas_in_the_profile_have_the_same_steps_as_scale() {
    for (replicas, member_step) in
        [("2", "changes Move queue members"), ("5", "changes Add queue members")]
    {
        let world = with_messages(World::installed());
        let by_scale =
            steps(&refused(&world, &["scale", "prodmq", replicas, "--dry-run", "-o", "json"], 0));
        assert_eq!(by_scale[0], "changes Update profiles/prodmq.yaml");
        assert!(by_scale.iter().any(|step| step == member_step), "{by_scale:?}");

        world.profile("prodmq", &format!("{PROFILE}replicas: {replicas}\n"));
        for command in [&["plan"][..], &["upgrade", "--dry-run"], &["install", "--dry-run"]] {
            let run = refused(&world, &[command, &["prodmq", "-o", "json"]].concat(), 0);
            assert_eq!(steps(&run), by_scale[1..], "{run}");
        }
    }
}

#[test]
fn upgrade_needs_the_release_name_to_lose_classic_queues() {
    let world = with_messages(World::installed());
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\n"));

    let run = refused(&world, &["upgrade", "prodmq", "--yes"], 64);
    assert!(run.stderr.contains("lost with `prodmq-2`: `mails` (12 messages)"), "{run}");
}

#[test]
fn upgrade_refuses_more_brokers_together_with_a_new_version() {
    let world = with_messages(World::installed());
    world.profile("prodmq", &format!("{PROFILE}replicas: 5\nversion: 4.4.0\n"));

    let run = refused(&world, &["upgrade", "prodmq", "--yes"], 78);
    assert!(run.stderr.contains("hint: replicas: 3   # in the profile"), "{run}");
}

#[test]
fn does_not_start_fewer_brokers_than_were_stopped() {
    let world = with_set(|set| set["spec"]["replicas"] = 0.into());
    let manifest = |replicas: u32| {
        format!("kind: StatefulSet\nmetadata: {{name: prodmq}}\nspec: {{replicas: {replicas}}}\n")
    };
    world.write("cluster/manifest", &manifest(3));
    world.object("next", &json!({"manifest": manifest(1)}));
    world.profile("prodmq", &format!("{PROFILE}replicas: 1\n"));

    let run = refused(&world, &["upgrade", "prodmq", "--yes"], 78);
    assert!(run.stderr.contains("hint: replicas: 3   # in the profile"), "{run}");

    world.profile("prodmq", &format!("{PROFILE}replicas: 3\n"));
    world.object("next", &json!({"manifest": manifest(3)}));
    refused(&world, &["upgrade", "prodmq", "--dry-run"], 0);
}

/// Helm was killed after it had raised the replicas from 1 to 3.
#[test]
fn never_rolls_back_to_a_revision_with_other_brokers() {
    let world = World::installed();
    world.object("release", &objects::release("pending-upgrade", "2"));
    world.write(
        "cluster/manifest",
        "kind: StatefulSet\nmetadata: {name: prodmq}\nspec: {replicas: 1}\n",
    );

    for command in ["upgrade", "abandon"] {
        let run = refused(&world, &[command, "prodmq", "--dry-run"], 0);
        assert!(
            run.stdout.contains("Delete the Helm release record")
                && !run.stdout.contains("Roll back"),
            "{run}"
        );
    }
}

/// Three brokers are running, but a quorum queue and a stream each have a single member, on the
/// first broker.
fn with_single_members(declared_size: u32) -> World {
    let mut queues = [
        queue_with_members("orders", "quorum", &[0], &[0]),
        queue_with_members("events", "stream", &[0], &[0]),
    ];
    for queue in &mut queues {
        queue["size"] = declared_size.into();
    }
    let reply = queue_listing(&[0, 1, 2], &queues);
    let cluster: Value = serde_json::from_str(reply.trim_start_matches("mqctl ")).unwrap();

    let world = without_drift();
    world.respond(LIST_QUEUES, 0, &reply, "");
    for pod in PODS {
        let mut status = objects::broker_status(pod);
        status["queueReport"] = json!({"total": 2, "impaired": cluster});
        world.object(&format!("answer.{pod}"), &status);

        world.write(
            &format!("cluster/log.{pod}"),
            &format!("[pod/{pod}/rabbitmq] Server startup complete\n"),
        );
        let with_queues = format!("\"login\":true,\"impaired\":{cluster}");
        world.write(
            &format!("cluster/probe.{pod}"),
            &doctor_probe(pod, true).replace("\"login\":true", &with_queues),
        );
    }
    world
}

#[test]
fn status_and_doctor_warn_of_messages_on_one_volume() {
    const WARNING: &str = "1 quorum queue and 1 stream have too few running members: losing the volume of \
         prodmq-0 would lose messages";
    let world = with_single_members(3);

    let status = world.run(&["status", "prodmq"]).assert_exit(0);
    assert!(status.stdout.contains(&format!("warning       {WARNING}")), "{status}");
    assert!(status.stdout.contains("fix: mqctl recover prodmq"), "{status}");

    let doctor = world
        .run(
            &[&DOCTOR[..], &["--only", "QQ-MEMBERS", "--fail-on", "warning", "-o", "json"]]
                .concat(),
        )
        .assert_exit(4);
    let finding = &doctor.json()["findings"][0];
    assert!(finding.to_string().contains(WARNING), "{doctor}");

    let warning = &world.run(&["status", "prodmq", "-o", "json"]).json()["warnings"][0];
    assert_eq!((&warning["code"], &warning["fix"]), (&finding["code"], &finding["fix"]));

    let fix: Vec<&str> = warning["fix"].as_str().unwrap().split(' ').skip(1).collect();
    let run = world.run(&[&fix[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(
        run.stdout.contains("Add members on prodmq-1")
            && run.stdout.contains("Add members on prodmq-2"),
        "{run}"
    );
}

/// This is also the state after an upgrade that was interrupted before its last step.
#[test]
fn upgrade_adds_missing_members() {
    let run =
        refused(&with_single_members(3), &["upgrade", "prodmq", "--dry-run", "-o", "json"], 0);
    assert_eq!(steps(&run), ["changes Add queue members", "reads Verify the release"]);
}

#[test]
fn only_scale_changes_a_queue_that_was_declared_with_one_member() {
    let world = with_single_members(1);
    assert_eq!(world.run(&["status", "prodmq", "-o", "json"]).json()["warnings"], json!([]));
    refused(&world, &["plan", "prodmq", "--detailed-exitcode"], 0);

    let run = refused(&world, &["scale", "prodmq", "3", "--dry-run", "-o", "json"], 0);
    assert_eq!(steps(&run), ["changes Add queue members", "reads Verify the release"]);
}

#[test]
fn doctor_leaves_new_brokers_to_upgrade() {
    let world = with_doctor_probes(World::installed());
    world.profile("prodmq", &format!("{PROFILE}replicas: 5\n"));

    let run = world.run(&[&DOCTOR[..], &["--only", "FEWER-NODES", "-o", "json"]].concat());
    assert_eq!(
        run.json()["verdict"],
        "healthy",
        "the profile alone makes no broker missing: {run}"
    );

    let run = refused(&world, &["upgrade", "prodmq", "--dry-run", "-o", "json"], 0);
    assert!(steps(&run).iter().any(|step| step == "changes Add queue members"), "{run}");
}

#[test]
fn install_on_kept_volumes_adds_missing_members() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);

    let run = refused(&world, &["install", "prodmq", "--dry-run", "-o", "json"], 0);
    assert_eq!(steps(&run).iter().nth_back(1).unwrap(), "changes Add queue members");
}

/// Three brokers, which the next revision reduces to two.
fn before_scaling_down() -> World {
    let world = with_messages(World::installed());
    let change = |file: &str, change: &dyn Fn(&mut Value)| {
        let text = std::fs::read_to_string(world.path(file)).unwrap();
        let mut object: Value = serde_json::from_str(&text).unwrap();
        change(&mut object);
        world.write(file, &object.to_string());
    };

    std::fs::remove_file(world.path("chart/pod.prodmq-2")).unwrap();
    change("chart/statefulset.prodmq", &|set| {
        set["spec"]["replicas"] = 2.into();
        set["status"]["readyReplicas"] = 2.into();
        set["status"]["updatedReplicas"] = 2.into();
    });
    for pod in &PODS[..2] {
        change(&format!("chart/answer.{pod}"), &|answer| {
            for list in ["members", "up"] {
                answer[list].as_array_mut().unwrap().truncate(2);
            }
        });
    }
    world
}

#[test]
fn next_run_completes_a_killed_scale() {
    World::after_each_kill(before_scaling_down, &DOWN, |world| {
        // A broker is stopped only after it has left, and then the others no longer list it.
        if !world.path("cluster/pod.prodmq-2").exists() {
            for rule in world.files_below("rules").keys() {
                std::fs::remove_file(world.path(rule)).unwrap();
            }
            let members = broker_names(&[0, 1]);
            let cluster = json!({
                "brokers": members, "running": members, "silent": [], "stoppedVhosts": [], "queues": [],
            });
            world.respond(LIST_QUEUES, 0, &format!("mqctl {cluster}"), "");
        }

        world.run(&DOWN).assert_exit(0);
        assert!(!world.path("cluster/pod.prodmq-2").exists());
        assert!(profile(world).contains("replicas: 2"));
    });
}
