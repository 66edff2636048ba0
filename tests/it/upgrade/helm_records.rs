//! Helm records with an API that the cluster does not serve. mqctl finds them before it runs Helm.

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::charts::external::{release, speak};
use crate::harness::world::World;

const SET: &str = "---\n# Source: rabbitmq/templates/statefulset.yaml\napiVersion: apps/v1\nkind: StatefulSet\nmetadata:\n  name: prodmq\nspec:\n  replicas: 3\n";
pub const BUDGET: &str = "---\n# Source: rabbitmq/templates/pdb.yaml\napiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: prodmq\nspec:\n  maxUnavailable: 1\n";
const RULE: &str =
    "---\napiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\nmetadata:\n  name: prodmq\n";

/// Returns a revision in Helm's format.
fn revision(manifest: &str, status: &str) -> String {
    let manifest = Value::from(manifest);
    format!(
        r#"{{"name":"prodmq","info":{{"status":"{status}","notes":"\u003c"}},"chart":{{"metadata":{{"name":"rabbitmq","version":"16.0.16"}}}},"config":{{"password":"canary-of-the-values"}},"manifest":{manifest},"version":4,"namespace":"rabbitmq"}}"#
    )
}

pub fn packed(text: &str) -> String {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    gzip.write_all(text.as_bytes()).unwrap();
    STANDARD.encode(STANDARD.encode(gzip.finish().unwrap()))
}

pub fn record(number: u32, manifest: &str, status: &str) -> Value {
    let labels =
        json!({"name": "prodmq", "owner": "helm", "status": status, "version": number.to_string()});
    let name = format!("sh.helm.release.v1.prodmq.v{number}");
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1",
        "metadata": {"labels": labels, "name": name, "resourceVersion": "17"},
        "data": {"release": packed(&revision(manifest, status))},
    })
}

/// A release of an external chart. Its fourth and last revision has this status and these objects.
pub fn with_record(manifest: &str, status: &str) -> World {
    let world = World::installed();
    speak(&world, "bitnami", "");
    let mut listed = release("16.0.16");
    (listed["revision"], listed["status"]) = ("4".into(), status.into());
    world.object("release", &listed);
    world.object("secret.sh.helm.release.v1.prodmq.v4", &record(4, manifest, status));
    for api in ["policy/v1beta1", "monitoring.coreos.com/v1"] {
        let gone = "Error from server (NotFound): the server could not find the requested resource";
        world.respond(&format!("kubectl * get --raw /apis/{api}"), 1, "", gone);
    }
    world
}

pub fn broken(status: &str) -> World {
    with_record(&format!("{SET}{BUDGET}"), status)
}

/// A release without removed APIs.
pub fn whole() -> World {
    with_record(SET, "deployed")
}

/// Sets the error that Helm prints for such a record.
fn helm_refuses(world: &World) {
    let words = "Error: UPGRADE FAILED: current release manifest contains removed kubernetes api(s) for this kubernetes version";
    world.respond("helm upgrade *", 1, "", words);
    world.respond("helm uninstall *", 1, "", words);
}

#[test]
fn rejects_a_record_with_a_removed_api() {
    for status in ["deployed", "uninstalling", "failed"] {
        let world = broken(status);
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
    assert_snapshot!(broken("deployed").run(&["upgrade", "prodmq", "--yes"]).output(), @"
    $ mqctl upgrade prodmq --yes   [exit 78]
    error: Helm cannot change release `prodmq`: revision 4 contains PodDisruptionBudget/prodmq with API version policy/v1beta1, which this cluster does not serve; nothing was changed
    hint: helm --kube-context test --namespace rabbitmq mapkubeapis prodmq
          # needs a plugin: helm plugin install https://github.com/helm/helm-mapkubeapis
    see: mqctl explain RECORD-API
    ");
    let unlock = broken("uninstalling").run(&["abandon", "prodmq", "--yes"]).assert_exit(78);
    unlock.assert_unchanged();
}

#[test]
fn checks_the_deployed_and_the_last_revision() {
    let world = with_record(SET, "failed");
    world.object(
        "secret.sh.helm.release.v1.prodmq.v3",
        &record(3, &format!("{SET}{BUDGET}"), "deployed"),
    );
    world.object(
        "secret.sh.helm.release.v1.prodmq.v2",
        &record(2, &format!("{SET}{BUDGET}"), "superseded"),
    );
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("revision 3 contains"), "{run}");

    // `helm mapkubeapis` adds a deployed revision, which hides the older one.
    world.object("secret.sh.helm.release.v1.prodmq.v5", &record(5, SET, "deployed"));
    world.run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn does_not_recommend_the_plugin_for_a_custom_resource() {
    let world = with_record(&format!("{SET}{RULE}"), "deployed");
    let run = world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(78);
    let hint = "hint: reinstall the CustomResourceDefinitions for monitoring.coreos.com/v1";
    assert!(run.stderr.contains(hint), "{run}");
}

#[test]
fn ignores_apis_that_still_exist() {
    let world = World::installed();
    speak(&world, "bitnami", "");
    world.object("release", &release("16.0.16"));
    let monitor = "---\napiVersion: monitoring.coreos.com/v1\nkind: ServiceMonitor\nmetadata:\n  name: prodmq\n";
    world.object(
        "secret.sh.helm.release.v1.prodmq.v1",
        &record(1, &format!("{SET}{monitor}"), "deployed"),
    );
    let there = json!({"resources": [{"kind": "ServiceMonitor"}]}).to_string();
    world.respond("kubectl * get --raw /apis/monitoring.coreos.com/v1", 0, &there, "");
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
    assert!(!world.run(&["status", "prodmq"]).assert_exit(0).stdout.contains("record"));
}

#[test]
fn status_names_the_removed_api_of_a_healthy_release() {
    let run = broken("deployed").run(&["status", "prodmq"]).assert_exit(0);
    let line = run.stdout.lines().find(|line| line.contains("record")).unwrap_or_default();
    assert_snapshot!(line.trim(), @"record        Helm can't use it because this cluster doesn't serve PodDisruptionBudget/prodmq in policy/v1beta1: helm --kube-context test --namespace rabbitmq mapkubeapis prodmq");
    let page = broken("deployed").run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(page["outdatedRecord"], json!(["PodDisruptionBudget/prodmq in policy/v1beta1"]));
}
