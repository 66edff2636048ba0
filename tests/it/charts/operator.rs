//! `chart: operator`: operator-specific plan steps, refusals and findings.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::{
    RABBITMQ_CLUSTER, operator_release, rabbitmq_cluster, without_operator,
};
use crate::fixtures::migrations::ready_to_migrate;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{PROFILE, World};

const CLAIM: &str = "persistence-prodmq-server-1";

fn changed(change: impl Fn(&mut Value)) -> World {
    let world = operator_release();
    let mut cluster = rabbitmq_cluster(&world);
    change(&mut cluster);
    world.object(RABBITMQ_CLUSTER, &cluster);
    world
}

fn paused() -> World {
    changed(|cluster| {
        cluster["metadata"]["labels"] = json!({"rabbitmq.com/pauseReconciliation": "true"});
    })
}

fn with_owned_claim() -> World {
    let (world, mut claim) = (operator_release(), objects::claim(CLAIM));
    claim["metadata"]["ownerReferences"] = json!([{"kind": "RabbitmqCluster", "name": "prodmq"}]);
    world.object(&format!("persistentvolumeclaim.{CLAIM}"), &claim);
    world
}

/// Returns the plan's step titles.
#[track_caller]
fn steps(world: &World, args: &[&str]) -> String {
    let plan =
        world.run(&[args, &["prodmq", "--dry-run", "-o", "json"]].concat()).assert_exit(0).json();
    let titles =
        plan["steps"].as_array().unwrap().iter().map(|step| step["title"].as_str().unwrap());
    titles.collect::<Vec<_>>().join("; ")
}

/// Returns the doctor's findings about the operator and the volumes.
fn findings(world: &World) -> String {
    let page = world.run(&["doctor", "prodmq", "-o", "json"]).json();
    let is_own = |finding: &&Value| finding["code"] == "OPERATOR" || finding["code"] == "RETENTION";
    let line = |finding: &Value| {
        format!("{} {} {}\n", finding["message"], finding["evidence"], finding["fix"])
    };
    page["findings"].as_array().unwrap().iter().filter(is_own).map(line).collect()
}

#[test]
fn prints_the_command_that_installs_the_operator() {
    let world = without_operator();
    let refused = world.run(&["install", "prodmq", "--yes"]);
    refused.assert_unchanged();
    assert_snapshot!(refused.output(), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: the RabbitMQ Cluster Operator is not installed in this cluster; nothing was changed
    hint: kubectl --context test --namespace rabbitmq-system apply --filename https://github.com/rabbitmq/cluster-operator/releases/download/v2.20.0/cluster-operator.yml
          # as a cluster administrator
    see: mqctl explain OPERATOR
    ");
}

#[test]
fn keeps_the_operator_paused_while_brokers_are_stopped() {
    assert_snapshot!(steps(&operator_release(), &["stop"]), @"Record the stop; Announce the shutdown; Pause the operator; Stop prodmq-server-2; Stop prodmq-server-1; Stop prodmq-server-0");
}

#[test]
fn resumes_the_operator_after_a_full_shutdown() {
    assert_snapshot!(steps(&operator_release(), &["credentials", "rotate", "--cookie"]), @"Mark the old Erlang cookie as retired; Write Secret prodmq-mqctl-credentials; Announce the shutdown; Pause the operator; Stop prodmq-server-2; Stop prodmq-server-1; Stop prodmq-server-0; Update prodmq.secrets.yaml; Write Secret prodmq-mqctl-credentials; Start 3 brokers; Test the login; Resume the operator");
}

#[test]
fn resumes_an_operator_that_a_killed_command_has_paused() {
    assert_snapshot!(steps(&paused(), &["start"]), @"Wait for 3 brokers to start; Test the login; Resume the operator");
    assert_snapshot!(steps(&paused(), &["upgrade"]), @"Upgrade the Helm release; Resume the operator; Wait for 3 brokers to start; Test the login; Verify the release");
}

#[test]
fn never_uninstalls_while_the_cluster_owns_a_volume() {
    let world = with_owned_claim();
    world.fail_times(
        "kubectl * patch persistentvolumeclaim *",
        1,
        "Error from server (InternalError)",
    );
    let failed = world.run(&["delete", "prodmq", "--yes"]).assert_exit(1);
    assert!(!failed.changing_verbs().contains(&"uninstall"), "{failed}");
    let deleted = world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(deleted.changing_verbs(), ["patch", "uninstall", "delete"], "{deleted}");
}

#[test]
fn passes_the_flag_of_helm_4_only_to_helm_4() {
    let world = with_owned_claim();
    world.respond(
        "helm upgrade * --server-side=false *",
        1,
        "",
        "Error: unknown flag: --server-side",
    );
    world.respond("helm upgrade * --history-max *", 0, "", "");
    let upgraded = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(upgraded.changing_verbs(), ["patch", "upgrade", "upgrade"], "{upgraded}");
}

#[test]
fn refuses_to_install_over_a_cluster_that_is_being_deleted() {
    let world =
        changed(|cluster| cluster["metadata"]["deletionTimestamp"] = "2026-11-22T09:00:00Z".into());
    let refused = world.run(&["install", "prodmq", "--yes"]);
    refused.assert_unchanged();
    assert_snapshot!(refused.output(), @"
    $ mqctl install prodmq --yes   [exit 75]
    error: RabbitmqCluster `prodmq` is waiting for the operator to finish deleting it; nothing was changed
    hint: kubectl --context test --namespace rabbitmq get pods --all-namespaces --selector app.kubernetes.io/name=rabbitmq-cluster-operator
          # then try again
    see: mqctl explain OPERATOR
    ");
}

#[test]
fn refuses_to_turn_a_release_of_the_built_in_chart_into_a_rabbitmq_cluster() {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}chart: operator\n"));
    let refused = world.run(&["upgrade", "prodmq", "--yes"]);
    refused.assert_unchanged();
    assert_snapshot!(refused.output(), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: release `prodmq` already exists with chart `mqctl-rabbitmq-1.1.0`; nothing was changed
    hint: chart: builtin   # in the profile
    hint: mqctl migrate prodmq --chart operator
          # then run this to switch charts
    see: mqctl explain RELEASE-TAKEN
    ");
}

/// Runs a command that must be refused, and returns its error.
#[track_caller]
fn refused(world: &World, command: &str) -> String {
    let run = world.run(&[command, "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    run.stderr
}

#[test]
fn deletes_no_release_of_another_chart() {
    let world = with_owned_claim();
    world.profile("prodmq", PROFILE);
    assert_snapshot!(refused(&world, "delete"), @"
    error: release `prodmq` uses chart `mqctl-rabbitmqcluster-1.1.0`, which does not match the profile; nothing was changed
    hint: chart: operator   # in the profile
    see: mqctl explain RELEASE-TAKEN
    ");
}

#[test]
fn refuses_to_start_empty_beside_the_volumes_of_another_chart() {
    let world = World::installed();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    let mut claim = objects::claim("data-prodmq-0");
    claim["metadata"]["labels"] =
        json!({"app.kubernetes.io/name": "rabbitmq", "app.kubernetes.io/instance": "prodmq"});
    world.object("persistentvolumeclaim.data-prodmq-0", &claim);
    world.profile("prodmq", &format!("{PROFILE}chart: operator\n"));
    assert_snapshot!(refused(&world, "install"), @"
    error: the brokers would start empty: their data is in `data-prodmq-0`, but this chart uses different volumes; nothing was changed
    hint: restore `chart` and `values` in the profile, then run
          mqctl install prodmq
    hint: after that, use `mqctl migrate prodmq` to move the data, or `mqctl delete prodmq --purge` to delete it
    see: mqctl explain VOLUMES
    ");

    let forbidden = "Error from server (Forbidden): persistentvolumeclaims is forbidden";
    world.respond("kubectl * get persistentvolumeclaims *", 1, "", forbidden);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(64);
    assert!(run.stderr.contains("you aren't allowed to list PVCs"), "{run}");
}

#[test]
fn takes_no_volume_of_a_removed_broker_for_that_of_another_chart() {
    let world = World::with_secrets();
    world.object("secret.prodmq-mqctl-credentials", &objects::secret(COOKIE, PASSWORD));
    let mut claim = objects::claim("data-prodmq-4");
    claim["metadata"]["labels"] =
        json!({"app.kubernetes.io/name": "rabbitmq", "app.kubernetes.io/instance": "prodmq"});
    world.object("persistentvolumeclaim.data-prodmq-4", &claim);
    world.run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
}

#[test]
fn refuses_a_cluster_whose_service_exists() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}chart: operator\n"));
    world.object("service.prodmq", &objects::named("Service", "prodmq"));
    assert_snapshot!(refused(&world, "install"), @"
    error: `Service/prodmq` already exists, and the operator needs that name; nothing was changed
    hint: set a different `release` in the profile
    see: mqctl explain OWNERSHIP
    ");
}

#[test]
fn does_not_start_a_cluster_with_zero_replicas() {
    let world = changed(|cluster| cluster["spec"]["replicas"] = 0.into());
    assert_snapshot!(refused(&world, "start"), @"
    error: the RabbitmqCluster `prodmq` has zero replicas; nothing was changed
    hint: mqctl upgrade prodmq
          # restores the replica count from the profile
    see: mqctl explain OPERATOR
    ");
}

#[test]
fn names_upgrade_for_a_cluster_with_zero_replicas() {
    let world = changed(|cluster| cluster["spec"]["replicas"] = 0.into());
    let mut set = objects::stateful_set(0, &world.digest());
    (set["metadata"]["name"], set["spec"]["replicas"]) = ("prodmq-server".into(), 0.into());
    world.object("statefulset.prodmq-server", &set);
    for ordinal in 0..3 {
        world.remove(&format!("cluster/pod.prodmq-server-{ordinal}"));
    }
    for command in ["status", "doctor", "restart"] {
        let said = world.run(&[command, "prodmq"]).output();
        assert!(said.contains("mqctl upgrade prodmq") && !said.contains("mqctl start"), "{said}");
    }
}

#[test]
fn names_the_line_that_the_profile_has_lost() {
    let world = operator_release();
    world.profile("prodmq", PROFILE);
    assert_snapshot!(world.run(&["status", "prodmq"]).output(), @"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: other chart     builtin 1.1.0 · RabbitMQ 4.3.8-management · revision 1, deployed
      The release uses chart `mqctl-rabbitmqcluster-1.1.0`, which doesn't match the profile
      hint: chart: operator   # in the profile
      Next: mqctl doctor prodmq
    ");
    for command in ["doctor", "plan"] {
        let said = world.run(&[command, "prodmq"]).output();
        assert!(
            said.contains("chart: operator   # in the profile") && !said.contains("not installed"),
            "{said}"
        );
    }
}

#[test]
fn plan_names_the_missing_operator() {
    let run = without_operator().run(&["plan", "prodmq"]).assert_exit(78);
    assert!(run.stderr.contains("cluster-operator.yml"), "{run}");
}

#[test]
fn init_writes_a_profile_for_the_operator() {
    let world = World::new();
    world.run(&["init", "shop", "--chart", "operator", "--replicas", "1", "--yes"]).assert_exit(0);
    let plan = world.run(&["install", "shop", "--dry-run"]).assert_exit(0).stdout;
    assert!(plan.contains("operator chart 1.1.0") && plan.contains("1 broker"), "{plan}");
}

#[test]
fn migrate_refuses_a_name_whose_service_would_select_the_old_pods() {
    let run = ready_to_migrate()
        .run(&["migrate", "prodmq", "--chart", "operator", "--as", "rabbitmq", "--yes"]);
    run.assert_unchanged();
    assert!(run.assert_exit(64).stderr.contains("would also send clients to the pods of `prodmq`"));
}

#[test]
fn migrate_needs_the_operator() {
    let world = ready_to_migrate();
    let stderr = "error: the server doesn't have a resource type \"rabbitmqclusters\"";
    world.respond("kubectl * get *rabbitmqclusters*", 1, "", stderr);

    let run = world.run(&["migrate", "prodmq", "--chart", "operator", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("cluster-operator.yml"), "{run}");
}

#[test]
fn names_the_chart_that_an_export_needs() {
    let run = operator_release().run(&["export", "prodmq", "values", "--offline"]).assert_exit(0);
    assert!(run.stderr.contains("mqctl export chart charts/rabbitmq --operator"), "{run}");
}

#[test]
fn doctor_says_why_the_stateful_set_does_not_follow() {
    let message =
        "Cluster Scale down not supported; tried to scale cluster from 3 nodes to 1 nodes";
    let refusal = json!({"conditions": [{"type": "ReconcileSuccess", "status": "False", "message": message}]});
    let worlds = [
        operator_release(),
        paused(),
        changed(|cluster| cluster["status"] = refusal.clone()),
        changed(|cluster| cluster["spec"]["replicas"] = 5.into()),
        changed(|cluster| cluster["metadata"]["deletionTimestamp"] = "2026-11-22T09:00:00Z".into()),
        with_owned_claim(),
    ];
    assert_snapshot!(worlds.each_ref().map(findings).concat(), @r#"
    "the operator is paused" ["label rabbitmq.com/pauseReconciliation=true"] "mqctl upgrade prodmq"
    "the operator cannot apply the RabbitmqCluster" ["Cluster Scale down not supported; tried to scale cluster from 3 nodes to 1 nodes"] "mqctl plan prodmq"
    "the operator has not applied the RabbitmqCluster" ["the StatefulSet is missing, or its replicas or values don't match"] "kubectl --context test --namespace rabbitmq get pods --all-namespaces --selector app.kubernetes.io/name=rabbitmq-cluster-operator"
    "the RabbitmqCluster is waiting for the operator to finish deleting it" ["it was deleted at 2026-11-22T09:00:00Z"] "kubectl --context test --namespace rabbitmq get pods --all-namespaces --selector app.kubernetes.io/name=rabbitmq-cluster-operator"
    "deleting the RabbitmqCluster would delete volumes" ["it owns persistence-prodmq-server-1"] "mqctl upgrade prodmq"
    "#);
}

#[test]
fn upgrade_offers_to_adopt_a_cluster_without_a_release() {
    let world = operator_release();
    world.remove("cluster/release");
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("hint: mqctl install prodmq --adopt-objects"), "{run}");
}
