//! Helm records with an API that the cluster does not serve. mqctl finds them before it runs Helm.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::charts::{
    OUTDATED_BUDGET, STATEFUL_SET_MANIFEST, external_release, helm_record, use_external_chart,
    with_helm_record, with_removed_api,
};
use crate::harness::world::World;

const RULE: &str =
    "---\napiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\nmetadata:\n  name: prodmq\n";

/// Sets the error that Helm prints for such a record.
fn helm_refuses(world: &World) {
    let words = "Error: UPGRADE FAILED: current release manifest contains removed kubernetes api(s) for this kubernetes version";
    world.respond("helm upgrade *", 1, "", words);
    world.respond("helm uninstall *", 1, "", words);
}

#[test]
fn rejects_a_record_with_a_removed_api() {
    for status in ["deployed", "uninstalling", "failed"] {
        let world = with_removed_api(status);
        helm_refuses(&world);
        for verb in ["plan", "upgrade", "install", "delete"] {
            let run = world.run(&[verb, "prodmq", "--no-input"]).assert_exit(78);
            run.assert_unchanged();
            assert!(run.stderr.contains("see: mqctl explain RECORD-API"), "{verb}: {run}");
            assert!(
                !run.calls.iter().any(|call| call.program == "helm" && call.verb() != "list"),
                "{verb}: {run}"
            );
        }
    }
    assert_snapshot!(with_removed_api("deployed").run(&["upgrade", "prodmq", "--yes"]).output(), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: Helm cannot change release `prodmq`: revision 4 contains PodDisruptionBudget/prodmq with API version policy/v1beta1, which this cluster does not serve; nothing was changed
    hint: helm --kube-context test --namespace rabbitmq mapkubeapis prodmq
          # needs a plugin: helm plugin install https://github.com/helm/helm-mapkubeapis
    see: mqctl explain RECORD-API
    ");
    let unlock =
        with_removed_api("uninstalling").run(&["abandon", "prodmq", "--yes"]).assert_exit(78);
    unlock.assert_unchanged();
}

#[test]
fn checks_the_deployed_and_the_last_revision() {
    let world = with_helm_record(STATEFUL_SET_MANIFEST, "failed");
    world.object(
        "secret.sh.helm.release.v1.prodmq.v3",
        &helm_record(3, &format!("{STATEFUL_SET_MANIFEST}{OUTDATED_BUDGET}"), "deployed"),
    );
    world.object(
        "secret.sh.helm.release.v1.prodmq.v2",
        &helm_record(2, &format!("{STATEFUL_SET_MANIFEST}{OUTDATED_BUDGET}"), "superseded"),
    );
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("revision 3 contains"), "{run}");

    // `helm mapkubeapis` adds a deployed revision, which hides the older one.
    world.object(
        "secret.sh.helm.release.v1.prodmq.v5",
        &helm_record(5, STATEFUL_SET_MANIFEST, "deployed"),
    );
    world.run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn does_not_recommend_the_plugin_for_a_custom_resource() {
    let world = with_helm_record(&format!("{STATEFUL_SET_MANIFEST}{RULE}"), "deployed");
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    let hint = "hint: reinstall the CustomResourceDefinitions for monitoring.coreos.com/v1";
    assert!(run.stderr.contains(hint), "{run}");
}

#[test]
fn ignores_apis_that_still_exist() {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    let monitor = "---\napiVersion: monitoring.coreos.com/v1\nkind: ServiceMonitor\nmetadata:\n  name: prodmq\n";
    world.object(
        "secret.sh.helm.release.v1.prodmq.v1",
        &helm_record(1, &format!("{STATEFUL_SET_MANIFEST}{monitor}"), "deployed"),
    );
    let there = json!({"resources": [{"kind": "ServiceMonitor"}]}).to_string();
    world.respond("kubectl * get --raw /apis/monitoring.coreos.com/v1", 0, &there, "");
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
    assert!(!world.run(&["status", "prodmq"]).assert_exit(0).stdout.contains("record"));
}

#[test]
fn status_names_the_removed_api_of_a_healthy_release() {
    let run = with_removed_api("deployed").run(&["status", "prodmq"]).assert_exit(0);
    let line = run.stdout.lines().find(|line| line.contains("record")).unwrap_or_default();
    assert_snapshot!(line.trim(), @"record        Helm can't use it because this cluster doesn't serve PodDisruptionBudget/prodmq in policy/v1beta1: helm --kube-context test --namespace rabbitmq mapkubeapis prodmq");
    let page =
        with_removed_api("deployed").run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(page["outdatedRecord"], json!(["PodDisruptionBudget/prodmq in policy/v1beta1"]));
}
