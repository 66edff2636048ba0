//! `replicas` in the profile changes brokers and queue members together.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::backlog::{READ_BACKLOG, backlog, transient_queue};
use crate::fixtures::brokers::{doctor_probe, with_doctor_probes};
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::queues::{
    LIST_QUEUES, broker_names, obstruct, queue_listing, queue_with_members, recreation_calls,
    unfinished_recreation, with_messages,
};
use crate::fixtures::releases::{wanting_brokers, without_drift};
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const DOWN: [&str; 4] = ["upgrade", "prodmq", "--confirm", "prodmq"];
const PLAN: [&str; 4] = ["plan", "prodmq", "-o", "json"];
const ADVANCE: &str = "mqctl_recreation:advance";
const LEAVE: &str = "mqctl_members:leave";

fn refused(world: &World, args: &[&str], code: i32) -> Transcript {
    let run = world.run(args).assert_exit(code);
    run.assert_unchanged();
    run
}

fn with_set(change: impl FnOnce(&mut Value)) -> World {
    let world = wanting_brokers(2);
    let mut set = objects::stateful_set(3, &world.digest());
    change(&mut set);
    world.object("statefulset.prodmq", &set);
    world
}

/// Makes three brokers the most recently applied profile.
fn record_three_brokers(world: &World) {
    let mut secret = objects::secret(objects::COOKIE, objects::PASSWORD);
    let applied = objects::base64(&format!("{PROFILE}replicas: 3\n"));
    secret["metadata"]["annotations"]["mqctl/profile"] = applied.into();
    world.object("secret.prodmq-mqctl-credentials", &secret);
}

fn steps(run: &Transcript) -> Vec<String> {
    let describe = |step: &Value| {
        format!("{} {}", step["impact"].as_str().unwrap(), step["title"].as_str().unwrap())
    };
    run.json()["steps"].as_array().unwrap().iter().map(describe).collect()
}

#[test]
fn moves_members_before_a_broker_leaves() {
    let run = refused(&wanting_brokers(2), &PLAN, 0);
    assert_snapshot!(steps(&run).join("\n"), @"
    reads Save the definitions
    destroys Move 1 classic queue
    changes Move queue members
    changes Remove prodmq-2 from the cluster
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
    let run = refused(&wanting_brokers(5), &PLAN, 0);
    assert_snapshot!(steps(&run).join("\n"), @"
    changes Upgrade the Helm release
    waits Wait for 2 brokers to start
    reads Test the login
    changes Add queue members
    reads Verify the release
    ");
}

#[test]
fn needs_the_release_name_to_carry_classic_queues() {
    let run = refused(&wanting_brokers(2), &["upgrade", "prodmq", "--yes"], 64);
    assert!(run.stderr.contains("~ `mails`: to prodmq-0 (12 messages)"), "{run}");
    assert!(run.stderr.contains("--confirm prodmq") && !run.stderr.contains("lost with"), "{run}");
}

#[test]
fn lists_a_queue_that_cannot_be_carried_as_lost() {
    let world = wanting_brokers(2);
    let queues = ["mails", "orders"].map(|name| queue_with_members(name, "classic", &[2], &[2]));
    world.respond_first(LIST_QUEUES, &queue_listing(&[0, 1, 2], &queues));
    obstruct(&world, "mails", "autoDelete", None);

    let run = refused(&world, &["upgrade", "prodmq", "--yes"], 64);
    assert!(run.stderr.contains("~ `orders`: to prodmq-0"), "{run}");
    assert!(!run.stderr.contains("~ `mails`"), "{run}");
    assert!(run.stderr.contains("- `mails` (12 messages): auto-delete"), "{run}");
    assert!(run.stderr.contains("lost with `prodmq-2`: `mails` (12 messages)"), "{run}");
    assert!(run.stderr.contains("--confirm prodmq"), "{run}");
}

#[test]
fn keeps_the_pod_of_a_broker_that_cannot_leave() {
    let world = World::installed();
    world.refuse("*members:leave", "1 queues still need this broker");
    let world = with_messages(world);
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\n"));

    for _ in 0..2 {
        let run = world.run(&DOWN).assert_exit(1);
        assert!(run.stderr.contains("still need this broker"), "{run}");
        assert!(!run.changing_verbs().contains(&"scale"), "{run}");
    }
}

#[test]
fn does_not_roll_back_to_the_old_number_of_brokers() {
    let world = wanting_brokers(2);
    world.object("release", &objects::release("pending-upgrade", "2"));
    let run = refused(&world, &["upgrade", "prodmq", "--dry-run"], 0);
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
        world.profile("prodmq", &format!("{PROFILE}replicas: 2\n"));
        with_messages(world)
    };
    let stuck = [queue_with_members("orders", "quorum", &[0, 1, 2], &[2])];
    let unscheduled = wanting_brokers(2);
    unscheduled.object("pod.prodmq-2", &objects::pod(PODS[2], &objects::unscheduled()));
    let scaled_by_hand = with_set(|set| set["spec"]["replicas"] = 2.into());
    record_three_brokers(&scaled_by_hand);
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
    hint: replicas: 3   # in the profile, to start it; scale down afterward
    see: mqctl explain FEWER-NODES
    error: Kubernetes would delete the volumes of `prodmq` when its brokers stop (`whenScaled: Delete`); nothing was changed
    hint: kubectl --context test --namespace rabbitmq patch statefulset prodmq --patch '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}'
    see: mqctl explain RETENTION
    "#);
}

#[test]
fn refuses_fewer_brokers_together_with_a_new_version() {
    let world = with_messages(World::installed());
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\nversion: 4.2.5\n"));

    let run = refused(&world, &DOWN, 78);
    assert!(run.stderr.contains("together with the RabbitMQ version"), "{run}");
}

#[test]
fn install_and_upgrade_scale_as_planned() {
    for world in [wanting_brokers(2), wanting_brokers(5)] {
        let planned = steps(&refused(&world, &PLAN, 0));
        for command in ["upgrade", "install"] {
            let run = refused(&world, &[command, "prodmq", "--dry-run", "-o", "json"], 0);
            assert_eq!(steps(&run), planned, "{run}");
        }
    }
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
fn only_ctl_changes_a_queue_that_was_declared_with_one_member() {
    let world = with_single_members(1);
    assert_eq!(world.run(&["status", "prodmq", "-o", "json"]).json()["warnings"], json!([]));
    refused(&world, &["plan", "prodmq", "--detailed-exitcode"], 0);

    for tool in [["rabbitmq-queues", "add_member"], ["rabbitmq-streams", "add_replica"]] {
        world.respond(&format!("kubectl * exec *{}*", tool[1]), 0, "added", "");
        let ctl = ["ctl", "prodmq", "--confirm", "prodmq", "--"];
        let run = world.run(&[&ctl[..], &tool, &["orders", "rabbit@prodmq-1"]].concat());
        assert!(run.assert_exit(0).stdout.contains("added"));
    }
}

/// Either the new brokers have already joined, or the user took back a scale-down.
#[test]
fn upgrade_places_all_members_after_scaling_was_interrupted() {
    for (old, new) in [("1", "3"), ("3", "1")] {
        let world = with_single_members(1);
        let entry = json!({
            "time": "2026-01-01T00:00:00Z", "user": "ci", "command": "upgrade", "summary": "",
            "changes": [{"field": "replicas", "old": [old], "new": [new]}], "outcome": null,
        });
        world.record("operation", &json!("upgrade"));
        world.record("history", &json!([entry]));

        let run = refused(&world, &PLAN, 0);
        assert!(run.stdout.contains("one per broker for quorum queues and streams"), "{run}");
    }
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
    let world = wanting_brokers(2);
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
fn next_run_completes_a_killed_scale_down() {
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
    });
}

#[test]
fn abandon_ends_a_killed_scale_down_and_says_how_to_go_back() {
    let world = before_scaling_down();
    record_three_brokers(&world);
    world.run_killed("kill/before", "*members:leave*", &DOWN);

    let run = world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);
    let advice = "set `replicas: 3` in the profile, then run mqctl upgrade prodmq";
    assert!(run.output().contains(advice), "{run}");
    assert!(world.path("cluster/pod.prodmq-2").exists());
    assert!(world.run(&["status", "prodmq", "-o", "json"]).json()["unfinished"].is_null());
}

fn position(run: &Transcript, function: &str) -> Option<usize> {
    run.calls.iter().position(|call| call.function() == Some(function))
}

#[test]
fn carries_classic_queues_before_their_broker_leaves() {
    let run = before_scaling_down().run(&DOWN).assert_exit(0);
    assert!(run.stderr.contains("Moved 1 queue with 12 messages"), "{run}");

    let request = &recreation_calls(&run)[0]["queues"][0];
    assert_eq!(request["queue"]["name"], "mails");
    assert_eq!(request["change"]["broker"], broker_names(&[0])[0]);
    let [carry, leave] = [ADVANCE, LEAVE].map(|function| position(&run, function).unwrap());
    assert!(carry < leave, "{run}");
}

#[test]
fn a_curable_obstacle_refuses_the_scale_down() {
    let world = wanting_brokers(2);
    obstruct(&world, "mails", "expiring", None);

    let run = refused(&world, &DOWN, 78);
    let refusal = "`mails` has messages that can expire; stop its publishers";
    assert!(run.stderr.contains(refusal) && run.stderr.contains("nothing was changed"), "{run}");
}

#[test]
fn no_broker_leaves_if_carrying_fails() {
    let failing = before_scaling_down();
    failing.refuse("*recreation:advance", "`mails` is not known to be empty");

    let refusing = before_scaling_down();
    let obstacle = json!({"cause": "expiring", "queue": {"vhost": "/", "name": "mails"}});
    refusing.answer("*recreation:advance", &json!({"outcome": "refused", "obstacles": [obstacle]}));

    for (world, reason) in [(failing, "is not known to be empty"), (refusing, "can expire")] {
        let run = world.run(&[&DOWN[..], &["--timeout", "1s"]].concat());
        assert!(run.code != Some(0) && run.stderr.contains(reason), "{run}");
        assert_eq!(position(&run, LEAVE), None, "{run}");
        assert!(world.path("cluster/pod.prodmq-2").exists());
    }
}

#[test]
fn carried_transient_messages_are_not_reported_as_lost() {
    for (queue, is_lost) in [("mails", false), ("declared-since", true)] {
        let world = wanting_brokers(2);
        let transient = json!({"transient": [transient_queue(queue, "prodmq-2")]});
        world.answer(READ_BACKLOG, &backlog(&transient));

        let run = refused(&world, &["plan", "prodmq"], 0);
        assert_eq!(run.stdout.contains("100 transient messages"), is_lost, "{run}");
    }
}

#[test]
fn upgrade_finishes_carrying_before_a_broker_leaves() {
    let world = before_scaling_down();
    world.object("recreation", &unfinished_recreation("scaleDown", "mails"));

    let run = world.run(&DOWN).assert_exit(0);
    let calls = recreation_calls(&run);
    assert_eq!(calls.len(), 1, "{run}");
    assert_eq!(calls[0]["goal"], "new");
    assert!(position(&run, ADVANCE) < position(&run, "mqctl_definitions:export"), "{run}");
    assert!(position(&run, ADVANCE) < position(&run, LEAVE), "{run}");
}

/// A watchdog may let the clients back in before the step begins.
#[test]
fn finishing_a_move_says_that_it_may_disconnect_clients() {
    let world = before_scaling_down();
    world.object("recreation", &unfinished_recreation("scaleDown", "mails"));

    let run = refused(&world, &["upgrade", "prodmq", "--dry-run"], 0);
    assert!(run.stdout.contains("lose their temporary queues"), "{run}");
}

#[test]
fn a_scale_down_waits_for_an_interrupted_sync() {
    let world = wanting_brokers(2);
    world.object("recreation", &unfinished_recreation("sync", "orders"));

    let run = world.run(&DOWN);
    run.assert_unchanged();
    assert!(run.code != Some(0) && run.stderr.contains("mqctl definitions sync prodmq"), "{run}");
}
