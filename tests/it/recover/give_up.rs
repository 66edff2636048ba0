//! Continuing without brokers that can't start, and what comes afterward.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::{FORCE_BOOT, RECOVER_AUTO};
use crate::fixtures::outages::{
    RUNNING_VM, WAITING_VM, all_brokers_waiting, erase_volume, mnesia_probe, strand_pod,
    two_brokers_given_up, two_nodes_lost,
};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::objects::{self, PODS};
use crate::harness::world::World;
use crate::recover::resume::nothing_is_left;

const CONFIRMED: [&str; 6] = ["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"];
const REPLACE: [&str; 7] =
    ["recover", "prodmq", "--strategy", "replace", "--powered-off", "--confirm", "prodmq"];

fn has_all_claims(world: &World) -> bool {
    PODS.iter().all(|pod| world.path(&format!("cluster/persistentvolumeclaim.data-{pod}")).exists())
}

#[test]
fn auto_leaves_the_decision_to_the_user() {
    let run = two_nodes_lost().run(&CONFIRMED).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl recover prodmq --strategy auto --confirm prodmq   [exit 78]
    problem: only 1 of 3 brokers is running

      prodmq-0   ready
      prodmq-1   its volume is on a node that is gone or unreachable
      prodmq-2   its volume is on a node that is gone or unreachable

    error: mqctl cannot recover without a risk of loss: prodmq-1, prodmq-2 cannot start; nothing was changed
      the volumes of prodmq-1, prodmq-2 are on nodes that are gone or unreachable
    hint: bring the nodes back, then:
          mqctl doctor prodmq --wait
    hint: mqctl force-boot prodmq --broker prodmq-0
          # continue without prodmq-1 and prodmq-2: classic queues on prodmq-1, prodmq-2 come back empty; anything stored only there is lost
    ");
}

#[test]
fn serves_from_the_survivor_and_keeps_all_claims() {
    let world = two_nodes_lost();
    assert_snapshot!(world.run(&FORCE_BOOT).output(), @r"
    $ mqctl force-boot prodmq --broker 0 --confirm prodmq   [exit 3]
    prodmq is serving clients, but not with all brokers:
      prodmq-1, prodmq-2: given up and held back
    To restore full redundancy later: mqctl recover prodmq
      prodmq-0   ready
      prodmq-1   its volume is on a node that is gone or unreachable
      prodmq-2   its volume is on a node that is gone or unreachable

    test / rabbitmq / prodmq     Recovery: continue without prodmq-1, prodmq-2

      ·  Save the definitions          to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Hold back prodmq-1, prodmq-2  until replaced; no volume is touched
      !  Force-boot prodmq-0           DESTRUCTIVE: may lose the newest queues and users
      !  Forget prodmq-1, prodmq-2     DESTRUCTIVE: moves all queues to the survivors

    warning: power off the unreachable nodes if you can: brokers that are only cut off keep their clients and go on confirming messages, which the survivors never get

    First fences off prodmq-1, prodmq-2, so that the old data can't come back
    No known queue depends on prodmq-1, prodmq-2

       0.0s Saved the definitions to ~/home/.local/state/mqctl/prodmq/DATE.json
       0.0s Held back prodmq-1, prodmq-2
       0.0s Fenced off prodmq-1, prodmq-2, and force-booted prodmq-0
       0.0s Forgot prodmq-1, prodmq-2
       0.0s Clients can connect to prodmq-0
       0.0s `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    ");
    assert!(has_all_claims(&world));

    world.run(&FORCE_BOOT).assert_exit(3).assert_unchanged();
}

#[test]
fn no_command_releases_the_old_members() {
    let world = two_brokers_given_up();
    for command in ["stop", "delete", "abandon"] {
        let run = world.run(&[command, "prodmq", "--confirm", "prodmq"]).assert_exit(78);
        run.assert_unchanged();
        assert_eq!(run.hint(), "mqctl recover prodmq", "{command}");
    }
    world.run(&["recover", "prodmq", "--strategy", "together", "--yes"]).assert_exit(78);
}

#[test]
fn renews_a_hold_that_was_lifted() {
    let world = two_brokers_given_up();
    world.remove("cluster/configmap.prodmq-hold");

    world.run(&CONFIRMED).assert_exit(3);
    assert!(world.path("cluster/configmap.prodmq-hold").exists() && has_all_claims(&world));
}

#[test]
fn the_hold_outlives_the_journal() {
    let world = two_brokers_given_up();
    world.remove("cluster/configmap.prodmq-mqctl-journal");
    assert_eq!(world.journal(), Value::Null);

    world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    world.run(&CONFIRMED).assert_exit(3);
    assert_eq!(world.journal()["givenUp"], json!(PODS[1..]));
}

#[test]
fn a_forged_journal_costs_no_running_broker() {
    let world = World::installed();
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &mnesia_probe(pod, &PODS, &[], RUNNING_VM));
        world
            .write(&format!("cluster/log.{pod}"), &with_pod_prefix(pod, "Server startup complete"));
    }
    world.record_recovery("give-up");
    world.record("givenUp", &json!(PODS[1..]));

    world.run(&RECOVER_AUTO).assert_exit(0);
    assert!(has_all_claims(&world) && world.journal()["givenUp"].is_null());
}

#[test]
fn goes_back_to_the_old_brokers_if_the_survivor_is_lost() {
    let world = two_brokers_given_up();
    strand_pod(&world, "prodmq-0");
    let held = json!({"initContainerStatuses": [{"name": "start-gate", "state": {"running": {}}}]});
    for pod in &PODS[1..] {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &held));
    }

    let refusal = world.run(&CONFIRMED).assert_exit(78);
    let command: Vec<&str> = refusal.hint_with("force-boot").split(' ').skip(1).collect();
    let plan = world.run(&[&command[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(plan.stdout.contains("continue without prodmq-0"), "{plan}");
}

#[test]
fn replacing_the_volumes_takes_its_own_confirmation() {
    let world = two_brokers_given_up();
    let replace = &REPLACE[..5];
    assert_eq!(
        world.run(&CONFIRMED).assert_exit(78).hint(),
        "mqctl recover prodmq --strategy replace"
    );
    assert_snapshot!(world.run(&[replace, &["--yes"]].concat()).output(), @r"
    $ mqctl recover prodmq --strategy replace --powered-off --yes   [exit 64]
    test / rabbitmq / prodmq     Recovery: replace prodmq-1, prodmq-2

      ·  Save the definitions        to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      !  Replace prodmq-1, prodmq-2  DESTRUCTIVE: loses whatever only they had
      !  Delete PVC data-prodmq-1    DESTRUCTIVE
      !  Delete PVC data-prodmq-2    DESTRUCTIVE
      ~  Open the fence              so that the new brokers can join
      ~  Start prodmq-1, prodmq-2    with empty volumes
      ~  Restore queue members       for quorum queues, streams and the stream coordinator

    mqctl couldn't check whether prodmq-1 kept running after the recovery; its PVC is deleted
    mqctl couldn't check whether prodmq-2 kept running after the recovery; its PVC is deleted

    error: this deletes data and needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --confirm prodmq
    see: mqctl explain CONSENT
    ");

    world.run(&REPLACE).assert_exit(0);
    nothing_is_left(&world);
    assert_eq!(world.journal()["givenUp"], Value::Null);
}

#[test]
fn finishes_after_each_kill_without_deleting_a_claim() {
    World::after_each_kill_before_exit(3, two_nodes_lost, &FORCE_BOOT, |world| {
        world.run(&FORCE_BOOT).assert_exit(3);
        assert_eq!(world.journal()["recovery"]["isServing"], true);
        assert!(has_all_claims(world));
    });
}

#[test]
fn adds_a_gate_to_a_chart_without_one() {
    let world = two_nodes_lost();
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", false));
    PODS[1..].iter().for_each(|pod| world.remove(&format!("chart/pod.{pod}")));

    let run = world.run(&FORCE_BOOT).assert_exit(3);
    let calls = run.plan_changes();
    let set = calls.iter().find(|call| call.fits("*--field-manager helm*")).unwrap().input();
    assert_eq!(set["spec"]["template"]["spec"]["initContainers"][0]["name"], "start-gate");
    assert_eq!(set["spec"]["updateStrategy"]["type"], "OnDelete");
    assert!(set["spec"]["template"]["spec"]["containers"].to_string().contains("mqctl-fence"));
}

#[test]
fn waiting_is_the_default_answer_and_shows_the_fix() {
    let world = two_nodes_lost();
    let mut session = at_terminal(&world, &["recover", "prodmq"]);
    session.exp_string("I don't know, but continue").unwrap();
    session.send_line("").unwrap();

    let (words, code) = read_until_exit(session);
    assert!(code == 0 && words.contains("bring the nodes back"), "{words}");
    assert_eq!(world.journal()["recovery"], Value::Null);
}

#[test]
fn a_lossless_start_finishes_without_the_absent_broker() {
    let world = all_brokers_waiting();
    strand_pod(&world, "prodmq-0");
    world.remove("chart/pod.prodmq-0");

    let run = world.run(&[&RECOVER_AUTO[..], &["-o", "json"]].concat()).assert_exit(3);
    assert!(run.json()["absent"]["prodmq-0"].is_string(), "{run}");
    nothing_is_left(&world);

    // Reading the absent broker's log would hang.
    let reads = run.calls.iter().rev().filter(|call| call.verb() == "logs");
    assert!(reads.take(2).all(|call| !call.has("prodmq-0")), "{run}");
}

#[test]
fn suggests_a_rebuild_if_all_data_is_out_of_reach() {
    let world = two_nodes_lost();
    strand_pod(&world, "prodmq-0");
    assert_eq!(
        world.run(&RECOVER_AUTO).assert_exit(78).hint_with("rebuild"),
        "mqctl rebuild prodmq"
    );
}

#[test]
fn a_failed_safety_copy_takes_separate_consent() {
    let world = all_brokers_waiting();
    let failed = json!({"phase": "Failed", "message": "no room"});
    world.write("cluster/helper-status.0", &failed.to_string());

    let run = world.run(&FORCE_BOOT).assert_exit(1);
    assert!(run.hint_with("--no-helper-pods").starts_with("mqctl force-boot prodmq"));

    let mut session = at_terminal(&world, &FORCE_BOOT);
    session.exp_string("Force the boot without one?").unwrap();
    session.send_line("y").unwrap();
    let (words, code) = read_until_exit(session);
    assert!(code == 0 && words.contains("Skipped the safety copy"), "{words}");
}

#[test]
fn a_record_only_blocks_a_deploy_while_something_is_left_to_undo() {
    let records: [fn(&World); 2] = [
        |world| world.record("operation", &json!("backup")),
        |world| world.record_recovery("force-boot"),
    ];
    for record in records {
        let world = World::installed();
        record(&world);
        let report = |stopped: Value| {
            for pod in PODS {
                let mut status = objects::broker_status(pod);
                status["impaired"] = json!({
                    "brokers": status["members"], "running": status["members"], "silent": [],
                    "stoppedVhosts": stopped, "queues": [],
                });
                world.object(&format!("answer.{pod}"), &status);
            }
        };

        report(json!([{"vhost": "/", "broker": "rabbit@prodmq-1"}]));
        world.run(&["install", "prodmq", "--yes"]).assert_exit(78);

        report(json!([]));
        world.run(&["status", "prodmq"]).assert_exit(0);
        world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
        assert!(world.journal()["operation"].is_null() && world.journal()["recovery"].is_null());
    }
}

#[test]
fn a_passing_error_costs_no_volume() {
    let world = two_brokers_given_up();
    let mut claim = objects::claim("data-prodmq-1");
    claim["spec"]["volumeName"] = json!("old");
    world.object("persistentvolumeclaim.data-prodmq-1", &claim);
    world.fail_times("*patch persistentvolume old*", 9, "Error from server: etcdserver: no leader");

    let run = world.run(&REPLACE);
    assert!(run.stderr.contains("no leader") && has_all_claims(&world), "{run}");
}

#[test]
fn says_how_to_go_on_unless_the_old_members_are_known_to_be_forgotten() {
    let replace = ["recover", "prodmq", "--strategy", "replace", "--confirm", "prodmq"];

    let world = two_brokers_given_up();
    world.refuse("*queues:list*", "timeout");
    assert_eq!(world.run(&replace).assert_exit(78).hint_with("doctor"), "mqctl doctor prodmq");

    let world = two_brokers_given_up();
    let listed = json!({
        "brokers": ["rabbit@prodmq-0", "rabbit@prodmq-2"], "running": ["rabbit@prodmq-0"],
        "silent": [], "stoppedVhosts": [], "queues": [],
    });
    world.answer("*queues:list*", &listed);
    let run = world.run(&replace).assert_exit(78);
    assert!(run.hint().contains("forget_cluster_node rabbit@prodmq-2"), "{run}");
    assert!(has_all_claims(&world));
}

/// Two of four volumes are blank, and the chart has no gate. `prodmq-1` outlived `prodmq-0`.
#[test]
fn is_offered_if_the_survivors_cannot_start_ahead_of_blank_brokers() {
    let world = all_brokers_waiting();
    let mut set = stateful_set_with_policy("Parallel", false);
    set["spec"]["replicas"] = json!(4);
    world.object("statefulset.prodmq", &set);
    erase_volume(&world, "prodmq-2");

    let fourth = "'rabbit@prodmq-3.prodmq-headless.rabbitmq.svc.cluster.local'";
    let older = mnesia_probe("prodmq-0", &PODS[..2], &[], WAITING_VM);
    let newer = mnesia_probe("prodmq-1", &["prodmq-1"], &[("prodmq-0", 1_795_337_600)], WAITING_VM);
    for (pod, probe) in PODS.iter().zip([older, newer]) {
        let with_four_members = probe
            .replace("'],[", &format!("',{fourth}],["))
            .replace("']}.", &format!("',{fourth}]}}."));
        world.write(&format!("cluster/probe.{pod}"), &with_four_members);
    }

    let run = world.run(&["recover", "prodmq", "--strategy", "forget", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("ahead of the blank brokers"), "{run}");

    let command: Vec<&str> = run.hint_with("force-boot").split(' ').skip(1).collect();
    let plan = world.run(&[&command[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(plan.stdout.contains("continue without prodmq-2, prodmq-3"), "{plan}");
}
