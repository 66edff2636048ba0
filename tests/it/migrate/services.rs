//! What happens to the old release's Service when the release is uninstalled.

use serde_json::{Value, json};

use super::{RETIRE, moved};
use crate::fixtures::charts::{external_release, helm_record};
use crate::fixtures::cluster::edit_object;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const MANIFEST: &str = "kind: Service\nmetadata: {name: prodmq}\nspec: {selector: {role: bus}}\n";

fn with_service() -> World {
    let world = moved();
    let mut listed = external_release("16.0.16");
    listed["revision"] = "4".into();
    world.object("release", &listed);
    world.object("secret.sh.helm.release.v1.prodmq.v4", &helm_record(4, MANIFEST, "deployed"));
    world.write("cluster/manifest", MANIFEST);

    let mut service = objects::service(&json!([
        {"name": "amqp", "port": 5672, "targetPort": "amqp", "nodePort": 30672},
        {"name": "http-stats", "port": 15672, "targetPort": "stats"},
        {"name": "epmd", "port": 4369},
    ]));
    service["metadata"]["labels"] = json!({"app.kubernetes.io/managed-by": "Helm"});
    service["metadata"]["annotations"] = json!({
        "meta.helm.sh/release-name": "prodmq", "meta.helm.sh/release-namespace": "rabbitmq",
    });
    world.object("service.prodmq", &service);

    let port = |name: &str, number: u16| json!({"name": name, "containerPort": number});
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
        let containers = &mut set["spec"]["template"]["spec"]["containers"];
        let mounts =
            [json!({"name": "data", "mountPath": "/opt/bitnami/rabbitmq/.rabbitmq/mnesia"})];
        *containers =
            json!([{"name": "rabbitmq", "ports": [port("stats", 15672)], "volumeMounts": mounts}]);
    });
    edit_object(&world, "pod.prodmq-next-0", |pod| {
        pod["spec"]["containers"][0]["ports"] =
            json!([port("amqp", 5672), port("management", 15672), port("epmd", 4369)]);
    });
    world
}

/// Returns the Service's patch, after checking that Helm was told in time to keep it.
#[track_caller]
fn service_patch(run: &Transcript) -> Value {
    let order = ["*patch secret sh.helm.release*", "*patch service prodmq *", "helm uninstall*"]
        .map(|pattern| run.calls.iter().position(|call| call.fits(pattern)))
        .map(|position| position.unwrap_or_else(|| panic!("{run}")));
    assert!(order.is_sorted(), "{run}");

    let patch = run.calls[order[1]].args.iter().find(|arg| arg.starts_with('{'));
    serde_json::from_str(patch.unwrap()).unwrap()
}

#[test]
fn retire_points_the_service_to_the_new_brokers() {
    let patch = service_patch(&with_service().run(&RETIRE).assert_exit(0));

    assert_eq!(patch["spec"]["selector"]["app.kubernetes.io/instance"], "prodmq-next");
    assert_eq!(patch["spec"]["selector"].get("role"), Some(&Value::Null));
    assert_eq!(
        patch["spec"]["ports"],
        json!([
            {"name": "amqp", "port": 5672, "targetPort": 5672, "nodePort": 30672},
            {"name": "http-stats", "port": 15672, "targetPort": 15672},
        ])
    );

    // Otherwise, reinstalling the old release would take the Service back.
    let annotations = &patch["metadata"]["annotations"];
    assert_eq!(annotations.get("meta.helm.sh/release-name"), Some(&Value::Null));
}

#[test]
fn keeps_a_service_that_the_user_pointed_to_the_new_brokers() {
    for command in [&RETIRE[..], &["delete", "prodmq", "--yes"]] {
        let world = with_service();
        edit_object(&world, "service.prodmq", |service| {
            service["spec"]["selector"] = json!({"app.kubernetes.io/instance": "prodmq-next"});
        });

        assert_eq!(service_patch(&world.run(command).assert_exit(0))["spec"], json!({}));
    }
}

#[test]
fn an_unreadable_service_in_the_manifest_needs_the_release_name() {
    let world = with_service();
    world.write("cluster/manifest", &format!("{MANIFEST}---\nkind: Service\na: b: c\n"));

    let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(64);
    run.assert_unchanged();
    assert!(run.output().contains("Helm may delete a Service"), "{run}");

    world.run(&["delete", "prodmq", "--confirm", "prodmq"]).assert_exit(0);
}
