//! What keeps an install from its end. The error has the original reason and a hint, and the next
//! install completes it.

use std::time::Duration;

use serde_json::json;

use crate::harness::environment::MNESIA;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::findings::assert_cause;
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::{assert_stopped, finish_install};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("obstacles: namespace, quota, image, volume size", one_after_the_other)
            .long(),
        Test::new("obstacles: held at the start gate, then deleted", held),
    ]
}

fn one_after_the_other(world: &mut World) {
    terminating_namespace(world);
    exceeded_quota(world);
    missing_image(world);
    other_volume_size(world);
}

fn terminating_namespace(world: &World) {
    let namespace = &world.namespace;
    namespace.kubectl(&["create", "namespace", &namespace.0]);
    let held =
        json!({"name": "held", "namespace": namespace.0, "finalizers": ["mqctl.example/hold"]});
    namespace.apply(&[json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": held})]);
    namespace.kubectl(&["delete", "namespace", &namespace.0, "--wait=false"]);
    namespace.until("the namespace says what holds it", Duration::from_secs(60), |namespace| {
        namespace.object("namespace", &namespace.0).to_string().contains("mqctl.example/hold")
    });
    let refused = world.mqctl(&["install", NAME, "--yes"]);
    let written = world.secrets_file().exists();
    // Before any assertion, so that the namespace goes away after a failed one, too.
    namespace.kubectl(&[
        "patch",
        "configmap",
        "held",
        "--type",
        "merge",
        "--patch",
        r#"{"metadata":{"finalizers":null}}"#,
    ]);
    refused.expect(75).assert_stderr(&[
        "is being deleted",
        "mqctl.example/hold",
        "nothing was changed",
        " wait --for=delete namespace/",
    ]);
    assert!(!written, "the secrets file was written");
    namespace
        .until("the namespace is gone", Duration::from_secs(60), |namespace| !namespace.exists());
}

fn other_volume_size(world: &mut World) {
    world.delete();
    let claims = world.namespace.names("persistentvolumeclaims");
    for (size, words) in [("2Gi", "hint: kubectl "), ("512Mi", "volumes cannot shrink")] {
        world.set_field("/storage/size", size.into());
        let said = ["has 1Gi, the profile wants ", "nothing was changed", words];
        world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&said);
        assert!(
            world.releases().is_empty() && world.namespace.names("statefulsets,pods").is_empty(),
            "{size}"
        );
    }
    world.set_field("/storage/size", "1024Mi".into());
    world.install();
    world.assert_healthy();
    assert_eq!(world.namespace.names("persistentvolumeclaims"), claims);
}

#[track_caller]
fn install_in_vain(world: &World, seconds: &str) -> RunResult {
    let ran = world.mqctl(&["install", NAME, "--yes", "--timeout", seconds]).expect(75);
    // Helm's part is done; what is there is left for the next run.
    ran.assert_stderr(&["hint:", "brokers are ready"])
}

fn missing_image(world: &mut World) {
    // A version that nobody made, of another series: it never ran, so that the way back is no step
    // to another version.
    world.set_field("/image/tag", "4.0.999-management".into());
    install_in_vain(world, "20s").assert_stderr(&["mq-0", "image: ", "4.0.999-management"]);
    assert_cause(world, "IMG");
    world.set_field("/image/tag", KHEPRI.into());
    finish_install(world);
    // Now that one has run, another series is refused, whatever the pods look like.
    world.set_field("/image/tag", MNESIA.into());
    let before = world.namespace.pods();
    world
        .mqctl(&["install", NAME, "--yes"])
        .expect(78)
        .assert_stderr(&["the volumes of `mq` were written by", KHEPRI]);
    assert_eq!(world.namespace.pods(), before, "nothing was changed");
    world.set_field("/image/tag", KHEPRI.into());
}

/// The API server rejects the pods, so no pod exists that could show the reason.
fn exceeded_quota(world: &mut World) {
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "small"}, "spec": {"hard": {"pods": "0"}}});
    world.namespace.apply(&[quota]);
    world
        .mqctl(&["install", NAME, "--yes"])
        .expect(65)
        .assert_stderr(&["quota: small", "nothing was changed"]);
    // Without values, mqctl makes no dry run before the installation.
    let values = world.profile["values"].clone();
    world.set_field("/values", json!({}));
    install_in_vain(world, "10s").assert_stderr(&[
        "mq-0",
        "exceeded quota: small, requested: pods=1, used: pods=0, limited: pods=0",
        "see: mqctl explain ADMISSION",
    ]);
    world.purge();
    world.namespace.kubectl(&["delete", "resourcequota", "small"]);
    world.set_field("/values", values);
}

fn held() {
    let world = World::new("unready: held", Helm::Four, KHEPRI, 1).with_patient_pre_stop_hook();
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    world.namespace.kubectl(&["create", "configmap", "mq-hold", "--from-literal", "pods=mq-0"]);
    install_in_vain(&world, "20s").assert_stderr(&["mq-0", "at the start gate"]);
    world.delete();
    assert_stopped(&world);
}
