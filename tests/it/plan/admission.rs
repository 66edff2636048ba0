//! What an admission policy rewrote isn't drift, but the same change made by hand is.

use mqctl::profile::Image;
use serde_json::{Value, json};

use super::drift::{told, with_set};
use crate::fixtures::network::{listen_on_node_port, with_expose, with_pods_on_localhost};
use crate::fixtures::releases::without_drift;
use crate::harness::world::World;

fn with_image(image: &str, manager: &str) -> World {
    let containers = json!({"f:containers": {r#"k:{"name":"rabbitmq"}"#: {"f:image": {}}}});
    let fields = json!({"f:spec": {"f:template": {"f:spec": containers}}});
    with_set(|set| {
        set["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
        set["metadata"]["managedFields"] = json!([{"manager": manager, "fieldsV1": fields}]);
    })
}

#[test]
fn a_mirrored_and_pinned_image_is_not_drift() {
    let world = with_image(&format!("mirror.example/mq:{}@sha256:ab", Image::TAG), "helm");

    assert_eq!(told(&world), told(&without_drift()));
    world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(0);
    world.run(&["upgrade", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
}

#[test]
fn an_edited_image_or_another_version_is_drift() {
    for (tag, manager) in [(Image::TAG, "kubectl-set"), ("4.3.1", "helm")] {
        let world = with_image(&format!("mirror.example/mq:{tag}"), manager);

        assert!(told(&world).contains("the StatefulSet uses mirror.example/mq"));
        world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    }
}

#[test]
fn an_assigned_storage_class_is_not_drift() {
    let fields = json!({"f:spec": {"f:volumeClaimTemplates": {}}});
    let world = with_set(|set| {
        set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = "encrypted".into();
        set["metadata"]["managedFields"] = json!([{"manager": "helm", "fieldsV1": fields}]);
    });

    assert_eq!(told(&world), told(&without_drift()));
}

#[test]
fn a_port_added_to_the_external_service_is_drift_only_if_someone_manages_it() {
    let world = with_expose(with_pods_on_localhost(), "{type: NodePort}");
    listen_on_node_port(&world);
    world.run(&["expose", "prodmq", "--yes"]).assert_exit(0);

    let stored = std::fs::read(world.path("cluster/service.prodmq-external")).unwrap();
    let mut service: Value = serde_json::from_slice(&stored).unwrap();
    service["spec"]["ports"].as_array_mut().unwrap().push(json!({"name": "mesh", "port": 15020}));

    let entry = |manager: &str, port: u16| {
        let key = format!(r#"k:{{"port":{port},"protocol":"TCP"}}"#);
        json!({"manager": manager, "fieldsV1": {"f:spec": {"f:ports": {key: {}}}}})
    };
    let own = entry("mqctl", 5672);
    for (entries, is_drift) in
        [(json!([own]), false), (json!([own, entry("kubectl-edit", 15020)]), true)]
    {
        service["metadata"]["managedFields"] = entries;
        world.object("service.prodmq-external", &service);
        assert_eq!(told(&world).contains("ports amqp instead of"), is_drift);
    }
}
