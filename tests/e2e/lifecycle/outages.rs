//! Outages and other problems on a real cluster: an unavailable API server, a terminating namespace, volumes of another
//! size.

use std::time::Duration;

use serde_json::json;

use crate::harness::api_proxy::ApiProxy;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("the API server is away during a wait", away).long(),
        Test::new("install: namespace is terminating", ending).long(),
        Test::new("install: volume size changed after a delete", resized).long(),
    ]
}

fn away() {
    let mut world = World::new("bad luck: away", Helm::Four, KHEPRI, 3);
    let proxy = ApiProxy::open(&world.namespace, &world.root());
    world.kubeconfig = Some(proxy.kubeconfig.clone());
    let mut install = world.start(&["install", NAME, "--yes"]);
    install.wait_for_stderr("helm release installed", Duration::from_secs(120));
    proxy.shut_for(Duration::from_secs(20));
    let ran = install.wait(Duration::from_secs(400)).expect(0);
    let ran =
        ran.assert_stderr(&["the API server does not answer; mqctl keeps waiting", "the API server answers again"]);
    assert_eq!(ran.stderr.matches("does not answer; mqctl keeps waiting").count(), 1, "told once: {}", ran.summary());
    world.assert_healthy();
}

fn ending() {
    let world = World::new("bad luck: ending", Helm::Three, KHEPRI, 1);
    let namespace = &world.namespace;
    namespace.kubectl(&["create", "namespace", &namespace.0]);
    let held = json!({"name": "held", "namespace": namespace.0, "finalizers": ["mqctl.example/hold"]});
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
    namespace.until("the namespace is gone", Duration::from_secs(60), |namespace| !namespace.exists());
    world.install();
    world.assert_healthy();
}

fn resized() {
    let mut world = World::new("bad luck: resized", Helm::Four, KHEPRI, 1);
    world.install();
    world.delete();
    let claims = world.namespace.names("persistentvolumeclaims");
    for (size, words) in [("2Gi", "hint: kubectl "), ("512Mi", "volumes cannot shrink")] {
        world.set_field("/storage/size", size.into());
        let said = ["has 1Gi, the profile wants ", "nothing was changed", words];
        world.mqctl(&["install", NAME, "--yes"]).expect(78).assert_stderr(&said);
        assert!(world.releases().is_empty() && world.namespace.names("statefulsets,pods").is_empty(), "{size}");
    }
    world.set_field("/storage/size", "1024Mi".into());
    world.install();
    world.assert_healthy();
    assert_eq!(world.namespace.names("persistentvolumeclaims"), claims);
}
