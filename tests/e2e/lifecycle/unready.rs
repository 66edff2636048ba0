//! Pods that cannot become ready: exit code 75 with the original reason and a hint.

use serde_json::json;

use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::findings::assert_cause;
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};
use crate::lifecycle::killed::{assert_stopped, finish_install};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("unready: image cannot be pulled", image).long(),
        Test::new("unready: pod rejected by the API server", refused).long(),
        Test::new("unready: held at the start gate, then deleted", held),
    ]
}

#[track_caller]
pub(crate) fn install_in_vain(world: &World, seconds: &str) -> RunResult {
    let ran = world.mqctl(&["install", NAME, "--yes", "--timeout", seconds]).expect(75);
    // Helm's part is done; what is there is left for the next run.
    ran.assert_stderr(&["hint:", "brokers are ready"])
}

fn image() {
    let mut world = World::new("unready: image", Helm::Four, KHEPRI, 3);
    // A version that nobody made, of another series: it never ran, so that the way back is no step to another version.
    world.set_field("/image/tag", "4.0.999-management".into());
    install_in_vain(&world, "20s").assert_stderr(&["mq-0", "image: ", "4.0.999-management"]);
    assert_cause(&world, "IMG");
    world.set_field("/image/tag", KHEPRI.into());
    finish_install(&world);
    // Now that one has run, another series is refused, whatever the pods look like.
    world.set_field("/image/tag", MNESIA.into());
    let before = world.namespace.pods();
    world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&["the volumes of `mq` were written by", KHEPRI]);
    assert_eq!(world.namespace.pods(), before, "nothing was changed");
}

/// The API server rejects the pods, so no pod exists that could show the reason.
fn refused() {
    let mut world = World::new("unready: refused", Helm::Four, KHEPRI, 1);
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "small"}, "spec": {"hard": {"pods": "0"}}});
    world.namespace.apply(&[quota]);
    world.mqctl(&["install", NAME, "--yes"]).expect(65).assert_stderr(&["quota: small", "nothing was changed"]);
    // Without values, mqctl makes no dry run before the installation.
    let values = world.profile["values"].clone();
    world.set_field("/values", json!({}));
    install_in_vain(&world, "10s").assert_stderr(&[
        "mq-0",
        "exceeded quota: small, requested: pods=1, used: pods=0, limited: pods=0",
        "see: mqctl explain ADMISSION",
    ]);
    world.namespace.kubectl(&["delete", "resourcequota", "small"]);
    world.set_field("/values", values);
    finish_install(&world);
}

fn held() {
    let world = World::new("unready: held", Helm::Four, KHEPRI, 1).with_patient_pre_stop_hook();
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    world.namespace.kubectl(&["create", "configmap", "mq-hold", "--from-literal", "pods=mq-0"]);
    install_in_vain(&world, "20s").assert_stderr(&["mq-0", "at the start gate"]);
    world.delete();
    assert_stopped(&world);
}
