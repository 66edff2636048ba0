//! Helper pods satisfy the quotas and policies that apply to the broker pods.

use serde_json::{Value, json};

use crate::fixtures::outages::first_broker_waiting;
use crate::harness::objects;
use crate::recover::helper_pods::made_by;

/// Returns the user and group IDs that a helper pod requests.
fn ids(pod: &Value) -> Vec<String> {
    let containers = pod["spec"]["containers"].as_array().unwrap();
    let contexts = containers
        .iter()
        .map(|one| &one["securityContext"])
        .chain([&pod["spec"]["securityContext"]]);
    let ids = |context: &Value| {
        ["runAsUser", "runAsGroup", "fsGroup"].map(|key| context[key].to_string())
    };
    contexts.flat_map(ids).filter(|id| id != "null").collect()
}

#[test]
fn sets_no_user_if_the_platform_assigns_one() {
    let bare = json!({"spec": {"containers": [{"name": "rabbitmq"}]}});
    let world = first_broker_waiting();
    assert_eq!(ids(&made_by(&world, &bare)), ["999", "999"], "the image's user elsewhere");
    let world = first_broker_waiting();
    let range = json!({"openshift.io/sa.scc.uid-range": "1000500000/10000"});
    world.object(
        "namespace.rabbitmq",
        &json!({"kind": "Namespace", "metadata": {"name": "rabbitmq", "annotations": range}}),
    );
    assert_eq!(ids(&made_by(&world, &bare)), [""; 0]);
    let world = first_broker_waiting();
    let mut pod = objects::pod("prodmq-0", &objects::running(false));
    pod["metadata"]["annotations"]["openshift.io/scc"] = "restricted-v2".into();
    world.object("pod.prodmq-0", &pod);
    assert_eq!(ids(&made_by(&world, &bare)), [""; 0], "its own pods show it, too");
}

#[test]
fn helper_pods_satisfy_quotas_and_policies() {
    let labels = json!({"app.kubernetes.io/instance": "prodmq", "team": "payments"});
    let resources = json!({"limits": {"cpu": "200m", "memory": "1Gi", "ephemeral-storage": "2Gi"}});
    let spec = json!({
        "priorityClassName": "high", "serviceAccountName": "prodmq",
        "containers": [{"name": "rabbitmq", "resources": resources, "imagePullPolicy": "Always"}],
    });
    let pod =
        made_by(&first_broker_waiting(), &json!({"metadata": {"labels": labels}, "spec": spec}));
    let found = &pod["metadata"]["labels"];
    assert_eq!(
        (&found["team"], &found["app.kubernetes.io/instance"]),
        (&json!("payments"), &Value::Null)
    );
    let container = &pod["spec"]["containers"][0];
    for (kind, name) in
        [("requests", "cpu"), ("requests", "memory"), ("limits", "cpu"), ("limits", "memory")]
    {
        assert!(container["resources"][kind][name].is_string(), "{kind}.{name}: {container}");
    }
    assert_eq!(
        container["resources"]["limits"]["cpu"], "200m",
        "as the broker's: a LimitRange may allow no more"
    );
    assert_eq!(container["resources"]["limits"]["ephemeral-storage"], "2Gi");
    assert_eq!(container["imagePullPolicy"], "Always");
    assert!(
        container["livenessProbe"].is_object() && container["readinessProbe"].is_object(),
        "{container}"
    );
    assert_eq!(
        (&pod["spec"]["priorityClassName"], &pod["spec"]["serviceAccountName"]),
        (&json!("high"), &json!("prodmq"))
    );
}

#[test]
fn helper_pods_of_a_deleted_release_follow_the_rendered_chart() {
    let world = first_broker_waiting();
    world.remove("cluster/statefulset.prodmq");
    let mut set = objects::stateful_set(0, "");
    set["spec"]["template"]["spec"] = json!({
        "imagePullSecrets": [{"name": "hub"}], "serviceAccountName": "prodmq",
        "containers": [{"name": "rabbitmq", "image": "never-booted"}],
    });
    world.write("cluster/template", &set.to_string());
    let run = world.run(&["recover", "prodmq", "--evidence-only", "--yes"]).assert_exit(0);
    let pods: Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    let spec = &pods["items"][0]["spec"];
    assert_eq!(spec["imagePullSecrets"], json!([{"name": "hub"}]));
    assert_eq!(spec["serviceAccountName"], Value::Null);
    assert_ne!(spec["containers"][0]["image"], "never-booted");
}
