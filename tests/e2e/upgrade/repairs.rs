//! Problems that mqctl offers to repair: immutable fields, small volumes, existing objects, a Helm
//! record with a removed API, fields of other programs, a killed Helm, and a missing Secret.

use std::io::{Read as _, Write as _};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::kills::kill_after;
use crate::harness::messages::drain;
use crate::harness::messages::with_messages;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::running::Running;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const RECREATE: [&str; 4] = ["upgrade", NAME, "--recreate-statefulset", "--yes"];
const REPAIR: [&str; 4] = ["upgrade", NAME, "--repair-record", "--yes"];
/// A volume of the test cluster expands within a second.
const GROWTH: Duration = Duration::from_secs(60);
/// The time limit for plain Helm on a busy computer.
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
        Test::new("removed API in a Helm record, bitnami", || record(Helm::Three)).long(),
        Setup::family(Family::Bitnami, Helm::Four, 1)
            .test(
                "removed custom resource in a Helm record, missing Secret, bitnami",
                custom_resource_and_secret,
            )
            .long(),
    ]
}

/// Returns a world with Bitnami's chart.
fn on_other_chart(what: &str, helm: Helm, replicas: u32) -> World {
    Setup::family(Family::Bitnami, helm, replicas).world(what)
}

fn policy_and_killed_helm(world: &mut World) {
    world.set_field("/values/podManagementPolicy", json!("OrderedReady"));
    let password = with_messages(world);
    policy(world);
    killed_helm(world);
    drain(world, &password);
}

fn custom_resource_and_secret(world: &mut World) {
    let password = with_messages(world);
    record_of_a_custom_resource(world);
    looks_for_its_secret(world);
    drain(world, &password);
}

/// mqctl needs the flag, and then restarts no pod. The first run is killed while the StatefulSet is
/// deleted.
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
    kill_after(world, &RECREATE, "deleted without its pods");
    world.mqctl(&RECREATE).expect(0);
    let set = world.namespace.object("statefulset", NAME);
    assert_eq!(set["spec"]["podManagementPolicy"], "Parallel", "{set:#}");
    assert_eq!(world.namespace.pods(), pods, "the same pods, and none was restarted");
    assert!(world.journal()["savedStatefulSet"].is_null(), "nothing is kept any more");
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
        "lacks allowVolumeExpansion",
        "nothing was changed",
    ]);
    world.namespace.patch(&format!("storageclass/{class}"), &json!({"allowVolumeExpansion": true}));

    let plan = world.mqctl(&["plan", NAME]).expect(0).stdout;
    assert!(plan.contains("~ storage.size   1Gi -> 2Gi"), "{plan}");
    kill_after(world, &UPGRADE, "2Gi requested for");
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
    world
        .mqctl(&["install", NAME, "--yes"])
        .expect(78)
        .assert_stderr(&["copies the data to new volumes", "nothing was changed"]);
    world.set_field("/storage/size", json!("2Gi"));
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
    drain(world, &password);
}

/// Creates a copy of the default storage class that permits no expansion. It is deleted with the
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

/// Decodes the revision in a Secret of Helm.
fn unpacked(secret: &Value) -> Value {
    let data = secret["data"]["release"].as_str().expect("a record");
    let bytes = STANDARD.decode(STANDARD.decode(data).expect("base64")).expect("base64 in it");
    let mut text = String::new();
    flate2::read::GzDecoder::new(&*bytes).read_to_string(&mut text).expect("gzip in that");
    serde_json::from_str(&text).expect("JSON in that")
}

fn packed(revision: &Value) -> String {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    gzip.write_all(revision.to_string().as_bytes()).expect("memory");
    STANDARD.encode(STANDARD.encode(gzip.finish().expect("memory")))
}

const BUDGET: &str = "---\n# Source: rabbitmq/templates/pdb.yaml\napiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: mq-old\nspec:\n  maxUnavailable: 1\n  selector:\n    matchLabels:\n      app: mq-old\n";
const RECORD: &str = "sh.helm.release.v1.mq.v1";

/// Changes the record to one from before the cluster removed `policy/v1beta1`.
fn break_record(world: &World, gone: &str) -> Value {
    let mut secret = world.namespace.object("secret", RECORD);
    let mut revision = unpacked(&secret);
    let manifest = revision["manifest"].as_str().expect("a manifest").to_owned();
    revision["manifest"] = format!("{manifest}{gone}").into();
    secret["data"]["release"] = packed(&revision).into();
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("record.json");
    std::fs::write(&file, secret.to_string()).expect("a file in it");
    world.namespace.kubectl(&["replace", "--filename", &file.display().to_string()]);
    revision
}

/// Helm cannot use the record and makes it worse. mqctl repairs it, upgrades, and later deletes the
/// release.
fn record(helm: Helm) {
    let mut world = on_other_chart("record", helm, 1);
    let password = with_messages(&world);
    let mut broken = break_record(&world, BUDGET);
    let pods = world.namespace.pods();
    for verb in ["upgrade", "install", "plan", "delete"] {
        world
            .mqctl(&[verb, NAME, "--no-input"])
            .expect(78)
            .assert_stderr(&["PodDisruptionBudget/mq-old of policy/v1beta1"]);
    }
    assert_ne!(world.helm(&["uninstall", NAME]).code, Some(0), "helm cannot uninstall");
    assert_eq!(world.releases()[0].0, "uninstalling");
    for page in [world.mqctl(&["status", NAME]).expect(1), world.mqctl(&["doctor", NAME]).expect(4)]
    {
        assert!(page.stdout.contains("mqctl upgrade mq --repair-record"), "{}", page.summary());
    }
    world.mqctl(&["abandon", NAME, "--yes"]).expect(78).assert_stderr(&["RECORD-API"]);
    world.set_field("/values/terminationGracePeriodSeconds", json!(90));
    world.mqctl(&[&REPAIR[..], &["-vv"]].concat()).expect(0);
    // The same but for the version; an upgrade has superseded it since.
    let manifest =
        broken["manifest"].as_str().expect("a manifest").replace("policy/v1beta1", "policy/v1");
    broken["manifest"] = manifest.into();
    let mut repaired = unpacked(&world.namespace.object("secret", RECORD));
    for revision in [&mut broken, &mut repaired] {
        revision["info"] = Value::Null;
    }
    assert_eq!(repaired, broken);
    let copies = world
        .namespace
        .names("secrets")
        .into_iter()
        .filter(|name| name.contains("mq-mqctl-record-v1-"));
    assert_eq!(copies.count(), 1);
    world.assert_healthy();
    assert_ne!(world.namespace.pods(), pods, "the upgrade was carried out");
    drain(&world, &password);
    world.delete();
    world.mqctl(&["delete", NAME, "--purge", "--confirm", NAME]).expect(0);
    let left = world.namespace.names("secrets");
    assert!(!left.iter().any(|name| name.contains("-mqctl-record-")), "{left:?}");
}

const CUSTOM: &str = "---\n# Source: rabbitmq/templates/gone.yaml\napiVersion: gone.mqctl.example/v1\nkind: Gone\nmetadata:\n  name: mq-old\n";

/// The definition of the custom resource was uninstalled.
fn record_of_a_custom_resource(world: &World) {
    break_record(world, CUSTOM);
    for verb in ["status", "doctor"] {
        let page = world.mqctl(&[verb, NAME]).expect(0);
        for words in ["Gone/mq-old of gone.mqctl.example/v1", "mqctl upgrade mq --repair-record"] {
            assert!(page.stdout.contains(words), "`{words}`: {}", page.summary());
        }
    }
    world
        .mqctl(&["delete", NAME, "--yes"])
        .expect(78)
        .assert_stderr(&["Gone/mq-old", "--repair-record"]);
    world.mqctl(&REPAIR).expect(0);
    let manifest = unpacked(&world.namespace.object("secret", RECORD))["manifest"].to_string();
    assert!(
        !manifest.contains("gone.mqctl.example") && manifest.contains("StatefulSet"),
        "{manifest}"
    );
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

/// Starts a manual upgrade with one additional value.
fn plain_upgrade(world: &World, more: &[&str]) -> Running {
    let chart = Family::Bitnami.chart(world);
    let args =
        ["upgrade", NAME, &chart, "--reuse-values", "--set", "terminationGracePeriodSeconds=99"];
    let place = ["--namespace", &world.namespace.0];
    Running::start(world.command(world.root().join("bin/helm")).args(args).args(place).args(more))
}

/// mqctl cannot know whether Helm still runs, so it asks the user to run `abandon`.
fn killed_helm(world: &World) {
    let run = plain_upgrade(world, &["--wait"]);
    world
        .namespace
        .until("helm is at work", BY_HAND, |_| world.releases()[0].0 == "pending-upgrade");
    run.signal("KILL");
    assert_eq!(run.wait(BY_HAND).signal, Some(9));
    world.mqctl(&UPGRADE).expect(75).assert_stderr(&[
        "`mq` is pending-upgrade since",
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

/// The chart looks up the Secret of mqctl. If the Secret is missing, the error names it.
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
