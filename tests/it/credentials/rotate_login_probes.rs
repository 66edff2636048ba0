//! A new password for charts whose probes log in. No container is killed because of the old
//! password.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::charts::external::{release, speak};
use crate::harness::objects::{self, PASSWORD, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};
use crate::recover::stateful_set;

const ROTATE: [&str; 4] = ["credentials", "rotate", "prodmq", "--yes"];
const DRY: [&str; 4] = ["credentials", "rotate", "prodmq", "--dry-run"];
const SECRET: &str = "prodmq-mqctl-credentials";

/// A running release of such a chart. Recreated pods have another UID.
fn runs(chart: &str, version: &str, more: &str) -> World {
    let world = World::installed();
    speak(&world, chart, more);
    world.object("release", &release(version));
    world.object("statefulset.prodmq", &set_with(SECRET));
    world.object(
        "service.prodmq-headless",
        &json!({"kind": "Service", "metadata": {"name": "prodmq-headless"}, "spec": {
            "clusterIP": "None", "publishNotReadyAddresses": chart != "stable",
        }}),
    );
    for pod in PODS {
        for (life, put) in [("old", true), ("new", false)] {
            let mut object = objects::pod(pod, &objects::running(true));
            object["metadata"]["uid"] = format!("{life}-{pod}").into();
            let file = format!("pod.{pod}");
            if put { world.object(&file, &object) } else { world.chart(&file, &object) }
        }
    }
    world
}

pub fn with_bitnami() -> World {
    runs("bitnami", "16.0.16", "")
}

/// The pods take the password from this Secret, and their probes log in with it.
pub fn set_with(secret: &str) -> Value {
    let mut set = probed_by(
        "curl -f --user user:$RABBITMQ_PASSWORD 127.0.0.1:15672/api/health/checks/virtual-hosts",
    );
    let password = json!({"secretKeyRef": {"name": secret, "key": "rabbitmq-password"}});
    set["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "RABBITMQ_PASSWORD", "valueFrom": password}]);
    set
}

fn probed_by(command: &str) -> Value {
    let mut set = stateful_set("OrderedReady", false);
    set["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] =
        json!({"exec": {"command": ["/bin/bash", "-ec", command]}});
    set["status"]["readyReplicas"] = 3.into();
    set
}

/// The pods have the password as a file.
fn set_with_file() -> Value {
    let mut set = probed_by(
        "curl -f --user user:$(< $RABBITMQ_PASSWORD_FILE) 127.0.0.1:15672/api/health/checks/virtual-hosts",
    );
    let pod = &mut set["spec"]["template"]["spec"];
    pod["containers"][0]["env"] = json!([{"name": "RABBITMQ_PASSWORD_FILE", "value": "/opt/bitnami/rabbitmq/secrets/rabbitmq-password"}]);
    let volume =
        json!({"name": "secrets", "projected": {"sources": [{"secret": {"name": SECRET}}]}});
    mount(pod, volume, "/opt/bitnami/rabbitmq/secrets");
    set
}

fn mount(pod: &mut Value, volume: Value, path: &str) {
    let mount = json!({"name": volume["name"], "mountPath": path});
    pod["containers"][0]["volumeMounts"].as_array_mut().unwrap().push(mount);
    pod["volumes"].as_array_mut().unwrap().push(volume);
}

fn stable() -> World {
    runs("stable", "6.18.2", "")
}

fn kept(world: &World) -> String {
    std::fs::read_to_string(world.path(&format!("cluster/secret.{SECRET}"))).unwrap()
}

fn in_file(world: &World) -> String {
    let text = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    text.lines()
        .find_map(|line| line.strip_prefix("password: \""))
        .unwrap()
        .trim_end_matches('"')
        .to_owned()
}

#[track_caller]
fn assert_rotated(world: &World, run: &Transcript) {
    let (password, secret) = (in_file(world), kept(world));
    assert!(password != PASSWORD && secret.contains(&objects::base64(&password)), "{run}");
    assert!(!secret.contains("next-") && world.journal()["operation"].is_null(), "{secret}");
    assert!(!secret.contains(&objects::base64(PASSWORD)), "{secret}");
}

#[track_caller]
fn assert_all_anew(world: &World) {
    for pod in PODS {
        let object = std::fs::read_to_string(world.path(&format!("cluster/pod.{pod}"))).unwrap();
        assert!(object.contains(&format!("new-{pod}")), "{object}");
    }
}

#[test]
fn restarts_pods_with_a_password_variable_one_by_one() {
    let world = stable();
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @"
    $ mqctl credentials rotate prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     a new password; pods restart one by one, because their probes log in

      1  changes   Secret prodmq-mqctl-retired      records the old password as retired
      2  changes   Secret prodmq-mqctl-credentials  new password: generated, 32 characters; pods that start from now on use it
      3  changes   Service prodmq-headless          publishes pods that are not ready, so that waiting brokers find each other
      4  changes   restart prodmq-2                 its probes still use the old password
      5  changes   restart prodmq-1                 its probes still use the old password
      6  changes   password of user                 changed through prodmq-0; open connections stay open
      7  changes   restart prodmq-0                 its probes still use the old password
      8  changes   prodmq.secrets.yaml              the new password replaces the old one
      9  changes   Secret prodmq-mqctl-credentials  removes the old password
     10  reads     login as user                    also checks members, alarms and Erlang cookie of each broker
    ");
    let run = world.run(&ROTATE).assert_exit(0);
    assert_rotated(&world, &run);
    assert_all_anew(&world);
    assert_snapshot!(run.stderr, @"
    test/rabbitmq/prodmq: credentials rotate: 9 to change, 0 to destroy
       0.0s old password recorded as retired
       0.0s new password stored in the Secret
       0.0s Service prodmq-headless publishes pods that are not ready
       0.0s prodmq-2 ready
       0.0s prodmq-2 restarted
       0.0s prodmq-1 ready
       0.0s prodmq-1 restarted
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s the brokers have the new password of user
       0.0s prodmq-0 ready
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s prodmq-0 restarted
       0.0s prodmq.secrets.yaml rewritten
       0.0s Secret prodmq-mqctl-credentials written
       0.0s one cluster, no alarm, logged in as user
    ");
}

#[test]
fn restarts_a_single_broker_after_changing_its_password() {
    let world = stable();
    let mut set = set_with(SECRET);
    set["spec"]["replicas"] = 1.into();
    for count in ["readyReplicas", "updatedReplicas"] {
        set["status"][count] = 1.into();
    }
    world.object("statefulset.prodmq", &set);
    PODS[1..].iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    let profile = std::fs::read_to_string(world.path("work/profiles/prodmq.yaml")).unwrap();
    world.profile("prodmq", &format!("{profile}replicas: 1\n"));
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @r"
    $ mqctl credentials rotate prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     a new password; pods restart one by one, because their probes log in

      1  changes   Secret prodmq-mqctl-retired      records the old password as retired
      2  changes   Secret prodmq-mqctl-credentials  new password: generated, 32 characters; pods that start from now on use it
      3  changes   password of user                 changed through prodmq-0; open connections stay open
      4  changes   restart prodmq-0                 its probes still use the old password
      5  changes   prodmq.secrets.yaml              the new password replaces the old one
      6  changes   Secret prodmq-mqctl-credentials  removes the old password
      7  reads     login as user                    also checks members, alarms and Erlang cookie of each broker

    warning: with fewer than 3 brokers, quorum queues and streams are unavailable during a restart
    ");
}

#[test]
fn keeps_pods_with_a_mounted_password_file() {
    let world = runs("bitnami", "16.0.16", "");
    world.object("statefulset.prodmq", &set_with_file());
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @"
    $ mqctl credentials rotate prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     a new password; pods keep running, and their probes read it from a file

      1  changes   Secret prodmq-mqctl-retired      records the old password as retired
      2  changes   Secret prodmq-mqctl-credentials  new password: generated, 32 characters; pods that start from now on use it
      3  changes   password of user                 changed through prodmq-0; open connections stay open
      4  changes   update the password files        in all pods, without a restart
      5  changes   prodmq.secrets.yaml              the new password replaces the old one
      6  changes   Secret prodmq-mqctl-credentials  removes the old password
      7  reads     login as user                    also checks members, alarms and Erlang cookie of each broker
    ");
    let run = world.run(&ROTATE).assert_exit(0);
    assert_rotated(&world, &run);
    assert!(!run.changing_verbs().contains(&"delete"), "{run}");
}

/// Plugins, definitions or custom probes can change the defaults of a chart version.
#[test]
fn checks_the_actual_probes_of_the_statefulset() {
    let said = |chart: &str, version: &str, set: &Value| {
        let world = runs(chart, version, "");
        world.object("statefulset.prodmq", set);
        world.object("configmap.prodmq-scripts", &objects::named("ConfigMap", "prodmq-scripts"));
        let run = world.run(&DRY).assert_exit(0).output();
        ["pods restart one by one", "from a file"].map(|words| run.contains(words))
    };
    let mut by_cli = set_with(SECRET);
    by_cli["spec"]["template"]["spec"]["containers"][0]["livenessProbe"]["exec"]["command"][2] =
        "rabbitmq-diagnostics -q ping".into();
    assert_eq!(said("bitnami", "16.0.16", &set_with(SECRET)), [true, false]);
    assert_eq!(said("bitnami", "16.0.16", &by_cli), [false, false]);
    assert_eq!(said("cloudpirates", "0.21.18", &set_with(SECRET)), [true, false]);
    assert_eq!(said("groundhog2k", "2.3.6", &by_cli), [false, false]);
    let mut by_script = by_cli;
    let pod = &mut by_script["spec"]["template"]["spec"];
    mount(pod, json!({"name": "scripts", "configMap": {"name": "prodmq-scripts"}}), "/scripts");
    pod["containers"][0]["livenessProbe"]["exec"]["command"] = json!(["/scripts/alive.sh"]);
    assert_eq!(said("groundhog2k", "2.3.6", &by_script), [true, false]);
    let pod = &mut by_script["spec"]["template"]["spec"];
    pod["containers"][0]["env"] = json!([]);
    assert_eq!(said("groundhog2k", "2.3.6", &by_script), [false, false], "it has no password");
}

/// The next run restarts the remaining pods with the same password.
#[test]
fn resumes_after_a_kill_at_any_change() {
    World::after_each_kill(stable, &ROTATE, |world| {
        if kept(world).contains("next-") {
            for verb in ["install", "upgrade"] {
                let refused = world.run(&[verb, "prodmq", "--yes"]).assert_exit(78);
                assert!(
                    refused.stderr.contains("was interrupted; nothing was changed"),
                    "{refused}"
                );
            }
        }

        assert_rotated(world, &world.run(&ROTATE).assert_exit(0));
        assert_all_anew(world);
    });
}

#[test]
fn does_not_restart_a_pod_twice() {
    let world = stable();
    world.write("kill/after", "kubectl * delete *pod/prodmq-1\n");
    world.run_with_children(&ROTATE);
    let run = world.run(&ROTATE).assert_exit(0);
    assert!(
        run.stderr.contains("prodmq-0 restarted") && !run.stderr.contains("prodmq-1 restarted"),
        "{run}"
    );
}

/// All probes fail already, because the password in the broker was changed.
#[test]
fn changes_the_broker_first_if_no_pod_is_ready() {
    let world = stable();
    for pod in PODS {
        let mut object = objects::pod(pod, &objects::running(false));
        object["metadata"]["uid"] = format!("old-{pod}").into();
        world.object(&format!("pod.{pod}"), &object);
    }
    assert_snapshot!(world.run(&DRY).assert_exit(0).output(), @"
    $ mqctl credentials rotate prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     a new password; pods restart one by one, because their probes log in

      1  changes   Secret prodmq-mqctl-retired      records the old password as retired
      2  changes   Secret prodmq-mqctl-credentials  new password: generated, 32 characters; pods that start from now on use it
      3  changes   Service prodmq-headless          publishes pods that are not ready, so that waiting brokers find each other
      4  changes   password of user                 changed through prodmq-0; open connections stay open
      5  changes   restart prodmq-0                 its probes still use the old password
      6  changes   restart prodmq-1                 its probes still use the old password
      7  changes   restart prodmq-2                 its probes still use the old password
      8  changes   prodmq.secrets.yaml              the new password replaces the old one
      9  changes   Secret prodmq-mqctl-credentials  removes the old password
     10  reads     login as user                    also checks members, alarms and Erlang cookie of each broker
    ");
    let run = world.run(&ROTATE).assert_exit(0);
    assert_rotated(&world, &run);
    assert_all_anew(&world);
}

#[test]
fn does_not_begin_while_no_broker_has_booted() {
    let world = stable();
    for pod in PODS {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
        world.object(&format!("answer.{pod}"), &json!({"running": false}));
    }
    let run = world.run(&ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: mqctl doctor prodmq"), "{run}");
}

#[test]
fn does_not_restart_brokers_while_one_is_down() {
    let world = stable();
    world.object("pod.prodmq-1", &objects::pod("prodmq-1", &objects::running(false)));
    let run = world.run(&ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: `prodmq-1` is not ready: a new password restarts one broker after the other and needs all others; nothing was changed
    hint: mqctl status prodmq
    see: mqctl explain NOT-WHOLE
    ");
}

#[test]
fn keeps_containers_that_set_the_password_at_startup() {
    let world = runs("bitnami", "16.0.16", "");
    let mut set = set_with(SECRET);
    let env = &mut set["spec"]["template"]["spec"]["containers"][0]["env"];
    env.as_array_mut().unwrap().push(json!({"name": "RABBITMQ_UPDATE_PASSWORD", "value": "yes"}));
    world.object("statefulset.prodmq", &set);
    let run = world.run(&ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the containers set the password of the broker when they start: after the first restart, the probes of all other pods would fail; nothing was changed
    hint: values: {auth: {updatePassword: false}}   # in the profile; then: mqctl upgrade prodmq
    ");
    // With the password in a file no pod restarts.
    let mut set = set_with_file();
    let env = &mut set["spec"]["template"]["spec"]["containers"][0]["env"];
    env.as_array_mut().unwrap().push(json!({"name": "RABBITMQ_UPDATE_PASSWORD", "value": "yes"}));
    world.object("statefulset.prodmq", &set);
    world.run(&ROTATE).assert_exit(0);
}

/// Only the cluster shows whose probes log in, so mqctl checks the permissions in the same request.
#[test]
fn checks_the_permission_to_restart_pods_first() {
    let denied = r#"{"spec":{"resourceAttributes":{"verb":"delete","resource":"pods"}},"status":{"allowed":false}}"#;
    let world = stable();
    world.respond("kubectl * create *", 0, denied, "");
    let run = world.run(&ROTATE).assert_exit(77);
    run.assert_unchanged();
    assert!(
        run.stderr
            .contains("not permitted in namespace `rabbitmq`: delete pods; nothing was changed"),
        "{run}"
    );
    let world = runs("cloudpirates", "0.21.18", "");
    world.object("statefulset.prodmq", &probed_by("rabbitmq-diagnostics -q ping"));
    world.respond("kubectl * create * <*SelfSubjectAccessReview*", 0, denied, "");
    world.run(&ROTATE).assert_exit(0);
}

/// They would start with the old password and never become ready.
#[test]
fn restarts_pods_that_use_another_secret() {
    let world = stable();
    world.object("statefulset.prodmq", &set_with("prodmq"));
    let run = world.run(&ROTATE).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the probes of `prodmq` log in with a password that is not from Secret `prodmq-mqctl-credentials`; nothing was changed
    hint: mqctl upgrade prodmq   # lets the pods use this Secret; then run the same command again
    ");
}

/// No pod is ready before the password changes in the broker, so mqctl does not wait for readiness.
#[test]
fn next_start_completes_a_rotation_interrupted_by_a_stop() {
    let world = stable();
    world.write("kill/after", "kubectl * delete *pod/prodmq-1\n");
    world.run_with_children(&ROTATE);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    let run = world.run(&ROTATE).assert_exit(0);
    assert!(
        run.stdout.contains("the brokers get it when they start: mqctl install prodmq"),
        "{run}"
    );
    assert!(world.journal()["operation"].is_null(), "{run}");
    let plan = world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0).output();
    let at = |words: &str| plan.find(words).unwrap_or_else(|| panic!("no {words}: {plan}"));
    assert!(at("password of user") < at("3 brokers booted"), "{plan}");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_rotated(&world, &run);
}
