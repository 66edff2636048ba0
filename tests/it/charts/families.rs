//! How `plan` corrects external charts' defaults, and other differences between chart
//! families: names, claims and force boot support.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::recovery_summary;
use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::RECOVER_AUTO;
use crate::fixtures::outages::{ordered_deadlock, switch_to_khepri};
use crate::fixtures::releases::DEPLOYED_MANIFEST;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

fn plan(chart: &str, tag: &str, more: &str) -> Transcript {
    let world = World::new();
    use_external_chart(&world, chart, more);
    let file = world.path("work/profiles/prodmq.yaml");
    let text = std::fs::read_to_string(&file).unwrap().replace("4.3.8-management", tag);
    std::fs::write(file, text).unwrap();
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    run
}

#[test]
fn plan_names_corrected_chart_defaults() {
    assert_snapshot!(plan("cloudpirates", "4.0.5-management", "").stdout, @r"
    test / rabbitmq / prodmq     Install: cloudpirates rabbitmq-0.21.18 · RabbitMQ 4.0.5-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Create Secret prodmq                    for applications to read
      +  Install the Helm release                1 StatefulSet, 2 Services, and the chart's other objects
           podManagementPolicy: OrderedReady                   Mnesia brokers that start together can load stale metadata after a crash
           peerDiscoveryK8sPlugin.enabled: true                without it, the brokers won't form a cluster
           serviceAccount.automountServiceAccountToken: true   before 4.1, brokers need the token to discover peers through the API server
           livenessProbe.initialDelaySeconds: 600              a broker may wait 300 s for its peers, but the default probe kills it after 180 s
    ");
    assert_snapshot!(plan("groundhog2k", "4.3.8-management", "").stdout, @"
    test / rabbitmq / prodmq     Install: groundhog2k rabbitmq-2.3.6 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, and the chart's other objects
           podManagementPolicy: Parallel          pods that start in order wait for each other forever after a full shutdown
           k8sPeerDiscoveryPlugin.enabled: true   without it, the brokers won't form a cluster
           startupProbe.failureThreshold: 75      a broker may wait 300 s for its peers, which is all the default probe allows
           terminationGracePeriodSeconds: 120     a stopping broker waits for its queues to be replicated, and the default is only 50 s
    ");
    assert_snapshot!(plan("bitnami", "4.1.3", ", resources: {limits: {memory: 1Gi}}").stdout, @r"
    test / rabbitmq / prodmq     Install: bitnami rabbitmq-16.0.16 · RabbitMQ 4.1.3 · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Create Secret prodmq                    for applications to read
      +  Install the Helm release                1 StatefulSet, 2 Services, and the chart's other objects
           customLivenessProbe    the default probe logs in, so it kills the brokers after a password change
           customReadinessProbe   the default probe logs in, so all pods become unready after a password change
    ");
}

#[test]
fn does_not_correct_values_of_the_profile() {
    let run = plan(
        "groundhog2k",
        "4.3.8",
        ", podManagementPolicy: OrderedReady, startupProbe: {failureThreshold: 40}",
    );
    assert!(
        !run.stdout.contains("podManagementPolicy") && !run.stdout.contains("failureThreshold"),
        "{run}"
    );
    assert!(run.stdout.contains("k8sPeerDiscoveryPlugin.enabled: true"), "{run}");
}

/// Installed the way plain Helm would, with a chart from this family and ordered pods.
fn in_order(chart: &str) -> World {
    let world = World::installed();
    use_external_chart(&world, chart, "");
    world.object("release", &external_release("1.0.0"));
    let mut set = stateful_set_with_policy("OrderedReady", false);
    set["status"]["readyReplicas"] = 3.into();
    world.object("statefulset.prodmq", &set);
    world
}

/// Returns the values for the next revision.
fn rendered(run: &Transcript) -> Value {
    let render = run.calls.iter().find(|call| call.stdin.contains("fullnameOverride")).unwrap();
    serde_json::from_str(&render.stdin).unwrap()
}

#[test]
fn keeps_an_ordered_statefulset() {
    for (chart, policy) in [
        ("bitnami", Value::Null),
        ("groundhog2k", Value::Null),
        ("cloudpirates", json!("OrderedReady")),
    ] {
        let run = in_order(chart).run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
        assert_eq!(rendered(&run)["podManagementPolicy"], policy, "{run}");
        run.assert_unchanged();
    }
}

#[test]
fn an_unpaced_rollout_depends_on_the_hook_of_the_chart() {
    for (chart, order) in [
        (
            "cloudpirates",
            "prodmq-2, prodmq-1, prodmq-0: Kubernetes restarts them even if a queue loses quorum",
        ),
        (
            "groundhog2k",
            "prodmq-2, prodmq-1, prodmq-0: Kubernetes restarts each once it's safe to stop",
        ),
    ] {
        let world = in_order(chart);
        let claim = if chart == "groundhog2k" { "name: rabbitmq-volume" } else { "name: data" };
        let strategy = "  updateStrategy: {rollingUpdate: {partition: 0}}\n  replicas:";
        let deployed =
            DEPLOYED_MANIFEST.replace("name: data", claim).replace("  replicas:", strategy);
        world.use_stateful_set_of(&deployed);
        world.write("cluster/manifest", &deployed);
        world.object("next", &json!({"manifest": deployed.replace("512Mi", "1Gi")}));

        let run = world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0);
        assert!(run.stdout.contains(order), "{run}");
    }
}

#[test]
fn rejects_a_force_boot_by_chart_that_cannot_work() {
    for (chart, why) in [
        ("cloudpirates", "the `cloudpirates` chart has no force boot setting"),
        (
            "groundhog2k",
            "the `groundhog2k` chart force-boots from a postStart hook, which runs too late \
             and kills the pod if it fails",
        ),
    ] {
        let world = ordered_deadlock();
        use_external_chart(&world, chart, "");
        let args = [
            "force-boot",
            "prodmq",
            "--broker",
            "prodmq-2",
            "--method",
            "chart",
            "--confirm",
            "prodmq",
        ];
        let run = world.run(&args).assert_exit(64);
        assert!(run.calls.is_empty(), "{run}");
        assert_eq!(
            run.stderr,
            format!(
                "error: {why}; nothing was changed\nhint: mqctl force-boot prodmq --method live\n"
            )
        );
    }
}

#[test]
fn rejects_a_cookie_rotation_that_reaches_no_broker() {
    let world = in_order("groundhog2k");
    let run = world
        .run(&["credentials", "rotate", "prodmq", "--cookie", "--confirm", "prodmq"])
        .assert_exit(64);
    assert!(run.calls.is_empty(), "{run}");
    assert_eq!(
        run.stderr,
        "error: `groundhog2k` charts only write the Erlang cookie to a volume once, so the brokers would never get a new one; nothing was changed\n\
         hint: mqctl credentials rotate prodmq\n      # changes the password instead\n"
    );
}

/// This chart uses its own names for the claims and the headless Service.
#[test]
fn resolves_a_deadlock_of_groundhog2k() {
    let world = ordered_deadlock();
    use_external_chart(&world, "groundhog2k", "");
    for pod in PODS {
        let claim = format!("rabbitmq-volume-{pod}");
        world.remove(&format!("cluster/persistentvolumeclaim.data-{pod}"));
        world.object(&format!("persistentvolumeclaim.{claim}"), &objects::claim(&claim));
        switch_to_khepri(&world, pod);
    }
    let headless = json!({"kind": "Service", "metadata": {"name": "prodmq-internal"}, "spec": {"clusterIP": "None"}});
    world.object("service.prodmq-internal", &headless);
    let run = world.run(&RECOVER_AUTO).assert_exit(0);
    let read: Vec<&str> = run
        .calls
        .iter()
        .map(|call| call.stdin.as_str())
        .filter(|text| text.contains("claimName"))
        .collect();
    assert!(read.iter().any(|pods| pods.contains("rabbitmq-volume-prodmq-1")), "{run}");
    let story = recovery_summary(&run);
    assert!(story.contains("kubectl TARGET patch service prodmq-internal"), "{story}");
    assert!(story.contains("(StatefulSet: \"Parallel\", 3 replicas"), "{story}");
    assert!(!run.stdout.contains("Add this to"), "{run}");
}
