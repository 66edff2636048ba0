//! The real RabbitMQ Cluster Operator, which all tests with `chart: operator` share.

use std::process::Command;
use std::sync::{Mutex, Once};

use serde_json::json;

use super::world::{NAME, World};

/// The variable that points to the directory with the operator's image and manifest.
const DIR: &str = "MQCTL_E2E_OPERATOR";

pub(super) fn is_available() -> bool {
    std::env::var_os(DIR).is_some()
}

pub(super) fn set_chart(world: &mut World) {
    world.set_field("/chart", json!("operator"));
    let_namespace_admins_use_it(world);

    world.become_cluster_admin();
    install_operator(world);
    world.become_ordinary_user();
}

/// The `admin` role doesn't cover a custom resource until a cluster administrator adds it.
fn let_namespace_admins_use_it(world: &World) {
    static ONCE: Once = Once::new();
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": {
            "name": "e2e-rabbitmqclusters",
            "labels": {"rbac.authorization.k8s.io/aggregate-to-admin": "true"},
        },
        "rules": [{"apiGroups": ["rabbitmq.com"], "resources": ["rabbitmqclusters"], "verbs": ["*"]}],
    });
    ONCE.call_once(|| world.namespace.apply(&[role]));
}

/// Installs the operator as mqctl suggests, if this is the first test that needs it.
fn install_operator(world: &World) {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    if !world
        .namespace
        .object("customresourcedefinition", "rabbitmqclusters.rabbitmq.com")
        .is_null()
    {
        return;
    }
    let variable = |name| std::env::var(name).expect(name);
    let dir = variable(DIR);
    for node in 1..=world.namespace.list("nodes").len() {
        let mut import = Command::new(variable("MQCTL_E2E_NODE"));
        import.args([variable("MQCTL_E2E_NAME"), node.to_string()]);
        World::run(import.args([
            "ctr",
            "-n",
            "k8s.io",
            "images",
            "import",
            &format!("{dir}/image.tar"),
        ]))
        .expect(0);
    }

    world
        .mqctl(&["install", NAME, "--yes"])
        .expect(78)
        .assert_stderr(&["rabbitmq-system", "cluster-operator.yml"]);
    world.assert_nothing_changed();

    let kubectl = |args: &[&str]| {
        World::run(world.command("kubectl").args(["--namespace", "rabbitmq-system"]).args(args))
            .expect(0);
    };
    kubectl(&["apply", "--filename", &format!("{dir}/cluster-operator.yml")]);
    kubectl(&["wait", "deployment", "--all", "--for=condition=Available", "--timeout=300s"]);
}

/// Checks that the operator is not paused and that it owns no volume. Does nothing for other
/// charts.
#[track_caller]
pub(crate) fn assert_in_charge(world: &World) {
    if world.profile["chart"] != "operator" {
        return;
    }
    let labels = &world.namespace.object("rabbitmqcluster", NAME)["metadata"]["labels"];
    assert!(labels["rabbitmq.com/pauseReconciliation"].is_null(), "{labels}");
    for claim in world.namespace.list("persistentvolumeclaims") {
        assert!(claim["metadata"]["ownerReferences"].is_null(), "{claim:#}");
    }
}
