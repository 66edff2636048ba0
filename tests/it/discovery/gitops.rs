//! Argo CD and Flux would undo a stop.

use serde_json::{Value, json};

use crate::fixtures::cluster::edit_object;
use crate::fixtures::releases::{unmanaged_release, with_flux};
use crate::harness::world::World;

fn of_flux(spec: &Value, annotations: &Value) -> World {
    with_flux(unmanaged_release(), spec, annotations)
}

fn plan(world: &World, command: &str) -> String {
    world.run(&[command, "prodmq", "--dry-run", "-v"]).assert_exit(0).stdout
}

#[test]
fn a_stop_suspends_flux_until_the_start() {
    let stop = plan(&of_flux(&json!({}), &json!({})), "stop");
    assert!(stop.contains(r#""spec":{"suspend":true}"#) && !stop.contains("Resume"), "{stop}");

    let by_mqctl = json!({"mqctl/suspended-for": "rabbitmq/prodmq"});
    let start = plan(&of_flux(&json!({"suspend": true}), &by_mqctl), "start");
    assert!(start.contains("Resume Flux Kustomization `apps`"), "{start}");
}

#[test]
fn what_a_person_has_suspended_stays_so() {
    let world = of_flux(&json!({"suspend": true}), &json!({}));
    edit_object(&world, "statefulset.prodmq", |set| set["spec"]["replicas"] = json!(0));
    let start = plan(&world, "start");
    assert!(start.contains("Start 3 brokers") && !start.contains("Flux"), "{start}");
}

#[test]
fn warns_of_an_application_in_another_cluster() {
    let world = unmanaged_release();
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["annotations"]["argocd.argoproj.io/tracking-id"] =
            json!("shop:apps/StatefulSet:rabbitmq/prodmq");
    });
    let stop = plan(&world, "stop");
    assert!(stop.contains("Argo CD Application `shop` may undo these steps"), "{stop}");
}
