//! External charts: values, names and labels, and a recovery with ordered pods.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::charts::{
    external_chart_profile, external_release, stable_with_parallel_pods, use_external_chart,
};
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::deadlock_on_chart;
use crate::harness::abbreviations::abbreviate;
use crate::harness::world::World;

const ORDERED: &str = ", podManagementPolicy: OrderedReady";

/// Returns the values that an install passes to Helm.
fn values_of(chart: &str) -> String {
    let world = World::new();
    use_external_chart(&world, chart, "");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let call =
        run.calls.iter().find(|call| call.args.iter().any(|arg| arg == "--install")).unwrap();
    assert!(call.args.contains(&format!("profiles/../charts/{chart}-like")), "{run}");
    assert!(!run.wrote.iter().any(|file| file.contains("built-in chart")), "{run}");
    let values: Value = serde_json::from_str(&call.stdin).unwrap();
    values.to_string()
}

#[test]
fn passes_values_under_the_keys_of_each_chart() {
    assert_snapshot!(values_of("stable"), @r#"{"fullnameOverride":"prodmq","image":{"registry":"docker.io","repository":"library/rabbitmq","tag":"4.3.8-management"},"livenessProbe":{"initialDelaySeconds":600},"persistence":{"size":"8Gi"},"podManagementPolicy":"Parallel","rabbitmq":{"existingErlangSecret":"prodmq-mqctl-credentials","existingPasswordSecret":"prodmq-mqctl-credentials","username":"user"},"replicas":3}"#);
    assert_snapshot!(values_of("cloudpirates"), @r#"{"auth":{"existingSecret":"prodmq-mqctl-credentials","username":"user"},"fullnameOverride":"prodmq","image":{"registry":"docker.io","repository":"library/rabbitmq","tag":"4.3.8-management"},"livenessProbe":{"initialDelaySeconds":600},"peerDiscoveryK8sPlugin":{"enabled":true},"persistence":{"size":"8Gi"},"replicaCount":3}"#);
    assert_snapshot!(values_of("groundhog2k"), @r#"{"authentication":{"erlangCookie":{"secretKey":"erlang-cookie"},"existingSecret":"prodmq-mqctl-credentials","password":{"secretKey":"password"},"user":{"secretKey":"username"}},"fullnameOverride":"prodmq","image":{"registry":"docker.io","repository":"library/rabbitmq","tag":"4.3.8-management"},"k8sPeerDiscoveryPlugin":{"enabled":true},"podManagementPolicy":"Parallel","replicaCount":3,"startupProbe":{"failureThreshold":75},"storage":{"requestedSize":"8Gi"},"terminationGracePeriodSeconds":120}"#);
    assert_snapshot!(values_of("bitnami"), @r#"{"auth":{"existingErlangSecret":"prodmq-mqctl-credentials","existingPasswordSecret":"prodmq-mqctl-credentials","username":"user"},"customLivenessProbe":{"exec":{"command":["rabbitmq-diagnostics","-q","ping"]},"failureThreshold":6,"initialDelaySeconds":120,"periodSeconds":30,"timeoutSeconds":20},"customReadinessProbe":{"exec":{"command":["sh","-c","! pgrep -f '^/bin/bash /opt/bitnami/scripts/rabbitmq/entrypoint.sh' && rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_local_alarms"]},"initialDelaySeconds":10,"periodSeconds":30,"timeoutSeconds":20},"fullnameOverride":"prodmq","global":{"security":{"allowInsecureImages":true}},"image":{"registry":"docker.io","repository":"library/rabbitmq","tag":"4.3.8-management"},"persistence":{"size":"8Gi"},"podManagementPolicy":"Parallel","replicaCount":3,"resources":{"limits":{"ephemeral-storage":"2Gi","memory":"1Gi"},"requests":{"cpu":"250m","ephemeral-storage":"50Mi","memory":"1Gi"}}}"#);
}

#[test]
fn finds_objects_by_the_label_of_stable() {
    let world = World::new();
    use_external_chart(&world, "stable", "");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    let looks = run.calls.iter().filter(|call| call.fits("* get statefulsets --selector *"));
    let labels: Vec<&String> = looks
        .map(|call| &call.args[call.args.iter().position(|a| a == "--selector").unwrap() + 1])
        .collect();
    assert!(
        !labels.is_empty() && labels.iter().all(|label| *label == "release=prodmq"),
        "{labels:?}"
    );
}

#[test]
fn shows_how_a_profile_maps_to_another_chart() {
    let world = World::new();
    use_external_chart(&world, "bitnami", "");
    let run = world.run(&["export", "prodmq", "values", "--offline"]).assert_exit(0);
    assert_snapshot!(run.stdout, @r#"
    # Exported by mqctl from profile prodmq, for chart rabbitmq 16.0.16.
    # Deploy it as release prodmq in namespace rabbitmq. The brokers need Secret prodmq-mqctl-credentials.
    auth:
      existingErlangSecret: prodmq-mqctl-credentials
      existingPasswordSecret: prodmq-mqctl-credentials
      username: user
    customLivenessProbe:
      exec:
        command:
        - rabbitmq-diagnostics
        - -q
        - ping
      failureThreshold: 6
      initialDelaySeconds: 120
      periodSeconds: 30
      timeoutSeconds: 20
    customReadinessProbe:
      exec:
        command:
        - sh
        - -c
        - "! pgrep -f '^/bin/bash /opt/bitnami/scripts/rabbitmq/entrypoint.sh' && rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_local_alarms"
      initialDelaySeconds: 10
      periodSeconds: 30
      timeoutSeconds: 20
    fullnameOverride: prodmq
    global:
      security:
        allowInsecureImages: true
    image:
      registry: docker.io
      repository: library/rabbitmq
      tag: 4.3.8-management
    persistence:
      size: 8Gi
    podManagementPolicy: Parallel
    replicaCount: 3
    resources:
      limits:
        ephemeral-storage: 2Gi
        memory: 1Gi
      requests:
        cpu: 250m
        ephemeral-storage: 50Mi
        memory: 1Gi
    "#);
}

#[test]
fn skips_an_upgrade_without_changes() {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    run.assert_unchanged();
    assert!(run.stdout.contains("nothing to change (revision 1, 3 brokers ready)"), "{run}");
}

#[test]
fn resolves_a_deadlock_of_stable_and_restores_its_policy() {
    let world = deadlock_on_chart("stable", ORDERED);
    assert_snapshot!(abbreviate(&recovery_summary(&world.run(&RECOVER_AUTO).assert_exit(0))), @r#"
    prodmq is back up.
    Recovery strategies
      1   start all brokers together   loses nothing   about 30 s   recommended

       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    test / rabbitmq / prodmq     Recovery: start all brokers together

      ~  Update Service prodmq-headless  publishes unready pods so that waiting brokers can find each other
      ~  Recreate StatefulSet prodmq     as Parallel, so that all pods start together
      ·  Wait for 3 brokers              up to 10m
      ~  Restore ordered startup         recreates the StatefulSet as OrderedReady; the pods keep running

       0.0s Service prodmq-headless now publishes unready pods
       0.0s Recreated StatefulSet prodmq
       0.0s 3 brokers are ready
       0.0s Restored ordered startup
       0.0s The cluster is healthy, and `user` can log in
       0.0s 37 queues, each with a leader, 1,204 messages
       0.0s Checked all queues
    kubectl TARGET create '--validate=false' --filename - --output json (2 pods that read volumes)
    kubectl TARGET delete --ignore-not-found '--wait=false' pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET patch service prodmq-headless --field-manager mqctl --type merge --patch '{"spec":{"publishNotReadyAddresses":true}}'
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=false' pod/prodmq-0
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET delete --ignore-not-found '--cascade=orphan' '--wait=false' statefulset/prodmq
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "OrderedReady", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    "#);
}

#[test]
fn a_recovery_ends_with_the_original_policy_even_if_it_is_interrupted() {
    for values in ["", ORDERED] {
        let world = deadlock_on_chart("bitnami", values);
        world.run_killed("kill/after", "kubectl * apply * --field-manager helm *", &RECOVER_AUTO);
        let run = world.run(&RECOVER_AUTO).assert_exit(0);

        let read = |file| std::fs::read_to_string(world.path(file)).unwrap();
        assert!(read("cluster/statefulset.prodmq").contains("OrderedReady"), "{run}");
        assert_eq!(read("work/profiles/prodmq.yaml"), external_chart_profile("bitnami", values));
    }
}

#[test]
fn applies_ordered_startup_to_an_existing_release() {
    let world = stable_with_parallel_pods(ORDERED);
    let manifest = |policy| stateful_set_with_policy(policy, false).to_string();
    world.write("cluster/manifest", &manifest("Parallel"));
    world.write("cluster/next", &json!({"manifest": manifest("OrderedReady")}).to_string());

    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("hint: mqctl upgrade prodmq --recreate-statefulset"), "{run}");

    let run =
        world.run(&["upgrade", "prodmq", "--recreate-statefulset", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("Delete StatefulSet prodmq"), "{run}");
}

#[test]
fn reports_a_policy_that_has_not_been_applied() {
    let drift = "the StatefulSet is Parallel, but the profile requires OrderedReady";
    let status = |more: &str| stable_with_parallel_pods(more).run(&["status", "prodmq"]).stdout;
    assert!(status(ORDERED).contains(drift), "{}", status(ORDERED));
    assert!(!status(", podManagementPolicy: Parallel").contains("OrderedReady"));
    let listed = |more: &str| {
        stable_with_parallel_pods(more).run(&["status", "prodmq", "-o", "json"]).json()["drift"]
            .clone()
    };
    let policy = |listed: &Value| {
        listed.as_array().unwrap().iter().find(|one| one["kind"] == "podManagementPolicy").cloned()
    };
    let there = policy(&listed(ORDERED)).unwrap();
    assert_eq!((&there["desired"], &there["actual"]), (&json!("OrderedReady"), &json!("Parallel")));
    assert!(there["fix"].to_string().contains("upgrade prodmq --recreate-statefulset"), "{there}");
    assert_eq!(policy(&listed(", podManagementPolicy: Parallel")), None);
}

/// The last revision says `OrderedReady`, but the StatefulSet is `Parallel`.
#[test]
fn updates_the_pod_management_policy_in_the_helm_record() {
    let world = stable_with_parallel_pods(", podManagementPolicy: Parallel");
    let manifest = |policy: &str| {
        format!(
            "---\nkind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  podManagementPolicy: {policy}\n  replicas: 3\n"
        )
    };
    world.write("cluster/manifest", &manifest("OrderedReady"));
    world.write("cluster/next", &json!({"manifest": manifest("Parallel")}).to_string());
    let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
    assert!(run.stdout.contains("spec.podManagementPolicy: OrderedReady -> Parallel"), "{run}");
}

#[test]
fn a_chart_with_a_longer_name_is_another_chart() {
    let world = World::installed();
    use_external_chart(&world, "stable", "");
    world.object("release", &external_release("ha-1.47.1"));
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("already exists with chart `rabbitmq-ha-1.47.1`"), "{run}");
}
