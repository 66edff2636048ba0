//! `mqctl stop` and `mqctl start` stop and start the brokers and keep the rest of the release.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const STOP: [&str; 3] = ["stop", "prodmq", "--yes"];
const START: [&str; 3] = ["start", "prodmq", "--yes"];

fn set(world: &World) -> Value {
    serde_json::from_str(
        &std::fs::read_to_string(world.path("cluster/statefulset.prodmq")).unwrap(),
    )
    .unwrap()
}

fn note(world: &World) -> Option<String> {
    let stop = world.journal().get("stop")?.clone();
    Some(
        format!("{} {} {} {}", stop["replicas"], stop["generation"], stop["since"], stop["user"])
            .replace('"', ""),
    )
}

/// A user on another machine stopped the cluster.
fn stopped() -> World {
    let world = World::installed();
    world.run(&STOP).assert_exit(0);
    let stop = json!({"replicas": 3, "generation": 4, "since": "2026-03-02T20:00:00Z", "user": "alice@laptop"});
    world.record("stop", &stop);
    world
}

#[test]
fn stops_brokers_in_order_and_keeps_the_release() {
    let world = World::installed();
    let before = world.files_below("cluster");
    let run = world.run(&STOP).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["annotate", "scale", "scale", "scale"]);
    assert_snapshot!(run.output(), @r"
    $ mqctl stop prodmq --yes   [exit 0]
    prodmq is stopped. Its data is still on the volumes.
    To start it again: mqctl start prodmq
    test / rabbitmq / prodmq     Stop all brokers, keeping the release and its data

      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0  last, so that it has the newest metadata

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Messages   No message loss is expected

       0.0s Stopped prodmq-2
       0.0s Stopped prodmq-1
       0.0s Stopped prodmq-0
    ");
    let note = note(&world).unwrap();
    assert!(note.starts_with("3 4 20") && note.contains("Z unknown@"), "{note}");
    assert_eq!(set(&world)["spec"]["replicas"], 0);
    let after = world.files_below("cluster");
    let gone: Vec<&String> = before.keys().filter(|file| !after.contains_key(*file)).collect();
    assert_eq!(gone, ["cluster/pod.prodmq-0", "cluster/pod.prodmq-1", "cluster/pod.prodmq-2"]);
    let again = world.run(&["stop", "prodmq"]).assert_exit(0);
    again.assert_unchanged();
    assert!(again.stdout.contains("nothing to change"), "{again}");
}

#[test]
fn starts_the_previous_number_of_brokers() {
    let world = stopped();
    // This change is left for an upgrade once the cluster is running again.
    world.profile("prodmq", &format!("{PROFILE}replicas: 5\n"));
    let run = world.run(&START).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["scale"]);
    assert_snapshot!(abbreviate(&run.output()), @r"
    $ mqctl start prodmq --yes   [exit 0]
    prodmq is ready.
    test / rabbitmq / prodmq     Start 3 brokers (stopped by alice@laptop at 2026-03-02T20:00:00Z)

      ~  Start 3 brokers  one at a time

       0.0s Scaled the StatefulSet to 3 brokers
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
    ");
    assert_eq!((note(&world), &set(&world)["spec"]["replicas"]), (None, &json!(3)));
    let again = world.run(&["start", "prodmq"]).assert_exit(0);
    again.assert_unchanged();
    assert!(again.stdout.contains("nothing to change (3 brokers ready)"), "{again}");
}

#[test]
fn shows_the_plan_and_asks_for_confirmation() {
    let world = World::installed();
    let run = world.run(&["stop", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl stop prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Stop all brokers, keeping the release and its data

      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0  last, so that it has the newest metadata

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Messages   No message loss is expected
    ");
    world.run(&["stop", "prodmq"]).assert_exit(64).assert_unchanged();
    let world = stopped();
    let run = world.run(&["start", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl start prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Start 3 brokers (stopped by alice@laptop at 2026-03-02T20:00:00Z)

      ~  Start 3 brokers  one at a time
    ");
    world.run(&["start", "prodmq"]).assert_exit(64).assert_unchanged();
}

#[test]
fn all_commands_handle_a_stopped_cluster() {
    const WHO: &str = "stopped by alice@laptop at 2026-03-02T20:00:00Z";
    let world = stopped();
    for verb in ["status", "doctor"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(4);
        assert!(run.stdout.contains(WHO) && run.stdout.contains("mqctl start prodmq"), "{run}");
        assert!(!run.stdout.contains("drift") && !run.stdout.contains("kubectl"), "{run}");
    }
    assert_eq!(
        world.run(&["status", "prodmq", "-o", "json"]).json()["scaledToZero"]["user"],
        "alice@laptop"
    );
    let others = [
        &["plan", "prodmq"][..],
        &["upgrade", "prodmq", "--yes"],
        &["install", "prodmq", "--yes"],
        &["recover", "prodmq", "--strategy", "auto", "--yes", "--no-helper-pods"],
        &["force-boot", "prodmq", "--confirm", "prodmq", "--no-helper-pods"],
        &["credentials", "rotate", "prodmq", "--yes"],
        &["credentials", "rotate", "prodmq", "--cookie", "--yes"],
        &["expose", "prodmq", "--yes"],
        &["migrate", "prodmq", "--chart", "operator", "--yes"],
    ];
    for args in others {
        let run = world.run(args).assert_exit(78);
        run.assert_unchanged();
        assert!(
            run.stderr.contains(WHO) && run.stderr.contains("hint: mqctl start prodmq"),
            "{run}"
        );
    }
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
}

/// The cluster was stopped without mqctl, so there's no record of it.
fn scaled_to_zero() -> World {
    let world = World::installed();
    let mut set = set(&world);
    set["spec"]["replicas"] = 0.into();
    world.object("statefulset.prodmq", &set);
    objects::PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    world
}

#[test]
fn rejects_commands_that_need_a_running_broker() {
    let world = scaled_to_zero();
    let commands = [
        &["expose", "prodmq", "--yes"][..],
        &["migrate", "prodmq", "--chart", "operator", "--yes"],
        &["credentials", "rotate", "prodmq", "--yes"],
    ];
    for args in commands {
        let run = world.run(args).assert_exit(78);
        run.assert_unchanged();
        assert!(
            run.stderr.contains("`prodmq` is scaled to zero, so no brokers are running"),
            "{run}"
        );
        assert!(run.stderr.contains("hint: mqctl start prodmq"), "{run}");
    }
}

#[test]
fn starts_a_cluster_that_kubectl_stopped() {
    let world = scaled_to_zero();
    world.run(&["stop", "prodmq"]).assert_exit(0).assert_unchanged();
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(plan.stdout.contains("this plan will start its brokers"), "{plan}");
    assert_eq!(world.run(&START).assert_exit(0).changing_verbs(), ["scale"]);
    world.run(&["status", "prodmq"]).assert_exit(0);
}

#[test]
fn stop_and_start_resume_after_a_kill() {
    World::after_each_kill(World::installed, &STOP, |world| {
        // Undo the stop, then stop and start again.
        for args in [START, STOP, START] {
            world.run(&args).assert_exit(0);
            let brokers = if args == STOP { 0 } else { 3 };
            let pods = world
                .files_below("cluster")
                .keys()
                .filter(|file| file.starts_with("cluster/pod."))
                .count();
            assert_eq!((&set(world)["spec"]["replicas"], pods), (&json!(brokers), brokers));
        }
        let text = set(world).to_string()
            + &std::fs::read_to_string(world.path("cluster/pod.prodmq-0")).unwrap();
        assert!(!text.contains("mqctl/stopping"), "{text}");
    });

    World::after_each_kill(World::installed, &STOP, |world| {
        world.run(&STOP).assert_exit(0);
        assert!(note(world).unwrap().starts_with("3 "));
    });

    World::after_each_kill(stopped, &START, |world| {
        world.run(&START).assert_exit(0);
        world.run(&["status", "prodmq"]).assert_exit(0);
        world.run(&["plan", "prodmq"]).assert_exit(0);
    });
}

#[test]
fn starts_all_brokers_after_an_interrupted_delete() {
    for then in [&[START][..], &[STOP, START]] {
        let world = World::installed();
        world.run_killed("kill/after", "kubectl * --replicas 1", &["delete", "prodmq", "--yes"]);
        then.iter().for_each(|args| drop(world.run(args).assert_exit(0)));
        assert_eq!(set(&world)["spec"]["replicas"], 3);
        world.run(&["status", "prodmq"]).assert_exit(0);
    }
}

#[test]
fn reports_an_interrupted_stop() {
    let world = World::installed();
    world.respond(
        "kubectl * --replicas 1",
        1,
        "",
        "Error from server: etcdserver: request timed out",
    );
    world.run(&STOP).assert_exit(75);
    for verb in ["status", "doctor"] {
        let run = world.run(&[verb, "prodmq"]).assert_exit(4);
        assert!(
            run.stdout.contains("mqctl stop prodmq") && run.stdout.contains("mqctl abandon prodmq"),
            "{run}"
        );
    }
}

#[test]
fn rejects_a_stop_that_loses_data() {
    let volume = json!({"name": "data", "mountPath": "/var/lib/rabbitmq"});
    let pod = json!({"spec": {"containers": [{"name": "rabbitmq", "volumeMounts": [volume]}]}});
    let claims = json!([{"metadata": {"name": "data"}}]);
    let cases = [
        (json!({"template": pod}), "EPHEMERAL"),
        (
            json!({"template": pod, "volumeClaimTemplates": claims,
                "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}),
            "RETENTION",
        ),
    ];
    for (spec, code) in cases {
        let world = World::installed();
        let mut set = set(&world);
        for (key, value) in spec.as_object().unwrap() {
            set["spec"][key] = value.clone();
        }
        world.object("statefulset.prodmq", &set);
        let run = world.run(&STOP).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains(&format!("see: mqctl explain {code}")), "{run}");
    }
}

#[test]
fn refers_to_the_command_that_must_run_first() {
    let recovery = World::installed();
    recovery.record_recovery("newest-first");
    for (world, hint) in
        [(recovery, "mqctl recover prodmq"), (World::with_secrets(), "mqctl install prodmq")]
    {
        for args in [STOP, START] {
            let run = world.run(&args).assert_exit(78);
            run.assert_unchanged();
            assert!(run.stderr.contains(hint), "{run}");
        }
    }
}

/// A start would need the old password for some brokers and the new one for others.
#[test]
fn rejects_a_stop_during_a_rotation() {
    let world = World::installed();
    let secret = objects::secret(objects::COOKIE, objects::PASSWORD).to_string();
    let unfinished = secret.replace("\"password\"", "\"next-password\":\"bmV3\",\"password\"");
    world.write("cluster/secret.prodmq-mqctl-credentials", &unfinished);
    let run = world.run(&STOP).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("mqctl credentials rotate prodmq"), "{run}");
}

#[test]
fn suggests_a_fix_if_the_brokers_do_not_start() {
    let world = stopped();
    let mut set = set(&world);
    set["status"]["readyReplicas"] = 2.into();
    world.object("statefulset.prodmq", &set);
    world.chart("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(false)));
    world.write("cluster/log.prodmq-2", "");
    let run = world.run(&["start", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75);
    assert!(run.stderr.contains("mqctl recover prodmq"), "{run}");
}

#[test]
fn reports_a_stopped_cluster_as_stopped() {
    let world = stopped();
    let status = world.run(&["status", "prodmq"]).assert_exit(4);
    assert!(status.stdout.contains("prodmq-0   stopped"), "{status}");
    world.respond(
        "kubectl * logs *",
        1,
        "",
        "Error from server (NotFound): pods \"prodmq-0\" not found",
    );
    let logs = world.run(&["logs", "prodmq"]).assert_exit(1);
    assert!(
        logs.stderr.contains("`prodmq` is stopped") && logs.stderr.contains("mqctl start prodmq"),
        "{logs}"
    );
}

#[test]
fn names_a_broker_without_its_volume() {
    let world = stopped();
    assert!(
        !world
            .run(&["start", "prodmq", "--dry-run"])
            .assert_exit(0)
            .stdout
            .contains("will start empty")
    );
    world.remove("cluster/persistentvolumeclaim.data-prodmq-2");
    let run = world.run(&["start", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(
        run.stdout
            .contains("warning: prodmq-2 will start empty: either it's new or its volume was lost"),
        "{run}"
    );
}

#[test]
fn rejects_a_start_without_volumes_or_secret() {
    for (lost, words) in [
        ("persistentvolumeclaim.data-prodmq", "the brokers would start empty"),
        ("secret.prodmq-mqctl", "does not exist"),
    ] {
        let world = stopped();
        let mut set = set(&world);
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
        set["spec"]["template"]["spec"]["volumes"] =
            json!([{"name": "credentials", "secret": {"secretName": "prodmq-mqctl-credentials"}}]);
        world.object("statefulset.prodmq", &set);
        let files = world.files_below("cluster");
        files.keys().filter(|file| file.contains(lost)).for_each(|file| world.remove(file));
        let run = world.run(&["start", "prodmq", "--yes"]).assert_exit(78);
        run.assert_unchanged();
        assert!(run.stderr.contains(words) && run.stderr.contains("mqctl install prodmq"), "{run}");
    }
}

#[test]
fn warns_if_the_first_broker_of_a_mnesia_cluster_is_down() {
    for (version, warns) in [("4.0.5", true), ("4.3.8", false)] {
        let world = World::installed();
        let secret = objects::secret(objects::COOKIE, objects::PASSWORD).to_string();
        world.write(
            "cluster/secret.prodmq-mqctl-credentials",
            &secret.replace(mqctl::profile::Image::TAG, version),
        );
        world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));
        let run = world.run(&["stop", "prodmq", "--dry-run"]).assert_exit(0);
        assert_eq!(run.output().contains("may have stale metadata"), warns, "{run}");
    }
}
