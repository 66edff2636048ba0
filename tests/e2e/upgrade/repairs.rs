//! Problems that mqctl offers to repair: immutable fields, small volumes, existing objects, fields
//! managed by other tools, a killed Helm and a missing Secret.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::kills::kill_after;
use crate::harness::messages::{drain, with_messages};
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::running::Running;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const RECREATE: [&str; 4] = ["upgrade", NAME, "--recreate-statefulset", "--yes"];
/// Volumes in the test cluster expand within a second.
const GROWTH: Duration = Duration::from_secs(60);
/// The timeout for plain Helm on a busy machine.
const BY_HAND: Duration = Duration::from_secs(120);

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::family(Family::Bitnami, Helm::Three, 1)
            .test(
                "recreate the StatefulSet as Parallel, Helm is killed, bitnami",
                policy_and_killed_helm,
            )
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("volumes: expand", growth)
            .long()
            .on_test_cluster("ipv4"),
        Setup::family(Family::Bitnami, Helm::Four, 1)
            .test("missing Secret, bitnami", missing_secret)
            .long(),
    ]
}

fn policy_and_killed_helm(world: &mut World) {
    world.set_field("/values/podManagementPolicy", json!("OrderedReady"));
    let password = with_messages(world);
    policy(world);
    killed_helm(world);
    drain(world, &password);
}

fn missing_secret(world: &mut World) {
    let password = with_messages(world);
    looks_for_its_secret(world);
    drain(world, &password);
}

/// mqctl requires the flag, and doesn't restart any pods. The first run is killed while the
/// StatefulSet is deleted.
fn policy(world: &mut World) {
    let pods = world.namespace.pods();
    world.set_field("/values/podManagementPolicy", json!("Parallel"));
    world
        .mqctl(&UPGRADE)
        .expect(78)
        .assert_stderr(&["podManagementPolicy", "mqctl upgrade mq --recreate-statefulset"]);
    assert_eq!(
        world.namespace.object("statefulset", NAME)["spec"]["podManagementPolicy"],
        "OrderedReady"
    );
    kill_after(world, &RECREATE, "but kept its pods");
    world.mqctl(&RECREATE).expect(0);
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["spec"]["podManagementPolicy"], "Parallel", "{set:#}");
    assert_eq!(world.namespace.pods(), pods, "the same pods, and none was restarted");
    assert!(world.journal()["savedStatefulSet"].is_null(), "the saved copy remains");
    world.assert_healthy();
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn sizes(world: &World, pointer: &str) -> Vec<Value> {
    let claims = world.namespace.list("persistentvolumeclaims");
    claims.iter().map(|claim| claim.pointer(pointer).cloned().unwrap_or_default()).collect()
}

fn growth(world: &mut World) {
    let class = create_fixed_class(world);
    world.set_field("/storage/class", json!(class));
    let password = with_messages(world);

    world.set_field("/storage/size", json!("2Gi"));
    world.mqctl(&RECREATE).expect(78).assert_stderr(&[
        class.as_str(),
        "does not set `allowVolumeExpansion`",
        "nothing was changed",
    ]);
    world.namespace.patch(&format!("storageclass/{class}"), &json!({"allowVolumeExpansion": true}));

    let plan = world.mqctl(&["plan", NAME]).expect(0).stdout;
    assert!(plan.contains("~  storage.size   1Gi -> 2Gi"), "{plan}");
    kill_after(world, &UPGRADE, "Requested 2Gi for");
    world.mqctl(&UPGRADE).expect(0);
    assert_eq!(sizes(world, "/spec/resources/requests/storage"), ["2Gi"]);
    world.namespace.until("the volumes have grown", GROWTH, |_| {
        sizes(world, "/status/capacity/storage").iter().all(|size| size == "2Gi")
    });
    let set = world.namespace.object("statefulset", NAME);
    let template = set.pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage");
    assert_eq!(template, Some(&json!("2Gi")), "{set:#}");
    world.assert_healthy();
    world.set_field("/storage/size", json!("1Gi"));
    let shrink = world.mqctl(&["install", NAME, "--dry-run", "--recreate-statefulset"]).expect(0);
    assert!(shrink.stdout.contains("Move 1 volume to 1Gi"), "{}", shrink.summary());
    world.set_field("/storage/size", json!("2Gi"));
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    drain(world, &password);
}

/// Creates a copy of the default storage class that doesn't allow expansion. It's deleted with the
/// namespace.
fn create_fixed_class(world: &World) -> String {
    let namespace = &world.namespace;
    namespace.kubectl(&["create", "namespace", &namespace.0]);
    let uid = namespace.object("namespace", &namespace.0)["metadata"]["uid"].take();
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": namespace.0, "uid": uid});

    let is_default = "/metadata/annotations/storageclass.kubernetes.io~1is-default-class";
    let mut classes = namespace.list("storageclasses").into_iter();
    let mut class = classes
        .find(|class| class.pointer(is_default) == Some(&json!("true")))
        .expect("a default class");
    class["metadata"] = json!({"name": namespace.0, "ownerReferences": [owner]});
    class["allowVolumeExpansion"] = json!(false);
    namespace.apply(&[class]);
    namespace.0.clone()
}

/// Starts a manual upgrade with one additional value.
fn plain_upgrade(world: &World, more: &[&str]) -> Running {
    let chart = Family::Bitnami.chart(world);
    let args =
        ["upgrade", NAME, &chart, "--reuse-values", "--set", "terminationGracePeriodSeconds=99"];
    let place = ["--namespace", &world.namespace.0];
    Running::start(
        world.admin_command(world.root().join("bin/helm")).args(args).args(place).args(more),
    )
}

/// mqctl can't tell whether Helm is still running, so it asks the user to run `abandon`.
fn killed_helm(world: &World) {
    let run = plain_upgrade(world, &["--wait"]);
    world
        .namespace
        .until("Helm is running", BY_HAND, |_| world.releases()[0].0 == "pending-upgrade");
    run.signal("KILL");
    assert_eq!(run.wait(BY_HAND).signal, Some(9));
    world.mqctl(&UPGRADE).expect(75).assert_stderr(&[
        "`mq` has been pending-upgrade since",
        "mqctl abandon mq",
        "HELM-PENDING",
    ]);
    let chart = Family::Bitnami.chart(world);
    let init = [
        "init",
        "other",
        "--from-release",
        NAME,
        "-n",
        &world.namespace.0,
        "--chart",
        &chart,
        "--yes",
    ];
    // With a recorded profile, `init` would not ask Helm.
    world.namespace.kubectl(&["annotate", "secret", "mq-mqctl-credentials", "mqctl/profile-"]);
    world.mqctl(&init).expect(75).assert_stderr(&[" rollback mq", "nothing was changed"]);
    assert_eq!(world.releases()[0].0, "pending-upgrade");
    world.mqctl(&["abandon", NAME, "--yes"]).expect(0);
    assert_eq!(world.releases()[0].0, "deployed");
    world.namespace.until("mq-0 is ready as it was before", BOOT, |namespace| {
        let (set, pod) = (namespace.object("statefulset", NAME), namespace.object("pod", "mq-0"));
        let settled = set["status"]["observedGeneration"] == set["metadata"]["generation"];
        let old = pod["metadata"]["labels"]["controller-revision-hash"]
            == set["status"]["updateRevision"];
        settled && old && pod["metadata"]["deletionTimestamp"].is_null() && ready(&pod)
    });
    world.mqctl(&UPGRADE).expect(0);
    world.assert_healthy();
}

/// The chart looks up mqctl's Secret. If it's missing, the error says which one.
fn looks_for_its_secret(world: &mut World) {
    let blind = plain_upgrade(world, &["--dry-run=client"]).wait(BY_HAND);
    assert!(
        blind.code != Some(0) && blind.stderr.contains("PASSWORDS ERROR"),
        "{}",
        blind.summary()
    );
    world.set_field("/values/terminationGracePeriodSeconds", json!(90));
    world.mqctl(&UPGRADE).expect(0);
    world.namespace.kubectl(&["delete", "secret", "mq-mqctl-credentials"]);
    world.set_field("/values/terminationGracePeriodSeconds", json!(91));
    world.mqctl(&UPGRADE).expect(78).assert_stderr(&[
        "PASSWORDS ERROR",
        "nothing was changed",
        "HELM-PASSWORDS",
    ]);
    world.mqctl(&["credentials", "adopt", NAME, "--yes"]).expect(0);
    world.mqctl(&UPGRADE).expect(0);
    world.assert_healthy();
}
