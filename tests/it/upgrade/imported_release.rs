//! The first upgrade of a plain Helm release. The pods switch to mqctl's Secret, and the old Secret
//! is kept for applications.

use insta::assert_snapshot;
use mqctl::helm::record::ReleaseRecord;
use serde_json::{Value, json};

use crate::fixtures::assertions::assert_not_leaked;
use crate::fixtures::charts::{external_release, helm_record};
use crate::fixtures::cluster::read_file;
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::plain_helm::{Family, bitnami, installed_by_helm, stable};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const MINE: &str = "prodmq-mqctl-credentials";

/// An imported release, and the next revision that Helm would render.
fn taken_over(family: &Family) -> World {
    let world = installed_by_helm(family);
    let chart = format!("./charts/{}-like", family.chart);
    world
        .run(&["init", "prodmq", "--from-release", "prodmq", "--chart", &chart, "--yes"])
        .assert_exit(0);
    world.write("cluster/next", &json!({"manifest": family.manifest(MINE)}).to_string());
    // What the upgrade puts into the cluster.
    let mut set = family.stateful_set(MINE);
    set["metadata"]["generation"] = 2.into();
    set["status"] = json!({"observedGeneration": 2, "updatedReplicas": 3, "readyReplicas": 3});
    world.chart("statefulset.prodmq", &set);
    let release = |revision: &str| {
        let mut release = external_release(family.version);
        release["revision"] = revision.into();
        release
    };
    world.chart("release", &release("REVISION"));
    world
}

fn without_calls(run: &Transcript) -> String {
    run.output()
        .lines()
        .filter(|line| !line.contains("Saved the definitions to"))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn plan_explains_the_change_of_the_secret() {
    assert_snapshot!(taken_over(&stable()).run(&["plan", "prodmq"]).assert_exit(0).stdout, @r"
    test / rabbitmq / prodmq     Upgrade: stable rabbitmq-6.18.2 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Keep Secret prodmq        for applications, until `delete --purge`
      ~  Upgrade the Helm release  1 object changed
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].env[RABBITMQ_DEFAULT_PASS].valueFrom.secretKeyRef.name: prodmq -> prodmq-mqctl-credentials
               spec.template.spec.containers[rabbitmq].env[RABBITMQ_ERL_COOKIE].valueFrom.secretKeyRef.name: prodmq -> prodmq-mqctl-credentials
           livenessProbe.initialDelaySeconds: 600   a broker may wait 300 s for its peers, but the default probe kills it after 270 s
           The pods will restart to read the cookie and password from Secret prodmq-mqctl-credentials instead of prodmq
      ~  Roll out the change       prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No queue holds transient messages right now
      Rollback   None, because secrets are replaced too

    forecast: potential problems and how to prevent them
      GRACE  a broker that takes more than 30 s to stop is killed and loses unconfirmed messages
             fix: use a chart that sets terminationGracePeriodSeconds to 120 or more
    ");
    let run = taken_over(&bitnami())
        .run(&["plan", "prodmq", "--detailed-exitcode", "-vv"])
        .assert_exit(2);
    assert!(run.stdout.contains("Keep Secret prodmq"), "{run}");
    [PASSWORD, COOKIE].iter().for_each(|secret| assert_not_leaked(secret, &run));
}

/// Helm 4 uses server-side apply and fails if another program manages a field.
#[test]
fn takes_ownership_of_changed_fields_for_helm_4() {
    let world = taken_over(&stable());
    world.write(
        "cluster/dry-run.StatefulSet",
        "error: Apply failed with 1 conflict: conflict with \"kubectl-patch\" using apps/v1: .spec.replicas\n",
    );
    let run = world.run(&["plan", "prodmq", "-v"]).assert_exit(0);
    let order =
        ["Save the definitions", "Keep Secret prodmq", "Reset 1 field", "Upgrade the Helm release"];
    let places = order.map(|step| run.stdout.find(step).unwrap_or_else(|| panic!("{step}: {run}")));
    assert!(places.is_sorted(), "{run}");
}

#[test]
fn keeps_the_secret_of_the_chart_even_if_no_pod_uses_it() {
    let world = taken_over(&stable());
    let run = world.run(&UPGRADE).assert_exit(0);
    [PASSWORD, COOKIE].iter().for_each(|secret| assert_not_leaked(secret, &run));
    assert_snapshot!(abbreviate(&without_calls(&run)), @r"
    $ mqctl upgrade prodmq --yes   [exit 0]
    prodmq is ready.
    test / rabbitmq / prodmq     Upgrade: stable rabbitmq-6.18.2 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Keep Secret prodmq        for applications, until `delete --purge`
      ~  Upgrade the Helm release  1 object changed
           ~ StatefulSet/prodmq
               spec.template.spec.containers[rabbitmq].env[RABBITMQ_DEFAULT_PASS].valueFrom.secretKeyRef.name: prodmq -> prodmq-mqctl-credentials
               spec.template.spec.containers[rabbitmq].env[RABBITMQ_ERL_COOKIE].valueFrom.secretKeyRef.name: prodmq -> prodmq-mqctl-credentials
           livenessProbe.initialDelaySeconds: 600   a broker may wait 300 s for its peers, but the default probe kills it after 270 s
           The pods will restart to read the cookie and password from Secret prodmq-mqctl-credentials instead of prodmq
      ~  Roll out the change       prodmq-2, prodmq-1, prodmq-0: each must serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No queue holds transient messages right now
      Rollback   None, because secrets are replaced too

    forecast: potential problems and how to prevent them
      GRACE  a broker that takes more than 30 s to stop is killed and loses unconfirmed messages
             fix: use a chart that sets terminationGracePeriodSeconds to 120 or more

       0.0s Kept Secret prodmq
       0.0s Upgraded the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
    ");
    let lines: Vec<String> = run
        .plan_changes()
        .iter()
        .map(|call| call.to_string().lines().next().unwrap().to_owned())
        .collect();
    assert_snapshot!(lines.join("\n"), @r#"
    kubectl --context test --namespace rabbitmq patch secret prodmq-mqctl-credentials --type merge --patch-file /dev/stdin
    kubectl --context test --namespace rabbitmq annotate secret prodmq --overwrite 'helm.sh/resource-policy=keep'
    kubectl --context test --namespace rabbitmq patch statefulset prodmq --field-manager mqctl-rollout --type merge --patch '{"metadata":{"annotations":{"mqctl/rollout-paused":"true"}},"spec":{"updateStrategy":{"rollingUpdate":{"partition":64},"type":"RollingUpdate"}}}'
    helm upgrade --install prodmq profiles/../charts/stable-like --disable-openapi-validation --values - --history-max 10 --timeout 600s --namespace rabbitmq --kube-context test
    kubectl --context test --namespace rabbitmq patch statefulset prodmq --field-manager mqctl-rollout --type merge --patch '{"metadata":{"annotations":{"mqctl/rollout-paused":null}},"spec":{"updateStrategy":{"rollingUpdate":null,"type":"RollingUpdate"}}}'
    "#);
    assert!(read_file(&world, "cluster/secret.prodmq").contains("keep"), "{run}");
    assert!(!read_file(&world, &format!("cluster/secret.{MINE}")).contains("outgoing"), "{run}");
    world.write("cluster/manifest", &stable().manifest(MINE));
    world.run(&UPGRADE).assert_exit(0).assert_unchanged();
}

#[test]
fn the_secret_survives_an_interrupted_upgrade() {
    World::after_each_kill(
        || taken_over(&stable()),
        &UPGRADE,
        |world| {
            let is_upgraded = read_file(world, "cluster/statefulset.prodmq").contains(MINE);
            if is_upgraded {
                world.write("cluster/manifest", &stable().manifest(MINE));
            }

            let run = world.run(&UPGRADE).assert_exit(0);
            assert!(read_file(world, "cluster/secret.prodmq").contains("keep"), "{run}");

            world.write("cluster/manifest", &stable().manifest(MINE));
            world.run(&UPGRADE).assert_exit(0).assert_unchanged();
        },
    );
}

#[test]
fn keeps_a_secret_that_the_chart_did_not_create() {
    let family = stable();
    let world = taken_over(&family);
    world.write("cluster/manifest", &family.manifest("mine"));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        !run.stdout.contains("Keep Secret")
            && run.stdout.contains("secretKeyRef.name: mine -> prodmq-mqctl-credentials"),
        "{run}"
    );
}

#[test]
fn keeps_a_secret_with_the_resource_policy_keep() {
    let world = taken_over(&stable());
    let kept = read_file(&world, "cluster/manifest")
        .replace("\"annotations\":{", "\"annotations\":{\"helm.sh/resource-policy\":\"keep\",");
    world.write("cluster/manifest", &kept);
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        !run.stdout.contains("Keep Secret") && !run.stdout.contains("- Secret/prodmq"),
        "{run}"
    );
}

fn upgraded() -> World {
    let world = taken_over(&stable());
    world.run(&UPGRADE).assert_exit(0);
    world.write("cluster/manifest", &stable().manifest(MINE));
    world
}

#[test]
fn only_a_purge_deletes_the_kept_secret() {
    let world = upgraded();
    for command in ["delete", "install", "delete"] {
        let run = world.run(&[command, "prodmq", "--yes"]).assert_exit(0);
        assert!(world.path("cluster/secret.prodmq").exists(), "{run}");
    }

    let run = world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(!world.path("cluster/secret.prodmq").exists(), "{run}");
}

#[test]
fn a_kept_secret_does_not_prevent_a_rollback() {
    let world = upgraded();
    let mut set = stable().stateful_set(MINE);
    set["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 200.into();
    world.write("cluster/next", &json!({"manifest": format!("---\n{set}\n")}).to_string());

    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(run.stdout.contains("Automatic if a broker fails"), "{run}");
}

#[test]
fn an_uninstall_before_the_first_upgrade_keeps_the_secret() {
    const RECORD: &str = "secret.sh.helm.release.v1.prodmq.v1";
    let world = taken_over(&stable());
    world.object(RECORD, &helm_record(1, &stable().manifest("prodmq"), "deployed"));

    let run = world.run(&["delete", "prodmq", "--yes", "-vv"]).assert_exit(0);
    assert_eq!(world.journal()["replacedSecrets"], json!(["prodmq"]), "{run}");

    let patched = serde_json::from_str(&read_file(&world, &format!("cluster/{RECORD}"))).unwrap();
    let manifest = ReleaseRecord::read(&patched).unwrap().manifest().to_owned();
    assert_eq!(manifest.matches(r#""helm.sh/resource-policy":"keep""#).count(), 1, "{manifest}");
    assert!(!run.output().contains(patched["data"]["release"].as_str().unwrap()), "{run}");
}

#[test]
fn with_another_helm_driver_that_uninstall_needs_the_release_name() {
    let world = taken_over(&stable());
    let run = world.run_with(("HELM_DRIVER", "configmap"), &["delete", "prodmq", "--yes"]);
    assert!(run.stderr.contains("Helm will delete Secret prodmq"), "{run}");
    run.assert_exit(64).assert_unchanged();
}

/// The next revision drops a Secret and a ConfigMap, both named `prodmq`, but has this volume.
fn mounting_a_dropped_object(volume: &Value) -> World {
    let world = taken_over(&stable());
    let config_map = objects::named("ConfigMap", "prodmq");
    world.object("configmap.prodmq", &config_map);
    world.write("cluster/manifest", &format!("{}---\n{config_map}\n", stable().manifest("prodmq")));

    let mut set = stable().stateful_set(MINE);
    let pod = &mut set["spec"]["template"]["spec"];
    pod["volumes"] = json!([volume]);
    pod["initContainers"] =
        json!([{"name": "setup", "volumeMounts": [{"name": "old", "mountPath": "/old"}]}]);
    world.write("cluster/next", &json!({"manifest": format!("---\n{set}\n")}).to_string());
    world
}

#[test]
fn pods_may_still_mount_the_kept_secret() {
    let volume = json!({"name": "old", "secret": {"secretName": "prodmq"}});
    mounting_a_dropped_object(&volume).run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn the_kept_secret_does_not_stand_in_for_a_config_map_of_the_same_name() {
    let volume = json!({"name": "old", "configMap": {"name": "prodmq"}});
    let run = mounting_a_dropped_object(&volume).run(&UPGRADE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("ConfigMap"), "{run}");
}
