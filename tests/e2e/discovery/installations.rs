//! The ways people install RabbitMQ without mqctl.

use serde_json::{Value, json};

use crate::families::plain_helm::PASSWORD;
use crate::harness::environment::image;
use crate::harness::outage::BOOT;
use crate::harness::world::{NAME, World};

pub(crate) fn broker_image(world: &World) -> String {
    format!("{}:{}", image(), world.profile["image"]["tag"].as_str().expect("a tag"))
}

fn until_ready(world: &World, kind: &str, name: &str) {
    world.namespace.until("the brokers are ready", 2 * BOOT, |namespace| {
        let workload = namespace.object(kind, name);
        !workload.is_null() && workload["status"]["readyReplicas"] == workload["spec"]["replicas"]
    });
}

/// Creates the objects, and leaves a `helm` that always fails.
pub(crate) fn apply(world: &World, objects: &[Value]) {
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    world.namespace.apply(objects);

    let helm = world.root().join("bin/helm");
    std::fs::remove_file(&helm).expect("the link");
    std::os::unix::fs::symlink("/bin/false", helm).expect("a link");
}

fn written_by_hand(world: &World) -> Vec<Value> {
    let text = include_str!("manifests.yaml")
        .replace("IMAGE", &broker_image(world))
        .replace("PASSWORD", PASSWORD)
        .replace("NAMESPACE", &world.namespace.0);
    serde_yaml::from_str(&text).expect("a list of objects")
}

pub(crate) fn manifests(world: &World) {
    apply(world, &written_by_hand(world));
    until_ready(world, "statefulset", NAME);
}

/// One broker with its cookie file on the volume. Its node name doesn't contain its pod's name.
pub(super) fn deployment(world: &World) {
    deployment_with(world, |_| {});
}

/// `change` receives the pod's `spec`.
pub(crate) fn deployment_with(world: &World, change: fn(&mut Value)) {
    let mut objects = written_by_hand(world);
    let mut workload = objects.pop().expect("the StatefulSet");
    objects[0]["stringData"].as_object_mut().expect("keys").remove("RABBITMQ_ERLANG_COOKIE");

    workload["kind"] = json!("Deployment");
    let spec = workload["spec"].as_object_mut().expect("a spec");
    spec["replicas"] = json!(1);
    spec.remove("serviceName");

    let mut claim = spec.remove("volumeClaimTemplates").expect("templates")[0].take();
    claim["apiVersion"] = json!("v1");
    claim["kind"] = json!("PersistentVolumeClaim");

    let pod = &mut spec["template"]["spec"];
    pod["hostname"] = json!("bus");
    pod["volumes"] = json!([{"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}]);
    let broker = &mut pod["containers"][1];
    broker["env"] = json!([broker["env"][4]]);
    broker["volumeMounts"] = json!([{"name": "disk", "mountPath": "/var/lib/rabbitmq"}]);
    change(pod);

    objects.extend([claim, workload]);
    apply(world, &objects);
    until_ready(world, "deployment", NAME);
}

pub(crate) fn rabbitmq_cluster(world: &World) {
    // The operator's own startup probe, with a timeout above its usual 5 s. Each probe that times
    // out leaves an Erlang VM running, and on a busy machine those starve every pod on the node.
    let is_formed =
        "rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().' | grep -q '^true$'";
    let broker = json!({
        "name": "rabbitmq",
        "startupProbe": {
            "exec": {"command": ["/bin/bash", "-c", is_formed]},
            "periodSeconds": 15, "timeoutSeconds": 60, "failureThreshold": 30,
        },
    });

    let cluster = json!({
        "apiVersion": "rabbitmq.com/v1beta1", "kind": "RabbitmqCluster", "metadata": {"name": NAME},
        "spec": {
            "replicas": world.profile["replicas"], "image": broker_image(world), "persistence": {"storage": "1Gi"},
            "resources": world.profile["values"]["resources"],
            "delayStartSeconds": 5, "terminationGracePeriodSeconds": 30,
            "override": {"statefulSet": {"spec": {"template": {"spec": {"containers": [broker]}}}}},
        },
    });
    apply(world, &[cluster]);
    until_ready(world, "statefulset", "mq-server");
}
