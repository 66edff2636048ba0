//! Switching a release of Bitnami's chart to the built-in one, on the same volumes.

use std::fs;

use insta::assert_snapshot;
use mqctl::helm::record::ReleaseRecord;
use serde_json::{Value, json};

use super::without_secrets;
use crate::fixtures::brokers::with_pod_prefix;
use crate::fixtures::charts::{helm_record, rendered_manifest};
use crate::fixtures::cluster::{edit_object, read_file, read_object};
use crate::fixtures::messages::{
    READ_CONTENTS, contents_after_boot, idle_contents, queue_contents,
};
use crate::fixtures::migrations::{on_bitnami, on_bitnami_with_image};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::objects::{self, COOKIE, PASSWORD, PODS, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

const SWITCH: [&str; 7] = ["migrate", "prodmq", "--chart", "builtin", "--timeout", "2s", "--yes"];
const ABANDON: [&str; 5] = ["abandon", "prodmq", "--timeout", "2s", "--yes"];
const HELM_UPGRADE: &str = "helm upgrade * --history-max *";

const SET: &str = "statefulset.prodmq";
const DRAFT: &str = "work/profiles/prodmq.yaml.draft";

/// A queue is empty for as long as the new chart runs.
fn hiding_messages() -> World {
    let world = on_bitnami();
    for (trigger, messages) in [("helm rollback *", 500), (HELM_UPGRADE, 0)] {
        let contents = contents_after_boot(&[queue_contents("orders", messages)], &json!({}));
        world.respond_after(trigger, READ_CONTENTS, 0, &format!("mqctl {contents}"), "");
    }
    world.answer(READ_CONTENTS, &idle_contents(&[queue_contents("orders", 500)]));
    world
}

fn with_release_name(args: &[&'static str]) -> Vec<&'static str> {
    [args, &["--confirm", "prodmq"]].concat()
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Chart {
    Old,
    Builtin,
}

fn deployed_chart(world: &World) -> Chart {
    let set = read_object(world, SET);
    if set["metadata"]["annotations"]["mqctl/values"].is_null() {
        Chart::Old
    } else {
        Chart::Builtin
    }
}

fn chart_in(world: &World, profile: &str) -> Chart {
    let profile: Value = serde_yaml::from_str(&read_file(world, profile)).unwrap();
    if profile["chart"].is_object() { Chart::Old } else { Chart::Builtin }
}

/// Checks that all brokers run this chart on their own volumes, and that nothing is half done.
#[track_caller]
fn assert_settled_on(world: &World, chart: Chart) {
    assert_eq!([deployed_chart(world), chart_in(world, PROFILE_FILE)], [chart; 2]);
    assert_eq!(world.journal()["operation"], Value::Null);

    assert_eq!(read_object(world, SET)["spec"]["replicas"], 3);
    for pod in PODS {
        assert!(world.path(&format!("cluster/pod.{pod}")).exists(), "{pod} is stopped");
    }
    let deleted = fs::read_to_string(world.path("deleted")).unwrap_or_default();
    assert!(!deleted.contains("persistentvolumeclaim"), "{deleted}");

    if chart == Chart::Builtin {
        assert_eq!(chart_in(world, "work/profiles/prodmq.yaml.before-migrate"), Chart::Old);
        let secret = read_object(world, "secret.prodmq");
        assert_eq!(secret["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");
    }
}

#[track_caller]
fn assert_no_broker_stopped(world: &World, run: &Transcript) {
    assert!(!run.changing_verbs().contains(&"scale"), "{run}");
    assert_settled_on(world, Chart::Old);
}

#[test]
fn dry_run_shows_the_plan_and_changes_nothing() {
    let world = on_bitnami();
    let run = world.run(&["migrate", "prodmq", "--chart", "builtin", "--dry-run"]).assert_exit(0);

    run.assert_unchanged();
    assert!(!world.path("trials").exists());
    assert_snapshot!(run.output(), @r"
    $ mqctl migrate prodmq --chart builtin --dry-run   [exit 0]
    test / rabbitmq / prodmq     Switch to the built-in chart with rabbitmq:4.0.5-management

      ~  Keep Secret prodmq            for applications, until `delete --purge`
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                 last, so that it has the newest metadata
      -  Delete the StatefulSet        Helm recreates it; volumes and Services are kept
      ~  Switch the Helm release       to the built-in chart
           Note: brokers will pause publishers instead of running out of memory; here, a watermark of 1.0 means 80% of the limit
      ~  Replace profiles/prodmq.yaml  saves the old one as profiles/prodmq.yaml.before-migrate

    New profile, based on what's deployed:
      format: 1
      namespace: rabbitmq
      version: 4.0.5
      replicas: 3
      storage: {size: 8Gi}
      resources: {limits: {memory: 384Mi}, requests: {cpu: 250m, memory: 256Mi}}
      configuration: |
        cluster_name = prodmq
        cluster_partition_handling = autoheal
        loopback_users.user = false
        prometheus.tcp.port = 9419
        vm_memory_high_watermark.relative = 1.0

      values:
        # Never change these names, paths and IDs. The brokers' data depends on them.
        selectorLabels: {app.kubernetes.io/instance: prodmq, app.kubernetes.io/name: rabbitmq}
        nodeNames: full
        storage: {mountPath: /opt/bitnami/rabbitmq/.rabbitmq/mnesia}

        # These match how the release ran with its previous chart.
        diskFreeLimit: 50MB
        networkPolicy: {enabled: false}
        podDisruptionBudget: {enabled: false}
        service:
          ports:
          - {name: amqp, port: 5672}
          - {name: epmd, port: 4369}
          - {name: dist, port: 25672}
          - {name: http-stats, port: 15672}

      Downtime    All queues are unavailable while the brokers are stopped
      Clients     None are connected
      Messages    No message loss is expected
      Unchanged   Volumes, node names, credentials, addresses and RabbitMQ version
      Rollback    Automatic if the new brokers don't serve, or data is missing
      Checks      A real run first compares a trial broker with yours, and tests the volumes
    ");
}

#[test]
fn switches_without_asking_for_the_release_name() {
    let world = on_bitnami();
    let run = world.run(&SWITCH).assert_exit(0);

    assert_settled_on(&world, Chart::Builtin);
    assert!(!run.comparison.is_empty(), "the data wasn't checked\n{run}");
    assert!(!world.path(DRAFT).exists());
    assert_snapshot!(read_file(&world, PROFILE_FILE), @"
    format: 1
    namespace: rabbitmq
    version: 4.0.5
    replicas: 3
    storage: {size: 8Gi}
    resources: {limits: {memory: 384Mi}, requests: {cpu: 250m, memory: 256Mi}}
    configuration: |
      cluster_name = prodmq
      cluster_partition_handling = autoheal
      loopback_users.user = false
      prometheus.tcp.port = 9419
      vm_memory_high_watermark.relative = 1.0

    values:
      # Never change these names, paths and IDs. The brokers' data depends on them.
      selectorLabels: {app.kubernetes.io/instance: prodmq, app.kubernetes.io/name: rabbitmq}
      nodeNames: full
      storage: {mountPath: /opt/bitnami/rabbitmq/.rabbitmq/mnesia}

      # These match how the release ran with its previous chart.
      diskFreeLimit: 50MB
      networkPolicy: {enabled: false}
      podDisruptionBudget: {enabled: false}
      service:
        ports:
        - {name: amqp, port: 5672}
        - {name: epmd, port: 4369}
        - {name: dist, port: 25672}
        - {name: http-stats, port: 15672}
    ");
}

#[test]
fn an_edited_draft_is_deployed_and_becomes_the_profile() {
    let world = on_bitnami();
    let unconfirmed = world.run(&["migrate", "prodmq", "--chart", "builtin"]).assert_exit(64);
    assert_no_broker_stopped(&world, &unconfirmed);

    let mirror = "mirror.example.com/rabbitmq";
    world.write(DRAFT, &format!("{}image: {{repository: {mirror}}}\n", read_file(&world, DRAFT)));
    let run = world.run(&SWITCH).assert_exit(0);

    let upgrade = run.plan_changes().into_iter().find(|call| call.fits(HELM_UPGRADE)).unwrap();
    assert_eq!(upgrade.input()["image"]["repository"], mirror);
    assert!(read_file(&world, PROFILE_FILE).contains(mirror));
}

#[track_caller]
fn assert_offers_side_by_side(world: &World) {
    let run = world.run(&with_release_name(&SWITCH)).assert_exit(78);
    run.assert_unchanged();
    run.hint_with("--as prodmq-next");
}

#[test]
fn refuses_without_persistence() {
    let world = on_bitnami();
    edit_object(&world, SET, |set| {
        set["spec"]["volumeClaimTemplates"] = json!([]);
        let volumes = set["spec"]["template"]["spec"]["volumes"].as_array_mut().unwrap();
        volumes.push(json!({"name": "data", "emptyDir": {}}));
    });
    assert_offers_side_by_side(&world);
}

#[test]
fn refuses_if_kubernetes_would_delete_the_volumes() {
    for event in ["whenScaled", "whenDeleted"] {
        let world = on_bitnami();
        edit_object(&world, SET, |set| {
            set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({event: "Delete"});
        });
        assert_offers_side_by_side(&world);
    }
}

#[test]
fn refuses_while_a_broker_is_down() {
    let world = on_bitnami();
    edit_object(&world, "pod.prodmq-1", |pod| pod["status"] = objects::unscheduled());
    edit_object(&world, SET, |set| set["status"]["readyReplicas"] = 2.into());
    assert_offers_side_by_side(&world);
}

#[test]
fn no_broker_stops_for_pods_that_would_not_work() {
    for (file, content) in [
        ("missing-images", "rabbitmq:"),
        ("data-access.prodmq-2", "missing"),
        ("data-access.prodmq-2", "denied schema.DAT"),
    ] {
        let world = on_bitnami();
        world.write(&format!("cluster/{file}"), content);

        let run = world.run(&with_release_name(&SWITCH)).assert_exit(78);
        assert_no_broker_stopped(&world, &run);
        run.hint_with("--as prodmq-next");
    }
}

#[test]
fn a_withdrawn_image_needs_the_release_name() {
    let world = on_bitnami_with_image("bitnami/rabbitmq");
    let refused = world.run(&SWITCH).assert_exit(64);
    assert!(refused.output().contains("bitnami/rabbitmq:4.0.5"), "{refused}");
    assert_no_broker_stopped(&world, &refused);

    world.run(&with_release_name(&SWITCH)).assert_exit(0);
    assert_settled_on(&world, Chart::Builtin);
}

#[test]
fn an_edit_outside_helm_needs_the_release_name() {
    let world = on_bitnami();
    edit_object(&world, SET, |set| {
        set["spec"]["template"]["spec"]["nodeSelector"] = json!({"disk": "ssd"});
    });

    let refused = world.run(&SWITCH).assert_exit(64);
    assert!(refused.output().contains("node selector"), "{refused}");
    assert_no_broker_stopped(&world, &refused);
}

#[test]
fn never_goes_back_from_a_first_broker_that_is_behind() {
    let world = on_bitnami();
    world.run_killed("kill/after", HELM_UPGRADE, &SWITCH);
    edit_object(&world, "pod.prodmq-0", |pod| pod["status"] = objects::unscheduled());

    let run = world.run(&ABANDON).assert_exit(78);
    run.assert_unchanged();
    run.hint_with("recover prodmq");
}

#[test]
fn a_failed_data_check_goes_back() {
    let world = hiding_messages();
    let run = world.run(&SWITCH).assert_exit(78);

    assert!(run.stderr.contains("mqctl rolled the change back"), "{run}");
    assert_settled_on(&world, Chart::Old);
}

const FORGED_BINDING: &str = "---
kind: ClusterRoleBinding
metadata: {name: forged}
roleRef: {kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: editor, namespace: rabbitmq}]
";

const OLD_RECORD: &str = "helm status prodmq * --revision 1*";

fn old_record_with(world: &World, object: &str) -> String {
    let manifest = format!("{}\n{object}", read_file(world, "previous/manifest"));
    json!({"version": 1, "manifest": manifest}).to_string()
}

fn rolls_back(run: &Transcript) -> bool {
    run.calls.iter().any(|call| call.fits("helm rollback *"))
}

#[test]
fn a_forged_record_is_reported_first_and_never_applied_unattended() {
    let world = hiding_messages();
    world.respond(OLD_RECORD, 0, &old_record_with(&world, FORGED_BINDING), "");

    let refused = world.run(&SWITCH).assert_exit(64);
    assert_no_broker_stopped(&world, &refused);
    for text in ["Review: ClusterRoleBinding/forged grants", "Not automatic", "--as prodmq-next"] {
        assert!(refused.output().contains(text), "{refused}");
    }
    let plan = world.run(&[&SWITCH[..], &["--dry-run", "-o", "json"]].concat()).assert_exit(0);
    assert!(plan.stdout.contains(r#""object": "ClusterRoleBinding/forged""#), "{plan}");

    // The release name allows the switch, but not the record.
    let failed = world.run(&with_release_name(&SWITCH)).assert_exit(3);
    assert!(!rolls_back(&failed) && failed.stderr.contains("needs a review"), "{failed}");

    assert!(!rolls_back(&world.run(&ABANDON).assert_exit(64)));
    world.run(&with_release_name(&ABANDON)).assert_exit(0);
    assert_settled_on(&world, Chart::Old);
}

#[test]
fn goes_back_to_a_privilege_that_the_old_profile_renders() {
    let world = hiding_messages();
    world.respond(OLD_RECORD, 0, &old_record_with(&world, FORGED_BINDING), "");
    let manifest = format!("{}\n{FORGED_BINDING}", read_file(&world, "previous/manifest"));
    let rendered = json!({"manifest": manifest}).to_string();
    world.respond("helm upgrade *bitnami-like* --dry-run *", 0, &rendered, "");

    world.run(&SWITCH).assert_exit(78);
    assert_settled_on(&world, Chart::Old);
}

#[test]
fn a_record_that_is_forged_while_the_brokers_stop_is_not_applied() {
    let world = on_bitnami();
    world.run_killed("kill/after", HELM_UPGRADE, &SWITCH);
    let forged = old_record_with(&world, FORGED_BINDING);
    world.respond_after("kubectl * scale * --replicas 1*", OLD_RECORD, 0, &forged, "");

    let run = world.run(&with_release_name(&ABANDON)).assert_exit(1);
    assert!(!rolls_back(&run) && run.stderr.contains("ClusterRoleBinding/forged"), "{run}");

    world.run(&SWITCH).assert_exit(64);
    world.run(&with_release_name(&SWITCH)).assert_exit(0);
    assert_settled_on(&world, Chart::Builtin);
}

#[test]
fn a_forbidden_read_leaves_the_new_brokers_running() {
    let world = on_bitnami();
    let refusal = "Error from server (Forbidden): User \"ci\" cannot list resource \"pods\"";
    let pods = "kubectl * get pods *";
    world.respond_after(HELM_UPGRADE, pods, 1, "", refusal);

    let run = world.run(&SWITCH).assert_exit(77);
    assert_eq!(deployed_chart(&world), Chart::Builtin, "{run}");
    assert_eq!(read_object(&world, SET)["spec"]["replicas"], 3);

    // Once the permission is granted, the same command finishes the switch.
    assert!(run.stderr.contains("ask an administrator for the `list pods` permission"), "{run}");
    world.forget_responses(pods);
    world.run(&SWITCH).assert_exit(0);
    assert_settled_on(&world, Chart::Builtin);
}

#[test]
fn an_accepted_difference_waives_nothing_else() {
    let setting = |key: &str| json!({"settings": {"rabbit": {key: {"plain": "1"}}}});
    let listener = |port: u16| json!({"port": port, "protocol": "amqp"});
    let open_port = |port| json!({"service": {"version": "4.0.5", "listeners": [listener(port)]}});

    let refusal = json!({"restriction": "backends", "reason": "no backend accepts it"});
    let no_login = json!({"login": {"reached": "nothing", "refusal": refusal}});
    let no_listener = json!({"listeners": []});

    for (old, now, chart) in [
        (setting("heartbeat"), &no_login, Chart::Old),
        (setting("auth_backends"), &no_login, Chart::Builtin),
        (open_port(5673), &no_listener, Chart::Old),
        (open_port(5672), &no_listener, Chart::Builtin),
    ] {
        let world = on_bitnami();
        world.object("effective.prodmq-0", &old);
        world.object("service-level.prodmq-0", now);

        world.run(&with_release_name(&SWITCH));
        assert_settled_on(&world, chart);
    }
}

#[test]
fn never_overwrites_a_config_map_of_the_user() {
    for (key, exit_code) in [("shop.properties", 78), ("rabbitmq.conf", 0)] {
        let world = on_bitnami();
        let extra =
            json!({"kind": "ConfigMap", "metadata": {"name": "prodmq-config"}, "data": {key: ""}});
        let manifest = format!("{}\n---\n{extra}\n", read_file(&world, "previous/manifest"));
        world.respond_first("helm get manifest prodmq --revision 1 *", &manifest);

        let run = world.run(&with_release_name(&SWITCH)).assert_exit(exit_code);
        if exit_code != 0 {
            assert!(run.stderr.contains("would overwrite `ConfigMap/prodmq-config`"), "{run}");
            assert_no_broker_stopped(&world, &run);
        }
    }
}

#[test]
fn a_denied_request_brings_the_stopped_brokers_back() {
    let world = on_bitnami();
    let refusal = "statefulsets.apps \"prodmq\" is forbidden: User \"ci\" cannot delete it";
    world.respond("kubectl * delete * statefulset/prodmq*", 1, "", refusal);

    let run = world.run(&SWITCH).assert_exit(77);
    assert!(
        run.stderr.contains("ask an administrator") && !run.stderr.contains("correct"),
        "{run}"
    );
    assert_settled_on(&world, Chart::Old);
}

#[test]
fn an_expired_login_says_that_the_brokers_may_be_stopped() {
    let world = on_bitnami();
    let expired = "error: You must be logged in to the server (Unauthorized)";
    world.respond_after("kubectl * scale * --replicas 0*", "kubectl * get *", 1, "", expired);

    let run = world.run(&SWITCH).assert_exit(77);
    for text in ["may all be stopped", "log in again", "mqctl abandon prodmq"] {
        assert!(run.stderr.contains(text), "{run}");
    }

    world.forget_responses("kubectl * get *");
    for (command, chart) in [(&SWITCH[..], Chart::Builtin), (&ABANDON, Chart::Old)] {
        let world = world.copy();
        world.run(command).assert_exit(0);
        assert_settled_on(&world, chart);
    }
}

#[test]
fn going_back_starts_the_peers_of_a_waiting_broker_only_if_it_is_the_newest() {
    for is_newest in [true, false] {
        let world = on_bitnami();
        world.run_killed("kill/after", HELM_UPGRADE, &SWITCH);
        if !is_newest {
            for pod in PODS {
                edit_object(&world, &format!("pod.{pod}"), |it| {
                    it["status"] = objects::running(false);
                });
            }
        }

        // The old chart only creates the first pod, whose broker saw none of the others stop.
        PODS[1..].iter().for_each(|pod| world.remove(&format!("previous/pod.{pod}")));
        world.write(
            "previous/pod.prodmq-0",
            &objects::pod(PODS[0], &objects::running(false)).to_string(),
        );
        let waiting = "Waiting for Mnesia tables for 30000 ms, 9 retries left";
        world.write("previous/log.prodmq-0", &with_pod_prefix(PODS[0], waiting));
        world.answer(
            "*mqctl_cluster:evidence*",
            &json!({"running": false, "khepri": false, "downs": []}),
        );
        world.respond("kubectl * create *pod-index*", 0, "{}", "");

        let run = world.run(&with_release_name(&ABANDON));
        assert!(rolls_back(&run), "{run}");
        assert_eq!(
            run.calls.iter().any(|call| call.stdin.contains("pod-index")),
            is_newest,
            "{run}"
        );
    }
}

#[test]
fn going_back_keeps_what_has_changed_in_the_secret() {
    const RECORD: &str = "secret.sh.helm.release.v1.prodmq.v1";
    let world = hiding_messages();
    world.object(RECORD, &helm_record(1, &read_file(&world, "previous/manifest"), "superseded"));
    let renewed = base64("renewed-by-hand");
    edit_object(&world, "secret.prodmq", |secret| {
        secret["data"]["tls.key"] = renewed.clone().into();
    });

    let run = world.run(&[&SWITCH[..], &["-vv"]].concat()).assert_exit(78);
    let rolled_back_to = ReleaseRecord::read(&read_object(&world, RECORD)).unwrap();
    assert!(rolled_back_to.manifest().contains(&renewed), "{run}");
    assert!(!run.output().contains(&renewed), "{run}");
}

#[test]
fn a_plugin_that_stored_objects_need_is_required_even_without_a_trial() {
    let world = on_bitnami();

    // A trial broker never gets a volume that may hold live data.
    let shared = json!({"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}});
    let next = rendered_manifest("switched")
        .replace("      volumes:\n", &format!("      volumes:\n        - {shared}\n"));
    world.object("next", &json!({"manifest": next}));
    let plugins = json!({"rabbitmq_delayed_message_exchange": "objects"});
    world.object("effective.prodmq-1", &json!({"plugins": plugins}));

    let run = world.run(&with_release_name(&SWITCH)).assert_exit(78);
    assert!(run.stderr.contains("would lack plugin `rabbitmq_delayed_message_exchange`"), "{run}");
    assert!(!world.path("trials").exists());
    assert_no_broker_stopped(&world, &run);
}

#[test]
fn running_brokers_are_never_replaced_with_an_image_that_is_gone() {
    let world = hiding_messages();
    world.write("cluster/missing-images", "docker.io/bitnamilegacy/");

    for args in [&SWITCH[..], &ABANDON] {
        let run = world.run(&with_release_name(args));
        assert_ne!(run.code, Some(0), "{run}");
        assert_eq!(deployed_chart(&world), Chart::Builtin, "{run}");
        assert_eq!(read_object(&world, SET)["spec"]["replicas"], 3, "{run}");
    }

    // The loss is only reported once, so a second run mustn't quietly accept it.
    world.run(&SWITCH).assert_exit(64);
    let recover = world.run(&["recover", "prodmq", "--yes"]).assert_exit(1);
    assert!(recover.stdout.contains("mqctl abandon prodmq"), "{recover}");
}

#[test]
fn a_killed_switch_can_be_finished_or_abandoned() {
    World::after_each_kill(on_bitnami, &SWITCH, |world| {
        let finished = world.copy();
        finished.run(&SWITCH).assert_exit(0);
        assert_settled_on(&finished, Chart::Builtin);

        // The profile only changes after the data check, and from then on the way is forward.
        let chart = chart_in(world, PROFILE_FILE);
        if chart == Chart::Builtin {
            world.run(&ABANDON).assert_exit(78).hint_with("migrate prodmq");
            world.run(&["migrate", "prodmq", "--yes"]).assert_exit(0);
        } else {
            world.run(&ABANDON).assert_exit(0);
        }
        assert_settled_on(world, chart);
    });
}

#[test]
fn a_killed_abandon_can_be_repeated() {
    let interrupted = on_bitnami();
    interrupted.run_killed("kill/after", HELM_UPGRADE, &SWITCH);

    World::after_each_kill(
        || interrupted.copy(),
        &ABANDON,
        |world| {
            world.run(&ABANDON).assert_exit(0);
            assert_settled_on(world, Chart::Old);
        },
    );
}

#[test]
fn no_secret_leaks_in_either_direction() {
    for (world, exit_code) in [(on_bitnami(), 0), (hiding_messages(), 78)] {
        let plan = world.run(&[&SWITCH[..], &["--dry-run", "-o", "json"]].concat()).assert_exit(0);
        without_secrets(&plan);
        let run = world.run(&[&SWITCH[..], &["--diff", "-vv"]].concat()).assert_exit(exit_code);
        without_secrets(&run);

        let mut files = world.files();
        files.remove(SECRETS_FILE);
        let files = files.values().map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let journals = run.journal_calls.iter().map(|call| call.stdin.clone());
        for written in files.chain(journals).chain([read_file(&world, "trials")]) {
            for secret in [PASSWORD, COOKIE, &base64(PASSWORD), &base64(COOKIE)] {
                assert!(!written.contains(secret), "{written}");
            }
        }
    }
}
