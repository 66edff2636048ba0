//! Helper pods satisfy the quotas and policies that apply to the broker pods.

use serde_json::{Value, json};

use crate::fixtures::admission::{OVER_LIMIT, by_policy, deny_pods};
use crate::fixtures::outages::first_broker_waiting;
use crate::harness::objects;
use crate::harness::world::World;
use crate::recover::helper_pods::{made_by, placed};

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
        (&json!("payments"), &json!("mqctl-helper"))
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

const NAME_LABEL: &str = "app.kubernetes.io/name";

/// The helper pod for a crashed broker on `node-b`, after `prepare` has set up the namespace.
fn helper_pod_with(prepare: impl FnOnce(&World)) -> Value {
    let world = first_broker_waiting();
    placed(&world, "prodmq-1", "node-b");
    prepare(&world);

    let labels =
        json!({"app.kubernetes.io/instance": "prodmq", NAME_LABEL: "rabbitmq", "tier": "bus"});
    let annotations = json!({"owner": "payments", "container.apparmor.security.beta.kubernetes.io/rabbitmq": "runtime/default"});
    let resources = json!({"requests": {"cpu": 2, "memory": "4Gi"}, "limits": {"memory": "4Gi"}});
    let spec = json!({
        "nodeSelector": {"pool": "brokers"},
        "affinity": {"podAntiAffinity": {}},
        "containers": [{"name": "rabbitmq", "resources": resources}],
    });
    made_by(
        &world,
        &json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}),
    )
}

fn select(world: &World, kind: &str, selector: &Value) {
    let mut object = objects::named(kind, "theirs");
    object["spec"] = json!({"selector": selector});
    world.object(&format!("{}.theirs", kind.to_lowercase()), &object);
}

#[test]
fn a_denied_helper_pod_becomes_more_like_a_broker_but_stays_small() {
    let plain = helper_pod_with(|_| {});
    assert!(plain["spec"]["nodeSelector"].is_null() && plain["metadata"]["annotations"].is_null());

    let pod = helper_pod_with(|world| {
        deny_pods(world, &[("*64Mi*", OVER_LIMIT)]);
        let mut range = objects::named("LimitRange", "house");
        range["spec"] = json!({"limits": [{"type": "Container", "min": {"memory": "300M"}}]});
        world.object("limitrange.house", &range);
    });

    let memory = "300000000000m";
    let resources =
        json!({"requests": {"cpu": "250m", "memory": memory}, "limits": {"memory": memory}});
    assert_eq!(pod["spec"]["containers"][0]["resources"], resources);
    assert_eq!(pod["metadata"]["annotations"], json!({"owner": "payments"}));
    assert_eq!(pod["spec"]["nodeSelector"], json!({"pool": "brokers"}));
    assert_eq!(pod["spec"]["affinity"]["podAntiAffinity"], Value::Null);
    assert_eq!(pod["spec"]["nodeName"], "node-b");
}

#[test]
fn a_helper_pod_goes_through_the_scheduler_if_it_has_to() {
    let denial = by_policy("no");
    let by_name = (r#"*"nodeName":"node-b"*"#, denial.as_str());

    let pod = helper_pod_with(|world| deny_pods(world, &[by_name]));
    assert!(pod["spec"]["nodeName"].is_null());
    assert!(pod["spec"]["affinity"].to_string().contains("node-b"), "{pod}");
    assert_eq!(pod["spec"]["tolerations"][0]["effect"], "NoSchedule", "its node may be cordoned");

    let pod = helper_pod_with(|world| deny_pods(world, &[by_name, ("*NoSchedule*", &denial)]));
    assert!(pod["spec"]["nodeName"].is_null());
    assert_eq!(pod["spec"]["tolerations"], json!([]));
}

#[test]
fn a_helper_pod_gets_an_owner_if_it_has_to() {
    let pod = helper_pod_with(|world| {
        world.object("persistentvolumeclaim.data-prodmq-1", &objects::claim("data-prodmq-1"));
        deny_pods(world, &[("!*ownerReferences*", &by_policy("no bare pods"))]);
    });
    assert_eq!(pod["metadata"]["ownerReferences"][0]["name"], "data-prodmq-1");
}

#[test]
fn nothing_selects_a_helper_pod_even_if_a_policy_then_denies_it() {
    let pod = helper_pod_with(|world| {
        deny_pods(world, &[("!*/name\":\"rabbitmq*", &by_policy("wrong name"))]);
        select(world, "Service", &json!({NAME_LABEL: "rabbitmq"}));

        let has_tier = json!({"key": "tier", "operator": "Exists"});
        select(world, "PodDisruptionBudget", &json!({"matchExpressions": [has_tier]}));
    });

    let labels = &pod["metadata"]["labels"];
    assert_eq!((&labels[NAME_LABEL], &labels["tier"]), (&json!("mqctl-helper"), &Value::Null));
}
