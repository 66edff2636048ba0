//! mqctl doesn't stop a broker that no node would take again.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::pacing::good_change;
use crate::fixtures::backups::{answer_with_data, ready_for_backup};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::{edit_object, read_file, read_object};
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::nodes::{HOSTNAME, ZONE, cordon, node, put_on_local_volumes, volume};
use crate::fixtures::queues::{with_messages, with_replaceable_broker};
use crate::fixtures::releases::{DEPLOYED_MANIFEST, installed_with, wanting_more_memory};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const PLAN: [&str; 2] = ["plan", "prodmq"];
const FIRST_RESTART: &str = r#"kubectl * patch statefulset *"partition":2*"#;
const READ_N1: &str = "kubectl * json node/n1";
const WONT_STOP: &str = "mqctl won't stop a broker that couldn't come back";

fn on_local_volumes(world: World) -> World {
    put_on_local_volumes(&world);
    world
}

fn with_cordoned_n1(world: World) -> World {
    let world = on_local_volumes(world);
    cordon(&world, "n1");
    world
}

fn with_taint_on_n1(key: &str, effect: &str) -> World {
    let world = on_local_volumes(wanting_more_memory());
    world.object("node.n1", &node("n1", "z1", &tainted(key, effect)));
    world
}

fn tainted(key: &str, effect: &str) -> Value {
    json!({"taints": [{"key": key, "value": "db", "effect": effect}]})
}

fn cordon_n1_after(world: &World, trigger: &str) {
    let cordoned = node("n1", "z1", &json!({"unschedulable": true}));
    world.respond_after(trigger, READ_N1, 0, &cordoned.to_string(), "");
}

#[track_caller]
fn paste(world: &World, command: &str) {
    world.transcribe(&[command], &mut world.shell(command, &[])).assert_exit(0);
}

#[track_caller]
fn assert_refused(world: &World, args: &[&str], words: &str) -> Transcript {
    let run = world.run(args).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains(words), "{run}");
    run
}

#[test]
fn cordoned_nodes_refuse_a_rollout_until_they_are_uncordoned() {
    let world = with_cordoned_n1(wanting_more_memory());
    cordon(&world, "n2");

    assert_refused(&world, &PLAN, WONT_STOP);
    let run = assert_refused(&world, &["upgrade", "prodmq", "--confirm", "prodmq"], WONT_STOP);
    assert_snapshot!(run.stderr, @"
    error: mqctl won't stop a broker that couldn't come back; nothing was changed
      `prodmq-1` is on node `n1`, which is cordoned, and no other node can take it with its volume
      `prodmq-2` is on node `n2`, which is cordoned, and no other node can take it with its volume
    hint: kubectl --context test --namespace rabbitmq uncordon n1 && kubectl --context test --namespace rabbitmq uncordon n2
    hint: then run the same command again
    see: mqctl explain UNSCHEDULABLE
    ");

    paste(&world, run.hint());
    world.run(&UPGRADE).assert_exit(0);
}

#[test]
fn so_does_any_command_that_expects_the_pods_back() {
    let world = with_cordoned_n1(with_messages(World::installed()));
    assert_refused(&world, &["restart", "prodmq", "--yes"], WONT_STOP);
    let rotate = ["credentials", "rotate", "prodmq", "--cookie", "--confirm", "prodmq"];
    assert_refused(&world, &rotate, WONT_STOP);
}

#[test]
fn a_backup_only_needs_the_node_if_it_deletes_the_pods() {
    let with_broker = |probe: Value| {
        let world = with_cordoned_n1(ready_for_backup(1 << 20));
        let mount = json!({"name": "data", "mountPath": "/var/lib/rabbitmq"});
        let broker = json!({"name": "rabbitmq", "volumeMounts": [mount], "livenessProbe": probe});
        edit_object(&world, "statefulset.prodmq", |set| {
            set["spec"]["template"]["spec"]["containers"] = json!([broker]);
            set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
        });
        world
    };
    let backup = ["backup", "create", "prodmq", "--dry-run"];

    with_broker(Value::Null).run(&backup).assert_exit(0);
    assert_refused(&with_broker(json!({"tcpSocket": {"port": 5672}})), &backup, WONT_STOP);
}

#[test]
fn a_shutdown_or_a_move_to_a_new_volume_goes_ahead() {
    for command in [
        &["stop", "prodmq"][..],
        &["delete", "prodmq"],
        &["rebuild", "prodmq", "--dry-run"],
        &["recover", "prodmq", "--strategy", "replace", "--broker", "1", "--dry-run"],
    ] {
        let world = with_cordoned_n1(with_replaceable_broker());
        let run = world.run(&[command, &["--confirm", "prodmq"]].concat()).assert_exit(0);
        assert!(!run.output().contains("cordoned"), "{run}");
    }
}

#[test]
fn a_node_that_is_cordoned_meanwhile_pauses_the_rollout() {
    let world = on_local_volumes(good_change());
    cordon_n1_after(&world, FIRST_RESTART);

    let run = world.run(&UPGRADE).assert_exit(78);
    assert_eq!(read_file(&world, "restarts"), "prodmq-2 new\n");
    assert!(run.stderr.contains("The rollout is paused"), "{run}");
    assert!(run.hint().ends_with("uncordon n1"), "{run}");

    // The way back is never blocked.
    world.copy().run(&["abandon", "prodmq", "--yes"]).assert_exit(0);

    world.forget_responses(READ_N1);
    world.run(&UPGRADE).assert_exit(0);
    assert_eq!(read_file(&world, "restarts"), "prodmq-2 new\nprodmq-1 new\nprodmq-0 new\n");
}

#[test]
fn a_node_that_is_cordoned_after_the_plan_stops_a_full_shutdown() {
    let world = on_local_volumes(with_messages(World::installed()));
    cordon_n1_after(&world, r#"kubectl * create *"kind":"Lease"*"#);

    let rotate = ["credentials", "rotate", "prodmq", "--cookie", "--confirm", "prodmq"];
    let run = world.run(&rotate).assert_exit(78);
    assert!(run.plan_changes().is_empty() && run.stderr.contains(WONT_STOP), "{run}");
}

#[test]
fn a_broker_that_is_down_is_repaired_before_the_pause() {
    let world = with_cordoned_n1(good_change());
    cordon(&world, "n2");
    edit_object(&world, "pod.prodmq-2", |pod| pod["status"] = objects::without_image());
    edit_object(&world, "statefulset.prodmq", |set| set["status"]["readyReplicas"] = 2.into());

    let run = world.run(&UPGRADE).assert_exit(78);
    assert!(run.stderr.contains("warning: mqctl will pause before it stops a broker"), "{run}");
    assert!(!run.stderr.contains("`n2`"), "{run}");
    assert_eq!(read_file(&world, "restarts"), "prodmq-2 new\n");
}

#[test]
fn a_taint_counts_unless_the_old_or_the_new_pod_tolerates_it() {
    let world = with_taint_on_n1("dedicated", "NoSchedule");
    let run = assert_refused(&world, &PLAN, "which has the taint `dedicated:NoSchedule`");

    let untainted = world.copy();
    paste(&untainted, run.hint());
    untainted.run(&PLAN).assert_exit(0);

    let tolerant = world.copy();
    edit_object(&tolerant, "pod.prodmq-1", |pod| {
        pod["spec"]["tolerations"] = json!([{"key": "dedicated", "operator": "Exists"}]);
    });
    tolerant.run(&PLAN).assert_exit(0);

    let toleration = "      tolerations: [{key: dedicated, value: db}]\n      containers:";
    let next = DEPLOYED_MANIFEST.replace("      containers:", toleration);
    world.object("next", &json!({"manifest": next}));
    world.run(&UPGRADE).assert_exit(0);

    with_taint_on_n1("dedicated", "PreferNoSchedule").run(&PLAN).assert_exit(0);
    let under_pressure = with_taint_on_n1("node.kubernetes.io/disk-pressure", "NoSchedule");
    assert_refused(&under_pressure, &PLAN, "describe node n1");
}

#[test]
fn a_volume_that_can_follow_its_pod_is_no_reason_to_refuse() {
    let in_zone = || {
        let world = with_cordoned_n1(wanting_more_memory());
        world.object("persistentvolume.pv-1", &volume("pv-1", ZONE, "z1"));
        world
    };

    let world = in_zone();
    assert_refused(&world, &PLAN, WONT_STOP);
    world.object("node.n9", &node("n9", "z1", &tainted("gpu", "NoSchedule")));
    assert_refused(&world, &PLAN, WONT_STOP);
    world.object("node.n9", &node("n9", "z1", &json!({})));
    world.run(&UPGRADE).assert_exit(0);

    let autoscaled = in_zone();
    let leaving = tainted("karpenter.sh/disrupted", "NoSchedule");
    autoscaled.object("node.n1", &node("n1", "z1", &leaving));
    autoscaled.run(&PLAN).assert_exit(0);

    let anywhere = in_zone();
    anywhere.object("persistentvolume.pv-1", &objects::named("PersistentVolume", "pv-1"));
    anywhere.run(&PLAN).assert_exit(0);
}

#[test]
fn a_user_who_cannot_read_nodes_or_volumes_goes_ahead() {
    for kind in ["node", "persistentvolume"] {
        let world = with_cordoned_n1(wanting_more_memory());
        let error = format!("Error from server (Forbidden): {kind}s is forbidden");
        world.respond(&format!("kubectl * json {kind}/*"), 1, "", &error);

        let run = world.run(&UPGRADE).assert_exit(0);
        assert!(!run.stderr.contains("warning:"), "{run}");
    }
}

#[test]
fn nodes_are_only_read_for_a_plan_that_stops_brokers_and_volumes_only_if_one_is_closed() {
    let reads = |world: World, pattern: &str| {
        let run = on_local_volumes(world).run(&PLAN).assert_exit(0);
        run.calls.iter().filter(|call| call.fits(pattern)).count()
    };
    assert_eq!(reads(installed_with(""), "* node/*"), 0);
    assert_eq!(reads(wanting_more_memory(), "* node/*"), 3);
    assert_eq!(reads(wanting_more_memory(), "* persistentvolume/*"), 0);
}

#[test]
fn doctor_names_the_node_at_once_and_offers_a_paused_rollback_once() {
    let world = good_change();
    world.run_killed("kill/after", FIRST_RESTART, &UPGRADE);
    let rolls_back = "kubectl * delete *pod/prodmq-2*";
    world.run_killed("kill/after", rolls_back, &["abandon", "prodmq", "--yes"]);
    world.remove("cluster/lease.prodmq-mqctl");

    let paused = read_object(&world, "statefulset.prodmq");
    let world = on_local_volumes(with_doctor_probes(world));
    world.object("statefulset.prodmq", &paused);

    // With every node cordoned, the scheduler doesn't mention the volume.
    cordon(&world, "n2");
    let message = "0/3 nodes are available: 3 node(s) were unschedulable.";
    let condition = json!({"type": "PodScheduled", "status": "False", "message": message});
    edit_object(&world, "pod.prodmq-2", |pod| {
        pod["metadata"]["creationTimestamp"] = "2999-01-01T00:00:00Z".into();
        pod["status"] = json!({"conditions": [condition]});
    });
    world.remove("cluster/probe.prodmq-2");

    let run = world.run(&["doctor", "prodmq"]);
    let first_fix = run.stdout.lines().find(|line| line.contains("fix:")).unwrap();
    assert!(first_fix.ends_with("uncordon n2"), "{run}");
    assert!(run.stdout.contains("the rollback of `prodmq` is paused"), "{run}");
    assert_eq!(run.stdout.matches("mqctl abandon prodmq").count(), 1, "{run}");
}

/// The profile asks for the class `fast`, which has these fields.
fn moving_to(fields: &Value) -> World {
    let world = on_local_volumes(with_messages(installed_with("")));
    answer_with_data(&world, 1 << 20);

    let mut class = fields.clone();
    (class["kind"], class["metadata"]) = ("StorageClass".into(), json!({"name": "fast"}));
    world.object("storageclass.fast", &class);
    world.profile("prodmq", &format!("{PROFILE}storage: {{class: fast}}\n"));
    world
}

#[test]
fn a_copy_needs_the_node_even_if_the_volume_could_follow() {
    let world = moving_to(&json!({}));
    world.object("persistentvolume.pv-1", &objects::named("PersistentVolume", "pv-1"));
    cordon(&world, "n1");

    let run =
        assert_refused(&world, &UPGRADE, "is cordoned, and its volume has to be copied there");
    paste(&world, run.hint());
    world.run(&PLAN).assert_exit(0);
}

#[test]
fn a_move_looks_at_the_node_again_before_it_stops_the_broker() {
    let world = moving_to(&json!({}));
    let cordoned = node("n2", "z2", &json!({"unschedulable": true})).to_string();
    let new_claim = "kubectl * create *data-prodmq-2-mqctl-new*";
    world.respond_after(new_claim, "kubectl * json node/n2", 0, &cordoned, "");

    assert_stops_no_broker(&world, &UPGRADE, 78, WONT_STOP);
}

#[test]
fn a_class_without_volumes_for_a_node_refuses_the_move() {
    let in_zones = |zones: &[&str]| {
        let topology = json!({"matchLabelExpressions": [{"key": ZONE, "values": zones}]});
        moving_to(&json!({"allowedTopologies": [topology]}))
    };
    let words = "StorageClass `fast` can't create a volume for node `n1`, where `prodmq-1` runs";
    assert_refused(&in_zones(&["z0", "z2"]), &UPGRADE, words);
    in_zones(&["z0", "z1", "z2"]).run(&PLAN).assert_exit(0);

    let world = moving_to(&json!({"provisioner": "kubernetes.io/no-provisioner"}));
    for node in ["n0", "n1", "n2"] {
        assert_refused(&world, &PLAN, &format!("has no available volume on node `{node}`"));
        let mut disk = volume(node, HOSTNAME, node);
        disk["spec"]["storageClassName"] = "fast".into();
        world.object(&format!("persistentvolume.{node}"), &disk);
    }
    world.run(&PLAN).assert_exit(0);
}

#[test]
fn a_volume_that_is_bound_at_once_has_to_be_within_reach() {
    let immediate = || moving_to(&json!({"volumeBindingMode": "Immediate"}));
    let briefly = [&UPGRADE[..], &["--timeout", "1s"]].concat();
    let run = assert_stops_no_broker(&immediate(), &briefly, 75, "didn't provide a volume in time");
    let asks_for_node = r#"kubectl * create *"volume.kubernetes.io/selected-node":"n2"*"#;
    assert!(run.calls.iter().any(|call| call.fits(asks_for_node)), "{run}");

    let world = immediate();
    world.object("persistentvolume.elsewhere", &volume("elsewhere", ZONE, "z0"));
    let mut claim = objects::of_mqctl("PersistentVolumeClaim", "data-prodmq-2-mqctl-new");
    claim["metadata"]["annotations"] = json!({"mqctl/final-metadata": "{}"});
    claim["spec"] = json!({"volumeName": "elsewhere"});
    let read = "kubectl * json persistentvolumeclaim/data-prodmq-2-mqctl-new";
    world.respond_after("kubectl * create *-mqctl-new*", read, 0, &claim.to_string(), "");
    assert_stops_no_broker(&world, &UPGRADE, 78, "a volume that can't be reached from node `n2`");
}

/// Also checks that the cleanup removes the new claim.
#[track_caller]
fn assert_stops_no_broker(world: &World, args: &[&str], code: i32, words: &str) -> Transcript {
    world.answer("kubectl * exec *mqctl_backup:start*", &json!("ok"));
    world.respond("kubectl * exec * rabbitmqctl set_disk_free_limit *", 0, "", "");
    for ordinal in 0..3 {
        edit_object(world, &format!("persistentvolume.pv-{ordinal}"), |volume| {
            let name = format!("data-prodmq-{ordinal}");
            volume["spec"]["claimRef"] = json!({"namespace": "rabbitmq", "name": name});
        });
    }

    let run = world.run(args).assert_exit(code);
    assert!(run.stderr.contains(words), "{run}");
    assert!(!run.calls.iter().any(|call| call.function() == Some("mqctl_backup:stop")), "{run}");
    assert!(!world.path("cluster/persistentvolumeclaim.data-prodmq-2-mqctl-new").exists(), "{run}");
    run
}
